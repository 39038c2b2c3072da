//! Connects the DNS server to the group `main`.

use super::{DnsSource, NodeUrls, Sockets, audit};
use crate::service::group::{GroupHandle, RequestContext};
use raftwerk_kv::Store;
use raftwerk_wire::peer_url::PeerUrl;
use std::sync::Arc;

/// Serves DNS if `--dns` is set. Never returns.
pub(crate) async fn serve(main: &Arc<GroupHandle>, sockets: Option<Sockets>) {
    match sockets {
        Some(sockets) => _ = tokio::join!(sockets.serve(Arc::clone(main)), audit::run(main)),
        None => std::future::pending().await,
    }
}

impl DnsSource for GroupHandle {
    async fn local_store(&self) -> Option<Store> {
        self.node.check_admitted(/* forwarded */ false).ok()?;
        self.try_stale_store().await
    }

    async fn node_urls(&self) -> Option<Vec<NodeUrls>> {
        let members = self.status().await.ok()?.members;
        let settings = self.node.settings();
        let nodes = members.iter().filter_map(|member| {
            let id = member.id;
            let peer = PeerUrl::parse(&member.url).ok()?;
            // Clients use the member's first published client URL, or else its peer URL.
            let listed = settings
                .members
                .get(&id)
                .and_then(|listed| listed.client_urls.first());
            let client = PeerUrl::parse(listed.unwrap_or(&member.url)).unwrap_or(peer.clone());
            Some(NodeUrls { id, peer, client })
        });
        Some(nodes.collect())
    }

    async fn seconds_left(&self, lease: i64) -> Option<u64> {
        // Only the leader tracks TTLs, so give up at once if there is none.
        self.leader.borrow().leader?;
        let seconds = self
            .lease_time(RequestContext::NODE, lease)
            .await
            .ok()?
            .seconds;
        // A lease that no longer exists has no time left.
        Some(seconds.unwrap_or(0))
    }
}
