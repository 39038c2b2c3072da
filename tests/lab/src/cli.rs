//! The `sim` and `mutation` commands.
//!
//! Each also runs under its former name, `storm` or `sabotage`. Their code is in the library so that
//! it is compiled once for both names.

#[cfg(feature = "mutants")]
pub mod mutation;
pub mod sim;
