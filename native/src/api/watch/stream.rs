//! A watch as server-sent events, made no faster than the client reads them.
//!
//! A revision is one event, and its number is the id. A large one is sent in pieces. Clients
//! discard an event that breaks off, so they see all of a revision or nothing.

use super::compacted;
use crate::access::{Caller, Right};
use crate::api::kv::item;
use crate::api::query::bytes;
use crate::api::{Server, closed};
use crate::budget::ANSWERS;
use crate::leadership;
use crate::limits::{LEADERLESS, WATCH_PROGRESS};
use crate::problem::ApiError;
use crate::watches::Watcher;
use axum::body::{Body, Bytes};
use futures_util::stream::{StreamExt, iter, try_unfold};
use raftwerk_kv::{Change, Event, Update};
use raftwerk_wire::watch::WatchChange;
use std::io;
use std::sync::Arc;
use tokio::task::coop::consume_budget;
use tokio::time::timeout;

/// When a stream ends at the latest.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Until {
    /// After this revision, which the node has applied.
    Revision(u64),
    /// Silence at a node that is cut off would look as if nothing changed.
    LeaderIsLost,
    NodeStops,
}

struct Stream {
    server: Arc<Server>,
    watcher: Watcher,
    until: Until,
    caller: Caller,
    /// Its keys were routed to `main`, and a new range may take some of them.
    is_routed: bool,
    /// A part of an event was sent.
    inside_event: bool,
    ended: bool,
}

/// The events of a watch. The first one gives the client an id from which it can resume.
pub fn body(
    server: Arc<Server>,
    watcher: Watcher,
    until: Until,
    call: &crate::api::ApiCall,
) -> Body {
    let first = progress(watcher.progress());
    let stream = Stream {
        ended: matches!(until, Until::Revision(last) if watcher.progress() >= last),
        server,
        watcher,
        until,
        caller: call.caller.clone(),
        is_routed: !call.names_range(),
        inside_event: false,
    };
    Body::from_stream(iter([Ok(first)]).chain(try_unfold(stream, Stream::advance)))
}

impl Stream {
    async fn advance(mut self) -> io::Result<Option<(Bytes, Stream)>> {
        if self.ended {
            return Ok(None);
        }
        // A client that reads a long past must not keep the thread to itself.
        consume_budget().await;
        let server = Arc::clone(&self.server);
        let piece = tokio::select! {
            biased;
            () = closed(&server) => Err(ApiError::stopping()),
            piece = self.piece() => piece,
        };
        let piece = match piece {
            Ok(piece) => piece,
            // Another event would complete this one. The client learns the reason when it resumes.
            Err(why) if self.inside_event => return Err(io::Error::other(why.kind().name())),
            Err(why) => {
                self.ended = true;
                end(&why)
            }
        };
        Ok(Some((piece, self)))
    }

    async fn piece(&mut self) -> Result<Bytes, ApiError> {
        let update = if let Until::Revision(last) = self.until {
            let update = self.watcher.try_next().map_err(compacted)?;
            let Some(update) = update.filter(|update| update.revision <= last) else {
                self.ended = true;
                return Ok(progress(last));
            };
            Some(update)
        } else if let Ok(update) = timeout(WATCH_PROGRESS, self.watcher.next()).await {
            Some(update.map_err(compacted)?)
        } else {
            self.check_node().await?;
            self.watcher.try_next().map_err(compacted)?
        };
        let keys = self.watcher.keys();
        if self.is_routed && self.server.check_claims(|| vec![keys.clone()]).is_err() {
            return Err(crate::api::ranges::old_map());
        }
        self.server
            .authorize(&self.caller, |rights| rights.keys(Right::Read, keys))?;
        Ok(match update {
            Some(update) => self.encode(&update).await,
            None => progress(self.watcher.progress()),
        })
    }

    /// Checks that this node still learns of changes.
    async fn check_node(&self) -> Result<(), ApiError> {
        if let Some(why) = self.server.peers.outside() {
            return Err(why.error());
        }
        if self.until == Until::LeaderIsLost {
            let mut news = self.server.leader.clone();
            let known = timeout(LEADERLESS, leadership::any(&mut news)).await;
            known.map_err(|_| ApiError::no_leader())?;
        }
        Ok(())
    }

    /// A `WatchUpdate`, or the next part of one.
    async fn encode(&mut self, update: &Update) -> Bytes {
        // A byte becomes at most six when it is escaped, and two more in base64.
        let bound = 8 * update.events.iter().map(Event::bytes).sum::<usize>();
        // Memory becomes free: clients that hold it and do not read are disconnected.
        let part = loop {
            if let Some(part) = ANSWERS.take(bound).await {
                break part;
            }
        };
        let mut text = Vec::new();
        for event in &update.events {
            if std::mem::replace(&mut self.inside_event, true) {
                text.push(b',');
            } else {
                text.extend(head(update.revision).bytes());
            }
            // Texts and numbers can always be written to memory.
            let _ = serde_json::to_writer(&mut text, &change(event));
        }
        if !update.fragment {
            text.extend(TAIL.bytes());
            self.inside_event = false;
        }
        part.hold(text.into_boxed_slice())
    }
}

/// An event up to its first change.
fn head(revision: u64) -> String {
    format!("id: {revision}\ndata: {{\"revision\":{revision},\"changes\":[")
}

/// An event after its last change.
const TAIL: &str = "]}\n\n";

/// The last event of a stream that ends for a reason.
pub fn end(why: &ApiError) -> Bytes {
    format!("event: end\ndata: {}\n\n", why.json()).into()
}

fn progress(revision: u64) -> Bytes {
    format!("event: progress\n{}{TAIL}", head(revision)).into()
}

fn change(event: &Event) -> WatchChange {
    let previous = event.previous.as_ref().map(item);
    match &event.change {
        Change::Put(written) => WatchChange::Put {
            item: item(written),
            previous,
        },
        Change::Deleted { key, .. } => {
            let text = bytes::key_text(key);
            WatchChange::Delete {
                key_base64: bytes::unless_text(key, &text),
                key: text.into_owned(),
                previous,
            }
        }
    }
}
