//! The native HTTP API: its middleware, request parsing and route handlers.

pub(crate) mod backup;
pub(crate) mod body;
pub(crate) mod cors;
pub(crate) mod kv;
pub(crate) mod leases;
pub(crate) mod maintenance;
pub(crate) mod members;
pub(crate) mod middleware;
pub(crate) mod node_selection;
pub(crate) mod openapi;
pub mod query;
pub(crate) mod ranges;
pub(crate) mod restore;
pub(crate) mod sessions;
pub(crate) mod status;
pub(crate) mod txn;
pub mod validation;
pub(crate) mod watch;
pub mod websocket;
