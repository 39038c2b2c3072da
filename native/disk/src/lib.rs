//! The data directory of a node: its identity, its log and its snapshots, and the files of backups.
//!
//! This crate has no async runtime, metrics, options or logger. It returns or reports what happened,
//! and the server decides what to say and whom to admit.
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

/// Whether a fault of `sabotage` is planted. Without that feature this is the constant `false`.
#[cfg(feature = "sabotage")]
macro_rules! broken {
    ($planted:expr, $fault:ident) => {
        $planted == Some(crate::sabotage::Fault::$fault)
    };
}
#[cfg(not(feature = "sabotage"))]
macro_rules! broken {
    ($planted:expr, $fault:ident) => {
        cfg!(feature = "sabotage")
    };
}

pub mod backup;
pub mod boot;
pub mod flusher;
pub mod identity;
pub mod inspect;
pub mod limits;
pub mod older_versions;
pub mod recover;
#[cfg(feature = "sabotage")]
pub mod sabotage;
pub mod snapshots;
pub mod wal;
