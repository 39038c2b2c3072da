//! Concurrent changes of users and roles, and applying a file of them.

use super::{ADA, ANONYMOUS, ROOT, enable_auth, send_as, send_ok, three_nodes};
use crate::common::problem;
use futures_util::future::join_all;
use serde_json::{Value, json};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_changes_all_succeed_or_fail_alone() {
    let (cluster, nodes) = three_nodes().await;
    // The second half repeats the first.
    let requests = (0..240).map(|n| {
        format!(
            "POST /v1/access {}",
            json!({"do": "add_role", "role": format!("r{}", n % 120)})
        )
    });
    let requests = Vec::from_iter(requests);
    let sent = requests
        .iter()
        .enumerate()
        .map(|(n, request)| send_as(&cluster, nodes[n / 7 % 3], ANONYMOUS, request));
    let responses = join_all(sent).await;
    for (first, second) in responses.iter().zip(&responses[120..]) {
        let mut statuses = [first.status.as_u16(), second.status.as_u16()];
        statuses.sort_unstable();
        assert_eq!(statuses, [204, 409]);
    }
    let list = send_ok(&cluster, nodes[1], ANONYMOUS, "GET /v1/access").await;
    assert_eq!(list["roles"].as_object().unwrap().len(), 120);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn file_is_applied_whole_or_not_at_all() {
    let (cluster, [leader, follower, _]) = three_nodes().await;
    enable_auth(&cluster, leader).await;
    // A permission on a binary key, which only the etcd API can grant.
    let grant = r#"POST /v3/auth/role/grant {"name":"a","perm":{"key":"/w=="}}"#;
    let token = send_ok(
        &cluster,
        leader,
        ANONYMOUS,
        r#"POST /v1/tokens {"user":"root","password":"pw"}"#,
    )
    .await;
    send_ok(&cluster, leader, token["token"].as_str().unwrap(), grant).await;
    let list = async || send_ok(&cluster, follower, ROOT, "GET /v1/access").await;
    let apply = |query: &str, file: &Value| format!("POST /v1/access/apply?{query} {file}");
    let original = list().await;
    let unchanged = send_ok(&cluster, follower, ROOT, &apply("prune", &original)).await;
    assert_eq!(unchanged, json!({"differences": [], "ignored": []}));

    let file = json!({
        "enabled": false,
        "users": {"ada": ["b"]},
        "roles": {"b": [{"right": "read", "key": "b/", "prefix": true}]},
        "byte_limits": {"b/": 9},
    });
    let preview = send_ok(&cluster, follower, ROOT, &apply("prune&dry_run", &file)).await;
    let removal = json!({"action": "remove", "kind": "grant", "user": "ada", "role": "a"});
    assert!(
        preview["differences"]
            .as_array()
            .unwrap()
            .contains(&removal),
        "{preview}"
    );
    assert_eq!(preview["ignored"].as_array().unwrap().len(), 1);
    for (bad, expected) in [
        ("{}", "missing field `users`"),
        (
            r#"{"users":{},"roles":{},"byte_limit":{}}"#,
            "unknown field",
        ),
        (r#"{"users":{},"roles":{"b":[],"b":[]}}"#, "listed twice"),
        (
            r#"{"users":{"bob":["typo"]},"roles":{"b":[]}}"#,
            "no such role",
        ),
        (
            r#"{"users":{},"roles":{"b":[{"right":"read","key":"z","end":"a"}]}}"#,
            "covers no key",
        ),
    ] {
        let request = format!("POST /v1/access/apply?prune {bad}");
        let rejection = problem(&send_as(&cluster, follower, ROOT, &request).await);
        assert!(
            rejection.status == 400 && rejection.detail.contains(expected),
            "{rejection:?}"
        );
    }
    assert_eq!(list().await, original);

    send_ok(&cluster, follower, ROOT, &apply("", &file)).await;
    assert_eq!(list().await["users"]["ada"], json!(["a", "b"]));
    send_ok(&cluster, follower, ROOT, &apply("prune", &file)).await;
    let expected = json!({
        "enabled": true,
        "users": {"ada": ["b"], "root": ["root"]},
        "roles": {"b": [{"right": "read", "key": "b/", "end": "b0"}]},
        "byte_limits": {"b/": 9},
    });
    assert_eq!(list().await, expected);

    // Ada has kept her password. As an administrator, she cannot apply a file that demotes her.
    send_ok(
        &cluster,
        leader,
        ROOT,
        r#"POST /v1/access {"do":"grant","user":"ada","role":"root"}"#,
    )
    .await;
    let lockout = problem(&send_as(&cluster, follower, ADA, &apply("prune", &file)).await);
    assert!(lockout.detail.contains("root role from you"), "{lockout:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn file_may_be_as_large_as_the_settings() {
    let (cluster, [_, follower, _]) = three_nodes().await;
    // Each of these bytes takes two in the settings, and six in the file.
    for (count, status) in [(80, 413), (70, 200)] {
        let permission = json!([{"right": "read", "key": "\u{1}".repeat(10_000)}]);
        let roles = Value::from_iter((0..count).map(|n| (format!("r{n}"), permission.clone())));
        let request = format!(
            "POST /v1/access/apply {}",
            json!({"users": {}, "roles": roles})
        );
        assert_eq!(
            send_as(&cluster, follower, ANONYMOUS, &request)
                .await
                .status,
            status
        );
    }
}
