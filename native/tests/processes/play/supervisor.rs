//! Controls a `raftwerk play` process, which launches its own nodes.

use crate::common::{Client, TIMEOUT, wait_blocking};
use crate::launcher::PROGRAM;
use futures_util::StreamExt;
use raftwerk_launcher::Process;
use raftwerk_wire::client::Status;
use raftwerk_wire::observe::{ProcessView, ReportKind, SupervisorEvent};
use rustix::process::{Pid, Signal, test_kill_process};
use std::path::Path;
use std::process::{Command, ExitStatus, Output};
use std::time::{Duration, Instant};
use tempfile::NamedTempFile;
use tokio_tungstenite::tungstenite::Message;

/// A running supervisor; killed when dropped, and its nodes with it.
pub struct Supervisor {
    process: Process,
    _log: NamedTempFile,
    pub url: String,
    node_count: u64,
}

impl Supervisor {
    pub fn start(data: &Path, nodes: u64) -> Supervisor {
        let mut command = Command::new(PROGRAM);
        let _log = NamedTempFile::new().unwrap();
        command.args(["play", "--no-open", "--port", "0"]);
        command.args(["--nodes", &nodes.to_string(), "--data"]);
        command.arg(data);
        let mut process = Process::start(command, _log.path()).unwrap();
        let url = wait_blocking("the URL of the supervisor", || {
            process.ensure_running().unwrap();
            let output = process.output();
            let (_, rest) = output.split_once("Raftwerk runs on ")?;
            Some(rest.split_once('\n')?.0.to_string())
        });
        Supervisor {
            process,
            _log,
            url,
            node_count: nodes,
        }
    }

    pub fn cli(&self, args: &[&str]) -> Output {
        let mut command = Command::new(PROGRAM);
        command.args(args).args(["--endpoint", &self.url]);
        command.output().unwrap()
    }

    /// Retries a command until it succeeds, and returns its output.
    pub fn cli_ok(&self, args: &[&str]) -> String {
        let output = wait_blocking(&format!("{args:?}"), || {
            Some(self.cli(args)).filter(|output| output.status.success())
        });
        String::from_utf8(output.stdout).unwrap()
    }

    pub fn client(&self) -> Client {
        Client::new(&self.url)
    }

    /// Requests a fault, and returns the response status and body.
    pub async fn chaos(&self, fault: &str) -> (u16, String) {
        let response = self.client().post("/v1/chaos", fault).await;
        let text = String::from_utf8(response.body.to_vec()).unwrap();
        (response.status.as_u16(), text)
    }

    /// Requests a fault, and returns the response status.
    pub async fn chaos_status(&self, fault: &str) -> u16 {
        let (status, _) = self.chaos(fault).await;
        status
    }

    pub async fn fault(&self, action: &str, node: u64) {
        let fault = format!(r#"{{"fault":"{action}","node":{node}}}"#);
        let (status, text) = self.chaos(&fault).await;
        assert_eq!(status, 200, "{action} {node}: {text}");
    }

    pub async fn status(&self, node: u64) -> Option<Status> {
        let path = format!("/v1/cluster?node={node}");
        let response = self.client().get(&path).await;
        serde_json::from_slice(&response.body).ok()
    }

    /// Waits until a node leads in `term` or later. Returns its ID and term.
    pub async fn wait_for_leader_from_term(&self, term: u64) -> (u64, u64) {
        let deadline = Instant::now() + TIMEOUT;
        while Instant::now() < deadline {
            for node in 1..=self.node_count {
                let reported = self.status(node).await;
                if let Some(reported) =
                    reported.filter(|reported| reported.role == "leader" && reported.term >= term)
                {
                    return (node, reported.term);
                }
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        panic!("no leader from term {term} on");
    }

    /// Reads the event stream until `nodes` nodes have reported their state. Returns the processes
    /// and all items.
    pub async fn observe(&self, nodes: usize) -> (Vec<ProcessView>, Vec<SupervisorEvent>) {
        let mut stream = self.client().websocket("/v1/observe").await;
        let mut processes = Vec::new();
        let mut items = Vec::new();
        let mut reported_nodes = Vec::new();
        while reported_nodes.len() < nodes {
            let next = tokio::time::timeout(TIMEOUT, stream.next())
                .await
                .expect("timed out waiting for an event");
            let Message::Text(text) = next.unwrap().unwrap() else {
                continue;
            };
            let item: SupervisorEvent = serde_json::from_str(&text).unwrap();
            match &item {
                SupervisorEvent::Processes { nodes, .. } => processes.clone_from(nodes),
                SupervisorEvent::Node(report) | SupervisorEvent::Cached { report, .. } => {
                    if matches!(report.kind, ReportKind::View(_))
                        && !reported_nodes.contains(&report.node)
                    {
                        reported_nodes.push(report.node);
                    }
                }
                SupervisorEvent::Stream { .. } => {}
            }
            items.push(item);
        }
        (processes, items)
    }

    pub async fn processes(&self) -> Vec<ProcessView> {
        let (processes, _) = self.observe(1).await;
        processes
    }

    pub async fn pids(&self) -> Vec<u32> {
        let processes = self.processes().await;
        processes.iter().filter_map(|process| process.pid).collect()
    }

    pub fn signal(&self, signal: Signal) {
        self.process.signal(signal).unwrap();
    }

    /// Waits for the supervisor to exit.
    pub fn wait_for_exit(&mut self) -> ExitStatus {
        wait_blocking("the supervisor ends", || {
            self.process.exit_status().unwrap()
        })
    }
}

pub fn pid(number: u32) -> Pid {
    Pid::from_raw(i32::try_from(number).unwrap()).unwrap()
}

/// Whether a process is alive. A zombie is not.
pub fn is_running(number: u32) -> bool {
    let zombie = std::fs::read_to_string(format!("/proc/{number}/stat")).is_ok_and(|stat| {
        stat.rsplit(')')
            .next()
            .unwrap_or("")
            .trim_start()
            .starts_with('Z')
    });
    test_kill_process(pid(number)).is_ok() && !zombie
}
