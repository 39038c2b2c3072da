//! Linearizability: the model accepts and refuses the right histories.

mod by_hand;
mod records;
mod simulated;
