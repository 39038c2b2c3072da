//! Inspects the replicas of ranges in a log, and their snapshots.

use super::{InspectError, Inspection, LOST_SNAPSHOT_OUTCOME, Snapshot};
use crate::identity::{group_cluster_id, snapshot_dir_name};
use crate::wal::inspect::LogContent;
use crate::wal::{MAIN, State};
use raftwerk_core::{ClusterId, EntryBody};
use raftwerk_kv::{Command, Payload, Request};
use raftwerk_node::settings::Settings;
use raftwerk_wire::explain::suspicion;
use raftwerk_wire::ids::{GroupId, NodeId, ReplicaId};
use raftwerk_wire::view::EntryView;
use serde::Serialize;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::path::Path;

/// A summary of the WAL that holds the replicas of ranges.
#[derive(Clone, Debug, Serialize)]
pub struct SharedWal {
    /// Whether `main` shares this WAL. False only in an older version's unconverted directory.
    pub holds_main: bool,
    /// Segment names and lengths, oldest first.
    pub files: Vec<(String, usize)>,
    /// The replicas of ranges in it.
    pub replicas: Vec<Replica>,
}

/// The replica of a range.
#[derive(Clone, Debug, Serialize)]
pub struct Replica {
    /// The range's group ID.
    pub group: GroupId,
    /// The name of the range, if the log or a snapshot of `main` has it.
    pub range: Option<String>,
    /// The replica's ID in that group.
    pub id: ReplicaId,
    /// Current term.
    pub term: u64,
    /// The replica that it voted for in this term.
    pub vote: Option<u64>,
    /// The first entry's index.
    pub first: u64,
    /// The last entry's index, or `first - 1` if the log is empty.
    pub last: u64,
    /// A description of the entries that it has lost and not yet recovered.
    pub suspect: Option<String>,
    /// Its snapshots, the newest first.
    pub snapshots: Vec<Snapshot>,
    /// The node of each replica of the range, according to the range maps in this directory.
    pub nodes: BTreeMap<ReplicaId, NodeId>,
    /// The requested log entries.
    #[serde(skip)]
    pub entries: Vec<EntryView>,
}

impl Inspection {
    /// Fills in range names from the newest settings in the log of `main`.
    pub(super) fn name_ranges_from(&mut self, main: &State) {
        let has_ranges = self.shared.is_some();
        if !has_ranges {
            return;
        }
        // The newest update so far: the settings revision that it expects, and the new settings.
        let mut newest: Option<(u64, Payload)> = None;
        for entry in &main.entries {
            if let EntryBody::Command(bytes) = &entry.body
                && let Ok(request) = Request::decode(bytes)
                && let Command::SetSettings { expect, value } = request.command
                // Of two updates that expect the same revision, the store rejects the second.
                && newest.as_ref().is_none_or(|(before, _)| *before < expect)
            {
                newest = Some((expect, value));
            }
        }
        if let Some((_, settings)) = newest {
            self.name_ranges(&settings);
        }
    }

    /// Fills in range names and replica placement from these encoded settings.
    pub(super) fn name_ranges(&mut self, settings: &[u8]) {
        let unused_revision = 0;
        let ranges = Settings::read(unused_revision, settings).ranges;
        for replica in self.shared.iter_mut().flat_map(|log| &mut log.replicas) {
            if let Some(range) = ranges.group(replica.group) {
                replica.range.get_or_insert_with(|| range.name.clone());
                let nodes = range.replicas.iter().map(|placed| (placed.id, placed.node));
                replica.nodes.extend(nodes);
            }
        }
    }

    /// Adds the requested entries of `main` and of each range.
    pub(super) fn show_entries(&mut self, log: &LogContent, requested: &RangeInclusive<u64>) {
        self.entries = entries(log.main(), requested);
        for replica in self.shared.iter_mut().flat_map(|log| &mut log.replicas) {
            if let Some(state) = log.groups.get(&replica.group) {
                replica.entries = entries(state, requested);
            }
        }
    }

    /// Lists the ranges in a log.
    pub(super) fn list_ranges(
        &mut self,
        path: &Path,
        log: &LogContent,
        holds_main: bool,
    ) -> Result<(), InspectError> {
        let cluster = log.owner.map_or(ClusterId(0), |owner| owner.cluster);
        let groups = log.groups.iter();
        let live = groups.filter(|(group, state)| **group != MAIN && !state.replica.destroyed);
        let replicas = live.map(|(group, state)| self.replica(path, cluster, *group, state));
        self.shared = Some(SharedWal {
            holds_main,
            files: log.files.clone(),
            replicas: replicas.collect::<Result<_, _>>()?,
        });
        Ok(())
    }

    /// Summarizes a range's replica, and reports corruption if no snapshot reaches its log.
    fn replica(
        &mut self,
        path: &Path,
        cluster: ClusterId,
        group: GroupId,
        state: &State,
    ) -> Result<Replica, InspectError> {
        let dir = snapshot_dir_name(group);
        let (snapshots, _) =
            self.verify_snapshot_dir(path, &dir, group_cluster_id(cluster, group), state)?;
        let last_indexes = snapshots.iter().map(|snapshot| snapshot.last);
        let covered_by_snapshots = last_indexes.max().unwrap_or(0);
        // The log starts after `base`.
        if covered_by_snapshots < state.base.0 {
            self.report_corruption(
                dir,
                format!("no snapshot matches the log. {LOST_SNAPSHOT_OUTCOME}"),
            );
        }
        if let Some(id) = raftwerk_wire::entries::first_corrupt(&state.entries) {
            let place = format!("log, entry {id} of group {group}");
            self.report_corruption(place, "its command is damaged: checksum mismatch");
        }
        Ok(Replica {
            group,
            range: None,
            id: state.replica.id,
            term: state.hard_state.term.0,
            vote: state.hard_state.vote.map(|replica| replica.0),
            first: state.base.0 + 1,
            last: state.last_index().0,
            suspect: state.suspicion.map(suspicion),
            snapshots,
            nodes: BTreeMap::new(),
            entries: Vec::new(),
        })
    }
}

fn entries(log: &State, requested: &RangeInclusive<u64>) -> Vec<EntryView> {
    let all = log.entries.iter();
    let wanted = all.filter(|entry| requested.contains(&entry.id.index.0));
    wanted.map(EntryView::from).collect()
}
