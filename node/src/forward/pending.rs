//! The callers that wait for replies on one connection to another node.

use std::collections::BTreeMap;

/// Requests share a connection, and their replies come in any order. So each has an id.
#[derive(Clone, Debug)]
pub struct Pending<C> {
    last_id: u64,
    callers: BTreeMap<u64, C>,
    #[cfg(feature = "sabotage")]
    fault: Option<crate::Fault>,
}

impl<C> Default for Pending<C> {
    fn default() -> Pending<C> {
        Pending {
            last_id: 0,
            callers: BTreeMap::new(),
            #[cfg(feature = "sabotage")]
            fault: None,
        }
    }
}

impl<C> Pending<C> {
    /// The same with a rule that it breaks.
    #[cfg(feature = "sabotage")]
    #[must_use]
    pub fn with_fault(self, fault: Option<crate::Fault>) -> Pending<C> {
        Pending { fault, ..self }
    }

    /// The request of this caller is about to be sent. Returns its id, which is never 0.
    pub fn sent(&mut self, caller: C) -> u64 {
        self.last_id += 1;
        self.callers.insert(self.last_id, caller);
        self.last_id
    }

    /// The caller of the reply with this id.
    pub fn replied(&mut self, id: u64) -> Option<C> {
        if broken!(self.fault, RepliesInOrder) {
            return self.callers.pop_first().map(|(_, caller)| caller);
        }
        self.callers.remove(&id)
    }

    /// Returns the requests that had no reply when the connection closed.
    pub fn ended(&mut self) -> impl Iterator<Item = C> + use<C> {
        std::mem::take(&mut self.callers).into_values()
    }
}
