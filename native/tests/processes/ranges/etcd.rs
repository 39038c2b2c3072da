//! Any node serves a range through the etcd API as a complete store, with permissions enforced.

use crate::common::Cluster;
use crate::locks::client::Contender;
use crate::ranges::{NodeCount, non_replica_node};
use axum::http::Method;
use serde_json::{Value, json};
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

#[tokio::test]
async fn path_or_header_selects_range_at_non_replica_node() {
    let (cluster, view) = Cluster::sharded().await;
    let node = non_replica_node(&view, "low");
    let post = async |path: &str, headers: &[(&'static str, String)], body: Value| -> Value {
        let response = cluster
            .client(node)
            .with_headers(headers)
            .post(path, &body.to_string())
            .await;
        serde_json::from_slice(&response.body).unwrap()
    };
    // In base64, the keys are `b` and `c` and the value is `v`. Adding the range `low` left it at
    // revision 3, so its first write creates revision 4.
    let put_b = json!({"key": "Yg==", "value": "dg=="});
    let put_c = json!({"key": "Yw==", "value": "dg=="});
    let low = ("raftwerk-range", "low".to_string());
    assert_eq!(
        post("/ranges/low/v3/kv/put", &[], put_b.clone()).await["header"]["revision"],
        "4"
    );
    assert_eq!(
        post("/v3/kv/put", std::slice::from_ref(&low), put_c.clone()).await["header"]["revision"],
        "5"
    );
    assert_eq!(cluster.run(1, "get b").unwrap(), "v");
    let future = post(
        "/ranges/low/v3/kv/range",
        &[],
        json!({"key": "Yg==", "revision": 9}),
    )
    .await;
    assert_eq!(
        future["message"],
        "etcdserver: mvcc: required revision is a future revision"
    );
    assert!(
        post("/v3/kv/put", &[], put_b.clone()).await["message"]
            .to_string()
            .contains("in range low")
    );

    for path in ["/v3/kv/range", "/v3/maintenance/snapshot"] {
        // In etcd, a zero byte as both the key and the range end selects all keys.
        let all = json!({"key": "AA==", "range_end": "AA=="});
        assert!(
            post(path, &[], all)
                .await
                .to_string()
                .contains("in range low")
        );
    }

    let compare = json!({"key": "Yg==", "target": "VALUE", "value": "dg=="});
    let read_txn = json!({"compare": [compare], "success": [{"request_range": {"key": "Yw=="}}]});
    let found = post("/ranges/low/v3/kv/txn", &[], read_txn.clone()).await;
    let range = &found["responses"][0]["response_range"];
    assert_eq!(range["kvs"][0]["mod_revision"], "5", "{found}");

    for (path, body) in [
        ("user/add", json!({"name": "root", "password": "r"})),
        ("user/grant", json!({"user": "root", "role": "root"})),
        ("user/add", json!({"name": "app", "password": "a"})),
        ("role/add", json!({"name": "app"})),
        (
            "role/grant",
            json!({"name": "app", "perm": {"permType": "READWRITE", "key": "Yg=="}}),
        ),
        ("user/grant", json!({"user": "app", "role": "app"})),
        ("enable", json!({})),
    ] {
        assert_eq!(
            post(&format!("/v3/auth/{path}"), &[], body).await["code"],
            Value::Null
        );
    }
    // The user `app` may access only the key `b` (`Yg==`), and not `c` (`Yw==`).
    let login = post(
        "/v3/auth/authenticate",
        &[],
        json!({"name": "app", "password": "a"}),
    )
    .await;
    // The first header selects the range `low`. Without the second one, a request is anonymous.
    let as_app = [
        low,
        (
            "authorization",
            login["token"].as_str().unwrap().to_string(),
        ),
    ];
    assert_eq!(
        post("/v3/kv/put", &as_app, put_b.clone()).await["header"]["revision"],
        "6"
    );
    assert_eq!(
        post("/v3/kv/put", &as_app, put_c).await["message"],
        "etcdserver: permission denied"
    );
    let anonymous = &as_app[..1];
    assert_eq!(
        post("/v3/kv/put", anonymous, put_b).await["message"],
        "etcdserver: user name is empty"
    );
    // The CLI enforces the same permissions. This put creates revision 7 of `low`.
    cluster.run(node, "put b w --user app:a").unwrap();
    cluster.run(node, "put c w --user app:a").unwrap_err();
    cluster
        .run(node, "watch c --from 4 --no-follow --user app:a")
        .unwrap_err();
    assert_eq!(
        cluster
            .run(node, "watch b --from 7 --no-follow --user app:a")
            .unwrap(),
        "low:7\tput\tb\tw\n"
    );

    // Root attaches the key `c` to lease 7, so `app` may no longer use that lease. The node that
    // receives these requests has no replica of `low`, and must still enforce that.
    let login = json!({"name": "root", "password": "r"});
    let token = post("/v3/auth/authenticate", &[], login).await["token"].clone();
    let token = ("authorization", token.as_str().unwrap().to_string());
    let as_root = [as_app[0].clone(), token];
    let granted = post("/v3/lease/grant", &as_root, json!({"ID": 7, "TTL": 600})).await;
    assert_eq!(granted["ID"], "7", "{granted}");
    let put = post("/v3/kv/put", &as_root, json!({"key": "Yw==", "lease": 7})).await;
    assert_eq!(put["header"]["revision"], "8", "{put}");
    // Each of these requests uses lease 7 or reads `c` (`Yw==`), so `app` is denied.
    for (path, body) in [
        ("lease/revoke", json!({"ID": 7})),
        ("kv/put", json!({"key": "Yg==", "lease": 7})),
        ("kv/range", json!({"key": "Yw=="})),
        ("kv/txn", read_txn),
    ] {
        let rejected = post(&format!("/v3/{path}"), &as_app, body).await;
        assert_eq!(
            rejected["message"], "etcdserver: permission denied",
            "{path}"
        );
    }
    for method in [Method::GET, Method::POST, Method::DELETE] {
        for (headers, succeeds) in [(&as_app, false), (&as_root, true)] {
            let response =
                cluster
                    .client(node)
                    .with_headers(headers)
                    .send(method.clone(), "/v1/leases/7", "");
            let status = response.await.status;
            let is_expected = if succeeds {
                status.is_success()
            } else {
                status == 403
            };
            assert!(is_expected, "{method}: {status}");
        }
    }
}

#[tokio::test]
async fn new_range_cancels_only_watches_of_its_keys() {
    let cluster = Cluster::start(1, &[]);
    cluster.leader_of(&[1]).await;
    // Watch `h`, which migrates to the new range, and `a`, which stays.
    let watch = |key: &str| {
        let request = json!({"create_request": {"key": key}}).to_string();
        let mut curl = Command::new("curl")
            .args(["-sN", "--noproxy", "*", "-m", "60", "-d", &request])
            .arg(cluster.url(1) + "/v3/watch")
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut lines = BufReader::new(curl.stdout.take().unwrap()).lines();
        assert!(lines.next().unwrap().unwrap().contains("\"created\":true"));
        (curl, lines)
    };
    let watches = [watch("aA=="), watch("YQ==")];
    cluster.run(1, "range add middle g..k").unwrap();
    cluster.run(1, "put a v").unwrap();
    // The watch on `h` is canceled as compacted, and the watch on `a` delivers the put.
    let expected = [
        ["\"canceled\":true", "compact_revision"],
        ["events", "YQ=="],
    ];
    for ((mut curl, mut lines), parts) in watches.into_iter().zip(expected) {
        let line = lines.next().unwrap().unwrap();
        assert!(parts.iter().all(|part| line.contains(part)), "{line}");
        curl.kill().unwrap();
        curl.wait().unwrap();
    }
    // etcdctl's health check reads the key `health`, which is now in the new range. The check must
    // still pass, although an ordinary read of that key in `main` fails.
    cluster.run(1, "put health good").unwrap();
    for (line, succeeds) in [("endpoint health", true), ("get health", false)] {
        let output = run_etcdctl(&cluster.url(1), line);
        assert_eq!(output.status.success(), succeeds, "{output:?}");
    }
}

#[tokio::test]
async fn cancelled_waiter_leaves_queue_at_non_replica_node() {
    let (cluster, view) = Cluster::sharded().await;
    let contender = Contender(cluster.client(non_replica_node(&view, "low")))
        .with_header("raftwerk-range", "low");
    contender.acquire_with_first_lease().await;
    crate::locks::waiters_give_up(&contender).await;
}

fn run_etcdctl(endpoint: &str, line: &str) -> std::process::Output {
    Command::new("etcdctl")
        .env("NO_PROXY", "*")
        .args(["--endpoints", endpoint])
        .args(line.split(' '))
        .output()
        .unwrap()
}

#[tokio::test]
async fn etcdctl_reaches_a_range_through_its_listener() {
    let (mut cluster, view) = Cluster::sharded().await;
    let node = non_replica_node(&view, "low");
    let port = raftwerk_launcher::Port::for_node();
    let listener_url = format!("http://127.0.0.1:{}", port.number);
    cluster.kill(node);
    let range = format!("--etcd-range={}=low", port.number);
    cluster
        .flags
        .extend([format!("--etcd-listen={listener_url}"), range]);
    cluster.restart(node);
    cluster.wait_until_settled(node, NodeCount(5)).await;
    let etcdctl = |line: &str| {
        let output = run_etcdctl(&listener_url, line);
        assert!(output.status.success(), "{line}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    etcdctl("put b v");
    assert_eq!(cluster.run(1, "get b").unwrap(), "v");
    // Waiting for the second lock uses both streaming APIs: lease keep-alive and watch.
    std::thread::scope(|threads| {
        threads.spawn(|| etcdctl("lock zoo sleep 1"));
        etcdctl("lock zoo sleep 1");
    });
    // The trailing space passes an empty prefix, which matches all keys.
    assert_eq!(etcdctl("get --prefix "), "b\nv\n");
    // A range's listener advertises its own port for every member, so that clients stay in the
    // range. All five members are on one host here, so they get the same URL.
    assert_eq!(etcdctl("member list").matches(&listener_url).count(), 5);
}
