//! Permissions for a lease that a split has shared between `main` and a range.

use super::lagging::{GROUPS, LAGGING_NODE, change_access, log_in, sharded, sharded_with};
use super::{ANONYMOUS, ROOT, send_ok};
use crate::common::{Client, Cluster, wait_for, wait_until};
use raftwerk_net::client::Response;
use serde_json::json;
use std::assert_matches;
use std::ops::Range;

/// Grants these leases, each with two of Bob's keys, and migrates the second key to the new range
/// `o`. Each lease is then shared by `main` and that range, which node 2 leads. Finally enables
/// authentication.
async fn share_leases_with_range(cluster: &Cluster, leases: Range<i64>) {
    let main = &GROUPS[0];
    for lease in leases {
        main.grant_lease(cluster, lease).await;
        for key in ["m/own-", "m/own/"] {
            let path = format!("/v1/kv/{key}{lease}?lease={lease}");
            main.send_as_root(cluster, "PUT", &path, "").await;
        }
    }
    let split = r#"POST /v1/ranges {"do":"add","name":"o","from":"m/own/","to":"m/p"}"#;
    send_ok(cluster, 1, ANONYMOUS, split).await;
    let range = range_client(cluster, 1, ANONYMOUS);
    wait_until(
        || range.post("/v1/cluster/transfer", r#"{"to":2}"#),
        |reply| reply.status == 200,
    )
    .await;
    change_access(cluster, json!({"do": "enable"})).await;
}

/// A client of `node` whose requests select the range `o`.
fn range_client(cluster: &Cluster, node: u64, user: &str) -> Client {
    let headers = [("authorization", user), ("raftwerk-range", "o")];
    cluster.client(node).with_headers(&headers)
}

/// Whether the response is final. A 503 is retried.
fn is_decided(response: &Response) -> bool {
    response.status != 503
}

/// A revocation checks the user's permission for the lease's keys in every group. If a forbidden
/// key is attached during that search, the revocation fails and deletes nothing.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_key_that_is_attached_during_a_revocation_keeps_the_whole_lease() {
    let cluster = &sharded().await;
    let main = &GROUPS[0];
    share_leases_with_range(cluster, 8..10).await;
    let bob = main.client(cluster, 1, &log_in(cluster, "bob").await);

    let revoked = wait_until(|| bob.delete("/v1/leases/9"), is_decided).await;
    assert_eq!(revoked.status, 204, "{revoked:?}");
    let left = send_ok(cluster, 1, ROOT, "GET /v1/kv?prefix=m/own").await;
    // Lease 9 took its two keys with it, and the two keys of lease 8 remain.
    assert_eq!(left["items"].as_array().unwrap().len(), 2, "{left}");

    // A revocation searches for the lease's keys first in `main`, and then in the range. Isolate
    // the range's leader, node 2, so that the search stalls in the range. Meanwhile, root attaches
    // a key that Bob may not write. That key is in `main`, which the search has already passed.
    for to in [1, 3] {
        let cut = json!({"fault": "cut", "from": 2, "to": to});
        send_ok(cluster, 2, ROOT, &format!("POST /v1/chaos {cut}")).await;
    }
    let attach = async {
        wait_for("the search has reached the range", async || {
            let open = |node| cluster.range_metric(node, "o", "open_requests");
            open(1).await.unwrap_or(0) + open(2).await.unwrap_or(0) > 0
        })
        .await;
        main.send_as_root(cluster, "PUT", "/v1/kv/m/late?lease=8", "")
            .await;
        send_ok(cluster, 2, ROOT, r#"POST /v1/chaos {"fault":"heal"}"#).await;
    };
    let revoke = wait_until(|| bob.delete("/v1/leases/8"), is_decided);
    let (revoked, ()) = tokio::join!(revoke, attach);
    assert_eq!(revoked.status, 403, "{revoked:?}");
    for key in ["m/late", "m/own-8", "m/own/8"] {
        let root = [("authorization", ROOT)];
        let path = format!("/v1/kv/{key}");
        let root = cluster.client(1).with_headers(&root);
        assert_eq!(wait_until(|| root.get(&path), is_decided).await.status, 200);
    }
    main.send_as_root(cluster, "POST", "/v1/leases/8", "").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn of_two_conflicting_changes_in_different_groups_one_fails() {
    let cluster = &sharded().await;
    let main = &GROUPS[0];
    share_leases_with_range(cluster, 10..22).await;
    // Only Bob may write `m/bob`, which is in `main`, and only Eve may write `m/oz`, which is in
    // the range. Whoever attaches that key to a lease first locks the other user out of the lease.
    for (user, role, key) in [("bob", "low", "m/bob"), ("eve", "high", "m/oz")] {
        change_access(cluster, json!({"do": "add_role", "role": role})).await;
        let permit = json!({"do": "permit", "role": role, "right": "readwrite", "key": key});
        change_access(cluster, permit).await;
        if user == "eve" {
            let add = json!({"do": "add_user", "user": user, "password": "pw"});
            change_access(cluster, add).await;
            change_access(cluster, json!({"do": "grant", "user": user, "role": "own"})).await;
        }
        change_access(cluster, json!({"do": "grant", "user": user, "role": role})).await;
    }
    let bob = main.client(cluster, 1, &log_in(cluster, "bob").await);
    let eve = range_client(cluster, 2, &log_in(cluster, "eve").await);
    for lease in 10..22 {
        // Bob attaches his key or revokes the lease in `main`, while Eve attaches hers in the
        // range. Either change forbids the other, so exactly one gets a 2xx status.
        let by_bob = || async {
            match lease % 2 {
                0 => bob.put(&format!("/v1/kv/m/bob?lease={lease}"), b"").await,
                _ => bob.delete(&format!("/v1/leases/{lease}")).await,
            }
        };
        let path = format!("/v1/kv/m/oz?lease={lease}");
        let responses: [Response; 2] = tokio::join!(
            wait_until(by_bob, is_decided),
            wait_until(|| eve.put(&path, b""), is_decided)
        )
        .into();
        let mut classes = responses
            .each_ref()
            .map(|reply| reply.status.as_u16() / 100);
        classes.sort_unstable();
        assert_eq!(classes, [2, 4], "lease {lease}: {responses:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lagging_replica_does_not_approve_a_renewal() {
    let cluster = &sharded_with(|options| {
        options.election_ms_min = Some(1_500);
        options.election_ms_max = Some(3_000);
    })
    .await;
    share_leases_with_range(cluster, 8..9).await;
    let main = &GROUPS[0];
    let bob = main.client(cluster, LAGGING_NODE, &log_in(cluster, "bob").await);
    let renew = || bob.post("/v1/leases/8", "");
    assert_eq!(wait_until(renew, is_decided).await.status, 200);

    // Cut Bob's node (3) off from the range's leader (2). It then misses that root attaches a key
    // which Bob may not write.
    let cut = r#"POST /v1/chaos {"fault":"cut","from":2,"to":3}"#;
    send_ok(cluster, 2, ROOT, cut).await;
    let root = range_client(cluster, 2, ROOT);
    let attached = wait_until(|| root.put("/v1/kv/m/oz?lease=8", b""), is_decided).await;
    assert_eq!(attached.status, 200, "{attached:?}");
    wait_for(
        "the node has lost contact with the range's leader",
        async || {
            // `reports` holds only recent reports from range leaders.
            let ranges = send_ok(cluster, LAGGING_NODE, ROOT, "GET /v1/ranges").await;
            ranges["reports"].as_array().unwrap().is_empty()
        },
    )
    .await;
    let response = renew().await;
    assert_matches!(response.status.as_u16(), 403 | 503, "{response:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn users_with_different_permissions_attach_keys_concurrently() {
    let cluster = &sharded().await;
    share_leases_with_range(cluster, 8..9).await;
    let bob = log_in(cluster, "bob").await;
    let root = log_in(cluster, "root").await;
    let writers = (0..8).zip([&bob, &bob, &bob, &root].repeat(2));
    let writers = writers.map(async |(index, user)| {
        let client = range_client(cluster, index % 3 + 1, user);
        let path = format!("/v1/kv/m/own/w{index}?lease=8");
        for _ in 0..20 {
            let response = client.put(&path, "").await;
            assert_eq!(response.status, 200, "{response:?}");
        }
    });
    futures_util::future::join_all(writers).await;
}
