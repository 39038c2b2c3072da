//! The outgoing connection to one peer: its address, what waits for it, and what is wrong with it.

use crate::address::PeerAddress;
use crate::limits::PEER_BULK_FRAMES;
use crate::lock;
use crate::queue::Queue;
use raftwerk_wire::peer_url::PeerUrl;
use std::collections::{BTreeSet, VecDeque};
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Mutex, MutexGuard};
use tokio::sync::Notify;
use tracing::{Span, info, warn};

/// How many different reasons are logged for one peer until it is connected again.
const MAX_REASONS: usize = 16;

/// The outgoing connection to one peer.
pub(crate) struct Link {
    pub id: u64,
    address: Mutex<PeerAddress>,
    queue: Mutex<Queue>,
    /// Frames that wait behind the messages.
    bulk: Mutex<VecDeque<Vec<u8>>>,
    /// Held while a snapshot is sent: the chunks of several would push each other out.
    pub sending: tokio::sync::Mutex<()>,
    pub filled: Notify,
    pub up: AtomicBool,
    /// Why there is no connection; `None` before the first try.
    pub error: Mutex<Option<String>>,
    /// The reasons logged since the last connection: two reasons may alternate for ever.
    logged: Mutex<BTreeSet<String>>,
    /// How its flags differ from this node's, if they do.
    other_flags: Mutex<Option<String>>,
    span: Span,
}

impl Link {
    pub fn new(id: u64, address: PeerAddress, span: Span) -> Link {
        Link {
            id,
            address: Mutex::new(address),
            queue: Mutex::default(),
            bulk: Mutex::default(),
            sending: tokio::sync::Mutex::default(),
            filled: Notify::new(),
            up: AtomicBool::new(false),
            error: Mutex::default(),
            logged: Mutex::default(),
            other_flags: Mutex::default(),
            span,
        }
    }

    /// The known address.
    pub fn url(&self) -> PeerUrl {
        self.address().known.clone()
    }

    pub fn address(&self) -> MutexGuard<'_, PeerAddress> {
        lock(&self.address)
    }

    /// Notes the address that the peer claims in its greeting.
    pub fn claims(&self, url: &PeerUrl) {
        let (news, known) = {
            let mut address = self.address();
            (address.claims(url), address.known.clone())
        };
        if news {
            info!(parent: &self.span, "node {} advertises {url}, but its known address is \
                                       {known}; trying both", self.id);
        }
    }

    /// Notes an address that another member knows for the peer, so that it is tried.
    pub fn may_be(&self, url: &PeerUrl) {
        if self.address().may_be(url) {
            let (id, known) = (self.id, self.url());
            info!(parent: &self.span, "node {id} may have moved to {url} from {known}; trying both");
        }
    }

    pub fn queue(&self) -> MutexGuard<'_, Queue> {
        lock(&self.queue)
    }

    pub fn bulk(&self) -> MutexGuard<'_, VecDeque<Vec<u8>>> {
        lock(&self.bulk)
    }

    /// Queues a frame behind the messages. It may displace the oldest one.
    pub fn push_bulk(&self, frame: Vec<u8>) {
        let mut bulk = self.bulk();
        if bulk.len() >= PEER_BULK_FRAMES {
            bulk.pop_front();
        }
        bulk.push_back(frame);
    }

    /// The next such frame, and whether there are more.
    pub fn next_bulk(&self) -> (Option<Vec<u8>>, bool) {
        let mut bulk = self.bulk();
        (bulk.pop_front(), !bulk.is_empty())
    }

    pub fn is_up(&self) -> bool {
        self.up.load(SeqCst)
    }

    /// Begins a new connection without anything that is left from earlier ones.
    pub fn begin(&self) {
        *lock(&self.error) = None;
        lock(&self.logged).clear();
        self.queue().clear();
        self.bulk().clear();
        self.up.store(true, SeqCst);
    }

    /// Notes why there is no connection, and logs each reason once.
    pub fn note_error(&self, why: &str) {
        *lock(&self.error) = Some(why.to_string());
        let mut logged = lock(&self.logged);
        if logged.len() < MAX_REASONS && logged.insert(why.to_string()) {
            warn!(parent: &self.span, "node {} at {}: {why}", self.id, self.url());
        }
    }

    /// Notes how the flags of the peer differ from this node's, and logs each change.
    pub fn note_flags(&self, difference: Option<String>) {
        let (id, mut previous) = (self.id, lock(&self.other_flags));
        if *previous == difference {
            return;
        }
        match &difference {
            Some(why) => warn!(parent: &self.span, "node {id}: {why}"),
            None => info!(parent: &self.span, "node {id} has matching flags again"),
        }
        *previous = difference;
    }

    pub fn other_flags(&self) -> Option<String> {
        lock(&self.other_flags).clone()
    }
}
