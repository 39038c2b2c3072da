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
use raftwerk_net::budget::{OUTBOUND, Reservation, delivery};
use raftwerk_net::problem::ApiError;
use raftwerk_wire::watch::WatchChange;
use std::io;

/// An update with fewer bytes is encoded sooner than it is found.
const SHORT: usize = 1 << 10;

/// Encodes the items of a watch.
pub struct Stream {
    pub feed: Feed,
    /// A part of an event was sent.
    pub inside_event: bool,
}

/// The events of a watch.
pub fn body(feed: Feed) -> Body {
    Body::from_stream(try_unfold(Stream::new(feed), |mut stream| async {
        io::Result::Ok(stream.next().await?.map(|piece| (piece, stream)))
    }))
}

impl Stream {
    pub fn new(feed: Feed) -> Stream {
        Stream {
            feed,
            inside_event: false,
        }
    }

    /// The next piece of the response.
    pub async fn next(&mut self) -> io::Result<Option<Bytes>> {
        Ok(Some(match self.feed.next().await {
            Ok(None) => return Ok(None),
            Ok(Some(Item::Changes(update))) => self.text(update).await?,
            Ok(Some(Item::Progress(revision))) => progress(revision),
            // Another event would complete this one. The client learns the reason when it resumes.
            Err(why) if self.inside_event => return Err(io::Error::other(why.kind().name())),
            Err(why) => end(&why),
        }))
    }

    /// Encodes the feed's latest update. Watchers share large texts, which are charged to the budget.
    pub async fn text(&mut self, update: Update) -> io::Result<Bytes> {
        let continues = std::mem::replace(&mut self.inside_event, update.fragment);
        let encode = async { io::Result::Ok(encode(&update, continues).await) };
        let text = if recent::bytes(&update) < SHORT {
            encode.await?
        } else {
            let source = Source::Update(update.clone(), continues);
            RECENT.text(source, encode).await?
        };
        Ok(delivery::whole(text, false))
    }
}

/// A `WatchUpdate`, or the next part of one that it `continues`.
async fn encode(update: &Update, mut continues: bool) -> Bytes {
    // A byte becomes at most six when it is escaped, and two more in base64. Memory becomes free:
    // clients that hold it and do not read are disconnected.
    let part = OUTBOUND
        .wait_shared(8 * recent::bytes(update), &Reservation::default())
        .await;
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
pub fn head(revision: u64) -> String {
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
