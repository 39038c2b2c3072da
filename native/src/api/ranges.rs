//! `/v1/ranges`: shows and changes the map. The rules are in `raftwerk_wire::ranges`.
//!
//! `placer` is the task that carries out placement and scaling, and `leave` is `--leave`.

mod leave;
mod placer;

pub(super) use placer::Placer;

use super::groups::old_map;
use super::local_node::LocalNode;
use super::{Answer, ApiCall, body, json};
use crate::limits::{JSON_BODY_BYTES, REQUEST};
use crate::problem::{ApiError, ErrorKind};
use crate::settings::Settings;
use axum::body::Body;
use axum::extract::State;
use axum::http::{Request, StatusCode};
use raftwerk_wire::client::{ChangeRequest, MemberChange};
use raftwerk_wire::ranges::{Action, Decision, RangeChange, RangesView};
use std::sync::Arc;
use tokio::time::Instant;

/// `GET /v1/ranges`.
pub async fn list(State(placer): State<Arc<Placer>>) -> Answer {
    Ok(json(StatusCode::OK, &placer.ranges_view().await?))
}

/// `POST /v1/ranges`.
pub async fn change(State(placer): State<Arc<Placer>>, request: Request<Body>) -> Answer {
    let call = ApiCall::read(request, JSON_BODY_BYTES).await?;
    let change = body::read(&call.body).map_err(|error| {
        let like = r#"{"do":"add","name":"users","from":"u","to":"v"}"#;
        ApiError::new(
            ErrorKind::BadChange,
            format!("this is not a change of ranges: {error}. Example: {like}"),
        )
    })?;
    if let RangeChange::Move { from, .. } = change
        && !(1..=crate::options::MAX_NODE_ID).contains(&from)
    {
        return Err(ApiError::new(
            ErrorKind::BadNode,
            "from is not the id of a node",
        ));
    }
    placer.change_ranges(&change).await?;
    // The client may want to write to it next.
    if let RangeChange::Add { name, .. } = &change
        && let Some(range) = placer.node.settings().ranges.named(name)
    {
        let mut news = placer.node.peers.group(range.group).leader.subscribe();
        let _ = tokio::time::timeout(REQUEST / 2, crate::leadership::any(&mut news)).await;
    }
    list(State(placer)).await
}

impl Placer {
    async fn change_ranges(&self, change: &RangeChange) -> Result<(), ApiError> {
        self.change_map(|view| view.request(change)).await.map(drop)
    }

    /// Makes a decision on the newest map, and enters it there.
    async fn change_map(
        &self,
        decide: impl Fn(&RangesView) -> Result<Option<Decision>, String>,
    ) -> Result<Option<Decision>, ApiError> {
        let refused = |why| {
            ApiError::new(
                ErrorKind::NotPossible,
                format!("{why}. Nothing was changed"),
            )
        };
        let until = Instant::now() + REQUEST;
        while Instant::now() < until {
            let store = self.main.store(true).await?;
            let view = self.ranges_view().await?;
            let Some(decision) = decide(&view).map_err(refused)? else {
                return Ok(None);
            };
            if let Action::Add(range) = &decision.action
                && range.hides_keys_of(&store)
            {
                let why = "keys exist in that interval, and a range begins empty: back them up, delete them, \
                           add the range, and restore them";
                return Err(refused(why.to_string()));
            }
            let entered = self.main.change_settings(|settings: &mut Settings| {
                let is_current = settings.ranges.generation == view.map.generation;
                Ok::<_, ApiError>(is_current.then(|| settings.ranges.apply(&decision)))
            });
            match entered.await {
                Ok(Some(())) => return Ok(Some(decision)),
                Err(error) if error.kind() != ErrorKind::OldMap => return Err(error),
                _ => {}
            }
        }
        Err(old_map())
    }

    /// Whether no leader has waited for a replica of this node, at some time since its start. Until then, a
    /// rolling restart must not stop the next node.
    pub(super) fn replicas_have_caught_up(&self) -> bool {
        let settings = self.node.settings();
        let now = self.node.peers.reports().iter().all(|report| {
            let own = settings
                .ranges
                .group(report.group)
                .and_then(|range| range.on(self.node.id));
            own.is_none_or(|own| !report.behind.contains(&own.id))
        });
        self.caught_up
            .fetch_or(now, std::sync::atomic::Ordering::SeqCst)
            || now
    }
}

/// A removed node takes its replicas with it for good, so two removals could destroy a majority.
pub fn check_removal(node: &LocalNode, wish: &ChangeRequest) -> Result<(), ApiError> {
    let (MemberChange::Remove { id } | MemberChange::Replace { id, .. }) = wish.change else {
        return Ok(());
    };
    if wish.force || node.settings().ranges.held_by(id).next().is_none() {
        return Ok(());
    }
    let why = format!(
        "node {id} holds replicas of ranges. Nothing was changed; run `raftwerk drain {id}` first"
    );
    Err(ApiError::new(ErrorKind::NotPossible, why))
}

/// The names of the ranges whose leader was not heard lately.
pub fn leaderless_ranges(node: &LocalNode) -> Vec<String> {
    let (settings, reports) = (node.settings(), node.peers.reports());
    let ranges = settings.ranges.ranges.iter();
    let silent = ranges.filter(|range| reports.iter().all(|report| report.group != range.group));
    silent.map(|range| range.name.clone()).collect()
}

/// The gauges about ranges, if there are any.
pub fn range_gauges(node: &LocalNode) -> Vec<(&'static str, &'static str, usize)> {
    let settings = node.settings();
    let ranges = &settings.ranges.ranges;
    if ranges.is_empty() {
        return Vec::new();
    }
    vec![
        ("ranges", "Ranges of the cluster", ranges.len()),
        (
            "ranges_led",
            "Ranges whose leader was heard lately",
            node.peers.reports().len(),
        ),
        (
            "ranges_moving",
            "Ranges that are moving",
            ranges.iter().filter(|range| range.moving > 0).count(),
        ),
        (
            "replicas",
            "Replicas of ranges on this node",
            node.peers.replicas().count(),
        ),
    ]
}
