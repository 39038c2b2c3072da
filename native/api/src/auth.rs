//! Authentication and authorization of client requests.

pub(crate) mod lease_token;
pub mod login;
