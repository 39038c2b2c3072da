//! The other nodes' event streams, used when a node rather than a supervisor serves the web UI.
//!
//! A node reports only its own state, but relays its peers' streams. Each stream has its own socket, which
//! reconnects with exponential backoff and resumes after the last report received.

use super::connection::{MAX_RETRY_DELAY_MS, MIN_RETRY_DELAY_MS};
use super::reader::Item;
use super::socket::{Socket, SocketEvent};
use super::{Inner, browser_now, endpoint};
use crate::base::text::t;
use gloo_timers::callback::Timeout;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::{Rc, Weak};

/// How often a node is tried while the relaying node has no connection to it (microseconds). After many
/// failed WebSockets, Chromium delays new ones by seconds, which would slow down the next failover.
const DISCONNECTED_RETRY_INTERVAL: u64 = 60_000_000;

#[derive(Default)]
pub struct PeerStreams {
    /// The relayed streams, by node ID.
    streams: RefCell<BTreeMap<u64, PeerStream>>,
    /// The peers to which the relaying node last had no connection.
    disconnected: RefCell<BTreeSet<u64>>,
}

struct PeerStream {
    /// Dropping these closes the socket and cancels the retry.
    _socket: Option<Socket>,
    _retry: Option<Timeout>,
    /// The delay before the next reconnection attempt.
    retry_delay_ms: u32,
    attempted_at: u64,
}

impl PeerStreams {
    /// Closes all streams, because the connection to the relaying node was lost.
    pub fn clear(&self) {
        self.streams.borrow_mut().clear();
    }

    /// Closes the streams of former members, and cancels their retries. Returns those nodes.
    fn retain(&self, members: &[u64]) -> Vec<u64> {
        let mut streams = self.streams.borrow_mut();
        let former = streams.extract_if(.., |node, _| !members.contains(node));
        self.disconnected
            .borrow_mut()
            .retain(|node| members.contains(node));
        former.map(|(node, _)| node).collect()
    }

    /// Records whether the relaying node has a connection to `node`, and returns whether it needs a new stream.
    ///
    /// A packet filter stalls a stream without closing it. TCP's backoff would then keep it silent for up to
    /// as long again as the fault lasted, so a stream is replaced once the connection is back.
    fn needs_stream(&self, node: u64, is_connected: bool) -> bool {
        let mut disconnected = self.disconnected.borrow_mut();
        let has_reconnected = is_connected && disconnected.remove(&node);
        if !is_connected {
            disconnected.insert(node);
        }
        has_reconnected || !self.streams.borrow().contains_key(&node)
    }
}

/// Opens a stream for each member that has no usable one, and closes all others.
pub fn follow(inner: &Rc<Inner>) {
    let serving_node = match inner.serving_node.get() {
        Some(serving_node) if !inner.aggregator.borrow().has_supervisor() => serving_node,
        _ => return,
    };
    inner.aggregator.borrow_mut().discover_members(serving_node);
    let members = inner.aggregator.borrow().members_at(browser_now());
    for node in inner.peers.retain(&members) {
        let mut aggregator = inner.aggregator.borrow_mut();
        aggregator.on_stream_closed(browser_now(), node);
    }
    inner.aggregator.borrow_mut().evict_expired(browser_now());
    let mut peers = Vec::from_iter(members.into_iter().filter(|node| *node != serving_node));
    // Browsers open one WebSocket to a server at a time, so a frozen node would hold up the rest.
    peers.sort_by_key(|node| inner.abandoned_node.get() == Some(*node));
    let disconnected = endpoint::disconnected();
    for node in peers {
        let is_connected = !disconnected.contains(&inner.replicas.borrow().node(node));
        if inner.peers.needs_stream(node, is_connected) {
            open(inner, node, MIN_RETRY_DELAY_MS);
        }
    }
}

fn open(inner: &Rc<Inner>, node: u64, retry_delay_ms: u32) {
    let weak = Rc::downgrade(inner);
    let resume = inner.aggregator.borrow().resume_position(node);
    let socket = Socket::open(inner.range.as_deref(), Some(node), resume, move |event| {
        if let Some(inner) = weak.upgrade() {
            on_socket_event(&inner, node, event);
        }
    });
    let failed = socket.is_err();
    let stream = PeerStream {
        _socket: socket.ok(),
        _retry: None,
        retry_delay_ms,
        attempted_at: browser_now(),
    };
    inner.peers.streams.borrow_mut().insert(node, stream);
    if failed {
        schedule_retry(inner, node, retry_delay_ms);
    }
}

fn on_socket_event(inner: &Rc<Inner>, node: u64, event: SocketEvent) {
    match event {
        SocketEvent::Message(message) => {
            let mut aggregator = inner.aggregator.borrow_mut();
            aggregator.on_batch(browser_now(), message.is_batch);
            for (at, item) in message.items {
                if let Item::Node(report) = item
                    && report.node == node
                {
                    aggregator.on_relayed(at, report);
                }
            }
            if message.has_unknown_items {
                *inner.message.borrow_mut() = t!("live.other_version").to_string();
            }
        }
        // The stream was working, so reconnect at once.
        SocketEvent::Interrupted => schedule_retry(inner, node, 0),
        SocketEvent::Failed => {
            inner
                .aggregator
                .borrow_mut()
                .on_stream_closed(browser_now(), node);
            let retry_delay_ms = inner
                .peers
                .streams
                .borrow()
                .get(&node)
                .map(|stream| stream.retry_delay_ms);
            schedule_retry(inner, node, retry_delay_ms.unwrap_or(MIN_RETRY_DELAY_MS));
        }
    }
    inner.dirty.set(true);
}

fn schedule_retry(inner: &Rc<Inner>, node: u64, retry_delay_ms: u32) {
    let mut streams = inner.peers.streams.borrow_mut();
    let Some(stream) = streams.get_mut(&node) else {
        return;
    };
    let next_delay_ms = (retry_delay_ms * 2).clamp(MIN_RETRY_DELAY_MS, MAX_RETRY_DELAY_MS);
    let weak: Weak<Inner> = Rc::downgrade(inner);
    let overdue_at = stream.attempted_at + DISCONNECTED_RETRY_INTERVAL;
    stream._retry = Some(Timeout::new(retry_delay_ms, move || {
        let Some(inner) = weak.upgrade() else { return };
        // Only a failed attempt marks the node as down. In a range, `node` is a replica ID.
        let may_wait = retry_delay_ms > 0 && inner.range.is_none() && browser_now() < overdue_at;
        if may_wait && endpoint::disconnected().contains(&node) {
            schedule_retry(&inner, node, MIN_RETRY_DELAY_MS);
        } else {
            open(&inner, node, next_delay_ms);
        }
    }));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stream_is_replaced_once_when_its_connection_returns_and_ends_with_its_member() {
        let peers = PeerStreams::default();
        assert!(peers.needs_stream(2, true));
        let stream = PeerStream {
            _socket: None,
            _retry: None,
            retry_delay_ms: 0,
            attempted_at: 0,
        };
        peers.streams.borrow_mut().insert(2, stream);
        let needs = [true, false, false, true, true].map(|is_up| peers.needs_stream(2, is_up));
        assert_eq!(needs, [false, false, false, true, false]);
        assert!(!peers.needs_stream(2, false));
        assert!(peers.retain(&[1, 2]).is_empty());
        assert_eq!(peers.retain(&[1, 3]), [2]);
        assert!(peers.streams.borrow().is_empty() && peers.disconnected.borrow().is_empty());
    }
}
