//! Backups of the whole cluster, by the rounds of the server, and their judge.
//!
//! A backup must have each key once, and all of them as the ledger had them at one moment between its begin
//! and its end.

use super::ledger::{Ledger, all_items};
use raftwerk_core::{Span, Time};
use raftwerk_kv::{KeyValue, Payload, Store};
use raftwerk_node::backup::{Next, Rounds};
use raftwerk_sim::ranges::{Cluster, Event};
use raftwerk_sim::{Ending, Op, Purpose, Stream};
use raftwerk_wire::client::ReadMode;
use raftwerk_wire::ranges::RangeMap;
use std::collections::BTreeMap;

/// A backup begins in one of so many ticks.
const RARITY: u64 = 60;
/// The longest hold of writes, and the time for all rounds; microseconds.
const HOLD: u64 = 200_000;
const LIMIT: u64 = 1_500_000;
/// So many backups are kept for recoveries.
const KEPT: usize = 4;

/// A backup that is complete.
pub(super) struct Backup {
    /// The map by which it was taken.
    pub map: RangeMap,
    /// By group, `main` first.
    pub stores: Vec<(u32, Store)>,
}

/// The client that takes one backup after the other.
pub(super) struct Backups {
    /// How many were complete, and how many of those were taken during a hand-over.
    pub taken: u64,
    pub during_hand_overs: u64,
    /// The newest ones, oldest first.
    pub kept: Vec<Backup>,
    client: u64,
    /// The load of the cluster while no writes are held back.
    load: u32,
    running: Option<Running>,
    draw: Stream,
}

struct Running {
    /// The node that takes it.
    node: u64,
    map: RangeMap,
    rounds: Rounds,
    next: Next,
    /// When that step begins, and when the backup is given up.
    due: u64,
    until: u64,
    held_until: u64,
    /// The reads of this round. A confirmation is a round that reads only `main`.
    reads: Vec<Read>,
    copies: Vec<(u32, Store)>,
    /// The keys of the ledger at each tick that has changed them, and its version at the last.
    moments: Vec<BTreeMap<Payload, KeyValue>>,
    version: Option<u64>,
}

struct Read {
    group: u32,
    is_sent: bool,
    copy: Option<Store>,
}

impl Backups {
    pub fn new(seed: u64, client: u64, load: u32) -> Backups {
        Backups {
            taken: 0,
            during_hand_overs: 0,
            kept: Vec::new(),
            client,
            load,
            running: None,
            draw: Stream::new(seed, Purpose::Ranges, 6),
        }
    }

    /// To be called after each tick, once the ledger has followed it.
    pub fn tick(&mut self, cluster: &mut Cluster, ledger: &Ledger) -> Result<(), String> {
        let Some(mut running) = self.running.take().or_else(|| self.begin(cluster)) else {
            return Ok(());
        };
        if running.version.replace(ledger.version) != Some(ledger.version) {
            running.moments.push(ledger.items());
        }
        let fits = running.advance(cluster, self.client);
        let is_holding = fits.is_none() && cluster.now() < running.held_until;
        cluster.act(Event::Load(if is_holding { 0 } else { self.load }))?;
        match fits {
            None => self.running = Some(running),
            Some(false) => {}
            Some(true) => self.complete(running)?,
        }
        Ok(())
    }

    fn begin(&mut self, cluster: &Cluster) -> Option<Running> {
        if self.draw.below(RARITY) > 0 {
            return None;
        }
        let at = self.draw.below(cluster.nodes().count() as u64) as usize;
        let ((node, _), now) = (cluster.nodes().nth(at)?, cluster.now());
        let map = cluster.view_of(node).map.clone();
        let rounds = Rounds::new(map.clone(), Span(HOLD), Time(now + LIMIT));
        let mut running = Running {
            node,
            map,
            rounds,
            next: Next::FIRST,
            due: now,
            until: now + 2 * LIMIT,
            held_until: 0,
            reads: Vec::new(),
            copies: Vec::new(),
            moments: Vec::new(),
            version: None,
        };
        running.plan(now, Next::FIRST);
        Some(running)
    }

    fn complete(&mut self, running: Running) -> Result<(), String> {
        let (map, mut stores) = (running.map, running.copies);
        for (group, store) in &mut stores {
            store.forget_hand_overs(|_| running.rounds.keeps_staged(*group));
        }
        judge(&stores, &running.moments)?;
        self.taken += 1;
        self.during_hand_overs += u64::from(map.hand_over.is_some());
        if self.kept.len() == KEPT {
            self.kept.remove(0);
        }
        self.kept.push(Backup { map, stores });
        Ok(())
    }
}

impl Running {
    /// At the end, returns whether the copies are a backup.
    fn advance(&mut self, cluster: &mut Cluster, client: u64) -> Option<bool> {
        let now = cluster.now();
        if self.next == Next::NoMoment || now > self.until {
            return Some(false);
        }
        if now < self.due {
            return None;
        }
        if let Next::Round {
            hold: hold @ true, ..
        } = &mut self.next
        {
            (*hold, self.held_until) = (false, now + HOLD);
        }
        for read in &mut self.reads {
            read.advance(cluster, self.node, client);
        }
        if self.reads.iter().any(|read| read.copy.is_none()) {
            return None;
        }
        let copies = self.reads.drain(..);
        let copies: Vec<_> = copies.filter_map(|it| Some((it.group, it.copy?))).collect();
        if self.next == Next::Confirm {
            let confirmed = cluster.map_at(cluster.world(0).read_at(client));
            return Some(self.rounds.fits(confirmed));
        }
        let revisions = copies.iter().map(|(_, store)| store.revision()).collect();
        let next = self.rounds.after_round(Time(now), revisions);
        self.copies = copies;
        self.plan(now, next);
        self.advance(cluster, client)
    }

    fn plan(&mut self, now: u64, next: Next) {
        let mut groups = vec![0];
        if let Next::Round { pause, .. } = next {
            groups.extend(self.map.ranges.iter().map(|range| range.group));
            self.due = now + pause.0;
        } else {
            self.held_until = 0;
        }
        let read = |group| Read {
            group,
            is_sent: false,
            copy: None,
        };
        (self.next, self.reads) = (next, groups.into_iter().map(read).collect());
    }
}

impl Read {
    /// Asks until a leader has answered.
    fn advance(&mut self, cluster: &mut Cluster, node: u64, client: u64) {
        if self.copy.is_some() || !cluster.world(self.group).is_idle(client) {
            return;
        }
        if self.is_sent {
            self.copy = self.answer(cluster, client);
        }
        if self.copy.is_none() {
            let leader = cluster.world(self.group).newest_leader().unwrap_or(1);
            let (mode, replica) = if Rounds::read_path().is_none() {
                (ReadMode::Stale, node)
            } else {
                (ReadMode::Leader, leader)
            };
            let key = "#backup".to_string();
            self.is_sent = cluster.ask(self.group, client, replica, Op::Get { key, mode });
        }
    }

    /// The store of the replica that has answered. It may have gone on since, but every state that it has had
    /// meanwhile is the result of a linearizable read, too.
    fn answer(&self, cluster: &Cluster, client: u64) -> Option<Store> {
        let world = cluster.world(self.group);
        let (last, index) = (world.last_operation(client)?, world.read_at(client));
        let Ending::Read { .. } = last.ending else {
            return None;
        };
        let has_restarted = world.raft(last.node)?.view().applied().0 < index;
        let store = world.store(last.node)?;
        (!has_restarted && !store.is_importing()).then(|| store.clone())
    }
}

fn judge(stores: &[(u32, Store)], moments: &[BTreeMap<Payload, KeyValue>]) -> Result<(), String> {
    let mut saved = BTreeMap::new();
    for item in stores.iter().flat_map(|(_, store)| all_items(store)) {
        if let Some(other) = saved.insert(item.key.clone(), item) {
            return Err(format!("a backup has a key twice: {other:?}"));
        }
    }
    if moments.contains(&saved) {
        return Ok(());
    }
    // The first moment from which on all keys have been as saved, and the last one before any has changed.
    let (mut later, mut earlier) = ((0, None), (moments.len(), None));
    for key in moments.iter().chain([&saved]).flat_map(BTreeMap::keys) {
        let is_as_saved = |moment: &BTreeMap<_, _>| moment.get(key) == saved.get(key);
        let first = moments.iter().position(is_as_saved);
        let Some((first, last)) = first.zip(moments.iter().rposition(is_as_saved)) else {
            return Err(match saved.get(key) {
                Some(item) => format!("a backup has a value of another time: {item:?}"),
                None => format!("a backup lacks a key: {:?}", moments[0].get(key)),
            });
        };
        let name = Some(String::from_utf8_lossy(key));
        (later, earlier) = (later.max((first, name.clone())), earlier.min((last, name)));
    }
    Err(match (later, earlier) {
        ((first, Some(later)), (last, Some(earlier))) if first > last + 1 => {
            format!(
                "a backup has a later write, to {later}, and lacks an earlier one, to {earlier}"
            )
        }
        _ => format!("a backup is of no moment: {saved:?}"),
    })
}
