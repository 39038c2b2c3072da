//! Read-only queries that need no replica: totals, members, leaders and clients.

use super::Group;
use crate::base::action::{Op, TimedAction};
use crate::base::setup::Setup;
use crate::world::checks::{ModelChange, Violation};
use crate::world::clients::{Client, FinishedOperation, OperationOutcome};
use crate::world::event_loop::Counts;
use crate::world::obstacles::Obstacle;
use raftwerk_core::trace::Role;
use raftwerk_core::{Members, NodeId, Time};
use raftwerk_wire::view::NodeCondition::{self, Up};

impl Group {
    /// The number of events processed, including actions.
    #[must_use]
    pub fn events(&self) -> u64 {
        self.events
    }

    /// The current setup, including added nodes and changed timeouts.
    #[must_use]
    pub fn setup(&self) -> &Setup {
        &self.setup
    }

    /// The first violation, if any.
    #[must_use]
    pub fn violation(&self) -> Option<&Violation> {
        self.checks.violation()
    }

    /// The names of all checks that have failed so far, in order.
    #[must_use]
    pub fn failed_checks(&self) -> Vec<&'static str> {
        self.checks.failed_checks()
    }

    /// Totals of the run so far.
    #[must_use]
    pub fn counts(&self) -> Counts {
        let (snapshots, installs) = self.checks.snapshots();
        Counts {
            events: self.events,
            elections: self.checks.elections(),
            learner_campaigns: self.checks.learner_campaigns,
            commits: self.checks.committed(),
            answered: self
                .clients
                .iter()
                .map(|client| client.response_count)
                .sum(),
            unknown: self.clients.iter().map(|client| client.unknown_count).sum(),
            snapshots,
            installs,
        }
    }

    /// The leader of the highest term so far.
    #[must_use]
    pub fn newest_leader(&self) -> Option<u64> {
        self.checks.newest_leader()
    }

    /// Highest index that any node knows to be committed.
    #[must_use]
    pub fn committed(&self) -> u64 {
        self.checks.committed()
    }

    /// A node's role, term and process state. A crashed node has its last role and term.
    #[must_use]
    pub fn node_status(&self, node: u64) -> Option<(Role, u64, NodeCondition)> {
        let node = self
            .nodes
            .get(usize::try_from(node.checked_sub(1)?).ok()?)?;
        Some((node.summary.role, node.summary.term, node.condition))
    }

    /// The nodes that exist, running or not. Excludes unused spares and wiped nodes.
    pub(crate) fn present(&self) -> impl Iterator<Item = u64> {
        let present_nodes = self.nodes.iter().filter(|node| node.is_present());
        present_nodes.map(|node| node.id)
    }

    /// The newest committed members; empty before anything is committed.
    #[must_use]
    pub fn members(&self) -> Members {
        self.checks.members().cloned().unwrap_or_default()
    }

    /// Whether a client is idle.
    #[must_use]
    pub fn is_idle(&self, client: u64) -> bool {
        self.client(client)
            .is_some_and(|client| client.current.is_none())
    }

    /// The node that responded to a client's last operation, or `None`.
    #[must_use]
    pub fn responder(&self, client: u64) -> Option<u64> {
        let last = self.client(client)?.finished.back()?;
        let got_response = matches!(
            last.outcome,
            OperationOutcome::Written(_) | OperationOutcome::Read { .. }
        );
        got_response.then_some(last.node)
    }

    /// Whether a client's last operation failed or has an unknown outcome.
    #[must_use]
    pub fn last_had_no_response(&self, client: u64) -> bool {
        let last = self
            .client(client)
            .and_then(|client| client.finished.back());
        last.is_some_and(|last| {
            matches!(
                last.outcome,
                OperationOutcome::Failed(_) | OperationOutcome::Unknown(_)
            )
        })
    }

    pub(crate) fn client(&self, client: u64) -> Option<&Client> {
        self.clients
            .get(usize::try_from(client.checked_sub(1)?).ok()?)
    }

    /// Whether no client waits and no node has an open request.
    #[must_use]
    pub fn has_no_pending_requests(&self) -> bool {
        self.clients.iter().all(|client| client.current.is_none())
            && self.checks.open_tickets() == 0
    }

    /// The `number`th change of a key, counted from 0, in the reference store that the checks
    /// compare the nodes with.
    #[must_use]
    pub fn model_change(&self, number: usize) -> Option<ModelChange<'_>> {
        self.checks.model_change(number)
    }

    /// How many sessions the full table of the reference store has evicted.
    #[must_use]
    pub fn evicted_sessions(&self) -> u64 {
        self.checks.evicted_sessions()
    }

    /// The term of the entry that is committed at an index.
    #[must_use]
    pub fn committed_term(&self, index: u64) -> Option<u64> {
        self.checks.committed_term(index)
    }

    /// The last operation that a client finished.
    #[must_use]
    pub fn last_operation(&self, client: u64) -> Option<&FinishedOperation> {
        self.client(client)?.finished.back()
    }

    /// The node's applied index when it served a client's last read.
    #[must_use]
    pub fn read_at(&self, client: u64) -> u64 {
        self.client(client)
            .map_or(0, |client| client.last_read_index)
    }

    /// Whether a client's write was rejected because its key is moving to another Raft group, and
    /// is therefore *sealed* against writes.
    ///
    /// Only a rejection during the latest migration counts. An earlier migration may have been
    /// aborted, after which another attempt of the same write may have been executed.
    pub(crate) fn is_rejected_as_sealed(&self, client: u64) -> bool {
        let migration_start = self.checks.migration_began();
        self.client(client)
            .is_some_and(|client| client.sealed_rejection_index > migration_start)
    }

    /// The number of a client's last failed attempt, and the reason as the client sees it.
    #[must_use]
    pub fn last_failure(&self, client: u64) -> Option<(u64, Obstacle)> {
        self.client(client)?.last_failure
    }

    /// A client's pending operation and its start time.
    #[must_use]
    pub fn pending_operation(&self, client: u64) -> Option<(&Op, u64)> {
        let current = self.client(client)?.current.as_ref()?;
        Some((&current.op, current.started))
    }

    /// A node's local time at a simulation time.
    ///
    /// # Panics
    /// If there is no such node.
    #[must_use]
    pub fn local_time(&self, node: u64, at: Time) -> Time {
        self.nodes[node as usize - 1].time(at.0)
    }

    /// The recorded actions; empty unless recording is enabled.
    #[must_use]
    pub fn journal(&self) -> &[TimedAction] {
        self.journal.as_deref().unwrap_or_default()
    }

    /// The running nodes that consider themselves leader.
    pub fn leaders(&self) -> impl Iterator<Item = NodeId> {
        let bits = self.leader_set();
        let nodes = (1..=self.setup.nodes).filter(move |node| bits & (1 << node) != 0);
        nodes.map(NodeId)
    }

    /// The running leaders as a bit set.
    pub(crate) fn leader_set(&self) -> u32 {
        let leaders = self
            .nodes
            .iter()
            .filter(|node| node.condition == Up && node.summary.role == Role::Leader);
        leaders.fold(0, |bits, node| bits | 1 << node.id)
    }
}
