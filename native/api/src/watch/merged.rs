//! A watch over ranges: the watches of their groups in one stream, each in the order of its revisions.
//!
//! The id of an event lists how far each group is covered. A group that the id of a resumed watch lacks is
//! newer than that id, so it is watched from its beginning. When a replica moves or its node stops, the
//! watch of that group continues at another one.

use super::feed::{Feed, Item};
use super::stream::{change, end};
use super::{Opened, follows, range_is_gone};
use crate::groups::{Groups, across, old_map};
use crate::limits::{REQUEST, RETRY_DELAY};
use crate::{Answer, ApiCall};
use axum::body::{Body, BodyDataStream, Bytes};
use axum::http::header;
use axum::response::IntoResponse;
use futures_util::future::try_join_all;
use futures_util::stream::{self, BoxStream, SelectAll, StreamExt};
use raftwerk_kv::{Event, Keys};
use raftwerk_net::client::events::{EventReader, WatchEvent};
use raftwerk_net::limits::WATCH_EVENT_BYTES;
use raftwerk_net::problem::ApiError;
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::MAIN;
use raftwerk_wire::watch::{EVENT_STREAM, HEADER_LAST_EVENT, WatchUpdate};
use std::collections::{BTreeMap, VecDeque};
use std::convert::Infallible;
use std::sync::Arc;
use tokio::time::{Instant, sleep};

/// The last revision of each group that the client has.
type Covered = BTreeMap<String, u64>;

/// The watch of one group.
struct Part {
    groups: Arc<Groups>,
    call: ApiCall,
    name: String,
    follows: bool,
    source: Option<Source>,
}

enum Source {
    Here(Box<Feed>),
    Elsewhere(Events),
}

/// The server-sent events of another node.
struct Events {
    body: BodyDataStream,
    reader: EventReader,
    read: VecDeque<WatchEvent>,
}

struct Merged {
    groups: Arc<Groups>,
    keys: Keys,
    parts: SelectAll<BoxStream<'static, Result<WatchUpdate, ApiError>>>,
    covered: Covered,
}

/// Opens the watches of these groups.
pub async fn open(
    groups: Arc<Groups>,
    call: ApiCall,
    keys: Keys,
    mut names: Vec<String>,
) -> Answer {
    let query = call.parameters()?;
    let resumed = call.headers.get(HEADER_LAST_EVENT).map(|id| {
        let why = "the Last-Event-ID header must be an event ID, such as main:7,users:3";
        id.to_str()
            .ok()
            .and_then(parse)
            .ok_or_else(|| ApiError::new(ErrorKind::BadParameter, why))
    });
    let (resumed, follows) = (resumed.transpose()?, follows(&query)?);
    for name in resumed.iter().flat_map(Covered::keys) {
        let found = groups.named(name.as_bytes(), false).await;
        let may_be_gone = groups.node.settings().ranges.hand_overs > 0;
        found.map_err(|why| match why.kind() {
            ErrorKind::NoSuchRange if may_be_gone => range_is_gone(),
            _ => why,
        })?;
    }
    match (&resumed, &names[..]) {
        // Every group begins at revision 1; later ones have nothing in common.
        (None, [one, other, ..]) if query.number("from")? > Some(1) => {
            return Err(across(one, other));
        }
        // The keys were in `main` before, and it may still owe their last changes.
        (Some(covered), [first, ..]) if covered.contains_key(MAIN) && first != MAIN => {
            names.push(MAIN.into())
        }
        _ => {}
    }
    let parts = names.into_iter().map(|name| {
        let mut call = call.part(&name);
        if let Some(covered) = &resumed {
            call.headers.insert(
                HEADER_LAST_EVENT,
                covered.get(&name).copied().unwrap_or(0).into(),
            );
        }
        Part {
            groups: Arc::clone(&groups),
            call,
            name,
            follows,
            source: None,
        }
        .next()
    });
    // The first event of each says where it begins.
    let begun = try_join_all(parts).await?;
    let mut merged = Merged {
        groups,
        keys,
        parts: SelectAll::new(),
        covered: Covered::new(),
    };
    let mut first = Bytes::new();
    for (start, part) in begun.into_iter().flatten() {
        first = merged.event(start);
        merged
            .parts
            .push(stream::try_unfold(part, Part::next).boxed());
    }
    let rest = stream::unfold(Some(merged), |merged| async { Some(merged?.next().await) });
    let events = stream::iter([first]).chain(rest).map(Ok::<_, Infallible>);
    Ok((
        [(header::CONTENT_TYPE, EVENT_STREAM)],
        Body::from_stream(events),
    )
        .into_response())
}

/// Reads an id. A bare number is a revision of `main`.
fn parse(id: &str) -> Option<Covered> {
    if let Ok(revision) = id.parse() {
        return Some(Covered::from([(MAIN.to_string(), revision)]));
    }
    let pairs = id.split(',').map(|pair| {
        let (name, revision) = pair.split_once(':')?;
        Some((name.to_string(), revision.parse().ok()?))
    });
    pairs.collect()
}

impl Merged {
    /// The next event, and the stream if it goes on.
    async fn next(mut self) -> (Bytes, Option<Merged>) {
        let update = tokio::select! {
            biased;
            () = self.groups.main.closed() => Some(Err(ApiError::stopping())),
            update = self.parts.next() => update,
        };
        let settings = self.groups.node.settings();
        let is_whole = settings
            .ranges
            .owners(&self.keys)
            .iter()
            .all(|name| self.covered.contains_key(*name));
        match update {
            Some(Err(why)) => (end(&why), None),
            _ if !is_whole => (end(&old_map()), None),
            Some(Ok(update)) => (self.event(update), Some(self)),
            None => (self.event(WatchUpdate::default()), None),
        }
    }

    fn event(&mut self, mut update: WatchUpdate) -> Bytes {
        self.covered
            .extend(update.range.clone().map(|name| (name, update.revision)));
        let pairs = self
            .covered
            .iter()
            .map(|(name, revision)| format!("{name}:{revision}"));
        let id = pairs.collect::<Vec<_>>().join(",");
        update.covered = Some(id.clone());
        let kind = if update.changes.is_empty() {
            "event: progress\n"
        } else {
            ""
        };
        let data = serde_json::to_string(&update).unwrap_or_default();
        format!("{kind}id: {id}\ndata: {data}\n\n").into()
    }
}

impl Part {
    async fn next(mut self) -> Result<Option<(WatchUpdate, Part)>, ApiError> {
        let mut failing = None;
        loop {
            match self.read().await {
                Ok(update) => return Ok(update.map(|update| (update, self))),
                // The client has not named it: this node has, by a map that is old now.
                Err(why) if why.kind() == ErrorKind::NoSuchRange => return Err(old_map()),
                Err(why)
                    if why.kind().status() < 503
                        || why.kind() == ErrorKind::OldMap
                        || failing.get_or_insert_with(Instant::now).elapsed() > REQUEST =>
                {
                    return Err(why);
                }
                Err(_) => self.source = None,
            }
            sleep(RETRY_DELAY / 2).await;
        }
    }

    /// The next revision; `None` at the end of a watch that does not follow.
    async fn read(&mut self) -> Result<Option<WatchUpdate>, ApiError> {
        let source = match &mut self.source {
            Some(source) => source,
            empty => empty.insert(match super::open(&self.groups, &self.call).await? {
                Opened::Here { feed, .. } => Source::Here(feed),
                Opened::Elsewhere(response) => Source::Elsewhere(Events {
                    body: response.into_body().into_data_stream(),
                    reader: EventReader::default(),
                    read: VecDeque::new(),
                }),
            }),
        };
        let update = match source {
            Source::Here(feed) => whole_revision(feed).await?,
            Source::Elsewhere(events) => events.next().await?,
        };
        let Some(mut update) = update else {
            return if self.follows {
                Err(ApiError::no_leader())
            } else {
                Ok(None)
            };
        };
        self.call
            .headers
            .insert(HEADER_LAST_EVENT, update.revision.into());
        update.range = Some(self.name.clone());
        Ok(Some(update))
    }
}

/// Joins the parts of the next revision: the events of other groups must not come between them.
async fn whole_revision(feed: &mut Feed) -> Result<Option<WatchUpdate>, ApiError> {
    let (mut changes, mut bytes) = (Vec::new(), 0);
    let revision = loop {
        let update = match feed.next().await? {
            None => return Ok(None),
            Some(Item::Progress(revision)) => break revision,
            Some(Item::Changes(update)) => update,
        };
        bytes += update.events.iter().map(Event::bytes).sum::<usize>();
        if bytes > WATCH_EVENT_BYTES {
            let why = format!("a revision has more than {WATCH_EVENT_BYTES} bytes");
            return Err(ApiError::new(ErrorKind::UnreadableEvent, why));
        }
        changes.extend(update.events.iter().map(change));
        if !update.fragment {
            break update.revision;
        }
    };
    Ok(Some(WatchUpdate {
        revision,
        changes,
        ..WatchUpdate::default()
    }))
}

impl Events {
    async fn next(&mut self) -> Result<Option<WatchUpdate>, ApiError> {
        loop {
            match self.read.pop_front() {
                Some(WatchEvent::Update(update)) => return Ok(Some(update)),
                Some(WatchEvent::End(why)) => return Err(ApiError::from_problem(why)),
                None => {}
            }
            let Some(piece) = self.body.next().await else {
                return Ok(None);
            };
            let read = self.reader.feed(&piece.map_err(|_| ApiError::no_leader())?);
            self.read = read
                .map_err(|why| ApiError::new(ErrorKind::UnreadableEvent, why))?
                .into();
        }
    }
}
