//! Trace validation: the core's traces conform to Figure 2 of the paper and to the thesis.

mod broken;
mod kinds;
mod mutants;
mod simulated;
