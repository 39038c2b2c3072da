//! Permissions for a lease that a split has shared between `main` and a range.

use super::lagging::{GROUPS, change, log_in, sharded};
use super::{ROOT, done};
use crate::common::{wait_for, wait_until};
use serde_json::json;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_revocation_spares_a_key_that_is_attached_after_its_group_was_checked() {
    let (cluster, main) = (&sharded().await, &GROUPS[0]);
    for lease in [8, 9] {
        main.grant(cluster, lease).await;
        for key in ["m/own-", "m/own/"] {
            let path = format!("/v1/kv/{key}{lease}?lease={lease}");
            main.run(cluster, "PUT", &path, "").await;
        }
    }
    let split = r#"POST /v1/ranges {"do":"add","name":"o","from":"m/own/","to":"m/own0"}"#;
    done(cluster, 1, "", split).await;
    let range = cluster.client(1).with_headers(&[("raftwerk-range", "o")]);
    wait_until(
        || range.post("/v1/cluster/transfer", r#"{"to":2}"#),
        |it| it.status == 200,
    )
    .await;
    change(cluster, json!({"do": "enable"})).await;
    let bob = main.client(cluster, 1, &log_in(cluster, "bob").await);

    let revoked = wait_until(|| bob.delete("/v1/leases/9"), |it| it.status != 503).await;
    assert_eq!(revoked.status, 204, "{revoked:?}");
    let left = done(cluster, 1, ROOT, "GET /v1/kv?prefix=m/own").await;
    assert_eq!(left["items"].as_array().unwrap().len(), 2, "{left}");

    // The range's leader cannot confirm a read, so the search stalls after it has checked `main`.
    for to in [1, 3] {
        let cut = json!({"fault": "cut", "from": 2, "to": to});
        done(cluster, 2, ROOT, &format!("POST /v1/chaos {cut}")).await;
    }
    let attach = async {
        wait_for("the search has reached the range", async || {
            let open = |node| cluster.range_metric(node, "o", "open_requests");
            open(1).await.unwrap_or(0) + open(2).await.unwrap_or(0) > 0
        })
        .await;
        main.run(cluster, "PUT", "/v1/kv/m/late?lease=8", "").await;
        done(cluster, 2, ROOT, r#"POST /v1/chaos {"fault":"heal"}"#).await;
    };
    let revoke = wait_until(|| bob.delete("/v1/leases/8"), |it| it.status != 503);
    let (revoked, ()) = tokio::join!(revoke, attach);
    // It is denied outright if it had to start again.
    assert!(matches!(revoked.status.as_u16(), 403 | 504), "{revoked:?}");
    main.run(cluster, "GET", "/v1/kv/m/late", "").await;
}
