//! A password change invalidates logins, but not established watches, lease renewals or lock
//! waiters, except those of `root`.

use super::lagging::{GROUPS, LAGGING_NODE, change_access, log_in, sharded};
use crate::common::grpc::{pb, response, watch_key_request};
use crate::common::{Client, TIMEOUT, wait_until};
use futures_util::StreamExt;
use prost::Message;
use raftwerk_api::etcd::proto::v3lockpb::{LockRequest, LockResponse};
use raftwerk_net::client::Response;
use raftwerk_wire::client::HEADER_LEASE_TOKEN;
use raftwerk_wire::lease::LeaseTime;
use serde_json::{Value, json};
use tokio::time::timeout;

fn lease_token(response: &Response) -> String {
    let token = response.headers[HEADER_LEASE_TOKEN].to_str().unwrap();
    format!("Bearer {token}")
}

/// Grants a lease with a generated ID. Returns the ID and the token.
async fn grant(client: &Client) -> (i64, String) {
    let granted = client.post("/v1/leases", r#"{"seconds":3600}"#).await;
    let lease: LeaseTime = serde_json::from_slice(&granted.body).unwrap();
    (lease.lease, lease_token(&granted))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn running_work_survives_a_password_change() {
    let cluster = &sharded().await;
    change_access(cluster, json!({"do": "enable"})).await;
    for group in &GROUPS {
        let bob = group.client(cluster, LAGGING_NODE, &log_in(cluster, "bob").await);
        let prefix = group.allowed_prefix;
        let key_path = format!("/v1/kv/{}", group.allowed_prefix);
        // Bob starts a watch on each API and takes a lock. With a second lease (ID 9), he also
        // queues for that lock, and he keeps that lease alive through a stream.
        let mut http_watch = bob.watch(&format!("key={prefix}")).await;
        let (mut watch_requests, mut etcd_watch) =
            bob.try_grpc("etcdserverpb.Watch/Watch").await.unwrap();
        let create_watch = watch_key_request(prefix).encode_to_vec();
        watch_requests.send(&create_watch).await;
        assert!(
            !response::<pb::WatchResponse>(&mut etcd_watch)
                .await
                .canceled
        );

        let (held_lease, token) = grant(&bob).await;
        let held_path = format!("/v1/leases/{held_lease}");
        let token_client = group.client(cluster, LAGGING_NODE, &token);
        group.grant_lease(cluster, 9).await;
        let lock = |lease| {
            bob.grpc(
                "v3lockpb.Lock/Lock",
                LockRequest {
                    name: prefix.into(),
                    lease,
                },
            )
        };
        response::<LockResponse>(&mut lock(held_lease).await).await;
        let mut waiter = lock(9).await;
        let waiter_key_path = format!("{key_path}/9");
        wait_until(|| bob.get(&waiter_key_path), |reply| reply.status == 200).await;
        let (mut renewal_requests, mut renewal_responses) = bob
            .try_grpc("etcdserverpb.Lease/LeaseKeepAlive")
            .await
            .unwrap();
        let mut renew = async || {
            renewal_requests
                .send(&pb::LeaseKeepAliveRequest { id: 9 }.encode_to_vec())
                .await;
            renewal_responses.next().await.is_ok()
        };
        assert!(renew().await);

        // Setting Bob's password, even to the same value, invalidates his login. New requests fail,
        // including a new watch on the open stream. Existing watches and renewals continue.
        change_access(
            cluster,
            json!({"do": "set_password", "user": "bob", "password": "pw"}),
        )
        .await;
        assert_eq!(bob.get(&key_path).await.status, 401);
        assert_eq!(bob.post(&held_path, "").await.status, 401);
        assert!(renew().await);
        watch_requests.send(&create_watch).await;
        let rejected: pb::WatchResponse = response(&mut etcd_watch).await;
        assert!(
            rejected.cancel_reason.contains("invalid auth token"),
            "{rejected:?}"
        );
        group
            .send_as_root(cluster, "PUT", &key_path, "rotated")
            .await;
        assert_eq!(
            response::<pb::WatchResponse>(&mut etcd_watch)
                .await
                .events
                .len(),
            1
        );
        while !String::from_utf8_lossy(&http_watch.next().await.unwrap().unwrap())
            .contains("rotated")
        {}

        // Granting `held_lease` returned a lease token, a credential for that one lease, which
        // `token_client` sends. The password change does not affect it. The token can renew the
        // lease, read the lease's own key in the lock's queue, and list that queue (`PREFIX/`).
        // Other leases, other keys and past revisions get 401. Listing any other prefix gets 404,
        // because the lease has no key in such a queue.
        assert_eq!(token_client.post(&held_path, "").await.status, 200);
        assert_eq!(token_client.post("/v1/leases/9", "").await.status, 401);
        for (path, status) in [
            (key_path.clone(), 401),
            (waiter_key_path.clone(), 401),
            (format!("{key_path}/{held_lease:x}"), 200),
            (format!("{key_path}/{held_lease:x}?revision=2"), 401),
            (format!("/v1/kv?prefix={prefix}/"), 200),
            (format!("/v1/kv?prefix={prefix}/&revision=2"), 401),
            (format!("/v1/kv?prefix={prefix}"), 404),
            (format!("/v1/kv?prefix={prefix}/other/"), 404),
        ] {
            assert_eq!(token_client.get(&path).await.status, status, "{path}");
        }
        // The waiter is still there to take the lock. The held lease keeps another key of Bob's.
        let other_key = format!("{key_path}other?lease={held_lease}");
        group.send_as_root(cluster, "PUT", &other_key, "").await;
        let holder_key = format!("{key_path}/{held_lease:x}");
        group.send_as_root(cluster, "DELETE", &holder_key, "").await;
        response::<LockResponse>(&mut waiter).await;
        // Unlike a password change, revoking the role stops the token and the open stream.
        change_access(
            cluster,
            json!({"do": "revoke", "user": "bob", "role": "own"}),
        )
        .await;
        assert_eq!(token_client.post(&held_path, "").await.status, 403);
        assert!(!renew().await);
        change_access(
            cluster,
            json!({"do": "grant", "user": "bob", "role": "own"}),
        )
        .await;
        // With the role restored, the token can revoke its lease.
        assert_eq!(token_client.delete(&held_path).await.status, 204);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_root_password_ends_running_work() {
    let cluster = &sharded().await;
    change_access(cluster, json!({"do": "enable"})).await;
    for group in &GROUPS {
        // One node forwards the work that the other serves.
        for node in [1, LAGGING_NODE] {
            let root = group.client(cluster, node, &log_in(cluster, "root").await);
            let prefix = group.allowed_prefix;
            let mut http_watch = root.watch(&format!("key={prefix}")).await;
            let mut etcd_watch = root
                .grpc("etcdserverpb.Watch/Watch", watch_key_request(prefix))
                .await;
            assert!(
                !response::<pb::WatchResponse>(&mut etcd_watch)
                    .await
                    .canceled
            );
            let (lease, token) = grant(&root).await;
            let lease_path = format!("/v1/leases/{lease}");
            let token_client = group.client(cluster, node, &token);
            assert_eq!(token_client.post(&lease_path, "").await.status, 200);
            let keep_alive = root.try_grpc("etcdserverpb.Lease/LeaseKeepAlive").await;
            let (mut requests, mut responses) = keep_alive.unwrap();
            let mut renew = async || {
                let request = pb::LeaseKeepAliveRequest { id: lease };
                requests.send(&request.encode_to_vec()).await;
                responses.next().await.is_ok()
            };
            assert!(renew().await);

            let change = json!({"do": "set_password", "user": "root", "password": "pw"});
            change_access(cluster, change).await;
            let key_path = format!("/v1/kv/{prefix}");
            group
                .send_as_root(cluster, "PUT", &key_path, "rotated")
                .await;
            let ended: pb::WatchResponse = response(&mut etcd_watch).await;
            assert!(ended.canceled && ended.events.is_empty(), "{ended:?}");
            while let Ok(Some(chunk)) = timeout(TIMEOUT, http_watch.next()).await.unwrap() {
                assert!(!String::from_utf8_lossy(&chunk).contains("rotated"));
            }
            assert_eq!(token_client.post(&lease_path, "").await.status, 401);
            assert!(!renew().await);
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lease_token_reads_no_value_but_its_own() {
    let cluster = &sharded().await;
    change_access(cluster, json!({"do": "enable"})).await;
    for group in &GROUPS {
        let bob = group.client(cluster, 1, &log_in(cluster, "bob").await);
        let (lease, token) = grant(&bob).await;
        let queue = group.allowed_prefix;
        let own = format!("/v1/kv/{queue}/{lease:x}?lease={lease}");
        assert_eq!(bob.put(&own, "own").await.status, 200);
        // This key is named like a contender's, but does not have the lease.
        let other = format!("/v1/kv/{queue}/~{lease:x}");
        group.send_as_root(cluster, "PUT", &other, "secret").await;

        let holder = group.client(cluster, 1, &token);
        assert_eq!(holder.get(&other).await.status, 404);
        let path = format!("/v1/kv?prefix={queue}/");
        let page: Value = holder.try_json(&path).await.unwrap();
        let items = page["items"].as_array().unwrap();
        let values = Vec::from_iter(items.iter().map(|item| &item["value"]));
        assert_eq!(values, ["own", ""]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn console_streams_end_with_their_password() {
    let cluster = &sharded().await;
    change_access(cluster, json!({"do": "enable"})).await;
    let main = &GROUPS[0];
    let client_of = async |user| {
        let login = [("authorization", log_in(cluster, user).await)];
        cluster.client(1).with_headers(&login)
    };
    let ada = client_of("ada").await;
    let root = client_of("root").await;
    let mut bystander = root.websocket("/v1/observe").await;
    let mut streams = Vec::new();
    for query in ["", "?node=2", "?range=r"] {
        streams.push(ada.websocket(&format!("/v1/observe{query}")).await);
    }
    let change = json!({"do": "set_password", "user": "ada", "password": "new"});
    change_access(cluster, change).await;
    main.send_as_root(cluster, "PUT", "/v1/kv/m", "rotated")
        .await;
    for stream in streams {
        let messages = timeout(TIMEOUT, stream.collect::<Vec<_>>()).await.unwrap();
        let mut texts = messages.iter().flatten().map(ToString::to_string);
        assert!(!texts.any(|text| text.contains("rotated")));
    }
    assert_eq!(ada.get("/v1/observe").await.status, 401);
    let mut next = async || timeout(TIMEOUT, bystander.next()).await.unwrap();
    while !next()
        .await
        .unwrap()
        .unwrap()
        .to_string()
        .contains("rotated")
    {}
}

/// A lease token authorizes one lease. It must not work for a later lease with the same ID.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lease_token_is_invalid_for_a_reused_lease_id() {
    let cluster = &sharded().await;
    let main = &GROUPS[0];
    change_access(cluster, json!({"do": "enable"})).await;
    let bob = main.client(cluster, 1, &log_in(cluster, "bob").await);
    let granted = bob.post("/v1/leases", r#"{"seconds":3600,"id":8}"#).await;
    let renewed = bob.post("/v1/leases/8", "").await;
    assert_eq!(bob.delete("/v1/leases/8").await.status, 204);
    change_access(
        cluster,
        json!({"do": "set_password", "user": "bob", "password": "new"}),
    )
    .await;
    main.grant_lease(cluster, 8).await;
    main.send_as_root(cluster, "PUT", "/v1/kv/m/own/8?lease=8", "")
        .await;
    // Lease 8 is now a different lease. A token of the earlier lease must give no access to it, and
    // neither must the token from a renewal that was sent with the old token.
    for response in [granted, renewed] {
        let old = main.client(cluster, 1, &lease_token(&response));
        let fresh = main.client(
            cluster,
            1,
            &lease_token(&old.post("/v1/leases/8", "").await),
        );
        for client in [old, fresh] {
            for path in ["/v1/leases/8", "/v1/kv/m/own/8", "/v1/kv?prefix=m/own/"] {
                assert_eq!(client.get(path).await.status, 401, "{path}");
            }
            assert_eq!(client.delete("/v1/leases/8").await.status, 401);
        }
    }
}
