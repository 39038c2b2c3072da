//! The etcd-compatible `/version` and `/health` routes, and gRPC's health service.

pub mod checks;

use super::maintenance::alarm_type;
use super::proto::grpc::health::v1::health_check_response::ServingStatus;
use super::proto::grpc::health::v1::{
    HealthCheckRequest, HealthCheckResponse, HealthListRequest, HealthListResponse,
};
use crate::encoding::json::json;
use crate::etcd::{Etcd, EtcdCall};
use crate::limits::READY_TIMEOUT;
use crate::monitor::health::{hardware_problem, refresh_disk};
use crate::problems;
use crate::service::divergence::local_problem;
use axum::body::Body;
use axum::extract::State;
use axum::http::{Request, Response, StatusCode};
use futures_util::{Stream, stream};
use raftwerk_net::grpc::{Code, Status};
use raftwerk_net::problem::ApiError;
use raftwerk_net::tls::Remote;
use raftwerk_wire::problem::ErrorKind;
use serde_json::json;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// How often a gRPC health stream checks for a new status.
const WATCH_INTERVAL: Duration = Duration::from_secs(1);

/// `GET /version`.
pub async fn version(State(etcd): State<Arc<Etcd>>) -> Response<Body> {
    let version = &etcd.version;
    let (major_minor, _patch) = version.rsplit_once('.').unwrap_or_default();
    let body = json!({"etcdserver": version, "etcdcluster": format!("{major_minor}.0")});
    json(StatusCode::OK, &body)
}

/// `GET /health?exclude=NOSPACE&serializable=true`.
pub async fn health(State(etcd): State<Arc<Etcd>>, request: Request<Body>) -> Response<Body> {
    let (head, _) = request.into_parts();
    let remote = head.extensions.get::<Arc<Remote>>().map(Arc::as_ref);
    let reason = unhealthy_reason(&etcd, remote, head.uri.query().unwrap_or_default()).await;
    let (status, mut body) = match reason {
        None => (StatusCode::OK, json!({"health": "true"})),
        Some(_) => (StatusCode::SERVICE_UNAVAILABLE, json!({"health": "false"})),
    };
    // etcd 3.4 has no `reason` field, and probes written for it compare the whole response text.
    if !etcd.version.starts_with("3.4.") {
        body["reason"] = reason.unwrap_or_default().into();
    }
    json(status, &body)
}

/// The reason why the node is unhealthy, in etcd's wording.
async fn unhealthy_reason(etcd: &Etcd, remote: Option<&Remote>, query: &str) -> Option<String> {
    let main = &etcd.groups.main;
    let has_parameter = |parameter: &str| query.split('&').any(|pair| pair == parameter);
    for &(_, alarm) in &main.node.settings().alarms {
        let name = alarm_type(alarm).as_str_name();
        if !has_parameter(&format!("exclude={name}")) {
            return Some(format!("ALARM {name}"));
        }
    }
    let linearizable = !has_parameter("serializable=true");
    // Liveness probes use `serializable=true`. They must not fail for a hardware problem, because
    // restarting the node would only hide it.
    if linearizable {
        refresh_disk(&main.node).await;
        if let Some(problem) = hardware_problem(&main.node) {
            return Some(problem.message);
        }
        if main.leader.borrow().leader.is_none() {
            return Some("RAFT NO LEADER".to_string());
        }
    }
    match timeout(READY_TIMEOUT, main.probe(linearizable)).await {
        Ok(Ok(())) => {
            let error = check_port(etcd, remote, linearizable).await.err()?;
            Some(error.problem().detail.clone())
        }
        _ => Some("RANGE ERROR:etcdserver: request timed out".to_string()),
    }
}

/// If the probe arrived at a range's own port, checks that this node can serve that range. Other
/// ports ignore ranges, or one unavailable range would take every node out of service.
pub async fn check_port(
    etcd: &Etcd,
    remote: Option<&Remote>,
    linearizable: bool,
) -> Result<(), ApiError> {
    let Some(name) = remote.and_then(|remote| etcd.range_of_port(remote.port)) else {
        return Ok(());
    };
    let probe = async {
        let group = etcd
            .groups
            .named(name.as_bytes(), /* forwarded */ false)
            .await?;
        group.probe(linearizable).await
    };
    let result = timeout(READY_TIMEOUT, probe).await;
    result
        .unwrap_or_else(|_| Err(problems::read_timeout()))
        .map_err(|error| {
            let message = format!(
                "this node cannot serve range {name}: {}",
                error.problem().detail
            );
            ApiError::new(ErrorKind::NotReady, message)
        })
}

async fn serving_status(call: &EtcdCall, service: &str) -> ServingStatus {
    if !service.is_empty() {
        return ServingStatus::ServiceUnknown;
    }
    let port = check_port(
        &call.etcd,
        call.remote.as_deref(),
        /* linearizable */ true,
    );
    match local_problem(&call.group.node).is_none() && port.await.is_ok() {
        true => ServingStatus::Serving,
        false => ServingStatus::NotServing,
    }
}

pub(super) async fn check(
    call: EtcdCall,
    request: HealthCheckRequest,
) -> Result<HealthCheckResponse, Status> {
    match serving_status(&call, &request.service).await {
        ServingStatus::ServiceUnknown => Err(Code::NotFound.with_static("unknown service")),
        status => Ok(HealthCheckResponse {
            status: status.into(),
        }),
    }
}

/// As in etcd, the only service is the one with the empty name.
pub(super) async fn list(
    call: EtcdCall,
    _: HealthListRequest,
) -> Result<HealthListResponse, Status> {
    let health = check(call, HealthCheckRequest::default()).await?;
    Ok(HealthListResponse {
        statuses: [(String::new(), health)].into(),
    })
}

/// Sends the health status, and then each change. As gRPC's health protocol requires, an unknown
/// service is a status here, not an error.
pub(super) fn watch(
    call: EtcdCall,
    request: HealthCheckRequest,
) -> impl Stream<Item = Result<HealthCheckResponse, Status>> {
    // Only an empty name is known, so a long one need not be kept.
    let service = String::from_iter(request.service.chars().next());
    stream::unfold((call, service, None), |(call, service, sent)| async move {
        loop {
            let status = i32::from(serving_status(&call, &service).await);
            if sent != Some(status) {
                return Some((
                    Ok(HealthCheckResponse { status }),
                    (call, service, Some(status)),
                ));
            }
            sleep(WATCH_INTERVAL).await;
        }
    })
}
