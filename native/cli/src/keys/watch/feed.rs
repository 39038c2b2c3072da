//! A watch that survives node failures. When its stream ends or goes silent, it reconnects to any
//! endpoint and resumes after the last complete revision.

use crate::base::output::Failure;
use crate::client::endpoints::{Endpoints, RETRY_DELAY, invalid_response};
use raftwerk_api::limits::WATCH_SILENCE;
use raftwerk_net::client::events::{EventReader, WatchEvent};
use raftwerk_net::client::stream::ResponseStream;
use raftwerk_wire::client::HEADER_REVISION;
use raftwerk_wire::watch::{EVENT_STREAM, HEADER_LAST_EVENT, WatchUpdate};
use tokio::time::sleep;

/// The start revision that stands for the next revision, whichever that is.
pub const FROM_NOW: u64 = 0;

/// Yields a watch's revisions in order, each exactly once.
pub struct Feed<'a> {
    endpoints: &'a Endpoints,
    /// All parameters except `from`.
    query: String,
    /// The next revision, or [`FROM_NOW`] until a node reports the current one.
    from: u64,
    /// The revision of the store when the watch was first opened.
    opening_revision: Option<u64>,
    /// The position of a multi-range watch, which a single revision cannot express.
    position: Option<MultiRangePosition>,
    stream: Option<(ResponseStream, EventReader)>,
    /// The remaining events of the last chunk.
    events: std::vec::IntoIter<WatchEvent>,
}

struct MultiRangePosition {
    /// The last event ID, which holds a revision for each range, such as `main:7,users:3`.
    event_id: String,
    /// Whether that event was the last one of a watch that only replays past events.
    ends_replay: bool,
}

impl<'a> Feed<'a> {
    /// Creates a watch from revision `from`, which may be [`FROM_NOW`].
    pub fn new(endpoints: &'a Endpoints, query: String, from: u64) -> Feed<'a> {
        Feed {
            endpoints,
            query,
            from,
            opening_revision: None,
            position: None,
            stream: None,
            events: Vec::new().into_iter(),
        }
    }

    /// Whether all events up to the time when the watch was opened have been returned.
    pub fn has_caught_up(&self) -> bool {
        match &self.position {
            Some(position) => position.ends_replay,
            None => self
                .opening_revision
                .is_some_and(|revision| self.from > revision),
        }
    }

    /// The next revision. It has no changes if it only reports progress.
    ///
    /// # Errors
    /// The revision is compacted, or no node accepts the watch within the time limit.
    pub async fn next(&mut self) -> Result<WatchUpdate, Failure> {
        loop {
            for event in self.events.by_ref() {
                // The other kind of event says why the server ends the stream. It can be ignored:
                // if the cause persists, the reconnection fails with the same error.
                if let WatchEvent::Update(update) = event {
                    self.from = update.revision.saturating_add(1);
                    // `covered` is the event ID, which is set only in a watch on several ranges.
                    // With `follow=false`, such a watch ends with an event that names no range.
                    self.position = update.covered.clone().map(|event_id| MultiRangePosition {
                        event_id,
                        ends_replay: update.range.is_none(),
                    });
                    return Ok(update);
                }
            }
            let Some((stream, reader)) = &mut self.stream else {
                self.open().await?;
                continue;
            };
            if let Ok(Some(chunk)) = stream.next().await {
                let events = reader.feed(&chunk);
                self.events = events
                    .map_err(|err| Failure::new("bad_answer", err.to_string()))?
                    .into_iter();
            } else {
                self.stream = None;
                sleep(RETRY_DELAY).await;
            }
        }
    }

    /// Opens the stream at any endpoint, resuming after the last event received.
    async fn open(&mut self) -> Result<(), Failure> {
        let path = format!("/v1/watch?{}&from={}", self.query, self.from);
        let mut endpoints = self.endpoints.clone();
        // A watch that reconnects sends the ID of its last event. Each range (shard) has its own
        // revisions, so `from` alone would be ambiguous after the keys have migrated. For a watch
        // on several ranges, the ID holds one revision per range, such as `main:7,users:3`.
        let multi_range_id = self.position.as_ref().map(|last| last.event_id.clone());
        // For a watch on one range, the ID is the last revision that was received.
        let is_reconnecting = self.opening_revision.is_some();
        let single_range_id = is_reconnecting.then(|| (self.from - 1).to_string());
        if let Some(id) = multi_range_id.or(single_range_id) {
            endpoints
                .request_headers
                .insert(HEADER_LAST_EVENT, id.parse().map_err(invalid_response)?);
        }
        let mut stream = endpoints.open(&path).await?;
        if stream
            .headers
            .get("content-type")
            .is_none_or(|content_type| content_type != EVENT_STREAM)
        {
            return Err(invalid_response("expected an event stream"));
        }
        let revision = stream.headers.get(HEADER_REVISION);
        if let Some(revision) = revision.and_then(|text| text.to_str().ok()?.parse::<u64>().ok()) {
            self.opening_revision.get_or_insert(revision);
            // Fix the start revision now, so that a reconnection misses nothing.
            if self.from == FROM_NOW {
                self.from = revision.saturating_add(1);
            }
        }
        stream.set_idle_timeout(WATCH_SILENCE);
        self.stream = Some((stream, EventReader::default()));
        Ok(())
    }
}
