//! When each outgoing link went up and down, so that the console can date a fault afterwards.

use std::collections::{BTreeMap, VecDeque};
use std::time::Instant;

/// The number of changes kept per peer.
const MAX_CHANGES: usize = 32;
/// The number of peers, including removed ones, whose changes are kept.
const MAX_PEERS: usize = 128;

/// A change of the link to a peer.
#[derive(Clone, Copy, Debug)]
pub struct LinkChange {
    /// The peer's ID.
    pub peer: u64,
    /// When the link changed.
    pub at: Instant,
    /// Whether it works from then on. `None` if the peer was removed.
    pub is_up: Option<bool>,
}

/// Each link's changes, from its first connection on.
#[derive(Default)]
pub(crate) struct LinkHistory(BTreeMap<u64, VecDeque<LinkChange>>);

impl LinkHistory {
    /// Records a link's state, unless it is unchanged.
    pub fn record(&mut self, peer: u64, at: Instant, is_up: Option<bool>) {
        let last = self.0.get(&peer).and_then(VecDeque::back).copied();
        let was_up = last.and_then(|last| last.is_up);
        // A peer that has never connected may still be starting.
        if was_up == is_up || was_up.is_none() && is_up == Some(false) {
            return;
        }
        let at = last.map_or(at, |last| at.max(last.at));
        let changes = self.0.entry(peer).or_default();
        changes.push_back(LinkChange { peer, at, is_up });
        if changes.len() > MAX_CHANGES {
            changes.pop_front();
        }
        if self.0.len() > MAX_PEERS {
            self.0
                .retain(|_, changes| changes.back().is_some_and(|last| last.is_up.is_some()));
        }
    }

    pub fn changes(&self) -> Vec<LinkChange> {
        self.0.values().flatten().copied().collect()
    }
}
