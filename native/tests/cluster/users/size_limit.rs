//! The size limit of the settings, which hold all users and roles.

use super::{ANONYMOUS, send_as, send_ok, three_nodes};
use serde_json::json;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn both_apis_explain_the_limit_and_a_deletion_makes_space() {
    let (cluster, [_, follower, _]) = three_nodes().await;
    let access = |change| format!("POST /v1/access {change}");
    // Each byte of a permission's key and end takes four bytes, so this one takes 128,000.
    let permit = |number: u32| {
        let key = format!("{}{number}", "x".repeat(16_000));
        access(json!({"do": "permit", "role": "r", "right": "read", "key": key, "prefix": true}))
    };
    let add_role = access(json!({"do": "add_role", "role": "r"}));
    send_ok(&cluster, follower, ANONYMOUS, &add_role).await;
    for number in 0..11 {
        send_ok(&cluster, follower, ANONYMOUS, &permit(number)).await;
    }
    let before = send_ok(&cluster, follower, ANONYMOUS, "GET /v1/access").await;

    let key = "eHh4".repeat(10_000);
    let grant = json!({"name": "r", "perm": {"key": key}});
    let etcd_grant = format!("POST /v3/auth/role/grant {grant}");
    for (request, status) in [(&permit(12), 413), (&etcd_grant, 400)] {
        let response = send_as(&cluster, follower, ANONYMOUS, request).await;
        let body = String::from_utf8_lossy(&response.body);
        assert_eq!(response.status, status, "{body}");
        assert!(
            body.contains("roles and other cluster settings would exceed"),
            "{body}"
        );
    }
    let after = send_ok(&cluster, follower, ANONYMOUS, "GET /v1/access").await;
    assert_eq!(after, before);

    let delete_role = access(json!({"do": "delete_role", "role": "r"}));
    for request in ["PUT /v1/kv/k v", &delete_role, &add_role, &etcd_grant] {
        send_ok(&cluster, follower, ANONYMOUS, request).await;
    }
}
