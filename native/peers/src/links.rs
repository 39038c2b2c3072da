//! The links to all peers. Sending never waits: a message is queued or dropped immediately. Links
//! can be cut to simulate a partition.

use crate::groups::Groups;
use crate::limits::PEER_CONNECT;
use crate::link::Link;
use crate::link_history::{LinkChange, LinkHistory};
use crate::queue::Outgoing;
use parking_lot::{Mutex, RwLock};
use raftwerk_channels::inbox::PriorityEvent;
use raftwerk_channels::metrics::Metrics;
use raftwerk_channels::observe::Observer;
use raftwerk_core::Message;
use raftwerk_node::admission::PeerAddress;
use raftwerk_wire::frame;
use raftwerk_wire::ids::{GroupId, NodeId};
use raftwerk_wire::observe::ReportKind;
use raftwerk_wire::peer_url::PeerUrl;
use raftwerk_wire::ranges::LeaderReport;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::time::{Duration, Instant};
use tracing::{Span, info};

/// The maximum number of known peers, including non-members.
const MAX_PEERS: usize = 64;

/// A peer cannot be added, because the limit is reached.
#[derive(Debug, thiserror::Error)]
#[error("the limit of {MAX_PEERS} peers is reached")]
pub struct TooManyPeers;

type ById = BTreeMap<NodeId, Arc<Link>>;

/// The outgoing connections of a node.
pub struct Links {
    by_id: RwLock<ById>,
    /// The peers whose links are cut by fault injection. Lock this before `by_id`.
    cuts: Mutex<BTreeSet<NodeId>>,
    /// Lock this last.
    history: Mutex<LinkHistory>,
    groups: Arc<Groups>,
    observer: Arc<Observer>,
    metrics: Arc<Metrics>,
    span: Span,
}

impl Links {
    pub(crate) fn new(
        addresses: impl Iterator<Item = (NodeId, PeerAddress)>,
        groups: Arc<Groups>,
        observer: Arc<Observer>,
        metrics: Arc<Metrics>,
    ) -> Links {
        let link = |(id, address)| (id, Arc::new(Link::new(id, address, Span::current())));
        Links {
            by_id: RwLock::new(addresses.map(link).collect()),
            cuts: Mutex::default(),
            history: Mutex::default(),
            groups,
            observer,
            metrics,
            span: Span::current(),
        }
    }

    /// Recounts the connected peers. Without the write lock, a thread could overwrite a newer count
    /// with its own older one.
    fn update_connected_gauge(&self) {
        let links = self.by_id.write();
        let connected = links.values().filter(|link| link.is_up());
        self.metrics.connected.set(connected.count() as u64);
    }

    pub(crate) fn find(&self, id: NodeId) -> Option<Arc<Link>> {
        self.by_id.read().get(&id).cloned()
    }

    pub(crate) fn all(&self) -> Vec<Arc<Link>> {
        self.by_id.read().values().cloned().collect()
    }

    pub(crate) fn connected(&self) -> impl Iterator<Item = Arc<Link>> {
        self.all().into_iter().filter(|link| link.is_up())
    }

    /// IDs of all peers.
    pub fn ids(&self) -> impl Iterator<Item = NodeId> {
        self.all().into_iter().map(|link| link.id)
    }

    /// URL of a peer.
    #[must_use]
    pub fn url(&self, id: NodeId) -> Option<PeerUrl> {
        self.find(id).map(|link| link.url())
    }

    /// The timeout for opening another connection to a peer. It allows for the round trips of TCP,
    /// TLS and a first exchange, as measured on the link.
    #[must_use]
    pub fn connect_timeout(&self, id: NodeId) -> Duration {
        PEER_CONNECT.max(4 * self.round_trip(id))
    }

    /// The latest round-trip time to a peer, or zero if it is not connected.
    #[must_use]
    pub fn round_trip(&self, id: NodeId) -> Duration {
        let link = self.find(id).filter(|link| link.is_up());
        link.map_or(Duration::ZERO, |link| link.round_trip.latest())
    }

    /// The longest round trip to each connected peer since the previous call.
    #[must_use]
    pub fn take_longest_round_trips(&self) -> Vec<(NodeId, Duration)> {
        let longest = |link: Arc<Link>| (link.id, link.round_trip.take_longest());
        self.connected().map(longest).collect()
    }

    /// Whether a peer may have left `url`. A forwarded request names neither its node nor its
    /// cluster, so whoever has that address now would execute it.
    #[must_use]
    pub fn may_have_left(&self, id: NodeId, url: &PeerUrl) -> bool {
        self.by_id
            .read()
            .get(&id)
            .is_some_and(|link| !link.is_at(url))
    }

    /// The URL to show for a peer. It keeps its host name while [`Self::url`] is an IP address.
    #[must_use]
    pub fn published_url(&self, id: NodeId) -> Option<PeerUrl> {
        self.find(id).map(|link| link.published_url())
    }

    /// Checks that the peer `id` already has a link, or that one more link can be added.
    pub fn check_capacity_for(&self, id: NodeId) -> Result<(), TooManyPeers> {
        check_capacity(&self.by_id.read(), id)
    }

    /// The link to a peer, which is added if there is none.
    pub(crate) fn add(&self, id: NodeId, url: &PeerUrl) -> Result<Arc<Link>, TooManyPeers> {
        let mut links = self.by_id.write();
        check_capacity(&links, id)?;
        let new = Link::new(id, PeerAddress::new(url.clone(), None), self.span.clone());
        Ok(Arc::clone(links.entry(id).or_insert(Arc::new(new))))
    }

    /// Removes the links to these nodes, and returns them.
    pub(crate) fn remove(&self, ids: &[NodeId]) -> Vec<Arc<Link>> {
        let mut links = self.by_id.write();
        for id in ids {
            self.history.lock().record(id.0, Instant::now(), None);
        }
        ids.iter().filter_map(|id| links.remove(id)).collect()
    }

    /// Sends a message, best effort: it is queued or dropped at once.
    pub fn send(&self, group: GroupId, serial: u64, message: Message) {
        let to = self.groups.node_of(group, message.to);
        let outgoing = Outgoing::new(group, serial, message);
        let Some(link) = self.find(to) else {
            return self.dropped(&outgoing, "the recipient's address is unknown");
        };
        if self.is_cut(to) {
            return self.dropped(&outgoing, "cut");
        }
        if !link.is_up() {
            return self.dropped(&outgoing, "not connected");
        }
        self.metrics.sent.count(&outgoing.message.body);
        let evicted = link.queue().push(outgoing);
        link.wake_sender.notify_one();
        for outgoing in evicted {
            self.dropped(&outgoing, "the send queue is full");
        }
    }

    /// Queues a low-priority frame for a peer. It is dropped if the peer is not connected.
    pub fn send_bulk(&self, to: NodeId, frame: Vec<u8>) {
        let Some(link) = self.find(to) else { return };
        if !self.is_cut(to) && link.is_up() {
            link.push_bulk(frame);
            link.wake_sender.notify_one();
        }
    }

    /// Broadcasts the reports of the ranges that this node leads, replacing any that are still
    /// queued.
    pub fn send_reports(&self, reports: &[LeaderReport]) {
        let frame = frame::encode_leaders(reports);
        for link in self.all().iter().filter(|link| !self.is_cut(link.id)) {
            link.queue().leader_reports = Some(frame.clone());
            link.wake_sender.notify_one();
        }
    }

    /// Counts and reports a message that is not sent.
    pub(crate) fn dropped(&self, outgoing: &Outgoing, reason: &str) {
        self.metrics.dropped.count(&outgoing.message.body);
        // Only messages of `main` are reported to observers.
        if outgoing.group != raftwerk_disk::wal::MAIN {
            return;
        }
        let serial = outgoing.serial;
        let to = outgoing.message.to.0;
        let reason = reason.to_string();
        self.observer
            .push_now(ReportKind::Dropped { serial, to, reason });
    }

    /// The recent changes of all links. Each link's changes are in order.
    #[must_use]
    pub fn changes(&self) -> Vec<LinkChange> {
        self.history.lock().changes()
    }

    fn record_state(&self, link: &Link, since: Instant) {
        let cuts = self.cuts.lock();
        let is_up = link.is_up() && !cuts.contains(&link.id);
        self.history.lock().record(link.id.0, since, Some(is_up));
    }

    pub(crate) fn on_attempt_failed(&self, link: &Link, first_attempt: Instant) {
        self.history
            .lock()
            .record_failed_attempt(link.id.0, first_attempt, Instant::now());
    }

    pub(crate) fn on_connected(&self, link: &Link) {
        link.mark_connected();
        self.record_state(link, Instant::now());
        self.update_connected_gauge();
        info!(parent: &self.span, "connected to node {} at {}", link.id, link.url());
        self.groups
            .report_peer(link.id, |peer| PriorityEvent::Link { peer, up: true });
    }

    pub(crate) fn on_disconnected(&self, link: &Link, reason: &str, failed_at: Instant) {
        link.up.store(false, SeqCst);
        *link.verified.lock() = None;
        self.history
            .lock()
            .record_disconnect(link.id.0, failed_at, reason);
        self.update_connected_gauge();
        info!(parent: &self.span, "connection to node {} ended: {reason}", link.id);
        *link.error.lock() = Some(reason.to_string());
        for outgoing in link.queue().clear() {
            self.dropped(&outgoing, "the connection ended");
        }
        self.groups
            .report_peer(link.id, |peer| PriorityEvent::Link { peer, up: false });
    }

    /// Hints to every group that a peer has stopped, so that the groups it led fail over early.
    pub(crate) fn report_stopped(&self, link: &Link) {
        // If the peer's flags differ, it may use a leader lease although this node does not. Should
        // the peer still be running, an early election would make its lease reads stale.
        if !link.has_other_raft_flags.load(SeqCst) {
            self.groups.report_peer(link.id, PriorityEvent::PeerStopped);
        }
    }

    /// Changes the set of cut peers. To simulate a partition, this node drops all messages to them.
    pub fn cut(&self, change: impl FnOnce(&mut BTreeSet<NodeId>)) {
        let to: Vec<u64> = {
            let mut cuts = self.cuts.lock();
            change(&mut cuts);
            cuts.retain(|peer| self.find(*peer).is_some());
            cuts.iter().map(|node| node.0).collect()
        };
        for link in self.all() {
            self.record_state(&link, Instant::now());
        }
        for link in to.iter().filter_map(|peer| self.find(NodeId(*peer))) {
            let waiting = link.queue().clear();
            link.bulk().clear();
            for outgoing in waiting {
                self.dropped(&outgoing, "cut");
            }
        }
        info!(parent: &self.span, "chaos: dropping messages to {to:?}");
        // Report the change both to the event recording and to live observers.
        self.observer.record(ReportKind::Cuts { to: to.clone() });
        self.observer.push_now(ReportKind::Cuts { to });
    }

    /// The peers to which this node sends nothing.
    #[must_use]
    pub fn cuts(&self) -> Vec<NodeId> {
        self.cuts.lock().iter().copied().collect()
    }

    fn is_cut(&self, to: NodeId) -> bool {
        self.cuts.lock().contains(&to)
    }
}

fn check_capacity(links: &ById, id: NodeId) -> Result<(), TooManyPeers> {
    if links.contains_key(&id) || links.len() < MAX_PEERS {
        return Ok(());
    }
    Err(TooManyPeers)
}

#[cfg(test)]
mod tests {
    use raftwerk_wire::ids::NodeId;
    use std::sync::Barrier;

    #[tokio::test]
    async fn connected_gauge_counts_simultaneous_connections() {
        let harness = crate::snapshot_transfer::tests::harness();
        let links = &harness.peers.links;
        let url = links.url(NodeId(2)).unwrap();
        // With many links and threads, a thread is likely to be preempted while it counts.
        let added = Vec::from_iter((10..60).map(|id| links.add(NodeId(id), &url).unwrap()));
        let reconnecting = &added[..8];
        let barrier = Barrier::new(reconnecting.len());
        let gauges_seen_by = |link| {
            let reconnect = |_| {
                links.on_disconnected(link, "closed", std::time::Instant::now());
                barrier.wait();
                links.on_connected(link);
                barrier.wait();
                let gauge = links.metrics.connected.get();
                barrier.wait();
                gauge
            };
            std::collections::BTreeSet::from_iter((0..3_000).map(reconnect))
        };
        std::thread::scope(|scope| {
            for link in &reconnecting[1..] {
                scope.spawn(|| gauges_seen_by(link));
            }
            // Node 2 is connected too.
            assert_eq!(gauges_seen_by(&reconnecting[0]), [9].into());
        });
    }

    #[tokio::test]
    async fn peer_with_different_raft_flags_is_not_reported_as_stopped() {
        let harness = crate::snapshot_transfer::tests::harness();
        let link = harness.peers.links.find(NodeId(2)).unwrap();
        let flags = |flags: [&str; 2]| crate::cluster_flags::ClusterFlags {
            me: NodeId(1),
            flags: flags.map(String::from),
        };
        for (theirs, expected_events) in [(["a", "b"], 1), (["a", "c"], 1), (["c", "b"], 0)] {
            let mut headers = axum::http::HeaderMap::new();
            flags(theirs).add_to(&mut headers);
            flags(["a", "b"]).compare(&headers, &link);
            harness.peers.links.report_stopped(&link);
            assert_eq!(harness.inbox.take().events.len(), expected_events);
        }
    }
}
