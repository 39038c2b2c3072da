//! Commands that hold a lease, often while a job runs.

pub mod elect;
pub mod lease;
pub mod lock;
pub mod register;
