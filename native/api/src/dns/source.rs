//! Connects the DNS server to the group `main`.

use super::{DnsSource, NodeUrls, Sockets, audit};
use crate::service::group::{GroupHandle, RequestContext};
use futures_util::{Stream, StreamExt};
use raftwerk_channels::leadership::wait_for_leader;
use raftwerk_kv::Store;
use raftwerk_node::access::Caller;
use raftwerk_wire::peer_url::PeerUrl;
use std::net::IpAddr;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// An ordinary election finds a leader within this time.
const ELECTION_TIME: Duration = Duration::from_secs(3);

/// The pause after a failed attempt to catch up with the leader.
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// Serves DNS if `--dns` is set. Never returns.
pub(crate) async fn serve(main: &Arc<GroupHandle>, sockets: impl Stream<Item = Sockets>) {
    let mut sockets = pin!(sockets.peekable());
    if sockets.as_mut().peek().await.is_none() {
        return std::future::pending().await;
    }
    let source = Arc::new(MainGroup {
        main: Arc::clone(main),
        may_be_outdated: AtomicBool::new(true),
    });
    tokio::join!(
        sockets.for_each_concurrent(None, |sockets| sockets.serve(Arc::clone(&source))),
        source.follow_leader(),
        audit::run(main)
    );
}

struct MainGroup {
    main: Arc<GroupHandle>,
    may_be_outdated: AtomicBool,
}

impl MainGroup {
    /// Maintains `may_be_outdated` until the event loop ends.
    async fn follow_leader(&self) {
        let mut updates = self.main.leader.clone();
        loop {
            wait_for_leader(&mut updates).await;
            // A node that returns knows its leader before it has the writes that it missed.
            if self.main.barrier(RequestContext::NODE).await.is_err() {
                sleep(RETRY_DELAY).await;
                continue;
            }
            self.may_be_outdated.store(false, Relaxed);
            while (updates.wait_for(|known| known.leader.is_none()).await).is_ok() {
                let elected = timeout(ELECTION_TIME, wait_for_leader(&mut updates));
                if elected.await.is_err() {
                    break;
                }
            }
            self.may_be_outdated.store(true, Relaxed);
        }
    }
}

impl DnsSource for MainGroup {
    async fn local_store(&self) -> Option<Store> {
        self.main.node.check_admitted(/* forwarded */ false).ok()?;
        self.main.try_stale_store().await
    }

    fn count_query(&self, client: IpAddr) {
        self.main
            .node
            .clients
            .count_request(&Caller::Anonymous, Some(client));
    }

    fn may_be_outdated(&self) -> bool {
        self.may_be_outdated.load(Relaxed)
    }

    async fn node_urls(&self) -> Option<Vec<NodeUrls>> {
        let members = self.main.status().await.ok()?.members;
        let settings = self.main.node.settings();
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
        self.main.leader.borrow().leader?;
        let seconds = self
            .main
            .lease_time(RequestContext::NODE, lease)
            .await
            .ok()?
            .seconds;
        // A lease that no longer exists has no time left.
        Some(seconds.unwrap_or(0))
    }
}
