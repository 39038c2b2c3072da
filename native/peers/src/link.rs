//! The state of the outgoing connection to one peer: its address, send queues and last error.

use crate::limits::PEER_BULK_FRAMES;
use crate::queue::Queue;
use hyper::http::HeaderValue;
use parking_lot::{Mutex, MutexGuard};
use raftwerk_node::admission::PeerAddress;
use raftwerk_node::admission::node_key::Verified;
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::peer_url::PeerUrl;
use std::collections::{BTreeSet, VecDeque};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::time::{Duration, Instant};
use tokio::sync::Notify;
use tracing::{Span, info, warn};

/// The maximum number of distinct errors that are logged for a peer until it reconnects.
pub(crate) const MAX_REASONS: usize = 16;

/// How long a peer may take to start before its absence is a warning.
const STARTUP_GRACE: Duration = Duration::from_secs(30);

/// The same after an orderly stop. By default, a self-healing cluster removes the peer sooner.
const RESTART_GRACE: Duration = Duration::from_secs(60);

/// The measured round-trip times of a link, in microseconds.
#[derive(Default)]
pub(crate) struct RoundTrip {
    latest: AtomicU64,
    longest: AtomicU64,
}

impl RoundTrip {
    pub fn set(&self, time: Duration) {
        let micros = time.as_micros() as u64;
        self.latest.store(micros, SeqCst);
        self.longest.fetch_max(micros, SeqCst);
    }

    pub fn latest(&self) -> Duration {
        Duration::from_micros(self.latest.load(SeqCst))
    }

    /// The longest since the previous call.
    pub fn take_longest(&self) -> Duration {
        Duration::from_micros(self.longest.swap(0, SeqCst))
    }
}

/// The outgoing connection to one peer.
pub(crate) struct Link {
    pub id: NodeId,
    address: Mutex<PeerAddress>,
    /// The peer's last handshake named another address than the known one.
    may_have_moved: AtomicBool,
    queue: Mutex<Queue>,
    /// Snapshot chunks and their acknowledgments, which are sent only when no Raft message is
    /// waiting.
    bulk: Mutex<VecDeque<Vec<u8>>>,
    /// Held during a snapshot transfer, because concurrent transfers would evict each other's
    /// chunks.
    pub snapshot_transfer_lock: tokio::sync::Mutex<()>,
    /// Notified when something is queued.
    pub wake_sender: Notify,
    pub up: AtomicBool,
    /// Present while the peer is connected without TLS, and has proved itself.
    pub verified: Mutex<Option<Verified>>,
    /// The release in its last handshake.
    pub version: Mutex<Option<HeaderValue>>,
    pub round_trip: RoundTrip,
    /// Why there is no connection; `None` before the first try.
    pub error: Mutex<Option<String>>,
    /// The errors logged since the last connection. A set is needed because two errors may
    /// alternate.
    logged_errors: Mutex<BTreeSet<String>>,
    /// The end of the grace period, or `None` once it has passed or the peer has connected.
    expected_by: Mutex<Option<Instant>>,
    /// How its flags differ from this node's, if they do.
    flag_mismatch: Mutex<Option<String>>,
    /// Whether such a difference concerns Raft.
    pub has_other_raft_flags: AtomicBool,
    span: Span,
}

impl Link {
    pub fn new(id: NodeId, address: PeerAddress, span: Span) -> Link {
        Link {
            id,
            address: Mutex::new(address),
            may_have_moved: AtomicBool::new(false),
            queue: Mutex::default(),
            bulk: Mutex::default(),
            snapshot_transfer_lock: tokio::sync::Mutex::default(),
            wake_sender: Notify::new(),
            up: AtomicBool::new(false),
            verified: Mutex::default(),
            version: Mutex::default(),
            round_trip: RoundTrip::default(),
            error: Mutex::default(),
            logged_errors: Mutex::default(),
            expected_by: Mutex::new(Some(Instant::now() + STARTUP_GRACE)),
            flag_mismatch: Mutex::default(),
            has_other_raft_flags: AtomicBool::new(false),
            span,
        }
    }

    /// The address that worked last, or the configured one.
    pub fn url(&self) -> PeerUrl {
        self.address().known.clone()
    }

    /// The address to show and to store.
    pub fn published_url(&self) -> PeerUrl {
        self.address().published().clone()
    }

    pub fn address(&self) -> MutexGuard<'_, PeerAddress> {
        self.address.lock()
    }

    /// Records the address that the peer advertises in its handshake.
    pub fn set_advertised(&self, url: &PeerUrl) {
        let (is_new, known) = {
            let mut address = self.address();
            (address.set_advertised(url), address.known.clone())
        };
        self.may_have_moved.store(*url != known, SeqCst);
        if is_new {
            info!(parent: &self.span, "node {} advertises {url}, but its known address is \
                                       {known}; trying both", self.id);
        }
    }

    /// Adds a candidate address that another member has reported.
    pub fn add_candidate(&self, url: &PeerUrl) {
        if self.address().add_candidate(url) {
            let id = self.id;
            let known = self.url();
            info!(parent: &self.span, "node {id} may have moved to {url} from {known}; trying both");
        }
    }

    pub fn queue(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock()
    }

    /// The low-priority frames: snapshot chunks and their acknowledgments.
    pub fn bulk(&self) -> MutexGuard<'_, VecDeque<Vec<u8>>> {
        self.bulk.lock()
    }

    /// Queues a low-priority frame, evicting the oldest if the queue is full.
    pub fn push_bulk(&self, frame: Vec<u8>) {
        let mut bulk = self.bulk();
        if bulk.len() >= PEER_BULK_FRAMES {
            bulk.pop_front();
        }
        bulk.push_back(frame);
    }

    /// Takes the next low-priority frame, and returns whether more are queued.
    pub fn next_bulk(&self) -> (Option<Vec<u8>>, bool) {
        let mut bulk = self.bulk();
        (bulk.pop_front(), !bulk.is_empty())
    }

    /// Whether the peer is still at `url`, as far as its handshakes show.
    pub fn is_at(&self, url: &PeerUrl) -> bool {
        (self.is_up() || !self.may_have_moved.load(SeqCst)) && self.address().known == *url
    }

    pub fn is_up(&self) -> bool {
        self.up.load(SeqCst)
    }

    /// Marks the link as connected, and discards everything that was queued for earlier
    /// connections.
    pub fn mark_connected(&self) {
        *self.error.lock() = None;
        *self.expected_by.lock() = None;
        self.logged_errors.lock().clear();
        self.queue().clear();
        self.bulk().clear();
        self.up.store(true, SeqCst);
    }

    /// Records why there is no connection, and logs each reason once.
    pub fn set_error(&self, reason: &str) {
        if self.record_error(reason) {
            warn!(parent: &self.span, "node {} at {}: {reason}", self.id, self.url());
        }
    }

    /// Records that the peer has closed the connection on purpose, so its absence is no warning yet.
    pub fn expect_absence(&self) {
        *self.expected_by.lock() = Some(Instant::now() + RESTART_GRACE);
    }

    /// Like [`Self::set_error`], for a peer that may not have been started yet.
    pub fn set_unreachable(&self, reason: &str) {
        let mut expected_by = self.expected_by.lock();
        if expected_by
            .take_if(|deadline| Instant::now() >= *deadline)
            .is_some()
        {
            self.logged_errors.lock().clear();
        }
        if expected_by.is_none() {
            self.set_error(reason);
        } else if self.record_error(reason) {
            info!(parent: &self.span, "waiting for node {} at {}: {reason}", self.id, self.url());
        }
    }

    /// Returns whether the error should be logged.
    fn record_error(&self, reason: &str) -> bool {
        *self.error.lock() = Some(reason.to_string());
        let mut logged = self.logged_errors.lock();
        logged.len() < MAX_REASONS && logged.insert(reason.to_string())
    }

    /// Records how the peer's flags differ from this node's, and logs each change.
    pub fn set_flag_mismatch(&self, difference: Option<String>) {
        let id = self.id;
        let mut previous = self.flag_mismatch.lock();
        if *previous == difference {
            return;
        }
        match &difference {
            Some(reason) => warn!(parent: &self.span, "node {id}: {reason}"),
            None => info!(parent: &self.span, "node {id} has matching flags again"),
        }
        *previous = difference;
    }

    pub fn flag_mismatch(&self) -> Option<String> {
        self.flag_mismatch.lock().clone()
    }
}
