//! Everything that determines a run: the number of nodes, one seed, and the behavior of network,
//! disks, clients and faults.
//!
//! A [`Setup`], the list of actions, and the code determine a run completely. All rates are
//! integers per million and all times are microseconds. There are no floats, so the same setup
//! gives the same run natively and in the browser. [`Setup::validate`] reports errors before a
//! world is built.

mod mutants;
mod plans;
mod random;
mod snapshots;
mod validate;

pub use plans::{Bursts, Churn, Clocks, Clogs, CorruptionPlan, FaultPlan, SPACE_RESERVE, Workload};
use raftwerk_core::autopilot::Policy;
use raftwerk_core::{
    ClusterId, Config, Durable, Entry, EntryBody, Limits, LogId, Members, NodeId, Span, Switches,
    Timing,
};
use raftwerk_kv::{Capacities, Command, Request};
use raftwerk_wire::ids::GroupId;
use serde::{Deserialize, Serialize};
pub use snapshots::SnapshotModel;

/// Maximum number of nodes in a world.
pub const MAX_NODES: u64 = 9;
/// Maximum number of clients in a world.
pub const MAX_CLIENTS: u64 = 16;
/// The denominator of every rate.
pub const MILLION: u32 = 1_000_000;
/// Maximum clock rate in parts per million: ten times the nominal rate.
pub(crate) const MAX_CLOCK_RATE: u32 = 10 * MILLION;
/// Maximum clock jump in microseconds: one hour.
pub(crate) const MAX_CLOCK_JUMP: u64 = 3_600_000_000;

/// Everything that determines a run, apart from actions.
///
/// Links and saved runs store it as JSON, so serialized field names must not change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Setup {
    /// Nodes S1 to Sn; 1 to 9.
    pub nodes: u64,
    /// The number of initial learners. They follow the voters in ID order.
    #[serde(default)]
    pub learners: u64,
    /// The number of spare nodes, which have the highest IDs and empty disks and are not members. A
    /// machine whose disk was wiped must not return under its old ID, so it restarts as the next
    /// spare node (pitfall D9).
    #[serde(default, rename = "newcomers")]
    pub spares: u64,
    /// The seed of all random streams.
    pub seed: u64,
    /// Clients C1 to Cn; at most 16.
    pub clients: u64,
    /// Message delays and faults.
    pub network: NetworkModel,
    /// How long writes take.
    pub disk: DiskModel,
    /// How the nodes' processes behave.
    pub host: HostModel,
    /// How nodes take and send snapshots. `limits` controls how often, `switches` whether at all.
    #[serde(default)]
    pub snapshots: SnapshotModel,
    /// Client timeouts.
    #[serde(rename = "patience")]
    pub client_timeouts: ClientTimeouts,
    /// Timing of the core.
    pub timing: Timing,
    /// Limits of the core.
    pub limits: Limits,
    /// Optional rules of the core.
    pub switches: Switches,
    /// The policy for automatic membership changes, if enabled.
    #[serde(default)]
    pub autopilot: Option<Policy>,
    /// Random faults.
    pub faults: FaultPlan,
    /// Random operations of the clients.
    pub workload: Workload,
    /// The logs hold only what the paper's figures show. The initial members are not an entry, and
    /// clients open no session, so they never retry a write whose outcome is unknown. Leaders
    /// send their commitIndex as leaderCommit, as in Figure 2.
    #[serde(default)]
    pub paper_log: bool,
    /// A node persists its state within the event that changes it, as Figure 2 assumes. `disk`
    /// then delays only snapshots, and the writes of a disk that is stalled, failing or filling up.
    #[serde(default)]
    pub atomic_steps: bool,
    /// The initial log opens a session for each client, so that a first write is sent at once.
    /// It has no effect with `paper_log`.
    #[serde(default)]
    pub initial_sessions: bool,
    /// The nodes run with [adaptive timeouts](raftwerk_core::Raft::set_adaptive_timeouts), as
    /// servers do. A frozen node then reports its pause when it resumes.
    #[serde(default)]
    pub adaptive_timeouts: bool,
    /// In a sharded cluster, the sizes of the stores' tables.
    #[serde(skip)]
    pub capacities: Capacities,
    /// Whether the nodes use the real server's options, and report their events to external
    /// checkers ([`GroupMut::take_node_events`](crate::GroupMut::take_node_events)).
    #[serde(default)]
    pub as_server: bool,
    /// Set only in a sharded [`Cluster`](crate::ranges::Cluster): the number of availability zones
    /// that its nodes are spread over, or 0 if they have no zones.
    #[serde(skip)]
    pub zones: Option<u64>,
    /// In a sharded cluster, the number of the Raft group that these nodes form. It is set only
    /// with `as_server` or `has_migrations`, and is 0 otherwise.
    #[serde(skip)]
    pub group: GroupId,
    /// In a sharded cluster, the simulation time at which this Raft group was created.
    #[serde(skip)]
    pub created_at: u64,
    /// Whether a sharded cluster manages its key ranges as the real server does:
    ///
    /// - A new range gets its keys by a migration from the initial Raft group, `main`.
    /// - A node pauses its range replicas until it has confirmed that its routing table is current.
    #[serde(skip)]
    pub has_migrations: bool,
    /// Whether a sharded cluster runs without autoscaling: `main` promotes and demotes no node, and
    /// removes only those that ask to leave.
    #[serde(skip)]
    pub keeps_voters: bool,
    /// Whether a Raft group may use replica IDs above [`MAX_NODES`]. The web UI cannot replay such
    /// a run.
    #[serde(skip)]
    pub has_more_ids: bool,
    /// In a sharded cluster, the replicas of this Raft group that no longer exist, so that clients
    /// skip them. Bit n stands for replica n.
    #[serde(skip)]
    pub dead_replicas: u32,
    /// A deliberate bug in the Raft core, with the nodes that have it.
    #[cfg(feature = "mutants")]
    #[serde(default, rename = "sabotage")]
    pub core_mutant: Option<CoreMutant>,
    /// A deliberate bug outside the Raft core, which all nodes have.
    #[cfg(feature = "mutants")]
    #[serde(default, rename = "careless")]
    pub host_mutant: Option<HostMutant>,
    /// Report only safety violations ([`SAFETY_CHECKS`](crate::SAFETY_CHECKS)).
    #[cfg(feature = "mutants")]
    #[serde(default, rename = "only_harm")]
    pub only_safety: bool,
}

/// The deliberate bugs outside the core that a saved run can enable. Each variant names the rule
/// that its mutant breaks.
#[cfg(feature = "mutants")]
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum HostMutant {
    /// The state machine caches each session's last response (thesis 6.3).
    Sessions,
    /// A request older than the last one of its session is not executed (thesis 6.3).
    StaleSequence,
    /// A snapshot holds the sessions with their cached responses (pitfall S11).
    SnapshotSessions,
    /// A node whose disk was wiped comes back under another id (pitfall D9).
    NewId,
    /// After a value was read under a lease, the clock is checked again (pitfall L6).
    LeaseAgain,
}

#[cfg(feature = "mutants")]
impl HostMutant {
    /// The rule that the mutant with this name breaks.
    #[must_use]
    pub fn named(name: &str) -> Option<HostMutant> {
        use HostMutant::{LeaseAgain, NewId, Sessions, SnapshotSessions, StaleSequence};
        [Sessions, StaleSequence, SnapshotSessions, NewId, LeaseAgain]
            .into_iter()
            .find(|rule| rule.name_and_effect().0 == name)
    }

    /// Enables this bug on the current thread until the guard is dropped. Hold the guard for only
    /// one call into a node, because other simulations may run on the same thread.
    pub(crate) fn activate(self) -> raftwerk_kv::mutants::Guard {
        raftwerk_kv::mutants::activate(self.name_and_effect().0)
    }

    /// The mutant's name and a description of its effect.
    #[must_use]
    pub const fn name_and_effect(self) -> (&'static str, &'static str) {
        match self {
            HostMutant::Sessions => (
                "c1-no-sessions",
                "The state machine executes a request as often as it is in the log.",
            ),
            HostMutant::StaleSequence => (
                "c1-stale-sequence",
                "A request that is older than the last one of its session is executed.",
            ),
            HostMutant::SnapshotSessions => (
                "s11-no-sessions",
                "A snapshot leaves out the sessions and what was answered in them.",
            ),
            HostMutant::NewId => (
                "d9-old-id",
                "A node whose disk was wiped comes back under its old id.",
            ),
            HostMutant::LeaseAgain => (
                "l6-no-second-look",
                "A value read from a lease is returned although the lease ended meanwhile.",
            ),
        }
    }
}

/// A broken rule, and the nodes that break it.
#[cfg(feature = "mutants")]
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CoreMutant {
    /// The rule that the mutant breaks.
    pub rule: raftwerk_core::Rule,
    /// The nodes that break it, as a bit set: bit n stands for node n.
    pub nodes: u16,
}

/// Message delays and faults, for both peer and client traffic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NetworkModel {
    /// Minimum delay, microseconds.
    pub delay_min: u64,
    /// Maximum delay, microseconds. Delays are uniform, so messages on a link can be reordered.
    pub delay_max: u64,
    /// The message loss rate.
    pub loss_per_million: u32,
    /// The message duplication rate.
    pub duplicate_per_million: u32,
    /// The rate of messages that get an extra delay and arrive far out of order.
    pub reorder_per_million: u32,
    /// Maximum extra delay, microseconds.
    pub reorder_extra: u64,
    /// The rate of peer messages that are accompanied by a stray message from another cluster.
    #[serde(default, rename = "strangers_per_million")]
    pub foreign_per_million: u32,
}

/// Disk latency and crash behavior.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskModel {
    /// Minimum fsync latency, microseconds.
    pub sync_min: u64,
    /// Maximum fsync latency, microseconds.
    pub sync_max: u64,
    /// The rate of crashes that keep some unsynced writes, in order unless `reorder_per_million`
    /// applies. Other crashes keep none.
    pub keep_per_million: u32,
    /// How often a crash that keeps unsynced writes also leaves a torn write.
    pub tear_per_million: u32,
    /// How often a crash that keeps unsynced writes keeps arbitrary records instead of a prefix.
    /// Recovery truncates the log at the first gap.
    #[serde(default)]
    pub reorder_per_million: u32,
    /// Simulates a disk that lies: the data of its last `volatile_syncs` fsyncs is only in a cache,
    /// and a crash loses it. Raft's guarantees hold only for 0.
    #[serde(default, rename = "lies")]
    pub volatile_syncs: u32,
}

/// The behavior of the process around a core: how fast it applies entries, and how it batches its
/// inputs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostModel {
    /// Shortest time the state machine takes for a batch of entries, microseconds.
    pub apply_min: u64,
    /// Longest time the state machine takes for a batch of entries, microseconds.
    pub apply_max: u64,
    /// Maximum number of entries in a batch.
    pub apply_entries: u64,
    /// The rate of inputs that find the process busy. The core receives all inputs that arrive in
    /// the meantime as one batch, and its outputs are collected only after the last.
    pub busy_per_million: u32,
    /// Longest time a host is busy, microseconds.
    pub busy_max: u64,
}

/// Client timeouts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientTimeouts {
    /// The timeout of one attempt, after which the client tries another node, microseconds.
    pub attempt: u64,
    /// The timeout of the whole operation, microseconds.
    pub operation: u64,
    /// The backoff after a rejection, microseconds.
    pub backoff: u64,
}

/// The cluster to which every simulated node belongs.
pub(crate) const CLUSTER: ClusterId = ClusterId(0x7261_6674_7765_726b);

impl Setup {
    /// The highest node or replica ID. Node sets are 32-bit masks.
    pub(crate) fn max_id(&self) -> u64 {
        if self.has_more_ids {
            u64::from(u32::BITS) - 1
        } else {
            MAX_NODES
        }
    }

    /// An interactive setup: slow enough to follow, with no random faults or operations.
    ///
    /// `nodes` is clamped to 1 to 9.
    #[must_use]
    pub fn playground(nodes: u64, seed: u64) -> Setup {
        let demo = Config::demo(NodeId(1), CLUSTER, 0);
        Setup {
            nodes: nodes.clamp(1, MAX_NODES),
            learners: 0,
            spares: 0,
            seed,
            clients: 2,
            network: NetworkModel {
                delay_min: 10_000,
                delay_max: 20_000,
                loss_per_million: 0,
                duplicate_per_million: 0,
                reorder_per_million: 0,
                reorder_extra: 0,
                foreign_per_million: 0,
            },
            disk: DiskModel {
                sync_min: 1_000,
                sync_max: 3_000,
                keep_per_million: 0,
                tear_per_million: 0,
                reorder_per_million: 0,
                volatile_syncs: 0,
            },
            host: HostModel {
                apply_min: 0,
                apply_max: 0,
                apply_entries: 1_024,
                busy_per_million: 0,
                busy_max: 0,
            },
            snapshots: SnapshotModel::default(),
            client_timeouts: ClientTimeouts {
                attempt: 600_000,
                operation: 5_000_000,
                backoff: 30_000,
            },
            timing: demo.timing,
            limits: demo.limits,
            switches: Switches {
                snapshots: true,
                ..demo.switches
            },
            autopilot: None,
            faults: FaultPlan::default(),
            workload: Workload::default(),
            paper_log: false,
            atomic_steps: false,
            initial_sessions: false,
            adaptive_timeouts: false,
            capacities: Capacities::default(),
            as_server: false,
            zones: None,
            group: GroupId(0),
            created_at: 0,
            has_migrations: false,
            keeps_voters: false,
            has_more_ids: false,
            dead_replicas: 0,
            #[cfg(feature = "mutants")]
            core_mutant: None,
            #[cfg(feature = "mutants")]
            host_mutant: None,
            #[cfg(feature = "mutants")]
            only_safety: false,
        }
    }

    /// Plain Raft as the paper describes it: [`Setup::paper_log`], and no pre-vote, check-quorum,
    /// stickiness or lease reads.
    #[must_use]
    pub fn with_paper_rules(mut self) -> Setup {
        self.paper_log = true;
        self.switches = Switches {
            pre_vote: false,
            check_quorum: false,
            stickiness: false,
            lease_reads: false,
            ..self.switches
        };
        self
    }

    /// Enables an autopilot that maintains 3, 5 or 7 voters. The other nodes start as learners.
    #[must_use]
    pub fn with_autopilot(mut self, voters: Option<u64>) -> Setup {
        self.autopilot = voters.map(Policy::demo);
        self.learners = voters.map_or(0, |voters| self.nodes.saturating_sub(voters));
        self
    }

    /// The node that a client tries after `node` has not served it. Skips the IDs of replicas that
    /// no longer exist. After a recovery from quorum loss, a Raft group has so many dead IDs that
    /// trying them all would exceed the client's timeout.
    pub(crate) fn node_after(&self, node: u64) -> u64 {
        let next = node % self.nodes + 1;
        let is_dead = |id: u64| (self.dead_replicas >> id) & 1 == 1;
        // Search from the next ID, wrapping around.
        let mut all = (next..=self.nodes).chain(1..next);
        all.find(|id| !is_dead(*id)).unwrap_or(next)
    }

    /// The initial membership: the lowest node IDs are voters, the next ones learners, and the
    /// highest (the spares) are not members.
    #[must_use]
    pub fn initial_members(&self) -> Members {
        let members = self.nodes.saturating_sub(self.spares);
        let voters = members.saturating_sub(self.learners);
        Members {
            learners: (voters + 1..=members).map(NodeId).collect(),
            ..Members::of_voters((1..=voters).map(NodeId))
        }
    }

    /// The disk that an initial member starts with.
    pub(crate) fn initial_disk(&self) -> Durable {
        if self.paper_log {
            return Durable::default();
        }
        let mut disk = Durable::bootstrap(&self.initial_members());
        let sessions = (1..=self.clients).filter_map(|client| self.initial_session(client));
        disk.entries.extend(sessions.map(|index| Entry {
            id: LogId::new(0, index),
            body: EntryBody::Command(Request::from(Command::OpenSession).encode().into()),
        }));
        disk
    }

    /// The session that a client starts with. Its ID is the index of the entry that opens it, which
    /// follows the initial membership.
    pub(crate) fn initial_session(&self, client: u64) -> Option<u64> {
        (self.initial_sessions && !self.paper_log).then_some(1 + client)
    }

    /// With leader leases: how long a node must not vote or campaign after it hears its leader,
    /// votes or starts.
    #[must_use]
    pub fn quiet_period(&self) -> Option<Span> {
        let leases = self.switches.lease_reads;
        leases.then_some(self.timing.election_min)
    }

    /// The configuration of a node's Raft core. Pass a new `seed` each time that the node starts.
    #[must_use]
    pub fn config(&self, node: u64, seed: u64) -> Config {
        Config {
            id: NodeId(node),
            cluster: CLUSTER,
            seed,
            timing: self.timing,
            limits: self.limits,
            switches: self.switches,
            autopilot: self.autopilot,
            #[cfg(feature = "mutants")]
            sabotage: self.broken_by(node),
        }
    }

    /// The Raft rule that mutation testing has disabled on this node, if any.
    #[cfg(feature = "mutants")]
    fn broken_by(&self, node: u64) -> raftwerk_core::Broken {
        let active = self
            .core_mutant
            .filter(|mutant| mutant.nodes & (1 << node) != 0);
        raftwerk_core::Broken(active.map(|mutant| mutant.rule))
    }
}
