//! The connections over which requests go to leaders. All groups that a node leads share those to it, and
//! so their batches.

use super::Server;
use super::forward::CONNECT;
use super::older_versions::SingleRequests;
use crate::client::Limits;
use crate::client::channel::{Channel, ChannelOptions};
use crate::client::line::Line;
use crate::forwarding::Forwarder;
use crate::open_files::Shares;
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

/// By node.
pub type Uplinks = Mutex<BTreeMap<u64, Arc<Uplink>>>;

impl Server {
    /// The connections to a node.
    pub(super) fn uplink(&self, node: u64) -> Arc<Uplink> {
        let mut all = self.uplinks.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = all.get(&node) {
            return Arc::clone(known);
        }
        all.retain(|other, _| self.url(*other).is_some());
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

    /// The address of any node.
    pub(super) fn address(&self, node: u64) -> Option<crate::peer_url::PeerUrl> {
        if node == self.id {
            Some(self.own_url.clone())
        } else {
            self.peers.url(node)
        }
    }
}
