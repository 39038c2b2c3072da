//! The live data source: a real cluster, observed through its nodes' reports (`wire::observe`).
//!
//! [`Live`] keeps a WebSocket to one node or supervisor, aggregates the reports into the
//! same [`ClusterView`] that the playground produces, and turns user actions into HTTP requests. If
//! the connection is lost, the last view stays on screen while it reconnects with exponential
//! backoff.
//!
//! | Module | Role |
//! |---|---|
//! | `socket`, `http` | Transports |
//! | `endpoint` | Chooses the node that the transports use, and leaves one that fails |
//! | `connection`, `status`, `obstacle` | Connects and reconnects, and reports the connection's state |
//! | `clock` | The timeline clock, and its conversion to the Unix time of a link |
//! | `reader` | Timestamps stream items, compensating for delivery delays |
//! | `peer_streams` | Streams from the other nodes, when a single node serves the UI |
//! | `aggregator` | Builds the view of any time from reports, with `node`, `shared_view` and `flights` |
//! | `history` | The reports of the last few minutes |
//! | `logs` | Makes the logs in that view show one moment |
//! | `outages`, `absences` | Which nodes are unreachable, and what became known of that later |
//! | `journal`, `feed` | The resulting `model::live` states, and their rows |
//! | `changes`, `crashes` | Membership changes and transfers in that history, and the user's crashes |
//! | `demo_key` | Checks that the suggested key holds none of the user's data |
//! | `backfill` | The history that the nodes recorded before the UI connected |
//! | `recorded` | History loaded from a file, without a cluster |
//! | `cursor`, `overview`, `timeline_data` | The time being viewed, and the timeline's data |
//! | `stats`, `health_log` | Polls the cluster's metrics once a second, and keeps the faults that they report |
//! | `replay` | An election, a write or a fault in slow motion |
//! | `actions`, `clients`, `requests` | Client operations and faults that the UI sends |

mod absences;
mod actions;
mod aggregator;
mod backfill;
pub mod changes;
mod clients;
mod clock;
mod cluster;
mod connection;
mod crashes;
mod cursor;
pub mod demo_key;
pub mod endpoint;
mod feed;
mod flights;
pub mod health;
pub mod health_log;
mod history;
pub mod http;
mod journal;
mod logs;
mod node;
mod obstacle;
mod outages;
pub mod overview;
mod peer_streams;
mod reader;
pub mod recorded;
pub mod replay;
pub mod requests;
mod shared_view;
mod socket;
pub mod stats;
mod status;
pub mod timeline_data;

pub use clock::browser_now;

pub use history::is_routine;
pub use status::STALE_AFTER;

use crate::base::text::t;
use crate::model::action::Action;
use crate::model::cluster::SeekOutcome;
use crate::model::live::Journal;
use crate::model::replicas::Replicas;
use aggregator::Aggregator;
use clients::ClientTable;
use clock::{PAGE_LOAD_TIME, WallClock, page_load_unix_time};
use connection::MIN_RETRY_DELAY_MS;
use cursor::Cursor;
use gloo_timers::callback::{Interval, Timeout};
use peer_streams::PeerStreams;
use raftwerk_wire::observe::Chaos;
use raftwerk_wire::view::{ClientView, ClusterView, EventView};
use recorded::Recorded;
use socket::Socket;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;
use timeline_data::LiveTimeline;
use yew::Callback;

/// The minimum time between change notifications.
const TICK_MS: u32 = 50;

/// A connection to a live cluster. Clones share it, and it closes when the last clone is dropped.
#[derive(Clone)]
pub struct Live(Rc<Inner>);

/// The state that the connection's callbacks and timers share with the UI.
struct Inner {
    aggregator: RefCell<Aggregator>,
    /// Set when showing a recording instead of a cluster.
    recorded: Option<Recorded>,
    /// The key range whose Raft group is observed, or `None` for the default group, `main`.
    range: Option<String>,
    /// The nodes of its replicas.
    replicas: RefCell<Replicas>,
    /// The time being viewed.
    cursor: Cell<Cursor>,
    clients: RefCell<ClientTable>,
    /// The replays of the user's last requests, each with the time of its response. They outlive the
    /// nodes that recorded them.
    request_replays: RefCell<VecDeque<(u64, Rc<replay::Replay>)>>,
    /// The last term whose election was loaded for the headline.
    failover_term: Cell<u64>,
    failover_replay: RefCell<Option<Rc<replay::Replay>>>,
    /// The fault injection requests to send, with one list per user action. The list at the front
    /// is being sent.
    pending_faults: RefCell<VecDeque<Vec<Chaos>>>,
    /// The latest faults that the server has accepted, each with the time of its request.
    requested_faults: RefCell<Vec<(u64, Chaos)>>,
    /// The latest measured failovers in microseconds, by the term that they began.
    failover_times: RefCell<BTreeMap<u64, u64>>,
    /// The time of the last tick, and the [`endpoint::epoch`] that it saw.
    ticked_at: Cell<u64>,
    epoch: Cell<u64>,
    /// When a tick last emitted `changed`.
    announced_at: Cell<u64>,
    /// The timers that tick in a hidden tab after its streams have fallen silent.
    wakeups: RefCell<Vec<Timeout>>,
    socket: RefCell<Option<Socket>>,
    /// The base URL at which `socket` was last opened.
    base: RefCell<String>,
    /// The node that served the stream before the page last changed nodes.
    abandoned_node: Cell<Option<u64>>,
    /// The node that serves the stream. `None` for a supervisor, the process that
    /// runs all nodes of a local cluster.
    serving_node: Cell<Option<u64>>,
    peers: PeerStreams,
    /// The timer for the next reconnection attempt.
    retry: RefCell<Option<Timeout>>,
    /// The timer that emits `changed`.
    ticker: RefCell<Option<Interval>>,
    retry_delay: Cell<u32>,
    /// Whether the socket is delivering reports.
    open: Cell<bool>,
    /// Whether the socket has ever delivered a report.
    ever_open: Cell<bool>,
    /// While disconnected, the time of the last report.
    lost_at: Cell<Option<u64>>,
    /// Whether anything has changed since `changed` was last emitted.
    dirty: Cell<bool>,
    /// The connection error or notice to show. Empty if there is none.
    message: RefCell<String>,
    /// The start of a period whose reports the browser missed, or 0 for all time before the page
    /// load. It is cleared when the UI reconnects and requests that period's history from the
    /// nodes, which is called a backfill.
    gap_start: Cell<Option<u64>>,
    /// Whether the initial backfill has finished or failed.
    is_backfilled: Cell<bool>,
    wall_clock: RefCell<WallClock>,
    /// The time in the URL that opened the page, in Unix milliseconds. The view seeks to it once
    /// the backfill has finished.
    pending_seek: Cell<Option<u64>>,
    /// The time and message of the last fault that the server rejected.
    last_rejection: RefCell<Option<(u64, String)>>,
    /// Requests a redraw.
    changed: Callback<()>,
    /// Shows an error to the user.
    notice: Callback<String>,
}

impl PartialEq for Live {
    fn eq(&self, other: &Live) -> bool {
        Rc::ptr_eq(&self.0, &other.0)
    }
}

impl Live {
    /// The observed range, or `None` for `main`.
    #[must_use]
    pub fn range(&self) -> Option<String> {
        self.0.range.clone()
    }

    /// The time being viewed, in microseconds on the timeline clock.
    #[must_use]
    pub fn now(&self) -> u64 {
        let playback_time = self.0.recorded.as_ref().and_then(Recorded::playback_time);
        let moment = playback_time.or(self.0.cursor.get().paused_at);
        moment.unwrap_or_else(browser_now)
    }

    /// The current time, or the end of the recording. An opened recording ends at `PAGE_LOAD_TIME`.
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
        self.0.cursor.get().paused_at.is_none()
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

    /// The cluster at the time being viewed, without logs and keys, which the cluster diagram (the
    /// stage) does not draw.
    #[must_use]
    pub fn stage_snapshot(&self) -> ClusterView {
        let with_logs_and_keys = false;
        self.build_view(with_logs_and_keys)
    }

    /// The cluster at the time being viewed, including logs and keys.
    #[must_use]
    pub fn complete_view(&self) -> ClusterView {
        let with_logs_and_keys = true;
        self.build_view(with_logs_and_keys)
    }

    /// The nodes' current state, without logs and keys, even while an earlier time is being viewed.
    fn present(&self) -> ClusterView {
        let with_details = false;
        let aggregator = self.0.aggregator.borrow();
        aggregator.view(self.latest_time(), with_details)
    }

    /// The clients' current state, even while an earlier time is being viewed.
    #[must_use]
    pub fn clients(&self) -> Vec<ClientView> {
        self.0.clients.borrow().view(browser_now())
    }

    fn build_view(&self, with_logs_and_keys: bool) -> ClusterView {
        let now = self.now();
        let clients = self.0.clients.borrow();
        let aggregator = self.0.aggregator.borrow();
        let nodes = if self.check_step().is_some() {
            // These nodes are suspected of breaking Raft's rules, so nothing follows from those.
            aggregator.view(now, with_logs_and_keys)
        } else if with_logs_and_keys && self.is_following() && self.0.recorded.is_none() {
            logs::paced_view(&aggregator, now)
        } else {
            logs::aligned_view(&aggregator, now, with_logs_and_keys)
        };
        let mut view = ClusterView {
            clients: clients.view(now),
            client_flights: clients.flights(now),
            ..nodes
        };
        if self.0.recorded.is_none() {
            flights::hide_background_reads(&mut view);
        }
        view
    }

    /// Like [`Live::last_events`], with the limit that the panels use.
    #[must_use]
    pub fn events(&self) -> Vec<EventView> {
        self.0.aggregator.borrow().events(self.now())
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

    /// Announces data about this cluster that arrived outside its event stream.
    pub fn request_render(&self) {
        self.0.changed.emit(());
    }

    pub fn set_replicas(&self, replicas: Replicas) {
        self.0.replicas.replace(replicas);
    }

    /// Sets the faults that the feed and the timeline show.
    pub fn set_health(&self, health: Rc<health_log::HealthLog>) {
        self.0.aggregator.borrow_mut().set_health(health);
    }

    /// The cluster's states up to `now`.
    #[must_use]
    pub fn journal(&self, replicas: &Replicas, now: u64) -> Journal {
        journal::build(self.0.aggregator.borrow().history(), replicas, now)
    }

    /// The time until a node restarts by itself after the user's crash.
    #[must_use]
    pub fn restarts_in(&self, node: u64, moment: u64) -> Option<u64> {
        let aggregator = self.0.aggregator.borrow();
        let crash = aggregator.history().crash_at(node, moment)?;
        Some((crash.at + crashes::CRASH_DOWNTIME).saturating_sub(moment))
    }

    /// The data for the timeline below the stage.
    #[must_use]
    pub fn timeline_data(&self, replicas: &Replicas, now: u64) -> LiveTimeline {
        let aggregator = self.0.aggregator.borrow();
        let cursor = self.0.cursor.get().paused_at;
        let mut overview = overview::overview(aggregator.history(), replicas, now);
        let lost = self.lost_elections();
        for mark in &mut overview.marks {
            if let overview::MarkKind::Election { has_replay } = &mut mark.kind {
                *has_replay &= !lost.contains(&mark.at);
            }
        }
        LiveTimeline {
            age: self.age(),
            overview,
            cursor: cursor.map(|_| self.now()),
            recorded_at: self.recorded_at(),
            events_from: aggregator.history().events_from(),
            messages_from: aggregator.flights_from(),
        }
    }
}

impl Inner {
    fn new(aggregator: Aggregator, changed: Callback<()>, notice: Callback<String>) -> Inner {
        Inner {
            aggregator: RefCell::new(aggregator),
            recorded: None,
            range: None,
            replicas: RefCell::default(),
            cursor: Cell::default(),
            clients: RefCell::default(),
            request_replays: RefCell::default(),
            failover_term: Cell::default(),
            failover_replay: RefCell::default(),
            pending_faults: RefCell::default(),
            requested_faults: RefCell::default(),
            failover_times: RefCell::default(),
            ticked_at: Cell::default(),
            epoch: Cell::new(endpoint::epoch()),
            announced_at: Cell::default(),
            wakeups: RefCell::default(),
            socket: RefCell::default(),
            base: RefCell::default(),
            abandoned_node: Cell::default(),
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
            // Everything before the page load is missing until the first backfill.
            gap_start: Cell::new(Some(0)),
            is_backfilled: Cell::new(false),
            wall_clock: RefCell::new(WallClock::new(page_load_unix_time())),
            pending_seek: Cell::default(),
            last_rejection: RefCell::default(),
            changed,
            notice,
        }
    }
}
