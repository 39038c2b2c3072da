//! The native HTTP API: its request parsing, authentication and route handlers.

pub(crate) mod access_file;
pub(crate) mod audit;
pub(crate) mod backup;
pub(crate) mod body;
pub(crate) mod call;
pub(crate) mod checks;
pub(crate) mod kv;
mod lease_token;
pub(crate) mod leases;
pub(crate) mod maintenance;
pub(crate) mod members;
pub(crate) mod node_selection;
pub(crate) mod openapi;
mod proxy;
pub mod query;
pub(crate) mod ranges;
pub(crate) mod response;
pub(crate) mod restore;
pub mod reverse_proxy;
pub(crate) mod sessions;
pub(crate) mod sign_in;
pub(crate) mod txn;
pub(crate) mod users;
pub mod validation;
pub(crate) mod watch;
pub mod websocket;
