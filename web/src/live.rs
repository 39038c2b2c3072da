//! The live source: real processes, seen through their own reports (`wire::observe`).
//!
//! [`Live`] keeps a WebSocket to the server of the page, folds what arrives into the same
//! [`ClusterView`] the playground makes, and turns the same interventions into HTTP requests.
//! A lost connection keeps the last picture, growing old, and is tried again with back-off.
//!
//! | file | is |
//! |---|---|
//! | `socket`, `http` | the wires |
//! | `reader` | when each item of a stream happened, however late it is read |
//! | `peer_streams` | the streams of the other nodes, where a single node serves the page |
//! | `aggregator` | from reports to the picture of any moment, with `node`, `shared_view`, `flights` |
//! | `history` | what was received in the last minutes |
//! | `backfill` | what the nodes kept themselves, from before the page was opened |
//! | `recorded` | the same from a file, without a cluster |
//! | `cursor`, `overview`, `timeline_data` | looking back: the moment shown, and the data of the timeline |
//! | `replay` | an election, a write or a fault in slow motion |
//! | `clients`, `requests` | what the page itself asks |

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
use raftwerk_sim::{Action as SimAction, Landmark, Op};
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

/// Changes are reported at most this often (milliseconds).
const BEAT: u32 = 50;
/// Ages grow on screen at least this often (in beats).
const AGE_BEATS: u32 = 8;
/// A picture that is older than this is not called live (microseconds).
pub const STALE_AFTER: u64 = 1_000_000;
/// Of a picture that is older than this, nothing is said in the present tense (microseconds).
const NO_NEWS: u64 = 2_000_000;
/// First and longest pause before another attempt to connect (milliseconds).
const FIRST_PAUSE: u32 = 500;
const LONGEST_PAUSE: u32 = 8_000;
/// How long a refusal stays in the top bar (microseconds).
const REFUSAL_SHOWN: u64 = 6_000_000;
/// Maximum faults in one action, and maximum queued actions.
const MOST_FAULTS: usize = 64;
/// The page's clock when the page begins (microseconds): more than a year, so that what nodes did
/// long before has its place on it, and little enough to be exact in a float.
const BEGUN: u64 = 1 << 45;

/// What the top bar says about the live source.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LiveStatus {
    /// Nodes that are heard.
    pub connected_nodes: usize,
    /// Nodes known of.
    pub total: usize,
    /// Whether faults may be asked for.
    pub chaos_allowed: bool,
    /// Whether the stream comes from a supervisor and not from a single node.
    pub supervisor: bool,
    /// The node that serves the page, if it is one.
    pub serving_node: Option<u64>,
    /// What is wrong, or empty.
    pub message: String,
}

/// A connection to a live cluster. Clones share it; it ends with the last of them.
#[derive(Clone)]
pub struct Live(Rc<Inner>);

struct Inner {
    aggregator: RefCell<Aggregator>,
    /// What is shown is a recording.
    recorded: Option<Recorded>,
    /// The range that is observed; `None`: `main`.
    range: Option<String>,
    cursor: Cell<Cursor>,
    clients: RefCell<ClientTable>,
    /// The faults of each unfinished action. The first is being sent.
    pending_faults: RefCell<VecDeque<Vec<Chaos>>>,
    socket: RefCell<Option<Socket>>,
    /// The node that serves the page, if it is one.
    own: Cell<Option<u64>>,
    others: PeerStreams,
    retry: RefCell<Option<Timeout>>,
    ticker: RefCell<Option<Interval>>,
    retry_delay: Cell<u32>,
    open: Cell<bool>,
    ever_open: Cell<bool>,
    /// While the connection is lost: the last moment at which the state was known.
    lost_at: Cell<Option<u64>>,
    dirty: Cell<bool>,
    message: RefCell<String>,
    /// From when on the page has missed something, until it has asked for what the nodes kept.
    missed: Cell<Option<u64>>,
    /// Whether what they kept from before the page has come, or will not.
    is_backfilled: Cell<bool>,
    /// When the page began, in microseconds since 1970. It goes by the cluster's clock as soon as
    /// that is known, so that a link means the same moment in every browser.
    began: Cell<u64>,
    /// The moment of a link, until the past has come.
    pending_seek: Cell<Option<u64>>,
    /// The last thing asked for that was refused later, and when.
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
            ..Inner::of(Aggregator::new(browser_now()), on_change, notice)
        });
        let (weak, beats) = (Rc::downgrade(&inner), Cell::new(0));
        *inner.ticker.borrow_mut() = Some(Interval::new(BEAT, move || {
            let Some(inner) = weak.upgrade() else { return };
            beats.set(beats.get() + 1);
            // A moment of the past changes no more; only how long ago it was.
            let paused = inner.cursor.get().0.is_some();
            if (inner.dirty.replace(false) && !paused) || beats.get() >= AGE_BEATS {
                beats.set(0);
                if inner.open.get() && inner.missed.get().is_none() {
                    peer_streams::follow(&inner);
                }
                inner.changed.emit(());
            }
        }));
        open(&inner);
        Live(inner)
    }

    /// The range that is observed; `None`: `main`.
    #[must_use]
    pub fn range(&self) -> Option<String> {
        self.0.range.clone()
    }

    /// The moment shown on the page's clock, microseconds.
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
        self.0.recorded.as_ref().map_or_else(browser_now, |_| BEGUN)
    }

    /// Whether the picture follows the cluster.
    #[must_use]
    pub fn is_following(&self) -> bool {
        self.0.cursor.get().0.is_none()
    }

    /// How old the newest state of any node is, if it is too old to be called live.
    #[must_use]
    pub fn age(&self) -> Option<u64> {
        let newest = self.0.aggregator.borrow().latest_report_time()?;
        Some(self.latest_time().saturating_sub(newest)).filter(|age| *age > STALE_AFTER)
    }

    /// Whether the nodes have stopped reporting.
    #[must_use]
    pub fn is_silent(&self) -> bool {
        self.age().is_some_and(|age| age > NO_NEWS)
    }

    /// Goes to another moment of the last minutes, or back to now.
    #[must_use]
    pub fn seek(&self, action: &Action) -> SeekOutcome {
        let mut cursor = self.0.cursor.get();
        let arrival = match &self.0.recorded {
            Some(recorded) => recorded.seek(&mut cursor, action, &self.0.aggregator.borrow()),
            None => cursor.seek(action, &self.0.aggregator.borrow(), browser_now()),
        };
        self.0.cursor.set(cursor);
        arrival
    }

    /// The moment shown, in milliseconds since 1970; `None`: now.
    #[must_use]
    pub fn wall_clock_ms(&self) -> Option<u64> {
        if let Some(date) = self.0.pending_seek.get() {
            return Some(date);
        }
        let moment = self.0.cursor.get().0?;
        let date = moment.saturating_add(self.0.began.get());
        // Rounded up: a link to an event must not lead to the moment before it.
        Some(date.saturating_sub(BEGUN).div_ceil(1_000))
    }

    /// Goes to the moment of a link, as soon as it is known what the nodes kept.
    #[must_use]
    pub fn seek_wall_clock(&self, date: u64) -> SeekOutcome {
        if !self.0.is_backfilled.get() {
            self.0.pending_seek.set(Some(date));
            return SeekOutcome::Moved;
        }
        let moment = date.saturating_mul(1_000).saturating_add(BEGUN);
        let moment = moment.saturating_sub(self.0.began.get());
        // A link has whole milliseconds.
        let from = self.0.aggregator.borrow().history().complete_from();
        let kept = from > 0 && moment + 1_000 > from;
        if !kept || moment > browser_now() {
            return SeekOutcome::Failed(t!("live.link_expired"));
        }
        self.seek(&Action::SeekTime(moment))
    }

    /// What the stage shows of the moment shown: no logs, no keys.
    #[must_use]
    pub fn stage_snapshot(&self) -> ClusterView {
        self.picture(false)
    }

    /// The whole picture of the moment shown.
    #[must_use]
    pub fn complete_view(&self) -> ClusterView {
        self.picture(true)
    }

    /// The clients now, even while the past is shown.
    #[must_use]
    pub fn clients(&self) -> Vec<ClientView> {
        self.0.clients.borrow().view(browser_now())
    }

    fn picture(&self, whole: bool) -> ClusterView {
        let (now, book) = (self.now(), self.0.clients.borrow());
        ClusterView {
            clients: book.view(now),
            client_flights: book.flights(now),
            ..self.0.aggregator.borrow().view(now, whole)
        }
    }

    /// The last events up to the moment shown, newest last.
    #[must_use]
    pub fn events(&self) -> Vec<EventView> {
        self.0.aggregator.borrow().events(self.now())
    }

    /// The last faults up to the moment shown, newest last.
    #[must_use]
    pub fn faults(&self, most: usize) -> Vec<Landmark> {
        overview::last_faults(self.0.aggregator.borrow().history(), self.now(), most)
    }

    /// More events.
    #[must_use]
    pub fn last_events(&self, most: usize) -> Vec<EventView> {
        self.0
            .aggregator
            .borrow()
            .history()
            .events(self.now(), most)
    }

    /// An event by its number.
    #[must_use]
    pub fn event(&self, id: u64) -> Option<EventView> {
        let fold = self.0.aggregator.borrow();
        fold.history()
            .find_event(id)
            .map(|record| (*record.event).clone())
    }

    /// The last minutes, for the bar below the stage.
    #[must_use]
    pub fn timeline_data(&self) -> LiveTimeline {
        let fold = self.0.aggregator.borrow();
        let cursor = self.0.cursor.get().0;
        LiveTimeline {
            age: self.age(),
            overview: overview::overview(fold.history(), self.latest_time()),
            cursor: cursor.map(|_| self.now()),
            recorded_at: self.recorded_at(),
            events_from: fold.history().events_from(),
            messages_from: fold.flights_from(),
        }
    }

    /// What the top bar says.
    #[must_use]
    pub fn status(&self) -> LiveStatus {
        let fold = self.0.aggregator.borrow();
        let (connected_nodes, total) = fold.connected(self.latest_time());
        let refused = self.0.last_rejection.borrow().clone();
        let message = match refused {
            _ if self.recorded_at().is_some() => {
                let recorded = self.0.recorded.as_ref();
                recorded.map_or_else(String::new, Recorded::description)
            }
            Some((at, why)) if browser_now().saturating_sub(at) < REFUSAL_SHOWN => why,
            _ if self.0.message.borrow().is_empty() => match &self.0.range {
                Some(name) => t!("live.range_shown", name),
                None => fold.security_warning.clone(),
            },
            _ => self.0.message.borrow().clone(),
        };
        LiveStatus {
            connected_nodes,
            total,
            chaos_allowed: fold.chaos(),
            supervisor: fold.supervisor(),
            serving_node: self.0.own.get(),
            message,
        }
    }

    /// Begins to carry something out. Later failures are reported through `notice`.
    ///
    /// # Errors
    /// Why it cannot even begin, in one sentence.
    pub fn act(&self, what: &SimAction) -> Result<(), String> {
        if !self.is_following() {
            return Err(t!("live.read_only").to_string());
        }
        if self.0.range.is_some() {
            return Err(t!("live.only_main").to_string());
        }
        if let SimAction::Request { client, node, op } = what {
            return self.ask(*client, *node, op);
        }
        if !self.0.open.get() {
            return Err(t!("live.not_connected").to_string());
        }
        let faults = requests::faults_for_action(what, &self.0.aggregator.borrow().members())?;
        let mut pending = self.0.pending_faults.borrow_mut();
        if faults.len() > MOST_FAULTS || pending.len() >= MOST_FAULTS {
            return Err(t!("live.too_many_faults").to_string());
        }
        pending.push_back(faults);
        if pending.len() == 1 {
            wasm_bindgen_futures::spawn_local(send_faults(self.0.clone()));
        }
        Ok(())
    }

    fn ask(&self, client: u64, node: u64, op: &Op) -> Result<(), String> {
        op.validate()?;
        let ticket = self
            .0
            .clients
            .borrow_mut()
            .start(browser_now(), client, node, op)?;
        self.0.dirty.set(true);
        let (inner, op) = (self.0.clone(), op.clone());
        wasm_bindgen_futures::spawn_local(async move {
            let (answer, outcome) = http::execute(&op, node).await;
            inner
                .clients
                .borrow_mut()
                .complete(browser_now(), client, ticket, answer, outcome);
            inner.dirty.set(true);
        });
        Ok(())
    }
}

impl Inner {
    fn of(fold: Aggregator, changed: Callback<()>, notice: Callback<String>) -> Inner {
        Inner {
            aggregator: RefCell::new(fold),
            recorded: None,
            range: None,
            cursor: Cell::default(),
            clients: RefCell::default(),
            pending_faults: RefCell::default(),
            socket: RefCell::default(),
            own: Cell::default(),
            others: PeerStreams::default(),
            retry: RefCell::default(),
            ticker: RefCell::default(),
            retry_delay: Cell::new(FIRST_PAUSE),
            open: Cell::new(false),
            ever_open: Cell::new(false),
            lost_at: Cell::default(),
            dirty: Cell::new(true),
            message: RefCell::new(t!("live.connecting").to_string()),
            missed: Cell::new(Some(0)),
            is_backfilled: Cell::new(false),
            began: Cell::new(page_began()),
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
    BEGUN + (crate::playground::driver::real_now() * 1_000.0) as u64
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
            if let Err(why) = http::fault(fault).await {
                inner.notice.emit(why.clone());
                *inner.last_rejection.borrow_mut() = Some((browser_now(), why));
                break;
            }
        }
        inner.pending_faults.borrow_mut().pop_front();
        inner.dirty.set(true);
    }
}

fn open(inner: &Rc<Inner>) {
    let weak = Rc::downgrade(inner);
    // For a range, another replica may answer this time.
    let own = inner.own.get().filter(|_| inner.range.is_none());
    inner.own.set(own);
    let resume = own.and_then(|own| inner.aggregator.borrow().resume_position(own));
    let socket = Socket::open(inner.range.as_deref(), None, resume, move |report| {
        if let Some(inner) = weak.upgrade() {
            take(&inner, report);
        }
    });
    match socket {
        Ok(socket) => *inner.socket.borrow_mut() = Some(socket),
        Err(why) => *inner.message.borrow_mut() = why,
    }
}

fn take(inner: &Rc<Inner>, event: SocketEvent) {
    if !matches!(event, SocketEvent::Message(_)) && inner.missed.get().is_none() {
        inner
            .missed
            .set(inner.aggregator.borrow().latest_report_time());
    }
    match event {
        SocketEvent::Message(news) => {
            if !inner.open.replace(true) {
                inner.ever_open.set(true);
                inner.lost_at.set(None);
                inner.retry_delay.set(FIRST_PAUSE);
                inner.message.borrow_mut().clear();
            }
            // Nodes keep no past of ranges.
            if let Some(since) = inner.missed.take().filter(|_| inner.range.is_none()) {
                ask_past(inner, since);
            }
            fold(inner, news);
        }
        SocketEvent::Interrupted => {
            inner.others.clear();
            again(inner, 0);
        }
        SocketEvent::Failed => {
            inner.open.set(false);
            inner.others.clear();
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
            let pause = inner.retry_delay.get();
            inner.retry_delay.set((pause * 2).min(LONGEST_PAUSE));
            again(inner, pause);
        }
    }
    inner.dirty.set(true);
}

/// Asks for what the nodes kept of the time since a moment, which the page has missed; 0: before it
/// was opened.
fn ask_past(inner: &Rc<Inner>, since: u64) {
    let (weak, back) = (Rc::downgrade(inner), browser_now());
    wasm_bindgen_futures::spawn_local(async move {
        // The nodes answer at once, and what they kept takes a while to arrive.
        let taken = browser_now();
        let past = http::fetch_history(None).await;
        let Some(inner) = weak.upgrade() else { return };
        if let Some(mut past) = past {
            if since == 0 {
                let date = past.taken.saturating_mul(1_000);
                inner.began.set(date.saturating_sub(taken - BEGUN));
            }
            let mut fold = inner.aggregator.borrow_mut();
            past.items.retain(|item| !fold.has_event(&item.item));
            fold.backfill(backfill::rebuild(past, taken), since, back);
        }
        inner.is_backfilled.set(true);
        let live = Live(inner);
        if let Some(date) = live.0.pending_seek.take()
            && let SeekOutcome::Failed(why) = live.seek_wall_clock(date)
        {
            live.0.notice.emit(why.to_string());
        }
        live.0.changed.emit(());
    });
}

fn fold(inner: &Inner, news: Batch) {
    let mut fold = inner.aggregator.borrow_mut();
    fold.on_batch(browser_now(), news.is_batch);
    for (at, item) in news.items {
        match item {
            Item::Supervisor(item) => fold.on_item(at, item),
            Item::Node(report) => {
                inner.own.set(Some(report.node));
                fold.on_report(at, report);
            }
        }
    }
    if news.has_unknown_items {
        *inner.message.borrow_mut() = t!("live.other_version").to_string();
    }
}

fn again(inner: &Rc<Inner>, pause: u32) {
    let weak: Weak<Inner> = Rc::downgrade(inner);
    *inner.retry.borrow_mut() = Some(Timeout::new(pause, move || {
        if let Some(inner) = weak.upgrade() {
            open(&inner);
        }
    }));
}
