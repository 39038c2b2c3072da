//! `/readyz/CHECK`: etcd's readiness checks, each at its own path.

use super::check_port;
use crate::etcd::Etcd;
use crate::limits::READY_TIMEOUT;
use crate::monitor::health::{hardware_problem, refresh_disk};
use axum::extract::State;
use axum::http::request::Parts;
use raftwerk_net::problem::ApiError;
use raftwerk_net::tls::Remote;
use raftwerk_node::settings::Alarm;
use raftwerk_wire::problem::ErrorKind;
use std::sync::Arc;
use tokio::time::timeout;

/// `GET /readyz/{check}`.
pub async fn ready(State(etcd): State<Arc<Etcd>>, head: Parts) -> Result<&'static str, ApiError> {
    let main = &etcd.groups.main;
    let failure = match head.uri.path().trim_start_matches("/readyz/") {
        check @ ("linearizable_read" | "serializable_read") => {
            let linearizable = check == "linearizable_read";
            let read = timeout(READY_TIMEOUT, main.probe(linearizable)).await;
            let remote = head.extensions.get::<Arc<Remote>>().map(Arc::as_ref);
            if matches!(read, Ok(Ok(()))) {
                check_port(&etcd, remote, linearizable).await?;
                None
            } else {
                Some("this node cannot serve such a read".to_string())
            }
        }
        "data_corruption" => {
            refresh_disk(&main.node).await;
            let settings = main.node.settings();
            let has_alarm = settings
                .alarms
                .iter()
                .any(|alarm| alarm.1 == Alarm::Corrupt);
            let alarm = has_alarm.then(|| "the CORRUPT alarm is active".to_string());
            alarm.or_else(|| hardware_problem(&main.node).map(|problem| problem.message))
        }
        "non_learner" => {
            let is_learner = main.local().inbox.progress().is_learner();
            is_learner.then(|| "this node is a learner".to_string())
        }
        _ => {
            let message = "the checks are linearizable_read, serializable_read, data_corruption \
                           and non_learner";
            return Err(ApiError::new(ErrorKind::NoSuchPath, message));
        }
    };
    match failure {
        Some(reason) => Err(ApiError::new(ErrorKind::NotReady, reason)),
        None => Ok("ok\n"),
    }
}
