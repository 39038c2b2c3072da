//! What the API needs only while a node of an earlier release is in the cluster. Each piece names the
//! last release that needs it.

mod relay;
pub mod streams;

pub use relay::{or_relay, own_request, value_or_relay};

use super::figures::{Part, Sampler, described};
use super::group::{Attempt, Failure, Group};
use super::limits::CONNECT;
use axum::http::{HeaderMap, Method};
use futures_util::future::join;
use raftwerk_kv::Request;
use raftwerk_net::client::channel::{Channel, ChannelOptions};
use raftwerk_net::client::{Client, Limits};
use raftwerk_net::open_files::Shares;
use raftwerk_net::problem::ApiError;
use raftwerk_node::forward::Outcome;
use raftwerk_wire::client::Status;
use raftwerk_wire::figures::NodeFigures;
use raftwerk_wire::problem::ErrorKind;
use tokio::sync::Semaphore;

/// The feature level from which a node executes forwarded writes; 698b3da has a lower one.
const WRITES: u8 = 5;

/// The level from which it executes every forwarded operation; e3c4c09 has a lower one.
const OPERATIONS: u8 = 6;

/// For e3c4c09, which opens a connection for its forwarded HTTP requests at this path. It sends them
/// one by one if it gets a 404, but not after a 401.
pub const FORWARD_ROUTE: &str = "forward";

/// Bytes of a call of the etcd API that an older node has sent, and the client has not read yet.
const CALL_WINDOW_BYTES: u32 = 64 << 10;

/// The ways to a node of e3c4c09 or earlier, which gets the requests of clients as they came.
pub struct OlderConnections {
    /// Permits for HTTP requests.
    relays: Semaphore,
    /// For the calls of the etcd API.
    channel: Channel,
}

impl OlderConnections {
    pub fn new(client: Client) -> OlderConnections {
        let options = ChannelOptions {
            limits: Limits {
                connect: CONNECT,
                total: CONNECT,
                ..Limits::default()
            },
            window_bytes: CALL_WINDOW_BYTES,
            pings: true,
        };
        OlderConnections {
            relays: Semaphore::new(Shares::now().forwards),
            channel: Channel::new(client, options),
        }
    }
}

/// Checks that a node can execute this write.
pub fn check_write(group: &Group, node: u64, request: &[u8]) -> Attempt<()> {
    if group.node.peers.levels.of(node) < Some(WRITES.max(Request::version_of(request))) {
        // The clients of etcd wait for a while, as they do for a member that is too old.
        return Err((*too_old(group, node).error).into());
    }
    Ok(())
}

/// Whether a node executes neither operations nor streams.
pub fn lacks_operations(group: &Group, node: u64) -> bool {
    group.node.peers.levels.of(node) < Some(OPERATIONS)
}

/// Checks that a node can execute an operation.
pub fn check_operation(group: &Group, node: u64) -> Attempt<()> {
    if lacks_operations(group, node) {
        return Err(too_old(group, node));
    }
    Ok(())
}

/// The end of an attempt at a node that is too old for it.
pub fn too_old(group: &Group, node: u64) -> Failure {
    let range = group.range.as_ref().map_or("main", |range| &range.name);
    let why = format!(
        "node {node}, which serves range {range}, runs an older version that does not support \
         this request. Nothing was done: upgrade it first"
    );
    Failure::new(Outcome::Refused, ApiError::new(ErrorKind::TooOld, why))
}

/// For e3c4c09, which has no figures: what the status and the metrics of such a node say.
pub async fn figures(sampler: &Sampler, id: u64) -> Option<Part> {
    let ask = |path| sampler.ask_member(id, Method::GET, path, HeaderMap::new(), "");
    let (status, metrics) = join(ask("/v1/cluster"), ask("/metrics")).await;
    let status: Status = serde_json::from_slice(&status?.1).ok()?;
    let metrics = metrics?.1;
    let mut lines = str::from_utf8(&metrics).ok()?.lines();
    let watches = lines.find(|line| line.starts_with("raftwerk_watches{"));
    let watches = watches.and_then(|line| line.rsplit(' ').next()?.parse().ok());
    let node = NodeFigures {
        older: true,
        watches: watches.unwrap_or(0),
        ..described(&status)
    };
    Some(Part {
        node,
        ..Part::default()
    })
}
