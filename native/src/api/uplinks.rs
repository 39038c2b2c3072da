//! The connections over which requests go to leaders. All groups that a node leads share those to it, and
//! so their batches.

use super::Server;
use super::etcd::proxy::Channel;
use crate::client::line::Line;
use crate::forwarding::Forwarder;
use crate::open_files::Shares;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

/// The connections to one node. Each is opened when it is first needed.
pub struct Uplink {
    /// For writes.
    pub forwarder: Forwarder,
    /// For other requests over HTTP.
    pub line: Line,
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
        let line = Line::new(self.client.clone(), Shares::now().forwards);
        let new = Uplink {
            forwarder: Forwarder::default(),
            line,
            channel: Channel::default(),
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
