//! The audit log records each request once, on the node that its client contacted.

use crate::common::{Client, Cluster, wait_until};
use base64::prelude::{BASE64_STANDARD, Engine};
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::ranges::RangesView;
use serde_json::{Value, json};

/// Every value and password in these tests.
const SECRET: &str = "s3cr3t";

/// A node's audit lines, without the time and the client's port.
fn lines(cluster: &Cluster, node: u64) -> Vec<String> {
    let log = cluster.log(node);
    assert!(!log.contains(SECRET), "{log}");
    let entry = |line: &str| {
        let (client, rest) = line.split_once("audit: ")?.1.split_once(" at 127.")?;
        Some(format!("{client}: {}", rest.split_once(": ")?.1))
    };
    log.lines().filter_map(entry).collect()
}

/// Waits until a node has logged exactly these lines. A final `N` stands for a revision.
async fn expect_lines(cluster: &Cluster, node: u64, expected: &[&str]) {
    let matches = |(line, expected): (&String, &&str)| match expected.strip_suffix('N') {
        Some(start) => line
            .strip_prefix(start)
            .is_some_and(|rest| rest.parse::<u64>().is_ok()),
        None => line == expected,
    };
    let accept = |lines: &Vec<String>| {
        lines.len() == expected.len() && lines.iter().zip(expected).all(matches)
    };
    wait_until(|| async { lines(cluster, node) }, accept).await;
}

fn client_of(cluster: &Cluster, user: &str, password: &str) -> Client {
    let login = BASE64_STANDARD.encode(format!("{user}:{password}"));
    let header = [("authorization", format!("Basic {login}"))];
    cluster.client(1).with_headers(&header)
}

async fn post(client: &Client, path: &str, body: Value) -> u16 {
    client.post(path, &body.to_string()).await.status.as_u16()
}

fn base64(text: &str) -> String {
    BASE64_STANDARD.encode(text)
}

#[tokio::test(flavor = "multi_thread")]
async fn administration_and_logins_are_logged_by_default() {
    let cluster = Cluster::start(1, &[]);
    cluster.leader().await;
    let root = client_of(&cluster, "root", SECRET);
    let ada = client_of(&cluster, "ada", SECRET);
    #[rustfmt::skip]
    let requests = [
        (&root, "/v1/access", json!({"do": "add_user", "user": "root", "password": SECRET}), 204),
        (&root, "/v3/auth/user/grant", json!({"user": "root", "role": "root"}), 200),
        (&root, "/v1/access", json!({"do": "enable"}), 204),
        (&root, "/v3/auth/user/add", json!({"name": "ada", "password": SECRET}), 200),
        (&root, "/v1/access", json!({"do": "add_role", "role": "a\nb"}), 204),
        (&root, "/v1/access", json!({"do": "delete_user", "user": "bob"}), 409),
        (&ada, "/v1/access", json!({"do": "disable"}), 403),
        (&ada, "/v3/auth/user/grant", json!({"user": "ada", "role": "root"}), 403),
        (&root, "/v3/kv/put", json!({"key": base64("a"), "value": base64(SECRET)}), 200),
        (&root, "/v3/kv/compaction", json!({"revision": 2}), 200),
        (&root, "/v1/cluster/members", json!({"do": "add", "id": 2, "url": "http://127.0.0.1:1"}), 200),
        (&root, "/v3/cluster/member/remove", json!({"ID": 2}), 200),
        (&ada, "/v3/auth/authenticate", json!({"name": "ada", "password": "wrong"}), 400),
        (&ada, "/v1/tokens", json!({"user": "ada", "password": "again"}), 401),
        (&ada, "/v1/tokens", json!({"user": SECRET, "password": ""}), 401),
    ];
    for (client, path, body, status) in requests {
        assert_eq!(post(client, path, body).await, status, "{path}");
    }
    assert_eq!(root.get("/v1/backup").await.status, 200);
    assert_eq!(root.post("/v1/compact", "").await.status, 200);
    assert_eq!(root.post("/v1/restore?do=begin&id=1", "").await.status, 409);
    let expected = [
        r#"anonymous: add user "root": ok"#,
        r#"anonymous: grant role "root" to user "root": ok"#,
        "anonymous: enable authentication: ok",
        r#"user "root": log in: ok"#,
        r#"user "root": add user "ada": ok"#,
        r#"user "root": add role "a\nb": ok"#,
        r#"user "root": delete user "bob": rejected (409 Conflict)"#,
        r#"user "ada": log in: ok"#,
        r#"user "ada": change users or roles: rejected (403 Forbidden)"#,
        r#"user "ada": grant role "root" to user "ada": rejected (PermissionDenied)"#,
        r#"user "root": compact up to revision 2: ok"#,
        r#"user "root": add member 2 at "http://127.0.0.1:1": ok"#,
        r#"user "root": remove member 2: ok"#,
        r#"user "ada": log in: failed"#,
        "an unknown user: log in: failed; earlier attempts not logged: 1",
        r#"user "root": download a backup: ok"#,
        r#"user "root": compact: ok"#,
        r#"user "root": begin a restore: rejected (409 Conflict)"#,
    ];
    expect_lines(&cluster, 1, &expected).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn password_in_a_name_or_url_is_not_logged() {
    let cluster = Cluster::start(1, &[]);
    cluster.leader().await;
    let client = cluster.client(1);
    let login = format!("ada:{SECRET}");
    let url = format!("http://{login}@127.0.0.1:1");
    #[rustfmt::skip]
    let requests = [
        ("/v1/access", json!({"do": "add_user", "user": login}), 204),
        ("/v3/auth/user/changepw", json!({"name": format!("bob:{SECRET}"), "password": "x"}), 400),
        ("/v1/cluster/members", json!({"do": "add", "id": 2, "url": url}), 400),
        ("/v3/cluster/member/add", json!({"peerURLs": [url]}), 400),
        // A certificate's name may have a colon.
        ("/v3/auth/user/add", json!({"name": "system:a", "options": {"no_password": true}}), 200),
        ("/v1/access", json!({"do": "grant", "user": "system:a", "role": "root"}), 204),
    ];
    for (path, body, status) in requests {
        assert_eq!(post(&client, path, body).await, status, "{path}");
    }
    let expected = [
        r#"anonymous: add user "ada:...": ok"#,
        r#"anonymous: set the password of user "bob:...": rejected (FailedPrecondition)"#,
        r#"anonymous: add member 2 at "http://***@127.0.0.1:1": rejected (400 Bad Request)"#,
        r#"anonymous: add a member at "http://***@127.0.0.1:1": rejected (InvalidArgument)"#,
        r#"anonymous: add user "system:...": ok"#,
        r#"anonymous: grant role "root" to user "system:a": ok"#,
    ];
    expect_lines(&cluster, 1, &expected).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn cluster_changes_are_logged_at_any_level() {
    let cluster = Cluster::start(1, &["--log-level=error", "--enable-chaos"]);
    cluster.leader().await;
    let client = cluster.client(1);
    let add = json!({"do": "add", "name": "shop", "from": "s", "to": "t"});
    #[rustfmt::skip]
    let requests = [
        ("/v1/ranges/plan", add.clone(), 200),
        ("/v1/ranges", add, 200),
        ("/v1/cluster/transfer", json!({"to": 1}), 200),
        ("/v3/maintenance/transfer-leadership", json!({"targetID": 1}), 200),
        ("/v3/maintenance/alarm", json!({"action": "GET"}), 200),
        ("/v3/maintenance/alarm", json!({"action": "ACTIVATE", "memberID": 1, "alarm": "NOSPACE"}), 200),
        ("/v1/chaos", json!({"fault": "heal"}), 204),
    ];
    for (path, body, status) in requests {
        assert_eq!(post(&client, path, body).await, status, "{path}");
    }
    assert_eq!(client.delete("/v1/alarms").await.status, 200);
    assert_eq!(client.get("/v1/past").await.status, 200);
    let expected = [
        r#"anonymous: add range "shop" for the keys "s".."t": ok"#,
        "anonymous: transfer the leadership to node 1: ok",
        "anonymous: transfer the leadership to node 1: ok",
        r#"anonymous: raise the alarm "NOSPACE": ok"#,
        r#"anonymous: inject the fault "Heal": ok"#,
        r#"anonymous: disarm the alarm "NOSPACE": ok"#,
        "anonymous: download a recording: ok",
    ];
    expect_lines(&cluster, 1, &expected).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn json_line_has_fields() {
    let cluster = Cluster::start(1, &["--log-format=json", "--audit-prefixes=shop/"]);
    cluster.leader().await;
    assert_eq!(
        cluster.client(1).put("/v1/kv/shop/a", SECRET).await.status,
        200
    );
    let log = wait_until(|| async { cluster.log(1) }, |log| log.contains("audit: ")).await;
    let line = log.lines().find(|line| line.contains("audit: ")).unwrap();
    let line: Value = serde_json::from_str(line).unwrap();
    let fields = ["key", "revision", "result"].map(|name| line[name].clone());
    assert_eq!(fields, [json!("shop/a"), json!(2), json!("ok")], "{line}");
}

#[tokio::test(flavor = "multi_thread")]
async fn restore_that_merges_keys_is_logged_by_default() {
    let cluster = Cluster::start(1, &[]);
    cluster.leader().await;
    cluster.put_with_retry(1, "a", SECRET).await;
    let file = cluster.directory().join("a.backup");
    let file = file.display();
    cluster.run(1, &format!("backup {file}")).unwrap();
    let restore = format!("restore {file} --below copy/");
    cluster.run(1, &restore).unwrap();
    let expected = [
        "anonymous: download a backup: ok",
        r#"anonymous: download a backup in range "main": ok"#,
        "anonymous: begin a restore that merges keys: ok",
    ];
    expect_lines(&cluster, 1, &expected).await;
}

/// The contacted node has no replica of the range, so other nodes execute every write.
#[tokio::test(flavor = "multi_thread")]
async fn writes_are_logged_only_by_the_contacted_node() {
    let cluster = Cluster::start(4, &["--audit-prefixes=shop/", "--autopilot-stable-ms=500"]);
    cluster.leader().await;
    cluster.run(1, "range add shop s..t").unwrap();
    let view: RangesView = cluster.client(1).try_json("/v1/ranges").await.unwrap();
    let range = view.map.named("shop").unwrap();
    let has_no_replica = |node: &u64| range.replica_on(NodeId(*node)).is_none();
    let node = (1..=4).find(has_no_replica).unwrap();
    let other = node % 4 + 1;
    for node in [node, other] {
        cluster.put_with_retry(node, "sandbox", SECRET).await;
    }

    let client = cluster.client(node);
    assert_eq!(client.put("/v1/kv/shop/a", SECRET).await.status, 200);
    let relayed = client.delete(&format!("/v1/kv/shop/a?node={other}")).await;
    assert_eq!(relayed.status, 200);
    let put = |key| json!({"do": "put", "key": key, "value": SECRET});
    let if_exists = json!({"if": [{"key": "shop/a", "version": 1}], "then": [put("shop/b")], "else": [put("shop/c")]});
    assert_eq!(post(&client, "/v1/txn", if_exists).await, 200);

    // The previous value makes the response of the delete too large for one chunk.
    let put = |key| json!({"key": base64(key), "value": base64(&SECRET.repeat(20_000))});
    let txn = json!({"success": [{"request_put": put("shop/e")}], "failure": [{"request_put": put("shop/f")}]});
    let delete = json!({"key": base64("shop/"), "range_end": base64("shop0"), "prev_kv": true});
    for (method, body) in [
        ("kv/put", put("sandbox")),
        ("kv/put", put("shop/d")),
        ("kv/txn", txn),
        ("lock/lock", json!({"name": base64("shop/job")})),
        ("kv/deleterange", delete),
    ] {
        let path = format!("/ranges/shop/v3/{method}");
        assert_eq!(post(&client, &path, body).await, 200, "{path}");
    }
    assert_eq!(client.get("/v1/backup?prefix=shop/").await.status, 200);
    let expected = [
        r#"anonymous: put "shop/a" in range "shop": ok at revision N"#,
        r#"anonymous: delete "shop/a" in range "shop": ok at revision N"#,
        r#"anonymous: put "shop/c" in range "shop": ok at revision N"#,
        r#"anonymous: put "shop/d" in range "shop": ok at revision N"#,
        r#"anonymous: put "shop/e" in range "shop": ok at revision N"#,
        r#"anonymous: put a lock key below "shop/job/" in range "shop": ok at revision N"#,
        r#"anonymous: delete the prefix "shop/" in range "shop": ok at revision N"#,
        "anonymous: download a backup: ok",
    ];
    let added = [r#"anonymous: add range "shop" for the keys "s".."t": ok"#];
    for id in 1..=4 {
        let added = if id == 1 { &added[..] } else { &[] };
        let writes = if id == node { &expected[..] } else { &[] };
        expect_lines(&cluster, id, &[added, writes].concat()).await;
    }
}
