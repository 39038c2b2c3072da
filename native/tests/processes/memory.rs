//! A node stays within its memory limit and its response budgets.

use crate::rig::{Fleet, PROGRAM};
use hyper::http::Method;
use std::process::Command;

async fn put(fleet: &Fleet, id: u64, key: &str, bytes: usize) {
    let (path, value) = (format!("/v1/kv/{key}"), "v".repeat(bytes));
    let response = fleet.send(id, Method::PUT, &path, &[], &value).await.unwrap();
    assert_eq!(response.status, 200, "{response:?}");
}

async fn with_ranges(flags: &[&str], names: &[&str]) -> Fleet {
    let fleet = Fleet::start(1, flags);
    fleet.leader_of(&[1]).await;
    for name in names {
        let mut add = Command::new(PROGRAM);
        add.args(["range", "add", name, &format!("{name}..{name}z")]);
        let output = add.args(["--endpoint", &fleet.url(1)]).output().unwrap();
        assert!(output.status.success(), "{output:?}");
    }
    fleet
}

#[tokio::test]
async fn overwriting_keys_in_several_groups_never_fills_a_small_node() {
    let fleet = with_ranges(&["--memory-bytes", "160MiB"], &["b", "c"]).await;
    for key in ["a", "b", "c"].repeat(300) {
        put(&fleet, 1, key, 200_000).await;
    }
}

#[tokio::test]
async fn a_follower_with_less_memory_than_the_leader_shortens_the_history() {
    let mut fleet = Fleet::start(1, &[]);
    fleet.leader_of(&[1]).await;
    fleet.flags.push("--memory-bytes=160MiB".into());
    let small = fleet.join(1);
    fleet.leader_of(&[1, small]).await;
    for _ in 0..900 {
        put(&fleet, small, "a", 200_000).await;
    }
}
