//! The connections over which requests go to leaders. All groups that a node leads share those to it, and
//! so their batches.

use super::group::CONNECT;
use super::older_versions::SingleRequests;
use raftwerk_net::client::channel::{Channel, ChannelOptions};
use raftwerk_net::client::line::Line;
use raftwerk_net::client::{Client, Limits};
use raftwerk_net::forwarding::Forwarder;
use raftwerk_net::open_files::Shares;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

/// Bytes of a call of the etcd API that the other node has sent, and the client has not read yet.
const CALL_WINDOW_BYTES: u32 = 64 << 10;

/// The connections to one node. Each is opened when it is first needed.
pub struct Uplink {
    /// For writes.
    pub forwarder: Forwarder,
    /// For other requests over HTTP.
    pub line: Line,
    /// Instead of that, if the node is too old for it.
    pub single: SingleRequests,
    /// For calls of the etcd API.
    pub channel: Channel,
}

/// The connections to all nodes.
pub struct Uplinks {
    client: Client,
    by_node: Mutex<BTreeMap<u64, Arc<Uplink>>>,
}

impl Uplinks {
    pub fn new(client: Client) -> Uplinks {
        Uplinks {
            client,
            by_node: Mutex::default(),
        }
    }

    /// Those to one node. Connections to nodes that are no longer known are closed when a new one is added.
    pub fn to(&self, node: u64, is_known: impl Fn(u64) -> bool) -> Arc<Uplink> {
        let mut all = self.by_node.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = all.get(&node) {
            return Arc::clone(known);
        }
        all.retain(|other, _| is_known(*other));
        let client = || self.client.clone();
        let options = ChannelOptions {
            limits: Limits {
                connect: CONNECT,
                total: CONNECT,
                ..Limits::default()
            },
            window_bytes: CALL_WINDOW_BYTES,
            pings: true,
        };
        let new = Uplink {
            forwarder: Forwarder::default(),
            line: Line::new(client()),
            single: SingleRequests::new(client(), Shares::now().forwards),
            channel: Channel::new(client(), options),
        };
        Arc::clone(all.entry(node).or_insert(Arc::new(new)))
    }
}
