//! A lock names its holder.

use super::lock::{output_of, started};
use super::running::Running;
use super::{code, command};
use crate::common::{Cluster, wait_blocking};
use rustix::process::Signal;
use serde_json::Value;
use std::process::Command;

fn as_alice(cluster: &Cluster, line: &str) -> Command {
    let mut command = command(cluster, &[1], &Vec::from_iter(line.split(' ')));
    command.env("LOGNAME", "alice");
    command
}

/// The standard error of a contender that gives up.
#[track_caller]
fn rejection(cluster: &Cluster, line: &str) -> String {
    let output = as_alice(cluster, line).output().unwrap();
    assert_eq!(code(&output), 3, "{output:?}");
    String::from_utf8(output.stderr).unwrap()
}

#[test]
fn value_and_contenders_name_the_holder_but_not_its_secrets() {
    let cluster = started(1);
    for line in [
        "range add jobs j..k",
        "access add-user root pw",
        "access grant root root",
        "access add-user ada hunter2",
        "access add-role team",
        "access grant ada team",
        "access permit team readwrite job/ --prefix",
        "access enable",
    ] {
        output_of(&cluster, line);
    }
    let mut lock = as_alice(&cluster, "lock job --ttl 600 --user ada:hunter2 -- sh -c");
    lock.arg("echo $RAFTWERK_LOCK_KEY; read secret");
    let holder = Running::start(lock);
    let value = output_of(&cluster, &format!("get {} --user root:pw", holder.line()));
    let value: Value = value.parse().unwrap();
    let host = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap();
    let host = host.trim();
    let pid = holder.id().as_raw_pid();
    let started = value["started"].as_str().unwrap();
    assert!(started.starts_with("20") && started.ends_with('Z'));
    let expected = serde_json::json!({"user": "ada", "host": host, "pid": pid, "started": started});
    assert_eq!(value, expected);

    let held = format!("held by user ada on host {host} (process {pid}, started {started})");
    assert_eq!(
        rejection(&cluster, "lock job --wait 0 --user root:pw"),
        format!("raftwerk: the lock is {held}, and --wait is 0\n")
    );
    assert_eq!(
        rejection(&cluster, "lock job --wait 1 --user root:pw"),
        format!(
            "waiting for the lock, which is {held}\n\
             raftwerk: timed out after 1 s waiting for another contender; the lock is {held}\n"
        )
    );
    assert_eq!(
        rejection(&cluster, "elect job me --wait 1 --user root:pw"),
        "raftwerk: timed out after 1 s waiting for another contender\n"
    );
}

#[test]
fn waiter_names_the_holder_instead_of_its_predecessor() {
    let cluster = started(1);
    let holder = Running::start(as_alice(&cluster, "lock job --ttl 600"));
    holder.line();
    let named = format!("(process {},", holder.id().as_raw_pid());
    let waiters = [(); 2].map(|()| {
        let log = tempfile::NamedTempFile::new().unwrap();
        let mut command = as_alice(&cluster, "lock job --ttl 600");
        command.stderr(log.reopen().unwrap());
        let waiter = Running::start(command);
        let note = wait_blocking("the waiter reports", || {
            let text = std::fs::read_to_string(&log).unwrap();
            text.ends_with('\n').then_some(text)
        });
        assert!(
            note.contains("user alice") && note.contains(&named),
            "{note}"
        );
        waiter
    });
    holder.signal(Signal::TERM);
    waiters[0].line();
}

#[test]
fn value_of_another_client_stays_text_or_is_not_shown() {
    let cluster = started(1);
    output_of(&cluster, "lease grant 600 --id 7");
    for (value, expected) in [
        ("secret", "held by the contender with the key job/7,"),
        (
            r#"{"user":"a\nb","host":"\u001b[2J","pid":1,"started":""}"#,
            r"held by user a\nb on host \u{1b}[2J (",
        ),
    ] {
        output_of(&cluster, &format!("put job/7 {value} --lease 7"));
        let error = rejection(&cluster, "lock job --wait 0");
        assert!(error.contains(expected), "{error}");
    }
}
