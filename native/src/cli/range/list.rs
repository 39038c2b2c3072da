//! `range list`: the table of the map, with the sizes, the rates and the advice of the figures.

use super::{look, table};
use crate::cli::endpoints::{Endpoints, read};
use crate::cli::output::{Failure, Output};
use axum::http::Method;
use bytes::Bytes;
use raftwerk_wire::figures::{Figures, NodeFigures, RangeFigures};
use raftwerk_wire::ranges::RangesView;
use serde_json::json;

/// See the module.
pub async fn list(to: &Endpoints) -> Result<Output, Failure> {
    let view = look(to).await?;
    let measured = measured(&view, figures(to).await);
    let mut output = table(&view, &measured);
    // The table has the advice for ranges that are stopped.
    let troubled = measured
        .iter()
        .filter(|range| !range.trouble.is_empty() && !range.stopped);
    let advice = troubled.map(|range| format!("{} {}", range.trouble, range.remedy));
    let notes = Vec::from_iter(output.note.into_iter().chain(advice));
    output.note = (!notes.is_empty()).then(|| notes.join("\n"));
    output.json["figures"] = json!(measured);
    Ok(output)
}

/// The figures of the cluster, or empty ones: an older version has none, and no command depends on them.
pub async fn figures(to: &Endpoints) -> Figures {
    let answer = to.ask(Method::GET, "/v1/figures?seconds=0", Bytes::new());
    let figures = answer.await.and_then(|(_, answer)| read(&answer));
    figures.unwrap_or_default()
}

/// The figures of the groups with a replica that has sent some. Those of the others would be zero.
fn measured(
    view: &RangesView,
    Figures {
        nodes, mut ranges, ..
    }: Figures,
) -> Vec<RangeFigures> {
    let has_sent = |node: &&NodeFigures| !node.older && !node.version.is_empty();
    ranges.retain(|figures| {
        let (range, mut nodes) = (view.map.named(&figures.name), nodes.iter().filter(has_sent));
        nodes.any(|node| range.is_none_or(|range| range.on(node.id).is_some()))
    });
    ranges
}
