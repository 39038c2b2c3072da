//! A node as a Unix process: its terminal, and what survives its `exec`.

use super::running::Running;
use super::wrapper::{on_terminal, pid};
use crate::common::Cluster;
use crate::launcher::PROGRAM;
use rustix::process::{Pid, Signal, kill_process};
use std::fs::File;

const CLOSED: &str = "the terminal was closed";

/// Kills a node that is not a child of the test.
struct Node(Pid);

impl Drop for Node {
    fn drop(&mut self) {
        // It may already have exited.
        let _ = kill_process(self.0, Signal::KILL);
    }
}

/// Runs a bash script on a new terminal. `NODE` in it starts node `id`.
fn launch(cluster: &Cluster, id: u64, script: &str) -> (Node, Running, File) {
    let log = cluster.data(id).with_extension("log");
    File::create(&log).unwrap();
    let node = format!(
        "sh -c 'echo $$; exec \"$@\" 2>{}' sh \"$0\" node --data n{id} --listen @{id} --enable-chaos --disk-reserve 0",
        log.display()
    );
    let mut shell = cluster.command_line("bash", "-c");
    shell.args([&cluster.expand(&script.replace("NODE", &node)), PROGRAM]);
    let (shell, terminal) = on_terminal(shell);
    let node = Node(pid(&shell.line()));
    expect_serving(cluster, id);
    (node, shell, terminal)
}

fn expect_serving(cluster: &Cluster, id: u64) {
    cluster.expect_cli(&format!("put a 1 --endpoint @{id}"), "status: 0");
}

fn crash(cluster: &Cluster, id: u64) {
    cluster.curl(&format!(
        r#"-d {{"fault":"crash","node":1}} http://@{id}/v1/chaos"#
    ));
    cluster.expect_log(id, "restarting in");
}

#[test]
fn foreground_node_stops_with_its_terminal_but_not_on_sighup() {
    for script in [
        "exec NODE --bootstrap",
        "NODE --bootstrap; :",
        "set -m; NODE --bootstrap; :",
    ] {
        let cluster = Cluster::reserve_addresses(1);
        let (node, shell, terminal) = launch(&cluster, 1, script);
        kill_process(node.0, Signal::HUP).unwrap();
        cluster.expect_log(1, "received SIGHUP");
        expect_serving(&cluster, 1);
        drop(terminal);
        shell.wait_for_exit();
        assert!(cluster.log(1).contains(CLOSED), "{script}");
    }
}

/// The terminals close right after the `exec`, so the nodes have their whole downtime to notice.
#[test]
fn detached_nodes_outlive_their_terminal_even_after_a_crash() {
    let cluster = Cluster::reserve_addresses(3);
    let scripts = [
        "nohup NODE --bootstrap",
        "NODE --bootstrap & wait",
        "set -m; NODE --bootstrap & wait",
    ];
    let mut running = Vec::new();
    for (id, script) in (1..).zip(scripts) {
        let (node, shell, terminal) = launch(&cluster, id, script);
        crash(&cluster, id);
        drop(terminal);
        kill_process(node.0, Signal::HUP).unwrap();
        running.push((node, shell));
    }
    for id in cluster.ids() {
        expect_serving(&cluster, id);
    }
}

#[test]
fn piped_configuration_survives_a_crash_and_a_rejoin() {
    let cluster = Cluster::reserve_addresses(2);
    let _first = launch(
        &cluster,
        1,
        "NODE --bootstrap --config-file <(echo name: from-yaml)",
    );
    crash(&cluster, 1);
    expect_serving(&cluster, 1);
    let _second = launch(
        &cluster,
        2,
        r#"printf 'join = "@1"\nname = "from-toml"' | NODE --config /dev/stdin"#,
    );
    cluster.expect_change("member remove 2 --endpoint @1", "rejoins under a new ID");
    cluster.expect_cli("member list --endpoint @1", "\n3\t");
    for (id, name) in [(1, "from-yaml"), (2, "from-toml")] {
        cluster.expect_curl(
            &format!("-d {{}} http://@{id}/v3/cluster/member/list"),
            name,
        );
    }
}
