//! Trace validation against a reference state machine, written from Figure 2 of the extended Raft
//! paper ("P") and from the thesis ("T"). For each event in a core's trace, the machine decides
//! whether the current state allows it.
//!
//! The machine only checks; it never chooses an action. Each rule cites the paper or thesis, and
//! the first violated rule ends the trace with a [`Rejection`]. The machine shares only the event
//! types with the core. It keeps full logs, including entries that a real node has compacted.
//! Traces contain no messages, so it infers the possible messages from their senders' events.
//!
//! **What a trace cannot show.**
//! - Timing: whether an election came too early, a leader was heard recently, or a lease or round
//!   expired. Safety does not depend on timing (P5.6). The exception is the quiet period that
//!   leases rely on, which is checked if its length is configured.
//! - `Persisted` omits the hard state. A vote sent too early is therefore detected only when a
//!   crash loses it: state that `Released` reports as durable must be there at the next `Booted`.
//! - `Booted` omits the snapshot. Until an event reveals it, the commit index may be the end of any
//!   snapshot that could be on disk.
//! - `FoundRot`, the corruption event, reports only the lowest index that a node has ever lost. So
//!   any log length is accepted when a suspect node restarts.
//! - Entry contents. Entries are identified by ID, and log matching (P5.3) follows from the rules
//!   on who creates an ID and when it is copied.
//! - Empty appends emit no event. So an acknowledgement is accepted if the sender's disk matches
//!   the leader's log up to that index, whichever message proved it.
//! - Read rounds and replication sessions.
//! - Missing vote and pre-vote rejections, which are harmless. A reported rejection is accepted if
//!   its reason is true.
//!
//! | file           | rules                                                      |
//! |----------------|------------------------------------------------------------|
//! | `state`        | the machine's state: nodes, leaders, the committed log     |
//! | `disk`         | the possible disk contents after a crash                   |
//! | `persistent`   | persistent state: restarts, durability of messages, writes |
//! | `election`     | terms, campaigns, leaders; `votes`: granting and counting  |
//! | `quiet_period` | the quiet period that leases rely on                       |
//! | `replication`  | appending, accepting, rejecting, truncating, matching      |
//! | `commit`       | committing, applying, reading                              |
//! | `membership`   | membership changes and leadership transfer                 |
//! | `snapshot`     | snapshots                                                  |
//! | `suspect`      | recovery from log corruption                               |
//! | `renamed`      | the machine with permuted node IDs                         |

mod commit;
mod disk;
mod election;
mod membership;
mod persistent;
mod quiet_period;
mod renamed;
mod replication;
mod snapshot;
mod state;
mod suspect;
mod votes;

use raftwerk_core::trace::{Event, Kind, Role};
use raftwerk_core::{Index, LogId, Members, NodeId, Span, Term};
use state::State;
use std::fmt;
use std::hash::{Hash, Hasher};

/// A rule of the machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rule {
    /// The rule, in one sentence.
    pub text: &'static str,
    /// The section it comes from: "P" is the extended Raft paper, "T" the thesis.
    pub section: &'static str,
}

/// All rules.
#[must_use]
pub fn rules() -> Vec<Rule> {
    let files = [
        persistent::RULES,
        election::RULES,
        votes::RULES,
        quiet_period::RULES,
        replication::RULES,
        commit::RULES,
        membership::RULES,
        snapshot::RULES,
        suspect::RULES,
    ];
    files.concat()
}

/// An event that violates a rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rejection {
    /// The number of events accepted before it.
    pub number: usize,
    /// The event.
    pub event: Event,
    /// The rule it breaks.
    pub rule: Rule,
    /// The values that contradict the rule.
    pub detail: String,
}

/// The result of checking an event against the rules.
type RuleResult = Result<(), RuleViolation>;

/// A broken rule, and the details.
#[derive(Clone, Debug)]
struct RuleViolation(Rule, String);

/// Fails with a violation of `rule` unless the condition holds.
fn require(condition: bool, rule: Rule, detail: impl FnOnce() -> String) -> RuleResult {
    if condition {
        return Ok(());
    }
    Err(RuleViolation(rule, detail()))
}

/// The state of the machine after some events.
#[derive(Clone, Debug)]
pub struct Machine {
    state: State,
    accepted: usize,
}

/// Hashes the state but not the event count, which does not affect later verdicts.
impl Hash for Machine {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.state.hash(hasher);
        // The model checker's hasher skips every `Time`. But the time until which a node must not vote
        // affects later verdicts, so hash it as a plain number.
        for node in self.state.nodes.values() {
            node.quiet_until.0.hash(hasher);
        }
    }
}

impl Machine {
    /// Declares that a node has just started from the server's real write-ahead log. Such a node does
    /// two things that the trace does not show: it restores its commit index to `commit`
    /// (`Raft::recall`), and on a full disk it takes snapshots that the core has not requested.
    pub(crate) fn started_from_wal(&mut self, node: NodeId, commit: Index) {
        // Cap the restored index at the end of the committed log. A higher index would be a bug, but
        // the simulator has its own check for that.
        let committed = Index(self.state.committed.len() as u64);
        let node = self.state.node_mut(node);
        node.commit = commit.min(committed);
        // Allow for a snapshot at any time, as if the core had requested one.
        node.snapshot_requested = true;
    }

    /// A cluster with these initial members. Each starts with one log entry, which holds the membership.
    #[must_use]
    pub fn new(initial_members: &Members) -> Machine {
        Machine {
            state: State::new(initial_members),
            accepted: 0,
        }
    }

    /// A cluster whose logs start empty, with the initial membership active before the first entry.
    #[must_use]
    pub fn with_empty_logs(initial_members: &Members) -> Machine {
        let mut machine = Machine::new(initial_members);
        machine.state.memberships =
            std::sync::Arc::new([(LogId::ORIGIN, initial_members.clone())].into());
        machine
    }

    /// Sets the number of entries that follow the membership in an initial log.
    #[must_use]
    pub fn with_initial_commands(mut self, count: usize) -> Machine {
        self.state.initial_commands = count;
        self
    }

    /// Sets how long a node must not vote or campaign after a start, a vote or contact with a leader.
    /// Leader leases rely on this quiet period. With `None` it is not checked.
    #[must_use]
    pub fn with_quiet_period(mut self, quiet_period: Option<Span>) -> Machine {
        self.state.quiet_period = quiet_period;
        self
    }

    /// A copy of the machine with each node ID mapped by `map_id`.
    #[must_use]
    pub fn renamed(&self, map_id: &dyn Fn(NodeId) -> NodeId) -> Machine {
        Machine {
            state: renamed::state(&self.state, map_id),
            accepted: self.accepted,
        }
    }

    /// How many events were accepted.
    #[must_use]
    pub fn accepted(&self) -> usize {
        self.accepted
    }

    /// The state of a node; `None` if it never started.
    #[must_use]
    pub fn node_state(&self, node: NodeId) -> Option<NodeState> {
        self.state.nodes.get(&node).map(|node| NodeState {
            term: node.term,
            vote: node.vote,
            role: node.role,
            last: node.last(),
            durable: node.durable,
            commit: node.commit,
            applied: node.applied,
        })
    }

    /// A node's active membership.
    #[must_use]
    pub fn members(&self, node: NodeId) -> Option<&Members> {
        self.state.nodes.get(&node)?;
        self.state.membership(node).map(|(_, members)| members)
    }

    /// Validates the cluster's next event. Do not use the machine after a rejection.
    ///
    /// # Errors
    /// If the event violates a rule.
    pub fn accept(&mut self, event: &Event) -> Result<(), Box<Rejection>> {
        match validate(&mut self.state, event) {
            Ok(()) => {
                quiet_period::record_promise(&mut self.state, event);
                self.accepted += 1;
                Ok(())
            }
            Err(RuleViolation(rule, detail)) => Err(Box::new(Rejection {
                number: self.accepted,
                event: event.clone(),
                rule,
                detail,
            })),
        }
    }
}

/// The state of a node, as the machine knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeState {
    /// The node's currentTerm.
    pub term: Term,
    /// The node's votedFor.
    pub vote: Option<NodeId>,
    /// The node's role.
    pub role: Role,
    /// The last log entry.
    pub last: LogId,
    /// The last index known to be on disk.
    pub durable: Index,
    /// The node's commitIndex.
    pub commit: Index,
    /// The last index passed to the state machine.
    pub applied: Index,
}

impl fmt::Display for Rejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Rejection {
            number,
            event,
            rule,
            detail,
        } = self;
        write!(
            f,
            "event {number}, {} in term {}: {:?} breaks \"{}\" ({}): {detail}",
            event.node, event.term, event.kind, rule.text, rule.section
        )
    }
}

/// Checks an event against the general rules, then against the rules for its kind.
fn validate(state: &mut State, event: &Event) -> RuleResult {
    let node = event.node;
    let kind = &event.kind;
    // A starting node reports any log corruption (`FoundRot`), and then `Booted`. It does not count as
    // running yet, so the general rules do not apply to these two events.
    if let Kind::FoundRot { suspicion, .. } = *kind {
        return suspect::corruption_found(state, node, suspicion);
    }
    if let Kind::Booted { term, vote, last } = *kind {
        return persistent::booted(state, node, term, vote, last);
    }
    persistent::check_running(state, event)?;
    election::check_term(state, event)?;
    suspect::check_abstains(state, node, kind)?;
    quiet_period::validate(state, event)?;
    validate_kind(state, node, kind)
}

/// Applies the rules for the kind of the event.
fn validate_kind(state: &mut State, node: NodeId, kind: &Kind) -> RuleResult {
    match kind {
        Kind::Booted { .. } | Kind::FoundRot { .. } => Ok(()),
        Kind::ElectionForgone { .. }
        | Kind::Trusted { .. }
        | Kind::PeerSuspect { .. }
        | Kind::PeerTrusted { .. } => suspect::validate(state, node, kind),
        Kind::HeldForDisk { .. }
        | Kind::Released { .. }
        | Kind::Persisted { .. }
        | Kind::Fenced { .. } => persistent::validate(state, node, kind),
        Kind::BecameFollower { .. }
        | Kind::ElectionTimedOut { .. }
        | Kind::StartedPreVote { .. }
        | Kind::StartedElection { .. }
        | Kind::BecameLeader { .. }
        | Kind::FoundLeader { .. }
        | Kind::Ignored { .. } => election::validate(state, node, kind),
        Kind::GrantedVote { .. } | Kind::RefusedVote { .. } | Kind::CountedVote { .. } => {
            votes::validate(state, node, kind)
        }
        Kind::AppendedNoop { .. }
        | Kind::AppendedCommand { .. }
        | Kind::AcceptedAppend { .. }
        | Kind::RefusedAppend { .. }
        | Kind::CutLog { .. }
        | Kind::Matched { .. }
        | Kind::Backtracked { .. }
        | Kind::ChangedPace { .. } => replication::validate(state, node, kind),
        Kind::Committed { .. }
        | Kind::CommitWithheld { .. }
        | Kind::Applying { .. }
        | Kind::ReadQueued { .. }
        | Kind::ElectionPutOff { .. }
        | Kind::LeaseTaken { .. }
        | Kind::LeaseSurrendered { .. }
        // A mark is a voter's last log index, as collected for a quorum read.
        | Kind::AskedMarks { .. }
        | Kind::ToldMark { .. }
        | Kind::ReadFellBack { .. }
        | Kind::ReadConfirmed { .. }
        | Kind::ReadServed { .. }
        | Kind::ReadFailed { .. } => commit::validate(state, node, kind),
        Kind::MembershipInForce { .. }
        | Kind::AppendedMembership { .. }
        | Kind::MembershipCommitted { .. }
        | Kind::Decided { .. }
        | Kind::ChangeStarted { .. }
        | Kind::ChangeAborted { .. }
        | Kind::LearnerCaughtUp { .. }
        | Kind::MetOutsider { .. }
        | Kind::Parted { .. }
        | Kind::TransferStarted { .. }
        | Kind::SentTimeoutNow { .. }
        | Kind::TransferAborted { .. } => membership::validate(state, node, kind),
        Kind::SnapshotTaken { .. }
        | Kind::SnapshotIgnored { .. }
        | Kind::SnapshotDue { .. }
        | Kind::SnapshotSent { .. }
        | Kind::SnapshotUnsent { .. }
        | Kind::Trimmed { .. }
        | Kind::InstallingSnapshot { .. }
        | Kind::SnapshotInstalled { .. } => snapshot::validate(state, node, kind),
    }
}
