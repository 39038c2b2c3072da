//! Validates a range change, and describes its plan and its impact on clients.

use super::list::fetch_metrics;
use crate::base::output::Failure;
use crate::client::endpoints::{Endpoints, parse_json};
use hyper::http::Method;
use raftwerk_wire::metrics::{ClusterMetrics, LARGE_MIGRATION_BYTES, format_size, pluralize};
use raftwerk_wire::ranges::{MAIN, Migration, RangeChange, RangeMap, RangePlan, RangesView};
use serde_json::json;

/// The migration that a change would start, or `None` if it has already started or finished.
pub async fn validate(
    endpoints: &Endpoints,
    view: &RangesView,
    change: &RangeChange,
) -> Result<Option<Migration>, Failure> {
    check(view, change)?;
    let endpoints = endpoints.read_only();
    let body = json!(change).to_string().into();
    let (_, response) = endpoints
        .request(Method::POST, "/v1/ranges/plan", body)
        .await?;
    Ok(parse_json::<RangePlan>(&response)?.migration)
}

/// Rejects a change that involves an unavailable range, because it could never complete. Also
/// rejects a new name that is taken, or a range that does not exist: the server could mistake such
/// a request for the retry of a completed split, merge or removal, and report success.
fn check(view: &RangesView, change: &RangeChange) -> Result<(), Failure> {
    let (names, new) = match change {
        RangeChange::Split { name, new, .. } => (vec![name], Some(new)),
        RangeChange::Merge { name, into } => (vec![name, into], None),
        RangeChange::Remove { name } => (vec![name], None),
        _ => return Ok(()),
    };
    if let Some(new) = new.filter(|new| view.map.named(new).is_some()) {
        return Err(rejected(
            "not_possible",
            format!("the name {new} is taken; choose another"),
        ));
    }
    for name in names.into_iter().filter(|name| *name != MAIN) {
        let Some(range) = view.map.named(name) else {
            return Err(rejected(
                "no_such_range",
                format!("there is no range {name}"),
            ));
        };
        if let Some(advice) = view.advice(range) {
            return Err(rejected("no_majority", advice));
        }
    }
    Ok(())
}

fn rejected(kind: &str, message: String) -> Failure {
    Failure::new(kind, format!("{message}. Nothing was changed"))
}

/// The text that precedes a change, or that `--dry-run` prints.
pub async fn notice(endpoints: &Endpoints, map: &RangeMap, plan: Option<&Migration>) -> String {
    let Some(plan) = plan else {
        return "The range exists or its migration has started, so nothing changes.".into();
    };
    let warnings = warnings(plan, &fetch_metrics(endpoints).await);
    [summary(plan), impact(plan, map), warnings]
        .concat()
        .join("\n")
}

/// Describes which keys move, how much data that is, and where it goes.
fn summary(plan: &Migration) -> Vec<String> {
    let Migration {
        source,
        target,
        from,
        to,
        ..
    } = plan;
    let mut lines = vec![
        format!("Keys move from {source} to {target}."),
        format!("  Interval: {}..{}", from.escape_debug(), to.escape_debug()),
    ];
    lines.extend(plan.size.as_ref().map(|moved| match moved.keys {
        0 => "  Data:     the interval is empty, so no keys move".into(),
        keys => format!(
            "  Data:     {}, {}",
            pluralize(keys, "key"),
            format_size(moved.bytes)
        ),
    }));
    if !plan.is_merge() {
        let nodes = Vec::from_iter(plan.new_replicas.iter().map(ToString::to_string));
        lines.push(format!("  Nodes:    {}", nodes.join(", ")));
    } else if let Some(moved) = &plan.size {
        lines.push(format!(
            "  Result:   {target} holds {}",
            format_size(moved.target_bytes)
        ));
    }
    lines
}

/// Lists how the migration affects clients.
fn impact(plan: &Migration, map: &RangeMap) -> Vec<String> {
    let Migration { source, target, .. } = plan;
    let mut lines = vec![
        "Clients will notice the following:\n\
         - Requests for these keys block during the copy. HTTP requests fail if it takes over 5 seconds.\n\
         - Watches on these keys end with a compaction error, and their past revisions are lost.\n\
         - `raftwerk lock` and `raftwerk elect` follow their keys."
            .to_string(),
    ];
    lines.push(if plan.is_merge() {
        format!(
            "- {source} and its sessions are removed. Clients and --etcd-range ports that use it \
             must switch to {target}.\n\
             - Leases move from {source} to {target} and must be renewed there."
        )
    } else {
        format!(
            "- Transactions cannot cross the new boundary.\n\
             - Clients must select {target} to use these keys with a session or lease. Existing \
             leases remain valid and are renewed as before.\n\
             - etcd clients of {source} can no longer access these keys. They need a port for \
             {target} (--etcd-range) or the range header."
        )
    });
    if map.ranges.is_empty() {
        lines.push(
            "- `etcdctl snapshot save` fails on a cluster with ranges unless it selects one. Use \
             `raftwerk backup`."
                .to_string(),
        );
    }
    lines
}

/// Warns about a migration that is slow to copy, or that brings its target near the quota.
fn warnings(plan: &Migration, metrics: &ClusterMetrics) -> Vec<String> {
    let Migration { source, target, .. } = plan;
    let Some(size) = &plan.size else {
        return Vec::new();
    };
    let moved_bytes = size.bytes;
    let target_bytes_after = size.target_bytes;
    let mut lines = Vec::new();
    if moved_bytes > LARGE_MIGRATION_BYTES {
        lines.push(format!(
            "Warning: up to {} will move. Copying more than about {} takes over 5 seconds, so \
             requests for these keys get 503. To avoid this, move smaller intervals one at a time \
             with `raftwerk range split {source} AT`.",
            format_size(moved_bytes),
            format_size(LARGE_MIGRATION_BYTES)
        ));
    }
    // Warn if the target would exceed 80% of the smallest quota. A node without a quota reports 0.
    let quotas = metrics.nodes.iter().map(|node| node.quota);
    if let Some(quota) = quotas.filter(|quota| *quota > 0).min()
        && target_bytes_after > quota / 5 * 4
    {
        lines.push(format!(
            "Warning: {target} will hold up to {}. At the quota of {}, it rejects new data.",
            format_size(target_bytes_after),
            format_size(quota)
        ));
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_notice_warns_of_a_large_interval() {
        let warning = |mebibytes: u64| {
            let size = json!({"keys": 1, "bytes": mebibytes << 20, "target_bytes": 0});
            let plan = json!({"source": "low", "target": "main", "from": "", "to": "",
                "new_replicas": [], "size": size});
            warnings(
                &serde_json::from_value(plan).unwrap(),
                &ClusterMetrics::default(),
            )
            .concat()
        };
        // `LARGE_MIGRATION_BYTES` lies between these two sizes.
        assert_eq!(warning(200), "");
        let text = warning(300);
        assert!(text.contains("up to 300 MiB") && text.contains("range split low AT"));
    }
}
