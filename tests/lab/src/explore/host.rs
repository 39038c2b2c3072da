//! One node with its disk, driven by the search. Every input is one step, and every step drains the core's outputs.
//!
//! The core is the real implementation. Its host is as small as the `core::io` contract allows: it applies
//! entries immediately, and a write stays pending until the search completes it. A crash keeps any prefix of
//! the pending writes, because unreported writes may have reached the disk. A node that is down behaves like
//! a restarted node that receives nothing, so a crash and the following restart are one step.
//!
//! Except in the lease scopes, time normally stands still. All timestamps in a core are then equal, so a
//! state's fingerprint can omit them. A few inputs advance the clock to make a timer expire. For example,
//! [`Input::CheckQuorumTimeout`] lets an election timeout pass at a leader, and [`Input::TransferTimeout`] lets
//! a leadership transfer time out. A pending write may then be older than the current time, so the
//! fingerprint records for each pending write whether it is.

use super::fingerprint::{Fingerprint, RngPosition};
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
    /// Reports a write as durable as soon as it is submitted, although a crash can still lose it.
    ReportsEarly,
    /// Keeps its term but loses its vote in a crash.
    ForgetsVote,
    /// Restarts under its old ID with an empty disk, which no host may allow. The core limits the
    /// damage by keeping a node without a membership from voting.
    LosesDisk,
    /// A crash may keep a write and lose the one before it.
    KeepsLaterWrites,
    /// Uses the same seed in every incarnation, so that read request IDs repeat.
    SameSeed,
    /// The network delivers a granted vote under another voter's ID.
    ForgesVotes,
}

/// The configuration that all nodes of a scope share.
#[derive(Clone, Debug)]
pub(crate) struct Environment {
    /// Configuration of every node, except for its id and seed.
    pub config: Config,
    /// The initial members.
    pub members: Members,
    /// Memberships that may be requested.
    pub target_memberships: Vec<Members>,
    /// Writes wait until the search completes them; otherwise they complete at once.
    pub slow_disk: bool,
    /// Whether the nodes have adaptive timeouts.
    pub adaptive_timeouts: bool,
    /// Whether outgoing messages are checked against the sender's disk.
    pub check_durability: bool,
    /// Clocks that advance independently.
    pub clocks: Option<Clocks>,
    /// Whether steps are stored with their trace events.
    pub collects_trace: bool,
    /// The fault of the host or network.
    pub fault: Option<HostFault>,
    /// The position of the RNG state, which fingerprints omit.
    pub rng_position: RngPosition,
}

/// A node and its disk.
#[derive(Clone, Debug)]
pub(crate) struct Host {
    pub raft: Raft,
    pub disk: Durable,
    /// Pending writes, each with its submission time.
    pub pending_writes: VecDeque<(Write, Time)>,
    /// The number of restarts so far.
    pub incarnation: u8,
    /// The local time.
    pub now: Time,
    /// The number of clock steps so far.
    pub ticks: u8,
    /// The last applied index.
    pub applied: Index,
    /// Snapshots on disk and in transit.
    pub snapshot_state: SnapshotState,
    /// The IDs (tickets) of the requests that the core has accepted since it started, and whose
    /// outcome it has not reported yet.
    pub pending_requests: Vec<Ticket>,
    /// Whether the disk has failed. This incarnation must then not write or send anything.
    pub has_disk_failed: bool,
    /// Set when this node, as a learner, rejects a candidate for an outdated log. Holds the ID of the
    /// node's membership entry at that time. While that entry is active, the learner may campaign.
    pub may_campaign_as_learner_under: Option<LogId>,
}

impl Host {
    /// Boots a node for the first time.
    pub fn first_boot(id: NodeId, env: &Environment) -> Result<Host, Finding> {
        let disk = if env.members.contains(id) {
            Durable::bootstrap(&env.members)
        } else {
            Durable::default()
        };
        let host = Host {
            raft: boot(id, env, 0, disk.clone(), START)?,
            disk,
            pending_writes: VecDeque::new(),
            incarnation: 0,
            now: START,
            ticks: 0,
            applied: Index(0),
            snapshot_state: SnapshotState::default(),
            pending_requests: Vec::new(),
            has_disk_failed: false,
            may_campaign_as_learner_under: None,
        };
        // Run one empty step, in which the host handles the core's startup outputs.
        let collect_trace = false;
        let result = host.run(Input::NoOp, env, collect_trace);
        result.finding.map_or(Ok(result.host), Err)
    }

    /// Hashes everything that determines the node's future behavior.
    pub fn fingerprint(&self, env: &Environment) -> u128 {
        let mut hasher = Fingerprint::new();
        hasher.add_core(&self.raft, env.rng_position);
        hasher.add(&(
            &self.disk,
            self.incarnation,
            self.applied,
            self.has_disk_failed,
        ));
        hasher.add(&self.pending_requests);
        if let Some(membership) = &self.may_campaign_as_learner_under {
            hasher.add(membership);
        }
        if self.snapshot_state != SnapshotState::default() {
            hasher.add(&self.snapshot_state);
        }
        for (write, submitted_at) in &self.pending_writes {
            // Exact times would multiply the states, so hash only whether the clock has advanced
            // since the write was submitted.
            hasher.add(&(write, *submitted_at < self.now));
        }
        // The core's hash omits all timestamps. If clocks advance in this search, add the timestamps
        // that leases and leader stickiness depend on.
        if env.clocks.is_some() {
            let view = self.raft.view();
            let lease_end = view.lease();
            let no_votes_until = view.quiet();
            let times = [Some(self.now), lease_end, no_votes_until];
            // The hasher skips values of type `Time`, so each time is added as a plain number.
            hasher.add(&times.map(|time| time.map_or(0, |time| time.0)));
            // On a leader: when each voter began its promise not to vote for another node.
            hasher.add(&view.contacts());
            // The send times of heartbeats and of RequestVote, from which a lease can start.
            view.sent().iter().for_each(|time| hasher.add(&time.0));
            if env.config.switches.stickiness {
                last_contacts(&view)
                    .iter()
                    .for_each(|time| hasher.add(time));
            }
        }
        hasher.get()
    }
}

impl Host {
    /// Performs one task that a host does without being prompted by the search: it reports applied
    /// entries to the core, serves a snapshot, or completes a write on a fast disk. Returns false if
    /// there is nothing to do.
    pub fn run_host_task(&mut self, env: &Environment) -> bool {
        let now = self.now;
        let applied_known_to_core = self.raft.view().applied();
        let unreported_writes = self.raft.view().writing();
        if self.applied > applied_known_to_core {
            self.raft.applied(now, self.applied);
        } else if self.serve_snapshots() {
            return true;
        } else if env.fault == Some(HostFault::ReportsEarly) && unreported_writes > 0 {
            // This faulty host reports its writes as durable without having performed them.
            let (last_write, _) = self
                .pending_writes
                .back()
                .expect("a reported write was submitted");
            self.raft.persisted(now, last_write.seq);
        } else if !env.slow_disk && !self.pending_writes.is_empty() {
            let (oldest_write, _) = &self.pending_writes[0];
            let seq = oldest_write.seq;
            self.complete_writes(1);
            self.raft.persisted(now, seq);
        } else {
            return false;
        }
        true
    }

    /// Persists the oldest pending writes.
    pub fn complete_writes(&mut self, count: usize) {
        for _ in 0..count {
            if let Some((write, _)) = self.pending_writes.pop_front() {
                self.write(write);
            }
        }
    }

    /// Applies a write to the disk.
    ///
    /// With a `HostFault`, the disk may lack something that the write depends on, so the write is first
    /// reduced to what still applies. For example, if the log on disk ends at 2 because the write of
    /// entry 3 was lost, entry 4 is dropped. With a correct host, nothing is dropped.
    fn write(&mut self, mut write: Write) {
        // A snapshot can be installed only if it was received and stored (staged) earlier.
        if let Some(snapshot) = &write.install {
            let was_staged = self.activate_staged(snapshot);
            if !was_staged {
                write.install = None;
            }
        }
        // Find the index at which the log on disk will continue, once this write has installed its
        // snapshot and truncated the log (`cut_from`).
        let last_entry = match &write.install {
            Some(snapshot) => snapshot.last,
            None => self.disk.last(),
        };
        let mut next_index = last_entry.index.next();
        if let Some(first_truncated) = write.cut_from {
            next_index = next_index.min(first_truncated);
        }
        // Append only from that index on. If the write has no entry there, it appends nothing.
        let skipped = write
            .append
            .iter()
            .take_while(|entry| entry.id.index != next_index)
            .count();
        if skipped > 0 {
            write.append = write.append[skipped..].into();
        }
        self.disk.perform(&write);
    }

    /// Simulates log corruption that destroys all entries after the first `readable_entries`.
    ///
    /// The node may have acknowledged the lost entries, so their index range is stored on disk as a
    /// `Suspicion`. If the node has not recovered from an earlier corruption, the ranges are merged.
    pub fn corrupt_log(&mut self, readable_entries: usize) {
        let disk = &mut self.disk;
        let last_index = disk.entries.last().map_or(Index(0), |last| last.id.index);
        disk.entries.truncate(readable_entries);
        let corrupt_range = Suspicion {
            from: Index(readable_entries as u64 + 1),
            to: Some(last_index),
            since: disk.hard_state.term,
        };
        disk.condition = Condition::Suspect(match disk.condition {
            Condition::Suspect(earlier) => Suspicion {
                from: corrupt_range.from.min(earlier.from),
                to: corrupt_range.to.max(earlier.to),
                since: corrupt_range.since,
            },
            Condition::Clean | Condition::TornTail { .. } => corrupt_range,
        });
    }

    /// Crashes and restarts the node. The oldest `surviving_writes` pending writes reach the disk first.
    pub fn reboot(&mut self, surviving_writes: usize, env: &Environment) -> Result<(), Finding> {
        let lost_writes = self.pending_writes.len() - surviving_writes;
        // Each `HostFault` below breaks the storage contract on purpose, to test the checks.
        if env.fault == Some(HostFault::KeepsLaterWrites) && surviving_writes > 0 && lost_writes > 0
        {
            // Lose the oldest write, although later writes survive.
            self.pending_writes.pop_front();
        }
        self.complete_writes(surviving_writes);
        self.pending_writes.clear();
        if env.fault == Some(HostFault::ForgetsVote) {
            self.disk.hard_state.vote = None;
        }
        if env.fault == Some(HostFault::LosesDisk) {
            self.disk = Durable::default();
            self.snapshot_state = SnapshotState::default();
        }
        self.incarnation += 1;
        // The state machine is loaded from the active snapshot.
        self.applied = Index(self.snapshot_state.entries.len() as u64);
        self.snapshot_state.staged.clear();
        self.pending_requests.clear();
        self.has_disk_failed = false;
        let id = self.raft.view().id();
        self.raft = boot(id, env, self.incarnation, self.disk.clone(), self.now)?;
        Ok(())
    }
}

/// The times that leader stickiness depends on: the last contact with the leader or, on the leader,
/// with each peer.
fn last_contacts(view: &View<'_>) -> Vec<u64> {
    let check_quorum_start = view.check_quorum().map(|deadline| deadline.set);
    let peers = view.peers().into_iter().map(|peer| peer.heard);
    let contacts = [view.leader_heard(), check_quorum_start]
        .into_iter()
        .chain(peers);
    contacts.map(|time| time.map_or(0, |time| time.0)).collect()
}

fn boot(
    id: NodeId,
    env: &Environment,
    incarnation: u8,
    disk: Durable,
    now: Time,
) -> Result<Raft, Finding> {
    let incarnation = match env.fault {
        Some(HostFault::SameSeed) => 0,
        _ => u64::from(incarnation),
    };
    // The seed changes with every restart, so that a node does not reuse its read request IDs. It does
    // not depend on the node ID, because symmetry reduction needs all nodes to behave alike. Sharing a
    // seed is harmless: a node only ever compares read request IDs that it has issued itself.
    let seed = env.config.seed + incarnation;
    let config = Config {
        id,
        seed,
        ..env.config.clone()
    };
    let booted = Raft::boot(config, disk, now);
    let mut raft =
        booted.map_err(|err| Finding::new("Boots", format!("{id} cannot start: {err}")))?;
    raft.set_adaptive_timeouts(env.adaptive_timeouts);
    Ok(raft)
}
