//! `/v1/compact` and `/v1/alarms`: what an operator needs to recover from a full store.

use crate::group::Group;
use crate::groups::Groups;
use crate::limits::JSON_BODY_BYTES;
use crate::{Answer, ApiCall, json, txn};
use axum::body::Body;
use axum::extract::State;
use axum::http::{Request, StatusCode};
use raftwerk_kv::{Answer as Stored, COMPACTION_STEP, Command, Store, StoreError};
use raftwerk_net::background;
use raftwerk_net::problem::ApiError;
use raftwerk_node::settings::{Alarm, Settings};
use raftwerk_wire::client::health::{ActiveAlarm, AlarmList, Compaction};
use raftwerk_wire::problem::ErrorKind;
use std::sync::Arc;

/// `POST /v1/compact?revision=`.
pub async fn compact(State(groups): State<Arc<Groups>>, request: Request<Body>) -> Answer {
    let call = ApiCall::read(request, JSON_BODY_BYTES).await?;
    groups
        .serve_named(&call, |group| compact_in(group, &call))
        .await
}

async fn compact_in(group: Arc<Group>, call: &ApiCall) -> Answer {
    let requested = call.parameters()?.number("revision")?;
    // Dividing the work into steps requires the store.
    if !group.has_store() {
        let leader = group.leader.borrow().leader;
        let url = leader
            .and_then(|id| group.node.url(id))
            .ok_or_else(ApiError::no_leader)?;
        let why = format!("this node has no replica of the range. Nothing was done; use {url}");
        return Err(ApiError::new(ErrorKind::WrongNode, why));
    }
    let store = group.store(true).await?;
    group.node.authorize(&call.caller, |rights| rights.root())?;
    let compacted = requested.unwrap_or(store.revision());
    let steps = background::run(move || steps_before(&store, compacted)).await;
    for revision in steps
        .map_err(|_| ApiError::stopping())?
        .into_iter()
        .chain([compacted])
    {
        let command = raftwerk_kv::Request::from(Command::Compact { revision }).encode();
        match group.write(call.origin(), command.into()).await?.answer {
            // Automatic compaction may have got there first.
            Stored::Compacted { .. } | Stored::Refused(StoreError::Compacted { .. }) => {}
            Stored::Refused(error) => return Err(txn::refused(error)),
            _ => return Err(ApiError::wrong_result()),
        }
    }
    Ok(json(StatusCode::OK, &Compaction { compacted }))
}

/// The revisions at which to compact before this one, so that no entry holds up the nodes for long.
pub fn steps_before(store: &Store, revision: u64) -> Vec<u64> {
    // A history with fixed limits is short, and a refused compaction must not change anything.
    if store.compacts_itself() || revision > store.revision() {
        return Vec::new();
    }
    let next = |last: &u64| {
        // The client waits for a commit after each step, so these are longer than the leader's own.
        let step = store.compaction_step(*last..revision, u64::MAX, 2 * COMPACTION_STEP);
        (step > *last && step < revision).then_some(step)
    };
    std::iter::successors(next(&store.oldest_revision()), next).collect()
}

/// `GET /v1/alarms` lists the active alarms, and `DELETE` also disarms them.
pub async fn alarms(State(main): State<Arc<Group>>, request: Request<Body>) -> Answer {
    let call = ApiCall::read(request, JSON_BODY_BYTES).await?;
    let active = main.change_settings(|settings: &mut Settings| {
        settings.access.rights(&call.caller)?.root()?;
        Ok::<_, ApiError>(match call.reads() {
            true => settings.alarms.clone(),
            false => std::mem::take(&mut settings.alarms),
        })
    });
    let alarms = active
        .await?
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
