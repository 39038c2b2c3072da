//! `/v1/compact` and `/v1/alarms`: what an operator needs to recover from a full store.

use super::call::HttpCall;
use super::response::{HttpResult, with_range_header};
use crate::encoding::json::json;
use crate::limits::JSON_BODY_BYTES;
use crate::problems;
use crate::service::ChangeSettings;
use crate::service::compaction::Compact;
use crate::service::group::{GroupHandle, pre_write_error};
use crate::service::groups::{GroupRouter, across_ranges};
use axum::body::Body;
use axum::extract::State;
use axum::http::{Request, StatusCode};
use futures_util::{StreamExt, stream};
use raftwerk_net::problem::ApiError;
use raftwerk_node::settings::{Alarm, Settings};
use raftwerk_wire::client::RangeRevision;
use raftwerk_wire::client::health::{ActiveAlarm, AlarmList, Compaction};
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::MAIN;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

/// The maximum number of groups that one request compacts at a time.
const MAX_CONCURRENT_COMPACTIONS: usize = 16;

/// `POST /v1/compact?revision=`.
pub async fn compact(State(groups): State<Arc<GroupRouter>>, request: Request<Body>) -> HttpResult {
    let call = HttpCall::read(request, JSON_BODY_BYTES).await?;
    let revision = call.parameters()?.number("revision")?;
    if !call.names_range() {
        let names = groups.latest_names().await.map_err(pre_write_error)?;
        if let [main, range, ..] = &names[..] {
            return match revision {
                Some(_) => Err(across_ranges(main, range)),
                None => Ok(json(
                    StatusCode::OK,
                    &compact_all(&groups, &call, names).await?,
                )),
            };
        }
    }
    let (group, compacted) = compact_group(&groups, &call, revision).await?;
    let ranges = Vec::new();
    with_range_header(
        &group,
        Ok(json(StatusCode::OK, &Compaction { compacted, ranges })),
    )
}

/// Compacts every group that it can reach, and then fails if it has missed one.
async fn compact_all(
    groups: &GroupRouter,
    call: &HttpCall,
    names: Vec<String>,
) -> Result<Compaction, ApiError> {
    let compact = |name: String| async move {
        let result = compact_group(groups, &call.selecting(&name), /* revision */ None).await;
        (name, result.map(|(_, revision)| revision))
    };
    let results = stream::iter(names)
        .map(compact)
        .buffer_unordered(MAX_CONCURRENT_COMPACTIONS);
    let mut compaction = Compaction::default();
    let mut missed = BTreeMap::new();
    let mut has_effect = false;
    for (range, result) in results.collect::<BTreeMap<_, _>>().await {
        has_effect |= result
            .as_ref()
            .err()
            .is_none_or(|error| error.kind().may_have_executed());
        match result {
            Ok(revision) if range == MAIN => compaction.compacted = revision,
            Ok(revision) => compaction.ranges.push(RangeRevision { range, revision }),
            Err(error) => drop(missed.insert(range, error)),
        }
    }
    let names = Vec::from_iter(missed.keys().cloned()).join(", ");
    match missed.pop_first() {
        None => Ok(compaction),
        Some((_, error)) if !has_effect => Err(error),
        Some((name, error)) => {
            let message = format!(
                "the compaction is incomplete: past values may remain readable in {names}. Run it \
                 again. The error of {name}: {}",
                error.problem().detail
            );
            Err(ApiError::new(ErrorKind::OutcomeUnknown, message))
        }
    }
}

/// Compacts the group that `call` selects. Returns it, and the oldest revision that it keeps.
async fn compact_group(
    groups: &GroupRouter,
    call: &HttpCall,
    revision: Option<u64>,
) -> Result<(Arc<GroupHandle>, u64), ApiError> {
    let compact = Compact {
        revision,
        ..Compact::default()
    };
    let result = groups.request(call, &compact).await;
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
    Ok((group, reply.revision))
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
