//! The HTTP/2 channels over which watches, backups and etcd calls are proxied, one per peer.

use crate::limits::{CONNECT_TIMEOUT, PROXY_WINDOW_BYTES};
use raftwerk_net::client::channel::{Channel, ChannelOptions};
use raftwerk_net::client::{Client, Limits};
use raftwerk_wire::ids::NodeId;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

/// The connections to all nodes.
pub struct ConnectionPool {
    client: Client,
    by_node: Mutex<BTreeMap<NodeId, Arc<Channel>>>,
}

impl ConnectionPool {
    pub fn new(client: Client) -> ConnectionPool {
        ConnectionPool {
            client,
            by_node: Mutex::default(),
        }
    }

    /// The channel to `node`. Opening a new one also closes those to nodes that are no longer
    /// known.
    pub fn channel(&self, node: NodeId, is_known: impl Fn(NodeId) -> bool) -> Arc<Channel> {
        let mut channels = self.by_node.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(channel) = channels.get(&node) {
            return Arc::clone(channel);
        }
        channels.retain(|other, _| is_known(*other));
        let options = ChannelOptions {
            limits: Limits {
                connect: CONNECT_TIMEOUT,
                total: CONNECT_TIMEOUT,
                ..Limits::default()
            },
            window_bytes: PROXY_WINDOW_BYTES,
            pings: true,
        };
        let opened = Channel::new(self.client.clone(), options);
        Arc::clone(channels.entry(node).or_insert(Arc::new(opened)))
    }
}
