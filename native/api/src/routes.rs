//! The parts of the HTTP server that combine several protocols.

pub(crate) mod cors;
pub(crate) mod middleware;
pub(crate) mod status;
