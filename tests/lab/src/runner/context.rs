//! The state that plug-ins share, including the coverage counters.

use super::CheckError;
use crate::plugins::{backups::Backup, clients::Clients, ledger::ExpectedState};
use raftwerk_node::node::MAIN;
use raftwerk_sim::ranges::{Cluster, Event};
use raftwerk_sim::{Action, GroupMut, HostAction};
use raftwerk_wire::ids::{GroupId, NodeId};
use raftwerk_wire::view::NodeCondition::{Crashed, Up};
use std::collections::BTreeMap;

/// How often runs reached named situations, such as `backups.during_migration`. A name without a prefix
/// is a fault class.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Counters(BTreeMap<&'static str, u64>);

impl Counters {
    /// Adds to a counter. Adding 0 declares the counter, so that reports list it as not reached.
    pub fn add(&mut self, name: &'static str, count: u64) {
        *self.0.entry(name).or_default() += count;
    }

    /// Adds the counters of another run.
    pub fn merge(&mut self, other: &Counters) {
        other.iter().for_each(|(name, count)| self.add(name, count));
    }

    /// The value of a counter, or 0 if it is unknown.
    #[must_use]
    pub fn get(&self, name: &str) -> u64 {
        self.0.get(name).copied().unwrap_or(0)
    }

    /// All counters, sorted by name.
    pub fn iter(&self) -> impl Iterator<Item = (&'static str, u64)> {
        self.0.iter().map(|(name, count)| (*name, *count))
    }
}

/// The phase of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// Faults are injected, and workloads start new operations.
    Faults,
    /// Only a majority of each group runs.
    Majority,
    /// All machines run.
    Healed,
}

/// A plug-in's access to the run.
pub struct Context {
    /// The system under test.
    pub cluster: Cluster,
    /// The seed of the run.
    pub seed: u64,
    /// The current phase.
    pub phase: Phase,
    /// The expected state of every key and lease, maintained by the `ledger` plug-in.
    pub(crate) expected: ExpectedState,
    /// The most recent backups, oldest first.
    pub(crate) backups: Vec<Backup>,
    /// The groups that a recovery replaced in this tick.
    pub(crate) recovered: Vec<GroupId>,
    /// By group, replica and peer, when the replica last accepted a transmission hint about the peer.
    pub(crate) hinted_at: BTreeMap<(GroupId, u64, u64), u64>,
    /// The workloads' calls, polled by the `ledger` plug-in.
    pub(crate) clients: Clients,
    /// The rate of the last [`Event::Load`].
    pub(crate) load_rate: u32,
    /// Why a checker could not decide.
    pub(crate) inconclusive: Option<String>,
    /// The actions that were impossible or already in effect, with their times.
    pub(super) skipped: Vec<(u64, Event)>,
    pub(super) plugins: Vec<&'static str>,
    pub(super) counters: Counters,
    /// The nodes that are currently cut off from the rest.
    partition: Vec<NodeId>,
}

impl Context {
    pub(crate) fn new(cluster: Cluster, seed: u64) -> Context {
        Context {
            cluster,
            seed,
            phase: Phase::Faults,
            expected: ExpectedState::default(),
            backups: Vec::new(),
            recovered: Vec::new(),
            hinted_at: BTreeMap::new(),
            clients: Clients::default(),
            load_rate: 0,
            inconclusive: None,
            skipped: Vec::new(),
            plugins: Vec::new(),
            counters: Counters::default(),
            partition: Vec::new(),
        }
    }

    /// Whether a plug-in is enabled in this run.
    #[must_use]
    pub fn has_plugin(&self, name: &str) -> bool {
        self.plugins.contains(&name)
    }

    /// Adds an observer of every event. See [`raftwerk_sim::World::observe`].
    pub fn observe(&mut self, observer: impl FnMut(&mut GroupMut) + 'static) {
        self.cluster.world_mut().observe(observer);
    }

    /// Adds to a coverage counter.
    pub fn count(&mut self, name: &'static str, count: u64) {
        self.counters.add(name, count);
    }

    /// Performs an action without recording it. Returns false if it is impossible or already in effect.
    pub fn perform(&mut self, action: Event) -> bool {
        if self.is_redundant(&action) {
            return false;
        }
        // Before the action: track partitions and load, and note situations for the counters.
        let mut corrupts_member = false;
        match &action {
            Event::CutOff(nodes) => self.partition.clone_from(nodes),
            Event::Load(rate) => self.load_rate = *rate,
            Event::Start(node) if self.cluster.has_retired_replica(*node) => {
                self.count("restarts.with_retired_replica", 1);
            }
            // Corruption applies to the modeled disk, not to the real WAL's files.
            Event::Machine(
                Action::CorruptRecord { .. }
                | Action::Misdirect { .. }
                | Action::LoseWrite(_)
                | Action::CorruptSnapshot(_),
            ) if self.has_plugin("wal") => return false,
            Event::Machine(Action::CorruptRecord { node, .. } | Action::Misdirect { node, .. }) => {
                corrupts_member = self.cluster.nodes().any(|(id, _)| id == NodeId(*node));
            }
            _ => {}
        }
        let is_crash = matches!(action, Event::Crash(_));
        let class = fault_class(&action);
        let succeeded = self.cluster.act(action).is_ok();
        if let Some(class) = class {
            self.count(class, succeeded.into());
        }
        if corrupts_member && !succeeded {
            self.count("corruption.not_tolerated", 1);
        }
        if succeeded && is_crash {
            let map = self.cluster.map();
            let is_moving = map.ranges.iter().any(|range| range.moving > 0);
            self.count("crashes.during_migration", map.migration.is_some().into());
            self.count("crashes.during_move", is_moving.into());
        }
        succeeded
    }

    /// Whether an action would change nothing, such as crashing a node that is already down.
    pub(super) fn is_redundant(&self, action: &Event) -> bool {
        let condition = |node: &NodeId| {
            self.cluster
                .nodes()
                .find(|(id, _)| id == node)
                .map(|(_, condition)| condition)
        };
        match action {
            Event::Start(node) => matches!(condition(node), None | Some(Up)),
            Event::Crash(node) => matches!(condition(node), None | Some(Crashed)),
            Event::Freeze(node) => condition(node) != Some(Up),
            Event::CutOff(nodes) => *nodes == self.partition,
            _ => false,
        }
    }

    /// Advances the cluster by one tick, and returns any violation as an error.
    pub(crate) fn tick(&mut self) -> Result<(), CheckError> {
        self.recovered.clear();
        self.cluster.tick();
        if self.cluster.take_rejection().is_some() {
            self.count("placement.request_rejected", 1);
        }
        self.cluster
            .violation()
            .map_or(Ok(()), |violation| Err(violation.clone().into()))
    }

    pub(super) fn count_cluster_totals(&mut self) {
        let totals = self.cluster.totals();
        self.count("writes.acknowledged", totals.written);
        self.count("writes.redirected", totals.misrouted);
        self.count("placement.moves", totals.moves);
        self.count("placement.leave_rejected", totals.rejected_leaves);
        self.count("placement.membership_changes", totals.membership_changes);
        self.count(
            "placement.requests_interrupted",
            totals.interrupted_requests,
        );
        self.count("migrations.completed", totals.switches);
        self.count("migrations.aborted", totals.aborts);
        // No run restores `main`, so only a full table makes it forget a record or an interval.
        if let Some(store) = self.clients.newest_stores.get(&MAIN) {
            let has_dropped_record = store.lease_log().is_some_and(|log| log.truncated() > 0);
            let has_dropped_interval = store.last_untracked_skip() > 0;
            self.count("tables.lease_log_overflowed", has_dropped_record.into());
            self.count(
                "tables.migrated_intervals_overflowed",
                has_dropped_interval.into(),
            );
        }
        for group in self.cluster.groups() {
            let evicted = self.cluster.group(group).evicted_sessions();
            self.count("tables.sessions_evicted", evicted);
        }
    }

    pub(super) fn count_totals(&mut self) {
        self.count("run.microseconds", self.cluster.now());
        for group in self.cluster.groups() {
            let counts = self.cluster.group(group).counts();
            self.count("run.events", counts.events);
            self.count("raft.elections", counts.elections);
            self.count("raft.learner_campaigns", counts.learner_campaigns);
            self.count("raft.commits", counts.commits);
            self.count("clients.responses", counts.answered);
            self.count("clients.unknown_outcomes", counts.unknown);
            self.count("snapshots.taken", counts.snapshots);
            self.count("snapshots.installed", counts.installs);
        }
    }
}

/// The counter name under which `GroupView::injected` counts the same fault in a single group. These
/// names appear in the JSON output, and must not change.
fn fault_class(action: &Event) -> Option<&'static str> {
    Some(match action {
        Event::Crash(_) => "crash",
        Event::Freeze(_) => "freeze",
        Event::CutOff(nodes) if !nodes.is_empty() => "partition",
        Event::Machine(Action::Cut { .. }) => "cut link",
        Event::Machine(Action::Clog { .. }) => "clogged link",
        Event::Machine(Action::StallDisk(_)) => "disk hangs",
        Event::Machine(Action::SetClockRate { .. }) => "clock at another rate",
        Event::Machine(Action::CorruptRecord { .. }) => "rotten record",
        Event::Machine(Action::Misdirect { .. }) => "misdirected write",
        Event::Machine(Action::LoseWrite(_)) => "lost write",
        Event::Machine(Action::CorruptSnapshot(_)) => "rotten snapshot",
        Event::Host(_, HostAction::FillDisk(_)) => "disk low on space",
        _ => return None,
    })
}
