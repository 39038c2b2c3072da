//! Nodes and commands that run in one folder. In their lines, `@1` to `@4` stand for free addresses.

use crate::commands::PROGRAM;
use crate::rig::{BOUND, Fleet};
use raftwerk_launcher::Process;
use std::fs::{File, read_to_string};
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

pub struct Site {
    folder: tempfile::TempDir,
    addresses: Fleet,
}

impl Site {
    pub fn new() -> Site {
        Site {
            folder: tempfile::tempdir().unwrap(),
            addresses: Fleet::down(4, &[]),
        }
    }

    pub fn path(&self) -> &Path {
        self.folder.path()
    }

    pub fn fill(&self, line: &str) -> String {
        (1..=4).fold(line.to_string(), |line, id| {
            line.replace(
                &format!("@{id}"),
                &self.addresses.url(id)["http://".len()..],
            )
        })
    }

    pub fn command(&self, program: &str, line: &str) -> Command {
        let mut command = Command::new(program);
        command
            .current_dir(self.path())
            .args(self.fill(line).split_whitespace());
        command
    }

    /// Starts a node, and waits until it listens.
    pub fn node(&self, id: u64, flags: &str) -> Process {
        let cluster = &self.addresses.cluster;
        let line =
            format!("node --id {id} --data n{id} --cluster {cluster} --disk-reserve 0 {flags}");
        self.start(id, &line)
    }

    /// The same with a whole command line.
    pub fn start(&self, id: u64, line: &str) -> Process {
        let node = self.spawn(id, line);
        self.logs(id, "listening on");
        node
    }

    /// The same without waiting.
    pub fn spawn(&self, id: u64, line: &str) -> Process {
        let log = self.path().join(format!("{id}.log"));
        // What an earlier run has logged must not count.
        File::create(&log).unwrap();
        Process::start(self.command(PROGRAM, line), &log).unwrap()
    }

    /// Waits for these words in the log of a node.
    pub fn logs(&self, id: u64, words: &str) {
        until(words, || {
            read_to_string(self.path().join(format!("{id}.log"))).unwrap()
        });
    }

    /// Repeats a command until it prints these words, or ends with this `status: N`.
    pub fn says(&self, line: &str, words: &str) {
        until(words, || self.run(PROGRAM, line));
    }

    /// The same for a request of curl.
    pub fn answers(&self, line: &str, words: &str) {
        until(words, || self.curl(line));
    }

    pub fn curl(&self, line: &str) -> String {
        self.run("curl", &format!("-sSi --noproxy * -m 3 {line}"))
    }

    fn run(&self, program: &str, line: &str) -> String {
        let output = self.command(program, line).output().unwrap();
        let text = [output.stdout, output.stderr].concat();
        format!("{}{}", String::from_utf8_lossy(&text), output.status)
    }
}

fn until(words: &str, look: impl Fn() -> String) {
    let end = Instant::now() + BOUND;
    loop {
        let text = look();
        if text.contains(words) {
            return;
        }
        assert!(Instant::now() < end, "no {words:?} in: {text}");
        std::thread::sleep(Duration::from_millis(100));
    }
}
