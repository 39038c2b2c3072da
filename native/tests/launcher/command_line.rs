//! Runs nodes and clients from literal command lines, for tests of flags and TLS.
//!
//! Commands run in the cluster's directory, and `@N` expands to the address of node N.

use crate::common::{Cluster, TIMEOUT, poll_pause};
use crate::launcher::PROGRAM;
use raftwerk_launcher::Process;
use std::process::Command;
use std::time::Instant;

impl Cluster {
    /// Reserves the addresses `@1` to `@count`. The test launches its own nodes on them.
    pub fn reserve_addresses(count: usize) -> Cluster {
        Cluster::new(count, &[])
    }

    /// Replaces each `@N` in a command line with the Nth reserved address.
    pub fn expand(&self, line: &str) -> String {
        self.ids().into_iter().fold(line.to_string(), |line, id| {
            line.replace(&format!("@{id}"), &self.url(id)["http://".len()..])
        })
    }

    pub fn command_line(&self, program: &str, line: &str) -> Command {
        let mut command = Command::new(program);
        command.current_dir(self.directory());
        command.args(self.expand(line).split_whitespace());
        command
    }

    /// Starts a node with the data directory `nID`, and waits until it listens.
    pub fn launch_node(&self, id: u64, flags: &str) -> Process {
        let identity = format!("--id {id} --data n{id} --cluster {}", self.cluster);
        self.launch(id, &format!("node {identity} --disk-reserve 0 {flags}"))
    }

    /// Starts a node from a complete command line, and waits until it listens.
    pub fn launch(&self, id: u64, line: &str) -> Process {
        let node = self.spawn(id, line);
        self.expect_log(id, "listening on");
        node
    }

    /// Starts a node with an empty log, without waiting.
    pub fn spawn(&self, id: u64, line: &str) -> Process {
        let log = self.data(id).with_extension("log");
        std::fs::write(&log, "").unwrap();
        Process::start(self.command_line(PROGRAM, line), &log).unwrap()
    }

    /// Waits until a node's log contains `text`.
    pub fn expect_log(&self, id: u64, text: &str) {
        wait_for_text(text, &|| self.log(id));
    }

    /// Repeats a subcommand until its output, which ends with `status: N`, contains `text`.
    pub fn expect_cli(&self, line: &str, text: &str) {
        wait_for_text(text, &|| self.output(PROGRAM, line));
    }

    /// Like [`Cluster::expect_cli`], for a change that can be applied only once. The CLI gets the
    /// full timeout, because if it gave up on a change that later completes, a repetition would
    /// fail.
    pub fn expect_change(&self, line: &str, text: &str) {
        self.expect_cli(&format!("{line} --timeout {}", TIMEOUT.as_secs()), text);
    }

    /// Repeats a curl request until its output contains `text`.
    pub fn expect_curl(&self, line: &str, text: &str) {
        wait_for_text(text, &|| self.curl(line));
    }

    pub fn curl(&self, line: &str) -> String {
        self.output("curl", &format!("-sSi --noproxy * -m 3 {line}"))
    }

    fn output(&self, program: &str, line: &str) -> String {
        let output = self.command_line(program, line).output().unwrap();
        let text = [output.stdout, output.stderr].concat();
        format!("{}{}", String::from_utf8_lossy(&text), output.status)
    }
}

fn wait_for_text(expected: &str, probe: &dyn Fn() -> String) {
    let start = Instant::now();
    loop {
        let text = probe();
        if text.contains(expected) {
            return;
        }
        assert!(start.elapsed() < TIMEOUT, "no {expected:?} in: {text}");
        std::thread::sleep(poll_pause(start, 100));
    }
}
