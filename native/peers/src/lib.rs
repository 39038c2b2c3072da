//! Connections between nodes: handshakes, address discovery, Raft messages and snapshot transfer.
//!
//! Sending never blocks: a full queue drops messages, as a network would. The node, not this crate,
//! decides which peers are admitted.
//!
//! Each node sends over its own outgoing WebSocket, which the peer accepts at `/v1/peer`. With two
//! connections per pair, simultaneous dials need no tie-break, and one-way faults affect only one
//! direction.
//!
//! Each send queue is bounded in messages and bytes. A full queue drops the oldest AppendEntries
//! first, because the leader sends a newer one anyway. Every dropped message is counted and
//! reported.
//!
//! A node learns a peer's address from its flags, from the request that adds the peer, or from the
//! peer's handshake, and the address may change. It dials every known peer that is a
//! member or has an incoming connection (`contacts`). Learned addresses are persisted (`records`).
//!
//! [`Peers`] consists of these components. Each has its own lock, and uses only those above it:
//!
//! | Module              | Purpose                                                  |
//! |---------------------|----------------------------------------------------------|
//! | `records`           | Peer metadata in the data directory                      |
//! | `tasks`             | The tasks that dial peers and write that metadata        |
//! | `roster`            | The current members, and all node IDs ever used          |
//! | `contacts`          | Which nodes are kept, and which are forgotten            |
//! | `cluster_flags`     | Flags that must match on all nodes                       |
//! | `groups`            | Routes messages to the groups on this node               |
//! | `link`              | The connection to one peer, with its address and `queue` |
//! | `links`             | All links: sending, and injected partitions              |
//! | `link_history`      | When each link went up and down                          |
//! | `level`             | The versions of peers, and which are too old             |
//! | `snapshot_transfer` | Sends snapshots, at lower priority than messages         |
//!
//! The remaining modules use those components:
//!
//! | Module           | Purpose                                                     |
//! |------------------|-------------------------------------------------------------|
//! | `dial`           | Outgoing connections: handshake, sending and backoff        |
//! | `writer`         | Fragments messages on a slow outgoing connection            |
//! | `accept`         | Incoming connections                                        |
//! | `keepalive`      | The ping interval, and the timeout for silent connections   |
//! | `proofs`         | Proves that a peer without TLS is a node                    |
//! | `key_sharing`    | Repeats that proof beside a link, to pass on keys and news  |
//! | `handshake`      | Validates a peer with `raftwerk_node::admission`            |
//! | `introduction`   | Claims the addresses of current and removed members         |
//! | `discovery`      | Asks other nodes for the addresses of unreachable members   |
//! | `seeds`          | Resolves the values of `--join`                             |
//! | `older_versions` | Reconstructs metadata that old data directories lack        |

pub mod accept;
mod cluster_flags;
mod connector;
mod contacts;
mod dial;
mod discovery;
pub mod groups;
mod handshake;
pub mod introduction;
mod keepalive;
mod key_sharing;
mod level;
pub mod limits;
mod link;
mod link_history;
mod links;
mod older_versions;
pub mod proofs;
mod queue;
pub mod records;
mod roster;
pub mod seeds;
mod snapshot_transfer;
mod tasks;
mod transit;
mod writer;

pub use cluster_flags::{Flags, flags};
pub use level::PeerLevels;
pub use link_history::LinkChange;
pub use links::{Links, TooManyPeers};
pub use roster::Roster;
pub use snapshot_transfer::SnapshotTransfers;

use groups::Groups;
use link::Link;
use raftwerk_channels::inbox::Inbox;
use raftwerk_channels::metrics::Metrics;
use raftwerk_node::admission::node_key::NodeKeys;
use raftwerk_node::admission::{KnownAddresses, Locations, NewerLog, PeerAddress};
use raftwerk_wire::client::health::HealthProblem;
use raftwerk_wire::ids::NodeId;

use parking_lot::Mutex;
use raftwerk_channels::observe::Observer;
use raftwerk_channels::settings::LocalSettings;
use raftwerk_core::Timing;
use raftwerk_disk::identity::Addresses;
use raftwerk_net::client::Client;
use raftwerk_wire::frame::PeerHello;
use raftwerk_wire::peer_url::PeerUrl;
use records::PeerRecords;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tasks::Tasks;
use tokio::sync::{Notify, watch};
use tokio::task::JoinHandle;
use tracing::{Span, debug};

/// A node's peers and its connections to them. Methods that span several components are defined
/// here.
pub struct Peers {
    /// Connects to other nodes, with the certificate of this one.
    pub client: Client,
    /// Persistent peer metadata, and this node's admission state.
    pub records: Arc<PeerRecords>,
    /// The current members, and all node IDs ever used.
    pub roster: Arc<Roster>,
    /// The groups and their replicas on this node.
    pub groups: Arc<Groups>,
    /// Sends to the peers.
    pub links: Arc<Links>,
    /// The last known feature level of each peer.
    pub levels: Arc<PeerLevels>,
    /// Sends snapshots.
    pub transfers: Arc<SnapshotTransfers>,
    /// Notified once the data directory has been marked as a copy. The node must then stop.
    pub copy_detected: Notify,
    /// What keeps this node from the cluster that its operator intended, for its status.
    pub problem: watch::Sender<Option<HealthProblem>>,
    /// The addresses that this node knows besides those of its links and of former members.
    other_addresses: Mutex<KnownAddresses>,
    settings: Arc<LocalSettings>,
    tasks: Arc<Tasks>,
    contacts: contacts::Contacts,
    flags: cluster_flags::ClusterFlags,
    acceptor: accept::Acceptor,
    proofs: proofs::Proofs,
    /// This node's handshake. Its `to` field is set for each peer.
    hello: PeerHello,
    timing: Timing,
    metrics: Arc<Metrics>,
    /// The node's log span, which connection tasks do not inherit.
    span: Span,
}

/// The arguments of [`Peers::new`].
pub struct PeersConfig {
    /// Connects to other nodes.
    pub client: Client,
    /// Provides the authentication state for handshakes.
    pub settings: Arc<LocalSettings>,
    /// This node's handshake.
    pub hello: PeerHello,
    /// The Raft timing, from which backoffs and timeouts are derived.
    pub timing: Timing,
    /// The address of each member.
    pub urls: BTreeMap<NodeId, PeerUrl>,
    /// Addresses that a previous run learned, for members that have moved.
    pub moved: BTreeMap<NodeId, PeerUrl>,
    /// This node's [`flags`] that must match on all nodes.
    pub flags: Flags,
    /// Persistent peer metadata.
    pub records: PeerRecords,
    /// When peers must prove themselves.
    pub proofs: proofs::ProofOptions,
    /// Receives the messages of peers.
    pub inbox: Arc<Inbox>,
    /// Receives reports about dropped messages.
    pub observer: Arc<Observer>,
    /// Counts messages.
    pub metrics: Arc<Metrics>,
}

impl Peers {
    /// The peer URL of any known node, including this one.
    #[must_use]
    pub fn address(&self, node: NodeId) -> Option<PeerUrl> {
        if node == self.hello.node {
            PeerUrl::parse(&self.hello.url).ok()
        } else {
            self.links.url(node)
        }
    }

    /// Builds the peer state without opening any connection. All parts log in the caller's span.
    #[must_use]
    pub fn new(config: PeersConfig) -> Peers {
        let me = config.hello.node;
        let flags = config.flags;
        let mut moved = config.moved;
        let settings = config.settings;
        let metrics = config.metrics;
        let records = Arc::new(config.records);
        let others = config.urls.into_iter().filter(|(id, _)| *id != me);
        let addresses = others.map(|(id, url)| (id, PeerAddress::new(url, moved.remove(&id))));
        let tasks = Arc::new(Tasks::new(records.clone()));
        let groups = Arc::new(Groups::new(config.inbox));
        let links = Links::new(addresses, groups.clone(), config.observer, metrics.clone());
        let links = Arc::new(links);
        let present = links.ids().filter(|id| !config.proofs.absent.contains(id));
        let keys = NodeKeys::new(
            &config.hello,
            records.keyring.clone(),
            present.collect(),
            config.proofs.seed.clone(),
        );
        let levels = PeerLevels::new(
            me,
            links.clone(),
            settings.clone(),
            records.clone(),
            tasks.clone(),
        );
        let transfers = SnapshotTransfers::new(
            me,
            links.clone(),
            groups.clone(),
            settings.clone(),
            tasks.clone(),
        );
        Peers {
            client: config.client,
            // Node IDs are never reused, so the roster starts from those that earlier runs have
            // seen.
            roster: Arc::new(Roster::new(
                me,
                records.used_ids(),
                settings.clone(),
                tasks.clone(),
            )),
            settings,
            records,
            groups,
            links,
            levels: Arc::new(levels),
            transfers: Arc::new(transfers),
            copy_detected: Notify::new(),
            problem: watch::Sender::default(),
            other_addresses: Mutex::default(),
            tasks,
            contacts: contacts::Contacts::default(),
            flags: cluster_flags::ClusterFlags { me, flags },
            acceptor: accept::Acceptor::default(),
            proofs: proofs::Proofs::new(keys, config.proofs),
            hello: config.hello,
            timing: config.timing,
            metrics,
            span: Span::current(),
        }
    }

    /// Starts dialing every peer on the current runtime, and starts address discovery. `join` lists
    /// additional nodes to ask for addresses.
    pub fn dial_all(self: &Arc<Self>, join: Vec<String>) {
        self.other_addresses.lock().seeds = join;
        let peers = Arc::clone(self);
        self.tasks.start(async move {
            let discovery = discovery::run(Arc::clone(&peers));
            tokio::join!(discovery, introduction::probe_former_members(&peers));
        });
        let links = self.links.all();
        if !links.is_empty() {
            self.persist_addresses();
        }
        for link in links {
            self.dial(link);
        }
    }

    /// Every address at which this node may find its cluster.
    #[must_use]
    pub fn known_addresses(&self) -> Vec<String> {
        let mut known = self.other_addresses.lock().clone();
        known
            .peers
            .extend(self.links.all().iter().map(|link| link.url().to_string()));
        known.former = self.former_urls();
        known.all(&self.hello.url)
    }

    /// The nodes that no bounded table may evict: see [`Admission::check_peer`]. Until the members
    /// are known, the links stand for them, because those come from the stored addresses.
    ///
    /// [`Admission::check_peer`]: raftwerk_node::admission::Admission::check_peer
    fn needed_nodes(&self) -> impl Fn(NodeId) -> bool + use<> {
        let mut nodes = self.roster.members().unwrap_or_default();
        nodes.extend(self.links.ids().chain([self.hello.node]));
        move |id| nodes.contains(&id)
    }

    /// Changes the known locations, and persists them in the background.
    fn update_locations(&self, change: impl FnOnce(&mut Locations)) {
        if self.records.update_locations(change) {
            self.tasks.save_in_background(PeerRecords::save_locations);
        }
    }

    fn dial(self: &Arc<Self>, link: Arc<Link>) {
        let peers = Arc::clone(self);
        let id = link.id;
        let dialer = async move { dial::keep_connected(&peers, &link).await };
        self.tasks.start_dialer(id, dialer);
    }

    /// Stops starting tasks and aborts snapshot transfers. Returns the running tasks, for the
    /// caller to abort.
    #[must_use]
    pub fn shut_down(&self) -> Vec<JoinHandle<()>> {
        self.transfers.abort_all();
        self.tasks.stop()
    }

    /// Waits for the writes to the data directory that began before [`Peers::shut_down`], and
    /// briefly for the peers to acknowledge the shutdown.
    pub async fn wait_for_saves(&self) {
        self.tasks.wait_for_saves().await;
        self.acceptor.wait_until_closed().await;
    }

    /// Adds a peer and starts dialing it. Does nothing if the peer is already known.
    pub fn add_peer(self: &Arc<Self>, id: NodeId, url: &PeerUrl) -> Result<(), TooManyPeers> {
        // Node IDs start at 1, so 0 never names a peer.
        if id == NodeId(0) || id == self.hello.node || self.links.find(id).is_some() {
            return Ok(());
        }
        self.dial(self.links.add(id, url)?);
        // Do not log or persist non-members, which may connect and disconnect indefinitely.
        if self.contacts.counts_as_member(id) {
            debug!(parent: &self.span, "the address of node {id} is {url}");
            self.persist_addresses();
        }
        Ok(())
    }

    /// The URLs of the members that were recently removed or have moved.
    #[must_use]
    pub fn former_urls(&self) -> Vec<String> {
        self.records
            .locations()
            .former_urls(introduction::unix_seconds())
    }

    /// The Raft timing of this node.
    #[must_use]
    pub fn timing(&self) -> &Timing {
        &self.timing
    }

    /// Whether this node reaches all its peers with TLS.
    fn requires_tls(&self) -> bool {
        self.hello.url.starts_with("https://")
    }

    /// Handles a peer's report that this node has lost its data, and persists all such reports.
    /// After the loss, this node's membership may lack the reporting peers, so every node now
    /// counts as a member.
    pub fn on_data_loss_reported(&self) {
        self.contacts.count_all_as_members();
        self.tasks
            .save_in_background(PeerRecords::save_data_loss_reports);
    }

    /// Persists what this node has decided about other clusters.
    pub fn on_verdicts_changed(&self) {
        self.tasks.save_in_background(PeerRecords::save_verdicts);
    }

    /// Persists the proof that this data directory is an old copy.
    pub fn on_newer_log(&self, newer: NewerLog) {
        self.update_locations(|locations| locations.on_newer_log(newer));
    }

    /// The new node that runs at a member's address, if any.
    #[must_use]
    pub fn replacement_of(&self, member: NodeId) -> Option<NodeId> {
        self.records.replacement_of(member, self.hello.node)
    }

    /// Whether this node runs where a peer last accepted it.
    #[must_use]
    pub fn is_at_original_address(&self) -> bool {
        self.records
            .locations()
            .is_original_address(&self.hello.url)
    }

    /// From now on, stays connected to only these nodes, and forgets all others.
    pub fn serve_only(self: &Arc<Self>, nodes: BTreeSet<NodeId>) {
        let forgotten: Vec<NodeId> = self.links.ids().filter(|id| !nodes.contains(id)).collect();
        let is_removed = nodes.is_empty();
        let have_members_changed = self.contacts.restrict_to(nodes);
        let dropped = self.drop_links(&forgotten);
        if is_removed {
            // The node needs these addresses to rejoin, so they also stay on disk.
            let urls = dropped.iter().map(|link| link.published_url().to_string());
            self.other_addresses.lock().peers = urls.collect();
            return;
        }
        for link in dropped {
            debug!(parent: &self.span, "forgetting node {}, which is not a member", link.id);
            let url = link.published_url().to_string();
            let admission = self.records.admission().clone();
            let needed = self.needed_nodes();
            self.update_locations(|locations| {
                let now = introduction::unix_seconds();
                locations.on_peer_dropped(&admission, link.id, url, now, needed);
            });
        }
        if have_members_changed {
            self.persist_addresses();
        }
    }

    /// Stops dialing these nodes, and forgets their links and feature levels. Returns the links.
    fn drop_links(&self, ids: &[NodeId]) -> Vec<Arc<Link>> {
        let removed = self.levels.remove_with_links(ids);
        for link in &removed {
            self.tasks.abort_dialer(link.id);
            if link.is_up() {
                self.links
                    .on_disconnected(link, "it is not a member", std::time::Instant::now());
            }
        }
        removed
    }

    /// Persists the addresses for the next start.
    fn persist_addresses(self: &Arc<Self>) {
        let peers = Arc::clone(self);
        self.tasks
            .save_in_background(move |records| records.save_addresses(|| peers.addresses()));
    }

    /// The peer addresses to persist. A non-member that is known only through its open connection
    /// is omitted, because nothing would remove it from the file once that connection closes.
    fn addresses(&self) -> Addresses {
        let links = self.links.all().into_iter();
        links
            .filter(|link| self.contacts.counts_as_member(link.id))
            .map(|link| (link.id, link.published_url().to_string()))
            .collect()
    }

    /// Returns whether a peer is connected, and the reason if it is not. For a connected peer, the
    /// message describes mismatched flags, if any.
    #[must_use]
    pub fn connection_state(&self, id: NodeId) -> (bool, Option<String>) {
        let Some(link) = self.links.find(id) else {
            let reason = "this node does not know its address";
            return (false, Some(reason.to_string()));
        };
        let up = link.is_up();
        let error = link.error.lock().clone();
        // A peer's feature level is recorded at its first handshake, and survives a restart. So a
        // known level means that the peer has connected before.
        let error = error.or_else(|| match (up, self.levels.of(id)) {
            (true, _) => link.flag_mismatch(),
            (false, Some(_)) => Some("not connected yet".to_string()),
            (false, None) => Some("never connected".to_string()),
        });
        (up, error)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// If every node counted as needed after a start, a full table would reject each new peer,
    /// including the leader from which this node has to learn the members.
    #[tokio::test]
    async fn links_stand_for_members_until_those_are_known() {
        let peers = &crate::snapshot_transfer::tests::harness().peers;
        let needed = || Vec::from_iter((1..=5).filter(|id| peers.needed_nodes()(NodeId(*id))));
        assert_eq!(needed(), [1, 2]);
        // Member 3 has no known address, and node 4 is joining.
        peers.roster.set_membership(raftwerk_core::Membership {
            id: raftwerk_core::LogId::new(1, 1),
            members: raftwerk_core::Members::of_voters(
                [1, 2, 3].map(|id| NodeId(id).main_replica()),
            ),
        });
        let url = PeerUrl::parse("http://127.0.0.1:1").unwrap();
        peers.add_peer(NodeId(4), &url).unwrap();
        assert_eq!(needed(), [1, 2, 3, 4]);
    }

    /// Nodes 1 (this node) and 2 are the members. The removed node 4 reconnects, and gets a link
    /// for its responses. Its address must not be among those that are written to disk.
    #[tokio::test]
    async fn address_of_removed_node_is_not_persisted() {
        let peers = &crate::snapshot_transfer::tests::harness().peers;
        let url = PeerUrl::parse("http://127.0.0.1:1").unwrap();
        peers.serve_only([1, 2].map(NodeId).into());
        peers.add_peer(NodeId(4), &url).unwrap();
        assert_eq!(peers.links.url(NodeId(4)), Some(url));
        assert_eq!(
            peers.addresses().into_keys().collect::<Vec<_>>(),
            [NodeId(2)]
        );
    }

    /// More nodes join and are removed than the table of links holds.
    #[tokio::test]
    async fn permanent_peer_keeps_its_link_through_any_turnover() {
        let peers = &crate::snapshot_transfer::tests::harness().peers;
        let permanent = peers.links.find(NodeId(2)).unwrap();
        // A socket that is bound but does not listen keeps other tests off its port.
        let socket = tokio::net::TcpSocket::new_v4().unwrap();
        socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let url = PeerUrl::parse(&format!("http://{}", socket.local_addr().unwrap())).unwrap();
        for visitor in 3..200 {
            peers.serve_only([1, 2, visitor].map(NodeId).into());
            peers.add_peer(NodeId(visitor), &url).unwrap();
        }
        let expected = [2, 199].map(NodeId);
        assert_eq!(Vec::from_iter(peers.links.ids()), expected);
        assert_eq!(Vec::from_iter(peers.addresses().into_keys()), expected);
        assert!(Arc::ptr_eq(
            &peers.links.find(NodeId(2)).unwrap(),
            &permanent
        ));
    }
}
