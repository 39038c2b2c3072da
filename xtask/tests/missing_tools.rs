//! Tests xtask on a system that lacks a required tool.

#![cfg(unix)]

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

/// Runs the browser step with an empty PATH. Returns whether it succeeded, and its output.
fn without_a_browser(ci: &str) -> (bool, String) {
    let mut xtask = Command::new(env!("CARGO_BIN_EXE_raftwerk-xtask"));
    xtask.args(["test", "browser"]).env_remove("CHROMIUM");
    xtask.envs([("PATH", ""), ("CARGO", env!("CARGO")), ("CI", ci)]);
    let output = xtask.output().expect("cannot start xtask");
    let text = [output.stderr, output.stdout].concat();
    (
        output.status.success(),
        String::from_utf8_lossy(&text).into(),
    )
}

#[test]
fn step_is_skipped_with_reason_and_remedy() {
    let (succeeded, output) = without_a_browser("");
    assert!(succeeded, "{output}");
    assert!(output.contains("browser: needs chromium"), "{output}");
    assert!(output.contains("packages `chromium "), "{output}");
    assert!(output.ends_with("0 failed, 1 skipped\n"), "{output}");
}

/// A mock `apt-get` creates a marker file when it is called, and a mock `id` reports root.
#[test]
fn packages_are_installed_only_on_request() {
    let tools = Path::new(env!("CARGO_TARGET_TMPDIR")).join("mock-apt");
    let _ = fs::remove_dir_all(&tools);
    fs::create_dir_all(&tools).unwrap();
    let marker = tools.join("called");
    let apt = format!(": >'{}'; exit 1", marker.display());
    for (name, body) in [
        ("apt-get", apt.as_str()),
        // xtask runs `env VARIABLE=VALUE apt-get ...`, and the real `env` is not on this PATH.
        ("env", "shift; exec \"$@\""),
        ("id", "echo 0"),
    ] {
        fs::write(tools.join(name), format!("#!/bin/sh\n{body}\n")).unwrap();
        fs::set_permissions(tools.join(name), Permissions::from_mode(0o755)).unwrap();
    }
    // Returns whether xtask called `apt-get`, and its output. `ci` is the value of `$CI`.
    let run = |args: &[&str], ci: &str| {
        let mut xtask = Command::new(env!("CARGO_BIN_EXE_raftwerk-xtask"));
        xtask
            .args(["test", "checker"])
            .args(args)
            .env("PATH", &tools);
        xtask.envs([("CARGO", env!("CARGO")), ("CI", ci)]);
        let output = String::from_utf8(xtask.output().unwrap().stderr).unwrap();
        (fs::remove_file(&marker).is_ok(), output)
    };
    let (called, output) = run(&[], "");
    assert!(!called && output.contains("pass --install"), "{output}");
    let (called_with_flag, _) = run(&["--install"], "");
    assert!(called_with_flag);
    let (called_in_ci, _) = run(&[], "true");
    assert!(called_in_ci);
}

#[test]
fn step_fails_in_ci() {
    let (succeeded, output) = without_a_browser("true");
    assert!(!succeeded, "{output}");
    assert!(output.ends_with("1 failed, 0 skipped\n"), "{output}");
}

#[test]
fn help_does_not_start_cargo() {
    let without_cargo = |line: &str| {
        let mut xtask = Command::new(env!("CARGO_BIN_EXE_raftwerk-xtask"));
        xtask.envs([("PATH", ""), ("CARGO", "/nonexistent")]);
        xtask.args(line.split(' ')).output().unwrap()
    };
    assert!(!without_cargo("test --list").status.success());
    for line in ["play --help", "play -- -h", "help", "test --help"] {
        let output = without_cargo(line);
        assert!(
            output.status.success() && !output.stdout.is_empty(),
            "{line}"
        );
    }
}
