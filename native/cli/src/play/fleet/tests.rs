//! Tests process supervision with a shell script in place of the node binary.

use super::*;
use std::io::Write;
use std::process::Stdio;
use tempfile::TempDir;

/// Blocks on stdin like a node. Exits immediately if its data directory contains a file named
/// `end`. The empty `for` loop leaves the last argument, which is that directory, in `$dir`.
const SCRIPT: &str = "#!/bin/sh\n\
    for dir in \"$@\"; do :; done\n\
    echo \"works in $dir\" >&2\n\
    if [ -e \"$dir/end\" ]; then echo broken >&2; exit 7; fi\n\
    read nothing\n";

fn fleet(nodes: u64) -> (Arc<Fleet>, TempDir) {
    let dir = tempfile::tempdir().unwrap();
    let program = dir.path().join("program");
    // Write the script from a subprocess. If this process had it open for writing, a concurrently
    // forked child could inherit the descriptor and make exec fail with ETXTBSY.
    let write = format!("cat >'{0}' && chmod 755 '{0}'", program.display());
    let mut shell = Command::new("/bin/sh");
    let mut shell = shell
        .args(["-c", &write])
        .stdin(Stdio::piped())
        .spawn()
        .unwrap();
    let mut input = shell.stdin.take().unwrap();
    input.write_all(SCRIPT.as_bytes()).unwrap();
    drop(input);
    assert!(shell.wait().unwrap().success());
    let data_dirs = (1..=nodes).map(|node| (node, dir.path().join(format!("node-{node}"))));
    let launch = Launch {
        program,
        cluster: "1".to_string(),
        data_dirs: data_dirs.collect(),
    };
    let fleet = Fleet::new(launch, Client::default());
    // The script never listens, so any port numbers will do.
    let ports: Vec<u16> = (1..=nodes)
        .map(|node| u16::try_from(node).unwrap())
        .collect();
    fleet.start(&ports).unwrap();
    (fleet, dir)
}

fn condition(fleet: &Fleet, node: u64) -> NodeCondition {
    fleet.condition(node).unwrap()
}

fn is_rejected<T: std::fmt::Debug>(result: Result<T, FleetError>) -> bool {
    matches!(result, Err(FleetError::WrongState(_)))
}

#[tokio::test(flavor = "multi_thread")]
async fn faults_are_rejected_in_the_wrong_state() {
    let (fleet, _dir) = fleet(2);
    // A running node can be neither restarted nor thawed.
    assert!(is_rejected(fleet.restart(1)) && is_rejected(fleet.thaw(1)));
    fleet.freeze(1).unwrap();
    assert_eq!(condition(&fleet, 1), NodeCondition::Frozen);
    assert!(is_rejected(fleet.freeze(1)) && is_rejected(fleet.restart(1)));
    fleet.thaw(1).unwrap();
    assert_eq!(condition(&fleet, 1), NodeCondition::Up);
    // A frozen node can be crashed. After that, only a restart is allowed.
    fleet.freeze(1).unwrap();
    let pid = fleet.crash(1).await.unwrap();
    assert_eq!(condition(&fleet, 1), NodeCondition::Crashed);
    assert!(
        is_rejected(fleet.crash(1).await)
            && is_rejected(fleet.freeze(1))
            && is_rejected(fleet.thaw(1))
    );
    assert_ne!(fleet.restart(1).unwrap(), pid);
    assert_eq!(condition(&fleet, 2), NodeCondition::Up);
    assert_eq!(fleet.crash(9).await, Err(FleetError::NoSuchNode(9)));
    assert_eq!(fleet.restart(9), Err(FleetError::NoSuchNode(9)));
    fleet.stop(/* force */ std::future::pending()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn exited_node_is_not_restarted() {
    let (fleet, dir) = fleet(1);
    fleet.crash(1).await.unwrap();
    // This file makes the mock node print "broken" and exit as soon as it starts.
    std::fs::write(dir.path().join("node-1/end"), "").unwrap();
    fleet.restart(1).unwrap();
    assert!(
        fleet
            .wait_until(KILL_WAIT, |slots| slots[&1].process.is_none())
            .await
    );
    assert_eq!(condition(&fleet, 1), NodeCondition::Crashed);
    let log = std::fs::read_to_string(dir.path().join("node-1/log.txt")).unwrap();
    assert!(log.ends_with("broken\n"), "{log}");
    fleet.stop(/* force */ std::future::pending()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn stop_ends_all_nodes_and_prevents_restarts() {
    let (fleet, _dir) = fleet(3);
    fleet.freeze(2).unwrap();
    let pids: Vec<u32> = fleet
        .processes()
        .iter()
        .filter_map(|process| process.pid)
        .collect();
    assert_eq!(pids.len(), 3);
    fleet.stop(/* force */ std::future::pending()).await;
    for process in fleet.processes() {
        assert_eq!(
            (process.pid, process.condition),
            (None, NodeCondition::Crashed)
        );
    }
    assert!(is_rejected(fleet.restart(1)));
}
