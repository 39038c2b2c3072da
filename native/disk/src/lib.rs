//! The data directory: the WAL that all Raft groups share, snapshots, node identity and backup files.
//!
//! This crate is synchronous, and has no logger or metrics. It reports what happened to its caller.
//!
//! | module           | job                                                          |
//! |------------------|--------------------------------------------------------------|
//! | `identity`       | the directory: its lock, its owner and its small files       |
//! | `wal`            | the log                                                      |
//! | `flusher`        | the thread that writes the log                               |
//! | `snapshots`      | snapshot files, and the thread that writes them              |
//! | `boot`           | what a group starts from, given its log and its snapshots    |
//! | `inspect`        | reads a directory without changing it                        |
//! | `recover`        | makes a new cluster from the last directory that is left     |
//! | `backup`         | the format of backup files                                   |
//! | `older_versions` | what only the files of older versions need                   |

#[cfg(not(feature = "sabotage"))]
pub mod backup;
pub mod boot;
pub mod flusher;
#[cfg(not(feature = "sabotage"))]
pub mod identity;
pub mod inspect;
pub mod limits;
pub mod older_versions;
mod progress;
#[cfg(not(feature = "sabotage"))]
pub mod recover;
pub mod snapshots;
#[cfg(not(feature = "sabotage"))]
pub mod wal;

// Mutation tests replace the modules marked above with patched copies.
#[cfg(feature = "sabotage")]
include!(concat!(env!("OUT_DIR"), "/mutated.rs"));

pub use progress::Progress;
