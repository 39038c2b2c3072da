//! A storm over a partitioned store: ranges begin and move, and nodes come, go and fail, under load.
//!
//! In one seed of seven the replicas run as servers, and each range has leases, a lock and watches.
//!
//! | file         | content                                                         |
//! |--------------|-----------------------------------------------------------------|
//! | `readers`    | clients that read through any node, and their judge             |
//! | `hand_overs` | another storm, in which ranges are also split and merged        |
//! | `ledger`     | its judge: the history of each key across groups                |
//! | `tenants`    | its clients with leases                                         |
//! | `backups`    | its backups of the whole cluster, and their judge               |
//! | `losses`     | its faults that take the majority of a range away               |
//! | `recoveries` | its operator, who recovers such a range                         |
//! | `saved`      | the stores from which that range gets its keys                  |

mod backups;
pub(crate) mod hand_overs;
mod ledger;
mod losses;
mod readers;
mod recoveries;
mod saved;
mod tenants;

use crate::service::on_ranges;
pub use hand_overs::hand_over_storm;
use raftwerk_sim::ranges::{Cluster, Event};
use raftwerk_sim::{Purpose, Setup, Stream};
use raftwerk_wire::client::ReadMode;
use raftwerk_wire::ranges::RangeChange;
use raftwerk_wire::view::NodeCondition;
pub use readers::Readers;

/// Random events of a storm; the seed chooses one of these lengths.
const EVENTS: [u64; 8] = [12, 24, 36, 36, 36, 36, 48, 96];
/// Each range has the keys that begin with one of these letters.
const LETTERS: [&str; 6] = ["a", "b", "c", "d", "e", "f"];

/// A storm that has ended without a violation.
pub struct Played {
    /// The healed cluster.
    pub cluster: Cluster,
    /// How many nodes stayed down while a copy of the cluster made progress.
    pub left_down: usize,
    /// Its readers.
    pub readers: Readers,
    /// What its operator has done.
    pub rescues: Rescues,
    /// Revocations that have ended a lease in several groups.
    pub revocations: u64,
    /// The events that watches in `main` have got, and how many of those watches had to begin again.
    pub watched_in_main: (u64, u64),
}

/// Counts backups and recoveries.
#[derive(Clone, Copy, Debug, Default)]
pub struct Rescues {
    /// Backups that were complete.
    pub backups: u64,
    /// Those of them that were taken during a hand-over.
    pub backups_in_hand_overs: u64,
    /// Recoveries that have replaced a group.
    pub recoveries: u64,
    /// Those of them that took their keys from a backup.
    pub recoveries_from_backups: u64,
    /// Those whose range was the source or the target of a hand-over.
    pub recoveries_in_hand_overs: u64,
}

/// Plays a seed, and heals the cluster.
///
/// # Errors
/// The violation.
pub fn range_storm(seed: u64) -> Result<Played, String> {
    range_storm_with(seed, |_| {})
}

/// The same with a changed setup.
pub(crate) fn range_storm_with(
    seed: u64,
    change: impl FnOnce(&mut Setup),
) -> Result<Played, String> {
    let mut draw = Stream::new(seed, Purpose::Ranges, 1);
    let zones = [0, 0, 2, 3][draw.below(4) as usize];
    let mut setup = setup(seed, &mut draw);
    change(&mut setup);
    let mut readers = readers_for(&setup);
    let mut cluster = Cluster::new(setup, zones).with_more_ids();
    begin(&mut cluster)?;
    // A storm with few kinds of events goes deeper into each.
    let kinds = KINDS.map(|(weight, kind)| (weight * draw.below(3) as u32, kind));
    rage(&mut cluster, &mut draw, &kinds, |cluster| {
        readers.tick(cluster)?;
        on_ranges::begin(cluster);
        Ok(())
    })?;
    on_ranges::rest(&mut cluster);
    let unhealed = cluster.clone();
    readers.finish(&mut cluster)?;
    on_ranges::finish(&mut cluster)?;
    Ok(Played {
        left_down: unhealed.finish_with_majority()?,
        cluster,
        readers,
        rescues: Rescues::default(),
        revocations: 0,
        watched_in_main: (0, 0),
    })
}

/// The random phase: events of these kinds, with some ticks before each.
fn rage(
    cluster: &mut Cluster,
    draw: &mut Stream,
    kinds: &[(u32, Kind)],
    mut tick: impl FnMut(&mut Cluster) -> Result<(), String>,
) -> Result<(), String> {
    let weights: Vec<u32> = kinds.iter().map(|(weight, _)| *weight).collect();
    for _ in 0..EVENTS[draw.below(EVENTS.len() as u64) as usize] {
        let longest = [4, 20, 20, 120][draw.below(4) as usize];
        for _ in 0..draw.below(longest) {
            tick(cluster)?;
        }
        let (_, events) = kinds[draw.weighted(&weights).unwrap_or(0)];
        let mut dice = Dice { draw, cluster };
        for event in dice.repairs().into_iter().chain(events(&mut dice)) {
            // An event that is not possible now is skipped.
            let _ = cluster.act(event);
        }
    }
    Ok(())
}

fn readers_for(setup: &Setup) -> Readers {
    Readers::new(
        setup.seed,
        &LINEARIZABLE[usize::from(!setup.switches.lease_reads)..],
    )
}

/// The first is refused unless leases are switched on.
static LINEARIZABLE: [ReadMode; 4] = [
    ReadMode::Lease,
    ReadMode::Leader,
    ReadMode::Follower,
    ReadMode::Quorum,
];

/// Makes a range, adds a node, and plays until a replica begins to move. So even the shortest storm has
/// all three, and its first faults strike during a move.
fn begin(cluster: &mut Cluster) -> Result<(), String> {
    cluster.after_rest(vec![Event::add("z", "z", ""), Event::Load(500_000)]);
    cluster.wait("no range is made", &|it| !it.map().ranges.is_empty())?;
    on_ranges::begin(cluster);
    cluster.act(Event::Join)?;
    let members = cluster.nodes().count();
    cluster.wait("no node joins", &|it| it.view().nodes.len() == members)?;
    // A range that an operator moves is pinned, and then the spread of replicas could not be judged. With
    // three nodes the drain may be refused, but then the range lacks a replica.
    let node = cluster.map().ranges[0].replicas[0].node;
    cluster.act(Event::Change(RangeChange::Drain { node }))?;
    cluster.wait("no replica moves", &|it| it.totals().moves > 0)?;
    Ok(cluster.act(Event::Change(RangeChange::Undrain { node }))?)
}

fn setup(seed: u64, draw: &mut Stream) -> Setup {
    let mut setup = Setup::playground([1, 2, 3, 3, 4, 4, 5, 6][draw.below(8) as usize], seed);
    (setup.clients, setup.as_server) = (Readers::CLIENTS, seed % 7 == 2);
    setup.switches.lease_reads = draw.below(2) == 0;
    let mut rate = |most| (draw.below(2) * draw.below(most)) as u32;
    setup.network.loss_per_million = rate(100_000);
    setup.network.duplicate_per_million = rate(50_000);
    setup.network.reorder_per_million = rate(20_000);
    setup.network.reorder_extra = 500_000;
    setup.network.delay_min = 1_000;
    setup.disk.keep_per_million = rate(1_000_000);
    setup.disk.tear_per_million = rate(1_000_000);
    setup.disk.sync_max = draw.within(2_000, 20_000);
    // A slow state machine has an old map.
    setup.host.apply_max = draw.below(2) * 80_000;
    setup.limits.snapshot_entries = draw.within(5, 60);
    setup.limits.retained_entries = draw.below(5);
    setup.snapshots.chunk_bytes = 128 << draw.below(5);
    setup
}

type Kind = fn(&mut Dice) -> Vec<Event>;

/// The kinds of events with their weights.
const KINDS: [(u32, Kind); 10] = [
    (4, |dice| dice.new_range()),
    (3, |dice| dice.shift().into_iter().collect()),
    (1, |dice| {
        vec![Event::Change(RangeChange::Drain { node: dice.node() })]
    }),
    (2, |dice| {
        vec![Event::Change(RangeChange::Undrain { node: dice.node() })]
    }),
    (2, |_| vec![Event::Join]),
    (2, |dice| vec![Event::Stop(dice.node())]),
    (4, |dice| vec![Event::Crash(dice.node())]),
    (3, |dice| vec![Event::Freeze(dice.node())]),
    (3, |dice| {
        vec![Event::CutOff(vec![dice.node(), dice.node()])]
    }),
    (1, |dice| {
        dice.cluster
            .nodes()
            .flat_map(|(id, _)| [Event::Crash(id), Event::Start(id)])
            .collect()
    }),
];

/// Draws events that fit a cluster.
struct Dice<'a> {
    draw: &'a mut Stream,
    cluster: &'a Cluster,
}

impl Dice<'_> {
    fn one_of<'a, T>(&mut self, all: &'a [T]) -> Option<&'a T> {
        all.get(self.draw.below(all.len().max(1) as u64) as usize)
    }

    /// Any node; those that take part in a move more often.
    fn node(&mut self) -> u64 {
        let moving = self
            .cluster
            .map()
            .ranges
            .iter()
            .filter(|range| range.moving > 0);
        let busy = moving
            .flat_map(|range| &range.replicas)
            .map(|replica| replica.node);
        let nodes: Vec<u64> = self.cluster.nodes().map(|(id, _)| id).chain(busy).collect();
        self.one_of(&nodes).copied().unwrap_or(1)
    }

    /// Sometimes a write races with it.
    fn new_range(&mut self) -> Vec<Event> {
        let name = LETTERS[self.draw.below(LETTERS.len() as u64) as usize];
        let mut events = vec![Event::add(name, name, &format!("{name}~"))];
        if self.draw.below(3) == 0 {
            events.push(Event::Write {
                node: self.node(),
                key: name.into(),
            });
        }
        events
    }

    fn shift(&mut self) -> Option<Event> {
        let range = self.one_of(&self.cluster.map().ranges)?;
        Some(Event::Change(RangeChange::Move {
            name: range.name.clone(),
            from: self.one_of(&range.replicas)?.node,
            to: self.node(),
        }))
    }

    /// Ends each fault with a chance of one in three.
    fn repairs(&mut self) -> Vec<Event> {
        let down = self
            .cluster
            .nodes()
            .filter(|(_, condition)| *condition != NodeCondition::Up);
        let all = down
            .map(|(id, _)| Event::Start(id))
            .chain([Event::CutOff(Vec::new())]);
        all.filter(|_| self.draw.below(3) == 0).collect()
    }
}
