//! What xtask does on a system that lacks a tool.

#![cfg(unix)]

use std::process::Command;

/// Runs the browser step with an empty PATH. Returns whether it succeeded, and its output.
fn without_a_browser(ci: &str) -> (bool, String) {
    let mut xtask = Command::new(env!("CARGO_BIN_EXE_raftwerk-xtask"));
    xtask.args(["test", "browser"]).env_remove("CHROMIUM");
    xtask.envs([("PATH", ""), ("CARGO", env!("CARGO")), ("CI", ci)]);
    let output = xtask.output().expect("xtask starts");
    let text = [output.stderr, output.stdout].concat();
    (
        output.status.success(),
        String::from_utf8_lossy(&text).into(),
    )
}

#[test]
fn the_step_is_skipped_with_the_reason_and_the_remedy() {
    let (succeeded, output) = without_a_browser("");
    assert!(succeeded, "{output}");
    assert!(output.contains("browser: needs chromium"), "{output}");
    assert!(output.contains("packages `chromium "), "{output}");
    assert!(output.ends_with("0 failed, 1 skipped\n"), "{output}");
}

#[test]
fn in_ci_the_step_fails() {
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
