//! A watch that spans ranges. It merges their groups' watches into one stream, each in revision
//! order.
//!
//! An event ID lists the revision reached in each group. A group missing from a resumed ID is newer
//! than that ID, so it is watched from its start. When a replica moves or its node stops, that
//! group's watch continues on another replica.
//!
//! The groups' progress only advances that ID. The stream sends one progress event per interval.

use super::source::{Source, Start};
use super::stream::end;
use super::{HEADER_REOPENED, follows, range_is_gone};
use crate::http::call::HttpCall;
use crate::http::response::HttpResult;
use crate::limits::{REQUEST_TIMEOUT, RETRY_DELAY, WATCH_PROGRESS};
use crate::problems;
use crate::service::groups::{GroupRouter, across_ranges, old_map};
use axum::body::{Body, Bytes};
use axum::http::header;
use axum::response::IntoResponse;
use futures_util::future::{BoxFuture, FutureExt, try_join_all};
use futures_util::stream::{self, FuturesUnordered, StreamExt};
use raftwerk_kv::Keys;
use raftwerk_net::problem::ApiError;
use raftwerk_node::settings::Settings;
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::MAIN;
use raftwerk_wire::watch::{EVENT_STREAM, HEADER_LAST_EVENT, WatchUpdate};
use serde_json::json;
use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Weak};
use tokio::time::{Instant, sleep, sleep_until};

/// The last revision that the client has received from each group, by group name.
type Positions = BTreeMap<String, u64>;

/// The watch of one group.
struct GroupWatch {
    groups: Arc<GroupRouter>,
    call: HttpCall,
    name: String,
    follows: bool,
    source: Option<Source>,
}

/// The result of waiting for one group: the start of its next event, with the watch that supplies
/// the rest. `Ok(None)` means that a watch with `follow=false` has sent all of its events.
type NextEvent = Result<Option<(Start, GroupWatch)>, ApiError>;

/// The merged response. Each group's watch is either in `waiting` or, for one event, in `sending`.
struct Merged {
    groups: Arc<GroupRouter>,
    keys: Keys,
    /// The watches that are waiting for their next event.
    waiting: FuturesUnordered<BoxFuture<'static, NextEvent>>,
    /// The group whose event is being sent. The others wait until it is complete.
    sending: Option<GroupWatch>,
    has_ended: bool,
    /// The revision up to which each group's events have been sent. This forms the event ID.
    positions: Positions,
    /// The group that last reported progress, if it did so after the last event.
    unsent_progress: Option<String>,
    /// When the last event began.
    sent_at: Instant,
    /// The last settings by which the watched groups own all keys.
    checked_settings: Weak<Settings>,
}

/// Opens the watches of these groups.
pub async fn open(
    groups: Arc<GroupRouter>,
    call: HttpCall,
    keys: Keys,
    mut names: Vec<String>,
) -> HttpResult {
    let query = call.parameters()?;
    // A reconnecting client sends the revision that it has reached in each group.
    let resumed_positions = call.headers.get(HEADER_LAST_EVENT).map(|id| {
        let reason = "the Last-Event-ID header must be an event ID, such as main:7,users:3";
        id.to_str()
            .ok()
            .and_then(parse)
            .ok_or_else(|| ApiError::new(ErrorKind::BadParameter, reason))
    });
    let resumed_positions = resumed_positions.transpose()?;
    let follows = follows(&query)?;
    for name in resumed_positions.iter().flat_map(Positions::keys) {
        // The event ID may name a range that no longer exists. A range can disappear only if keys
        // have migrated. Otherwise the name is simply wrong.
        let found = groups.named(name.as_bytes(), /* forwarded */ false).await;
        let may_be_gone = groups.node.settings().ranges.migration_count > 0;
        found.map_err(|reason| match reason.kind() {
            ErrorKind::NoSuchRange if may_be_gone => range_is_gone(),
            _ => reason,
        })?;
    }
    match (&resumed_positions, &names[..]) {
        // Each group has its own revisions, so a watch of several groups cannot start at a given
        // one. The exception is `from=1`, which is the beginning of every group.
        (None, [first_name, second_name, ..]) if query.number("from")? > Some(1) => {
            return Err(across_ranges(first_name, second_name));
        }
        // The client was watching the `main` group, but all of the keys have since moved to ranges.
        // (`names` lists `main` first if it owns any.) Watch `main` anyway, because it may have
        // changes from before the move that the client has not received.
        (Some(positions), [first, ..]) if positions.contains_key(MAIN) && first != MAIN => {
            names.push(MAIN.into())
        }
        _ => {}
    }
    let opening = names.into_iter().map(|name| {
        let mut call = call.routed_to(&name);
        // Resume each group after its own revision. A group that is missing from the event ID is
        // new to the client, so it starts from its beginning.
        if let Some(positions) = &resumed_positions {
            call.headers.insert(
                HEADER_LAST_EVENT,
                positions.get(&name).copied().unwrap_or(0).into(),
            );
        }
        GroupWatch {
            groups: Arc::clone(&groups),
            call,
            name,
            follows,
            source: None,
        }
        .next()
    });
    // Each group's first event gives its starting revision.
    let first_events = try_join_all(opening).await?;
    let mut merged = Merged {
        groups,
        keys,
        waiting: FuturesUnordered::new(),
        sending: None,
        has_ended: false,
        positions: Positions::new(),
        unsent_progress: None,
        sent_at: Instant::now(),
        checked_settings: Weak::new(),
    };
    // Each group starts with a progress event. One event reports the starting revisions of all.
    for (start, watch) in first_events.into_iter().flatten() {
        merged.record_progress(start.revision, watch);
    }
    let first = merged.progress();
    let rest = stream::try_unfold(merged, |mut merged| async {
        io::Result::Ok(merged.next().await?.map(|chunk| (chunk, merged)))
    });
    let events = stream::iter([Ok(first)]).chain(rest);
    Ok((
        [(header::CONTENT_TYPE, EVENT_STREAM)],
        Body::from_stream(events),
    )
        .into_response())
}

/// Parses an event ID. A bare number is a revision of `main`.
fn parse(id: &str) -> Option<Positions> {
    if let Ok(revision) = id.parse() {
        return Some(Positions::from([(MAIN.to_string(), revision)]));
    }
    let pairs = id.split(',').map(|pair| {
        let (name, revision) = pair.split_once(':')?;
        Some((name.to_string(), revision.parse().ok()?))
    });
    pairs.collect()
}

impl Merged {
    /// The next chunk of the response, or `None` at its end.
    ///
    /// Events are sent one at a time: this finishes the current event, and then starts the event of
    /// whichever group is ready first. An error between events is sent as an `end` event. An error
    /// in the middle of an event is returned, so that the client sees a broken connection instead
    /// of a truncated event.
    async fn next(&mut self) -> io::Result<Option<Bytes>> {
        if let Some(source) = self
            .sending
            .as_mut()
            .and_then(|watch| watch.source.as_mut())
            && let Some(chunk) = source.next_chunk().await?
        {
            return Ok(Some(chunk));
        }
        // The current event is complete, so its group waits for the next one.
        if let Some(watch) = self.sending.take() {
            self.waiting.push(watch.next().boxed());
        }
        while !self.has_ended {
            let next_event = tokio::select! {
                biased;
                () = self.groups.main.closed() => Some(Err(ApiError::stopping())),
                // If all groups are silent, so is the stream, and its client tries another node.
                () = sleep_until(self.sent_at + WATCH_PROGRESS), if self.unsent_progress.is_some() => {
                    return Ok(Some(self.progress()));
                }
                next_event = self.waiting.next() => next_event,
            };
            let final_event = match next_event {
                Some(Err(err)) => end(&err),
                // Some keys have moved to a group that is not watched. End the stream with an error
                // about the outdated range map, so that the client can resume with that group.
                _ if !self.watches_all_owners() => end(&old_map()),
                Some(Ok(Some((start, watch)))) if start.has_changes => {
                    return Ok(Some(self.begin_event(start.revision, watch)));
                }
                Some(Ok(Some((start, watch)))) => {
                    self.record_progress(start.revision, watch);
                    continue;
                }
                // With `follow=false`, one group has sent all of its events.
                Some(Ok(None)) => continue,
                // All groups have finished, so send the final event ID, which names no range.
                None => {
                    self.unsent_progress = None;
                    self.progress()
                }
            };
            self.has_ended = true;
            return Ok(Some(final_event));
        }
        Ok(None)
    }

    fn watches_all_owners(&mut self) -> bool {
        let settings = self.groups.node.settings();
        if Arc::as_ptr(&settings) != self.checked_settings.as_ptr() {
            let owners = settings.ranges.owners(&self.keys);
            if !owners.iter().all(|name| self.positions.contains_key(*name)) {
                return false;
            }
            self.checked_settings = Arc::downgrade(&settings);
        }
        true
    }

    /// Records that a group has reached `revision` without changes.
    fn record_progress(&mut self, revision: u64, watch: GroupWatch) {
        self.positions.insert(watch.name.clone(), revision);
        self.unsent_progress = Some(watch.name.clone());
        self.waiting.push(watch.next().boxed());
    }

    /// Starts an event with changes: returns its text up to the first change.
    fn begin_event(&mut self, revision: u64, watch: GroupWatch) -> Bytes {
        let name = watch.name.clone();
        self.positions.insert(name.clone(), revision);
        self.sending = Some(watch);
        self.unsent_progress = None;
        self.sent_at = Instant::now();
        let id = self.id();
        let position = format!("\"range\":{},\"covered\":{}", json!(name), json!(id));
        format!("id: {id}\ndata: {{\"revision\":{revision},{position},\"changes\":[").into()
    }

    /// A progress event with the positions of all groups. It names the one that reported last.
    fn progress(&mut self) -> Bytes {
        let range = self.unsent_progress.take();
        self.sent_at = Instant::now();
        let id = self.id();
        let update = WatchUpdate {
            revision: range.as_ref().map_or(0, |name| self.positions[name]),
            changes: Vec::new(),
            range,
            covered: Some(id.clone()),
        };
        let data = serde_json::to_string(&update).unwrap_or_default();
        format!("event: progress\nid: {id}\ndata: {data}\n\n").into()
    }

    /// The current event ID, such as `main:7,users:3`.
    fn id(&self) -> String {
        let pairs = self.positions.iter();
        Vec::from_iter(pairs.map(|(name, revision)| format!("{name}:{revision}"))).join(",")
    }
}

/// Whether reopening a group's watch may resolve this error. It cannot fix an outdated range map,
/// because the keys may now be in another group.
fn is_transient(kind: ErrorKind) -> bool {
    (kind.status() >= 503 || kind == ErrorKind::NotLeader) && kind != ErrorKind::OldMap
}

impl GroupWatch {
    /// Waits for the group's next event, reopening the watch after transient failures.
    async fn next(mut self) -> NextEvent {
        let mut failing_since = None;
        loop {
            match self.read().await {
                Ok(start) => return Ok(start.map(|start| (start, self))),
                // This node chose the range, so a missing range means that its own range map is
                // outdated.
                Err(err) if err.kind() == ErrorKind::NoSuchRange => return Err(old_map()),
                // Give up on a permanent error, or once transient ones have lasted too long.
                Err(err)
                    if !is_transient(err.kind())
                        || failing_since.get_or_insert_with(Instant::now).elapsed()
                            > REQUEST_TIMEOUT =>
                {
                    return Err(match err.kind() {
                        ErrorKind::NotLeader => problems::no_leader(),
                        _ => err,
                    });
                }
                // Drop the source, so that the next `read` reopens the watch.
                Err(_) => self.source = None,
            }
            sleep(RETRY_DELAY / 2).await;
        }
    }

    /// The start of the next event, or `None` at the end of a watch with `follow=false`.
    async fn read(&mut self) -> Result<Option<Start>, ApiError> {
        let source = match &mut self.source {
            Some(source) => source,
            empty => {
                let opened = super::open(&self.groups, &self.call).await?;
                self.call.headers.insert(HEADER_REOPENED, 1.into());
                empty.insert(Source::new(opened))
            }
        };
        let start = source.start().await?;
        if let Some(start) = start {
            // If the watch has to be reopened, it resumes after this event.
            self.call
                .headers
                .insert(HEADER_LAST_EVENT, start.revision.into());
        } else if self.follows {
            // The stream ended although the client wants more. This error is transient, so `next`
            // reopens the watch.
            return Err(problems::no_leader());
        }
        Ok(start)
    }
}
