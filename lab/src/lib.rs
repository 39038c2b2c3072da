//! Tools that search the simulator for bugs: randomized runs, exhaustive exploration, linearizability
//! checking and mutation testing. None of this is linked into the server.
//!
//! To test the core, use [`storm`], or the binary of the same name. To reproduce a seed: `cargo run
//! --release -p raftwerk-lab --bin storm -- --seed S --steps N`.
//!
//! | file       | content                                                          |
//! |------------|------------------------------------------------------------------|
//! | `storm`    | a random phase, healing, and a service check; its judges         |
//! | `ranges`   | storms over a partitioned store: moves, and hand-overs of keys   |
//! | `service`  | a storm with leases, locks, lists and watches                    |
//! | `joining`  | a storm in which nodes found a cluster, join it and leave it     |
//! | `real_log` | a storm over the server's log and snapshot files, in memory      |
//! | `courses`  | other ways to look for violations                                |
//! | `linear`   | the first judge: linearizability of what clients saw             |
//! | `refine`   | the second judge: whether Figure 2 of the paper allows a trace   |
//! | `scenario` | scripts as golden tests                                          |
//! | `explore`  | every schedule of small worlds                                   |
//! | `figures`  | the paper's own experiment: time without a leader                |
//! | `sabotage` | how each rule of the core is broken, and which check must notice |

mod courses;
pub mod explore;
pub mod figures;
pub mod joining;
pub mod linear;
mod ranges;
mod real_log;
pub mod refine;
#[cfg(feature = "sabotage")]
pub mod sabotage;
pub mod scenario;
mod service;
mod storm;

pub use courses::{COURSES, Course};
pub use ranges::{Played, Readers, Rescues, hand_over_storm, range_storm};
pub use storm::{Effort, Judgement, Report, replay, storm, storm_in, storm_of};
