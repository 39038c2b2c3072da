//! `/v1/compact` and `/v1/alarms`: what an operator needs to recover from a full store.

use super::call::HttpCall;
use super::response::{HttpResult, with_range_header};
use crate::encoding::json::json;
use crate::limits::JSON_BODY_BYTES;
use crate::problems;
use crate::service::ChangeSettings;
use crate::service::compaction::Compact;
use crate::service::groups::GroupRouter;
use axum::body::Body;
use axum::extract::State;
use axum::http::{Request, StatusCode};
use raftwerk_net::problem::ApiError;
use raftwerk_node::settings::{Alarm, Settings};
use raftwerk_wire::client::health::{ActiveAlarm, AlarmList, Compaction};
use raftwerk_wire::problem::ErrorKind;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

/// `POST /v1/compact?revision=`.
pub async fn compact(State(groups): State<Arc<GroupRouter>>, request: Request<Body>) -> HttpResult {
    let call = HttpCall::read(request, JSON_BODY_BYTES).await?;
    let compact = Compact {
        revision: call.parameters()?.number("revision")?,
        ..Compact::default()
    };
    let result = groups.request(&call, &compact).await;
    let (group, reply) = result.map_err(|error| match compact.progress.load(Relaxed) {
        // No step has succeeded, so this error describes the whole request.
        0 => error,
        revision => {
            let message =
                format!("the compaction was interrupted after revision {revision}; run it again");
            ApiError::new(ErrorKind::OutcomeUnknown, message)
        }
    })?;
    let reply = reply.ok_or_else(problems::unexpected_result)?;
    if !reply.hides_values {
        let message =
            "the history was compacted, but the console may still show its values; run it again";
        return Err(ApiError::new(ErrorKind::OutcomeUnknown, message));
    }
    let compacted = reply.revision;
    with_range_header(&group, Ok(json(StatusCode::OK, &Compaction { compacted })))
}

/// `GET /v1/alarms` lists the active alarms, and `DELETE /v1/alarms?alarm=` also disarms one type.
pub async fn alarms(State(groups): State<Arc<GroupRouter>>, request: Request<Body>) -> HttpResult {
    let call = HttpCall::read(request, JSON_BODY_BYTES).await?;
    let to_disarm = match call.parameters()?.text("alarm")? {
        _ if call.is_read() => None,
        None | Some("NOSPACE") => Some(Alarm::NoSpace),
        Some("CORRUPT") => Some(Alarm::Corrupt),
        Some(_) => {
            let message = "alarm must be NOSPACE or CORRUPT";
            return Err(ApiError::new(ErrorKind::BadParameter, message));
        }
    };
    // Returns the alarms that were active before the change. For a GET, it removes none.
    let disarm = |settings: &mut Settings| {
        settings.access.permissions(&call.caller)?.root()?;
        let active = settings.alarms.clone();
        settings
            .alarms
            .retain(|(_, alarm)| Some(*alarm) != to_disarm);
        Ok::<_, ApiError>(active)
    };
    let (_, active) = groups.request(&call, &ChangeSettings(&disarm)).await?;
    let alarms = active?
        .into_iter()
        .map(|(node, alarm)| ActiveAlarm {
            node,
            alarm: match alarm {
                Alarm::NoSpace => "NOSPACE".to_string(),
                Alarm::Corrupt => "CORRUPT".to_string(),
            },
        })
        .collect();
    Ok(json(StatusCode::OK, &AlarmList { alarms }))
}
