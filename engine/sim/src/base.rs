//! The vocabulary of a run, and the tools that make it deterministic.
//!
//! | file | content |
//! |---|---|
//! | `setup` | the parameters of a run, and presets |
//! | `action` | external actions on a run |
//! | `transact` | compare-and-set as a transaction |
//! | `rng` | one seed, with a random stream per purpose and owner |
//! | `queue` | future events, ordered by (time, sequence) |
//! | `shared` | a list that copies of a world share |
//! | `cause` | the IDs of trace events |
//! | `fault_counts` | fault classes and their counts |
//! | `placement` | a sharded cluster's tick and minimum size |
//! | `cluster_error` | the ways in which a sharded cluster fails its checks |
//! | `token` | a link's bytes as text |
//! | `text` | the message catalog |

pub(crate) mod action;
pub(crate) mod cause;
pub(crate) mod cluster_error;
pub(crate) mod fault_counts;
pub(crate) mod placement;
pub(crate) mod queue;
pub(crate) mod rng;
pub(crate) mod setup;
pub(crate) mod shared;
pub mod text;
pub(crate) mod token;
pub(crate) mod transact;
