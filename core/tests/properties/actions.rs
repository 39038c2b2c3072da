//! Random setups and actions for a small cluster.

use proptest::prelude::*;
use raftwerk_core::ReadPath;
use raftwerk_core::trace::Timer;

/// One thing that is fed to a node. What it is made of is looked up when it happens.
#[derive(Clone, Copy, Debug)]
pub enum Stimulus {
    /// A message that waits for it, counted from any end.
    Mail(usize),
    /// The same, and a copy stays on the way.
    Copy(usize),
    Propose(usize),
    Read(ReadPath),
    /// Perhaps too early.
    Expire,
    Fire(Timer),
    /// Its oldest write is done.
    Disk,
    /// Its state machine has applied what was handed out.
    Apply,
    /// Evicts applied entries from memory, unless a snapshot is being written.
    Evict,
    Link(u64, bool),
    /// Leadership goes to a node, or to the best.
    Transfer(Option<u64>),
    /// The members become these: bits of voters, bits of learners.
    Reconfigure(u8, u8),
}

/// One step of a schedule.
#[derive(Clone, Debug)]
pub enum Action {
    /// Feeds a node, everything before one drain.
    Feed(u64, Vec<Stimulus>),
    /// Feeds the leader with the highest ID, or else the lowest. A deposed leader may still be running.
    Lead(bool, Vec<Stimulus>),
    /// Delivers any message, and optionally leaves a duplicate in flight.
    Deliver(usize, bool),
    /// Cuts off a node, or else the leader.
    Isolate(Option<u64>),
    /// Everything on the way arrives, is answered or not, and disks finish what they have.
    Flush,
    /// Milliseconds pass; what is due is fired.
    Pass(u64),
    /// Milliseconds pass and no node is called.
    Oversleep(u64),
    Lose(usize),
    Cut(u64, u64),
    Heal,
    Restart(u64),
    /// Power off and on, and the log is damaged from some position on, if a majority is left that
    /// is neither suspect nor stopped.
    Rot(u64, usize),
    /// Its next write fails, if a majority is left without it.
    FailDisk(u64),
    /// Finishes the node's snapshot, or starts one that the core requested. With `true`, it starts one only
    /// if a peer needs it.
    Snapshot(u64, bool),
    /// Ends any snapshot transfer, with success or failure.
    EndStream(usize, bool),
}

/// How the cluster is made.
#[derive(Clone, Copy, Debug)]
pub struct Setup {
    pub size: u64,
    pub fast_disk: bool,
    pub fast_apply: bool,
    pub pre_vote: bool,
    pub check_quorum: bool,
    pub stickiness: bool,
    pub tight: bool,
    /// Members are changed; then no disk fails for good, so that every majority is there in the
    /// end.
    pub changes: bool,
    /// Nodes that start with an empty disk.
    pub joiners: u64,
    /// Overrides the default limit.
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
    (size, any::<[bool; 7]>(), 0..=2u64).prop_map(|(size, on, joiners)| Setup {
        size,
        fast_disk: on[0],
        fast_apply: on[1],
        pre_vote: on[2],
        check_quorum: on[3],
        // With neither rule, a node that does not know of its removal disturbs for ever (trap E14).
        stickiness: on[4] || (on[6] && !on[2]),
        tight: on[5],
        changes: on[6],
        catch_up_rounds: None,
        snapshots: None,
        joiners: if on[6] { joiners.min(5 - size) } else { 0 },
    })
}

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
        12 => any::<usize>().prop_map(Stimulus::Mail),
        2 => any::<usize>().prop_map(Stimulus::Copy),
        4 => request(),
        2 => path.prop_map(Stimulus::Read),
        2 => Just(Stimulus::Expire),
        1 => timer.prop_map(Stimulus::Fire),
        5 => Just(Stimulus::Disk),
        3 => Just(Stimulus::Apply),
        1 => (1..=5u64, any::<bool>()).prop_map(|(peer, up)| Stimulus::Link(peer, up)),
    ]
}

/// What a leader is asked for.
fn request() -> impl Strategy<Value = Stimulus> {
    let members = any::<(u8, u8)>();
    prop_oneof![
        10 => (0usize..400).prop_map(Stimulus::Propose),
        2 => Just(Stimulus::Read(ReadPath::Leader)),
        1 => prop::option::of(1..=5u64).prop_map(Stimulus::Transfer),
        3 => members.prop_map(|(voters, rest)| Stimulus::Reconfigure(voters, rest)),
    ]
}

pub fn act() -> impl Strategy<Value = Action> {
    let stimuli = prop::collection::vec(stimulus(), 1..6);
    prop_oneof![
        30 => (1..=5u64, stimuli).prop_map(|(node, stimuli)| Action::Feed(node, stimuli)),
        7 => prop::collection::vec(request(), 1..5).prop_map(|requests| Action::Lead(true, requests)),
        12 => Just(Action::Flush),
        8 => (1..120u64).prop_map(Action::Pass),
        1 => (1..1_000u64).prop_map(Action::Oversleep),
        2 => any::<usize>().prop_map(Action::Lose),
        1 => (1..=5u64, 1..=5u64).prop_map(|(from, to)| Action::Cut(from, to)),
        1 => Just(Action::Heal),
        1 => (1..=5u64).prop_map(Action::Restart),
        4 => (1..=5u64).prop_map(Action::FailDisk),
        1 => (1..=5u64, any::<usize>()).prop_map(|(node, from)| Action::Rot(node, from)),
    ]
}
