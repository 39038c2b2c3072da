//! Starting a node from its disk (paper figure 2, "persistent state"; thesis 3.8).
//!
//! Only term, vote, snapshot and log survive a restart; everything else starts empty. A node whose
//! disk contradicts itself does not start (traps S4, S6). A node that has lost entries does, but it
//! neither votes nor campaigns until it has them again (D3, `suspect`).

use crate::config::Config;
use crate::durability::Durability;
use crate::io::{Condition, Durable, Suspicion};
use crate::lease::QuietPeriod;
use crate::log::Log;
use crate::membership::Members;
use crate::outputs::Outputs;
use crate::quorum_reads::QuorumReads;
use crate::raft::Raft;
use crate::reads::FollowerReads;
use crate::rng::Rng;
use crate::snapshot::Snapshots;
use crate::staleness::Staleness;
use crate::state::{AckState, Deadline, State, Tracer};
use crate::steady::Steady;
use crate::time::Time;
use crate::trace::{Cause, Silence};
use crate::types::{Entry, EntryBody, Index, LogId, Match, NodeId, SnapshotMeta, Term};
use std::collections::VecDeque;
use std::fmt;

/// Why a node refuses to start. Nothing on disk was changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BootError {
    /// The configuration is not valid; one sentence per reason.
    Config(Vec<String>),
    /// Snapshot, log and hard state contradict each other or themselves.
    Log(String),
}

impl fmt::Display for BootError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            BootError::Config(reasons) => {
                write!(f, "invalid configuration: {}", reasons.join("; "))
            }
            BootError::Log(why) => write!(f, "the data on disk is inconsistent: {why}"),
        }
    }
}

impl std::error::Error for BootError {}

impl Durable {
    /// The disk with which the first members of a new cluster start. It has one entry, the same on
    /// every node, that names them (trap M10).
    #[must_use]
    pub fn bootstrap(members: &Members) -> Durable {
        let body = EntryBody::Membership(members.clone().into());
        Durable {
            entries: vec![Entry {
                id: LogId::new(0, 1),
                body,
            }],
            ..Durable::default()
        }
    }
}

impl Raft {
    /// Starts a node from its disk, as a follower. When the disk holds a snapshot, the host has
    /// loaded it into the state machine: everything up to its end counts as applied.
    ///
    /// # Errors
    /// When the configuration or the disk is not valid. Nothing has been changed then.
    pub fn boot(config: Config, durable: Durable, now: Time) -> Result<Raft, BootError> {
        config.validate().map_err(BootError::Config)?;
        let Durable {
            hard_state,
            snapshot,
            entries,
            condition,
        } = durable;
        let suspect = suspicion(condition, hard_state.term)?;
        let was_member = names(config.id, snapshot.as_ref(), &entries);
        let first = entries.first().map(|entry| entry.id.index);
        let log = Log::restore(snapshot.as_ref(), entries).map_err(BootError::Log)?;
        if log.last().term > hard_state.term {
            let why = format!(
                "entry {} is newer than the stored term {}",
                log.last(),
                hard_state.term
            );
            return Err(BootError::Log(why));
        }
        let last = log.last().index;
        // Entries that end before the snapshot are useless, and would leave a gap.
        let stale = first.filter(|first| log.base().index == last && *first < last);
        let covered = snapshot.as_ref().map_or(Index(0), |meta| meta.last.index);
        let snapshots = Snapshots::new(snapshot, &config.limits);
        let mut raft = Raft {
            rng: Rng::new(config.seed),
            config,
            now,
            hard_state,
            durability: Durability::new(hard_state, last, stale),
            log,
            state: State::Follower,
            leader: None,
            leader_heard: None,
            failover: Default::default(),
            election: Deadline::default(),
            proven: Match::default(),
            leader_commit: covered,
            commit: covered,
            applying: covered,
            applied: covered,
            held_vote: None,
            blocks_election: Default::default(),
            quiet: QuietPeriod::default(),
            ack: AckState::default(),
            reads: FollowerReads::default(),
            quorum_reads: QuorumReads::default(),
            staleness: Staleness::default(),
            handover: None,
            snapshots,
            suspect,
            trust_restored: false,
            fenced: None,
            settled: VecDeque::new(),
            reported_leader: (hard_state.term, None),
            reported_members: (Index(0), false),
            was_member,
            reported_fence: false,
            outputs: Outputs::default(),
            steady: Steady::default(),
            dirty: true,
            cause: Cause::Boot,
            tracer: Tracer::default(),
            uncapped_commit: Default::default(),
        };
        raft.reads.request = raft.rng.bits();
        raft.quorum_reads.request = raft.reads.request;
        raft.staleness.token = raft.reads.request;
        raft.reset_election_timer();
        // The node has forgotten what it promised before it started, so it keeps the longest
        // promise that it may have made (trap L8).
        raft.keep_quiet(Silence::Started);
        Ok(raft)
    }

    /// Sets the members that are in force before the first log entry, for a cluster whose logs start
    /// empty, as in the paper's figures. Call it right after every `boot`, with the same members on
    /// every node. It has no effect once there is a snapshot, which records its own members.
    ///
    /// Real deployments should use [`Durable::bootstrap`] instead. With initial members, a voter that
    /// has lost its disk looks like a new one, and may vote twice in a term.
    ///
    /// # Panics
    /// If `members` has no voters.
    pub fn set_initial_members(&mut self, members: &Members) {
        assert!(!members.voters.is_empty(), "a cluster needs a voter");
        if self.snapshots.latest.is_none() {
            self.log.set_initial_members(members.clone());
            self.was_member |= members.contains(self.config.id);
        }
    }

    /// Continues from the newest entry that this node had applied before the restart, so that its
    /// state machine gets that far without a leader. Call it right after `boot`, if the host has
    /// stored the id of that entry. Returns whether the state machine gets that far.
    ///
    /// This is safe, because a committed entry stays committed (paper 5.4), and this one was on
    /// disk when it was applied. A node with a damaged log starts from nothing: what its log has
    /// after the damage is not what it had before.
    pub fn recall(&mut self, applied: LogId) -> bool {
        let is_known = applied.index <= self.commit
            || self.log.term_at(applied.index) == Some(applied.term) && self.suspect.is_none();
        if is_known {
            self.commit = self.commit.max(applied.index);
            self.leader_commit = self.leader_commit.max(self.commit);
        }
        is_known
    }
}

/// What the disk may have lost. Fails if the suspicion is impossible.
fn suspicion(condition: Condition, term: Term) -> Result<Option<Suspicion>, BootError> {
    match condition {
        Condition::Suspect(suspicion) => {
            suspicion.check(term).map_err(BootError::Log)?;
            Ok(Some(suspicion))
        }
        Condition::Clean | Condition::TornTail { .. } => Ok(None),
    }
}

/// Whether anything on disk, committed or not, names the node as a member.
fn names(node: NodeId, snapshot: Option<&SnapshotMeta>, entries: &[Entry]) -> bool {
    let in_snapshot = snapshot.is_some_and(|meta| meta.membership.members.contains(node));
    let in_entry = |entry: &Entry| match &entry.body {
        EntryBody::Membership(members) => members.contains(node),
        _ => false,
    };
    in_snapshot || entries.iter().any(in_entry)
}
