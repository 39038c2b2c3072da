//! The callers that wait for replies on one connection to another node.

use std::collections::BTreeMap;

/// Matches replies to callers by request ID, because requests share a connection and complete in
/// any order.
#[derive(Clone, Debug)]
pub struct Pending<C> {
    last_id: u64,
    callers: BTreeMap<u64, C>,
}

impl<C> Default for Pending<C> {
    fn default() -> Pending<C> {
        Pending {
            last_id: 0,
            callers: BTreeMap::new(),
        }
    }
}

impl<C> Pending<C> {
    /// Registers a request that is about to be sent. Returns its ID, which is never 0.
    pub fn register(&mut self, caller: C) -> u64 {
        self.last_id += 1;
        self.callers.insert(self.last_id, caller);
        self.last_id
    }

    /// Removes and returns the caller of a request.
    pub fn take(&mut self, id: u64) -> Option<C> {
        self.callers.remove(&id)
    }

    /// The callers that still wait for a reply.
    pub fn callers(&self) -> impl Iterator<Item = &C> {
        self.callers.values()
    }

    /// Returns the requests that had no reply when the connection closed.
    pub fn drain(&mut self) -> impl Iterator<Item = C> + use<C> {
        std::mem::take(&mut self.callers).into_values()
    }
}
