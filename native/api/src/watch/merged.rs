//! A watch over ranges: the watches of their groups in one stream, each in the order of its revisions.
//!
//! The id of an event lists how far each group is covered. A group that the id of a resumed watch lacks is
//! newer than that id, so it is watched from its beginning. When a replica moves or its node stops, the
//! watch of that group continues at another one.

use super::source::{Source, Start};
use super::stream::end;
use super::{follows, range_is_gone};
use crate::groups::{Groups, across, old_map};
use crate::limits::{REQUEST, RETRY_DELAY};
use crate::{ApiCall, HttpResult};
use axum::body::{Body, Bytes};
use axum::http::header;
use axum::response::IntoResponse;
use futures_util::future::{BoxFuture, FutureExt, try_join_all};
use futures_util::stream::{self, FuturesUnordered, StreamExt};
use raftwerk_kv::Keys;
use raftwerk_net::problem::ApiError;
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::MAIN;
use raftwerk_wire::watch::{EVENT_STREAM, HEADER_LAST_EVENT, WatchUpdate};
use serde_json::json;
use std::collections::BTreeMap;
use std::io;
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

/// A group whose next event has started, or `None` if its watch has ended.
type Started = Result<Option<(Start, Part)>, ApiError>;

struct Merged {
    groups: Arc<Groups>,
    keys: Keys,
    parts: FuturesUnordered<BoxFuture<'static, Started>>,
    /// The group whose event is being sent. The others wait until it is complete.
    sending: Option<Part>,
    has_ended: bool,
    covered: Covered,
}

/// Opens the watches of these groups.
pub async fn open(
    groups: Arc<Groups>,
    call: ApiCall,
    keys: Keys,
    mut names: Vec<String>,
) -> HttpResult {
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
        parts: FuturesUnordered::new(),
        sending: None,
        has_ended: false,
        covered: Covered::new(),
    };
    let mut first = Bytes::new();
    for (start, part) in begun.into_iter().flatten() {
        first = merged.begin(start, part);
    }
    let rest = stream::try_unfold(merged, |mut merged| async {
        io::Result::Ok(merged.next().await?.map(|piece| (piece, merged)))
    });
    let events = stream::iter([Ok(first)]).chain(rest);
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
    /// The next piece of the response. An error within an event breaks the stream, as for one group.
    async fn next(&mut self) -> io::Result<Option<Bytes>> {
        if let Some(source) = self.sending.as_mut().and_then(|part| part.source.as_mut())
            && let Some(piece) = source.piece().await?
        {
            return Ok(Some(piece));
        }
        if let Some(part) = self.sending.take() {
            self.parts.push(part.next().boxed());
        }
        while !self.has_ended {
            let started = tokio::select! {
                biased;
                () = self.groups.main.closed() => Some(Err(ApiError::stopping())),
                started = self.parts.next() => started,
            };
            let settings = self.groups.node.settings();
            let owners = settings.ranges.owners(&self.keys);
            let is_whole = owners.iter().all(|name| self.covered.contains_key(*name));
            let last = match started {
                Some(Err(why)) => end(&why),
                _ if !is_whole => end(&old_map()),
                Some(Ok(Some((start, part)))) => return Ok(Some(self.begin(start, part))),
                Some(Ok(None)) => continue,
                None => self.progress(None, 0),
            };
            self.has_ended = true;
            return Ok(Some(last));
        }
        Ok(None)
    }

    /// An event up to its first change, or a whole progress event.
    fn begin(&mut self, start: Start, part: Part) -> Bytes {
        let (name, revision) = (part.name.clone(), start.revision);
        self.covered.insert(name.clone(), revision);
        if !start.has_changes {
            self.parts.push(part.next().boxed());
            return self.progress(Some(name), revision);
        }
        self.sending = Some(part);
        let id = self.id();
        let position = format!("\"range\":{},\"covered\":{}", json!(name), json!(id));
        format!("id: {id}\ndata: {{\"revision\":{revision},{position},\"changes\":[").into()
    }

    fn progress(&self, range: Option<String>, revision: u64) -> Bytes {
        let id = self.id();
        let update = WatchUpdate {
            revision,
            changes: Vec::new(),
            range,
            covered: Some(id.clone()),
        };
        let data = serde_json::to_string(&update).unwrap_or_default();
        format!("event: progress\nid: {id}\ndata: {data}\n\n").into()
    }

    fn id(&self) -> String {
        let pairs = self.covered.iter();
        Vec::from_iter(pairs.map(|(name, revision)| format!("{name}:{revision}"))).join(",")
    }
}

impl Part {
    async fn next(mut self) -> Started {
        let mut failing = None;
        loop {
            match self.read().await {
                Ok(start) => return Ok(start.map(|start| (start, self))),
                // The client has not named it: this node has, by a map that is old now.
                Err(why) if why.kind() == ErrorKind::NoSuchRange => return Err(old_map()),
                Err(why)
                    if (why.kind().status() < 503 && why.kind() != ErrorKind::NotLeader)
                        || why.kind() == ErrorKind::OldMap
                        || failing.get_or_insert_with(Instant::now).elapsed() > REQUEST =>
                {
                    return Err(match why.kind() {
                        ErrorKind::NotLeader => ApiError::no_leader(),
                        _ => why,
                    });
                }
                Err(_) => self.source = None,
            }
            sleep(RETRY_DELAY / 2).await;
        }
    }

    /// The next revision; `None` at the end of a watch that does not follow.
    async fn read(&mut self) -> Result<Option<Start>, ApiError> {
        let source = match &mut self.source {
            Some(source) => source,
            empty => empty.insert(Source::new(super::open(&self.groups, &self.call).await?)),
        };
        let start = source.start().await?;
        if let Some(start) = start {
            self.call
                .headers
                .insert(HEADER_LAST_EVENT, start.revision.into());
        } else if self.follows {
            return Err(ApiError::no_leader());
        }
        Ok(start)
    }
}
