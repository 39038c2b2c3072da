//! Generates the pages in docs/reference and fails if they are stale. `RAFTWERK_REWRITE=1` updates them.

mod cli;
mod http;

use crate::common::Cluster;
use raftwerk_wire::problem::ErrorKind;
use std::collections::{BTreeMap, BTreeSet};

const REWRITE: &str = "RAFTWERK_REWRITE=1 cargo test -p raftwerk-native --test processes reference";

const ERRORS: &str = r#"The HTTP API reports errors as `application/problem+json`:

```json
{"status":404,"kind":"not_found","detail":"there is no such key"}
```

Match on `status` and `kind`. The wording of `detail` may change between releases.

## Was the write applied?

| Status | Outcome |
|---|---|
| 4xx, 502, 503 | This attempt was not applied. |
| 500, 504 | Unknown: the write may have been applied, or may be applied later. A write sent in a session is safe to resend. |
| 5xx without `kind` | The error came from a proxy. Treat it as 504. |

After a 503, retry shortly or use another node, unless the table below says otherwise.

## Error kinds

"#;

const METRICS: &str = "\
Every node serves its own metrics at `/metrics`, so scrape all nodes. Log and store metrics describe
`main`; their `raftwerk_range_` counterparts describe the node's range replicas. The `etcd_`, `grpc_`
and `process_` metrics support existing etcd dashboards and alerts.

";

fn check(name: &str, title: &str, body: &str) {
    let path = format!("{}/../docs/reference/{name}.md", env!("CARGO_MANIFEST_DIR"));
    let body = body.trim_end();
    let page = format!("# {title}\n\n<!-- Generated. To update: {REWRITE} -->\n\n{body}\n");
    let is_set = |name| std::env::var(name).is_ok_and(|value| value == "1");
    // Existing scripts use the second name.
    if is_set("RAFTWERK_REWRITE") || is_set("RAFTWERK_BLESS") {
        std::fs::write(&path, &page).unwrap();
    }
    let is_current = std::fs::read_to_string(&path).is_ok_and(|found| found == page);
    assert!(is_current, "{path} is stale; run `{REWRITE}`");
}

/// A Markdown table, or nothing if there are no rows.
fn table<const N: usize>(header: [&str; N], rows: impl Iterator<Item = [String; N]>) -> String {
    let escape = |cell: String| cell.replace('|', "\\|").replace('\n', " ");
    let rows = rows.map(|row| format!("| {} |\n", row.map(escape).join(" | ")));
    match String::from_iter(rows).as_str() {
        "" => String::new(),
        rows => format!(
            "| {} |\n|{}\n{rows}\n",
            header.join(" | "),
            "---|".repeat(N)
        ),
    }
}

/// Lists the metric families in a Prometheus scrape.
fn metrics(scrape: &str) -> String {
    let mut rows = BTreeMap::new();
    for family in scrape.split("# HELP ").skip(1) {
        let mut lines = family.lines();
        let (name, help) = lines.next().unwrap().split_once(' ').unwrap();
        let (_, kind) = lines.next().unwrap().rsplit_once(' ').unwrap();
        let labels: BTreeSet<_> = lines
            .flat_map(|line| line.split(['{', ',']))
            .filter_map(|pair| pair.split_once('='))
            .filter(|(label, _)| *label != "le")
            .map(|(label, _)| format!("`{label}`"))
            .collect();
        let labels = Vec::from_iter(labels).join(", ");
        rows.insert(
            name,
            [format!("`{name}`"), kind.into(), labels, help.into()],
        );
    }
    table(
        ["Metric", "Type", "Labels", "Description"],
        rows.into_values(),
    )
}

#[test]
fn the_cli_reference_is_current() {
    check("cli", "CLI reference", &cli::page());
}

#[test]
fn the_error_reference_is_current() {
    let rows = ErrorKind::ALL.iter().map(|kind| {
        let name = format!("`{}`", kind.name());
        [kind.status().to_string(), name, kind.description().into()]
    });
    let kinds = table(["Status", "Kind", "Cause and remedy"], rows);
    check("errors", "Error reference", &format!("{ERRORS}{kinds}"));
}

#[test]
fn the_http_and_metrics_references_are_current() {
    let cluster = Cluster::reserve_addresses(4);
    // Enable every feature that adds a metric or a read mode.
    let _node = cluster.launch_node(
        1,
        "--listen https://@1 --initial-cluster 1=@1 --etcd-listen http://@2 --lease-reads \
         --quota-bytes 1GB --memory-bytes 4GB --backup-dir backups",
    );
    cluster.expect_change("range add zoo z.. --endpoint @2", "status: 0");
    cluster.expect_cli("put zebra 1 --endpoint @2", "status: 0");
    cluster.expect_curl(r#"-d {"key":"YQ=="} @2/v3/kv/put"#, "revision");
    cluster.expect_curl(
        "-o openapi.json --no-include -f @2/v1/openapi.json",
        "status: 0",
    );
    cluster.expect_curl("-o metrics --no-include -f @2/metrics", "status: 0");
    let read = |name| std::fs::read_to_string(cluster.directory().join(name)).unwrap();
    let document = serde_json::from_str(&read("openapi.json")).unwrap();
    check("http-api", "HTTP API reference", &http::page(&document));
    let families = metrics(&read("metrics"));
    check(
        "metrics",
        "Metrics reference",
        &format!("{METRICS}{families}"),
    );
}
