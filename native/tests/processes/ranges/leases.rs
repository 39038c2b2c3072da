//! A lease behaves as one lease, whichever groups migrations and restores move its keys to.

use super::RangeCount;
use crate::common::{Cluster, TIMEOUT, wait_for};
use axum::http::Method;
use raftwerk_wire::ids::NodeId;
use serde_json::{Value, json};
use std::time::Duration;

impl Cluster {
    /// Starts a single node and runs these commands on it.
    pub(super) async fn with_commands(lines: &[&str]) -> Cluster {
        let cluster = Cluster::start(1, &[]);
        cluster.leader_of(&[1]).await;
        cluster.run_all(lines);
        cluster
    }

    pub(super) fn run_all(&self, lines: &[&str]) {
        for line in lines {
            self.run(1, line).expect(line);
        }
    }

    /// Sends a request for `range` to node 1, and returns the JSON response.
    pub(super) async fn json_in(
        &self,
        range: &str,
        method: Method,
        path: &str,
        body: Value,
    ) -> Value {
        let range_header = [("raftwerk-range", range.to_string())];
        let body = body.to_string();
        let response = self
            .client(1)
            .with_headers(&range_header)
            .send(method, path, &body)
            .await;
        serde_json::from_slice(&response.body).expect("it is JSON")
    }

    /// Enables authentication with the users `root` (password `r`) and `app` (password `a`).
    pub(super) async fn add_users(&self) {
        // `app` can access the keys from `a` up to, but excluding, `z`.
        let permission = json!({"permType": "READWRITE", "key": "YQ==", "range_end": "eg=="});
        for (path, body) in [
            ("user/add", json!({"name": "root", "password": "r"})),
            ("user/grant", json!({"user": "root", "role": "root"})),
            ("user/add", json!({"name": "app", "password": "a"})),
            ("role/add", json!({"name": "app"})),
            ("role/grant", json!({"name": "app", "perm": permission})),
            ("user/grant", json!({"user": "app", "role": "app"})),
            ("enable", json!({})),
        ] {
            let path = format!("/v3/auth/{path}");
            let reply = self.json_in("main", Method::POST, &path, body).await;
            assert!(reply["code"].is_null(), "{reply}");
        }
    }

    /// Checks that renewing lease 7 in the range `from` resets the TTL of its copy in `other`.
    pub(super) async fn assert_renewal_reaches(&self, from: &str, other: &str) {
        let send_request =
            async |range, method| self.json_in(range, method, "/v1/leases/7", json!({})).await;
        let is_fresh =
            async || send_request(other, Method::GET).await["seconds"].as_u64() >= Some(3599);
        wait_for("the copy's TTL decreases", async || !is_fresh().await).await;
        wait_for("the copy is renewed", async || {
            assert_eq!(send_request(from, Method::POST).await["seconds"], 3600);
            is_fresh().await
        })
        .await;
    }
}

/// Commands that give lease 7 one key in `main` and one in `high`. Its copy in `low` has no keys
/// and only links the other two.
const SPREAD_LEASE: [&str; 5] = [
    "lease grant 3600 --id 7",
    "put a leased --lease 7",
    "put n leased --lease 7",
    "range add low b..t",
    "range split low m --new high",
];

#[tokio::test(flavor = "multi_thread")]
async fn lease_copies_stay_linked_after_restore() {
    let old = Cluster::with_commands(&SPREAD_LEASE).await;
    let file = old.scratch_file().display().to_string();
    old.run_all(&[&format!("backup {file}")]);
    let new = Cluster::with_commands(&[&format!("restore {file}")]).await;
    new.assert_renewal_reaches("main", "high").await;
    new.run_all(&["range merge high low"]);
    let path = "/v3/lease/revoke";
    let id = json!({"ID": 7});
    let revoked = new.json_in("low", Method::POST, path, id).await;
    assert!(revoked["header"].is_object(), "{revoked}");
    assert_eq!(new.all_keys(1).await.len(), 0);
}

/// A lease with keys in several Raft groups has a copy in each. Restoring only one group leaves a
/// copy whose counterpart is missing.
#[tokio::test(flavor = "multi_thread")]
async fn lease_with_missing_copy_is_not_renewed_but_keeps_keys() {
    let cluster =
        Cluster::with_commands(&["lease grant 3600 --id 7", "put n leased --lease 7"]).await;
    cluster.run_all(&["put a leased --lease 7", "range add high m.."]);
    let file = cluster.scratch_file().display().to_string();
    cluster.run_all(&[&format!("backup {file}")]);

    // In this cluster, `main` has an unrelated lease with the same ID instead of the copy.
    let new = Cluster::with_commands(&["range add high m..", "lease grant 3600 --id 7"]).await;
    new.run_all(&[
        "put b other --lease 7",
        &format!("restore {file} --range high"),
    ]);
    // The cluster now has its own key `b` and the restored key `n`. The two leases with ID 7
    // prevent `high` from being merged into `main`.
    assert_eq!(new.all_keys(1).await.len(), 2);
    assert!(
        new.run(1, "range remove high")
            .unwrap_err()
            .contains("same id, 7;")
    );
    // etcd reports a failed renewal as a response without a TTL.
    let path = "/v3/lease/keepalive";
    let id = json!({"ID": 7});
    let renewal = new.json_in("high", Method::POST, path, id).await;
    assert!(
        renewal["result"].is_object() && renewal["result"]["TTL"].is_null(),
        "{renewal}"
    );
    assert_eq!(new.run(1, "get n").unwrap(), "leased");
    new.run_all(&["lease revoke 7 --range high"]);
    assert_eq!(new.all_keys(1).await.len(), 1);
    assert_eq!(new.run(1, "get b").unwrap(), "other");
}

#[tokio::test(flavor = "multi_thread")]
async fn rejected_renewals_neither_shorten_nor_extend_the_ttl() {
    let old = Cluster::with_commands(&["lease grant 8 --id 7"]).await;
    // Keep the lease alive until it is in the backup, however long that takes.
    let client = old.client(1);
    let renewals = tokio::spawn(async move {
        for _ in 0..TIMEOUT.as_secs() {
            let _ = client.try_post("/v1/leases/7", "").await;
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    });
    let file = old.scratch_file().display().to_string();
    old.run_all(&[
        "put n leased --lease 7",
        "range add high m..",
        &format!("backup {file}"),
    ]);
    renewals.abort();

    // The lease had a copy in `main` and one in `high`. Only `high` is restored, so every renewal
    // is rejected for the missing copy. With four nodes, one has no replica of `high`, which also
    // tests a forwarded renewal.
    let new = Cluster::start(4, &[]);
    new.leader().await;
    new.run_all(&["range add high m.."]);
    let start = std::time::Instant::now();
    new.run_all(&[&format!("restore {file} --range high")]);
    wait_for("the lease expires", async || {
        for node in new.ids() {
            assert_eq!(new.renewal_status(node, "high", 7).await, 404);
        }
        new.client(1).get("/v1/kv/n").await.status == 404
    })
    .await;
    // The lease has lasted for its whole TTL of 8 seconds.
    assert!(start.elapsed().as_secs() >= 8);
}

#[tokio::test(flavor = "multi_thread")]
async fn lease_permissions_cover_keys_of_all_copies() {
    let cluster = Cluster::with_commands(&["lease grant 3600 --id 7"]).await;
    // Attach more than a page of keys that sort before the one key that the user cannot write.
    for batch in 0..9 {
        // The gateway decodes keys from base64, and any text that starts with `bQ` decodes to a key
        // that starts with `m`.
        let put = |key| json!({"request_put": {"key": format!("bQ{batch}{key:05}"), "lease": 7}});
        let puts = json!({"success": Vec::from_iter((0..128).map(put))});
        let reply = cluster
            .json_in("main", Method::POST, "/v3/kv/txn", puts)
            .await;
        assert_eq!(reply["succeeded"], true, "{reply}");
    }
    cluster.run_all(&["put z leased --lease 7", "range add high m.."]);
    cluster.add_users().await;
    for line in ["put a mine --lease 7", "lease revoke 7"] {
        let rejection = cluster.run(1, &format!("{line} --user app:a")).unwrap_err();
        assert!(rejection.contains("permission denied"), "{rejection}");
    }
    cluster.run_all(&["del z --user root:r", "lease revoke 7 --user app:a"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn etcd_put_with_shared_lease_waits_for_migration() {
    let cluster =
        Cluster::with_commands(&["lease grant 3600 --id 7", "put n leased --lease 7"]).await;
    // Use an ordinary user, because root's permissions are not checked in other groups.
    cluster.add_users().await;
    let path = "/v3/auth/authenticate";
    let user = json!({"name": "app", "password": "a"});
    let login = cluster.json_in("main", Method::POST, path, user).await;
    let token = [(
        "authorization",
        login["token"].as_str().unwrap().to_string(),
    )];
    // While the lease's key `n` migrates, keep writing `a` (`YQ==`) with that lease. Each put must
    // check the user's permission for `n`, and must wait for the migration instead of failing.
    for line in ["range add high m..", "range split high n --new top"] {
        let mut change = cluster
            .command(1, &format!("{line} --user root:r"))
            .spawn()
            .unwrap();
        while change.try_wait().unwrap().is_none() {
            let put = r#"{"key":"YQ==","lease":7}"#;
            let response = cluster
                .client(1)
                .with_headers(&token)
                .post("/v3/kv/put", put)
                .await;
            assert_eq!(response.status, 200, "{:?}", response.body);
        }
        assert!(change.wait().unwrap().success());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn lease_survives_loss_of_a_range_without_its_keys() {
    let mut cluster = Cluster::start(5, &[]);
    cluster.leader().await;
    cluster
        .wait_for_ranges(1, |view| {
            view.nodes.iter().all(|node| node.health.is_alive())
        })
        .await;
    cluster.run_all(&SPREAD_LEASE);
    let map = cluster.ranges_view(1).await.map;
    // Kill the two nodes that have a replica of `low` but none of `high`. Only `low` loses quorum.
    let has_replica = |name, node| map.named(name).unwrap().replica_on(node).is_some();
    let (lost, alive): (Vec<u64>, _) = (1..=5)
        .partition(|id| has_replica("low", NodeId(*id)) && !has_replica("high", NodeId(*id)));
    assert_eq!(lost.len(), 2);
    lost.into_iter().for_each(|id| cluster.kill(id));
    for range in ["main", "low", "high"] {
        let range_header = [("raftwerk-range", range.to_string())];
        wait_for("the lease is renewed", async || {
            let renewed = cluster
                .client(alive[0])
                .with_headers(&range_header)
                .try_post("/v1/leases/7", "");
            renewed.await.is_ok_and(|response| response.status == 200)
        })
        .await;
    }
    // The renewal must succeed even for an etcd client that selects `low` and requires a leader.
    let headers = [
        ("raftwerk-range", "low".to_string()),
        ("grpc-metadata-hasleader", "true".to_string()),
    ];
    for node in &alive {
        wait_for("an etcd client renews it", async || {
            let renewed = cluster
                .client(*node)
                .with_headers(&headers)
                .try_post("/v3/lease/keepalive", r#"{"ID":7}"#);
            renewed.await.is_ok_and(|renewal_response| {
                String::from_utf8_lossy(&renewal_response.body).contains(r#""TTL":"3600""#)
            })
        })
        .await;
    }
    cluster.run(alive[0], "lease revoke 7").unwrap();
    wait_for("its key is deleted", async || {
        let found = cluster.client(alive[0]).try_get("/v1/kv/n");
        found.await.is_ok_and(|response| response.status == 404)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn generated_ids_do_not_prevent_a_merge() {
    let cluster = Cluster::start(1, &["--ranges=low=a..n,high=n.."]);
    cluster.wait_for_range_leaders(1, RangeCount(2)).await;
    cluster.run_all(&[
        "lease grant 600 --range low",
        "lease grant 600 --range high",
        "range merge high low",
    ]);
    assert_eq!(
        cluster
            .run(1, "lease list --range low")
            .unwrap()
            .lines()
            .count(),
        2
    );
}

/// Lease 7 is created after the backup, and a split then gives it a copy in `high`. Restoring `low`
/// must keep that lease, so that a renewal in `low` still reaches the other copy.
#[tokio::test(flavor = "multi_thread")]
async fn restoring_one_range_keeps_the_leases_that_it_shares() {
    let cluster = Cluster::with_commands(&["range add low b..t"]).await;
    let file = cluster.scratch_file().display().to_string();
    cluster.run_all(&[
        &format!("backup {file}"),
        "lease grant 3600 --id 7 --range low",
        "put n leased --lease 7 --range low",
        "range split low m --new high",
        &format!("restore {file} --range low"),
    ]);
    cluster.assert_renewal_reaches("low", "high").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn range_removal_moves_keyless_leases_and_revoke_ends_all_copies() {
    let cluster = Cluster::with_commands(&SPREAD_LEASE).await;
    cluster.run_all(&["lease grant 3600 --id 8 --range low", "range remove low"]);
    let leases_of_main = || cluster.run(1, "lease list --range main").unwrap();
    assert_eq!(leases_of_main().lines().count(), 2);
    // This range has none of the lease's keys, but the revocation must still find the lease.
    cluster.run_all(&["range add again b..m", "lease revoke 8 --range again"]);
    assert_eq!(leases_of_main().lines().count(), 1);

    let path = "/v3/lease/revoke";
    let id = json!({"ID": 7});
    let revoked = cluster.json_in("high", Method::POST, path, id).await;
    assert!(revoked["header"].is_object(), "{revoked}");
    assert_eq!(cluster.all_keys(1).await.len(), 0);
}
