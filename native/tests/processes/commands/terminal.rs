//! What commands show on a terminal, and what they hide.

use super::lock::{output_of, started};
use super::{PROGRAM, run, stdout_of};
use crate::common::{Cluster, wait_blocking};
use std::io::{BufRead, BufReader, Read, Write};
use std::process::{Command, Stdio};

/// Runs a shell script on a pseudo-terminal.
fn on_terminal(cluster: &Cluster, script: &str) -> Command {
    let script = script.replace("raftwerk", &format!("'{PROGRAM}'"));
    let mut command = Command::new("script");
    command.args(["-qec", &script, "/dev/null"]);
    command.env("RAFTWERK_ENDPOINT", cluster.url(1));
    command
}

#[test]
fn stored_text_cannot_control_a_terminal() {
    let cluster = started(1);
    let value = "evil\u{1b}[2K\u{9b}2K\u{202e}good\n\tline";
    stdout_of(&cluster, &["put", "key", value]);
    stdout_of(&cluster, &["access", "add-role", "evil\u{202e}"]);
    stdout_of(&cluster, &["put", "evil\u{202e}/\u{1b}[2K", ""]);
    assert_eq!(output_of(&cluster, "get key"), value);
    for line in [
        "get key",
        "get key --json",
        "list",
        "watch key --from 1 --count 1",
        "access",
        "top",
        "put key 1 --prev",
    ] {
        let output = on_terminal(&cluster, &format!("raftwerk {line}")).output();
        let shown = String::from_utf8(output.unwrap().stdout).unwrap();
        let is_escaped = shown.contains(r"\u202e") && !shown.contains(['\u{1b}', '\u{9b}']);
        assert!(is_escaped, "{line}: {shown:?}");
    }
    let backup = on_terminal(&cluster, "raftwerk backup -").output().unwrap();
    assert!(!backup.status.success() && !backup.stdout.contains(&0x1b));
}

#[test]
fn password_prompt_does_not_echo_and_catches_a_typo() {
    let cluster = started(1);
    // After `setsid`, as after `su -c`, the command cannot open `/dev/tty`.
    for (start, user, typed, is_set) in [
        ("", "root", "secret\nsecrte\n", false),
        ("", "root", "secret\x03", false),
        ("", "root", "secrex\x7ft\nsecret\n", true),
        ("setsid --wait", "ada", "secret\nsecret\n", true),
    ] {
        let script = format!(
            "tty; {start} raftwerk access add-user {user} -; status=$?; stty -a; exit $status"
        );
        let mut command = on_terminal(&cluster, &script);
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut script = command.spawn().unwrap();
        let mut screen = BufReader::new(script.stdout.take().unwrap());
        let mut device = String::new();
        screen.read_line(&mut device).unwrap();
        wait_blocking("the echo is off", || {
            let settings = Command::new("stty").args(["-F", device.trim()]).output();
            let settings = String::from_utf8(settings.unwrap().stdout).unwrap();
            settings
                .split_whitespace()
                .any(|flag| flag == "-echo")
                .then_some(())
        });
        let mut keyboard = script.stdin.take().unwrap();
        keyboard.write_all(typed.as_bytes()).unwrap();
        let mut shown = String::new();
        screen.read_to_string(&mut shown).unwrap();
        assert_eq!(script.wait().unwrap().success(), is_set, "{shown}");
        assert!(!shown.contains("secr"), "{shown}");
        assert!(shown.contains(" echo "), "{shown}");
    }
    output_of(&cluster, "access grant root root");
    output_of(&cluster, "access enable");
    assert!(
        run(&cluster, &["list", "--user", "root:secret"])
            .status
            .success()
    );
}
