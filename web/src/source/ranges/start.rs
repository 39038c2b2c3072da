//! The cluster with which a run begins. Links replay from it, so a released preset must not change.

use super::script::Lesson;
use raftwerk_sim::ranges::{Cluster, Event, RANGES};
use raftwerk_sim::{Op, Setup};
use raftwerk_wire::ids::ReplicaId;
use raftwerk_wire::ranges::MAIN_GROUP;

/// Two keys for each range, so that it can be split at once.
const INITIAL_KEYS: [&str; 8] = ["bag", "egg", "hat", "jam", "nut", "pen", "sun", "urn"];
/// Ticks that a new cluster runs before it is shown, so that its writes in flight can finish.
const SETTLING_TICKS: u64 = 10;

/// The start of a run without a lesson.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub enum Preset {
    /// Five nodes with the paper's logs, and neither background writes nor autoscaling.
    #[default]
    Quiet,
    /// A run from release 0.6.0, or an embedded one, which has no buttons to write with.
    FiveNodes,
    /// A run from release 0.5.0 or earlier.
    ThreeNodes,
}

impl Preset {
    /// Stands in a link in place of a lesson's ID. A link stores its fields by position, so it
    /// cannot gain one.
    pub fn id(self) -> &'static str {
        match self {
            Preset::Quiet => "quiet",
            Preset::FiveNodes => "five-nodes",
            Preset::ThreeNodes => "",
        }
    }

    pub fn named(id: &str) -> Option<Preset> {
        let all = [Preset::Quiet, Preset::FiveNodes, Preset::ThreeNodes];
        all.into_iter().find(|preset| preset.id() == id)
    }
}

/// A lesson has its own cluster, and ignores the preset.
pub fn initial_cluster(lesson: Option<&Lesson>, preset: Preset) -> Cluster {
    let mut cluster = match (lesson, preset) {
        (Some(lesson), _) => Cluster::playground(lesson.initial_nodes, lesson.initial_ranges),
        (None, Preset::Quiet) => quiet_cluster(),
        (None, Preset::FiveNodes) => Cluster::playground(5, RANGES.len()),
        (None, Preset::ThreeNodes) => Cluster::playground(3, RANGES.len()),
    };
    // Turn off the simulator's random writes, which would not be drawn.
    cluster.act_when_idle(vec![Event::Load(0)]);
    (0..SETTLING_TICKS).for_each(|_| cluster.tick());
    cluster
}

/// Advances by one tick. Without autoscaling, a process has no timer until it has seen a range map.
/// A server's loop would run for each Raft message, but a simulated one has to be woken.
pub fn tick(cluster: &mut Cluster) {
    let lacks_map = |(node, _)| cluster.view_of(node).map.is_unused();
    if cluster.group(MAIN_GROUP).setup().keeps_voters && cluster.nodes().any(lacks_map) {
        cluster.world_mut().run_processes();
    }
    cluster.tick();
}

fn quiet_cluster() -> Cluster {
    const NODES: u64 = 5;
    const SEED: u64 = 1;
    const ZONES: u64 = 0;
    const CLIENT: u64 = 1;
    let setup = Setup {
        paper_log: true,
        keeps_voters: true,
        ..Setup::playground(NODES, SEED)
    };
    let mut cluster = Cluster::new(setup, ZONES);
    for [name, from, to] in RANGES {
        cluster
            .act(Event::add(name, from, to))
            .expect("the request is only queued");
    }
    while cluster.map().ranges.len() < RANGES.len() {
        tick(&mut cluster);
    }
    cluster.run_until(&Cluster::is_idle);
    for key in INITIAL_KEYS {
        let group = cluster.map().group_of(key.as_bytes());
        let leader = cluster
            .group(group)
            .newest_leader()
            .expect("an idle range has a leader");
        let op = Op::Put {
            key: key.into(),
            value: "0".into(),
        };
        cluster.send_request(group, CLIENT, ReplicaId(leader), op);
        cluster.run_until(&|cluster| cluster.group(group).is_idle(CLIENT));
    }
    cluster
}
