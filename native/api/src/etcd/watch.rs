//! The service `Watch`: many watches on one stream.
//!
//! A response is made only when the client has taken the last one, so nothing is queued. Watches that
//! have events take turns. A response has few events, unless a revision has many: then it waits for their
//! memory before it reads them.

use super::encode::Shared;
use super::errors::{COMPACTED, STOPPED};
use super::memory::KEY_BYTES;
use super::methods::Requests;
use super::pb::watch_create_request::FilterType;
use super::pb::watch_request::RequestUnion;
use super::pb::{WatchCreateRequest, WatchRequest, WatchResponse};
use super::proto::mvccpb;
use super::{Call, requests, responses};
use crate::limits::{ETCD_WATCH_BYTES, ETCD_WATCH_EVENTS, ETCD_WATCH_PROGRESS};
use futures_util::future::{BoxFuture, Fuse, FusedFuture};
use futures_util::stream::{self, FuturesUnordered};
use futures_util::{FutureExt, Stream, StreamExt};
use raftwerk_channels::watches::Watcher;
use raftwerk_kv::{Compacted, EVENT_BYTES, Event, Keys, Watch};
use raftwerk_net::background;
use raftwerk_net::budget::response;
use raftwerk_net::grpc::{Code, Status};
use raftwerk_node::settings::Settings;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch::Receiver;
use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at};

/// The id in a response that is about no watch, or about all.
const NO_WATCH: i64 = -1;

/// How often all watches are read for one request for progress. If the store changes each time
/// meanwhile, there is no answer, as for a watch that is behind, and the client asks again.
const PROGRESS_ROUNDS: u8 = 8;

/// etcd's lower bound for `--watch-progress-notify-interval`.
const MIN_PROGRESS_INTERVAL: Duration = Duration::from_millis(100);

/// The watches of one stream.
struct WatchStream {
    call: Call,
    requests: Requests<WatchRequest>,
    watches: BTreeMap<i64, OpenWatch>,
    next_id: i64,
    /// Watches that may have events.
    due: VecDeque<i64>,
    /// Each returns the id of its watch when that may have events.
    sleeping: FuturesUnordered<BoxFuture<'static, i64>>,
    /// What has to follow the last response at once.
    follows: Option<WatchResponse>,
    /// This watch is in the middle of a revision; clients expect nothing between its fragments.
    unfinished: Option<i64>,
    /// Progress below this revision would make the client go back.
    newest: u64,
    progress_rounds: u8,
    timer: Interval,
    /// Completes when the node or replica shuts down.
    closed: Fuse<BoxFuture<'static, ()>>,
    /// A new range may take the keys of a watch, which then gets no event that would wake it.
    settings: Receiver<Arc<Settings>>,
}

struct OpenWatch {
    watcher: Watcher,
    /// It begins after this revision.
    after: u64,
    fragments: bool,
    wants_progress: bool,
    /// Ticks of the timer since its last response.
    silence: u8,
    is_due: bool,
    is_sleeping: bool,
}

pub fn watch(
    call: Call,
    requests: Requests<WatchRequest>,
) -> impl Stream<Item = Result<Shared<WatchResponse>, Status>> {
    let group = Arc::clone(&call.group);
    let interval = group
        .node
        .watch_progress_ms
        .map_or(ETCD_WATCH_PROGRESS, Duration::from_millis);
    let tick = interval.clamp(MIN_PROGRESS_INTERVAL, ETCD_WATCH_PROGRESS) / 2;
    let mut timer = interval_at(Instant::now() + tick, tick);
    timer.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let watches = Box::new(WatchStream {
        settings: call.group.node.local_settings.changes(),
        call,
        requests,
        watches: BTreeMap::new(),
        next_id: 0,
        due: VecDeque::new(),
        sleeping: FuturesUnordered::new(),
        follows: None,
        unfinished: None,
        newest: 0,
        progress_rounds: 0,
        timer,
        closed: async move { group.closed().await }.boxed().fuse(),
    });
    stream::unfold(watches, async |mut watches| {
        Some((watches.next().await.map(Shared), watches))
    })
}

impl WatchStream {
    async fn next(&mut self) -> Result<WatchResponse, Status> {
        let mut response = self.follows.take();
        if let Some(id) = self.unfinished.take_if(|_| response.is_none()) {
            response = self.events(id).await;
        }
        loop {
            if let Some(response) = response {
                return Ok(response);
            }
            if self.closed.is_terminated() {
                return Err(STOPPED);
            }
            response = tokio::select! {
                () = &mut self.closed => None,
                // The watches go on when the client has finished sending.
                Some(request) = self.requests.next() => self.request(request?).await?,
                Some(id) = self.sleeping.next() => {
                    self.watches.entry(id).and_modify(|watch| watch.is_sleeping = false);
                    self.make_due(id);
                    None
                }
                Ok(()) = self.settings.changed() => {
                    self.wake_taken();
                    None
                }
                _ = self.timer.tick() => {
                    self.tick();
                    None
                }
                () = tokio::task::consume_budget(), if self.has_work() => match self.due.pop_front() {
                    Some(id) => self.events(id).await,
                    None => self.progress(),
                }
            };
        }
    }

    fn has_work(&self) -> bool {
        !self.due.is_empty() || self.progress_rounds > 0
    }

    async fn request(&mut self, request: WatchRequest) -> Result<Option<WatchResponse>, Status> {
        match request.request_union {
            Some(RequestUnion::CreateRequest(request)) => {
                return self.create(request).await.map(Some);
            }
            Some(RequestUnion::CancelRequest(request)) => {
                let ended = self.watches.remove(&request.watch_id);
                return Ok(ended.map(|_| WatchResponse {
                    canceled: true,
                    ..self.response(request.watch_id)
                }));
            }
            Some(RequestUnion::ProgressRequest(_)) => {
                let now = self.call.store(false).await?.revision();
                if self.watches.values().all(|watch| watch.after <= now) {
                    (self.newest, self.progress_rounds) = (self.newest.max(now), PROGRESS_ROUNDS);
                }
            }
            None => {}
        }
        Ok(None)
    }

    async fn create(&mut self, request: WatchCreateRequest) -> Result<WatchResponse, Status> {
        let key: &[u8] = if request.key.is_empty() {
            &[0]
        } else {
            &request.key
        };
        let keys = requests::keys(key, &request.range_end)?;
        if matches!(&keys, Keys::Between(first, end) if end <= first) {
            return Ok(self.refusal("mvcc: watcher range is empty"));
        }
        if request.watch_id != 0 && self.watches.contains_key(&request.watch_id) {
            return Ok(self.refusal("mvcc: duplicate watch ID provided on the WatchStream"));
        }
        let Ok(start) = u64::try_from(request.start_revision) else {
            return Ok(self.refusal(&COMPACTED.message));
        };
        let after = start.saturating_sub(1);
        let mut watch = Watch::new(keys, after);
        watch.puts = !request.filters().any(|filter| filter == FilterType::Noput);
        watch.deletes = !request
            .filters()
            .any(|filter| filter == FilterType::Nodelete);
        watch.previous = request.prev_kv;
        let mut opened = self.call.watch(watch.clone(), start == 0).await;
        let is_compacted = matches!(opened, Ok((_, Err(_))));
        if is_compacted && let Some(watch) = resume(&self.call, watch).await? {
            opened = self.call.watch(watch, false).await;
        }
        let (revision, watcher) = match opened {
            Ok(opened) => opened,
            Err(status) if status.code == Code::Unavailable => return Err(status),
            Err(status) => return Ok(self.refusal(&reason(status))),
        };
        let id = match request.watch_id {
            0 => self.free_id(),
            id => id,
        };
        match watcher {
            Err(compacted) => self.follows = Some(self.compacted(id, compacted)),
            Ok(watcher) => {
                let watch = OpenWatch {
                    watcher,
                    after,
                    fragments: request.fragment,
                    wants_progress: request.progress_notify,
                    silence: 0,
                    is_due: false,
                    is_sleeping: false,
                };
                // Its rebuilt events go first, so that a stream holds those of only one watch.
                self.unfinished = is_compacted.then_some(id);
                self.watches.insert(id, watch);
                self.make_due(id);
            }
        }
        self.newest = self.newest.max(revision);
        Ok(WatchResponse {
            created: true,
            ..self.response_at(id, revision)
        })
    }

    fn free_id(&mut self) -> i64 {
        while self.watches.contains_key(&self.next_id) {
            self.next_id += 1;
        }
        self.next_id += 1;
        self.next_id - 1
    }

    fn make_due(&mut self, id: i64) {
        if let Some(watch) = self.watches.get_mut(&id).filter(|watch| !watch.is_due) {
            watch.is_due = true;
            self.due.push_back(id);
        }
    }

    /// Wakes the watches that have lost keys to a range, so that they are cancelled.
    fn wake_taken(&mut self) {
        let is_taken = |watch: &OpenWatch| self.call.check_range(watch.watcher.keys()).is_err();
        let taken = self.watches.iter().filter(|(_, watch)| is_taken(watch));
        let taken: Vec<i64> = taken.map(|(id, _)| *id).collect();
        taken.into_iter().for_each(|id| self.make_due(id));
    }

    /// Only watches that requested progress notifications get them. Go's client passes every response to the
    /// application, which may expect it to have an event.
    fn tick(&mut self) {
        for (id, watch) in self.watches.iter_mut().filter(|(_, it)| it.wants_progress) {
            watch.silence = watch.silence.saturating_add(1);
            if watch.silence >= 2 && !std::mem::replace(&mut watch.is_due, true) {
                self.due.push_back(*id);
            }
        }
    }

    /// The next response of one watch, if it has one.
    async fn events(&mut self, id: i64) -> Option<WatchResponse> {
        let watch = self.watches.get_mut(&id)?;
        watch.is_due = false;
        let (mut events, mut bytes, mut fragment) = (Vec::new(), 0, false);
        // How many events belong to revisions that are complete.
        let mut whole = 0;
        let mut is_full = false;
        while !is_full {
            if fragment && !response::is_reserved() {
                let mut rest = watch.watcher.rest_of_revision();
                if watch.fragments {
                    rest = rest.min(ETCD_WATCH_BYTES / EVENT_BYTES);
                }
                // An event may have its key twice, as it is and as it was.
                response::wait(2 * KEY_BYTES * (events.len() + rest)).await;
            } else if fragment {
                // The event loop runs on this thread, too.
                tokio::task::consume_budget().await;
            }
            match watch.watcher.try_next() {
                Ok(Some(update)) => {
                    bytes += update.events.iter().map(Event::bytes).sum::<usize>();
                    events.extend(update.events.into_iter().map(responses::event));
                    fragment = update.fragment;
                    whole = if fragment { whole } else { events.len() };
                    self.newest = self.newest.max(update.revision);
                    is_full = match fragment {
                        true => watch.fragments && bytes >= ETCD_WATCH_BYTES,
                        false => {
                            bytes >= ETCD_WATCH_BYTES
                                || events.len() >= ETCD_WATCH_EVENTS
                                || response::is_reserved()
                        }
                    };
                }
                Ok(None) => break,
                Err(compacted) => {
                    let may_read = self.call.may_read(watch.watcher.keys()).is_ok();
                    self.watches.remove(&id);
                    self.follows = Some(self.compacted(id, compacted));
                    events.truncate(whole);
                    if events.is_empty() || !may_read {
                        return self.follows.take();
                    }
                    return Some(self.with_events(id, events));
                }
            }
        }
        // After the read: the settings are then at least as new as the events.
        let keys = watch.watcher.keys();
        let allowed = self.call.may_read(keys).map_err(Status::from);
        if let Err(status) = allowed.and_then(|()| self.call.check_range(keys)) {
            self.watches.remove(&id);
            let ended = self.refusal(&reason(status));
            return Some(WatchResponse {
                watch_id: id,
                created: false,
                ..ended
            });
        }
        if !std::mem::replace(&mut watch.is_sleeping, true) {
            self.sleeping
                .push(watch.watcher.woken().map(move |()| id).boxed());
        }
        if events.is_empty() && (watch.silence < 2 || watch.after > self.call.revision()) {
            return None;
        }
        watch.silence = 0;
        if events.is_empty() {
            let progress = watch.watcher.progress();
            self.newest = self.newest.max(progress);
            return Some(self.response_at(id, progress));
        }
        if fragment {
            self.unfinished = Some(id);
        } else if is_full {
            self.make_due(id);
        }
        Some(WatchResponse {
            fragment,
            ..self.with_events(id, events)
        })
    }

    /// Answers a request for progress if all watches have come that far, or lets them read.
    fn progress(&mut self) -> Option<WatchResponse> {
        let behind = self
            .watches
            .iter()
            .filter(|(_, watch)| watch.watcher.progress() < self.newest);
        let behind: Vec<i64> = behind.map(|(id, _)| *id).collect();
        if behind.is_empty() {
            self.progress_rounds = 0;
            return Some(self.response_at(NO_WATCH, self.newest));
        }
        self.progress_rounds -= 1;
        behind.into_iter().for_each(|id| self.make_due(id));
        None
    }

    /// The header has the revision of the last event, since some clients resume after the header's.
    fn with_events(&self, id: i64, events: Vec<mvccpb::Event>) -> WatchResponse {
        let last = events.last().and_then(|event| event.kv.as_ref());
        let revision = last.map_or(0, |last| last.mod_revision.cast_unsigned());
        WatchResponse {
            events,
            ..self.response_at(id, revision)
        }
    }

    fn response(&self, id: i64) -> WatchResponse {
        self.response_at(id, self.newest.max(self.call.revision()))
    }

    fn response_at(&self, watch_id: i64, revision: u64) -> WatchResponse {
        WatchResponse {
            header: self.call.header(revision),
            watch_id,
            ..WatchResponse::default()
        }
    }

    fn refusal(&self, why: &str) -> WatchResponse {
        WatchResponse {
            created: true,
            canceled: true,
            cancel_reason: why.to_string(),
            ..self.response(NO_WATCH)
        }
    }

    fn compacted(&self, id: i64, compacted: Compacted) -> WatchResponse {
        WatchResponse {
            canceled: true,
            compact_revision: compacted.revision.cast_signed() + 1,
            ..self.response_at(id, 0)
        }
    }
}

/// Moves a watch past automatic compaction, which etcd's clients do not expect, if it has missed nothing.
/// A compaction that a client requested cancels it, as in etcd.
async fn resume(call: &Call, watch: Watch) -> Result<Option<Watch>, Status> {
    let (store, settings) = (call.store(false).await?, call.group.node.settings());
    if settings.compacted.get(&call.group.number()) > Some(&(watch.progress() + 1)) {
        return Ok(None);
    }
    Ok(background::run(move || watch.resume(&store)).await?)
}

/// An error as the reason why a watch is cancelled.
fn reason(Status { code, message }: Status) -> String {
    format!("rpc error: code = {code:?} desc = {message}")
}
