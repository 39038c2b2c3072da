//! Decodes large requests and encodes large responses within the memory budgets.

pub mod bytes;
pub(crate) mod chunks;
pub(crate) mod decoding;
pub(crate) mod event_cache;
pub(crate) mod json;
