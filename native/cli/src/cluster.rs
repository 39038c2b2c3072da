//! Commands that observe and administer a running cluster.

pub mod access;
pub mod maintenance;
pub mod member;
pub mod record;
pub mod status;
pub mod top;
