//! The etcd-compatible `/version` and `/health` routes.

use super::maintenance::alarm_type;
use crate::etcd::Etcd;
use crate::json;
use crate::limits::READY_TIMEOUT;
use crate::monitor::health::hardware_problem;
use crate::service::group::GroupHandle;
use axum::body::Body;
use axum::extract::State;
use axum::http::{Response, StatusCode, Uri};
use serde_json::json;
use std::sync::Arc;
use tokio::time::timeout;

/// `GET /version`.
pub async fn version(State(etcd): State<Arc<Etcd>>) -> Response<Body> {
    let version = &etcd.version;
    let (major_minor, _patch) = version.rsplit_once('.').unwrap_or_default();
    let body = json!({"etcdserver": version, "etcdcluster": format!("{major_minor}.0")});
    json(StatusCode::OK, &body)
}

/// `GET /health?exclude=NOSPACE&serializable=true`.
pub async fn health(State(etcd): State<Arc<Etcd>>, uri: Uri) -> Response<Body> {
    let reason = unhealthy_reason(&etcd.groups.main, uri.query().unwrap_or_default()).await;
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
async fn unhealthy_reason(main: &GroupHandle, query: &str) -> Option<String> {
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
    if linearizable && let Some(problem) = hardware_problem(&main.node) {
        return Some(problem.message);
    }
    if linearizable && main.leader.borrow().leader.is_none() {
        return Some("RAFT NO LEADER".to_string());
    }
    match timeout(READY_TIMEOUT, main.store(linearizable)).await {
        Ok(Ok(_)) => None,
        _ => Some("RANGE ERROR:etcdserver: request timed out".to_string()),
    }
}
