//! Tools that search the simulator for bugs: randomized runs, exhaustive exploration, linearizability
//! checking and mutation testing. None of this is linked into the server.
//!
//! `cargo xtask sim` runs a profile through the `sim` binary.
//!
//! | file                  | content                                                |
//! |-----------------------|--------------------------------------------------------|
//! | `profiles`            | the configuration of each kind of simulation run       |
//! | `runner`              | runs a profile; scripts and shrinking                  |
//! | `plugins`             | workloads, faults and checkers                         |
//! | `linear`              | the linearizability checker                            |
//! | `trace_validation`    | validates traces against Figure 2 of the paper         |
//! | `scenario`            | lesson scripts as golden tests                         |
//! | `explore`             | the model checker: every schedule of a small cluster   |
//! | `election_experiment` | the paper's election experiment: time without a leader |
//! | `mutation`            | mutation testing of the core and the crates above it   |
//! | `cli`                 | the `sim` and `mutation` commands                      |

pub mod cli;
pub mod election_experiment;
pub mod explore;
pub mod linear;
#[cfg(feature = "mutants")]
pub mod mutation;
mod plugins;
pub mod profiles;
pub mod runner;
pub mod scenario;
pub mod trace_validation;

pub use plugins::readers::Readers;
