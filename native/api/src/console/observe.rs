//! `GET /v1/observe`: a WebSocket that reports everything this node does, as JSON.
//!
//! It sends a hello, the full state, and then numbered items. `?after=N&boot=B` resumes after item
//! N of that process run, and reports a gap for items no longer retained. A subscriber that falls
//! behind is disconnected with a reason, and may resume from its last number.
//!
//! `?node=N` selects another node's stream (see `relay`). `?range=NAME` selects a range, and all
//! IDs, including N, are then replica IDs. A subscriber may request batches or a thin
//! stream (see `subscriber`).

use super::relay::{Position, relay};
use super::subscriber::{Class, CloseReason, Subscriber, close_reason};
use super::supervisor_gate::AccessReporter;
use crate::console::{Console, credentials};
use crate::http::checks;
use crate::http::query::QueryParams;
use crate::http::response::HttpResult;
use crate::http::websocket::{self, GOING_AWAY, TOO_SLOW, TRY_AGAIN, Upgrade, close_socket};
use crate::limits::OBSERVE_INCOMING_BYTES;
use crate::service::group::GroupHandle;
use crate::service::groups::GroupRouter;
use axum::body::Body;
use axum::extract::{Extension, RawQuery, State};
use axum::http::{HeaderMap, HeaderValue, Request, header};
use raftwerk_channels::clock;
use raftwerk_channels::history::StateRecord;
use raftwerk_channels::inbox::PriorityEvent;
use raftwerk_channels::observe::{ItemsAfter, LatestState, Observer};
use raftwerk_channels::redaction::redact;
use raftwerk_net::problem::ApiError;
use raftwerk_net::rejections::Limit;
use raftwerk_node::access::Caller;
use raftwerk_wire::client::HEADER_CLUSTER;
use raftwerk_wire::ids::{NodeId, ReplicaId};
use raftwerk_wire::observe::{Report, ReportKind};
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::MAIN;
use raftwerk_wire::routes::Route;
use std::sync::Arc;

/// The stream's protocol version.
const PROTOCOL: u32 = 3;

/// Ends a stream without giving the subscriber a reason.
const NO_CLOSE_REASON: CloseReason = None;

// A browser cannot set a WebSocket's headers, so it offers these subprotocols, each followed by a value.
/// The subprotocol that precedes a token.
pub const BEARER_SUBPROTOCOL: &str = "bearer";
const CLUSTER_SUBPROTOCOL: &str = "cluster";

/// Copies the token and the cluster ID from the stream's subprotocols to their headers.
pub fn restore_headers(route: Route, request: &mut Request<Body>) {
    if route != Route::Observe {
        return;
    }
    let headers = request.headers_mut();
    let Some(offered) = headers.get(header::SEC_WEBSOCKET_PROTOCOL).cloned() else {
        return;
    };
    let mut words = offered.to_str().unwrap_or("").split(',').map(str::trim);
    while let (Some(name), Some(value)) = (words.next(), words.next()) {
        let (name, value) = match name {
            BEARER_SUBPROTOCOL => ("authorization", format!("Bearer {value}")),
            CLUSTER_SUBPROTOCOL => (HEADER_CLUSTER, value.to_string()),
            _ => continue,
        };
        if let Ok(value) = HeaderValue::try_from(value) {
            headers.insert(name, value);
        }
    }
}

/// The reason for closing the stream of a login that could no longer open it.
#[must_use]
pub fn login_ended() -> CloseReason {
    close_reason(GOING_AWAY, "the root role and a current login are required")
}

/// Opens the stream.
pub async fn observe(
    State(groups): State<Arc<GroupRouter>>,
    State(console): State<Arc<Console>>,
    RawQuery(query): RawQuery,
    caller: Option<Extension<Caller>>,
    headers: HeaderMap,
    upgrade: Upgrade,
) -> HttpResult {
    let Extension(caller) = caller.unwrap_or_default();
    let upgrade = websocket::open(upgrade)?
        .protocols([BEARER_SUBPROTOCOL, CLUSTER_SUBPROTOCOL])
        .read_buffer_size(OBSERVE_INCOMING_BYTES)
        .max_message_size(OBSERVE_INCOMING_BYTES)
        .max_frame_size(OBSERVE_INCOMING_BYTES);
    let query = QueryParams::parse(
        query.as_deref().unwrap_or(""),
        &["after", "boot", "node", "range"],
    )?;
    // `boot` identifies a run of the process, and `after` is the last item received from it.
    let resume_at = match (query.number("boot")?, query.number("after")?) {
        (Some(boot), Some(after)) => Some((boot, after)),
        (None, None) => None,
        _ => {
            let message = "after and boot must be used together, because event numbers reset on \
                       restart";
            return Err(ApiError::new(ErrorKind::BadParameter, message));
        }
    };
    let name = query.bytes("range").unwrap_or(MAIN.as_bytes());
    // In a range (shard), `node` is the ID of a replica instead of a node.
    let member = query.number("node")?;
    // A local replica that is being added or removed serves only forwarded requests. Treat this
    // request as forwarded, so that such a replica can be observed too.
    let group = groups.named(name, /* forwarded */ true).await?;
    let node = observed_node(&group, member.map(ReplicaId))?;
    // By now the credentials are a token, which is of the lasting kind if they were a certificate.
    let token = checks::credentials(Route::Observe, &headers, /* remote */ None);
    let needs_password = !token.survive_password_change(&group.node.settings().access);
    let ended = Arc::clone(&group.node).root_login_ended(caller.clone(), needs_password);
    if node != group.node.id {
        let credentials = credentials(&group, &caller, &headers);
        let position = Position(resume_at);
        return relay(group, &console, node, position, credentials, ended, upgrade).await;
    }
    // Item numbers from an earlier run are meaningless in this one.
    let this_boot = group.local().observer.boot();
    let after = resume_at.and_then(|(boot, after)| (boot == this_boot).then_some(after));
    Ok(upgrade.on_upgrade(async move |mut socket| {
        let subscriber = Subscriber::new(&mut socket, &group.node.permits.capacity.observers);
        let result = tokio::select! {
            biased;
            () = ended => Err(login_ended()),
            result = stream(&group, &console, &caller, subscriber, after) => result,
            () = group.closed() => Err(close_reason(GOING_AWAY, "the node is stopping")),
        };
        close_socket(&mut socket, result.err().flatten()).await;
    }))
}

/// Sends the opening reports, and then streams until the subscriber disconnects. The stream has two
/// sources: numbered items, such as Raft events and messages, and views, which are snapshots of the
/// replica's state. `after` is the number of the last item that the subscriber has received.
async fn stream(
    group: &GroupHandle,
    console: &Console,
    caller: &Caller,
    mut subscriber: Subscriber<'_>,
    after: Option<u64>,
) -> Result<(), CloseReason> {
    let observer = &group.local().observer;
    let Some(mut subscription) = observer.subscribe() else {
        super::subscriber::report_too_many(&group.node.permits.capacity.observers);
        return Err(close_reason(TRY_AGAIN, "too many subscribers"));
    };
    let mut settings_changes = group.node.local_settings.subscribe();
    let access = &mut AccessReporter::new(&group.node.local_settings, observer, caller);
    // Fix the position before taking the view, so that anything the view misses follows as an item.
    let mut position = after.unwrap_or_else(|| observer.newest());
    for kind in opening_reports(group, console).await {
        feed(&mut subscriber, access, &observer.unnumbered_report(kind)).await?;
    }
    // Tell a resuming subscriber about the items that are no longer retained.
    if let ItemsAfter::Gap { from, to: last } = observer.after(position) {
        let gap = ReportKind::Gap { from, to: last };
        feed(&mut subscriber, access, &observer.unnumbered_report(gap)).await?;
        position = last;
    }
    subscription.view.mark_unchanged();
    // The last state that was sent, if the next one may omit what that one had.
    let mut known: Option<Arc<StateRecord>> = None;
    loop {
        feed_access(&mut subscriber, access).await?;
        position = send_after(&mut subscriber, access, observer, position).await?;
        tokio::select! {
            // There is a new item, which the next iteration sends.
            changed = subscription.head.changed() => changed.map_err(|_| NO_CLOSE_REASON)?,
            changed = subscription.view.changed() => {
                changed.map_err(|_| NO_CLOSE_REASON)?;
                let latest = subscription.view.borrow_and_update().clone();
                let previous = known.take().filter(|_| subscriber.is_thin());
                match latest {
                    Some(LatestState::View(view)) => feed(&mut subscriber, access, &view).await?,
                    Some(LatestState::Record(state)) => {
                        let report = state.report(previous.as_deref());
                        feed(&mut subscriber, access, &report).await?;
                        known = Some(state);
                    }
                    None => {}
                }
            }
            Ok(()) = settings_changes.changed() => {}
            received = subscriber.listen() => {
                received?;
                subscription.set_thin(subscriber.is_thin());
            }
        }
    }
}

/// The node that hosts `member` or, without one, any node with a replica of the group.
fn observed_node(group: &GroupHandle, member: Option<ReplicaId>) -> Result<NodeId, ApiError> {
    let settings = group.node.settings();
    let node = match (member, settings.ranges.group(group.number())) {
        (None, _) if group.has_local_replica() => Some(group.node.id),
        (None, _) => group.replica_host(/* forwarded */ false).ok(),
        (Some(replica), Some(range)) => range.node_of(replica),
        // In `main`, which is not in the range map, a member's ID is its node ID.
        (Some(replica), None) => Some(NodeId::of_main_replica(replica)),
    };
    // The range map may place the replica on this node although it is not running here.
    let gone = || ApiError::new(ErrorKind::NoSuchNode, "the range has no such replica now");
    node.filter(|node| *node != group.node.id || group.has_local_replica())
        .ok_or_else(gone)
}

/// The members of the group, each with the URL of its node.
fn observed_members(group: &GroupHandle) -> Vec<(u64, String)> {
    let settings = group.node.settings();
    let Some(range) = settings.ranges.group(group.number()) else {
        let nodes = group.node.known_nodes().into_iter();
        return nodes.map(|(node, url)| (node.0, url)).collect();
    };
    range
        .replicas
        .iter()
        .filter_map(|replica| Some((replica.id.0, group.node.published_url(replica.node)?)))
        .collect()
}

/// The reports that open a stream: the hello, a view of the replica's state, and the links that
/// fault injection has cut.
pub(crate) async fn opening_reports(group: &GroupHandle, console: &Console) -> Vec<ReportKind> {
    let mut kinds = vec![ReportKind::Hello {
        protocol: PROTOCOL,
        cluster: group.node.cluster.clone(),
        members: observed_members(group),
        chaos: console.chaos && group.range.is_none(),
        insecure_warning: group.node.exposure_warning().unwrap_or_default(),
    }];

    // If the event loop is busy or stopping, skip the view. Later views follow on the stream.
    if let Some(view) = group.query_event_loop(PriorityEvent::View).await {
        kinds.push(ReportKind::View(view));
    }
    // The peers that fault injection has cut off, as replica IDs if the group is a range.
    let cuts = group.node.peers.links.cuts().into_iter();
    let cut_off = match group.node.settings().ranges.group(group.number()) {
        Some(range) => cuts
            .filter_map(|node| Some(range.replica_on(node)?.id.0))
            .collect(),
        None => cuts.map(|node| node.0).collect(),
    };
    kinds.push(ReportKind::Cuts { to: cut_off });
    kinds
}

/// Sends all items after number `position`, and returns the last number sent.
async fn send_after(
    subscriber: &mut Subscriber<'_>,
    access: &mut AccessReporter<'_>,
    observer: &Observer,
    mut position: u64,
) -> Result<u64, CloseReason> {
    loop {
        let ItemsAfter::Items(items) = observer.after(position) else {
            Limit::SlowReader.record();
            let message = "too slow: items were lost; reconnect with ?after= and ?boot=";
            return Err(close_reason(TOO_SLOW, message));
        };
        for item in &items {
            feed(subscriber, access, item).await?;
        }
        subscriber.flush().await?;
        match items.last() {
            Some(last) => position = last.number,
            None => return Ok(position),
        }
    }
}

async fn feed(
    subscriber: &mut Subscriber<'_>,
    access: &mut AccessReporter<'_>,
    report: &Report,
) -> Result<(), CloseReason> {
    // The supervisor must learn who may see a report before it receives the report.
    feed_access(subscriber, access).await?;
    let marker = access.marker();
    let text = || {
        serde_json::to_string(&*redact(report, marker))
            .unwrap_or_default()
            .into()
    };
    subscriber
        .feed(|| (Class::of(report), report.clock), text)
        .await
}

/// Sends changed users and roles, if the subscriber is the supervisor.
async fn feed_access(
    subscriber: &mut Subscriber<'_>,
    access: &mut AccessReporter<'_>,
) -> Result<(), CloseReason> {
    let Some(text) = access.poll() else {
        return Ok(());
    };
    subscriber
        .feed(|| (Class::Essential, clock::now().0), || text.into())
        .await
}
