//! `/v1/cluster`, `/healthz`, `/readyz`, `/metrics`: the status of a node, for people and probes.

use super::{Answer, ApiCall, Server, json};
use crate::inbox::{Query, Urgent};
use crate::limits::{HEALTH, JSON_BODY_BYTES, READY};
use crate::metrics::Scrape;
use crate::problem::{ApiError, ErrorKind};
use crate::shutdown::ShutdownPhase;
use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderValue, Request, Response, StatusCode, header};
use raftwerk_core::ReadPath;
use raftwerk_wire::client::{MemberStatus, Status};
use raftwerk_wire::newer::LEVEL;
use std::sync::Arc;
use tokio::sync::oneshot;
use tokio::time::timeout;

/// `GET /v1/cluster`.
pub async fn cluster(State(server): State<Arc<Server>>) -> Answer {
    let mut status = server.status().await?;
    status.outside = server.peers.outside().map(|why| why.to_string());
    status.disk_full = server.inbox.progress().is_disk_full();
    status.unguarded = server.unguarded();
    status.leaderless_ranges = server.leaderless_ranges();
    status.used_ids = server.peers.used().0;
    let levels = status.members.iter().map(|member| member.level);
    let known = levels.filter(|level| *level > 0);
    status.level = known.min().unwrap_or(LEVEL);
    Ok(json(StatusCode::OK, &status))
}

impl Server {
    /// A warning if other machines can reach this node and it lacks TLS or users.
    pub(super) fn unguarded(&self) -> Option<String> {
        self.unguarded[usize::from(self.settings().access.enabled)].clone()
    }

    /// The status of this node, as its event loop knows it, with the connections to the members.
    ///
    /// # Errors
    /// The event loop does not answer.
    pub(super) async fn status(&self) -> Result<Status, ApiError> {
        let (reply, answer) = oneshot::channel();
        self.inbox.urgent(Urgent::Status(reply));
        let answer = timeout(HEALTH, answer).await;
        let mut status = answer.ok().and_then(Result::ok).ok_or_else(silent)?;
        self.fill_in(&mut status.members);
        Ok(*status)
    }

    /// Adds the URLs of the members, and whether they are connected.
    pub(super) fn fill_in(&self, members: &mut [MemberStatus]) {
        for member in members {
            member.url = self.url(member.id).unwrap_or_default();
            member.level = self.peers.level(member.id).unwrap_or_default();
            let (connected, error) = if member.id == self.id {
                (true, None)
            } else {
                self.peers.state(member.id)
            };
            member.connected = connected;
            member.trouble = member.trouble.take().or(error);
        }
    }
}

/// `GET /healthz`: 200 when the loop answers and the node has not stopped for good.
pub async fn healthz(State(server): State<Arc<Server>>) -> Answer {
    let (reply, answer) = oneshot::channel();
    server.inbox.urgent(Urgent::Ping(reply));
    match timeout(HEALTH, answer).await {
        Ok(Ok(())) => Ok(text("ok\n".to_string())),
        _ => Err(silent()),
    }
}

/// `GET /readyz`: 200 when this node can serve a linearizable read from its own store. So it has a
/// leader that a majority follows, and it has caught up.
pub async fn readyz(State(server): State<Arc<Server>>, request: Request<Body>) -> Answer {
    let call = ApiCall::read(request, JSON_BODY_BYTES).await?;
    if *server.phases.borrow() > ShutdownPhase::Serving {
        return Err(ApiError::stopping());
    }
    let read = server.read(&call, Some(ReadPath::Follower), Query::Get(Arc::default()));
    let why = "this node has no leader with a majority, or has not caught up; ask another node";
    timeout(READY, read)
        .await
        .map_err(|_| ApiError::new(ErrorKind::NotReady, why))??;
    if !server.replicas_have_caught_up() {
        return Err(ApiError::new(ErrorKind::NotReady, why));
    }
    Ok(text("ok\n".to_string()))
}

/// `GET /metrics`.
pub async fn metrics(State(server): State<Arc<Server>>) -> Response<Body> {
    let (mut gauges, alarms) = (server.range_gauges(), server.settings().alarms.len());
    gauges.push((
        "alarms",
        "Alarms of the cluster that are not disarmed",
        alarms,
    ));
    text(server.metrics.render(&Scrape {
        node: server.id,
        etcd_version: &server.etcd_version,
        quota: server.quota_bytes,
        gauges,
    }))
}

fn silent() -> ApiError {
    let why = "the node does not answer: it is overloaded, its disk hangs, or it has stopped";
    ApiError::new(ErrorKind::Unhealthy, why)
}

fn text(text: String) -> Response<Body> {
    let mut response = Response::new(Body::from(text));
    let form = HeaderValue::from_static("text/plain; version=0.0.4; charset=utf-8");
    response.headers_mut().insert(header::CONTENT_TYPE, form);
    response
}
