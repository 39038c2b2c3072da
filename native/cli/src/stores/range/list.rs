//! `range list`: the range table, with sizes, request rates and advice from the cluster's metrics.

use super::{fetch_ranges, table};
use crate::base::output::{Failure, Output};
use crate::client::endpoints::{Endpoints, parse_json};
use axum::http::Method;
use bytes::Bytes;
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::metrics::{ClusterMetrics, NodeMetrics, RangeMetrics};
use raftwerk_wire::ranges::RangesView;
use serde_json::json;

/// Lists all ranges.
pub async fn list(endpoints: &Endpoints) -> Result<Output, Failure> {
    let view = fetch_ranges(endpoints).await?;
    let reported_metrics = reported_metrics(&view, fetch_metrics(endpoints).await);
    let mut output = table(&view, &reported_metrics);
    // Skip `stopped` (unavailable) ranges, because the table's note already has their advice.
    let unhealthy = reported_metrics
        .iter()
        .filter(|range| !range.problem_summary.is_empty() && !range.stopped);
    let advice = unhealthy.map(|range| format!("{} {}", range.problem_summary, range.remedy));
    let notes = Vec::from_iter(output.note.into_iter().chain(advice));
    output.note = (!notes.is_empty()).then(|| notes.join("\n"));
    output.json["figures"] = json!(reported_metrics);
    Ok(output)
}

/// Fetches the cluster's metrics. They are optional, so a failure yields empty ones.
pub async fn fetch_metrics(endpoints: &Endpoints) -> ClusterMetrics {
    let response = endpoints.request(Method::GET, "/v1/figures?seconds=0", Bytes::new());
    let metrics = response
        .await
        .and_then(|(_, response)| parse_json(&response));
    metrics.unwrap_or_default()
}

/// Keeps the metrics of groups with at least one reporting replica. The others would show
/// misleading zeros.
fn reported_metrics(
    view: &RangesView,
    ClusterMetrics {
        nodes, mut ranges, ..
    }: ClusterMetrics,
) -> Vec<RangeMetrics> {
    // A node that is down has no version.
    let has_reported = |node: &&NodeMetrics| !node.version.is_empty();
    ranges.retain(|metrics| {
        // The default group, `main`, is not in the range map. It has a replica on every node.
        let range = view.map.named(&metrics.name);
        let mut nodes = nodes.iter().filter(has_reported);
        nodes.any(|node| range.is_none_or(|range| range.replica_on(NodeId(node.id)).is_some()))
    });
    ranges
}
