//! What the writers have written, and which of it recoveries were allowed to lose.

use super::PARTS;
use crate::common::wait_for;
use raftwerk_wire::ranges::KeyRange;
use std::ops::RangeInclusive;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};

/// The keys of one writer. It writes 0, 1, 2 and so on to them in turn, each after the one before is done.
pub struct Chain {
    pub keys: Vec<String>,
    /// Whether it writes in sessions, or else under conditions.
    pub has_sessions: bool,
    /// The last value that is done.
    pub done: AtomicU64,
    /// For a key, by its index: values that a recovery may have lost.
    at_risk: Mutex<Vec<(usize, RangeInclusive<u64>)>>,
}

impl Chain {
    fn new(parts: &[&str], name: usize, has_sessions: bool) -> Chain {
        Chain {
            keys: Vec::from_iter(parts.iter().map(|part| format!("{part}/writer/{name}"))),
            has_sessions,
            done: AtomicU64::new(parts.len() as u64 - 1),
            at_risk: Mutex::default(),
        }
    }

    /// The index of the key that gets a value.
    pub fn index_of(&self, value: u64) -> usize {
        value as usize % self.keys.len()
    }

    /// Whether a key may hold `found` after all values up to `done` were written.
    pub fn may_hold(&self, index: usize, found: u64, done: u64) -> bool {
        let at_risk = self.at_risk.lock().unwrap();
        let is_at_risk = |value| {
            let mut risks = at_risk.iter();
            risks.any(|(key, values)| *key == index && values.contains(&value))
        };
        let mut later = (found + 1..=done).filter(|value| self.index_of(*value) == index);
        self.index_of(found) == index && found <= done && later.all(is_at_risk)
    }
}

pub struct Ledger {
    pub chains: Vec<Chain>,
}

impl Ledger {
    /// Four writers cross the ranges. Three stay in `main`, so that writes go on while a range is stopped.
    pub fn new() -> Ledger {
        let crossing = (0..4).map(|name| Chain::new(&PARTS, name, name % 2 == 0));
        let staying = (4..7).map(|name| Chain::new(&["main"], name, false));
        let chains = crossing.chain(staying).collect();
        Ledger { chains }
    }

    /// How far each writer is.
    pub fn done(&self) -> Vec<u64> {
        Vec::from_iter(self.chains.iter().map(|chain| chain.done.load(SeqCst)))
    }

    /// Lets a range that has stopped lose what was written after `safe`, with the writes in progress.
    pub fn put_at_risk(&self, range: &KeyRange, safe: &[u64]) {
        for (chain, safe) in self.chains.iter().zip(safe) {
            for (index, key) in chain.keys.iter().enumerate() {
                if range.keys().contains(key.as_bytes()) {
                    let values = safe + 1..=chain.done.load(SeqCst) + 1;
                    chain.at_risk.lock().unwrap().push((index, values));
                }
            }
        }
    }

    /// Waits until every writer has checked and written each of its keys again.
    pub async fn all_keys_are_written(&self) {
        for (chain, before) in self.chains.iter().zip(self.done()) {
            let has = async || chain.done.load(SeqCst) > before + chain.keys.len() as u64;
            wait_for(&format!("{:?} are written", chain.keys), has).await;
        }
    }
}

#[test]
fn only_values_at_risk_may_be_missing() {
    let chain = Chain::new(&["a", "b"], 0, false);
    assert!(chain.may_hold(0, 8, 9) && chain.may_hold(1, 9, 9));
    assert!(!chain.may_hold(0, 6, 9) && !chain.may_hold(0, 9, 9) && !chain.may_hold(0, 10, 9));
    chain.at_risk.lock().unwrap().push((0, 7..=9));
    assert!(chain.may_hold(0, 6, 9));
    assert!(!chain.may_hold(0, 4, 9) && !chain.may_hold(0, 6, 10) && !chain.may_hold(1, 7, 9));
}
