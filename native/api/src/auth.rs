//! Passwords and tokens. `service::users` identifies callers with them.

pub mod audit;
pub(crate) mod lease_token;
pub mod login;
