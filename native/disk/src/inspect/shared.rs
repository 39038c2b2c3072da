//! Inspects the log that the groups of a node with ranges share, and the snapshots of those ranges.

use super::{Inspected, Snapshot};
use crate::identity::{RANGES, RANGES_PROOF};
use crate::wal::inspect::{Ending, LogContent, ReadOnly, inspect_log};
use crate::wal::shared::{MAIN, ReplicaLog, SENTINEL_GROUP, SharedLog};
use raftwerk_core::ClusterId;
use serde::Serialize;
use std::path::Path;

/// The shared log, as far as it can be read.
#[derive(Clone, Debug, Serialize)]
pub struct Shared {
    /// Whether `main` has moved into it.
    pub holds_main: bool,
    /// Its files with their lengths, oldest first.
    pub files: Vec<(String, usize)>,
    /// The replicas of ranges in it.
    pub replicas: Vec<Replica>,
}

/// The replica of a range.
#[derive(Clone, Debug, Serialize)]
pub struct Replica {
    /// The group of the range.
    pub group: u32,
    /// Its id in that group.
    pub id: u64,
    /// Current term.
    pub term: u64,
    /// The replica that it voted for in this term.
    pub vote: Option<u64>,
    /// The first entry.
    pub first: u64,
    /// The last entry; `first - 1` if there is none.
    pub last: u64,
    /// Its snapshots, the newest first.
    pub snapshots: Vec<Snapshot>,
}

impl Inspected {
    /// Inspects the shared log, if there is one. Returns the part of `main`, if it `holds_main`.
    pub(super) fn shared_log(
        &mut self,
        path: &Path,
        holds_main: bool,
    ) -> Result<Option<LogContent>, String> {
        if !holds_main && !path.join(RANGES_PROOF).exists() {
            return Ok(None);
        }
        let folder = format!("{RANGES}/log");
        let failed = |why: String| format!("{}: {why}", path.join(&folder).display());
        let found = inspect_log(&ReadOnly(path.join(&folder)));
        let mut found = found.map_err(|error| failed(error.to_string()))?;
        self.ending(&folder, &found.end, true);
        let log = SharedLog::replay(std::mem::take(&mut found.state), 0);
        let log = log.ok_or_else(|| failed("a newer version of raftwerk wrote it".to_string()))?;
        let is_whole =
            log.get(SENTINEL_GROUP).is_some() && (!holds_main || log.get(MAIN).is_some());
        if found.lost.take().is_some() {
            let what = "an earlier start found it damaged: the node refuses to start";
            self.damaged(folder, what);
        } else if !is_whole && !matches!(found.end, Ending::Rot { .. }) {
            self.damaged(folder, "files were deleted: the node refuses to start");
        }
        let cluster = found.opening.map_or(0, |opening| opening.cluster.0);
        let replicas = log.ranges().filter(|(_, log)| !log.destroyed);
        let replicas = replicas.map(|(group, log)| self.replica(path, cluster, group, log));
        self.shared = Some(Shared {
            holds_main,
            files: found.files.clone(),
            replicas: replicas.collect::<Result<_, _>>()?,
        });
        found.state = log.get(MAIN).cloned().unwrap_or_default().state;
        Ok(holds_main.then_some(found))
    }

    fn replica(
        &mut self,
        path: &Path,
        cluster: u128,
        group: u32,
        ReplicaLog { replica, state, .. }: &ReplicaLog,
    ) -> Result<Replica, String> {
        let folder = format!("{RANGES}/snapshots-{group}");
        let cluster = ClusterId(cluster ^ u128::from(group));
        let (snapshots, _) = self.verify(path, &folder, cluster, state)?;
        if snapshots.iter().map(|one| one.last).max().unwrap_or(0) < state.base.0 {
            self.damaged(folder, "no snapshot fits the log: the node refuses to run");
        }
        Ok(Replica {
            group,
            id: *replica,
            term: state.hard_state.term.0,
            vote: state.hard_state.vote.map(|replica| replica.0),
            first: state.base.0 + 1,
            last: state.end().0,
            snapshots,
        })
    }
}
