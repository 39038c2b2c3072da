//! Tools that search the simulator for bugs: randomized runs, exhaustive exploration, linearizability
//! checking and mutation testing. None of this is linked into the server.
//!
//! `cargo xtask sim` runs a profile through the `storm` binary.
//!
//! | file                  | content                                                          |
//! |-----------------------|------------------------------------------------------------------|
//! | `profiles`            | what a run contains                                              |
//! | `runner`              | runs a profile; scripts and shrinking                            |
//! | `plugins`             | workloads, faults and checkers                                   |
//! | `linear`              | the linearizability checker                                      |
//! | `refine`              | validates traces against Figure 2 of the paper                   |
//! | `scenario`            | lesson scripts as golden tests                                   |
//! | `explore`             | every schedule of small worlds                                   |
//! | `election_experiment` | the paper's own experiment: time without a leader                |
//! | `mutation`            | how each rule of the core is broken, and which check must notice |

pub mod election_experiment;
pub mod explore;
pub mod linear;
#[cfg(feature = "sabotage")]
pub mod mutation;
mod plugins;
pub mod profiles;
pub mod refine;
pub mod runner;
pub mod scenario;

pub use plugins::readers::Readers;
