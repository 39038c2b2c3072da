//! One lease with a key under each prefix. Its client always renews it in `main`, and each renewal
//! must apply to all its keys, whichever groups own them.

use super::PREFIXES;
use super::caller::{Caller, select_range};
use crate::common::sleep_up_to_ms;
use hyper::http::Method;
use raftwerk_wire::ranges::MAIN;
use serde_json::{Value, json};
use std::time::Instant;

/// A TTL that outlasts every fault.
const SECONDS: u64 = 3_600;

pub async fn grant(caller: &mut Caller) -> i64 {
    let request = json!({"seconds": SECONDS}).to_string();
    let response = caller
        .retry(Method::POST, "/v1/leases", &[], &request)
        .await;
    let granted: Value = serde_json::from_slice(&response.body).unwrap();
    let lease = granted["lease"].as_i64().unwrap();
    for prefix in PREFIXES {
        let path = format!("/v1/kv/{prefix}/leased?lease={lease}");
        let response = caller.retry(Method::PUT, &path, &[], "held").await;
        assert_eq!(response.status, 200, "{response:?}");
    }
    lease
}

/// Renews the lease in `main` in a loop. Each Raft group with a key of the lease has its own copy
/// of the lease, and a renewal must reach them all. So after each renewal, this checks the
/// remaining TTL in the group of a random key.
pub async fn keep_alive(mut caller: Caller, lease: i64) {
    let path = format!("/v1/leases/{lease}");
    while caller.shared.workload.is_running() {
        let sent = Instant::now();
        let response = caller
            .retry(Method::POST, &path, &select_range(MAIN), "")
            .await;
        assert_eq!(response.status, 200, "{response:?}");
        let key = format!("{}/leased", caller.pick(&PREFIXES).unwrap());
        let (item, range) = caller.read(&key).await;
        assert_eq!(item.lease, Some(lease), "{item:?}");
        let response = caller
            .retry(Method::GET, &path, &select_range(&range), "")
            .await;
        let details: Value = serde_json::from_slice(&response.body).unwrap();
        // If the key is not listed, it has just migrated to another group.
        let mut items = details["items"].as_array().into_iter().flatten();
        if items.any(|item| item["key"] == key) {
            // The elapsed time and the reported TTL are both rounded down, so allow a second for
            // each.
            let min_ttl = SECONDS - sent.elapsed().as_secs() - 2;
            assert!(
                details["seconds"].as_u64() >= Some(min_ttl),
                "{range}: {details}"
            );
            if range != MAIN {
                caller.shared.count("renewals seen in another group");
            }
        }
        sleep_up_to_ms(&mut caller.worker.random, 200).await;
    }
}

/// Revokes the lease. A retry would find it gone, so callers check its keys instead of the
/// response.
pub async fn revoke(caller: &mut Caller, lease: i64) {
    let path = format!("/v1/leases/{lease}");
    caller.retry(Method::DELETE, &path, &[], "").await;
}
