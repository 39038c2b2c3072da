//! Authentication and authorization of client requests.

pub(crate) mod checks;
pub(crate) mod lease_token;
pub mod login;
pub(crate) mod sign_in;
pub mod supervisor_gate;
pub(crate) mod users;
