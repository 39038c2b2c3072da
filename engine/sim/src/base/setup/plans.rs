//! Random faults and random client operations: how often they happen, and of which kinds.

use serde::{Deserialize, Serialize};

/// Random faults. Weights are relative to each other; a class of weight 0 is off.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultPlan {
    /// Shortest time between two faults, microseconds.
    pub pause_min: u64,
    /// Longest time between two faults, microseconds; 0 switches random faults off.
    pub pause_max: u64,
    /// Shortest time until a fault is undone, microseconds.
    #[serde(rename = "lasts_min")]
    pub duration_min: u64,
    /// Longest time until a fault is undone, microseconds.
    #[serde(rename = "lasts_max")]
    pub duration_max: u64,
    /// Maximum number of nodes that are crashed or frozen at once. Also limits stalled disks.
    #[serde(rename = "most_down")]
    pub max_down: u64,
    /// The rate of single-node faults that target the leader.
    #[serde(rename = "aim_per_million")]
    pub target_leader_per_million: u32,
    /// Weight of crashes, which lose all or most unsynced writes (see [`DiskModel`](crate::DiskModel)).
    pub crash: u32,
    /// Weight of freezes.
    pub freeze: u32,
    /// Weight of cutting one direction between two nodes.
    pub cut_one_way: u32,
    /// Weight of cutting both directions between two nodes.
    pub cut_both_ways: u32,
    /// Weight of isolating one node.
    pub isolate: u32,
    /// Weight of splitting the nodes into two groups.
    pub partition: u32,
    /// Weight of early election timeouts.
    pub time_out: u32,
    /// Shortest time between two disk stalls, microseconds.
    pub stall_pause_min: u64,
    /// Longest time between two disk stalls, microseconds; 0 disables them.
    pub stall_pause_max: u64,
    /// Shortest duration of a disk stall, microseconds.
    pub stall_min: u64,
    /// Longest duration of a disk stall, microseconds.
    pub stall_max: u64,
    /// Shortest time between two write errors, microseconds. The affected node stops working, and
    /// is later restarted as after a crash.
    #[serde(default)]
    pub fail_pause_min: u64,
    /// Longest time between two write errors, microseconds; 0 disables them.
    #[serde(default)]
    pub fail_pause_max: u64,
    /// Admin requests to leaders.
    #[serde(default)]
    pub churn: Churn,
    /// Clock drift and jumps.
    #[serde(default)]
    pub clocks: Clocks,
    /// Bursts of restarts and leadership transfers.
    #[serde(default)]
    pub bursts: Bursts,
    /// Shortest time between two low-space faults, microseconds.
    #[serde(default)]
    pub fill_pause_min: u64,
    /// Longest time between two low-space faults, microseconds; 0 disables them.
    #[serde(default)]
    pub fill_pause_max: u64,
    /// Maximum free bytes during a low-space fault. Below [`SPACE_RESERVE`] a node rejects client
    /// writes.
    #[serde(default)]
    pub fill_left_max: u64,
    /// The node that crashes and is not restarted, unless
    /// [`Action::StopFaults`](crate::Action::StopFaults) ends all faults; 0 for none.
    #[serde(default, rename = "gone")]
    pub permanent_failure: u64,
    /// The time of the permanent failure, microseconds.
    #[serde(default, rename = "gone_at")]
    pub permanent_failure_at: u64,
    /// Links that clog.
    #[serde(default)]
    pub clogs: Clogs,
    /// Disk corruption.
    #[serde(default, rename = "rots")]
    pub corruption: CorruptionPlan,
    /// The node whose disk is wiped; 0 for none. Its machine returns as a spare node, see
    /// [`Setup::spares`](super::Setup::spares).
    #[serde(default)]
    pub wiped: u64,
    /// The time of the wipe, microseconds. It is postponed until the cluster can tolerate it.
    #[serde(default)]
    pub wiped_at: u64,
}

/// Admin requests: leadership transfers and membership changes (thesis 3.10 and 4). Weights are
/// relative to each other. Any node that considers itself leader may receive a request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Churn {
    /// Shortest time between two requests, microseconds.
    pub pause_min: u64,
    /// Longest time between two requests, microseconds; 0 disables them.
    pub pause_max: u64,
    /// Weight of transfers, to a given node or to one that the leader chooses.
    pub transfer: u32,
    /// Weight of changes that add, remove, promote or demote one node.
    #[serde(rename = "one")]
    pub change_one: u32,
    /// Weight of changes to a randomly drawn membership.
    #[serde(rename = "many")]
    pub change_many: u32,
}

/// Bytes of the disk that are reserved for writes that a node cannot reject (pitfall D7).
pub const SPACE_RESERVE: u64 = 2_000;

/// Bursts of restarts or leadership transfer requests in quick succession.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bursts {
    /// Shortest time between two bursts, microseconds.
    pub pause_min: u64,
    /// Longest time between two bursts, microseconds; 0 disables them.
    pub pause_max: u64,
    /// Longest time between two events of a burst, and longest time a node is down, microseconds.
    pub gap_max: u64,
    /// Maximum number of events in a burst.
    #[serde(rename = "most")]
    pub max_faults: u64,
    /// Weight of restart bursts.
    pub restart: u32,
    /// Weight of leadership transfer bursts.
    pub transfer: u32,
}

impl Bursts {
    /// Whether bursts are enabled.
    #[must_use]
    pub fn is_on(&self) -> bool {
        self.pause_max > 0 && (self.restart > 0 || self.transfer > 0)
    }
}

/// Disk corruption. Weights are relative to each other.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CorruptionPlan {
    /// Shortest time between two corruptions, microseconds.
    pub pause_min: u64,
    /// Longest time between two corruptions, microseconds; 0 disables them.
    pub pause_max: u64,
    /// Weight of bit rot in a log record.
    #[serde(rename = "rot")]
    pub bit_rot: u32,
    /// Weight of misdirected writes.
    pub misdirected: u32,
    /// Weight of lost writes.
    pub lost: u32,
    /// Weight of hard state corruptions. Each needs a spare node, see
    /// [`Setup::spares`](super::Setup::spares).
    #[serde(default)]
    pub vote: u32,
    /// Weight of snapshot corruptions.
    #[serde(default)]
    pub snapshot: u32,
}

impl CorruptionPlan {
    /// Whether corruption is enabled.
    #[must_use]
    pub fn is_on(&self) -> bool {
        self.pause_max > 0
            && [
                self.bit_rot,
                self.misdirected,
                self.lost,
                self.vote,
                self.snapshot,
            ]
            .iter()
            .any(|weight| *weight > 0)
    }
}

/// Links that hold back all messages of one direction and then release them at once.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Clogs {
    /// Shortest time between two clogs, microseconds.
    pub pause_min: u64,
    /// Longest time between two clogs, microseconds; 0 disables them.
    pub pause_max: u64,
    /// Shortest duration of a clog, microseconds.
    #[serde(rename = "lasts_min")]
    pub duration_min: u64,
    /// Longest duration of a clog, microseconds.
    #[serde(rename = "lasts_max")]
    pub duration_max: u64,
}

impl Clogs {
    /// Whether clogs are enabled.
    #[must_use]
    pub fn is_on(&self) -> bool {
        self.pause_max > 0
    }
}

/// Clock drift and jumps. Healing restores the nominal rate.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Clocks {
    /// Shortest time between two changes of a clock, microseconds.
    pub pause_min: u64,
    /// Longest time between two changes of a clock, microseconds; 0 disables clock faults.
    pub pause_max: u64,
    /// Maximum drift in either direction, in parts per million.
    pub drift_ppm: u32,
    /// Longest forward jump of a clock, microseconds; 0 disables jumps.
    pub jump_max: u64,
}

impl Clocks {
    /// Whether clock faults are enabled.
    #[must_use]
    pub fn is_on(&self) -> bool {
        self.pause_max > 0
    }
}

impl Churn {
    /// Whether admin requests are enabled.
    #[must_use]
    pub fn is_on(&self) -> bool {
        self.pause_max > 0 && (self.transfer > 0 || self.changes_membership())
    }

    /// Whether membership changes are enabled.
    #[must_use]
    pub fn changes_membership(&self) -> bool {
        self.pause_max > 0 && (self.change_one > 0 || self.change_many > 0)
    }
}

/// Random operations. Weights are relative to each other.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Workload {
    /// Shortest pause of a client between two operations, microseconds.
    pub pause_min: u64,
    /// Longest pause, microseconds; 0 switches random operations off.
    pub pause_max: u64,
    /// How many keys are used.
    pub keys: u64,
    /// Weight of writes. Every written value is unique in the run.
    pub put: u32,
    /// Weight of deletes.
    pub delete: u32,
    /// Weight of compare-and-set.
    pub compare: u32,
    /// Whether compare-and-set is sent as a transaction.
    #[serde(default)]
    pub transactions: bool,
    /// Weight of reads at the leader.
    pub read_leader: u32,
    /// Weight of reads through any node.
    pub read_follower: u32,
    /// Weight of stale reads.
    pub read_stale: u32,
    /// Weight of quorum reads, through any node.
    #[serde(default)]
    pub read_quorum: u32,
    /// Weight of lease reads at the leader.
    #[serde(default)]
    pub read_lease: u32,
}

impl Workload {
    /// Whether random operations are enabled.
    #[must_use]
    pub fn is_on(&self) -> bool {
        self.pause_max > 0
    }
}

impl FaultPlan {
    /// Whether any basic fault class is enabled. Classes with their own schedule, such as disk
    /// stalls, do not count.
    #[must_use]
    pub fn is_on(&self) -> bool {
        self.pause_max > 0 && self.weights().iter().any(|weight| *weight > 0)
    }

    /// Whether random disk stalls are enabled.
    #[must_use]
    pub fn stalls(&self) -> bool {
        self.stall_pause_max > 0
    }

    pub(crate) fn weights(&self) -> [u32; 7] {
        [
            self.crash,
            self.freeze,
            self.cut_one_way,
            self.cut_both_ways,
            self.isolate,
            self.partition,
            self.time_out,
        ]
    }
}
