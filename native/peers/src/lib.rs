//! The connections to the other nodes. One outgoing WebSocket to each peer carries this node's
//! messages. The peer's own outgoing one, accepted at `/v1/peer`, carries the messages of the peer.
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
//! | file           | is                                                         |
//! |----------------|------------------------------------------------------------|
//! | `queue`        | the messages that wait for one connection                  |
//! | `bulk`         | snapshots, which are sent behind the messages              |
//! | `groups`       | the groups of the ranges, which share the connections      |
//! | `cuts`         | links that are cut on purpose                              |
//! | `dial`         | the outgoing connection: handshake, sending, back-off      |
//! | `accept`       | the incoming connections                                   |
//! | `greet`        | the handshake, by the rules of `raftwerk_node::admission`  |
//! | `address`      | the address of a peer                                      |
//! | `cluster_flags`| flags that must be the same at all nodes                   |
//! | `level`        | the feature levels of peers, and that of the log           |
//! | `contacts`     | which nodes are remembered, and which are forgotten        |
//! | `seek`         | asks other nodes for members that cannot be reached        |
//! | `seeds`        | the nodes that `--join` names, also through DNS            |
//! | `records`      | what the data directory records about the other nodes      |
//! | `older_versions`| what only earlier releases need                           |

pub mod accept;
mod address;
mod bulk;
mod cluster_flags;
mod contacts;
mod cuts;
mod dial;
mod greet;
pub mod groups;
mod level;
pub mod limits;
mod older_versions;
mod queue;
pub mod records;
pub mod seeds;
mod seek;

use crate::records::PeerDisks;
use address::PeerAddress;
pub use cluster_flags::flags;
use contacts::Contacts;
use queue::{Outgoing, Queue};
use raftwerk_channels::inbox::Inbox;
use raftwerk_channels::metrics::Metrics;
use raftwerk_channels::node::SharedNode;
use raftwerk_channels::observe::Observer;
use raftwerk_channels::settings::LocalSettings;
use raftwerk_core::{Membership, Message, Timing};
use raftwerk_disk::identity::Addresses;
use raftwerk_disk::snapshots::ChunkQueue;
use raftwerk_net::client::Client;
use raftwerk_node::admission::Levels;
use raftwerk_wire::frame::PeerHello;
use raftwerk_wire::newer::LEVEL;
use raftwerk_wire::observe::ReportKind;
use raftwerk_wire::peer_url::PeerUrl;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Arc, Mutex, OnceLock, PoisonError, RwLock};
use tokio::runtime::Handle;
use tokio::sync::Notify;
use tokio::task::JoinHandle;
use tracing::{Span, info, warn};

/// The most peers that a node knows at a time, members or not.
const MAX_PEERS: usize = 64;

/// How many different reasons are logged for one peer until it is connected again.
const MAX_REASONS: usize = 16;

/// The peers of a node and its connections to them.
pub struct Peers {
    /// Connects to other nodes, with the certificate of this one.
    pub client: Client,
    /// A handshake says whether users are enabled.
    settings: Arc<LocalSettings>,
    /// Receives the reports of the leaders of ranges.
    node: Arc<SharedNode>,
    /// This node's greeting; `to` is set for each peer.
    hello: PeerHello,
    /// This node's flags that must be the same at all nodes.
    flags: String,
    timing: Timing,
    links: RwLock<BTreeMap<u64, Arc<Link>>>,
    groups: groups::Groups,
    dialers: Mutex<Dialers>,
    cuts: Mutex<BTreeSet<u64>>,
    contacts: Mutex<Contacts>,
    streams: Mutex<bulk::Streams>,
    /// Where chunks of snapshots go, once the snapshot thread runs.
    chunks: OnceLock<ChunkQueue>,
    disks: PeerDisks,
    /// The feature levels of the nodes in `links`, and that of the log.
    levels: Mutex<Levels>,
    inbox: Arc<Inbox>,
    observer: Arc<Observer>,
    metrics: Arc<Metrics>,
    /// That of the node: connections are served by tasks that have none.
    span: Span,
    /// Incoming connections that are open.
    incoming: tokio::sync::Semaphore,
    /// The last refusal of an incoming connection that was logged.
    last_refusal: Mutex<String>,
}

/// The tasks that keep the connections up, once there is a runtime for them.
#[derive(Default)]
struct Dialers {
    runtime: Option<Handle>,
    tasks: BTreeMap<u64, JoinHandle<()>>,
    /// Looks for members that cannot be reached.
    seeker: Option<JoinHandle<()>>,
}

/// The outgoing connection to one peer.
pub struct Link {
    id: u64,
    place: Mutex<PeerAddress>,
    queue: Mutex<Queue>,
    bulk: Mutex<bulk::Bulk>,
    /// Held while a snapshot is sent: the chunks of several would push each other out.
    sending: tokio::sync::Mutex<()>,
    filled: Notify,
    up: AtomicBool,
    /// Why there is no connection; `None` before the first try.
    error: Mutex<Option<String>>,
    /// The reasons logged since the last connection: two reasons may alternate for ever.
    logged: Mutex<BTreeSet<String>>,
    /// How its flags differ from this node's, if they do.
    other_flags: Mutex<Option<String>>,
}

/// The arguments of [`Peers::new`].
pub struct Parts {
    /// Connects to other nodes.
    pub client: Client,
    /// A handshake says whether users are enabled.
    pub settings: Arc<LocalSettings>,
    /// Receives the reports of the leaders of ranges.
    pub node: Arc<SharedNode>,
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
    /// Starts without any connection.
    #[must_use]
    pub fn new(parts: Parts) -> Peers {
        let Parts {
            client,
            settings,
            node,
            hello,
            timing,
            urls,
            mut moved,
            flags,
            disks,
            inbox,
            observer,
            metrics,
        } = parts;
        let me = hello.node.0;
        let mut known = disks.levels();
        known.retain(|id, _| urls.contains_key(id));
        // The layout of a directory is the level of the entries in its log.
        let held = u8::try_from(disks.layout()).unwrap_or(LEVEL);
        let link = |(id, url): (u64, PeerUrl)| {
            let link = Link::new(id, PeerAddress::new(url, moved.remove(&id)));
            (id, Arc::new(link))
        };
        let links = urls
            .into_iter()
            .filter(|(id, _)| *id != me)
            .map(link)
            .collect();
        let incoming = tokio::sync::Semaphore::new(crate::limits::PEER_CONNECTIONS);
        let (cuts, dialers) = (Mutex::default(), Mutex::default());
        let contacts = Mutex::new(Contacts::new(disks.used()));
        Peers {
            client,
            hello,
            flags,
            timing,
            links: RwLock::new(links),
            dialers,
            cuts,
            contacts,
            streams: Mutex::default(),
            node,
            groups: groups::Groups::default(),
            chunks: OnceLock::new(),
            settings,
            levels: Mutex::new(Levels::new(me, LEVEL, known, held)),
            disks,
            inbox,
            observer,
            metrics,
            span: Span::current(),
            incoming,
            last_refusal: Mutex::default(),
        }
    }

    /// From now on, chunks of snapshots go here.
    pub fn take_chunks(&self, queue: ChunkQueue) {
        let _ = self.chunks.set(queue);
    }

    /// Starts dialing every peer, on the runtime in which this is called, and looks for members
    /// that cannot be reached. `join`: nodes that may know their addresses.
    pub fn dial_all(self: &Arc<Self>, join: Vec<String>) {
        {
            let mut dialers = self.dialers();
            dialers.runtime = Some(Handle::current());
            dialers.seeker = Some(tokio::spawn(seek::seek(Arc::clone(self), join)));
        }
        let links = self.all();
        if !links.is_empty() {
            self.keep_addresses();
        }
        for link in links {
            self.dial(&link);
        }
    }

    fn dial(self: &Arc<Self>, link: &Arc<Link>) {
        let mut dialers = self.dialers();
        let Some(runtime) = dialers.runtime.clone() else {
            return;
        };
        let (peers, link, id) = (Arc::clone(self), Arc::clone(link), link.id);
        let task = async move { dial::keep_connected(&peers, &link).await };
        let before = dialers.tasks.insert(id, runtime.spawn(task));
        if let Some(before) = before {
            before.abort();
        }
    }

    /// Stops dialing. Returns the tasks that did it.
    #[must_use]
    pub fn hang_up(&self) -> Vec<JoinHandle<()>> {
        self.streams().clear();
        let mut dialers = self.dialers();
        dialers.runtime = None;
        let tasks = std::mem::take(&mut dialers.tasks).into_values();
        tasks.chain(dialers.seeker.take()).collect()
    }

    /// Checks that there is room for this node.
    ///
    /// # Errors
    /// This node knows too many others.
    pub fn has_room_for(&self, id: u64) -> Result<(), String> {
        let links = self.links.read().unwrap_or_else(PoisonError::into_inner);
        room_in(&links, id)
    }

    /// Stops dialing these nodes. Returns those that were known.
    fn drop_links(&self, ids: &[u64]) -> Vec<u64> {
        let gone: Vec<Arc<Link>> = {
            let mut levels = self.levels();
            ids.iter().for_each(|id| levels.forget(*id));
            let mut links = self.links.write().unwrap_or_else(PoisonError::into_inner);
            ids.iter().filter_map(|id| links.remove(id)).collect()
        };
        for link in &gone {
            if let Some(task) = self.dialers().tasks.remove(&link.id) {
                task.abort();
            }
            if link.up.load(SeqCst) {
                self.went_down(link, "it is not a member");
            }
        }
        gone.iter().map(|link| link.id).collect()
    }

    /// Notes whether this node was removed from the cluster, also for its next start.
    pub fn note_removed(self: &Arc<Self>, removed: bool) {
        let peers = Arc::clone(self);
        self.in_background(move || peers.disks.keep_removed(removed));
    }

    /// Notes the newest committed members, also for a next start that finds the log damaged.
    pub fn note_members(self: &Arc<Self>, members: Membership) {
        self.contacts().members = Some(ids(&members));
        let peers = Arc::clone(self);
        self.in_background(move || peers.disks.keep_members(&members));
    }

    /// Releases the lock of the data directory, when the node has ended.
    pub fn unlock(&self) {
        self.disks.unlock();
    }

    /// Writes to the data directory in the background. For records that can be made again if they
    /// are lost.
    fn in_background(&self, write: impl FnOnce() -> Result<(), String> + Send + 'static) {
        let (span, runtime) = (self.span.clone(), self.dialers().runtime.clone());
        let Some(runtime) = runtime else {
            return;
        };
        runtime.spawn_blocking(move || {
            if let Err(why) = write() {
                warn!(parent: &span, "{why}");
            }
        });
    }

    /// Notes the URL of a peer, and dials it from now on. If the peer is known, nothing changes.
    ///
    /// # Errors
    /// This node knows too many others.
    pub fn learn(self: &Arc<Self>, id: u64, url: &PeerUrl) -> Result<(), String> {
        if id == 0 || id == self.hello.node.0 || self.find(id).is_some() {
            return Ok(());
        }
        let link = {
            let mut links = self.links.write().unwrap_or_else(PoisonError::into_inner);
            room_in(&links, id)?;
            let new = || Arc::new(Link::new(id, PeerAddress::new(url.clone(), None)));
            Arc::clone(links.entry(id).or_insert_with(new))
        };
        self.dial(&link);
        // Nodes that are not members yet may come and go for ever.
        if self.serves(id) {
            info!(parent: &self.span, "the address of node {id} is {url}");
            self.keep_addresses();
        }
        Ok(())
    }

    /// The addresses of the peers that are served. The others are forgotten when their connections
    /// end, and nothing would take them out of the file then.
    fn addresses(&self) -> Addresses {
        let learned = self.all().into_iter();
        learned
            .filter(|link| self.serves(link.id))
            .map(|link| (link.id, link.url().to_string()))
            .collect()
    }

    fn dialers(&self) -> std::sync::MutexGuard<'_, Dialers> {
        self.dialers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn find(&self, id: u64) -> Option<Arc<Link>> {
        let links = self.links.read().unwrap_or_else(PoisonError::into_inner);
        links.get(&id).cloned()
    }

    fn all(&self) -> Vec<Arc<Link>> {
        let links = self.links.read().unwrap_or_else(PoisonError::into_inner);
        links.values().cloned().collect()
    }

    /// Sends a message, best effort: it is queued or dropped at once.
    pub fn send(&self, group: u32, serial: u64, message: Message) {
        let to = self.node_of(group, message.to);
        let outgoing = Outgoing::new(group, serial, message);
        let Some(link) = self.find(to) else {
            return self.dropped(
                &outgoing,
                "this node does not know the address of the receiver",
            );
        };
        if self.lock_cuts().contains(&to) {
            return self.dropped(&outgoing, "cut");
        }
        if !link.up.load(SeqCst) {
            return self.dropped(&outgoing, "not connected");
        }
        self.metrics.sent.count(&outgoing.message.body);
        let pushed_out = link.queue().push(outgoing);
        link.filled.notify_one();
        for outgoing in pushed_out {
            self.dropped(&outgoing, "the queue to the receiver is full");
        }
    }

    fn dropped(&self, outgoing: &Outgoing, why: &str) {
        self.metrics.dropped.count(&outgoing.message.body);
        if outgoing.group != 0 {
            return;
        }
        let (serial, to, why) = (outgoing.serial, outgoing.message.to.0, why.to_string());
        self.observer
            .push_now(ReportKind::Dropped { serial, to, why });
    }

    /// Ids of all peers.
    pub fn ids(&self) -> impl Iterator<Item = u64> {
        self.all().into_iter().map(|link| link.id)
    }

    /// URL of a peer.
    #[must_use]
    pub fn url(&self, id: u64) -> Option<PeerUrl> {
        self.find(id).map(|link| link.url())
    }

    /// Whether there is a connection to a peer. If not, also the reason; if so, also any other
    /// problem with that peer.
    #[must_use]
    pub fn state(&self, id: u64) -> (bool, Option<String>) {
        let Some(link) = self.find(id) else {
            let why = "this node does not know its address";
            return (false, Some(why.to_string()));
        };
        let (up, error) = (link.up.load(SeqCst), link.error().clone());
        let error = error.or_else(|| match (up, self.level(id)) {
            (true, _) => link.other_flags(),
            (false, Some(_)) => Some("not connected yet".to_string()),
            (false, None) => Some("not met yet".to_string()),
        });
        (up, error)
    }

    /// Notes why there is no connection, and logs each reason once.
    fn refuse(&self, link: &Link, why: &str) {
        *link.error() = Some(why.to_string());
        let mut logged = link.logged.lock().unwrap_or_else(PoisonError::into_inner);
        if logged.len() < MAX_REASONS && logged.insert(why.to_string()) {
            warn!(parent: &self.span, "node {} at {}: {why}", link.id, link.url());
        }
    }

    fn went_up(&self, link: &Link) {
        *link.error() = None;
        link.logged
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clear();
        link.queue().clear();
        link.bulk().clear();
        link.up.store(true, SeqCst);
        self.count_connected();
        info!(parent: &self.span, "connected to node {} at {}", link.id, link.url());
        self.report_link(link.id, true);
    }

    fn went_down(&self, link: &Link, why: &str) {
        link.up.store(false, SeqCst);
        self.count_connected();
        info!(parent: &self.span, "connection to node {} ended: {why}", link.id);
        *link.error() = Some(why.to_string());
        for outgoing in link.queue().clear() {
            self.dropped(&outgoing, "the connection ended");
        }
        self.report_link(link.id, false);
    }

    fn count_connected(&self) {
        let links = self.all().into_iter();
        let up = links.filter(|link| link.up.load(SeqCst)).count();
        self.metrics.connected.set(up as u64);
    }
}

/// Checks that there is room for one more node, or that it is known.
fn room_in(links: &BTreeMap<u64, Arc<Link>>, id: u64) -> Result<(), String> {
    if links.contains_key(&id) || links.len() < MAX_PEERS {
        return Ok(());
    }
    Err(format!(
        "this node knows {MAX_PEERS} other nodes already, which is the limit"
    ))
}

fn ids(membership: &Membership) -> BTreeSet<u64> {
    let all = membership.members.all().into_iter();
    all.map(|node| node.0).collect()
}

impl Link {
    fn new(id: u64, place: PeerAddress) -> Link {
        Link {
            id,
            place: Mutex::new(place),
            queue: Mutex::default(),
            bulk: Mutex::default(),
            sending: tokio::sync::Mutex::default(),
            filled: Notify::new(),
            up: AtomicBool::new(false),
            error: Mutex::default(),
            logged: Mutex::default(),
            other_flags: Mutex::default(),
        }
    }

    fn queue(&self) -> std::sync::MutexGuard<'_, Queue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn error(&self) -> std::sync::MutexGuard<'_, Option<String>> {
        self.error.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
