//! A storm of hand-overs: ranges are added over keys, split, merged and removed, and some of that is
//! aborted, under load and with all the events of the storm of ranges. Meanwhile backups are taken, and
//! ranges that have lost their majority are recovered.
//!
//! Half of the seeds begin with so many nodes that `main` outlives the majority of a range.
//! In every second seed the replicas run as servers, with tenants of leases and with watchers. In every
//! third, a client puts keys into ranges outside their bounds.

use super::backups::Backups;
use super::ledger::{Ledger, STRAY};
use super::losses::Losses;
use super::recoveries::Recoveries;
use super::tenants::Tenants;
use super::{Dice, KINDS, Kind, Played, Readers, Rescues, rage, readers_for, setup};
use crate::service::on_ranges;
use crate::service::witness::witness_of;
use raftwerk_sim::ranges::{Cluster, Event, TICK};
use raftwerk_sim::{Op, Purpose, Setup, Stream};
use raftwerk_wire::ranges::{MAIN, RangeChange};

/// The keys of the writers and readers. Watchers have their borders among `k1` to `k3`.
static KEYS: [&str; 21] = [
    "/skydns/0",
    "i0",
    "i1",
    "i2",
    "j0",
    "j1",
    "j2",
    "k0",
    "k1",
    "k2",
    "k3",
    "k4",
    "l0",
    "l1",
    "l2",
    "m0",
    "m1",
    "m2",
    "n0",
    "n1",
    "n2",
];
/// Where ranges begin and end. One that begins at the first has the keys of DNS inside its bounds.
const BORDERS: [&str; 9] = ["/", "i", "j", "k", "k2", "l", "m", "n", "o"];
/// Few names, so that those of retired ranges are used again.
const NAMES: [&str; 7] = ["p", "q", "r", "s", "t", "u", "v"];
/// The client that writes outside the bounds.
const STRAY_CLIENT: u64 = Readers::CLIENTS + 1;
/// Those that take backups, and restore the keys of recovered ranges.
const BACKUP_CLIENT: u64 = STRAY_CLIENT + 1;
const RECOVERY_CLIENT: u64 = STRAY_CLIENT + 2;
/// A write begins in so many of a million ticks.
const LOAD: u32 = 600_000;

/// Plays a seed, and heals the cluster.
///
/// # Errors
/// The violation.
pub fn hand_over_storm(seed: u64) -> Result<Played, String> {
    hand_over_storm_with(seed, |_| {})
}

/// The same with a changed setup.
pub(crate) fn hand_over_storm_with(
    seed: u64,
    change: impl FnOnce(&mut Setup),
) -> Result<Played, String> {
    let mut draw = Stream::new(seed, Purpose::Ranges, 3);
    let zones = [0, 0, 2, 3][draw.below(4) as usize];
    let mut setup = setup(seed, &mut draw);
    (setup.clients, setup.as_server) = (RECOVERY_CLIENT, seed % 2 == 1);
    if seed % 4 >= 2 {
        setup.nodes = [5, 5, 6, 7][draw.below(4) as usize];
    }
    change(&mut setup);
    let mut clients = Clients {
        readers: readers_for(&setup),
        tenants: Tenants::new(seed),
        ledger: Ledger::default(),
        backups: Backups::new(seed, BACKUP_CLIENT, LOAD),
        losses: Losses::new(seed),
        recoveries: Recoveries::new(seed, RECOVERY_CLIENT),
        strays: seed
            .is_multiple_of(3)
            .then(|| Stream::new(seed, Purpose::Ranges, 4)),
    };
    let mut cluster = Cluster::new(setup, zones)
        .with_more_ids()
        .with_hand_overs(&KEYS);
    cluster.act(Event::Load(LOAD))?;
    cluster.wait("no key is written", &|it| it.totals().written > 8)?;
    cluster.act(Event::add("p", "j", "n"))?;
    // Hand-overs have about half of the weight. Only they make ranges.
    let weighted = |(weight, kind): &(u32, Kind)| (weight * draw.below(3) as u32, *kind);
    let mut kinds: Vec<(u32, Kind)> = KINDS[1..].iter().map(weighted).collect();
    kinds.push((20, |dice| {
        dice.hand_over().map(Event::Change).into_iter().collect()
    }));
    rage(&mut cluster, &mut draw, &kinds, |it| clients.tick(it))?;
    let unhealed = cluster.clone();
    clients.finish(&mut cluster)?;
    let rescues = Rescues {
        backups: clients.backups.taken,
        backups_in_hand_overs: clients.backups.during_hand_overs,
        ..clients.recoveries.counts
    };
    let watched_in_main = cluster.in_world(0, |world| witness_of(world).watched());
    Ok(Played {
        left_down: unhealed.finish_with_majority()?,
        cluster,
        readers: clients.readers,
        rescues,
        revocations: clients.tenants.revocations,
        watched_in_main,
    })
}

/// The clients beside the cluster's own writers, and the judge of all writes.
struct Clients {
    readers: Readers,
    tenants: Tenants,
    ledger: Ledger,
    backups: Backups,
    losses: Losses,
    recoveries: Recoveries,
    strays: Option<Stream>,
}

impl Clients {
    fn tick(&mut self, cluster: &mut Cluster) -> Result<(), String> {
        self.readers.tick(cluster)?;
        self.follow(cluster)?;
        self.tenants.tick(cluster, &mut self.ledger)?;
        self.stray(cluster);
        self.backups.tick(cluster, &self.ledger)?;
        self.recoveries
            .look(cluster, &self.ledger, &self.backups.kept)?;
        self.losses.tick(cluster);
        Ok(())
    }

    /// Judges the last tick.
    fn follow(&mut self, cluster: &mut Cluster) -> Result<(), String> {
        for (group, items) in self.recoveries.take_replaced(cluster) {
            self.ledger.recover(cluster, group, items);
            self.readers.forget(cluster, group);
            self.tenants.give_up();
        }
        self.ledger.follow(cluster)?;
        self.recoveries.restore(cluster)
    }

    /// Now and then, puts a key into a range outside its bounds, or deletes it.
    fn stray(&mut self, cluster: &mut Cluster) -> Option<()> {
        let (draw, ranges) = (self.strays.as_mut()?, &cluster.map().ranges);
        let range = ranges.get(draw.below(ranges.len().max(1) as u64) as usize)?;
        let (group, replica) = (range.group, range.replicas[0].id);
        let (key, value) = (format!("{STRAY}{group}"), cluster.now().to_string());
        let op = match draw.below(64) {
            0 => Op::Put { key, value },
            1 | 2 => Op::Delete { key },
            _ => return None,
        };
        cluster.ask(group, STRAY_CLIENT, replica, op).then_some(())
    }

    fn finish(&mut self, cluster: &mut Cluster) -> Result<(), String> {
        // The ledger has to see each tick for as long as keys change their group.
        for _ in 0..60_000_000 / TICK {
            cluster.heal();
            self.readers.listen(cluster)?;
            self.follow(cluster)?;
            if cluster.is_at_rest() && self.recoveries.is_idle() {
                break;
            }
        }
        if let Some(state) = &cluster.map().hand_over {
            return Err(format!("{state:?} does not end: {:?}", cluster.view()));
        }
        self.readers.finish(cluster)?;
        on_ranges::finish(cluster)?;
        self.ledger.follow(cluster)
    }
}

impl Dice<'_> {
    /// A request that begins a hand-over, or is refused. During one, it is mostly an abort or nothing.
    fn hand_over(&mut self) -> Option<RangeChange> {
        let map = self.cluster.map();
        if map.hand_over.is_some() && self.draw.below(4) > 0 {
            return (self.draw.below(3) == 0).then_some(RangeChange::Abort {});
        }
        let at = self.draw.below(map.ranges.len().max(1) as u64) as usize;
        match (self.draw.below(8), map.ranges.get(at)) {
            (0, Some(range)) => Some(RangeChange::Remove {
                name: range.name.clone(),
            }),
            (1..=3, Some(range)) if map.ranges.len() > 1 => {
                let others = [at.wrapping_sub(1), at + 1].map(|at| map.ranges.get(at));
                let others: Vec<_> = others.into_iter().flatten().collect();
                let (name, into) = (range.name.clone(), self.one_of(&others)?.name.clone());
                Some(RangeChange::Merge { name, into })
            }
            _ => self.split(),
        }
    }

    /// Makes a new range at any border, out of the group that has the keys there.
    fn split(&mut self) -> Option<RangeChange> {
        let map = self.cluster.map();
        let free = NAMES.iter().find(|name| map.named(name).is_none());
        let at = self.draw.below(BORDERS.len() as u64 - 1) as usize;
        let (new, from) = (free?.to_string(), BORDERS[at].to_string());
        let mut ends = BORDERS[at + 1..].iter();
        let next = ends.position(|end| map.ranges.iter().any(|it| it.from == *end));
        let ends = &BORDERS[at + 1..next.map_or(BORDERS.len(), |next| at + next + 2)];
        let to = self.one_of(ends)?.to_string();
        let (name, to) = match map.range_of(from.as_bytes()) {
            Some(range) => (range.name.clone(), None),
            None if self.draw.below(2) == 0 => (MAIN.to_string(), Some(to)),
            None => {
                return Some(RangeChange::Add {
                    name: new,
                    from,
                    to,
                });
            }
        };
        let at = Some(from);
        Some(RangeChange::Split { name, at, to, new })
    }
}
