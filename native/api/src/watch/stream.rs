//! A watch as server-sent events, made no faster than the client reads them.
//!
//! A revision is one event, and its number is the id. A large one is sent in pieces. Clients
//! discard an event that breaks off, so they see all of a revision or nothing.

use super::feed::{Feed, Item};
use crate::kv::item;
use crate::query::bytes;
use crate::recent::{self, RECENT, Source};
use axum::body::{Body, Bytes};
use futures_util::stream::try_unfold;
use raftwerk_kv::{Change, Event, Update};
use raftwerk_net::budget::{EVENTS, reading};
use raftwerk_net::problem::ApiError;
use raftwerk_wire::watch::WatchChange;
use std::io;

/// An update with fewer bytes is encoded sooner than it is found.
const SHORT: usize = 1 << 10;

struct Stream {
    feed: Feed,
    /// A part of an event was sent.
    inside_event: bool,
}

/// The events of a watch.
pub fn body(feed: Feed) -> Body {
    let stream = Stream {
        feed,
        inside_event: false,
    };
    Body::from_stream(try_unfold(stream, Stream::advance))
}

impl Stream {
    async fn advance(mut self) -> io::Result<Option<(Bytes, Stream)>> {
        let piece = match self.feed.next().await {
            Ok(None) => return Ok(None),
            Ok(Some(Item::Changes(update))) => {
                let continues = self.inside_event;
                self.inside_event = update.fragment;
                let encode = async { io::Result::Ok(encode(&update, continues).await) };
                if recent::bytes(&update) < SHORT {
                    encode.await?
                } else {
                    RECENT
                        .text(Source::Update(update.clone(), continues), encode)
                        .await?
                }
            }
            Ok(Some(Item::Progress(revision))) => progress(revision),
            // Another event would complete this one. The client learns the reason when it resumes.
            Err(why) if self.inside_event => return Err(io::Error::other(why.kind().name())),
            Err(why) => end(&why),
        };
        Ok(Some((reading::whole(piece, false), self)))
    }
}

/// A `WatchUpdate`, or the next part of one that it `continues`.
async fn encode(update: &Update, mut continues: bool) -> Bytes {
    // A byte becomes at most six when it is escaped, and two more in base64. Memory becomes free:
    // clients that hold it and do not read are disconnected.
    let part = EVENTS.wait(8 * recent::bytes(update)).await;
    let mut text = Vec::new();
    for event in &update.events {
        if std::mem::replace(&mut continues, true) {
            text.push(b',');
        } else {
            text.extend(head(update.revision).bytes());
        }
        // Texts and numbers can always be written to memory.
        let _ = serde_json::to_writer(&mut text, &change(event));
    }
    if !update.fragment {
        text.extend(TAIL.bytes());
    }
    part.hold(text.into_boxed_slice())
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

/// An event as clients see it.
pub fn change(event: &Event) -> WatchChange {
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
