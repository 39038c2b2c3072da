//! The `sim` and `mutation` commands.

#[cfg(feature = "mutants")]
pub mod mutation;
pub mod sim;
