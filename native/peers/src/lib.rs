//! Connections between nodes: handshakes, address discovery, Raft messages and snapshot transfer.
//!
//! Sending never blocks: a full queue drops messages, as a network would. The node, not this crate,
//! decides which peers are admitted.
//!
//! Each node sends over its own outgoing WebSocket, which the peer accepts at `/v1/peer`.
//!
//! There are two connections per pair instead of a shared one: no tie has to be broken when both
//! dial at once, and a dead direction says nothing about the other (one-way and non-transitive
//! faults are real). Guarantees: sending never waits; each queue is bounded in messages and bytes;
//! a full queue drops the oldest append first, because the leader makes a newer one anyway (trap
//! C8); each dropped message is counted and reported.
//!
//! A node learns the address of a peer from its flags, from the request that adds the peer, or from
//! the peer's greeting, and it may change (`address`). It dials each peer that it has met, as long as
//! that is a member or is connected itself (`contacts`). Learned addresses are kept in the data
//! directory (`records`).
//!
//! [`Peers`] is composed of parts. Each has its own state and lock, and uses only parts above it:
//!
//! | file            | is                                                        |
//! |-----------------|-----------------------------------------------------------|
//! | `records`       | what the data directory records about the other nodes     |
//! | `tasks`         | the tasks that dial, and that write those records         |
//! | `roster`        | the members, and the ids that were ever used              |
//! | `contacts`      | which nodes are remembered, and which are forgotten       |
//! | `cluster_flags` | flags that must be the same at all nodes                  |
//! | `groups`        | the groups that share the connections, and their replicas |
//! | `link`          | the connection to one peer, with `address` and `queue`    |
//! | `links`         | all of these: sending, and links that are cut on purpose  |
//! | `level`         | the feature levels of peers, and that of the log          |
//! | `bulk`          | snapshots, which are sent behind the messages             |
//!
//! The other files work with these parts:
//!
//! | file             | is                                                        |
//! |------------------|-----------------------------------------------------------|
//! | `dial`           | the outgoing connection: handshake, sending, back-off     |
//! | `accept`         | the incoming connections                                  |
//! | `greet`          | the handshake, by the rules of `raftwerk_node::admission` |
//! | `seek`           | asks other nodes for members that cannot be reached       |
//! | `seeds`          | the nodes that `--join` names, also through DNS           |
//! | `older_versions` | records that old data directories lack                    |

pub mod accept;
mod address;
mod cluster_flags;
mod contacts;
mod dial;
mod discovery;
pub mod groups;
mod handshake;
mod level;
pub mod limits;
mod link;
mod links;
mod older_versions;
mod queue;
pub mod records;
mod roster;
pub mod seeds;
mod snapshot_transfer;
mod tasks;

pub use cluster_flags::flags;
pub use level::PeerLevels;
pub use links::Links;
pub use roster::Roster;
pub use snapshot_transfer::Streams;

use address::PeerAddress;
use groups::Groups;
use link::Link;
use raftwerk_channels::inbox::Inbox;
use raftwerk_channels::metrics::Metrics;

use raftwerk_channels::observe::Observer;
use raftwerk_channels::settings::LocalSettings;
use raftwerk_core::{Members, NodeId, Timing};
use raftwerk_disk::identity::Addresses;
use raftwerk_net::client::Client;
use raftwerk_wire::frame::PeerHello;
use raftwerk_wire::peer_url::PeerUrl;
use records::PeerDisks;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tasks::Tasks;
use tokio::task::JoinHandle;
use tracing::{Span, info};

/// The peers of a node and its connections to them. Its methods are those that need several parts.
pub struct Peers {
    /// Connects to other nodes, with the certificate of this one.
    pub client: Client,
    /// What is on record, and whether this node takes part in its cluster.
    pub disks: Arc<PeerDisks>,
    /// The members, present and past.
    pub roster: Arc<Roster>,
    /// The groups and their replicas on this node.
    pub groups: Arc<Groups>,
    /// Sends to the peers.
    pub links: Arc<Links>,
    /// The feature levels.
    pub levels: Arc<PeerLevels>,
    /// Sends snapshots.
    pub streams: Arc<Streams>,
    tasks: Arc<Tasks>,
    contacts: contacts::Contacts,
    flags: cluster_flags::ClusterFlags,
    acceptor: accept::Acceptor,
    /// This node's greeting; `to` is set for each peer.
    hello: PeerHello,
    timing: Timing,
    metrics: Arc<Metrics>,
    /// That of the node: connections are served by tasks that have none.
    span: Span,
}

/// The arguments of [`Peers::new`].
pub struct Parts {
    /// Connects to other nodes.
    pub client: Client,
    /// A handshake says whether users are enabled.
    pub settings: Arc<LocalSettings>,
    /// This node's greeting.
    pub hello: PeerHello,
    /// Timing of the core, from which pauses and limits are taken.
    pub timing: Timing,
    /// The address of each member.
    pub urls: BTreeMap<u64, PeerUrl>,
    /// The address that this node has learned of a member, if it is another one.
    pub moved: BTreeMap<u64, PeerUrl>,
    /// This node's flags that must be the same at all nodes, as they are sent to peers.
    pub flags: String,
    /// What is on record about the peers.
    pub disks: PeerDisks,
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
    pub fn address(&self, node: u64) -> Option<PeerUrl> {
        if node == self.hello.node.0 {
            PeerUrl::parse(&self.hello.url).ok()
        } else {
            self.links.url(node)
        }
    }

    /// Starts without any connection. All parts log in the span in which this is called.
    #[must_use]
    pub fn new(parts: Parts) -> Peers {
        let (me, flags, mut moved) = (parts.hello.node.0, parts.flags, parts.moved);
        let (settings, metrics, disks) = (parts.settings, parts.metrics, Arc::new(parts.disks));
        let others = parts.urls.into_iter().filter(|(id, _)| *id != me);
        let addresses = others.map(|(id, url)| (id, PeerAddress::new(url, moved.remove(&id))));
        let tasks = Arc::new(Tasks::new(disks.clone()));
        let groups = Arc::new(Groups::new(parts.inbox));
        let links = Links::new(addresses, groups.clone(), parts.observer, metrics.clone());
        let links = Arc::new(links);
        let levels = PeerLevels::new(
            me,
            links.clone(),
            settings.clone(),
            disks.clone(),
            tasks.clone(),
        );
        let streams = Streams::new(
            links.clone(),
            groups.clone(),
            settings.clone(),
            tasks.clone(),
        );
        Peers {
            client: parts.client,
            roster: Arc::new(Roster::new(me, disks.used(), settings, tasks.clone())),
            disks,
            groups,
            links,
            levels: Arc::new(levels),
            streams: Arc::new(streams),
            tasks,
            contacts: contacts::Contacts::default(),
            flags: cluster_flags::ClusterFlags { me, flags },
            acceptor: accept::Acceptor::default(),
            hello: parts.hello,
            timing: parts.timing,
            metrics,
            span: Span::current(),
        }
    }

    /// Starts dialing every peer, on the runtime in which this is called, and looks for members
    /// that cannot be reached. `join`: nodes that may know their addresses.
    pub fn dial_all(self: &Arc<Self>, join: Vec<String>) {
        self.tasks.start(discovery::seek(Arc::clone(self), join));
        let links = self.links.all();
        if !links.is_empty() {
            self.keep_addresses();
        }
        for link in links {
            self.dial(link);
        }
    }

    fn dial(self: &Arc<Self>, link: Arc<Link>) {
        let (peers, id) = (Arc::clone(self), link.id);
        let dialer = async move { dial::keep_connected(&peers, &link).await };
        self.tasks.start_dialer(id, dialer);
    }

    /// Stops dialing. Returns the tasks that did it.
    #[must_use]
    pub fn hang_up(&self) -> Vec<JoinHandle<()>> {
        self.streams.end_all();
        self.tasks.stop()
    }

    /// Notes the URL of a peer, and dials it from now on. If the peer is known, nothing changes.
    ///
    /// # Errors
    /// This node knows too many others.
    pub fn learn(self: &Arc<Self>, id: u64, url: &PeerUrl) -> Result<(), String> {
        if id == 0 || id == self.hello.node.0 || self.links.find(id).is_some() {
            return Ok(());
        }
        self.dial(self.links.add(id, url)?);
        // Nodes that are not members yet may come and go for ever.
        if self.contacts.serves(id) {
            info!(parent: &self.span, "the address of node {id} is {url}");
            self.keep_addresses();
        }
        Ok(())
    }

    /// Other nodes say that this one has lost its data. They may not be among its members, but must stay
    /// connected.
    pub fn note_forgot(&self) {
        self.contacts.serve_all();
        self.tasks.record(PeerDisks::keep_forgot);
    }

    /// Serves only these nodes from now on, and forgets all others.
    pub fn serve_only(self: &Arc<Self>, nodes: BTreeSet<u64>) {
        let forgotten: Vec<u64> = self.links.ids().filter(|id| !nodes.contains(id)).collect();
        let is_new = self.contacts.serve_only(nodes);
        for gone in self.drop_links(&forgotten) {
            info!(parent: &self.span, "forgetting node {}, which is not a member", gone.id);
        }
        if is_new {
            self.keep_addresses();
        }
    }

    /// Stops dialing these nodes. Returns the links of those that were known.
    fn drop_links(&self, ids: &[u64]) -> Vec<Arc<Link>> {
        let gone = self.levels.forget(ids);
        for link in &gone {
            self.tasks.end_dialer(link.id);
            if link.is_up() {
                self.links.went_down(link, "it is not a member");
            }
        }
        gone
    }

    /// Records the addresses for the next start.
    fn keep_addresses(self: &Arc<Self>) {
        let peers = Arc::clone(self);
        self.tasks
            .record(move |disks| disks.keep_urls(|| peers.addresses()));
    }

    /// The addresses of the peers that are served. The others are forgotten when their connections
    /// end, and nothing would take them out of the file then.
    fn addresses(&self) -> Addresses {
        let learned = self.links.all().into_iter();
        learned
            .filter(|link| self.contacts.serves(link.id))
            .map(|link| (link.id, link.url().to_string()))
            .collect()
    }

    /// The members of the cluster, or all known nodes while this one has not learned them.
    #[must_use]
    pub fn nodes(&self) -> Members {
        let members = self.roster.members();
        let ids = members.unwrap_or_else(|| self.links.ids().chain([self.hello.node.0]).collect());
        Members::of_voters(ids.into_iter().map(NodeId))
    }

    /// Whether there is a connection to a peer. If not, also the reason; if so, also any other
    /// problem with that peer.
    #[must_use]
    pub fn state(&self, id: u64) -> (bool, Option<String>) {
        let Some(link) = self.links.find(id) else {
            let why = "this node does not know its address";
            return (false, Some(why.to_string()));
        };
        let (up, error) = (link.is_up(), lock(&link.error).clone());
        let error = error.or_else(|| match (up, self.levels.of(id)) {
            (true, _) => link.other_flags(),
            (false, Some(_)) => Some("not connected yet".to_string()),
            (false, None) => Some("never connected".to_string()),
        });
        (up, error)
    }
}

/// Locks a mutex, also if a thread has panicked while it held it.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
