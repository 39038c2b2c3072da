//! `/v1/ranges`: shows and changes the map. The rules are in `raftwerk_wire::ranges`.
//!
//! | file      | is                                                     |
//! |-----------|--------------------------------------------------------|
//! | `servers` | a [`Server`] for each range, with or without a replica |
//! | `routing` | which of them gets a request                           |
//! | `placer`  | the task that carries out placement and scaling        |
//! | `leave`   | `--leave`                                              |

mod leave;
mod placer;
mod routing;
mod servers;

pub use placer::Placer;
pub use routing::{HEADER_ROUTED, across, address, old_map};
pub use servers::{RangeScope, Servers};

use super::{Answer, ApiCall, Server, body, json};
use crate::limits::{JSON_BODY_BYTES, REQUEST};
use crate::problem::{ApiError, ErrorKind};
use crate::settings::Settings;
use axum::body::Body;
use axum::extract::State;
use axum::http::{Request, StatusCode};
use raftwerk_wire::client::ChangeRequest;
use raftwerk_wire::client::MemberChange;
use raftwerk_wire::ranges::{Action, Decision, RangeChange, RangesView};
use std::sync::Arc;
use tokio::time::Instant;

/// `GET /v1/ranges`.
pub async fn list(State(server): State<Arc<Server>>) -> Answer {
    Ok(json(StatusCode::OK, &server.ranges_view().await?))
}

/// `POST /v1/ranges`.
pub async fn change(State(server): State<Arc<Server>>, request: Request<Body>) -> Answer {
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
    server.change_ranges(&change).await?;
    // The client may want to write to it next.
    if let RangeChange::Add { name, .. } = &change
        && let Some(range) = server.settings().ranges.named(name)
    {
        let mut news = server.peers.group(range.group).leader.subscribe();
        let _ = tokio::time::timeout(REQUEST / 2, crate::leadership::any(&mut news)).await;
    }
    list(State(server)).await
}

impl Server {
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
            let store = self.store(true).await?;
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
            let entered = self.change_settings(|settings: &mut Settings| {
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

    /// A removed node takes its replicas with it for good, so two removals could destroy a majority.
    pub(super) fn check_removal(&self, wish: &ChangeRequest) -> Result<(), ApiError> {
        let (MemberChange::Remove { id } | MemberChange::Replace { id, .. }) = wish.change else {
            return Ok(());
        };
        if wish.force || self.settings().ranges.held_by(id).next().is_none() {
            return Ok(());
        }
        let why = format!(
            "node {id} holds replicas of ranges. Nothing was changed; run `raftwerk drain {id}` first"
        );
        Err(ApiError::new(ErrorKind::NotPossible, why))
    }

    /// The names of the ranges whose leader was not heard lately.
    pub(super) fn leaderless_ranges(&self) -> Vec<String> {
        let (settings, reports) = (self.settings(), self.peers.reports());
        let ranges = settings.ranges.ranges.iter();
        let silent =
            ranges.filter(|range| reports.iter().all(|report| report.group != range.group));
        silent.map(|range| range.name.clone()).collect()
    }

    /// Whether no leader has waited for a replica of this node, at some time since its start. Until then, a
    /// rolling restart must not stop the next node.
    pub(super) fn replicas_have_caught_up(&self) -> bool {
        let settings = self.settings();
        let now = self.peers.reports().iter().all(|report| {
            let own = settings
                .ranges
                .group(report.group)
                .and_then(|range| range.on(self.id));
            own.is_none_or(|own| !report.behind.contains(&own.id))
        });
        self.placer
            .caught_up
            .fetch_or(now, std::sync::atomic::Ordering::SeqCst)
            || now
    }

    /// The gauges about ranges, if there are any.
    pub(super) fn range_gauges(&self) -> Vec<(&'static str, &'static str, usize)> {
        let settings = self.settings();
        let ranges = &settings.ranges.ranges;
        if ranges.is_empty() {
            return Vec::new();
        }
        vec![
            ("ranges", "Ranges of the cluster", ranges.len()),
            (
                "ranges_led",
                "Ranges whose leader was heard lately",
                self.peers.reports().len(),
            ),
            (
                "ranges_moving",
                "Ranges that are moving",
                ranges.iter().filter(|range| range.moving > 0).count(),
            ),
            (
                "replicas",
                "Replicas of ranges on this node",
                self.peers.replicas().count(),
            ),
        ]
    }
}
