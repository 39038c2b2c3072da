//! Invariants, checked after every event.
//!
//! The checks are incremental: each inspects only what the event changed, so all can stay enabled
//! in every run. Node state is compared with a [`GlobalLog`] of the run: the entry seen under
//! each log ID, the committed prefix, and the state machine digest at each index. Client responses
//! are compared with a reference model ([`Oracle`]). At the end of a run, [`Checks::recheck_all`]
//! rechecks the full logs. A crashed node's disk still counts toward quorums (pitfall X2), and an
//! operation without a response may have taken effect.

mod adaptive;
mod durability;
mod elections;
mod global_log;
mod leader;
mod leases;
mod list;
mod members;
mod node;
mod oracle;
mod quiet_period;
mod quorum;
mod responses;
mod snapshots;
mod staleness;
#[cfg(test)]
mod tests;
mod tickets;
mod timers;
mod transfer;

use crate::base::setup::Setup;
use crate::world::node_events::NodeEvents;
use adaptive::AdaptiveState;
pub(crate) use adaptive::longest_timeout;
use global_log::GlobalLog;
use leader::LeaderState;
use list::ALL;
pub(crate) use list::{Check, is_found_by_replay};
pub(crate) use node::NodeSummary;
pub use oracle::ModelChange;
use oracle::Oracle;
pub(crate) use oracle::is_rejected_as_sealed;
use quiet_period::QuietPeriod;
use raftwerk_core::{LogId, Members, NodeId, Output, Time};
use raftwerk_wire::view::{CheckView, ViolationView};
pub(crate) use responses::{ReadResponse, WriteResponse};
use staleness::CompletionTimes;
use std::collections::{BTreeMap, BTreeSet};
pub(crate) use tickets::TicketKind;
use tickets::Tickets;
pub(crate) use timers::Arrival;
use timers::PendingWrites;

/// The first violated check of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// Name of the check.
    pub check: &'static str,
    /// What was observed.
    pub detail: String,
    /// The event at which it failed.
    pub event: u64,
}

impl From<&Violation> for ViolationView {
    fn from(violation: &Violation) -> ViolationView {
        ViolationView {
            check: violation.check.to_string(),
            detail: violation.detail.clone(),
            event: violation.event,
        }
    }
}

/// State of all checks.
#[derive(Clone, Debug, Default)]
pub(crate) struct Checks {
    /// Every log entry that any node has had, and the committed prefix.
    global_log: GlobalLog,
    /// (term, leader), in order of term.
    leaders: Vec<(u64, u64)>,
    /// By node: its latest vote, as (term, candidate). Survives a crash.
    votes: Vec<(u64, NodeId)>,
    /// By node: the newest term in which it voted. The node must never restart in a lower term.
    /// Unlike `votes`, this is reset when the node gets a new disk.
    vote_terms: Vec<u64>,
    /// The learners that have rejected a candidate because their own log is newer, and have not
    /// heard from a leader since. The candidate may be unable to win without that vote, so each of
    /// these learners may campaign once.
    blocking_learners: BTreeMap<NodeId, elections::Blocker>,
    /// The number of campaigns by learners in `blocking_learners`.
    pub learner_campaigns: u64,
    /// The reference store, which executes the committed log independently.
    oracle: Oracle,
    /// Requests, as (session, sequence), whose clients were told that they failed.
    failed_requests: BTreeSet<(u64, u64)>,
    /// The requests that cores have accepted and not yet resolved.
    tickets: Tickets,
    /// With leader leases: when each node may vote or campaign again.
    quiet_period: QuietPeriod,
    /// By node: the writes its disk has not finished.
    pending_writes: Vec<PendingWrites>,
    /// By node: when it last heard from each peer as leader, and how its learners are catching up.
    leader_states: Vec<LeaderState>,
    /// With adaptive timeouts: what entitles each node to a longer timeout.
    adaptive_states: BTreeMap<NodeId, AdaptiveState>,
    /// The hash of each checked snapshot's bytes, by its last entry.
    checked_snapshots: BTreeMap<LogId, u64>,
    installed_snapshots: u64,
    /// The highest index that a completed linearizable operation reflects. An operation that starts
    /// later must reflect at least this index.
    completed_index: u64,
    /// When each index completed, for checking the age that stale reads report.
    completion_times: CompletionTimes,
    violation: Option<Violation>,
    /// Whether only external checkers report violations, to measure what they catch alone.
    pub muted: bool,
    /// Whether only safety violations are reported.
    pub only_safety: bool,
    /// Indexes into `ALL` of the failed checks, in order of failure.
    failed_checks: Vec<usize>,
    /// The number of the current simulation event.
    pub event: u64,
    /// The simulation time in microseconds.
    pub now: u64,
    /// Replica events for external checkers.
    pub node_events: NodeEvents,
}

impl Checks {
    /// Creates the checks for a new run.
    pub fn of(setup: &Setup) -> Checks {
        Checks {
            #[cfg(feature = "mutants")]
            only_safety: setup.only_safety,
            node_events: NodeEvents::new(setup.as_server),
            global_log: GlobalLog::new(setup.paper_log.then(|| setup.initial_members())),
            oracle: Oracle::new(setup.capacities.sessions),
            ..Checks::default()
        }
    }

    /// The first violation.
    pub fn violation(&self) -> Option<&Violation> {
        self.violation.as_ref()
    }

    /// Records a violation; only the first of a run keeps its details.
    pub fn fail(&mut self, check: Check, detail: String) {
        // `muted` silences the simulator's own checks, to measure what external checkers catch
        // alone.
        if self.muted && check.is_built_in() {
            return;
        }
        let position = ALL.iter().position(|(listed, ..)| *listed == check);
        let position = position.expect("every check is listed");
        let (_, name, _) = ALL[position];
        if self.only_safety && !SAFETY_CHECKS.contains(&name) {
            return;
        }
        if !self.failed_checks.contains(&position) {
            self.failed_checks.push(position);
        }
        if self.violation.is_none() {
            self.violation = Some(Violation {
                check: name,
                detail,
                event: self.event,
            });
        }
    }

    /// The names of all failed checks, in order of failure.
    pub fn failed_checks(&self) -> Vec<&'static str> {
        self.failed_checks
            .iter()
            .map(|position| ALL[*position])
            .map(|(_, name, _)| name)
            .collect()
    }

    /// The built-in checks, for display.
    pub fn view(&self) -> Vec<CheckView> {
        let failed_name = self.violation.as_ref().map(|violation| violation.check);
        let view = |(_, name, statement): &(Check, &str, &'static str)| CheckView {
            name: (*name).to_string(),
            statement: crate::base::text::get(statement).to_string(),
            holds: failed_name != Some(*name),
        };
        let is_reported = |name: &str| !self.only_safety || SAFETY_CHECKS.contains(&name);
        let built_in = ALL
            .iter()
            .filter(|(check, name, _)| check.is_built_in() && is_reported(name));
        built_in.map(view).collect()
    }

    /// The latest committed membership, if any.
    pub fn members(&self) -> Option<&Members> {
        self.global_log.members().map(|(_, members)| members)
    }

    /// The memberships in uncommitted entries.
    pub fn uncommitted_members(&self) -> impl Iterator<Item = &Members> {
        self.global_log.uncommitted_members()
    }

    /// Highest committed index.
    pub fn committed(&self) -> u64 {
        self.global_log.committed()
    }

    /// The term of the entry that is committed at an index.
    pub fn committed_term(&self, index: u64) -> Option<u64> {
        self.global_log.committed_term(index)
    }

    /// Each version of the cluster settings that any node has applied, as (log index, settings).
    pub fn settings(&self) -> &[(u64, raftwerk_kv::Payload)] {
        self.oracle.settings()
    }

    /// How many elections were won.
    pub fn elections(&self) -> u64 {
        self.leaders.len() as u64
    }

    /// How many different snapshots were taken, and how many times one was installed.
    pub fn snapshots(&self) -> (u64, u64) {
        (
            self.checked_snapshots.len() as u64,
            self.installed_snapshots,
        )
    }

    /// The leader of the highest term so far.
    pub fn newest_leader(&self) -> Option<u64> {
        self.leaders.last().map(|(_, node)| *node)
    }

    /// Whether a node has won this term.
    pub fn has_leader(&self, term: u64) -> bool {
        self.leaders.iter().any(|(won, _)| *won == term)
    }

    /// The index that a read starting now must reflect.
    pub fn completed_index(&self) -> u64 {
        self.completed_index
    }

    /// Approximate bytes of memory held.
    pub fn memory(&self) -> u64 {
        // Rough sizes of one list item and one B-tree entry.
        let tables = 16 * self.leaders.len()
            + 48 * (self.failed_requests.len() + self.checked_snapshots.len());
        self.global_log.memory() + self.oracle.memory() + self.tickets.memory() + tables as u64
    }

    /// Checks an output emitted at local time `now`. A core must emit each batch of outputs in a
    /// fixed order of kinds, and `last_rank` is the previous output's place in that order.
    /// `emitted` is the last index passed to the state machine.
    pub fn on_output(
        &mut self,
        node: u64,
        now: Time,
        emitted: u64,
        last_rank: &mut u8,
        output: &Output,
    ) {
        let rank = rank(output);
        if rank < *last_rank {
            self.fail(
                Check::DrainOrder,
                format!("S{node} emits {output:?} out of order"),
            );
        }
        *last_rank = rank;
        if let Output::Write(write) = output {
            self.on_write(node, now, write.seq);
        }
        self.check_ticket_resolution(node, emitted, output);
    }
}

/// The safety checks: Raft's guarantees and client-visible behavior. The other checks cover the
/// mechanisms behind them.
pub const SAFETY_CHECKS: [&str; 9] = [
    "Election safety",
    "Log matching",
    "Leader completeness",
    "Committed entries stay",
    "State machine safety",
    "Acknowledged writes survive",
    "Session answers identical",
    "Read freshness",
    "Linearizable answers",
];

/// Every check with its statement.
#[cfg(feature = "mutants")]
pub fn statements() -> impl Iterator<Item = (&'static str, &'static str)> {
    ALL.iter()
        .map(|(_, name, key)| (*name, crate::base::text::get(key)))
}

/// A check's title and statement in the current language. Its name is a stable identifier.
#[must_use]
pub fn describe_check(name: &str) -> Option<(&'static str, &'static str)> {
    let (.., key) = ALL.iter().find(|(_, known, _)| *known == name)?;
    let catalog = &crate::base::text::CATALOG;
    catalog.find(&format!("{key}.title")).zip(catalog.find(key))
}

/// The core promises to emit each batch of outputs in ascending rank. Outputs of equal rank may
/// come in any order. Writes come first, so that the disk works while messages are sent.
fn rank(output: &Output) -> u8 {
    match output {
        Output::Write(_) => 0,
        Output::Send(_) => 1,
        Output::Stream { .. } => 2,
        Output::Install { .. } => 3,
        Output::Apply { .. } => 4,
        Output::Settled { .. } | Output::ReadAt { .. } | Output::ReadFailed { .. } => 5,
        Output::Leader { .. } | Output::Members { .. } | Output::Removed | Output::Trusted => 6,
        Output::Fenced(_) | Output::TakeSnapshot { .. } | Output::Discard { .. } => 6,
    }
}
