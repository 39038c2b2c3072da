//! The live data source: a real cluster, observed through its nodes' reports (`wire::observe`).
//!
//! [`Live`] keeps a WebSocket to the server that serves the UI, aggregates the reports into the
//! same [`ClusterView`] that the playground produces, and turns user actions into HTTP requests. If
//! the connection is lost, the last view stays on screen while it reconnects with exponential
//! backoff.
//!
//! | Module | Role |
//! |---|---|
//! | `socket`, `http` | Transports |
//! | `reader` | Timestamps stream items, compensating for delivery delays |
//! | `peer_streams` | Streams from the other nodes, when a single node serves the UI |
//! | `aggregator` | Builds the view of any time from reports, with `node`, `shared_view` and `flights` |
//! | `history` | The reports of the last few minutes |
//! | `backfill` | The history that the nodes recorded before the UI connected |
//! | `recorded` | History loaded from a file, without a cluster |
//! | `cursor`, `overview`, `timeline_data` | The time being viewed, and the timeline's data |
//! | `replay` | An election, a write or a fault in slow motion |
//! | `clients`, `requests` | Client operations and faults that the UI sends |

mod aggregator;
mod backfill;
mod clients;
pub mod console;
mod cursor;
pub mod data;
mod flights;
mod history;
pub mod http;
mod node;
pub mod overview;
mod peer_streams;
mod reader;
pub mod recorded;
pub mod replay;
pub mod requests;
mod shared_view;
mod socket;
pub mod timeline_data;

use crate::app::action::Action;
use crate::text::t;
use aggregator::Aggregator;
use clients::ClientTable;
use cursor::Cursor;
pub use cursor::SeekOutcome;
use gloo_timers::callback::{Interval, Timeout};
pub use history::is_routine;
use peer_streams::PeerStreams;
use raftwerk_sim::{Action as SimAction, Op, TimelineMarker};
use raftwerk_wire::observe::Chaos;
use raftwerk_wire::view::{ClientView, ClusterView, EventView};
use reader::{Batch, Item};
use recorded::Recorded;
use socket::{Socket, SocketEvent};
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::{Rc, Weak};
use timeline_data::LiveTimeline;
use yew::Callback;

/// The minimum time between change notifications.
const TICK_MS: u32 = 50;
/// The UI redraws after this many ticks even without changes, so that displayed ages advance.
const MAX_IDLE_TICKS: u32 = 8;
/// A view older than this is not labeled live (microseconds).
pub const STALE_AFTER: u64 = 1_000_000;
/// The cluster counts as silent when its newest report is older than this (microseconds).
const SILENT_AFTER: u64 = 2_000_000;
/// The bounds of the reconnection backoff.
const MIN_RETRY_DELAY_MS: u32 = 500;
const MAX_RETRY_DELAY_MS: u32 = 8_000;
/// How long a rejected action's error stays in the status bar (microseconds).
const REJECTION_DISPLAY_TIME: u64 = 6_000_000;
/// Maximum faults in one action, and maximum queued actions.
const MAX_FAULTS: usize = 64;
/// The timeline clock's value at page load (microseconds). It is over a year, so that earlier
/// events have positive times, and small enough to be exact in an `f64`.
const PAGE_LOAD_TIME: u64 = 1 << 45;

/// The connection status shown in the top bar.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LiveStatus {
    /// The number of nodes that are reporting.
    pub connected_nodes: usize,
    /// The number of known nodes.
    pub total: usize,
    /// Whether the server accepts fault injection requests.
    pub chaos_allowed: bool,
    /// Whether the stream comes from a supervisor and not from a single node.
    pub supervisor: bool,
    /// The node that serves the UI, or `None` for a supervisor.
    pub serving_node: Option<u64>,
    /// An error or notice. Empty if there is none.
    pub message: String,
}

/// A connection to a live cluster. Clones share it, and it closes when the last clone is dropped.
#[derive(Clone)]
pub struct Live(Rc<Inner>);

struct Inner {
    aggregator: RefCell<Aggregator>,
    /// Set when showing a recording instead of a cluster.
    recorded: Option<Recorded>,
    /// The observed range, or `None` for `main`.
    range: Option<String>,
    cursor: Cell<Cursor>,
    clients: RefCell<ClientTable>,
    /// The faults of each unfinished action. The first is being sent.
    pending_faults: RefCell<VecDeque<Vec<Chaos>>>,
    socket: RefCell<Option<Socket>>,
    /// The node that serves the UI, or `None` for a supervisor.
    serving_node: Cell<Option<u64>>,
    peers: PeerStreams,
    retry: RefCell<Option<Timeout>>,
    ticker: RefCell<Option<Interval>>,
    retry_delay: Cell<u32>,
    open: Cell<bool>,
    ever_open: Cell<bool>,
    /// While disconnected, the time of the last report.
    lost_at: Cell<Option<u64>>,
    dirty: Cell<bool>,
    message: RefCell<String>,
    /// The start of a gap in the stream, until its backfill is requested. 0 means before page load.
    gap_start: Cell<Option<u64>>,
    /// Whether the initial backfill has finished or failed.
    is_backfilled: Cell<bool>,
    /// The page load time in Unix microseconds. It is corrected to the cluster's clock once that is
    /// known, so that a link refers to the same time in every browser.
    page_loaded_at: Cell<u64>,
    /// A link's Unix time in milliseconds, to seek to once the backfill has finished.
    pending_seek: Cell<Option<u64>>,
    /// The time and message of the last fault that the server rejected.
    last_rejection: RefCell<Option<(u64, String)>>,
    changed: Callback<()>,
    notice: Callback<String>,
}

impl PartialEq for Live {
    fn eq(&self, other: &Live) -> bool {
        Rc::ptr_eq(&self.0, &other.0)
    }
}

impl Live {
    /// Connects to the server of this page; later failures are reported through `notice`.
    #[must_use]
    pub fn connect_with(
        range: Option<String>,
        on_change: Callback<()>,
        notice: Callback<String>,
    ) -> Live {
        let inner = Rc::new(Inner {
            is_backfilled: Cell::new(range.is_some()),
            range,
            ..Inner::new(Aggregator::new(browser_now()), on_change, notice)
        });
        let weak = Rc::downgrade(&inner);
        let idle_ticks = Cell::new(0);
        *inner.ticker.borrow_mut() = Some(Interval::new(TICK_MS, move || {
            let Some(inner) = weak.upgrade() else { return };
            idle_ticks.set(idle_ticks.get() + 1);
            // New reports do not change a view of the past. Only its age needs redrawing.
            let paused = inner.cursor.get().0.is_some();
            if (inner.dirty.replace(false) && !paused) || idle_ticks.get() >= MAX_IDLE_TICKS {
                idle_ticks.set(0);
                if inner.open.get() && inner.gap_start.get().is_none() {
                    peer_streams::follow(&inner);
                }
                inner.changed.emit(());
            }
        }));
        open(&inner);
        Live(inner)
    }

    /// The observed range, or `None` for `main`.
    #[must_use]
    pub fn range(&self) -> Option<String> {
        self.0.range.clone()
    }

    /// The time being viewed, in microseconds on the timeline clock.
    #[must_use]
    pub fn now(&self) -> u64 {
        let recorded = self.0.recorded.as_ref().and_then(Recorded::now);
        let moment = recorded.or(self.0.cursor.get().0);
        moment.or(self.0.lost_at.get()).unwrap_or_else(browser_now)
    }

    /// The age of the last known state, while the connection is lost.
    #[must_use]
    pub fn disconnected_for(&self) -> Option<u64> {
        Some(browser_now().saturating_sub(self.0.lost_at.get()?))
    }

    /// Now, or the end of the recording.
    #[must_use]
    pub fn latest_time(&self) -> u64 {
        self.0
            .recorded
            .as_ref()
            .map_or_else(browser_now, |_| PAGE_LOAD_TIME)
    }

    /// Whether the view tracks the present, as opposed to being paused at an earlier time.
    #[must_use]
    pub fn is_following(&self) -> bool {
        self.0.cursor.get().0.is_none()
    }

    /// The age of the newest report from any node, if it exceeds [`STALE_AFTER`].
    #[must_use]
    pub fn age(&self) -> Option<u64> {
        let newest = self.0.aggregator.borrow().latest_report_time()?;
        Some(self.latest_time().saturating_sub(newest)).filter(|age| *age > STALE_AFTER)
    }

    /// Whether the nodes have stopped reporting.
    #[must_use]
    pub fn is_silent(&self) -> bool {
        self.age().is_some_and(|age| age > SILENT_AFTER)
    }

    /// Moves the view to another time in the history, or back to the present.
    #[must_use]
    pub fn seek(&self, action: &Action) -> SeekOutcome {
        let mut cursor = self.0.cursor.get();
        let outcome = match &self.0.recorded {
            Some(recorded) => recorded.seek(&mut cursor, action, &self.0.aggregator.borrow()),
            None => cursor.seek(action, &self.0.aggregator.borrow(), browser_now()),
        };
        self.0.cursor.set(cursor);
        outcome
    }

    /// The time being viewed in Unix milliseconds, or `None` for the present.
    #[must_use]
    pub fn wall_clock_ms(&self) -> Option<u64> {
        if let Some(unix_time) = self.0.pending_seek.get() {
            return Some(unix_time);
        }
        let moment = self.0.cursor.get().0?;
        let unix_time = moment.saturating_add(self.0.page_loaded_at.get());
        // Rounded up: a link to an event must not lead to the moment before it.
        Some(unix_time.saturating_sub(PAGE_LOAD_TIME).div_ceil(1_000))
    }

    /// Seeks to a link's time in Unix milliseconds. The seek is deferred until the backfill
    /// finishes.
    #[must_use]
    pub fn seek_wall_clock(&self, unix_time: u64) -> SeekOutcome {
        if !self.0.is_backfilled.get() {
            self.0.pending_seek.set(Some(unix_time));
            return SeekOutcome::Moved;
        }
        let moment = unix_time
            .saturating_mul(1_000)
            .saturating_add(PAGE_LOAD_TIME);
        let moment = moment.saturating_sub(self.0.page_loaded_at.get());
        // Links have millisecond precision, so allow for 1 ms of rounding.
        let from = self.0.aggregator.borrow().history().complete_from();
        let is_in_history = from > 0 && moment + 1_000 > from;
        if !is_in_history || moment > browser_now() {
            return SeekOutcome::Failed(t!("live.link_expired"));
        }
        self.seek(&Action::SeekTime(moment))
    }

    /// The cluster at the time being viewed, without logs and keys, which the stage does not draw.
    #[must_use]
    pub fn stage_snapshot(&self) -> ClusterView {
        self.build_view(false)
    }

    /// The cluster at the time being viewed, including logs and keys.
    #[must_use]
    pub fn complete_view(&self) -> ClusterView {
        self.build_view(true)
    }

    /// The clients' current state, even while an earlier time is being viewed.
    #[must_use]
    pub fn clients(&self) -> Vec<ClientView> {
        self.0.clients.borrow().view(browser_now())
    }

    fn build_view(&self, with_logs_and_keys: bool) -> ClusterView {
        let now = self.now();
        let clients = self.0.clients.borrow();
        ClusterView {
            clients: clients.view(now),
            client_flights: clients.flights(now),
            ..self.0.aggregator.borrow().view(now, with_logs_and_keys)
        }
    }

    /// The last events up to the moment shown, newest last.
    #[must_use]
    pub fn events(&self) -> Vec<EventView> {
        self.0.aggregator.borrow().events(self.now())
    }

    /// The last faults up to the moment shown, newest last.
    #[must_use]
    pub fn faults(&self, limit: usize) -> Vec<TimelineMarker> {
        overview::last_faults(self.0.aggregator.borrow().history(), self.now(), limit)
    }

    /// Up to `limit` events that precede the time being viewed, newest last.
    #[must_use]
    pub fn last_events(&self, limit: usize) -> Vec<EventView> {
        self.0
            .aggregator
            .borrow()
            .history()
            .events(self.now(), limit)
    }

    /// Looks up an event by ID.
    #[must_use]
    pub fn event(&self, id: u64) -> Option<EventView> {
        let aggregator = self.0.aggregator.borrow();
        aggregator
            .history()
            .find_event(id)
            .map(|record| (*record.event).clone())
    }

    /// The data for the timeline below the stage.
    #[must_use]
    pub fn timeline_data(&self) -> LiveTimeline {
        let aggregator = self.0.aggregator.borrow();
        let cursor = self.0.cursor.get().0;
        LiveTimeline {
            age: self.age(),
            overview: overview::overview(aggregator.history(), self.latest_time()),
            cursor: cursor.map(|_| self.now()),
            recorded_at: self.recorded_at(),
            events_from: aggregator.history().events_from(),
            messages_from: aggregator.flights_from(),
        }
    }

    /// The connection status for the top bar.
    #[must_use]
    pub fn status(&self) -> LiveStatus {
        let aggregator = self.0.aggregator.borrow();
        let (connected_nodes, total) = aggregator.connected(self.latest_time());
        let rejection = self.0.last_rejection.borrow().clone();
        let message = match rejection {
            _ if self.recorded_at().is_some() => {
                let recorded = self.0.recorded.as_ref();
                recorded.map_or_else(String::new, Recorded::description)
            }
            Some((at, err)) if browser_now().saturating_sub(at) < REJECTION_DISPLAY_TIME => err,
            _ if self.0.message.borrow().is_empty() => match &self.0.range {
                Some(name) => t!("live.range_shown", name),
                None => aggregator.security_warning.clone(),
            },
            _ => self.0.message.borrow().clone(),
        };
        LiveStatus {
            connected_nodes,
            total,
            chaos_allowed: aggregator.chaos(),
            supervisor: aggregator.supervisor(),
            serving_node: self.0.serving_node.get(),
            message,
        }
    }

    /// Starts a client operation or queues a fault. Later failures are reported through `notice`.
    ///
    /// # Errors
    /// A message for the user if the action cannot be started.
    pub fn act(&self, action: &SimAction) -> Result<(), String> {
        if !self.is_following() {
            return Err(t!("live.read_only").to_string());
        }
        if self.0.range.is_some() {
            return Err(t!("live.only_main").to_string());
        }
        if let SimAction::Request { client, node, op } = action {
            return self.start_operation(*client, *node, op);
        }
        if !self.0.open.get() {
            return Err(t!("live.not_connected").to_string());
        }
        let faults = requests::faults_for_action(action, &self.0.aggregator.borrow().members())?;
        let mut pending = self.0.pending_faults.borrow_mut();
        if faults.len() > MAX_FAULTS || pending.len() >= MAX_FAULTS {
            return Err(t!("live.too_many_faults").to_string());
        }
        pending.push_back(faults);
        // With a longer queue, the sender task is already running.
        if pending.len() == 1 {
            wasm_bindgen_futures::spawn_local(send_faults(self.0.clone()));
        }
        Ok(())
    }

    /// Sends a client operation in the background and records its outcome in the client table.
    fn start_operation(&self, client: u64, node: u64, op: &Op) -> Result<(), String> {
        op.validate()?;
        let request_id = self
            .0
            .clients
            .borrow_mut()
            .start(browser_now(), client, node, op)?;
        self.0.dirty.set(true);
        let (inner, op) = (self.0.clone(), op.clone());
        wasm_bindgen_futures::spawn_local(async move {
            let (response, outcome) = http::execute(&op, node).await;
            inner.clients.borrow_mut().complete(
                browser_now(),
                client,
                request_id,
                response,
                outcome,
            );
            inner.dirty.set(true);
        });
        Ok(())
    }
}

impl Inner {
    fn new(aggregator: Aggregator, changed: Callback<()>, notice: Callback<String>) -> Inner {
        Inner {
            aggregator: RefCell::new(aggregator),
            recorded: None,
            range: None,
            cursor: Cell::default(),
            clients: RefCell::default(),
            pending_faults: RefCell::default(),
            socket: RefCell::default(),
            serving_node: Cell::default(),
            peers: PeerStreams::default(),
            retry: RefCell::default(),
            ticker: RefCell::default(),
            retry_delay: Cell::new(MIN_RETRY_DELAY_MS),
            open: Cell::new(false),
            ever_open: Cell::new(false),
            lost_at: Cell::default(),
            dirty: Cell::new(true),
            message: RefCell::new(t!("live.connecting").to_string()),
            gap_start: Cell::new(Some(0)),
            is_backfilled: Cell::new(false),
            page_loaded_at: Cell::new(page_began()),
            pending_seek: Cell::default(),
            last_rejection: RefCell::default(),
            changed,
            notice,
        }
    }
}

/// When the page was opened, in microseconds since 1970 by the browser's clock.
fn page_began() -> u64 {
    let clock = web_sys::window().and_then(|window| window.performance());
    clock.map_or(0, |clock| (clock.time_origin() * 1_000.0) as u64)
}

/// Now on the clock of the timeline, microseconds.
#[must_use]
pub fn browser_now() -> u64 {
    PAGE_LOAD_TIME + (crate::playground::driver::real_now() * 1_000.0) as u64
}

/// Sends one fault at a time, so that a heal cannot overtake the partition before it.
async fn send_faults(inner: Rc<Inner>) {
    let next = || {
        inner
            .pending_faults
            .borrow_mut()
            .front_mut()
            .map(std::mem::take)
    };
    while let Some(faults) = next() {
        for fault in &faults {
            if let Err(err) = http::fault(fault).await {
                inner.notice.emit(err.clone());
                *inner.last_rejection.borrow_mut() = Some((browser_now(), err));
                break;
            }
        }
        inner.pending_faults.borrow_mut().pop_front();
        inner.dirty.set(true);
    }
}

/// Opens the WebSocket, resuming after the last report received if possible.
fn open(inner: &Rc<Inner>) {
    let weak = Rc::downgrade(inner);
    // A different replica may serve a range's stream this time, so it cannot be resumed.
    let own = inner.serving_node.get().filter(|_| inner.range.is_none());
    inner.serving_node.set(own);
    let resume = own.and_then(|own| inner.aggregator.borrow().resume_position(own));
    let socket = Socket::open(inner.range.as_deref(), None, resume, move |report| {
        if let Some(inner) = weak.upgrade() {
            on_socket_event(&inner, report);
        }
    });
    match socket {
        Ok(socket) => *inner.socket.borrow_mut() = Some(socket),
        Err(err) => *inner.message.borrow_mut() = err,
    }
}

/// Aggregates incoming reports, and reconnects if the stream ends.
fn on_socket_event(inner: &Rc<Inner>, event: SocketEvent) {
    // Remember where the gap starts, so that it can be backfilled after reconnecting.
    if !matches!(event, SocketEvent::Message(_)) && inner.gap_start.get().is_none() {
        inner
            .gap_start
            .set(inner.aggregator.borrow().latest_report_time());
    }
    match event {
        SocketEvent::Message(batch) => {
            if !inner.open.replace(true) {
                inner.ever_open.set(true);
                inner.lost_at.set(None);
                inner.retry_delay.set(MIN_RETRY_DELAY_MS);
                inner.message.borrow_mut().clear();
            }
            // Nodes record history only for `main`.
            if let Some(since) = inner.gap_start.take().filter(|_| inner.range.is_none()) {
                start_backfill(inner, since);
            }
            apply_batch(inner, batch);
        }
        SocketEvent::Interrupted => {
            inner.peers.clear();
            schedule_reconnect(inner, 0);
        }
        SocketEvent::Failed => {
            inner.open.set(false);
            inner.peers.clear();
            inner
                .lost_at
                .set(inner.aggregator.borrow().latest_report_time());
            inner.aggregator.borrow_mut().on_disconnect(browser_now());
            *inner.message.borrow_mut() = if inner.ever_open.get() {
                t!("live.reconnecting").to_string()
            } else if let Some(name) = &inner.range {
                t!("live.range_unreachable", name)
            } else {
                t!("live.no_cluster").to_string()
            };
            let delay_ms = inner.retry_delay.get();
            inner
                .retry_delay
                .set((delay_ms * 2).min(MAX_RETRY_DELAY_MS));
            schedule_reconnect(inner, delay_ms);
        }
    }
    inner.dirty.set(true);
}

/// Fetches the nodes' history and fills the gap that starts at `since`. 0 means before page load.
fn start_backfill(inner: &Rc<Inner>, since: u64) {
    let weak = Rc::downgrade(inner);
    let reconnected_at = browser_now();
    wasm_bindgen_futures::spawn_local(async move {
        // The nodes capture their history on receipt, but the download takes a while.
        let requested_at = browser_now();
        let recording = http::fetch_history(None).await;
        let Some(inner) = weak.upgrade() else { return };
        if let Some(mut recording) = recording {
            // The first response aligns the timeline clock with the cluster's wall clock.
            if since == 0 {
                let date = recording.taken.saturating_mul(1_000);
                inner
                    .page_loaded_at
                    .set(date.saturating_sub(requested_at - PAGE_LOAD_TIME));
            }
            let mut aggregator = inner.aggregator.borrow_mut();
            recording
                .items
                .retain(|item| !aggregator.has_event(&item.item));
            aggregator.backfill(
                backfill::rebuild(recording, requested_at),
                since,
                reconnected_at,
            );
        }
        inner.is_backfilled.set(true);
        let live = Live(inner);
        if let Some(date) = live.0.pending_seek.take()
            && let SeekOutcome::Failed(err) = live.seek_wall_clock(date)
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
