//! Inspects the replicas of ranges in a log, and their snapshots.

use super::{EMPTIED, Inspected, Snapshot};
use crate::identity::{cluster_of, snapshots_folder};
use crate::wal::inspect::LogContent;
use crate::wal::{MAIN, State};
use raftwerk_core::{ClusterId, EntryBody};
use raftwerk_kv::{Command, Payload, Request};
use raftwerk_node::settings::Settings;
use raftwerk_wire::explain::suspicion;
use raftwerk_wire::view::EntryView;
use serde::Serialize;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::path::Path;

/// The log that ranges share, as far as it can be read.
#[derive(Clone, Debug, Serialize)]
pub struct Shared {
    /// Whether `main` is in it, as always except in a directory that is not converted yet.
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
    /// The name of the range, if the log or a snapshot of `main` has it.
    pub range: Option<String>,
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
    /// What it has lost and not recovered yet.
    pub suspect: Option<String>,
    /// Its snapshots, the newest first.
    pub snapshots: Vec<Snapshot>,
    /// The node of each replica of the range, as far as the maps in this directory have them.
    pub nodes: BTreeMap<u64, u64>,
    /// Its entries that were asked for.
    #[serde(skip)]
    pub entries: Vec<EntryView>,
}

impl Inspected {
    /// Names the ranges after the settings in the log of `main`.
    pub(super) fn name_ranges_from(&mut self, main: &State) {
        if self.shared.is_none() {
            return;
        }
        let mut newest: Option<(u64, Payload)> = None;
        for entry in &main.entries {
            if let EntryBody::Command(bytes) = &entry.body
                && let Ok(request) = Request::decode(bytes)
                && let Command::SetSettings { expect, value } = request.command
                // Of two changes of the same settings, the store refuses the second.
                && newest.as_ref().is_none_or(|(before, _)| *before < expect)
            {
                newest = Some((expect, value));
            }
        }
        if let Some((_, settings)) = newest {
            self.name_ranges(&settings);
        }
    }

    /// Names the ranges that these settings know, and the nodes of their replicas.
    pub(super) fn name_ranges(&mut self, settings: &[u8]) {
        let ranges = Settings::read(0, settings).ranges;
        for replica in self.shared.iter_mut().flat_map(|log| &mut log.replicas) {
            if let Some(range) = ranges.group(replica.group) {
                replica.range.get_or_insert_with(|| range.name.clone());
                let nodes = range.replicas.iter().map(|one| (one.id, one.node));
                replica.nodes.extend(nodes);
            }
        }
    }

    /// Adds these entries of `main` and of each range.
    pub(super) fn show_entries(&mut self, log: &LogContent, shown: &RangeInclusive<u64>) {
        self.entries = entries(log.main(), shown);
        for replica in self.shared.iter_mut().flat_map(|log| &mut log.replicas) {
            if let Some(state) = log.groups.get(&replica.group) {
                replica.entries = entries(state, shown);
            }
        }
    }

    /// Lists the ranges in a log.
    pub(super) fn ranges(
        &mut self,
        path: &Path,
        log: &LogContent,
        holds_main: bool,
    ) -> Result<(), String> {
        let cluster = log.opening.map_or(ClusterId(0), |opening| opening.cluster);
        let groups = log.groups.iter();
        let held = groups.filter(|(group, state)| **group != MAIN && !state.replica.destroyed);
        let replicas = held.map(|(group, state)| self.replica(path, cluster, *group, state));
        self.shared = Some(Shared {
            holds_main,
            files: log.files.clone(),
            replicas: replicas.collect::<Result<_, _>>()?,
        });
        Ok(())
    }

    fn replica(
        &mut self,
        path: &Path,
        cluster: ClusterId,
        group: u32,
        state: &State,
    ) -> Result<Replica, String> {
        let folder = snapshots_folder(group);
        let (snapshots, _) = self.verify(path, &folder, cluster_of(cluster, group), state)?;
        if snapshots.iter().map(|one| one.last).max().unwrap_or(0) < state.base.0 {
            self.damaged(folder, format!("no snapshot matches the log. {EMPTIED}"));
        }
        Ok(Replica {
            group,
            range: None,
            id: state.replica.id,
            term: state.hard_state.term.0,
            vote: state.hard_state.vote.map(|replica| replica.0),
            first: state.base.0 + 1,
            last: state.end().0,
            suspect: state.suspicion.map(suspicion),
            snapshots,
            nodes: BTreeMap::new(),
            entries: Vec::new(),
        })
    }
}

fn entries(log: &State, shown: &RangeInclusive<u64>) -> Vec<EntryView> {
    let all = log.entries.iter();
    let wanted = all.filter(|entry| shown.contains(&entry.id.index.0));
    wanted.map(EntryView::from).collect()
}
