//! The connections over which requests go to leaders. All groups that a node leads share those to it, and
//! so their batches.

use super::forwarding::{Forwarder, Operation, Purpose};
use crate::limits::{CONNECT, PROXY_WINDOW_BYTES};
use raftwerk_net::client::channel::{Channel, ChannelOptions};
use raftwerk_net::client::{Client, Limits};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

/// The connections to one node. Each is opened when it is first needed.
pub struct Connections {
    /// For short requests with short answers, which must wait neither for long ones nor for slow clients.
    short: Forwarder,
    long_writes: Forwarder,
    /// For writes whose answer is a page of keys. They were executed, so they do not wait for memory.
    paged_writes: Forwarder,
    long_reads: Forwarder,
    /// For proxied watches, backups and etcd calls.
    pub proxy: Channel,
}

impl Connections {
    /// The connection for a forwarded request with this operation, or without a head. `is_long`: the
    /// request or its answer is known not to be small.
    pub fn forwarder(&self, operation: Option<&Operation>, is_long: bool) -> &Forwarder {
        use Operation::{
            Backup, Browse, Change, KeepAlive, Lease, LeaseToChange, LeasesAfter, Middle, Range,
            Transfer, Versions, Write,
        };
        match operation {
            None | Some(Write { .. }) if is_long => &self.long_writes,
            None
            | Some(
                Write { paged: false } | KeepAlive(_) | LeaseToChange(_) | Change(_) | Transfer(_),
            ) => &self.short,
            Some(Range { long: false, .. } | Operation::StaleLease(_)) => &self.short,
            // Not behind the writes that it holds back.
            Some(Backup(..)) => &self.long_reads,
            Some(Operation::Usage(_) | Operation::CompactionSteps(_)) => &self.long_reads,
            Some(Write { paged: true }) => &self.paged_writes,
            Some(
                Range { .. } | Lease(_) | LeasesAfter(_) | Browse(_) | Versions(_) | Middle(_),
            ) => &self.long_reads,
        }
    }

    /// A forwarded request got no reply in time, so the next ones get new connections.
    pub fn distrust(&self) {
        self.short.distrust();
        self.long_writes.distrust();
        self.paged_writes.distrust();
        self.long_reads.distrust();
    }
}

/// The connections to all nodes.
pub struct ConnectionPool {
    client: Client,
    by_node: Mutex<BTreeMap<u64, Arc<Connections>>>,
}

impl ConnectionPool {
    pub fn new(client: Client) -> ConnectionPool {
        ConnectionPool {
            client,
            by_node: Mutex::default(),
        }
    }

    /// Those to one node. Connections to nodes that are no longer known are closed when a new one is added.
    pub fn to(&self, node: u64, is_known: impl Fn(u64) -> bool) -> Arc<Connections> {
        let mut all = self.by_node.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = all.get(&node) {
            return Arc::clone(known);
        }
        all.retain(|other, _| is_known(*other));
        let options = ChannelOptions {
            limits: Limits {
                connect: CONNECT,
                total: CONNECT,
                ..Limits::default()
            },
            window_bytes: PROXY_WINDOW_BYTES,
            pings: true,
        };
        let new = Connections {
            short: Forwarder::default(),
            long_writes: Forwarder::default(),
            paged_writes: Forwarder::default(),
            long_reads: Forwarder::new(Purpose::LongAnswers),
            proxy: Channel::new(self.client.clone(), options),
        };
        Arc::clone(all.entry(node).or_insert(Arc::new(new)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_kv::{Keys, Range};

    #[tokio::test]
    async fn nothing_long_shares_the_connection_of_renewals() {
        let connections = ConnectionPool::new(Client::default()).to(2, |_| true);
        let renewals = connections.forwarder(Some(&Operation::KeepAlive(7)), false);
        let shares = |operation: Option<&Operation>, is_long| {
            std::ptr::eq(connections.forwarder(operation, is_long), renewals)
        };
        let read = |long| Operation::Range {
            path: None,
            range: Range::of(Keys::all()),
            long,
        };
        let write = |paged| Operation::Write { paged };
        for short in [None, Some(&write(false)), Some(&read(false))] {
            assert!(shares(short, false));
        }
        assert!(!shares(None, true) && !shares(Some(&write(false)), true));
        assert!(!shares(Some(&write(true)), false) && !shares(Some(&read(true)), false));
    }
}
