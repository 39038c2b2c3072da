//! Runs nodes as child processes of this build's binary.

#![allow(dead_code, reason = "each suite uses a subset")]

mod command_line;

use crate::common::members::{Learners, Voters, wait_for_members};
use crate::common::{Cluster, wait_blocking, wait_for};
pub use raftwerk_launcher::Cluster as Launcher;
use rustix::process::Pid;
use std::time::Duration;

pub const PROGRAM: &str = env!("CARGO_BIN_EXE_raftwerk");
/// The timeout of a `try_` request. It is short enough that a test can retry after a request to a
/// paused node.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Whether a started node may fail to respond. A process takes a moment to bind its socket.
pub const MAY_BE_UNREACHABLE: bool = true;

impl Cluster {
    /// Reserves addresses for `count` nodes without starting them.
    pub fn new(count: usize, flags: &[&str]) -> Cluster {
        Launcher::stopped(PROGRAM, count, flags).into()
    }

    /// Starts `count` nodes with additional flags, without waiting for a leader.
    pub fn start(count: usize, flags: &[&str]) -> Cluster {
        Launcher::start(PROGRAM, count, flags).into()
    }

    /// Starts each node once the previous one has its ID, and waits until all of them vote.
    pub async fn start_in_order(&mut self) {
        for id in self.ids() {
            self.start_node(id);
            self.disk_status(id).await;
        }
        wait_for_members(self, 1, Voters(&self.ids()), Learners(&[])).await;
    }

    /// An unused path in the cluster's directory, for a file such as a backup.
    pub fn scratch_file(&self) -> std::path::PathBuf {
        self.directory().join("scratch")
    }

    /// A second unused path, for tests that need two files.
    pub fn other_scratch_file(&self) -> std::path::PathBuf {
        self.directory().join("other-scratch")
    }

    /// A node's log, across restarts.
    pub fn log(&self, id: u64) -> String {
        std::fs::read_to_string(self.data(id).with_extension("log")).unwrap()
    }

    /// How many files and sockets a node has open.
    pub fn open_files(&self, id: u64) -> usize {
        let files = std::fs::read_dir(format!("/proc/{}/fd", self.pid(id)));
        files.unwrap().count()
    }

    /// A node's resident memory, in bytes.
    pub fn memory(&self, id: u64) -> usize {
        let text = std::fs::read_to_string(format!("/proc/{}/status", self.pid(id))).unwrap();
        let line = text.lines().find_map(|line| line.strip_prefix("VmRSS:"));
        let number = line.unwrap().split_whitespace().next();
        number.unwrap().parse::<usize>().unwrap() << 10
    }

    /// Waits for a node to exit, and returns its last log line.
    pub async fn last_log_line(&mut self, id: u64) -> String {
        let (_, last_line) = self.wait_for_exit(id).await;
        last_line
    }

    /// Returns the exit code and the last log line.
    pub async fn wait_for_exit(&mut self, id: u64) -> (Option<i32>, String) {
        wait_for(&format!("node {id} ends"), async || !self.is_running(id)).await;
        let process = self.process(id);
        let last = process.output().lines().next_back().map(str::to_string);
        let status = process.exit_status().unwrap().unwrap();
        (status.code(), last.unwrap_or_default())
    }

    /// Waits for a node to start, and returns the result of its WAL recovery.
    pub async fn disk_status(&mut self, id: u64) -> String {
        let mut status = None;
        wait_for(&format!("node {id} responds"), async || {
            self.process(id).ensure_running().unwrap();
            status = self.try_status(id).await;
            status.is_some()
        })
        .await;
        status.unwrap().disk
    }
}

/// Waits until SIGSTOP has stopped every thread of a process. Until then, it may still act.
pub fn wait_until_stopped(pid: Pid) {
    // A stopped thread has the state `T`. A thread whose file cannot be read has exited.
    let is_stopped = |thread: std::fs::DirEntry| {
        let stat = std::fs::read_to_string(thread.path().join("stat"));
        stat.ok().is_none_or(|stat| stat.contains(") T "))
    };
    wait_blocking("the process stops", || {
        let threads = std::fs::read_dir(format!("/proc/{}/task", pid.as_raw_pid())).unwrap();
        threads.flatten().all(is_stopped).then_some(())
    });
}

/// Waits until requests are queued at the paused process at `url`: `connections` of its sockets each
/// hold at least `bytes` unread bytes.
pub async fn wait_for_unread(url: &str, connections: usize, bytes: usize) {
    let port: u16 = url.rsplit(':').next().unwrap().parse().unwrap();
    let local = format!(":{port:04X}");
    let has_unread = |line: &&str| {
        // The columns are: number, local address, remote address, state, unsent:unread.
        let columns: Vec<&str> = line.split_whitespace().collect();
        let unread = columns[4].rsplit(':').next().unwrap();
        let is_established = columns[3] == "01";
        columns[1].ends_with(&local)
            && is_established
            && usize::from_str_radix(unread, 16).unwrap() >= bytes
    };
    let all_have_unread = async || {
        let sockets = std::fs::read_to_string("/proc/net/tcp").unwrap();
        sockets.lines().skip(1).filter(has_unread).count() >= connections
    };
    wait_for(&format!("requests wait at {url}"), all_have_unread).await;
}
