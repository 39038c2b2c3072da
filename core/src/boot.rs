//! Starting a node from its persistent state (Figure 2; thesis 3.8).
//!
//! Only the term, vote, snapshot and log survive a restart. A node refuses to start if they
//! contradict each other. A node that has lost entries starts, but does not vote or campaign until
//! it has recovered them (see `suspect`).

use crate::config::Config;
use crate::durability::Durability;
use crate::errors::InvalidLog;
use crate::io::{Condition, Durable, Suspicion};
use crate::lease::NoVotePromise;
use crate::log::Log;
use crate::membership::Members;
use crate::outputs::Outputs;
use crate::quorum_reads::QuorumReads;
use crate::raft::Raft;
use crate::reads::FollowerReads;
use crate::rng::Rng;
use crate::snapshot::Snapshots;
use crate::staleness::Staleness;
use crate::state::{AckState, Deadline, ReportedMembers, State, Tracer};
use crate::steady::SteadyState;
use crate::time::Time;
use crate::trace::{Cause, Silence};
use crate::types::{Entry, EntryBody, Index, LogId, Match, NodeId, SnapshotMeta, Term};
use std::collections::VecDeque;
use std::fmt;

/// Why a node refuses to start. Nothing on disk was changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BootError {
    /// The configuration is invalid. There is one message per problem.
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
            BootError::Log(reason) => write!(f, "the data on disk is inconsistent: {reason}"),
        }
    }
}

impl std::error::Error for BootError {}

fn invalid_log(err: InvalidLog) -> BootError {
    BootError::Log(err.to_string())
}

impl Durable {
    /// The initial state for each member of a new cluster: a single entry with the membership.
    ///
    /// Pass the same `members` on every node, and store the result before the first `boot`. A node
    /// that joins later starts from `Durable::default()` instead.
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
    /// Starts a node as a follower. If `durable` has a snapshot, the host must have loaded it into
    /// the state machine. Drain the outputs before waiting for the first input.
    ///
    /// # Errors
    /// Fails if the configuration is invalid or `durable` is inconsistent.
    pub fn boot(config: Config, durable: Durable, now: Time) -> Result<Raft, BootError> {
        config.validate().map_err(BootError::Config)?;
        let Durable {
            hard_state,
            snapshot,
            entries,
            condition,
        } = durable;
        let suspect = recorded_corruption(condition, hard_state.term)?;
        let was_member = mentions_member(config.id, snapshot.as_ref(), &entries);
        let first_stored = entries.first().map(|entry| entry.id.index);
        let log = Log::restore(snapshot.as_ref(), entries).map_err(invalid_log)?;
        if log.last().term > hard_state.term {
            return Err(invalid_log(InvalidLog::EntryNewerThanTerm {
                entry: log.last(),
                term: hard_state.term,
            }));
        }
        let last = log.last().index;
        // Suppose that the disk holds entries 1 to 5 and a snapshot that ends at 8. `restore` has
        // dropped those entries from memory, and `last` is 8. Appending entry 9 would leave a gap
        // on disk, so the first write deletes the stored entries. No gap arises if the only stored
        // entry is the snapshot's last one (`first == last`).
        let is_log_empty = log.base().index == last;
        let truncate_from = first_stored.filter(|first| is_log_empty && *first < last);
        // Figure 2, State: `commitIndex` and `lastApplied` start at 0, or at the end of the
        // snapshot.
        let snapshot_index = snapshot.as_ref().map_or(Index(0), |meta| meta.last.index);
        let snapshots = Snapshots::new(snapshot, &config.limits);
        let mut raft = Raft {
            rng: Rng::new(config.seed),
            config,
            now,
            hard_state,
            durability: Durability::new(hard_state, last, truncate_from),
            log,
            state: State::Follower,
            leader: None,
            leader_heard: None,
            failover: Default::default(),
            election: Deadline::default(),
            leader_match: Match::default(),
            leader_commit: snapshot_index,
            commit_index: snapshot_index,
            last_delivered: snapshot_index,
            last_applied: snapshot_index,
            held_vote: None,
            learner_must_campaign: false,
            no_vote_period: NoVotePromise::default(),
            ack: AckState::default(),
            reads: FollowerReads::default(),
            quorum_reads: QuorumReads::default(),
            staleness: Staleness::default(),
            awaited_successor: None,
            snapshots,
            suspect,
            recovery_finished: false,
            fenced: None,
            settled: VecDeque::new(),
            reported_leader: (hard_state.term, None),
            reported_members: ReportedMembers::default(),
            was_member,
            reported_fence: false,
            outputs: Outputs::default(),
            steady_state: SteadyState::default(),
            must_build_outputs: true,
            cause: Cause::Boot,
            tracer: Tracer::default(),
            uncapped_commit: false,
            adaptive: Default::default(),
        };
        // Request IDs start at a random value, so that replies from before a restart cannot match.
        raft.reads.last_request_id = raft.rng.bits();
        raft.quorum_reads.last_request_id = raft.reads.last_request_id;
        raft.staleness.token = raft.reads.last_request_id;
        raft.reset_election_timer();
        // A leader's lease may depend on a promise that this node made before it restarted.
        raft.promise_not_to_vote(Silence::Started);
        Ok(raft)
    }

    /// Sets the members that are in effect before the first log entry, for a cluster whose logs start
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

    /// Restores `commitIndex` to an entry that was applied before the restart, so that the state
    /// machine can catch up without a leader. It is optional. Call it right after `boot`. Returns
    /// whether that entry will be applied.
    ///
    /// This is safe because a committed entry stays committed (paper 5.4), and entries are durable
    /// before they are applied. It has no effect on a corrupt log, whose entries may have been
    /// replaced.
    pub fn recall(&mut self, applied: LogId) -> bool {
        let is_in_intact_log =
            self.log.term_at(applied.index) == Some(applied.term) && self.suspect.is_none();
        let is_known = applied.index <= self.commit_index || is_in_intact_log;
        if is_known {
            self.commit_index = self.commit_index.max(applied.index);
            self.leader_commit = self.leader_commit.max(self.commit_index);
        }
        is_known
    }
}

/// Extracts and validates the record of log corruption, if there is one.
fn recorded_corruption(condition: Condition, term: Term) -> Result<Option<Suspicion>, BootError> {
    match condition {
        Condition::Suspect(suspicion) => {
            suspicion.check(term).map_err(invalid_log)?;
            Ok(Some(suspicion))
        }
        Condition::Clean | Condition::TornTail { .. } => Ok(None),
    }
}

/// Whether any stored membership, committed or not, contains the node.
fn mentions_member(node: NodeId, snapshot: Option<&SnapshotMeta>, entries: &[Entry]) -> bool {
    let in_snapshot = snapshot.is_some_and(|meta| meta.membership.members.contains(node));
    let in_entry = |entry: &Entry| match &entry.body {
        EntryBody::Membership(members) => members.contains(node),
        _ => false,
    };
    in_snapshot || entries.iter().any(in_entry)
}
