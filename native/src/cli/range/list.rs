//! `range list`: the range table, with sizes, request rates and advice from the cluster's metrics.

use super::{look, table};
use crate::cli::endpoints::{Endpoints, read};
use crate::cli::output::{Failure, Output};
use axum::http::Method;
use bytes::Bytes;
use raftwerk_wire::figures::{Figures, NodeFigures, RangeFigures};
use raftwerk_wire::ranges::RangesView;
use serde_json::json;

/// Lists all ranges.
pub async fn list(endpoints: &Endpoints) -> Result<Output, Failure> {
    let view = look(endpoints).await?;
    let measured = measured(&view, figures(endpoints).await);
    let mut output = table(&view, &measured);
    // The table already includes the advice for unavailable ranges.
    let unhealthy = measured
        .iter()
        .filter(|range| !range.trouble.is_empty() && !range.stopped);
    let advice = unhealthy.map(|range| format!("{} {}", range.trouble, range.remedy));
    let notes = Vec::from_iter(output.note.into_iter().chain(advice));
    output.note = (!notes.is_empty()).then(|| notes.join("\n"));
    output.json["figures"] = json!(measured);
    Ok(output)
}

/// Fetches the cluster's metrics. They are optional, so a failure or an older node yields empty
/// ones.
pub async fn figures(endpoints: &Endpoints) -> Figures {
    let response = endpoints.ask(Method::GET, "/v1/figures?seconds=0", Bytes::new());
    let figures = response.await.and_then(|(_, response)| read(&response));
    figures.unwrap_or_default()
}

/// Keeps the metrics of groups with at least one reporting replica. The others would show
/// misleading zeros.
fn measured(
    view: &RangesView,
    Figures {
        nodes, mut ranges, ..
    }: Figures,
) -> Vec<RangeFigures> {
    let has_reported = |node: &&NodeFigures| !node.older && !node.version.is_empty();
    ranges.retain(|figures| {
        let range = view.map.named(&figures.name);
        let mut nodes = nodes.iter().filter(has_reported);
        nodes.any(|node| range.is_none_or(|range| range.on(node.id).is_some()))
    });
    ranges
}
