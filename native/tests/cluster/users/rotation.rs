//! A password change ends logins, but not running work.

use super::lagging::{BEHIND, GROUPS, change, log_in, sharded};
use crate::common::grpc::{pb, response, watch_request};
use crate::common::wait_until;
use prost::Message;
use raftwerk_api::etcd::proto::v3lockpb::{LockRequest, LockResponse};
use raftwerk_wire::client::HEADER_LEASE_TOKEN;
use serde_json::json;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn watches_renewals_and_lock_waiters_survive_a_password_change() {
    let cluster = &sharded().await;
    change(cluster, json!({"do": "enable"})).await;
    for group in &GROUPS {
        let bob = group.client(cluster, BEHIND, &log_in(cluster, "bob").await);
        let (own, key_path) = (group.own, format!("/v1/kv/{}", group.own));
        let mut http = bob.watch(&format!("key={own}")).await;
        let mut etcd = bob
            .grpc("etcdserverpb.Watch/Watch", watch_request(own, "", 0))
            .await;
        response::<pb::WatchResponse>(&mut etcd).await;

        let granted = bob.post("/v1/leases", r#"{"seconds":3600,"id":8}"#).await;
        let token = format!(
            "Bearer {}",
            granted.headers[HEADER_LEASE_TOKEN].to_str().unwrap()
        );
        let holder = group.client(cluster, BEHIND, &token);
        group.grant(cluster, 9).await;
        let lock = |lease| {
            bob.grpc(
                "v3lockpb.Lock/Lock",
                LockRequest {
                    name: own.into(),
                    lease,
                },
            )
        };
        response::<LockResponse>(&mut lock(8).await).await;
        let mut waiter = lock(9).await;
        let queued = format!("{key_path}/9");
        wait_until(|| bob.get(&queued), |it| it.status == 200).await;
        let (mut renewals, mut renewed) = bob
            .try_grpc("etcdserverpb.Lease/LeaseKeepAlive")
            .await
            .unwrap();
        let mut renew = async || {
            renewals
                .send(&pb::LeaseKeepAliveRequest { id: 9 }.encode_to_vec())
                .await;
            renewed.next().await.is_ok()
        };
        assert!(renew().await);

        change(
            cluster,
            json!({"do": "set_password", "user": "bob", "password": "pw"}),
        )
        .await;
        assert_eq!(bob.get(&key_path).await.status, 401);
        assert_eq!(bob.post("/v1/leases/8", "").await.status, 401);
        assert!(renew().await);
        group.run(cluster, "PUT", &key_path, "rotated").await;
        assert_eq!(
            response::<pb::WatchResponse>(&mut etcd).await.events.len(),
            1
        );
        while !String::from_utf8_lossy(&http.next().await.unwrap().unwrap()).contains("rotated") {}

        assert_eq!(holder.post("/v1/leases/8", "").await.status, 200);
        assert_eq!(holder.post("/v1/leases/9", "").await.status, 401);
        assert_eq!(holder.get(&key_path).await.status, 401);
        change(
            cluster,
            json!({"do": "revoke", "user": "bob", "role": "own"}),
        )
        .await;
        assert_eq!(holder.post("/v1/leases/8", "").await.status, 403);
        assert!(!renew().await);
        change(
            cluster,
            json!({"do": "grant", "user": "bob", "role": "own"}),
        )
        .await;
        assert_eq!(holder.delete("/v1/leases/8").await.status, 204);
        response::<LockResponse>(&mut waiter).await;
    }
}
