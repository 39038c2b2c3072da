//! State shared by the console routes, and the collector with which they query other nodes.

pub(crate) mod browse;
pub(crate) mod chaos;
pub mod history;
pub(crate) mod observe;
pub mod poll;
pub mod probe;
pub mod relay;
pub(crate) mod stats;
pub mod subscriber;
pub mod supervisor_gate;

use crate::http::checks::proxy_headers;
use crate::limits::COLLECTED_BYTES;
use crate::options::ApiOptions;
use crate::service::group::GroupHandle;
use axum::http::{HeaderMap, Method, header};
use futures_util::future::join_all;
use raftwerk_net::background;
use raftwerk_net::client::Limits;
use raftwerk_net::open_files::SocketLimits;
use raftwerk_node::access::Caller;
use raftwerk_wire::ids::NodeId;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;

/// The console's limits and options.
pub(crate) struct Console {
    /// `--enable-chaos`.
    pub chaos: bool,
    /// See [`ApiOptions::crash`].
    pub crash: Option<fn() -> !>,
    /// Limits the observe streams relayed from other nodes.
    pub relays: Arc<Semaphore>,
}

impl Console {
    pub(crate) fn new(options: &ApiOptions) -> Console {
        Console {
            chaos: options.enable_chaos,
            crash: options.crash,
            relays: Arc::new(Semaphore::new(SocketLimits::current().relays)),
        }
    }
}

/// The headers that identify the caller of an admitted request to another node.
pub(crate) fn credentials(group: &GroupHandle, caller: &Caller, request: &HeaderMap) -> HeaderMap {
    match caller {
        Caller::Anonymous => proxy_headers(&HeaderMap::new()),
        Caller::User(..) => proxy_headers(request),
        // The supervisor (`raftwerk play`) is root on this node, but its key is not passed on. So
        // present a token for the root user instead.
        Caller::Supervisor => {
            let token = group.proxy_token(&group.node.settings().access.root());
            let login = token.map(|token| (header::AUTHORIZATION, token));
            proxy_headers(&HeaderMap::from_iter(login))
        }
    }
}

/// Fetches `target` from all `nodes` concurrently, and decodes each response as soon as it arrives.
/// A node that fails or exceeds `timeout` yields `None`. A distant node gets the time to connect.
pub(crate) async fn collect<T: Send + 'static>(
    main: &GroupHandle,
    credentials: &HeaderMap,
    nodes: &[NodeId],
    target: &str,
    timeout: Duration,
    decode: fn(&[u8]) -> Option<T>,
) -> Vec<Option<T>> {
    let fetch = |node| async move {
        let connect = main.node.peers.links.connect_timeout(node);
        let limits = Limits {
            connect,
            total: timeout.max(connect),
            body: COLLECTED_BYTES,
        };
        let url = main.node.url(node)? + target;
        let mut headers = credentials.clone();
        main.node.peers.prove_request(node, &mut headers).ok()?;
        let client = &main.node.peers.client;
        let response = client.request(Method::GET, &url, headers, "", limits).await;
        let body = response
            .ok()
            .filter(|response| response.status.is_success())?
            .body;
        background::run(move || decode(&body)).await.ok()?
    };
    join_all(nodes.iter().copied().map(fetch)).await
}

pub use observe::{BEARER_SUBPROTOCOL, login_ended};
