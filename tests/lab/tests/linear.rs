//! Tests that the linearizability checker accepts and rejects the right histories.

mod by_hand;
mod records;
mod simulated;
