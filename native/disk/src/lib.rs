//! The data directory: the WAL that all Raft groups share, snapshots, node identity and backup files.
//!
//! This crate is synchronous, and has no logger or metrics. It reports what happened to its caller.
//!
//! | Module           | Purpose                                                       |
//! |------------------|---------------------------------------------------------------|
//! | `identity`       | The directory's owner and metadata files                      |
//! | `data_dir`       | Locks the directory, and reads and writes those files         |
//! | `location`       | Validates the path of a new directory                         |
//! | `wal`            | The write-ahead log and its recovery                          |
//! | `flusher`        | The thread that writes the WAL                                |
//! | `snapshots`      | Snapshot files, and the thread that writes them               |
//! | `boot`           | Loads a group's initial state from its log and snapshots      |
//! | `evidence`       | Detects lost data in a stopped node's directory               |
//! | `ownership`      | Tells inaccessible files from damaged ones                    |
//! | `volume`         | Subdirectories that are mount points                          |
//! | `monitor`        | Notices and rewrites a running node's missing files           |
//! | `inspect`        | Read-only inspection of a directory                           |
//! | `recover`        | Creates a new cluster from the last surviving directory       |
//! | `replace`        | Replaces a file atomically                                    |
//! | `backup`         | The backup file format                                        |
//! | `older_versions` | Converts the layout of older directories                      |

#[cfg(not(feature = "mutants"))]
pub mod backup;
pub mod boot;
pub mod data_dir;
pub mod evidence;
pub mod flusher;
#[cfg(not(feature = "mutants"))]
pub mod identity;
pub mod inspect;
#[cfg(test)]
mod layers;
pub mod limits;
pub mod location;
pub mod monitor;
pub mod older_versions;
pub mod ownership;
mod progress;
#[cfg(not(feature = "mutants"))]
pub mod recover;
pub mod replace;
pub mod snapshots;
pub mod volume;
#[cfg(not(feature = "mutants"))]
pub mod wal;

// Mutation tests replace the modules marked above with patched copies.
#[cfg(feature = "mutants")]
include!(concat!(env!("OUT_DIR"), "/mutated.rs"));

pub use progress::Progress;
