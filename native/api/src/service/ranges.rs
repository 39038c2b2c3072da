//! Reads and changes the range map. The rules are in `raftwerk_wire::ranges`.

mod handle;
mod plan;
mod split_point;
mod transfer;

pub use handle::Ranges;
pub(crate) use plan::usage;
pub(crate) use split_point::midpoint;
pub(crate) use transfer::replica_id_on;

use super::local_node::LocalNode;
use super::{Context, Operation};
use crate::limits::REQUEST_TIMEOUT;
use raftwerk_channels::metrics::RangeScrape;
use raftwerk_net::problem::ApiError;
use raftwerk_wire::client::{ChangeRequest, MemberChange};
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::{KeyRange, RangeChange, RangePlan, RangesView};
use std::sync::Arc;

/// Completes a change before it is planned or applied. Chooses the key for a split that has none,
/// and makes an add wait briefly for a running key migration.
async fn prepare(ranges: &Ranges, mut change: RangeChange) -> Result<RangeChange, ApiError> {
    if let RangeChange::Split {
        name,
        at: at @ None,
        new,
        ..
    } = &mut change
    {
        *at = Some(split_point::split_key(&ranges.groups, name, new).await?);
    }
    // Only one key migration runs at a time. Without this wait, the second of two consecutive adds
    // would be rejected while the first is still finishing.
    if matches!(change, RangeChange::Add { .. }) {
        ranges.wait_briefly_for_migration().await;
    }
    Ok(change)
}

pub struct PlanChange<'a>(pub &'a Ranges, pub RangeChange);

impl Operation for PlanChange<'_> {
    type Reply = RangePlan;

    fn is_cluster_wide(&self) -> bool {
        true
    }

    async fn execute(&self, _: &Context<'_>) -> Result<Self::Reply, ApiError> {
        let PlanChange(ranges, requested) = self;
        let change = prepare(ranges, requested.clone()).await?;
        Ok(RangePlan {
            migration: plan::plan(ranges, &change).await?,
        })
    }
}

pub struct ChangeRanges<'a>(pub &'a Ranges, pub RangeChange);

impl Operation for ChangeRanges<'_> {
    type Reply = RangesView;

    fn is_cluster_wide(&self) -> bool {
        true
    }

    async fn execute(&self, _: &Context<'_>) -> Result<Self::Reply, ApiError> {
        let ChangeRanges(ranges, requested) = self;
        let change = prepare(ranges, requested.clone()).await?;
        // Removing a range merges it away. A merge checks the storage quota only while it is
        // planned, and not while it runs. So if there is a quota, plan the merge first.
        let is_merge = matches!(
            change,
            RangeChange::Merge { .. } | RangeChange::Remove { .. }
        );
        if is_merge && ranges.node.quota_bytes.is_some() {
            plan::plan(ranges, &change).await?;
        }
        ranges.change(change.clone()).await?;
        // Wait until the new range is usable, because the client may write to it next.
        if matches!(change, RangeChange::Add { .. }) {
            ranges.wait_briefly_for_migration().await;
        }
        if let RangeChange::Add { name, .. } = &change
            && let Some(range) = ranges.node.settings().ranges.named(name)
        {
            let mut leaders = ranges.node.peers.groups.get(range.group).leader.subscribe();
            let _ = tokio::time::timeout(
                REQUEST_TIMEOUT / 2,
                raftwerk_channels::leadership::wait_for_leader(&mut leaders),
            )
            .await;
        }
        ranges.view().await.map_err(|_| {
            let message = "the change has started, but this node cannot report its progress; see \
                   `raftwerk range list`";
            ApiError::new(ErrorKind::OutcomeUnknown, message)
        })
    }
}

/// Rejects removing a node that still hosts replicas. They are lost permanently, so two removals
/// could destroy a range's quorum.
pub fn check_removal(node: &LocalNode, requested: &ChangeRequest) -> Result<(), ApiError> {
    let (MemberChange::Remove { id } | MemberChange::Replace { id, .. }) = requested.change else {
        return Ok(());
    };
    if requested.force || node.settings().ranges.groups_on(id).next().is_none() {
        return Ok(());
    }
    // A range that has lost its majority cannot be drained.
    let view = node.handle.view();
    let advice = view.map.groups_on(id).find_map(|range| view.advice(range));
    let remedy = advice.unwrap_or_else(|| format!("run `raftwerk drain {id}` first"));
    let message = format!("node {id} still hosts range replicas. Nothing was changed; {remedy}");
    Err(ApiError::new(ErrorKind::NotPossible, message))
}

/// The names of the ranges whose leader has not reported recently.
pub fn leaderless_ranges(node: &LocalNode) -> Vec<String> {
    let settings = node.settings();
    let reports = node.reports();
    let ranges = settings.ranges.ranges.iter();
    let leaderless =
        ranges.filter(|range| reports.iter().all(|report| report.group != range.group));
    leaderless.map(|range| range.name.clone()).collect()
}

/// Remedies for the ranges that are unavailable.
pub fn range_advice(node: &LocalNode) -> Vec<String> {
    let view = node.handle.view();
    view.map
        .groups()
        .filter_map(|range| view.advice(range))
        .collect()
}

/// The node that leads a range, or 0 if no leader has reported recently.
pub fn leader_of(node: &LocalNode, range: &KeyRange) -> NodeId {
    let has_reported = node.handle.view().report(range.group).is_some();
    let leader = node.peers.groups.get(range.group).leader.borrow().leader;
    leader.filter(|_| has_reported).unwrap_or(NodeId(0))
}

/// The metrics of each range.
pub fn range_metrics(node: &LocalNode) -> Vec<RangeScrape> {
    let scrape = |range: &KeyRange| {
        let replica = node.peers.groups.get(range.group).replica();
        RangeScrape {
            name: range.name.clone(),
            leader: leader_of(node, range).0,
            replica: replica.map(|replica| Arc::clone(&replica.metrics)),
        }
    };
    node.settings().ranges.ranges.iter().map(scrape).collect()
}

/// The range gauges. Empty if the cluster has no ranges.
pub fn range_gauges(node: &LocalNode) -> Vec<(&'static str, &'static str, usize)> {
    let settings = node.settings();
    let ranges = &settings.ranges.ranges;
    if ranges.is_empty() {
        return Vec::new();
    }
    vec![
        ("ranges", "Number of ranges in the cluster", ranges.len()),
        (
            "ranges_led",
            "Number of ranges whose leader has reported recently",
            node.reports().len(),
        ),
        (
            "ranges_moving",
            "Number of ranges with a replica move in progress",
            // `moving` is the map generation in which a move started, or 0.
            ranges.iter().filter(|range| range.moving > 0).count(),
        ),
        (
            "replicas",
            "Number of range replicas on this node",
            node.peers.groups.replicas().count(),
        ),
    ]
}
