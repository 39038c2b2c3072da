//! A node as a Unix process: its terminal, and what survives its `exec`.

use super::running::Running;
use super::wrapper::{on_terminal, pid};
use crate::common::{Cluster, TIMEOUT, wait_blocking};
use crate::launcher::PROGRAM;
use raftwerk_launcher::Process;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use std::fs::File;
use std::thread::sleep;
use std::time::{Duration, Instant};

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

/// Each round sends its signal a little later after the old process has logged its last line.
#[test]
fn stop_signal_is_not_lost_while_a_node_restarts_itself() {
    let cluster = Cluster::reserve_addresses(4);
    let _first = cluster.launch(1, "node --data n1 --listen @1 --bootstrap");
    for (n, signal, delay_ms) in [
        (2, Signal::TERM, 0),
        (3, Signal::INT, 1),
        (4, Signal::TERM, 9),
    ] {
        let line = format!("node --data n{n} --listen @{n} --join @1 --disk-reserve 0");
        // A script's `&` starts a command like this. The node still stops on SIGINT.
        let mut command = cluster.command_line("sh", "-c");
        command.arg(format!(
            "trap '' INT; exec \"$0\" {}",
            cluster.expand(&line)
        ));
        command.arg(PROGRAM);
        let log = cluster.data(n).with_extension("log");
        let mut node = Process::start(command, &log).unwrap();
        expect_serving(&cluster, n);
        let identity = std::fs::read(cluster.directory().join(format!("n{n}/identity.json")));
        let identity: Value = serde_json::from_slice(&identity.unwrap()).unwrap();
        let remove = format!("member remove {} --endpoint @1", identity["node"]);
        cluster.expect_change(&remove, "status: 0");
        // The usual polling interval would miss the restart.
        let deadline = Instant::now() + TIMEOUT;
        while !cluster.log(n).contains(": stopped\n") {
            assert!(Instant::now() < deadline, "{}", cluster.log(n));
            sleep(Duration::from_micros(100));
        }
        sleep(Duration::from_millis(delay_ms));
        node.signal(signal).unwrap();
        let status = wait_blocking("the node exits", || node.exit_status().unwrap());
        assert!(status.success(), "{status}: {}", cluster.log(n));
    }
}

#[test]
fn restart_runs_the_program_that_replaced_the_binary() {
    let cluster = Cluster::reserve_addresses(1);
    let directory = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let program = directory.path().join("raftwerk");
    std::fs::hard_link(PROGRAM, &program).unwrap();
    let line = "node --data n1 --listen @1 --bootstrap --enable-chaos --disk-reserve 0";
    let node = Running::start(cluster.command_line(program.to_str().unwrap(), line));
    expect_serving(&cluster, 1);
    let script = "#!/bin/sh\necho replaced";
    // Another process writes it, because a child of this one could inherit the open file.
    let mut replace = cluster.command_line("sh", "-c");
    replace.arg(r#"rm "$0" && printf %s "$1" > "$0" && chmod +x "$0""#);
    assert!(
        replace
            .arg(&program)
            .arg(script)
            .status()
            .unwrap()
            .success()
    );
    cluster.curl(r#"-d {"fault":"crash","node":1} http://@1/v1/chaos"#);
    assert_eq!(node.line(), "replaced");
    assert_eq!(node.wait_for_exit(), Some(0));
}
