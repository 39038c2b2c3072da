//! The HTTP/2 channels over which watches, backups and etcd calls are proxied, one per peer.

use crate::limits::PROXY_WINDOW_BYTES;
use parking_lot::Mutex;
use raftwerk_net::client::channel::{Channel, ChannelOptions};
use raftwerk_net::client::{Client, Limits};
use raftwerk_wire::ids::NodeId;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// The connections to all nodes.
pub struct ConnectionPool {
    client: Client,
    /// Each channel, with its timeout for connecting.
    by_node: Mutex<BTreeMap<NodeId, (Duration, Arc<Channel>)>>,
}

impl ConnectionPool {
    pub fn new(client: Client) -> ConnectionPool {
        ConnectionPool {
            client,
            by_node: Mutex::default(),
        }
    }

    /// The channel to `node`. Opening a new one also closes those to nodes that are no longer
    /// known. A channel is replaced if its timeout no longer suits the distance to the peer.
    pub fn channel(
        &self,
        node: NodeId,
        connect_timeout: Duration,
        is_known: impl Fn(NodeId) -> bool,
    ) -> Arc<Channel> {
        let mut channels = self.by_node.lock();
        if let Some((timeout, channel)) = channels.get(&node)
            && (*timeout / 2..=*timeout * 4 / 3).contains(&connect_timeout)
        {
            return Arc::clone(channel);
        }
        channels.retain(|other, _| is_known(*other));
        let options = ChannelOptions {
            limits: Limits {
                connect: connect_timeout,
                total: connect_timeout,
                ..Limits::default()
            },
            window_bytes: PROXY_WINDOW_BYTES,
            pings: true,
        };
        let opened = Arc::new(Channel::new(self.client.clone(), options));
        channels.insert(node, (connect_timeout, Arc::clone(&opened)));
        opened
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn channel_to_a_permanent_node_outlasts_those_to_removed_ones() {
        let pool = ConnectionPool::new(Client::default());
        let open = |node| {
            let is_known = |other: NodeId| [1, node].contains(&other.0);
            pool.channel(NodeId(node), Duration::from_secs(1), is_known)
        };
        let permanent = open(1);
        (2..200).for_each(|node| drop(open(node)));
        assert!(Arc::ptr_eq(&open(1), &permanent));
        assert_eq!(pool.by_node.lock().len(), 2);
    }
}
