//! Random setups and actions for a small cluster.

use proptest::prelude::*;
use raftwerk_core::ReadPath;
use raftwerk_core::trace::Timer;

/// An input for a node. It is resolved against the cluster's state when it is performed.
#[derive(Clone, Copy, Debug)]
pub enum Stimulus {
    /// Receives one of the node's messages in flight, selected modulo their number.
    Receive(usize),
    /// Like `Receive`, but a duplicate stays in flight.
    ReceiveDuplicate(usize),
    /// Proposes a command with this many bytes of padding.
    Propose(usize),
    Read(ReadPath),
    /// Calls `expire`, even if no timer is due.
    Expire,
    Fire(Timer),
    /// Completes the oldest pending write.
    CompleteWrite,
    /// Reports all delivered entries as applied.
    ReportApplied,
    /// Evicts applied entries from memory, unless a snapshot is being written.
    Evict,
    /// Stops capping `leaderCommit` at the peer's `matchIndex`, until this node restarts.
    UncapLeaderCommit,
    /// Reports the link to this peer as up or down.
    Link(u64, bool),
    /// Transfers leadership to this node, or to the best candidate.
    Transfer(Option<u64>),
    /// Changes the membership. In each bit set, bit `n` stands for node `n + 1`.
    Reconfigure {
        voter_bits: u8,
        learner_bits: u8,
    },
}

/// One step of a schedule.
#[derive(Clone, Debug)]
pub enum Action {
    /// Feeds a node several inputs before one drain.
    Feed(u64, Vec<Stimulus>),
    /// Feeds a leader. If a deposed leader is still running, there are several, and this picks the
    /// one with the highest or the lowest ID.
    FeedLeader {
        picks_highest_id: bool,
        stimuli: Vec<Stimulus>,
    },
    /// Delivers message number `pick`, modulo the number in flight.
    Deliver {
        pick: usize,
        leaves_duplicate: bool,
    },
    /// Partitions this node from all others. `None` selects the leader.
    Isolate(Option<u64>),
    /// Delivers all messages in flight, and completes all writes and applies.
    Flush,
    /// Advances the clock by this many milliseconds, and fires due timers.
    AdvanceTime(u64),
    /// Advances the clock without firing timers.
    AdvanceTimeOnly(u64),
    /// Drops a message in flight, selected modulo their number.
    Lose(usize),
    /// Blocks the link from the first node to the second.
    Cut(u64, u64),
    Heal,
    Restart(u64),
    /// Restarts a node with its log corrupt from the given position, if a healthy majority remains.
    Corrupt(u64, usize),
    /// Fails a node's next write, if a healthy majority remains.
    FailDisk(u64),
    /// Finishes the node's snapshot, or starts one that the core requested.
    Snapshot {
        id: u64,
        only_if_peer_needs_it: bool,
    },
    /// Ends snapshot transfer number `pick`, modulo the number in flight.
    EndSnapshotTransfer {
        pick: usize,
        arrives: bool,
    },
}

/// The cluster's size and configuration.
#[derive(Clone, Copy, Debug)]
pub struct Setup {
    pub size: u64,
    pub auto_persist: bool,
    pub auto_apply: bool,
    pub pre_vote: bool,
    pub check_quorum: bool,
    pub stickiness: bool,
    /// The nodes with adaptive timeouts. Bit `n` stands for node `n + 1`.
    pub adaptive_bits: u8,
    pub small_limits: bool,
    /// With membership changes, disk faults are off, so that every quorum is available at the end.
    pub changes_membership: bool,
    /// The number of extra nodes, which start with an empty disk and may be added later.
    pub joiners: u64,
    /// How many rounds a new voter may take to catch up. `None` keeps the default.
    pub catch_up_rounds: Option<u64>,
    pub snapshots: Option<Snapshots>,
}

/// The configuration of a cluster that takes snapshots.
#[derive(Clone, Copy, Debug)]
pub struct Snapshots {
    /// Entries between two snapshots.
    pub interval: u64,
    pub retained_entries: u64,
    pub writes_in_flight: usize,
    /// Varies the election timeouts.
    pub seed: u64,
}

pub fn setup() -> impl Strategy<Value = Setup> {
    let size = prop_oneof![1 => Just(1u64), 1 => Just(2), 6 => Just(3), 2 => Just(5)];
    (size, any::<[bool; 7]>(), 0..=2u64).prop_map(|(size, flags, joiners)| {
        let [
            auto_persist,
            auto_apply,
            pre_vote,
            check_quorum,
            stickiness,
            small_limits,
            changes_membership,
        ] = flags;
        Setup {
            size,
            auto_persist,
            auto_apply,
            pre_vote,
            check_quorum,
            // Without pre-vote or stickiness, a node that missed its removal disrupts elections
            // forever.
            stickiness: stickiness || (changes_membership && !pre_vote),
            adaptive_bits: 0,
            small_limits,
            changes_membership,
            catch_up_rounds: None,
            snapshots: None,
            joiners: if changes_membership {
                joiners.min(5 - size)
            } else {
                0
            },
        }
    })
}

/// One random input for a node, weighted toward messages and completed writes.
fn stimulus() -> impl Strategy<Value = Stimulus> {
    let path = prop_oneof![
        Just(ReadPath::Leader),
        Just(ReadPath::Follower),
        Just(ReadPath::Lease)
    ];
    let timer = prop_oneof![
        2 => Just(Timer::Election),
        2 => Just(Timer::Heartbeat),
        1 => Just(Timer::CheckQuorum)
    ];
    prop_oneof![
        12 => any::<usize>().prop_map(Stimulus::Receive),
        2 => any::<usize>().prop_map(Stimulus::ReceiveDuplicate),
        4 => request(),
        2 => path.prop_map(Stimulus::Read),
        2 => Just(Stimulus::Expire),
        1 => timer.prop_map(Stimulus::Fire),
        5 => Just(Stimulus::CompleteWrite),
        3 => Just(Stimulus::ReportApplied),
        1 => Just(Stimulus::UncapLeaderCommit),
        1 => (1..=5u64, any::<bool>()).prop_map(|(peer, up)| Stimulus::Link(peer, up)),
    ]
}

/// A client request for the leader.
fn request() -> impl Strategy<Value = Stimulus> {
    let members = any::<(u8, u8)>();
    prop_oneof![
        10 => (0usize..400).prop_map(Stimulus::Propose),
        2 => Just(Stimulus::Read(ReadPath::Leader)),
        1 => prop::option::of(1..=5u64).prop_map(Stimulus::Transfer),
        3 => members.prop_map(|(voter_bits, learner_bits)| Stimulus::Reconfigure {
            voter_bits,
            learner_bits,
        }),
    ]
}

/// One random action. The weights favor inputs and message delivery over faults.
pub fn action() -> impl Strategy<Value = Action> {
    let requests = prop::collection::vec(request(), 1..5);
    let feed_leader = |stimuli| Action::FeedLeader {
        picks_highest_id: true,
        stimuli,
    };
    let stimuli = prop::collection::vec(stimulus(), 1..6);
    prop_oneof![
        30 => (1..=5u64, stimuli).prop_map(|(node, stimuli)| Action::Feed(node, stimuli)),
        7 => requests.prop_map(feed_leader),
        12 => Just(Action::Flush),
        8 => (1..120u64).prop_map(Action::AdvanceTime),
        1 => (1..1_000u64).prop_map(Action::AdvanceTimeOnly),
        2 => any::<usize>().prop_map(Action::Lose),
        1 => (1..=5u64, 1..=5u64).prop_map(|(from, to)| Action::Cut(from, to)),
        1 => Just(Action::Heal),
        1 => (1..=5u64).prop_map(Action::Restart),
        4 => (1..=5u64).prop_map(Action::FailDisk),
        1 => (1..=5u64, any::<usize>()).prop_map(|(node, from)| Action::Corrupt(node, from)),
    ]
}

/// Gives none, all or some of a run's nodes adaptive timeouts.
pub fn with_any_timeouts(
    run: impl Strategy<Value = (Setup, Vec<Action>)>,
) -> impl Strategy<Value = (Setup, Vec<Action>)> {
    let nodes = prop_oneof![2 => Just(0), 2 => Just(u8::MAX), 1 => any::<u8>()];
    (run, nodes).prop_map(|((mut setup, actions), nodes)| {
        setup.adaptive_bits = nodes;
        (setup, actions)
    })
}
