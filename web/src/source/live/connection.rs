//! The event stream from the address in use: opening it, reconnecting with exponential backoff,
//! and fetching the history that was missed meanwhile.

use super::aggregator::Aggregator;
use super::endpoint::LoginState;
use super::node::signed;
use super::reader::{Batch, Item};
use super::socket::{Socket, SocketEvent};
use super::{Inner, Live, TICK_MS, backfill, browser_now, endpoint, http, obstacle, peer_streams};
use crate::base::text::t;
use crate::model::cluster::SeekOutcome;
use gloo_timers::callback::{Interval, Timeout};
use std::cell::Cell;
use std::rc::{Rc, Weak};
use yew::Callback;

/// The UI redraws after this many microseconds even without changes, so that displayed ages advance.
const MAX_IDLE_TIME: u64 = 400_000;
/// A ticker that is this late is being throttled (microseconds).
const MAX_TICK_DELAY: u64 = 500_000;
/// After a hidden tab's last message, these ticks suffice to leave a dead or frozen node.
const WAKEUPS_MS: [u32; 5] = [1_000, 2_000, 4_000, 6_000, 8_000];
/// The bounds of the reconnection backoff.
pub const MIN_RETRY_DELAY_MS: u32 = 500;
pub const MAX_RETRY_DELAY_MS: u32 = 8_000;

impl Live {
    /// Connects to the server of this page; later failures are reported through `notice`.
    #[must_use]
    pub fn connect_with(
        range: Option<String>,
        on_change: Callback<()>,
        notice: Callback<String>,
    ) -> Live {
        let inner = Rc::new(Inner {
            // Nodes record history only for `main`, so another range has nothing to backfill.
            is_backfilled: Cell::new(range.is_some()),
            range,
            ..Inner::new(Aggregator::new(browser_now()), on_change, notice)
        });
        let weak = Rc::downgrade(&inner);
        *inner.ticker.borrow_mut() = Some(Interval::new(TICK_MS, move || tick(&weak)));
        open(&inner);
        Live(inner)
    }
}

fn tick(weak: &Weak<Inner>) {
    let Some(inner) = weak.upgrade() else { return };
    let now = browser_now();
    inner.ticked_at.set(now);
    endpoint::tick();
    if endpoint::login_state() != LoginState::Valid {
        // The epoch changes if the login resumes.
        close(&inner);
    } else if inner.epoch.replace(endpoint::epoch()) != endpoint::epoch() {
        on_endpoint_change(&inner);
    }
    let is_streaming =
        inner.socket.borrow().is_some() && inner.open.get() && inner.gap_start.get().is_none();
    // The cursor is set while the user views an earlier time. New reports do not change
    // that view, so it is only redrawn occasionally, to update the label with its age.
    let paused = inner.cursor.get().paused_at.is_some();
    if (inner.dirty.replace(false) && !paused) || now >= inner.announced_at.get() + MAX_IDLE_TIME {
        inner.announced_at.set(now);
        if is_streaming {
            peer_streams::follow(&inner);
        }
        // A range's reports name replicas instead of nodes.
        if is_streaming
            && inner.range.is_none()
            && !Live(inner.clone()).is_silent()
            && let Some(witness) = endpoint::node()
        {
            inner.aggregator.borrow_mut().on_disconnected_peers(
                now,
                witness,
                &endpoint::disconnected(),
            );
        }
        inner.changed.emit(());
    }
}

/// In a hidden tab, browsers run repeating timers as rarely as once a minute. They still deliver
/// socket events, and run the timers that those set.
fn tick_if_throttled(inner: &Rc<Inner>) {
    if browser_now() < inner.ticked_at.get() + MAX_TICK_DELAY {
        return;
    }
    let wakeup = |delay_ms| {
        let weak = Rc::downgrade(inner);
        Timeout::new(delay_ms, move || tick(&weak))
    };
    inner.wakeups.replace(WAKEUPS_MS.map(wakeup).into());
    tick(&Rc::downgrade(inner));
}

/// Reconnects at once, after the page has changed nodes or its node has come back.
fn on_endpoint_change(inner: &Rc<Inner>) {
    if *inner.base.borrow() != endpoint::base() || inner.socket.borrow().is_none() {
        close(inner);
        inner.retry_delay.set(MIN_RETRY_DELAY_MS);
        open(inner);
    }
}

/// Closes all streams, and remembers where the gap starts, so that it can be backfilled.
fn close(inner: &Inner) {
    inner.socket.take();
    inner.retry.take();
    inner.peers.clear();
    if inner.gap_start.get().is_none() {
        inner
            .gap_start
            .set(inner.aggregator.borrow().latest_report_time());
    }
}

/// Opens the WebSocket, resuming after the last report received if possible.
fn open(inner: &Rc<Inner>) {
    if endpoint::is_searching() {
        return schedule_reconnect(inner, TICK_MS);
    }
    let weak = Rc::downgrade(inner);
    let previous_node = inner.serving_node.get();
    if inner.base.replace(endpoint::base()) != endpoint::base() {
        inner.abandoned_node.set(previous_node);
        inner.aggregator.borrow_mut().on_move(browser_now());
    }
    // When a key range is observed, a different replica may serve the stream this time, so do not
    // resume.
    let node = endpoint::node()
        .or(previous_node)
        .filter(|_| inner.range.is_none());
    let resume = node.and_then(|node| inner.aggregator.borrow().resume_position(node));
    let relayed_node = None;
    let socket = Socket::open(inner.range.as_deref(), relayed_node, resume, move |event| {
        if let Some(inner) = weak.upgrade() {
            on_socket_event(&inner, event);
            tick_if_throttled(&inner);
        }
    });
    match socket {
        Ok(socket) => *inner.socket.borrow_mut() = Some(socket),
        Err(err) => on_failure(inner, err),
    }
}

/// Aggregates incoming reports, and reconnects if the stream ends.
fn on_socket_event(inner: &Rc<Inner>, event: SocketEvent) {
    if !matches!(event, SocketEvent::Message(_)) {
        close(inner);
        if inner.open.get() {
            if let Some(node) = inner.serving_node.get() {
                inner
                    .aggregator
                    .borrow_mut()
                    .on_stream_closed(browser_now(), node);
            }
            endpoint::on_failure(&inner.base.borrow());
        }
    }
    match event {
        SocketEvent::Message(batch) => {
            let was_open = inner.open.replace(true);
            if !was_open {
                inner.ever_open.set(true);
                inner.lost_at.set(None);
                inner.retry_delay.set(MIN_RETRY_DELAY_MS);
                inner.message.borrow_mut().clear();
            }
            // Nodes record history only for the default Raft group, and not for key ranges.
            if let Some(since) = inner.gap_start.take().filter(|_| inner.range.is_none()) {
                start_backfill(inner, since);
            }
            apply_batch(inner, batch);
        }
        // The stream was working, so reconnect at once, without showing an error.
        SocketEvent::Interrupted => {
            let delay_ms = 0;
            schedule_reconnect(inner, delay_ms);
        }
        SocketEvent::Failed => {
            let message = if inner.ever_open.get() {
                t!("live.reconnecting").to_string()
            } else if let Some(name) = &inner.range {
                t!("live.range_unreachable", name)
            } else {
                show_obstacle(inner);
                inner.message.borrow().clone()
            };
            on_failure(inner, message);
        }
    }
    inner.dirty.set(true);
}

/// Shows the last known state with a message, and reconnects after a delay.
fn on_failure(inner: &Rc<Inner>, message: String) {
    inner.open.set(false);
    inner
        .lost_at
        .set(inner.aggregator.borrow().latest_report_time());
    inner.aggregator.borrow_mut().on_disconnect(browser_now());
    inner.message.replace(message);
    let delay_ms = inner.retry_delay.get();
    inner
        .retry_delay
        .set((delay_ms * 2).min(MAX_RETRY_DELAY_MS));
    schedule_reconnect(inner, delay_ms);
}

/// Replaces the message with the reason why the stream does not open, once that is known.
fn show_obstacle(inner: &Rc<Inner>) {
    let weak = Rc::downgrade(inner);
    wasm_bindgen_futures::spawn_local(async move {
        let message = obstacle::diagnose().await;
        if let Some(inner) = weak.upgrade().filter(|inner| !inner.ever_open.get()) {
            inner.message.replace(message);
            inner.dirty.set(true);
        }
    });
}

/// Fetches the nodes' history and fills the gap that starts at `since`. 0 means before page load.
fn start_backfill(inner: &Rc<Inner>, since: u64) {
    let weak = Rc::downgrade(inner);
    let reconnected_at = browser_now();
    wasm_bindgen_futures::spawn_local(async move {
        let requested_at = browser_now();
        let recording = http::fetch_history(None).await;
        let Some(inner) = weak.upgrade() else { return };
        if let Some(mut recording) = recording {
            let mut aggregator = inner.aggregator.borrow_mut();
            let request = requested_at..=browser_now();
            let taken_at =
                *backfill::end_bounds(&recording.items, aggregator.history(), request).start();
            // A link's time may be needed before the first metrics, which keep the clock aligned.
            if since == 0 {
                let offset = signed(recording.taken.saturating_mul(1_000)) - signed(taken_at);
                inner.wall_clock.borrow_mut().align(browser_now(), offset);
            }
            recording
                .items
                .retain(|item| !aggregator.has_event(&item.item));
            aggregator.backfill(
                backfill::rebuild(recording, taken_at),
                since,
                reconnected_at,
            );
        }
        inner.is_backfilled.set(true);
        let live = Live(inner);
        if let Some(unix_time) = live.0.pending_seek.take()
            && let SeekOutcome::Failed(err) = live.seek_wall_clock(unix_time)
        {
            live.0.notice.emit(err.to_string());
        }
        live.0.changed.emit(());
    });
}

fn apply_batch(inner: &Inner, batch: Batch) {
    let mut aggregator = inner.aggregator.borrow_mut();
    aggregator.on_batch(browser_now(), batch.is_batch);
    for (at, item) in batch.items {
        match item {
            Item::Supervisor(item) => aggregator.on_item(at, item),
            Item::Node(report) => {
                inner.serving_node.set(Some(report.node));
                aggregator.on_report(at, report);
            }
        }
    }
    if batch.has_unknown_items {
        *inner.message.borrow_mut() = t!("live.other_version").to_string();
    }
}

fn schedule_reconnect(inner: &Rc<Inner>, delay_ms: u32) {
    let weak: Weak<Inner> = Rc::downgrade(inner);
    *inner.retry.borrow_mut() = Some(Timeout::new(delay_ms, move || {
        if let Some(inner) = weak.upgrade() {
            open(&inner);
        }
    }));
}
