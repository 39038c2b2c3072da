//! `POST /v1/chaos`: injects faults into this node, if it was started with `--enable-chaos`.
//!
//! A node can crash, stop sending to peers, and fire its election timer. Only the supervisor of
//! `raftwerk play` can freeze processes. With `?everywhere=true` the node forwards a fault to the
//! affected nodes, so that any node's web UI can inject faults into the whole cluster.

use crate::auth::audit::Action;
use crate::console::Console;
use crate::http::audit::Audit;
use crate::http::body;
use crate::http::call::HttpCall;
use crate::http::checks::proxy_headers;
use crate::http::response::HttpResult;
use crate::limits::{CHAOS_FORWARD_TIMEOUT, CRASH_DELAY, JSON_BODY_BYTES};
use crate::problems;
use crate::service::group::GroupHandle;
use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderMap, Method, Request, Response, StatusCode};
use hyper::body::Bytes;
use raftwerk_channels::inbox::PriorityEvent;
use raftwerk_net::client::{Client, Limits};
use raftwerk_net::problem::ApiError;
use raftwerk_net::shutdown::ShutdownPhase;
use raftwerk_wire::client::Problem;
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::observe::Chaos;
use raftwerk_wire::problem::ErrorKind;
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::task::JoinSet;

/// Injects one fault.
pub async fn chaos(
    State(main): State<Arc<GroupHandle>>,
    State(console): State<Arc<Console>>,
    audit: Audit,
    request: Request<Body>,
) -> HttpResult {
    if !console.chaos {
        let message = "fault injection is disabled; start the node with --enable-chaos to allow it";
        return Err(ApiError::new(ErrorKind::ChaosDisabled, message));
    }
    let call = HttpCall::read(request, JSON_BODY_BYTES).await?;
    let fault: Chaos = body::read(&call.body).map_err(|error| problems::bad_fault(&error))?;
    if let Some(entry) = &audit {
        entry.set_actions(vec![Action::fault(&fault)]);
    }
    if call.parameters()?.strict_flag("everywhere")? {
        inject_everywhere(&main, &console, &fault, &call).await?;
    } else {
        inject_locally(&main, &console, &fault)?;
    }
    let mut response = Response::new(Body::empty());
    *response.status_mut() = StatusCode::NO_CONTENT;
    Ok(response)
}

fn inject_locally(main: &GroupHandle, console: &Console, fault: &Chaos) -> Result<(), ApiError> {
    let me = main.node.id;
    // `links.cut` edits the set of peers to which this node drops all messages.
    let links = &main.node.peers.links;
    match fault {
        Chaos::Cut { from, to } => {
            check_link(main, NodeId(*from), NodeId(*to))?;
            links.cut(|cuts| {
                cuts.insert(NodeId(*to));
            });
        }
        Chaos::Restore { from, to } => {
            check_link(main, NodeId(*from), NodeId(*to))?;
            links.cut(|cuts| {
                cuts.remove(&NodeId(*to));
            });
        }
        Chaos::Partition { groups } => {
            let named = Vec::from_iter(groups.concat().into_iter().map(NodeId));
            check_nodes_exist(main, &named)?;
            if named.is_empty() || BTreeSet::from_iter(&named).len() < named.len() {
                let message = "a partition must name at least one node, and each only once. \
                               Nothing was done";
                return Err(ApiError::new(ErrorKind::BadFault, message));
            }
            // The nodes that no group names have no side, and stay connected to each other.
            let side_of = |id: &NodeId| groups.iter().position(|group| group.contains(&id.0));
            let others: Vec<NodeId> = links
                .ids()
                .filter(|id| side_of(id) != side_of(&me))
                .collect();
            links.cut(|cuts| *cuts = others.into_iter().collect());
        }
        Chaos::Heal {} => links.cut(BTreeSet::clear),
        Chaos::TimeOut { node } => {
            check_is_this_node(main, NodeId(*node))?;
            main.local().inbox.push_event(PriorityEvent::TimeOut);
        }
        Chaos::Crash { node } => {
            check_is_this_node(main, NodeId(*node))?;
            let message =
                "this node does not control its process; send the fault to `raftwerk play`";
            let crash = console
                .crash
                .ok_or_else(|| ApiError::new(ErrorKind::NotHere, message))?;
            let phases = main.node.phases.clone();
            tokio::spawn(async move {
                tokio::time::sleep(CRASH_DELAY).await;
                // A restart would forget that the node was told to stop.
                if *phases.borrow() == ShutdownPhase::Serving {
                    crash();
                }
            });
        }
        Chaos::Restart { .. } | Chaos::Freeze { .. } | Chaos::Thaw { .. } => {
            let message = "only `raftwerk play` can freeze, thaw or restart a process";
            return Err(ApiError::new(ErrorKind::NotHere, message));
        }
    }
    Ok(())
}

/// Injects a fault into all nodes that it concerns.
async fn inject_everywhere(
    main: &GroupHandle,
    console: &Console,
    fault: &Chaos,
    call: &HttpCall,
) -> Result<(), ApiError> {
    // The one node that can inject this fault, or `None` if it concerns every node.
    let only_node = match fault {
        Chaos::Cut { from, to } | Chaos::Restore { from, to } => {
            check_nodes_exist(main, &[NodeId(*from), NodeId(*to)])?;
            Some(*from)
        }
        Chaos::TimeOut { node } | Chaos::Crash { node } => {
            check_nodes_exist(main, &[NodeId(*node)])?;
            Some(*node)
        }
        _ => None,
    };
    let concerns = |id: NodeId| only_node.is_none_or(|node| node == id.0);
    if concerns(main.node.id) {
        // Inject locally first, so that an invalid fault is never forwarded.
        inject_locally(main, console, fault)?;
    }
    let mut requests = JoinSet::new();
    let mut failures = Vec::new();
    for (id, url) in main.node.known_nodes() {
        if id != main.node.id && concerns(id) {
            let mut headers = proxy_headers(&call.headers);
            if let Err(err) = main.node.peers.prove_request(id, &mut headers) {
                failures.push((id, err.to_string()));
                continue;
            }
            let body = call.body.clone();
            requests.spawn(forward_fault(
                main.node.peers.client.clone(),
                id,
                url,
                headers,
                body,
            ));
        }
    }
    failures.extend(requests.join_all().await.into_iter().flatten());
    if failures.is_empty() {
        return Ok(());
    }
    failures.sort_unstable();
    let reasons = failures
        .iter()
        .map(|(node, reason)| format!("node {node}: {reason}"));
    let message = format!(
        "the fault was not injected everywhere: {}",
        Vec::from_iter(reasons).join("; ")
    );
    Err(ApiError::from_problem(Problem {
        nodes: Some(failures.iter().map(|(node, _)| node.0).collect()),
        ..Problem::new(ErrorKind::NotEverywhere, message)
    }))
}

/// Only the sender can cut a link.
fn check_link(main: &GroupHandle, from: NodeId, to: NodeId) -> Result<(), ApiError> {
    check_nodes_exist(main, &[from, to])?;
    if from == to {
        let message = "a node has no link to itself. Nothing was done";
        return Err(ApiError::new(ErrorKind::BadFault, message));
    }
    check_is_this_node(main, from)
}

fn check_is_this_node(main: &GroupHandle, node: NodeId) -> Result<(), ApiError> {
    let me = main.node.id;
    if node == me {
        return Ok(());
    }
    let message = format!(
        "this is node {me}, not node {node}; send the request to that node, or add \
                       ?everywhere=true"
    );
    Err(ApiError::new(ErrorKind::WrongNode, message))
}

fn check_nodes_exist(main: &GroupHandle, ids: &[NodeId]) -> Result<(), ApiError> {
    match ids.iter().find(|id| main.node.url(**id).is_none()) {
        Some(id) => Err(ApiError::new(
            ErrorKind::UnknownNode,
            format!("there is no node {id}"),
        )),
        None => Ok(()),
    }
}

/// Forwards a fault to another node. Returns why that failed, if it did.
async fn forward_fault(
    client: Client,
    node: NodeId,
    url: String,
    headers: HeaderMap,
    body: Bytes,
) -> Option<(NodeId, String)> {
    let url = format!("{url}/v1/chaos");
    let limits = Limits {
        connect: CHAOS_FORWARD_TIMEOUT,
        total: CHAOS_FORWARD_TIMEOUT,
        ..Limits::default()
    };
    let response = client
        .request(Method::POST, &url, headers, body, limits)
        .await;
    match response {
        Ok(response) if response.status.is_success() => None,
        Ok(response) => {
            let detail = serde_json::from_slice::<Problem>(&response.body);
            let detail =
                detail.map_or_else(|_| response.status.to_string(), |problem| problem.detail);
            Some((node, detail))
        }
        Err(err) => Some((node, err.to_string())),
    }
}
