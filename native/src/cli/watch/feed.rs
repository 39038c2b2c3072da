//! A watch that outlives its node: when the stream ends or falls silent, it is opened again after
//! the last whole revision, at whichever endpoint answers.

use crate::cli::endpoints::{Endpoints, PAUSE, not_understood};
use crate::cli::output::Failure;
use raftwerk_api::limits::WATCH_SILENCE;
use raftwerk_net::client::events::{EventReader, WatchEvent};
use raftwerk_net::client::stream::ResponseStream;
use raftwerk_wire::client::HEADER_REVISION;
use raftwerk_wire::watch::{EVENT_STREAM, HEADER_LAST_EVENT, WatchUpdate};
use tokio::time::sleep;

/// The revisions of a watch, each once and in order.
pub struct Feed<'a> {
    to: &'a Endpoints,
    /// All parameters except `from`.
    query: String,
    /// The next revision; 0 until a node has reported where a watch without a start begins.
    from: u64,
    /// The revision of the store when the watch was first opened.
    opened_at: Option<u64>,
    /// In a watch over ranges: the id of the last event, and whether that ended the past.
    covered: Option<(String, bool)>,
    stream: Option<(ResponseStream, EventReader)>,
    /// The unread events of one piece of the stream.
    events: std::vec::IntoIter<WatchEvent>,
}

impl<'a> Feed<'a> {
    /// A watch with these parameters, from a revision on; 0: from now on.
    pub fn new(to: &'a Endpoints, query: String, from: u64) -> Feed<'a> {
        Feed {
            to,
            query,
            from,
            opened_at: None,
            covered: None,
            stream: None,
            events: Vec::new().into_iter(),
        }
    }

    /// Whether everything was returned that had happened when the watch began.
    pub fn has_caught_up(&self) -> bool {
        match &self.covered {
            Some((_, is_last)) => *is_last,
            None => self.opened_at.is_some_and(|revision| self.from > revision),
        }
    }

    /// The next revision. It has no changes if it only reports progress.
    ///
    /// # Errors
    /// The revision is compacted, or no node accepts the watch within the time limit.
    pub async fn next(&mut self) -> Result<WatchUpdate, Failure> {
        loop {
            for event in self.events.by_ref() {
                // If the reason for an end lasts, the next request is refused with it.
                if let WatchEvent::Update(update) = event {
                    self.from = update.revision.saturating_add(1);
                    self.covered = update
                        .covered
                        .clone()
                        .map(|id| (id, update.range.is_none()));
                    return Ok(update);
                }
            }
            let Some((stream, reader)) = &mut self.stream else {
                self.open().await?;
                continue;
            };
            if let Ok(Some(piece)) = stream.next().await {
                let events = reader.feed(&piece);
                self.events = events
                    .map_err(|err| Failure::new("bad_answer", err.to_string()))?
                    .into_iter();
            } else {
                self.stream = None;
                sleep(PAUSE).await;
            }
        }
    }

    async fn open(&mut self) -> Result<(), Failure> {
        let path = format!("/v1/watch?{}&from={}", self.query, self.from);
        let mut to = self.to.clone();
        // Unlike `from`, an id keeps its meaning when a range takes the keys over.
        let id = self.covered.clone().map(|(id, _)| id);
        let id = id.or(self.opened_at.map(|_| (self.from - 1).to_string()));
        if let Some(id) = id {
            to.credentials
                .insert(HEADER_LAST_EVENT, id.parse().map_err(not_understood)?);
        }
        let mut stream = to.open(&path).await?;
        if stream
            .headers
            .get("content-type")
            .is_none_or(|form| form != EVENT_STREAM)
        {
            return Err(not_understood("expected an event stream"));
        }
        let revision = stream.headers.get(HEADER_REVISION);
        if let Some(revision) = revision.and_then(|text| text.to_str().ok()?.parse::<u64>().ok()) {
            self.opened_at.get_or_insert(revision);
            if self.from == 0 {
                self.from = revision.saturating_add(1);
            }
        }
        stream.allow_silence(WATCH_SILENCE);
        self.stream = Some((stream, EventReader::default()));
        Ok(())
    }
}
