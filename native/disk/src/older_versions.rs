//! Converts the layout of older data directories. [`crate::wal::older_versions`] reads their logs.

pub mod ranges;
