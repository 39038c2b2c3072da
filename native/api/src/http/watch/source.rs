//! One group's events for a watch over ranges, each split into its start and its encoded changes.
//!
//! The changes pass through without being parsed or copied, so they stay charged to their memory budget.

use super::Opened;
use super::feed::Item;
use super::stream::{Stream, head};
use crate::problems;
use axum::body::{Body, BodyDataStream};
use bytes::Bytes;
use futures_util::StreamExt;
use raftwerk_kv::Update;
use raftwerk_net::client::events::{EventReader, WatchEvent};
use raftwerk_net::limits::{BUDGET_MEDIUM, SLOW_TIME};
use raftwerk_net::problem::ApiError;
use raftwerk_wire::problem::ErrorKind;
use std::io::{self, BufRead, ErrorKind::UnexpectedEof};
use tokio::time::timeout;

/// The start of an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Start {
    pub revision: u64,
    /// False for a progress event, which is complete.
    pub has_changes: bool,
}

pub enum Source {
    /// A local watch, and the update that is waiting to be sent. The update is encoded only when
    /// its turn comes, so that it holds no response memory while another group's event is sent.
    Local(Box<Stream>, Option<Update>),
    Remote(Events),
}

impl Source {
    pub fn new(opened: Opened) -> Source {
        match opened {
            Opened::Local { feed, .. } => Source::Local(Box::new(Stream::new(*feed)), None),
            Opened::Encoded(response) => Source::Remote(Events::new(response.into_body())),
        }
    }

    /// Waits for the next event. Returns `None` at the end of the stream.
    pub async fn start(&mut self) -> Result<Option<Start>, ApiError> {
        let (stream, pending_update) = match self {
            Source::Local(stream, pending_update) => (stream, pending_update),
            Source::Remote(events) => return events.start().await,
        };
        let revision = match stream.feed.next().await? {
            None => return Ok(None),
            Some(Item::Progress(revision)) => revision,
            Some(Item::Changes(update)) => pending_update.insert(update).revision,
        };
        Ok(Some(Start {
            revision,
            has_changes: pending_update.is_some(),
        }))
    }

    /// The next chunk of the event after its [`head`]. Returns `None` when the event is complete.
    pub async fn next_chunk(&mut self) -> io::Result<Option<Bytes>> {
        match self {
            Source::Local(stream, pending_update) => match pending_update.take() {
                Some(update) => {
                    // The merged stream has already sent its own head, with a combined event ID.
                    let skipped = head(update.revision).len();
                    Ok(Some(stream.text(update).await?.slice(skipped..)))
                }
                None if stream.inside_event => stream.next().await,
                None => Ok(None),
            },
            // The timeout breaks a possible deadlock: the groups that are queued behind this event
            // may hold the memory that it needs.
            Source::Remote(events) => timeout(SLOW_TIME, events.next_chunk()).await?,
        }
    }
}

/// Parses the server-sent events of another node, which arrive in chunks that may end anywhere.
/// Only the start of an event is parsed. Its changes may be large, and are passed on as they are.
pub struct Events {
    body: BodyDataStream,
    unread: Bytes,
    /// Line breaks until the end of the current event. Its JSON contains none.
    line_breaks_left: u8,
}

impl Events {
    fn new(body: Body) -> Events {
        Events {
            body: body.into_data_stream(),
            unread: Bytes::new(),
            line_breaks_left: 0,
        }
    }

    async fn start(&mut self) -> Result<Option<Start>, ApiError> {
        let unreadable = |message: String| ApiError::new(ErrorKind::UnreadableEvent, message);
        let mut text = Vec::new();
        while self.fill().await.map_err(|_| problems::no_leader())? {
            // Read up to the `[` that opens the changes, or to the end of a line.
            let end = self.unread.iter().position(|byte| b"[\n".contains(byte));
            let length = end.map_or(self.unread.len(), |index| index + 1);
            text.extend_from_slice(&self.unread.split_to(length));
            if text.len() > BUDGET_MEDIUM {
                return Err(unreadable("an event has an unknown format".to_string()));
            }
            if let Some(revision) = revision_in(&text) {
                // An event ends after its data line and a blank line.
                self.line_breaks_left = 2;
                return Ok(Some(Start {
                    revision,
                    has_changes: true,
                }));
            }
            // This is a whole event without changes: a progress event, an `end` event, or a
            // comment, which is skipped.
            if text.ends_with(b"\n\n") {
                match EventReader::default()
                    .feed(&text)
                    .map_err(|err| unreadable(err.to_string()))?
                    .pop()
                {
                    Some(WatchEvent::Update(update)) if update.changes.is_empty() => {
                        return Ok(Some(Start {
                            revision: update.revision,
                            has_changes: false,
                        }));
                    }
                    Some(WatchEvent::Update(_)) => {
                        return Err(unreadable("an event has an unknown format".to_string()));
                    }
                    Some(WatchEvent::End(problem)) => return Err(ApiError::from_problem(problem)),
                    None => text.clear(),
                }
            }
        }
        Ok(None)
    }

    async fn next_chunk(&mut self) -> io::Result<Option<Bytes>> {
        if self.line_breaks_left == 0 {
            return Ok(None);
        }
        if !self.fill().await? {
            return Err(UnexpectedEof.into());
        }
        let mut rest = &self.unread[..];
        let mut length = 0;
        while self.line_breaks_left > 0 && !rest.is_empty() {
            length += rest.skip_until(b'\n')?;
            if self.unread[length - 1] == b'\n' {
                self.line_breaks_left -= 1;
            }
        }
        Ok(Some(self.unread.split_to(length)))
    }

    /// Waits for unread input. Returns false at the end of the stream.
    async fn fill(&mut self) -> io::Result<bool> {
        while self.unread.is_empty() {
            let Some(chunk) = self.body.next().await else {
                return Ok(false);
            };
            self.unread = chunk.map_err(io::Error::other)?;
        }
        Ok(true)
    }
}

/// The revision, if `text` is exactly the start of an event up to its first change ([`head`]).
fn revision_in(text: &[u8]) -> Option<u64> {
    let text = str::from_utf8(text).ok()?;
    let revision = text.strip_prefix("id: ")?.lines().next()?.parse().ok()?;
    (text == head(revision)).then_some(revision)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http::watch::stream::end;

    /// Parses a progress event, a comment, a change and an `end` event, for every chunk size.
    #[tokio::test]
    async fn remote_events_are_split_wherever_their_chunks_end() {
        // The text of an event after its `head`. The `[` in the key must not confuse the parser.
        let changes = "{\"did\":\"delete\",\"key\":\"[\\n\"}]}\n\n";
        let text = format!(
            "event: progress\n{}]}}\n\n:\n\n{}{changes}",
            head(4),
            head(15)
        );
        let text = [text.as_bytes(), &end(&ApiError::stopping())].concat();
        for chunk_length in 1..=text.len() {
            let chunks = Vec::from_iter(
                text.chunks(chunk_length)
                    .map(|chunk| io::Result::Ok(chunk.to_vec())),
            );
            let mut events = Events::new(Body::from_stream(futures_util::stream::iter(chunks)));
            for (revision, expected) in [(4, ""), (15, changes)] {
                let has_changes = !expected.is_empty();
                let mut rest = Vec::new();
                assert_eq!(
                    events.start().await.unwrap(),
                    Some(Start {
                        revision,
                        has_changes
                    })
                );
                while let Some(chunk) = events.next_chunk().await.unwrap() {
                    rest.extend(chunk);
                }
                assert_eq!(rest, expected.as_bytes());
            }
            assert_eq!(
                events.start().await.unwrap_err().kind(),
                ErrorKind::Stopping
            );
        }
    }
}
