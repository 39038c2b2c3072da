//! etcd's `Watch` service, which multiplexes many watches on one stream.
//!
//! A response is built only after the client has taken the previous one, so nothing is queued. Watches
//! with events are served round-robin.

use super::encode::Shared;
use super::errors::{BUSY, COMPACTED, STOPPED};
use super::methods::Requests;
use super::pb::watch_create_request::FilterType;
use super::pb::watch_request::RequestUnion;
use super::pb::{WatchCreateRequest, WatchRequest, WatchResponse};
use super::proto::mvccpb;
use super::{EtcdCall, requests, responses};
use crate::service::watch_memory::STREAM_BYTES;
use crate::service::{Requester, Subscription, WatchError, keys_visited, run_read};
use futures_util::future::{BoxFuture, Fuse, FusedFuture};
use futures_util::stream::{self, FuturesUnordered};
use futures_util::{FutureExt, Stream, StreamExt};
use prost::Message;
use raftwerk_kv::{Compacted, Keys, Range, Watch};
use raftwerk_net::budget::share;
use raftwerk_net::grpc::{Code, Status};
use raftwerk_net::time_slice;
use raftwerk_node::settings::Settings;
use raftwerk_wire::access::AccessError;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch::Receiver;
use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at};

/// The watch ID of a response that concerns no watch, or all of them.
const NO_WATCH: i64 = -1;

/// A progress request is answered only once all watches of the stream have caught up. This limits
/// the attempts to get there. After that the request is dropped, and the client asks again.
const PROGRESS_ATTEMPTS: u8 = 8;

/// Before a watch is created, a linearizable read of the `main` group updates the permissions.
/// Requests that arrive together share that read, up to this number and total size.
const REQUESTS_PER_SYNC: usize = 256;
const BYTES_PER_SYNC: usize = 64 << 10;

/// The timer ticks twice per progress interval, so a watch is idle after this many ticks.
const TICKS_PER_PROGRESS: u8 = 2;

/// A loop over all watches of a stream checks its time slice after this many.
const WATCHES_PER_STEP: usize = 256;

/// A client that has moved to this node resumes its watches within this time.
const RESUME_TIME: Duration = Duration::from_secs(30);

/// A client that finds no member with memory opens its next stream within this time.
const RETRY_TIME: Duration = Duration::from_secs(5);

/// Like [`BUSY`], but with the code after which clients open a new stream.
const TRY_ELSEWHERE: Status = Code::Unavailable.with_static("etcdserver: too many requests");

/// The watches of one stream.
struct WatchStream {
    call: EtcdCall,
    requests: stream::Fuse<Requests<WatchRequest>>,
    /// Requests that were received, and run in order once `permission_sync` has completed.
    received: VecDeque<WatchRequest>,
    /// The read of `main` that makes the permissions current for new watches.
    permission_sync: Fuse<BoxFuture<'static, Result<(), Status>>>,
    watches: BTreeMap<i64, OpenWatch>,
    next_id: i64,
    /// The IDs of the watches to poll next, because they may have events.
    due: VecDeque<i64>,
    /// Each future yields its watch's ID when that watch may have events.
    sleeping: FuturesUnordered<BoxFuture<'static, i64>>,
    /// A response that must immediately follow the previous one.
    queued_response: Option<WatchResponse>,
    /// The watch whose events must be sent next. Usually it is in the middle of a revision, and
    /// clients expect nothing between its fragments.
    priority_watch: Option<i64>,
    /// The highest revision sent. Reporting less progress would move the client backwards.
    highest_revision: u64,
    /// The attempts left for the pending progress request, or 0 if there is none.
    progress_attempts_left: u8,
    timer: Interval,
    /// When the stream was opened, as long as all its watches have had a start revision.
    resuming_since: Option<Instant>,
    /// Whether the stream must end, because there was no memory for its first watch.
    is_refused: bool,
    /// Whether any watch has requested progress notifications. Otherwise the timer is not needed.
    has_progress_watches: bool,
    /// The watches that started after the store's revision, as (`after`, ID).
    future_starts: BTreeSet<(u64, i64)>,
    /// Completes when the node or replica shuts down.
    closed: Fuse<BoxFuture<'static, ()>>,
    /// Reports changes of the range map. A new range may take the keys of a watch, and no event
    /// would wake that watch to notice it.
    settings: Receiver<Arc<Settings>>,
    /// The generation of the range map against which the watches were last checked.
    map_generation: u64,
}

struct OpenWatch {
    subscription: Subscription,
    /// The watch starts after this revision.
    after: u64,
    /// Whether the client accepts a large revision split across several responses.
    fragments: bool,
    wants_progress: bool,
    /// Timer ticks since the watch's last response.
    idle_ticks: u8,
    /// Whether the watch is in [`WatchStream::due`].
    is_due: bool,
    /// Whether [`WatchStream::sleeping`] has a future for the watch.
    is_sleeping: bool,
}

pub fn watch(
    call: EtcdCall,
    requests: Requests<WatchRequest>,
) -> impl Stream<Item = Result<Shared<WatchResponse>, Status>> {
    let group = Arc::clone(&call.group);
    let tick = group.node.watch_progress / u32::from(TICKS_PER_PROGRESS);
    let mut timer = interval_at(Instant::now() + tick, tick);
    timer.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let watches = Box::new(WatchStream {
        map_generation: call.group.node.settings().ranges.generation,
        settings: call.group.node.local_settings.subscribe(),
        call,
        requests: requests.fuse(),
        received: VecDeque::new(),
        permission_sync: Fuse::terminated(),
        watches: BTreeMap::new(),
        next_id: 0,
        due: VecDeque::new(),
        sleeping: FuturesUnordered::new(),
        queued_response: None,
        priority_watch: None,
        highest_revision: 0,
        progress_attempts_left: 0,
        timer,
        resuming_since: Some(Instant::now()),
        is_refused: false,
        has_progress_watches: false,
        future_starts: BTreeSet::new(),
        closed: async move { group.closed().await }.boxed().fuse(),
    });
    stream::unfold(watches, async |mut watches| {
        Some((watches.next().await.transpose()?.map(Shared), watches))
    })
}

impl WatchStream {
    /// Produces the stream's next response, handling requests, wakeups and timers until there is
    /// one. Returns `None` once the client has finished sending and no watch is left.
    async fn next(&mut self) -> Result<Option<WatchResponse>, Status> {
        // A queued response and the events of the priority watch go before everything else.
        let mut response = self.queued_response.take();
        if response.is_none()
            && let Some(id) = self.priority_watch.take()
        {
            response = self.events(id).await?;
        }
        loop {
            if response.is_some() {
                return Ok(response);
            }
            if self.closed.is_terminated() {
                return Err(STOPPED);
            }
            if self.is_refused {
                return Err(TRY_ELSEWHERE);
            }
            // A queued request runs only while no update of the permissions is in progress.
            if self.permission_sync.is_terminated()
                && let Some(request) = self.received.pop_front()
            {
                response = self.request(request).await?;
                continue;
            }
            let is_empty = self.watches.is_empty() && self.received.is_empty() && !self.has_work();
            if is_empty && self.requests.is_done() {
                return Ok(None);
            }
            response = tokio::select! {
                () = &mut self.closed => None,
                request = self.requests.next(), if self.received.is_empty() && !self.requests.is_done() => {
                    if let Some(request) = request {
                        self.receive(request?)?;
                    }
                    None
                }
                confirmed = &mut self.permission_sync => confirmed.map(|()| None)?,
                Some(id) = self.sleeping.next() => {
                    self.watches.entry(id).and_modify(|watch| watch.is_sleeping = false);
                    self.schedule(id);
                    None
                }
                Ok(()) = self.settings.changed() => {
                    self.wake_migrated().await;
                    None
                }
                _ = self.timer.tick(), if self.has_progress_watches => {
                    self.tick().await;
                    None
                }
                // Poll the next watch that is due. When none is left, try to answer the pending
                // progress request. `consume_budget` lets other tasks run now and then.
                () = tokio::task::consume_budget(), if self.has_work() => match self.due.pop_front() {
                    Some(id) => self.events(id).await?,
                    None => self.progress().await,
                }
            };
        }
    }

    fn has_work(&self) -> bool {
        !self.due.is_empty() || self.progress_attempts_left > 0
    }

    /// Queues a request. Permissions may have changed since the stream was opened, so a create
    /// request first waits until this node has the latest users and roles. Other requests that have
    /// already arrived share that wait, and open watches keep sending events meanwhile.
    fn receive(&mut self, request: WatchRequest) -> Result<(), Status> {
        let creates = matches!(request.request_union, Some(RequestUnion::CreateRequest(_)));
        let mut bytes = request.encoded_len();
        self.received.push_back(request);
        if !creates || !self.call.group.needs_permission_checks(&self.call.caller) {
            return Ok(());
        }
        while self.received.len() < REQUESTS_PER_SYNC
            && bytes < BYTES_PER_SYNC
            && let Some(request) = self.requests.next().now_or_never().flatten().transpose()?
        {
            bytes += request.encoded_len();
            self.received.push_back(request);
        }
        let call = self.call.clone();
        let confirm = async move {
            let synced = call.etcd.groups.main.sync_settings(call.origin()).await;
            synced.map_err(|error| call.status(error))
        };
        self.permission_sync = confirm.boxed().fuse();
        Ok(())
    }

    /// Whether the stream was opened with a password that has since changed. Such a stream may
    /// create no more watches, but its open watches continue.
    fn has_old_password(&self) -> bool {
        let access = &self.call.group.node.settings().access;
        access.enabled
            && !self.call.caller.is_anonymous()
            && !access.has_current_password(&self.call.caller)
            && !self.call.credentials().survive_password_change(access)
    }

    /// Handles a create, cancel or progress request. Returns the immediate response, if there is
    /// one.
    async fn request(&mut self, request: WatchRequest) -> Result<Option<WatchResponse>, Status> {
        match request.request_union {
            Some(RequestUnion::CreateRequest(request)) => {
                return self.create(request).await.map(Some);
            }
            Some(RequestUnion::CancelRequest(request)) => {
                let ended = self.remove(request.watch_id);
                return Ok(ended.map(|_| WatchResponse {
                    canceled: true,
                    ..self.response(request.watch_id)
                }));
            }
            Some(RequestUnion::ProgressRequest(_)) => {
                let now = self.call.stale_store().await?.revision();
                // Ignore the request if any watch starts at a future revision. Otherwise `progress`
                // responds to it, once all watches have caught up.
                if self
                    .future_starts
                    .last()
                    .is_none_or(|(after, _)| *after <= now)
                {
                    self.highest_revision = self.highest_revision.max(now);
                    self.progress_attempts_left = PROGRESS_ATTEMPTS;
                }
            }
            None => {}
        }
        Ok(None)
    }

    /// Creates a watch. Most failures cancel only this watch, not the stream.
    async fn create(&mut self, request: WatchCreateRequest) -> Result<WatchResponse, Status> {
        // As in etcd, an empty key means the smallest possible key.
        let key: &[u8] = if request.key.is_empty() {
            &[0]
        } else {
            &request.key
        };
        let keys = requests::keys(key, &request.range_end)?;
        if matches!(&keys, Keys::Between(first, end) if end <= first) {
            return Ok(self.rejection("mvcc: watcher range is empty"));
        }
        if request.watch_id != 0 && self.watches.contains_key(&request.watch_id) {
            return Ok(self.rejection("mvcc: duplicate watch ID provided on the WatchStream"));
        }
        let Ok(start) = u64::try_from(request.start_revision) else {
            return Ok(self.rejection(&COMPACTED.message));
        };
        let after = start.saturating_sub(1);
        let mut watch = Watch::new(keys, after);
        watch.puts = !request.filters().any(|filter| filter == FilterType::Noput);
        watch.deletes = !request
            .filters()
            .any(|filter| filter == FilterType::Nodelete);
        watch.previous = request.prev_kv;
        if self.has_old_password() {
            return Ok(self.rejection(&reason(AccessError::BadToken.into())));
        }
        // A start revision of 0 asks for new events only.
        let from_now = start == 0;
        self.resuming_since.take_if(|_| from_now);
        let stream_bytes = if self.watches.is_empty() {
            STREAM_BYTES
        } else {
            0
        };
        let mut opened = self
            .call
            .watch(
                watch.clone(),
                from_now,
                stream_bytes,
                /* is_reopened */ false,
            )
            .await;
        // If automatic compaction has discarded the start revision, try to start after the
        // compaction, which is possible if no event is lost.
        let is_compacted = matches!(opened, Ok((_, Err(Compacted { .. }))));
        if is_compacted && let Some(watch) = resume(&self.call, watch).await? {
            opened = self
                .call
                .watch(
                    watch,
                    /* from_now */ false,
                    stream_bytes,
                    /* is_reopened */ false,
                )
                .await;
        }
        let (revision, subscription) = match opened {
            Ok(opened) => opened,
            // A temporary failure ends the whole stream, so that the client reconnects and retries.
            Err(status) if status.code == Code::Unavailable => return Err(status),
            // A client never resumes a cancelled watch, but another member may have the capacity.
            Err(status) if status == BUSY && self.may_resume_elsewhere() => {
                return Err(TRY_ELSEWHERE);
            }
            Err(status) => {
                // Nothing pays for the memory of a stream without watches.
                self.is_refused = status == BUSY && self.watches.is_empty();
                return Ok(self.rejection(&reason(status)));
            }
        };
        let id = match request.watch_id {
            // The client leaves the choice of ID to the server.
            0 => self.free_id(),
            id => id,
        };
        match subscription {
            // As in etcd, the watch is first reported as created, and then cancelled.
            Err(compacted) => self.queued_response = Some(self.compacted(id, compacted)),
            Ok(subscription) => {
                let watch = OpenWatch {
                    subscription,
                    after,
                    fragments: request.fragment,
                    wants_progress: request.progress_notify,
                    idle_ticks: 0,
                    is_due: false,
                    is_sleeping: false,
                };
                // If the start revision was compacted, `resume` has advanced the watch past the
                // compaction, and the watch may already hold events in memory. Send those events
                // before handling the next request. Otherwise a client could pile up memory by
                // creating many such watches.
                self.priority_watch = is_compacted.then_some(id);
                self.has_progress_watches |= watch.wants_progress;
                if after > revision {
                    self.future_starts.insert((after, id));
                }
                self.watches.insert(id, watch);
                self.schedule(id);
            }
        }
        self.highest_revision = self.highest_revision.max(revision);
        Ok(WatchResponse {
            created: true,
            ..self.response_at(id, revision)
        })
    }

    /// Whether the client seems to have just moved here, and another member may have room for it.
    fn may_resume_elsewhere(&self) -> bool {
        let age = self.resuming_since.map(|since| since.elapsed());
        let Some(age) = age.filter(|age| *age <= RESUME_TIME) else {
            return false;
        };
        let node = &self.call.group.node;
        let peers = node.peers.links.ids();
        let others = peers.filter(|peer| node.is_connected_to(*peer)).count() as u32;
        // A client whose endpoints are all full would go round them forever, each time with a new
        // stream. One that stays away for much longer than a round had found room, so this is its
        // next move.
        let round = age * (others + 1);
        others > 0 && share::record_watch_refusal(RETRY_TIME + 2 * round) < RESUME_TIME
    }

    fn remove(&mut self, id: i64) -> Option<OpenWatch> {
        let watch = self.watches.remove(&id)?;
        self.future_starts.remove(&(watch.after, id));
        Some(watch)
    }

    fn free_id(&mut self) -> i64 {
        while self.watches.contains_key(&self.next_id) {
            self.next_id += 1;
        }
        self.next_id += 1;
        self.next_id - 1
    }

    /// Queues a watch to be polled for events, unless it is already queued.
    fn schedule(&mut self, id: i64) {
        if let Some(watch) = self.watches.get_mut(&id).filter(|watch| !watch.is_due) {
            watch.is_due = true;
            self.due.push_back(id);
        }
    }

    /// Schedules the watches for which `is_due` returns true. Returns whether there were any.
    async fn schedule_where(&mut self, mut is_due: impl FnMut(&mut OpenWatch) -> bool) -> bool {
        let mut has_any = false;
        for (position, (id, watch)) in self.watches.iter_mut().enumerate() {
            if position % WATCHES_PER_STEP == 0 {
                time_slice::wait().await;
            }
            if is_due(watch) {
                has_any = true;
                if !std::mem::replace(&mut watch.is_due, true) {
                    self.due.push_back(*id);
                }
            }
        }
        has_any
    }

    /// Wakes the watches whose keys this replica no longer serves, so that they end.
    async fn wake_migrated(&mut self) {
        // Most changes of the settings concern only users and roles.
        let generation = self.settings.borrow().ranges.generation;
        if generation == self.map_generation && self.call.group.check_not_diverged().is_ok() {
            return;
        }
        self.map_generation = generation;
        self.schedule_where(|watch| watch.subscription.has_lost_keys())
            .await;
    }

    /// Schedules a progress notification for each idle watch that requested them. Other watches get
    /// none: Go's client passes every response to the application, which may expect it to have an
    /// event.
    async fn tick(&mut self) {
        let is_idle = |watch: &mut OpenWatch| {
            watch.idle_ticks = watch.idle_ticks.saturating_add(watch.wants_progress.into());
            watch.idle_ticks >= TICKS_PER_PROGRESS
        };
        self.schedule_where(is_idle).await;
    }

    /// The next response of one watch, if it has one.
    async fn events(&mut self, id: i64) -> Result<Option<WatchResponse>, Status> {
        let Some(watch) = self.watches.get_mut(&id) else {
            return Ok(None);
        };
        watch.is_due = false;
        let batch = match watch
            .subscription
            .next_batch(watch.fragments, responses::event)
            .await
        {
            Ok(batch) => batch,
            // A server error is temporary, so end the whole stream instead of cancelling the watch.
            // A client resumes its watches after a stream error, but never resumes a cancelled
            // watch.
            Err(WatchError::Rejected(error)) if error.kind().status() >= 500 => {
                return Err(self.call.status(error));
            }
            Err(error) => return Ok(Some(self.cancel(id, error))),
        };
        let events = batch.events;
        let fragment = batch.fragment;
        self.highest_revision = self.highest_revision.max(batch.revision);
        // The events after this batch were compacted. Send the batch, and then cancel the watch.
        if let Some(compacted) = batch.compacted {
            self.queued_response = Some(self.cancel(id, WatchError::Compacted(compacted)));
            return Ok(Some(self.with_events(id, events)));
        }
        // Arrange for the watch to be woken by its next event, unless that is already arranged.
        if !watch.is_sleeping {
            watch.is_sleeping = true;
            self.sleeping
                .push(watch.subscription.woken().map(move |()| id).boxed());
        }
        // Without events, respond only when a progress notification is due. A watch that starts at
        // a future revision gets none.
        if events.is_empty()
            && (watch.idle_ticks < TICKS_PER_PROGRESS || watch.after > self.call.revision())
        {
            return Ok(None);
        }
        watch.idle_ticks = 0;
        if events.is_empty() {
            let progress = watch.subscription.progress();
            self.highest_revision = self.highest_revision.max(progress);
            return Ok(Some(self.response_at(id, progress)));
        }
        // The rest of a split revision must come next. After a full batch, other watches go first.
        if fragment {
            self.priority_watch = Some(id);
        } else if batch.is_full {
            self.schedule(id);
        }
        Ok(Some(WatchResponse {
            fragment,
            ..self.with_events(id, events)
        }))
    }

    fn cancel(&mut self, id: i64, error: WatchError) -> WatchResponse {
        self.remove(id);
        match error {
            WatchError::Compacted(compacted) => self.compacted(id, compacted),
            // This is like the rejection of a create request, but for an existing watch.
            WatchError::Rejected(error) => WatchResponse {
                watch_id: id,
                created: false,
                ..self.rejection(&reason(self.call.status(error)))
            },
        }
    }

    /// Responds to a progress request if all watches have caught up, and schedules the lagging ones
    /// otherwise.
    async fn progress(&mut self) -> Option<WatchResponse> {
        // A watch whose keys have migrated looks idle, so it must end first.
        if self.settings.has_changed().unwrap_or(false) {
            return None;
        }
        let revision = self.highest_revision;
        let is_behind = |watch: &mut OpenWatch| !watch.subscription.has_reached(revision);
        if self.schedule_where(is_behind).await {
            self.progress_attempts_left -= 1;
            return None;
        }
        self.progress_attempts_left = 0;
        Some(self.response_at(NO_WATCH, revision))
    }

    /// A response with these events. Its header has the revision of the last event, not that of the
    /// store, because some clients resume a watch after the header's revision.
    fn with_events(&self, id: i64, events: Vec<mvccpb::Event>) -> WatchResponse {
        let last = events.last().and_then(|event| event.kv.as_ref());
        let revision = last.map_or(0, |last| last.mod_revision.cast_unsigned());
        WatchResponse {
            events,
            ..self.response_at(id, revision)
        }
    }

    fn response(&self, id: i64) -> WatchResponse {
        self.response_at(id, self.highest_revision.max(self.call.revision()))
    }

    fn response_at(&self, watch_id: i64, revision: u64) -> WatchResponse {
        WatchResponse {
            header: self.call.header(revision),
            watch_id,
            ..WatchResponse::default()
        }
    }

    /// Rejects a create request. As in etcd, the watch is reported as both created and canceled.
    fn rejection(&self, message: &str) -> WatchResponse {
        WatchResponse {
            created: true,
            canceled: true,
            cancel_reason: message.to_string(),
            ..self.response(NO_WATCH)
        }
    }

    /// Cancels a watch whose next revision was compacted.
    fn compacted(&self, id: i64, compacted: Compacted) -> WatchResponse {
        WatchResponse {
            canceled: true,
            // etcd reports the first revision at which a watch can still start.
            compact_revision: compacted.revision.cast_signed() + 1,
            ..self.response_at(id, /* revision */ 0)
        }
    }
}

impl Drop for WatchStream {
    /// Closes the watches in time slices, because all clients may disconnect at once.
    fn drop(&mut self) {
        if self.watches.is_empty() {
            return;
        }
        let watches = std::mem::take(&mut self.watches);
        let mut sleeping = std::mem::take(&mut self.sleeping).into_iter();
        tokio::spawn(async move {
            for watch in watches {
                time_slice::wait().await;
                drop((sleeping.next(), watch));
            }
        });
    }
}

/// Advances a watch whose start revision was compacted, provided that it misses no event. This
/// hides automatic compaction, which etcd clients do not expect. Returns `None` if events would be
/// lost, or if a client requested the compaction: etcd cancels the watch then too.
async fn resume(call: &EtcdCall, watch: Watch) -> Result<Option<Watch>, Status> {
    let store = call.stale_store().await?;
    let settings = call.group.node.settings();
    let client_compaction = settings.compacted.get(&call.group.number());
    let start_revision = watch.progress() + 1;
    if client_compaction.is_some_and(|revision| *revision > start_revision) {
        return Ok(None);
    }
    let at_compaction = Range {
        revision: store.oldest_revision(),
        ..Range::of(watch.keys.clone())
    };
    let keys = keys_visited(&at_compaction, &store);
    time_slice::wait().await;
    Ok(run_read(keys, move || watch.resume(&store)).await?)
}

/// Formats a status as a watch's cancel reason, as etcd does.
fn reason(Status { code, message }: Status) -> String {
    format!("rpc error: code = {code:?} desc = {message}")
}
