//! The streams of the other nodes, when the page is served by a node and not by a supervisor.
//!
//! A node reports only itself; it relays the streams of the nodes it knows. Each has a socket of
//! its own here, tried again with growing pauses, and goes on after the last number heard.

use super::reader::Item;
use super::socket::{Socket, SocketEvent};
use super::{FIRST_PAUSE, Inner, LONGEST_PAUSE, browser_now};
use crate::text::t;
use gloo_timers::callback::Timeout;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::{Rc, Weak};

/// Sockets of the page beside the one to its own server.
#[derive(Default)]
pub struct PeerStreams(RefCell<BTreeMap<u64, PeerStream>>);

struct PeerStream {
    /// Kept open, or kept waiting for the next try, by being here.
    _socket: Option<Socket>,
    _retry: Option<Timeout>,
    pause: u32,
}

impl PeerStreams {
    /// Hangs up on all: the page's own connection is gone, and they came through it.
    pub fn clear(&self) {
        self.0.borrow_mut().clear();
    }
}

/// Opens the streams of all nodes known of that have none yet.
pub fn follow(inner: &Rc<Inner>) {
    let own = match inner.own.get() {
        Some(own) if !inner.aggregator.borrow().supervisor() => own,
        _ => return,
    };
    inner.aggregator.borrow_mut().discover_members(own);
    let known = inner.aggregator.borrow().members();
    for node in known.into_iter().filter(|node| *node != own) {
        if !inner.others.0.borrow().contains_key(&node) {
            open(inner, node, FIRST_PAUSE);
        }
    }
}

fn open(inner: &Rc<Inner>, node: u64, pause: u32) {
    let weak = Rc::downgrade(inner);
    let resume = inner.aggregator.borrow().resume_position(node);
    let socket = Socket::open(inner.range.as_deref(), Some(node), resume, move |report| {
        if let Some(inner) = weak.upgrade() {
            take(&inner, node, report);
        }
    });
    let refused = socket.is_err();
    let other = PeerStream {
        _socket: socket.ok(),
        _retry: None,
        pause,
    };
    inner.others.0.borrow_mut().insert(node, other);
    if refused {
        again(inner, node, pause);
    }
}

fn take(inner: &Rc<Inner>, node: u64, event: SocketEvent) {
    match event {
        SocketEvent::Message(news) => {
            let mut fold = inner.aggregator.borrow_mut();
            fold.on_batch(browser_now(), news.is_batch);
            for (at, item) in news.items {
                if let Item::Node(report) = item
                    && report.node == node
                {
                    fold.on_relayed(at, report);
                }
            }
            if news.has_unknown_items {
                *inner.message.borrow_mut() = t!("live.other_version").to_string();
            }
        }
        SocketEvent::Interrupted => again(inner, node, 0),
        SocketEvent::Failed => {
            inner
                .aggregator
                .borrow_mut()
                .on_stream_closed(browser_now(), node);
            let pause = inner.others.0.borrow().get(&node).map(|other| other.pause);
            again(inner, node, pause.unwrap_or(FIRST_PAUSE));
        }
    }
    inner.dirty.set(true);
}

fn again(inner: &Rc<Inner>, node: u64, pause: u32) {
    let mut others = inner.others.0.borrow_mut();
    let Some(other) = others.get_mut(&node) else {
        return;
    };
    let next = (pause * 2).clamp(FIRST_PAUSE, LONGEST_PAUSE);
    let weak: Weak<Inner> = Rc::downgrade(inner);
    other._retry = Some(Timeout::new(pause, move || {
        if let Some(inner) = weak.upgrade() {
            open(&inner, node, next);
        }
    }));
}
