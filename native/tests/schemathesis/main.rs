//! Schemathesis generates valid and invalid requests from `/v1/openapi.json` and checks the
//! responses against it. `RAFTWERK_SCHEMATHESIS` is the path of its `st` program.

#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

#[path = "../common/mod.rs"]
mod common;
#[allow(dead_code, reason = "this suite uses a subset")]
#[path = "../cluster/launcher.rs"]
mod launcher;

use common::Cluster;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn schemathesis_finds_nothing() {
    let program = std::env::var("RAFTWERK_SCHEMATHESIS").expect("the path of `st`");
    let mut cluster = Cluster::new(1);
    let mut options = cluster.options(1);
    options.api.enable_chaos = false;
    cluster.start_with(options);
    cluster.leader().await;
    assert_eq!(cluster.put(1, "city", b"Basel").await.status, 200);
    let root = concat!(env!("CARGO_MANIFEST_DIR"), "/..");
    let mut command = std::process::Command::new(program);
    // Schemathesis writes cache files to its working directory.
    command.current_dir(&cluster.path);
    command.arg(format!("--config-file={root}/schemathesis.toml"));
    command.args(["run", &format!("{}/v1/openapi.json", cluster.url(1))]);
    let seed = std::env::var("RAFTWERK_SEED").unwrap_or("1".to_owned());
    command.args(["--seed", &seed, "--max-examples", "50"]);
    command.env("SCHEMATHESIS_HOOKS", "hooks");
    command.env("PYTHONPATH", format!("{root}/tests/schemathesis"));
    command.env("RAFTWERK_NODE", cluster.url(1));
    command.env("NO_PROXY", "*");
    let run = tokio::task::spawn_blocking(move || command.status());
    let status = run.await.expect("no panic").expect("it starts");
    assert!(status.success(), "schemathesis found something, see above");
}
