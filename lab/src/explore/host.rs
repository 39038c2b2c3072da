//! One node with its disk, driven by the search. Every input is one step, and every step drains the core's outputs.
//!
//! The core is the real implementation. Its host is as small as the `core::io` contract allows: it applies
//! entries immediately, and a write stays pending until the search completes it. A crash keeps any prefix of
//! the pending writes, because unreported writes may have reached the disk. A node that is down behaves like
//! a restarted node that receives nothing, so a crash and the following restart are one step.
//!
//! Time stands still. All timestamps in a core are equal, so omitting them from a fingerprint loses nothing;
//! `explore` explains the consequences. Two steps advance a clock: [`Input::Silence`] lets an election
//! timeout pass at a leader that receives no responses, and [`Input::Wait`] lets just enough time pass for a
//! leadership transfer to time out. Afterwards every relevant timestamp equals the new time, except for the
//! submission times of pending writes. Whether a write was submitted before the current time is part of the
//! state.

use super::fingerprint::{Blind, Fingerprint, NOBODY};
use super::scope::Clocks;
use super::snapshots::SnapshotState;
use super::step::Input;
use raftwerk_core::{
    Condition, Config, Durable, Index, LogId, Members, NodeId, Raft, Suspicion, Ticket, Time, View,
    Write,
};
use std::collections::VecDeque;

/// The initial time of every clock.
const START: Time = Time(1_000_000_000);

/// A violation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// The name of the failed check.
    pub check: &'static str,
    /// What was observed.
    pub detail: String,
}

impl Finding {
    pub(crate) fn new(check: &'static str, detail: impl Into<String>) -> Finding {
        Finding {
            check,
            detail: detail.into(),
        }
    }
}

/// A host or network that breaks its contract, to prove that the search can find violations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HostFault {
    /// Reports a write as durable as soon as it is submitted; a crash loses it (pitfall D1).
    ReportsEarly,
    /// Keeps its term but loses its vote in a crash (pitfall E1).
    ForgetsVote,
    /// Restarts under its old ID with an empty disk, which no host may allow (pitfall D9). Pitfall
    /// M10 limits what such a node can do.
    LosesDisk,
    /// A crash may keep a write and lose the one before it (pitfall R19).
    KeepsLaterWrites,
    /// Uses the same seed in every incarnation (pitfall L3).
    SameSeed,
    /// The network delivers a granted vote under another voter's ID (pitfall E3).
    ForgesVotes,
}

/// How nodes are set up and hosted.
#[derive(Clone, Debug)]
pub(crate) struct Setting {
    /// Configuration of every node, except for its id and seed.
    pub config: Config,
    /// The initial members.
    pub members: Members,
    /// Memberships that may be requested.
    pub targets: Vec<Members>,
    /// Writes wait until the search completes them; otherwise they complete at once.
    pub slow_disk: bool,
    /// Whether outgoing messages are compared with the disk.
    pub promises: bool,
    /// Clocks that advance independently.
    pub clocks: Option<Clocks>,
    /// Whether steps are stored with their trace events.
    pub listen: bool,
    /// The fault of the host or network.
    pub broken: Option<HostFault>,
    /// The word that fingerprints omit.
    pub blind: Blind,
}

/// A node and its disk.
#[derive(Clone, Debug)]
pub(crate) struct Host {
    pub raft: Raft,
    pub disk: Durable,
    /// Pending writes, each with its submission time.
    pub writes: VecDeque<(Write, Time)>,
    /// The incarnation number.
    pub incarnation: u8,
    /// The local time.
    pub now: Time,
    /// The number of clock steps so far.
    pub ticks: u8,
    /// The last applied index.
    pub applied: Index,
    /// Snapshots on disk and in transit.
    pub snapshot_state: SnapshotState,
    /// This incarnation's unresolved requests.
    pub open: Vec<Ticket>,
    /// The disk failed, so this incarnation must not write or send anything (pitfall D2).
    pub failed: bool,
    /// The membership under which this node, as a learner, has blocked a candidate by having a newer log.
    pub blocked_under: Option<LogId>,
}

impl Host {
    /// A node's first start.
    pub fn first(id: NodeId, setting: &Setting) -> Result<Host, Finding> {
        let disk = if setting.members.contains(id) {
            Durable::bootstrap(&setting.members)
        } else {
            Durable::default()
        };
        let host = Host {
            raft: boot(id, setting, 0, disk.clone(), START)?,
            disk,
            writes: VecDeque::new(),
            incarnation: 0,
            now: START,
            ticks: 0,
            applied: Index(0),
            snapshot_state: SnapshotState::default(),
            open: Vec::new(),
            failed: false,
            blocked_under: None,
        };
        let ran = host.run(Input::Link(NOBODY, true), setting, false);
        ran.finding.map_or(Ok(ran.host), Err)
    }

    /// Everything that determines the future of this node.
    pub fn fingerprint(&self, setting: &Setting) -> u128 {
        let mut sum = Fingerprint::new();
        sum.add_core(&self.raft, setting.blind);
        sum.add(&(&self.disk, self.incarnation, self.applied, self.failed));
        sum.add(&self.open);
        if let Some(membership) = &self.blocked_under {
            sum.add(membership);
        }
        if self.snapshot_state != SnapshotState::default() {
            sum.add(&self.snapshot_state);
        }
        for (write, issued) in &self.writes {
            sum.add(&(write, *issued < self.now));
        }
        // Times matter only in scopes where clocks advance, and then only the times that timers and leases depend on.
        if setting.clocks.is_some() {
            let view = self.raft.view();
            let times = [Some(self.now), view.lease(), view.quiet()];
            sum.add(&times.map(|time| time.map_or(0, |time| time.0)));
            sum.add(&view.contacts());
            view.sent().iter().for_each(|time| sum.add(&time.0));
            if setting.config.switches.stickiness {
                last_contacts(&view).iter().for_each(|time| sum.add(time));
            }
        }
        sum.get()
    }
}

impl Host {
    /// Performs one automatic host task, such as reporting applied entries or, with a fast disk, a
    /// completed write. Returns false if there is none.
    pub fn serve(&mut self, setting: &Setting) -> bool {
        let now = self.now;
        let (applied, writing) = (self.raft.view().applied(), self.raft.view().writing());
        if self.applied > applied {
            self.raft.applied(now, self.applied);
        } else if self.serve_snapshots() {
            return true;
        } else if setting.broken == Some(HostFault::ReportsEarly) && writing > 0 {
            let last = self.writes.back().expect("a reported write was submitted");
            self.raft.persisted(now, last.0.seq);
        } else if !setting.slow_disk && !self.writes.is_empty() {
            let seq = self.writes[0].0.seq;
            self.perform(1);
            self.raft.persisted(now, seq);
        } else {
            return false;
        }
        true
    }

    /// Persists the oldest pending writes.
    pub fn perform(&mut self, count: usize) {
        for _ in 0..count {
            if let Some((write, _)) = self.writes.pop_front() {
                self.write(write);
            }
        }
    }

    /// Performs a write. Drops a snapshot that is not staged and entries that would leave a gap in the log;
    /// both happen only with a faulty host.
    fn write(&mut self, mut write: Write) {
        write.install = write.install.filter(|meta| self.take_staged(meta));
        let last = write
            .install
            .as_ref()
            .map_or(self.disk.last(), |meta| meta.last);
        let next = last.index.next();
        let next = write.cut_from.map_or(next, |cut| cut.min(next));
        let known = write
            .append
            .iter()
            .take_while(|entry| entry.id.index != next)
            .count();
        if known > 0 {
            write.append = write.append[known..].into();
        }
        self.disk.perform(&write);
    }

    /// Simulates log corruption: truncates the log after `kept` entries and atomically records the
    /// range that may have been acknowledged. Further corruption extends that range.
    pub fn rot(&mut self, kept: usize) {
        let disk = &mut self.disk;
        let end = disk.entries.last().map_or(Index(0), |last| last.id.index);
        disk.entries.truncate(kept);
        let lost = Suspicion {
            from: Index(kept as u64 + 1),
            to: Some(end),
            since: disk.hard_state.term,
        };
        disk.condition = Condition::Suspect(match disk.condition {
            Condition::Suspect(before) => Suspicion {
                from: lost.from.min(before.from),
                to: lost.to.max(before.to),
                since: lost.since,
            },
            Condition::Clean | Condition::TornTail { .. } => lost,
        });
    }

    pub fn reboot(&mut self, kept: usize, setting: &Setting) -> Result<(), Finding> {
        let lost = self.writes.len() - kept;
        if setting.broken == Some(HostFault::KeepsLaterWrites) && kept > 0 && lost > 0 {
            self.writes.pop_front();
        }
        self.perform(kept);
        self.writes.clear();
        if setting.broken == Some(HostFault::ForgetsVote) {
            self.disk.hard_state.vote = None;
        }
        if setting.broken == Some(HostFault::LosesDisk) {
            (self.disk, self.snapshot_state) = (Durable::default(), SnapshotState::default());
        }
        self.incarnation += 1;
        // The state machine is loaded from the active snapshot.
        self.applied = Index(self.snapshot_state.past.len() as u64);
        self.snapshot_state.staged.clear();
        self.open.clear();
        self.failed = false;
        let id = self.raft.view().id();
        self.raft = boot(id, setting, self.incarnation, self.disk.clone(), self.now)?;
        Ok(())
    }
}

/// The times that leader stickiness depends on: the last contact with the leader or, on the leader,
/// with each peer.
fn last_contacts(view: &View<'_>) -> Vec<u64> {
    let majority = view.check_quorum().map(|deadline| deadline.set);
    let peers = view.peers().into_iter().map(|peer| peer.heard);
    let all = [view.leader_heard(), majority].into_iter().chain(peers);
    all.map(|time| time.map_or(0, |time| time.0)).collect()
}

fn boot(
    id: NodeId,
    setting: &Setting,
    incarnation: u8,
    disk: Durable,
    now: Time,
) -> Result<Raft, Finding> {
    let incarnation = match setting.broken {
        Some(HostFault::SameSeed) => 0,
        _ => u64::from(incarnation),
    };
    // Nodes with the same incarnation number share a seed, or they would not be twins. Here the
    // seed only determines the number of a node's first read request, which no other node looks at.
    let seed = setting.config.seed + incarnation;
    let config = Config {
        id,
        seed,
        ..setting.config.clone()
    };
    let booted = Raft::boot(config, disk, now);
    booted.map_err(|why| Finding::new("Boots", format!("{id} cannot start: {why}")))
}
