//! Encodes a watch as server-sent events, only as fast as the client reads them.
//!
//! Each revision is one event, with the revision as its ID. A large one is sent in chunks. Clients
//! discard an incomplete event, so they see all of a revision or none of it.

use super::feed::{Feed, Item};
use crate::encoding::event_cache::{CacheKey, EVENT_CACHE};
use crate::encoding::json::run_encoder;
use crate::encoding::{bytes, event_cache};
use crate::http::kv::item;
use axum::body::{Body, Bytes};
use futures_util::stream::try_unfold;
use raftwerk_kv::{Change, Event, Update};
use raftwerk_net::budget::{OUTBOUND, Reservation, delivery};
use raftwerk_net::problem::ApiError;
use raftwerk_wire::watch::WatchChange;
use std::io;

/// Smaller updates are faster to encode than to look up in the cache.
const MIN_CACHED_BYTES: usize = 1 << 10;

/// Encodes the items of a watch.
pub struct Stream {
    pub feed: Feed,
    /// An event has been partially sent.
    pub inside_event: bool,
}

/// The events of a watch.
pub fn body(feed: Feed) -> Body {
    Body::from_stream(try_unfold(Stream::new(feed), |mut stream| async {
        io::Result::Ok(stream.next().await?.map(|chunk| (chunk, stream)))
    }))
}

impl Stream {
    pub fn new(feed: Feed) -> Stream {
        Stream {
            feed,
            inside_event: false,
        }
    }

    /// The next chunk of the response.
    pub async fn next(&mut self) -> io::Result<Option<Bytes>> {
        Ok(Some(match self.feed.next().await {
            Ok(None) => return Ok(None),
            Ok(Some(Item::Changes(update))) => self.text(update).await?,
            Ok(Some(Item::Progress(revision))) => progress(revision),
            // Sending an `end` event now would terminate the partial event and make it look
            // complete. The client learns the reason when it resumes.
            Err(err) if self.inside_event => return Err(io::Error::other(err.kind().name())),
            Err(err) => end(&err),
        }))
    }

    /// Encodes the feed's latest update. A large text is cached, so that all watchers share it.
    pub async fn text(&mut self, update: Update) -> io::Result<Bytes> {
        // A large revision arrives as several updates that form one event. All but the last of them
        // have `fragment` set.
        let continues = std::mem::replace(&mut self.inside_event, update.fragment);
        let text = if event_cache::bytes(&update) < MIN_CACHED_BYTES {
            encode(update, continues).await?
        } else {
            let source = CacheKey::Update(update.clone(), continues);
            EVENT_CACHE.text(source, encode(update, continues)).await?
        };
        Ok(delivery::track_buffered(text, /* is_write */ false))
    }
}

/// Encodes an update as a server-sent event. With `continues`, the event's start was already sent.
async fn encode(update: Update, continues: bool) -> io::Result<Bytes> {
    // Reserve memory for the text. Escaping expands a byte to at most six, and base64 adds two.
    // This cannot wait forever, because clients that hold memory without reading are disconnected.
    let max_bytes = 8 * event_cache::bytes(&update);
    let reservation = OUTBOUND
        .wait_shared(max_bytes, &Reservation::default())
        .await;
    let encoded = run_encoder(max_bytes, move || {
        (event_text(&update, continues), reservation)
    });
    let (text, reservation) = encoded
        .await
        .map_err(|err| io::Error::other(err.kind().name()))?;
    Ok(reservation.attach_to(text))
}

fn event_text(update: &Update, continues: bool) -> Box<[u8]> {
    let mut text = Vec::new();
    for (index, event) in update.events.iter().enumerate() {
        if continues || index > 0 {
            text.push(b',');
        } else {
            text.extend(head(update.revision).bytes());
        }
        // Serializing strings and numbers to memory cannot fail.
        let _ = serde_json::to_writer(&mut text, &change(event));
    }
    if !update.fragment {
        text.extend(TAIL.bytes());
    }
    text.into_boxed_slice()
}

/// The text of an event up to its first change.
pub fn head(revision: u64) -> String {
    format!("id: {revision}\ndata: {{\"revision\":{revision},\"changes\":[")
}

/// The text that follows an event's last change.
const TAIL: &str = "]}\n\n";

/// The `end` event, which tells the client why the stream is closing.
pub fn end(error: &ApiError) -> Bytes {
    format!("event: end\ndata: {}\n\n", error.json()).into()
}

fn progress(revision: u64) -> Bytes {
    format!("event: progress\n{}{TAIL}", head(revision)).into()
}

/// Converts an event to its JSON form.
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
                key_base64: bytes::base64_if_lossy(key, &text),
                key: text.into_owned(),
                previous,
            }
        }
    }
}
