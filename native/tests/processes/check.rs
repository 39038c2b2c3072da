//! `raftwerk check`: exit codes, output, debug files and process cleanup.

use crate::common::wait_for;
use raftwerk_launcher::{Process, Signal};
use serde_json::Value;
use std::fs;
use std::path::Path;
use std::process::Command;

const REFERENCE: &str = include_str!("../../check/tests/raft.py");

// The exit statuses of `raftwerk check`.
const SUCCESS: i32 = 0;
const CHECK_FAILED: i32 = 1;
const COULD_NOT_CHECK: i32 = 2;

fn command(directory: &Path, arguments: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_raftwerk"));
    command
        .current_dir(directory)
        .arg("check")
        .args(arguments.split_whitespace());
    command
}

/// Runs `raftwerk check`, asserts its exit status and returns its standard output.
#[track_caller]
fn check(directory: &Path, arguments: &str, code: i32) -> String {
    let output = command(directory, arguments).output().unwrap();
    assert_eq!(output.status.code(), Some(code), "{arguments}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn the_starter_fails_with_advice_and_the_reference_passes() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path();
    fs::write(path.join("raft.py"), REFERENCE).unwrap();
    let report = check(path, "--runs 1 -- python3 raft.py", SUCCESS);
    assert!(
        report.contains("restarts      passed, 1 run\n") && report.contains("no proof"),
        "{report}"
    );
    assert!(!path.join("raftwerk-check").exists());

    fs::write(path.join("raft.py"), check(path, "--starter", SUCCESS)).unwrap();
    let report = check(path, "-- python3 raft.py", CHECK_FAILED);
    assert!(
        report.contains("Implement `election_timeout` first"),
        "{report}"
    );
    let report = check(path, "--allow followers-2 -- python3 raft.py", CHECK_FAILED);
    assert!(
        report.contains("Progress:") && report.contains("--allow 'Followers 2'"),
        "{report}"
    );
}

#[test]
fn keep_going_lists_every_case() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path();
    fs::write(path.join("raft.py"), REFERENCE).unwrap();
    let report = check(
        path,
        "--keep-going --runs 1 --with single-node -- python3 raft.py --strict",
        CHECK_FAILED,
    );
    for expected in [
        "scenario figure-8                passed, 1 run\n",
        "single-node   FAILED with seed 0: Candidates 2\n",
        "snapshots     optional; add --with snapshots\n",
        "31 passed, 1 failed, 0 not reached.",
        "`--strict` follows `--`",
    ] {
        assert!(report.contains(expected), "{report}");
    }
    let json = check(
        path,
        "--scenario figure-7 --strict --json -- python3 raft.py",
        SUCCESS,
    );
    let report: Value = serde_json::from_str(&json).unwrap();
    assert_eq!(report["scenarios"][0]["reached"], 4, "{report}");
    // An optional stage starts with its scenarios, unless one seed is replayed. The reference fails
    // the first case, because it has no handler for `compact`.
    for (flags, first_case) in [("", "scenario late-snapshot "), ("--seed 1 ", "snapshots ")] {
        let arguments = format!("--stage snapshots {flags}-- python3 raft.py");
        let report = check(path, &arguments, COULD_NOT_CHECK);
        assert!(report.starts_with(first_case), "{report}");
    }
}

#[test]
fn a_port_in_use_fails_before_the_check() {
    let directory = tempfile::tempdir().unwrap();
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    let arguments = format!("--open --port {port} -- touch started");
    let output = command(directory.path(), &arguments).output().unwrap();
    assert_eq!(output.status.code(), Some(COULD_NOT_CHECK));
    assert!(String::from_utf8_lossy(&output.stderr).contains(&format!("127.0.0.1:{port}")));
    assert!(!directory.path().join("started").exists());
}

#[test]
fn the_debug_command_reproduces_the_failing_step() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path();
    // Add a bug to the reference implementation: it truncates its log on every AppendEntries. The
    // file name has a quote, which the printed command must escape.
    let source = REFERENCE.replace(
        "if success:",
        "if success:\n            del self.log[prev:]",
    );
    fs::write(path.join("it's.py"), source).unwrap();
    let report: Value =
        serde_json::from_str(&check(path, "--json -- python3 it's.py", CHECK_FAILED)).unwrap();
    let failure = &report["failure"];
    assert_eq!(failure["rule"], "AppendEntries 3");
    assert!(failure["steps"].as_array().unwrap().len() <= 7, "{failure}");
    let debug = failure["debug"].as_str().unwrap();
    let output = Command::new("sh")
        .args(["-c", debug])
        .current_dir(path)
        .output()
        .unwrap();
    let expected = failure["last_step"]["output"].as_str().unwrap();
    assert!(expected.contains("append_entries_res"));
    assert!(
        output
            .stdout
            .trim_ascii_end()
            .ends_with(expected.as_bytes())
    );
}

#[test]
fn usage_and_program_errors_exit_with_2() {
    let directory = tempfile::tempdir().unwrap();
    for arguments in [
        "",
        "--runs 0 -- cat",
        "--allow x -- cat",
        "--scenario x -- cat",
        "--with faults -- cat",
        "--port 1 -- cat",
        "--starter cobol",
        "-- ./missing",
        "-- true",
    ] {
        check(directory.path(), arguments, COULD_NOT_CHECK);
    }
}

/// The program starts a descendant that ignores signals, and then either exits or waits.
#[tokio::test]
async fn no_descendant_survives_a_crash_or_a_signal() {
    // Each case is the signal that `raftwerk check` receives, if any, and its expected exit code.
    for (signal, code) in [
        (None, Some(COULD_NOT_CHECK)),
        (Some(Signal::INT), Some(130)),
        (Some(Signal::TERM), Some(130)),
        (Some(Signal::KILL), None),
    ] {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path();
        let mut command = command(path, "--step-timeout 0 -- sh -c");
        let end = if signal.is_some() { "wait" } else { "exit" };
        command.arg(format!(
            "trap '' INT TERM; read line; sleep 600 >&2 & echo $! >tmp; mv tmp pid; {end}"
        ));
        let mut checker = Process::start(command, &path.join("log")).unwrap();
        wait_for("the program runs", async || path.join("pid").exists()).await;
        if let Some(signal) = signal {
            checker.signal(signal).unwrap();
        }
        wait_for("the checker exits", async || {
            checker.exit_status().unwrap().is_some()
        })
        .await;
        assert_eq!(checker.exit_status().unwrap().unwrap().code(), code);
        let pid = fs::read_to_string(path.join("pid")).unwrap();
        let executable = format!("/proc/{}/exe", pid.trim());
        wait_for("the descendant is gone", async || {
            !Path::new(&executable).exists()
        })
        .await;
    }
}
