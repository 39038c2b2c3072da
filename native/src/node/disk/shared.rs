//! Opens the log that all groups of a node share, once it holds a replica of a range.
//!
//! A damaged record may have held the vote of any group, so there is no repair: the node does not
//! start, and its replicas are made anew elsewhere.

use super::{data, open_wal};
use crate::error::NodeError;
use crate::options::NodeOptions;
use raftwerk_disk::identity::{self, RANGES, RANGES_PROOF};
use raftwerk_disk::limits::SEGMENT_BYTES;
use raftwerk_disk::wal::shared::{MAIN, ReplicaLog, SENTINEL_GROUP, SharedLog};
use raftwerk_disk::wal::{DirFiles, Files, Recovered, Verdict, Wal};

/// What to do about data that is lost.
pub const REPLACE: &str = "If other nodes have the data, replace this node by a new one with an empty \
                           --data. If not, keep this directory, and restore a copy or a backup";

/// The shared log, before it has a thread.
pub struct OpenShared<F: Files = DirFiles> {
    /// Its files.
    pub wal: Wal<F>,
    /// Its content.
    pub log: SharedLog,
}

/// Opens the log, or begins it. Also returns how it ended.
pub fn open(options: &NodeOptions) -> Result<(OpenShared, Verdict), String> {
    let text = |error: std::io::Error| error.to_string();
    let folder = options.data.join(RANGES);
    DirFiles::new(&folder).map_err(text)?;
    let files = DirFiles::new(&folder.join("log")).map_err(text)?;
    let (mut wal, found) = open_wal(options, files).map_err(|error| error.to_string())?;
    if matches!(found.verdict, Verdict::Suspect(_)) {
        return Err(format!(
            "the log is damaged, and may have lost votes. {REPLACE}"
        ));
    }
    let log = SharedLog::replay(found.state, 4 * SEGMENT_BYTES);
    let mut log =
        log.ok_or("the log was written by a newer version of raftwerk: start that one")?;
    if !options.data.join(RANGES_PROOF).exists() {
        wal.append(&[log.replace(SENTINEL_GROUP, ReplicaLog::default())])
            .map_err(|error| error.to_string())?;
        identity::replace(&options.data, RANGES_PROOF, &true).map_err(text)?;
    } else if log.get(SENTINEL_GROUP).is_none() {
        return Err(deleted());
    }
    Ok((OpenShared { wal, log }, found.verdict))
}

/// Opens the log after `main` has moved into it, and returns the part of `main`.
pub(super) fn open_main(options: &NodeOptions) -> Result<(OpenShared, Recovered), NodeError> {
    let failed = |why: String| data(&options.data.join(RANGES), &why);
    let (shared, mut verdict) = open(options).map_err(failed)?;
    let main = shared.log.get(MAIN).ok_or_else(|| failed(deleted()))?;
    let state = main.state.clone();
    if let Verdict::TornTail { cut_at, file, .. } = &mut verdict {
        (*cut_at, *file) = (state.end().next(), format!("{RANGES}/log/{file}"));
    }
    Ok((shared, Recovered { state, verdict }))
}

fn deleted() -> String {
    format!("files of the log were deleted. {REPLACE}")
}
