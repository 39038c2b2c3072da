//! What must hold in a storm of joining and leaving, judged from what the nodes write and apply.

use super::machine::Identity;
use raftwerk_core::{ClusterId, Entry, EntryBody, HardState, Members};
use std::collections::{BTreeMap, BTreeSet};

/// What is checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Check {
    /// All nodes get the same cluster, and apply the same entries.
    OneCluster,
    /// No id is assigned twice, and a former member never returns.
    EachIdOnce,
    /// Under an id, only the disk that had it first votes.
    NoVoteAfterLoss,
    /// A level is first proposed only if all members understand it, and no node is sent an entry that
    /// it cannot read.
    Readable,
    /// When the faults end, all machines become voters.
    AllJoin,
    /// A connected majority commits a new entry.
    MajorityCommits,
}

/// The first check that has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The check.
    pub check: Check,
    /// What was observed.
    pub detail: String,
}

/// What has happened in a storm.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Crashes just before or after a record of admission was written.
    pub crashes_at_records: u64,
    /// Ids that a cluster has reserved.
    pub reserved_ids: u64,
    /// Members that were removed.
    pub removals: u64,
    /// Requests to add a node under a used id that were refused.
    pub used_ids_refused: u64,
    /// Nodes that have learned that they lost their data.
    pub shut_out: u64,
    /// Greetings that were refused because a node was too old.
    pub too_old: u64,
}

/// Knows what really happened.
#[derive(Default)]
pub(super) struct Judge {
    cluster: Option<ClusterId>,
    founders: Vec<u64>,
    /// The first disk of each id.
    disks: BTreeMap<u64, u64>,
    /// Ids that have reached a term.
    active: BTreeSet<u64>,
    /// The committed entries, and the members that they end with.
    pub log: Vec<Entry>,
    pub members: Members,
    /// The ids of former members.
    pub retired: BTreeSet<u64>,
    /// Ids whose first disk is gone.
    pub lost: BTreeSet<u64>,
    /// The highest level that a leader has proposed.
    highest: u8,
    pub counts: Counts,
    violation: Option<Violation>,
}

impl Judge {
    pub fn fail(&mut self, check: Check, detail: String) {
        self.violation.get_or_insert(Violation { check, detail });
    }

    pub fn verdict(&self) -> Result<(), Violation> {
        self.violation.clone().map_or(Ok(()), Err)
    }

    /// Whether all first members have taken part.
    pub fn has_begun(&self) -> bool {
        self.cluster.is_some() && self.founders.iter().all(|id| self.active.contains(id))
    }

    /// A disk has got its identity, which is `assigned` unless flags name it.
    pub fn identity(&mut self, identity: &Identity, assigned: bool) {
        let id = identity.id;
        if *self.cluster.get_or_insert(identity.cluster) != identity.cluster {
            self.fail(
                Check::OneCluster,
                format!("node {id} is of a second cluster"),
            );
        }
        self.founders.clone_from(&identity.founders);
        if *self.disks.entry(id).or_insert(identity.disk) != identity.disk && assigned {
            self.fail(Check::EachIdOnce, format!("id {id} is assigned again"));
        }
    }

    /// A node writes its term and its vote.
    pub fn hard_state(&mut self, identity: &Identity, hard_state: HardState) {
        let (id, HardState { term, vote }) = (identity.id, hard_state);
        self.active.insert(id);
        if vote.is_some() && self.disks[&id] != identity.disk {
            let detail = format!("node {id} has lost its disk, and votes in term {term}");
            self.fail(Check::NoVoteAfterLoss, detail);
        }
    }

    /// A leader proposes an entry of this level, while the oldest member has the level `lowest`. A
    /// node that is added after the first such entry is refused until it is upgraded.
    pub fn proposed(&mut self, level: u8, lowest: u8) {
        if level > self.highest.max(lowest) {
            let detail = format!("level {level} is proposed to a member of level {lowest}");
            self.fail(Check::Readable, detail);
        }
        self.highest = self.highest.max(level);
    }

    /// A node applies an entry.
    pub fn applied(&mut self, entry: &Entry) {
        if let Some(known) = self.log.get(entry.id.index.0 as usize - 1) {
            if known != entry {
                let detail = format!("both {} and {} are committed", known.id, entry.id);
                self.fail(Check::OneCluster, detail);
            }
            return;
        }
        self.log.push(entry.clone());
        let EntryBody::Membership(members) = &entry.body else {
            return;
        };
        for node in members.all() {
            if self.retired.contains(&node.0) {
                let detail = format!("node {} was removed, and is a member again", node.0);
                self.fail(Check::EachIdOnce, detail);
            }
        }
        let gone = self.members.all().into_iter();
        self.retired.extend(
            gone.filter(|node| !members.contains(*node))
                .map(|node| node.0),
        );
        self.counts.removals = self.retired.len() as u64;
        self.members = Members::clone(members);
    }
}
