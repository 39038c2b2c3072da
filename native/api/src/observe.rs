//! `GET /v1/observe`: a WebSocket that reports everything this node does, as JSON.
//!
//! It sends a hello, then the whole state, then numbered items. `?after=N&boot=B` continues after
//! item N of that run of the process, and reports a gap for items that are no longer kept. The
//! connection of a subscriber that does not keep up is closed with a reason; it may reconnect with
//! the last number it has. With `?node=N` it is the stream of another node (see `relay`).
//! With `?range=NAME` it is that of a range, and all ids, N included, are those of its replicas.
//! A subscriber may ask for batches instead (see `subscriber`).

use super::HttpResult;
use super::console::{Console, credentials};
use super::group::Group;
use super::groups::Groups;
use super::query::Query;
use super::relay::{Position, relay};
use super::subscriber::{Class, End, Subscriber, reason};
use super::websocket::{self, GOING, TOO_SLOW, TRY_AGAIN, Upgrade, hang_up};
use crate::limits::OBSERVE_INCOMING_BYTES;
use axum::extract::{Extension, RawQuery, State};
use axum::http::HeaderMap;
use raftwerk_channels::inbox::Urgent;
use raftwerk_channels::observe::{After, Observer};
use raftwerk_net::problem::ApiError;
use raftwerk_node::access::Caller;
use raftwerk_wire::observe::{Report, ReportKind};
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::MAIN;
use std::sync::Arc;

/// Version of the stream.
const PROTOCOL: u32 = 3;

/// Opens the stream.
pub async fn observe(
    State(groups): State<Arc<Groups>>,
    State(console): State<Arc<Console>>,
    RawQuery(query): RawQuery,
    caller: Option<Extension<Caller>>,
    headers: HeaderMap,
    upgrade: Upgrade,
) -> HttpResult {
    let Extension(caller) = caller.unwrap_or_default();
    let upgrade = websocket::open(upgrade)?
        .read_buffer_size(OBSERVE_INCOMING_BYTES)
        .max_message_size(OBSERVE_INCOMING_BYTES)
        .max_frame_size(OBSERVE_INCOMING_BYTES);
    let query = Query::parse(
        query.as_deref().unwrap_or(""),
        &["after", "boot", "node", "range"],
    )?;
    let position = match (query.number("boot")?, query.number("after")?) {
        (Some(boot), Some(after)) => Position(Some((boot, after))),
        (None, None) => Position(None),
        _ => {
            let why = "after and boot must be used together, because event numbers reset on \
                       restart";
            return Err(ApiError::new(ErrorKind::BadParameter, why));
        }
    };
    let (name, member) = (
        query.bytes("range").unwrap_or(MAIN.as_bytes()),
        query.number("node")?,
    );
    let group = groups.named(name, true).await?;
    let node = observed_node(&group, member)?;
    if node != group.node.id {
        let credentials = credentials(&group, &caller, &headers);
        return relay(group, &console, node, position, credentials, upgrade).await;
    }
    // Numbers of an earlier run mean nothing in this one.
    let own = position
        .0
        .filter(|(boot, _)| *boot == group.local().observer.boot());
    let after = own.map(|(_, after)| after);
    Ok(upgrade.on_upgrade(async move |mut socket| {
        let end = tokio::select! {
            end = stream(&group, &console, Subscriber::new(&mut socket), after) => end,
            () = group.node.no_longer_root(&caller) => Err(reason(GOING, "the root role is required")),
            () = group.closed() => Err(reason(GOING, "the node is stopping")),
        };
        hang_up(&mut socket, end.err().flatten()).await;
    }))
}

async fn stream(
    group: &Group,
    console: &Console,
    mut to: Subscriber<'_>,
    after: Option<u64>,
) -> Result<(), End> {
    let observer = &group.local().observer;
    let Some(mut subscription) = observer.subscribe() else {
        return Err(reason(TRY_AGAIN, "too many subscribers"));
    };
    // Before the view is taken: whatever the view misses follows as an item.
    let mut at = after.unwrap_or_else(|| observer.newest());
    for kind in opening(group, console).await {
        feed(&mut to, &observer.report(0, kind)).await?;
    }
    if let After::Gap { from, to: last } = observer.after(at) {
        let gap = ReportKind::Gap { from, to: last };
        feed(&mut to, &observer.report(0, gap)).await?;
        at = last;
    }
    subscription.view.mark_unchanged();
    loop {
        at = send_after(&mut to, observer, at).await?;
        tokio::select! {
            changed = subscription.head.changed() => changed.map_err(|_| None)?,
            changed = subscription.view.changed() => {
                changed.map_err(|_| None)?;
                let view = subscription.view.borrow_and_update().clone();
                if let Some(view) = view {
                    feed(&mut to, &view).await?;
                }
            }
            said = to.listen() => said?,
        }
    }
}

/// The node of a member of the group, or of any.
fn observed_node(group: &Group, member: Option<u64>) -> Result<u64, ApiError> {
    let settings = group.node.settings();
    let node = match (member, settings.ranges.group(group.number())) {
        (None, _) if group.has_store() => Some(group.node.id),
        (None, _) => group.holder(false).ok(),
        (Some(replica), Some(range)) => range.node_of(replica),
        (node, None) => node,
    };
    let gone = || ApiError::new(ErrorKind::NoSuchNode, "the range has no such replica now");
    node.filter(|node| *node != group.node.id || group.has_store())
        .ok_or_else(gone)
}

/// The members of the group, each with the URL of its node.
fn observed_members(group: &Group) -> Vec<(u64, String)> {
    let settings = group.node.settings();
    let Some(range) = settings.ranges.group(group.number()) else {
        return group.node.known_nodes();
    };
    range
        .replicas
        .iter()
        .filter_map(|one| Some((one.id, group.node.url(one.node)?)))
        .collect()
}

/// Hello, the whole state, and the links that are cut.
pub(super) async fn opening(group: &Group, console: &Console) -> Vec<ReportKind> {
    let mut kinds = vec![ReportKind::Hello {
        protocol: PROTOCOL,
        cluster: group.node.cluster.clone(),
        members: observed_members(group),
        chaos: console.chaos && group.range.is_none(),
        unguarded: group.node.unguarded().unwrap_or_default(),
    }];

    // Without an answer the loop is busy or ending; views follow when it is not.
    if let Some(view) = group.ask(Urgent::View).await {
        kinds.push(ReportKind::View(view));
    }
    let mut to = group.node.peers.links.cuts();
    if let Some(range) = group.node.settings().ranges.group(group.number()) {
        to = to
            .iter()
            .filter_map(|node| Some(range.on(*node)?.id))
            .collect();
    }
    kinds.push(ReportKind::Cuts { to });
    kinds
}

/// Sends all items after a number; returns the last number sent.
async fn send_after(to: &mut Subscriber<'_>, observer: &Observer, mut at: u64) -> Result<u64, End> {
    loop {
        let After::Items(items) = observer.after(at) else {
            let why = "too slow: items were lost; reconnect with ?after= and ?boot=";
            return Err(reason(TOO_SLOW, why));
        };
        for item in &items {
            feed(to, item).await?;
        }
        to.flush().await?;
        match items.last() {
            Some(last) => at = last.number,
            None => return Ok(at),
        }
    }
}

async fn feed(to: &mut Subscriber<'_>, report: &Report) -> Result<(), End> {
    let text = || serde_json::to_string(report).unwrap_or_default().into();
    to.feed(|| (Class::of(report), report.clock), text).await
}
