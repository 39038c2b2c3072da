//! A volatile write cache that acknowledges fsyncs before the data is durable. Raft does not
//! tolerate this (thesis 3.8, 10.2.1). The model exists to show that the checks detect it.

use crate::hardware::disk::Device;
use std::collections::VecDeque;
use std::hash::{Hash, Hasher};

/// Fsyncs that were acknowledged but are not durable. Empty for a correct device.
#[derive(Clone, Debug, Default)]
pub(crate) struct Cache {
    /// The number of acknowledged fsyncs that stay volatile.
    depth: usize,
    /// The device state before each volatile fsync, oldest first.
    durable_states: VecDeque<Device>,
}

impl Cache {
    /// Creates a cache that keeps the last `depth` fsyncs volatile.
    pub fn new(depth: u32) -> Cache {
        Cache {
            depth: depth as usize,
            durable_states: VecDeque::new(),
        }
    }

    /// Records the device state before an fsync is acknowledged.
    pub fn before_sync(&mut self, device: &Device) {
        if self.depth == 0 {
            return;
        }
        if self.durable_states.len() == self.depth {
            self.durable_states.pop_front();
        }
        self.durable_states.push_back(device.clone());
    }

    /// Simulates power loss. Returns the durable state if acknowledged writes were lost.
    pub fn on_power_loss(&mut self) -> Option<Device> {
        let oldest = self.durable_states.pop_front();
        self.durable_states.clear();
        oldest
    }

    /// Hashes all state that affects future events.
    pub fn hash(&self, hasher: &mut impl Hasher) {
        self.durable_states
            .iter()
            .for_each(|device| device.hash(hasher));
    }
}
