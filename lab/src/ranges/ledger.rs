//! The one history of each key, in whichever groups it is made.
//!
//! Each world checks its writes against its own past, and believes what a hand-over brings or takes. So
//! this checks that a key arrives as it has left, that one group has it at a time, that its revisions rise,
//! that no write is executed in two groups, and that no key ends before its lease.

use raftwerk_kv::{KeyValue, Payload, Store};
use raftwerk_sim::ModelChange;
use raftwerk_sim::ranges::Cluster;
use std::collections::{BTreeMap, BTreeSet};

/// Keys with this prefix are put into a range by its name. No bounds contain them.
pub(super) const STRAY: &str = "~";

/// The end of a key's history.
#[derive(Default)]
struct History {
    item: Option<KeyValue>,
    /// The group that has the item in force; none while it travels.
    holder: Option<u32>,
    /// That of the last change, even if it was a deletion or a departure.
    revision: u64,
    values: BTreeSet<Payload>,
}

/// See the module.
#[derive(Default)]
pub(super) struct Ledger {
    keys: BTreeMap<Payload, History>,
    /// How many changes of each range were followed, and how many entries of `main`.
    followed: Vec<usize>,
    /// The time until which each lease was promised to last.
    pub promised: BTreeMap<i64, u64>,
    /// That of the map against which all keys were checked last.
    generation: u64,
}

impl Ledger {
    /// Judges what is new. No key may have changed in two groups since the last call.
    pub fn follow(&mut self, cluster: &Cluster) -> Result<(), String> {
        self.followed.resize(cluster.groups().len(), 0);
        for pair in cluster.main_stores()[self.followed[0]..].windows(2) {
            self.followed[0] += 1;
            changes(&pair[0], &pair[1]).try_for_each(|change| self.add(cluster, 0, change))?;
        }
        for group in cluster.groups().skip(1) {
            let world = cluster.world(group);
            while let Some(change) = world.model_change(self.followed[group as usize]) {
                self.followed[group as usize] += 1;
                self.add(cluster, group, change)?;
            }
        }
        let map = cluster.map();
        if map.hand_over.is_none() && map.generation > self.generation {
            self.generation = map.generation;
            self.check_holders(cluster)?;
        }
        Ok(())
    }

    fn add(&mut self, cluster: &Cluster, group: u32, change: ModelChange) -> Result<(), String> {
        let ModelChange {
            before,
            after,
            revision,
            is_handed,
            ..
        } = change;
        let item = after.or(before).expect("a change has one of the two");
        let history = self.keys.entry(item.key.clone()).or_default();
        let arrives = is_handed && before.is_none();
        let promised = self.promised.get(&item.lease).copied().unwrap_or(0);
        let wrong = if history.holder.is_some_and(|holder| holder != group) {
            "is in two groups"
        } else if history.item.as_ref() != if arrives { after } else { before } {
            "has lost its last write"
        } else if revision < history.revision + u64::from(!arrives) {
            "has a revision that falls"
        } else if is_handed {
            if !arrives && after.is_some() {
                "is changed by a hand-over"
            } else {
                ""
            }
        } else if !is_stray(&item.key) && cluster.map().group_of(&item.key) != group {
            "is hidden by the group that has it"
        } else if after.is_some() && !history.values.insert(item.value.clone()) {
            "gets one write twice"
        } else if after.is_none() && cluster.now() < promised {
            "ends before its lease"
        } else {
            ""
        };
        if !wrong.is_empty() {
            let (key, known) = (String::from_utf8_lossy(&item.key), &history.item);
            let (holder, since) = (history.holder, history.revision);
            return Err(format!(
                "{key} {wrong}: group {group} makes {change:?}; since revision {since} it was {known:?} in \
                 group {holder:?}"
            ));
        }
        (history.holder, history.revision) = (after.map(|_| group), revision);
        if !is_handed {
            history.item = after.cloned();
        }
        Ok(())
    }

    /// Between two hand-overs, each key is where its clients look for it.
    fn check_holders(&self, cluster: &Cluster) -> Result<(), String> {
        for (key, history) in self.keys.iter().filter(|(_, it)| it.item.is_some()) {
            let is_found = history.holder.is_some_and(|holder| match is_stray(key) {
                true => !cluster.map().is_retired(holder),
                false => holder == cluster.map().group_of(key),
            });
            if !is_found {
                let (key, holder) = (String::from_utf8_lossy(key), history.holder);
                return Err(format!(
                    "{key} is lost in a hand-over; its group is {holder:?}"
                ));
            }
        }
        Ok(())
    }
}

fn is_stray(key: &[u8]) -> bool {
    key.starts_with(STRAY.as_bytes())
}

/// What one entry has done to the store of `main`.
fn changes<'a>(old: &'a Store, new: &'a Store) -> impl Iterator<Item = ModelChange<'a>> {
    let items = [old, new].map(|store| store.range(b"", None, usize::MAX).items);
    let keys: BTreeSet<Payload> = items.into_iter().flatten().map(|item| item.key).collect();
    let all = keys.into_iter().map(|key| ModelChange {
        index: new.applied(),
        revision: new.revision(),
        is_handed: new.revision() != old.revision() + 1,
        before: old.get(&key),
        after: new.get(&key),
    });
    all.filter(|change| change.before != change.after)
}
