//! Clients of the whole store. Each write is routed by the map of one node, however old that is.

use super::Cluster;
use super::maps::MAP_KEY;
use crate::{Ending, Op};
use raftwerk_kv::Answer;
use raftwerk_wire::ranges::DNS_PREFIX;

/// Writes at once. Each has the client of its number in every group.
pub(super) const WRITERS: usize = 3;

/// The newest acknowledged write to a key in a group.
#[derive(Clone)]
pub struct Receipt {
    /// The key.
    pub key: String,
    /// The group.
    pub group: u32,
    /// The revision of the write in that group.
    pub revision: u64,
}

#[derive(Clone, Default)]
pub(super) struct Writers {
    /// In how many of a million ticks a random write begins.
    pub rate: u32,
    /// The group for which each client waits.
    pub waiting: [Option<u32>; WRITERS],
    pub receipts: Vec<Receipt>,
}

impl Cluster {
    /// The newest acknowledged write to a key.
    #[must_use]
    pub fn receipt(&self, key: &str) -> Option<&Receipt> {
        self.writers.receipts.iter().find(|one| one.key == key)
    }

    /// Takes the answers that have come, and perhaps begins a write.
    pub(super) fn write(&mut self) {
        for at in 0..WRITERS {
            self.end_write(at);
        }
        if self.luck.chance(self.writers.rate) {
            let node = self.luck.within(1, self.machines.len() as u64);
            let group = self.luck.below(self.groups.len() as u64) as u32;
            let number = self.luck.below(8);
            // Other keys of `main` would stand in the way of later ranges.
            let first = self
                .map()
                .group(group)
                .map_or(DNS_PREFIX, |range| &range.from);
            if self.machine(node).is_up() {
                self.begin_write(node, format!("{first}{number}"));
            }
        }
    }

    pub(super) fn begin_write(&mut self, node: u64, key: String) -> Option<()> {
        let at = self
            .writers
            .waiting
            .iter()
            .position(Option::is_none)
            .filter(|_| key != MAP_KEY)?;
        let route = self.route(node, &key);
        let (group, node) = (route.group, route.leader);
        let (client, value) = (at as u64 + 1, (self.now / 1_000).to_string());
        let op = Op::Put { key, value };
        let asked = self.ask(group, client, node, op);
        asked.then(|| self.writers.waiting[at] = Some(group))
    }

    fn end_write(&mut self, at: usize) -> Option<()> {
        let (client, group) = (at as u64 + 1, self.writers.waiting[at]?);
        let world = &self.groups[group as usize].world;
        self.writers.waiting[at].take_if(|_| world.is_idle(client))?;
        let last = world.last_operation(client)?;
        let Ending::Written(Answer::Put { revision, .. }) = last.ending else {
            return None;
        };
        let key = last.op.key().to_string();
        if group == 0 && self.maps.refused.contains(&revision) {
            self.totals.misrouted += 1;
            // The node that has refused it knows the range.
            return self.begin_write(last.node, key);
        }
        self.totals.written += 1;
        let receipts = &mut self.writers.receipts;
        match receipts
            .iter_mut()
            .find(|old| old.group == group && old.key == key)
        {
            Some(old) => old.revision = old.revision.max(revision),
            None => receipts.push(Receipt {
                key,
                group,
                revision,
            }),
        }
        Some(())
    }
}
