//! One lease with a key in each part. Its client renews it where it was granted, and each renewal must
//! count for all its keys, in whichever groups they are.

use super::PARTS;
use super::caller::{Caller, naming};
use crate::common::random_delay;
use hyper::http::Method;
use raftwerk_wire::ranges::MAIN;
use serde_json::{Value, json};
use std::time::Instant;

/// No fault lasts that long.
const SECONDS: u64 = 3_600;

pub async fn grant(caller: &mut Caller) -> i64 {
    let wish = json!({"seconds": SECONDS}).to_string();
    let answer = caller.retry(Method::POST, "/v1/leases", &[], &wish).await;
    let granted: Value = serde_json::from_slice(&answer.body).unwrap();
    let lease = granted["lease"].as_i64().unwrap();
    for part in PARTS {
        let path = format!("/v1/kv/{part}/leased?lease={lease}");
        let answer = caller.retry(Method::PUT, &path, &[], "held").await;
        assert_eq!(answer.status, 200, "{answer:?}");
    }
    lease
}

pub async fn keep(mut caller: Caller, lease: i64) {
    let path = format!("/v1/leases/{lease}");
    while caller.scene.workload.is_running() {
        let sent = Instant::now();
        let answer = caller.retry(Method::POST, &path, &naming(MAIN), "").await;
        assert_eq!(answer.status, 200, "{answer:?}");
        let key = format!("{}/leased", caller.any(&PARTS).unwrap());
        let (item, range) = caller.read(&key).await;
        assert_eq!(item.lease, Some(lease), "{item:?}");
        let answer = caller.retry(Method::GET, &path, &naming(&range), "").await;
        let shown: Value = serde_json::from_slice(&answer.body).unwrap();
        // Otherwise the key has just moved on.
        let mut items = shown["items"].as_array().into_iter().flatten();
        if items.any(|item| item["key"] == key) {
            // Both numbers are rounded down.
            let least = SECONDS - sent.elapsed().as_secs() - 2;
            assert!(shown["seconds"].as_u64() >= Some(least), "{range}: {shown}");
            if range != MAIN {
                caller.scene.count("renewals seen in another group");
            }
        }
        random_delay(&mut caller.worker.random, 200).await;
    }
}

/// A repeated attempt finds the lease gone, so only its keys can tell whether this has worked.
pub async fn revoke(caller: &mut Caller, lease: i64) {
    let path = format!("/v1/leases/{lease}");
    caller.retry(Method::DELETE, &path, &[], "").await;
}
