//! Range changes are validated and sized before their notice is printed.

use super::non_replica_node;
use crate::common::{Cluster, problem};
use serde_json::{Value, json};

#[tokio::test(flavor = "multi_thread")]
async fn a_rejected_change_prints_no_notice() {
    let cluster = Cluster::start(1, &["--quota-bytes=100000"]);
    let run = |line: &str| cluster.run(1, line).unwrap();
    let put = |key, bytes| run(&format!("put {key} {}", "x".repeat(bytes)));
    for line in [
        "range add low m..t",
        "range add top t..",
        "range add app c..d",
        "put a 1 --range app",
    ] {
        run(line);
    }
    // Any two of these values together exceed the quota of one group.
    for key in ["a", "m", "t"] {
        put(key, 55_000);
    }
    // Each case is a range change and a part of its error. `low` has only one key, so it has no
    // midpoint to split at. `app` holds the key `a`, which is outside its bounds.
    for (change, expected) in [
        ("add inner n..o", "overlaps"),
        ("remove main", "cannot be removed"),
        ("split low", "midpoint"),
        ("remove app", "outside its bounds"),
        ("merge top low", "--quota-bytes"),
        ("remove top", "--quota-bytes"),
    ] {
        for flag in ["", " --dry-run"] {
            let error = cluster
                .run(1, &format!("range {change}{flag}"))
                .unwrap_err();
            assert!(
                error.contains(expected) && error.lines().count() == 1,
                "{error}"
            );
        }
    }
    let direct = cluster
        .client(1)
        .post("/v1/ranges", r#"{"do":"remove","name":"top"}"#);
    assert!(problem(&direct.await).detail.contains("--quota-bytes"));
    // With a smaller value in `top`, the merged range fits the quota and only causes a warning.
    put("t", 30_000);
    assert!(run("range merge top low --dry-run").contains("Warning: low will hold"));
    run("range merge top low");
    run("put n 1");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_without_a_replica_plans_and_compacts() {
    let (cluster, view) = Cluster::sharded().await;
    let run = |line: &str| cluster.run(non_replica_node(&view, "low"), line);
    for key in ["b", "c", "d", "e"] {
        run(&format!("put {key} 1234")).unwrap();
    }
    // Each key takes 5 bytes with its value. A split at the midpoint moves `d` and `e`.
    let text = run("range split low --dry-run").unwrap();
    assert!(
        text.contains("d..f") && text.contains("2 keys, 10 B"),
        "{text}"
    );
    let json = |line| serde_json::from_str::<Value>(&run(line).unwrap()).unwrap();
    let planned = json("range split low e --dry-run --json");
    assert_eq!(
        planned["plan"]["size"],
        json!({"keys": 1, "bytes": 5, "target_bytes": 5})
    );
    assert!(!run("range list").unwrap().contains("low-2"));

    let read_past = format!("get b --revision {}", json("get b --json")["revision"]);
    run(&read_past).unwrap();
    run("compact --range low").unwrap();
    assert!(run(&read_past).unwrap_err().contains("compacted"));
}
