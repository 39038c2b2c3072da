//! Runs the tutorials exactly as the manual prints them.

use crate::commands::PROGRAM;
use crate::common::Cluster;
use std::net::TcpListener;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::{Command, Output, Stdio};

const QUICK_START: &str = include_str!("../../../../docs/start/quickstart.md");
const CLI: &str = include_str!("../../../../docs/use/cli.md");
const HTTP: &str = include_str!("../../../../docs/use/http.md");

/// The contents of the page's shell blocks.
fn blocks(page: &str) -> impl Iterator<Item = &str> {
    let rest = page.split("```sh\n").skip(1);
    rest.filter_map(|rest| rest.split("```").next())
}

fn shell(folder: &Path, script: &str) -> Output {
    let path = std::env::var("PATH").unwrap();
    let mut bash = Command::new("bash");
    bash.current_dir(folder).stdin(Stdio::null());
    bash.env("PATH", format!("{}:{path}", folder.display()));
    bash.args(["-c", script]).output().expect("bash is there")
}

/// The blocks run back to back, so they must not depend on a reader pausing between them.
#[test]
fn the_first_commands_work_when_they_are_pasted() {
    let folder = tempfile::tempdir().unwrap();
    symlink(PROGRAM, folder.path().join("raftwerk")).unwrap();
    // Ports that differ in the last digit, and that no other test takes.
    let free = |start: &u32| {
        let ports = (1..=3).map(|last| u16::try_from(start * 10 + last).unwrap());
        ports
            .into_iter()
            .all(|port| TcpListener::bind(("127.0.0.1", port)).is_ok())
    };
    let start = std::process::id() % 200;
    let ports = (3010 + start..3270).find(free).expect("free ports");
    let pasted: Vec<&str> = blocks(QUICK_START).chain(blocks(CLI)).collect();
    let pasted = pasted.concat().replace("700", &ports.to_string());
    let script = format!("set -e; trap 'kill $(jobs -p); wait' EXIT\n{pasted}");
    let output = shell(folder.path(), &script);
    let said = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{output:?}");
    for line in ["Basel", "node 3 leads", "app/config", "deleted 1 key"] {
        assert!(said.contains(line), "no {line:?} in {said}");
    }
}

/// Only Linux has more loopback addresses than one.
#[cfg(target_os = "linux")]
#[test]
fn the_first_real_cluster_has_tls_users_backups_and_alerts() {
    const PAGE: &str = include_str!("../../../../docs/operate/deploy.md");
    const MACHINES: &str = include_str!("machines.sh");
    let folder = tempfile::tempdir().unwrap();
    symlink(PROGRAM, folder.path().join("raftwerk")).unwrap();
    let docs = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs");
    // Addresses that no other run of this test has.
    let [.., high, low] = std::process::id().to_be_bytes();
    let network = format!("127.{}.{low}.", high | 128);
    let pasted = blocks(PAGE).collect::<String>();
    let pasted = pasted.replace("10.0.0.", &network);
    // An empty cluster skips its first backup. Host A is restarted after the writes, and makes one then.
    let afterwards = r"
        RAFTWERK_USER=shop:$(cat shop.password) raftwerk get hello 2>&1 || true
        env -u RAFTWERK_USER raftwerk get hello 2>&1 || true
        until ls $A/var/backups/raftwerk/*.backup; do sleep 1; done
        grep RaftwerkNodeDown alerts.yml";
    let script = format!(
        "set -e -o pipefail; export NO_PROXY='*' no_proxy='*' DOCS='{}'\n{MACHINES}{pasted}{afterwards}",
        docs.display()
    );
    let output = shell(folder.path(), &script);
    assert!(output.status.success(), "{output:?}");
    let said = String::from_utf8_lossy(&output.stdout);
    for part in [
        "2 users, 1 role; users are enabled",
        "raftwerk_backup_age_seconds",
        "\nyes",
        "permission denied",
        "authentication is enabled: send",
    ] {
        assert!(said.contains(part), "no {part:?} in {said}");
    }
}

/// A comment that is JSON or a single word is the expected response.
#[tokio::test]
async fn every_curl_of_the_http_page_works() {
    let mut cluster = Cluster::new(3, &[]);
    for id in 1..=3 {
        cluster.restart(id);
    }
    cluster.leader_of(&[1, 2, 3]).await;
    let folder = tempfile::tempdir().unwrap();
    let page = blocks(HTTP).collect::<String>();
    let page = page.replace("http://127.0.0.1:7001", &cluster.url(1));
    assert!(
        !page.contains(":700"),
        "an address that this test does not know"
    );
    let (mut setting, mut count, mut session) = (String::new(), 0, String::new());
    for line in page.lines().filter(|line| !line.is_empty()) {
        if !line.starts_with("curl ") {
            setting.push_str(line);
            continue;
        }
        // Which number a session gets depends on what was before.
        let line = line.replace("Session: 9", &format!("Session: {session}"));
        let line = line.replace("sessions/9", &format!("sessions/{session}"));
        let curl = r#"curl() { command curl -sS -m 30 -w '\n%{http_code}' "$@"; }"#;
        let output = shell(folder.path(), &format!("{setting}\n{curl}\n{line}"));
        let text = String::from_utf8_lossy(&output.stdout).to_string();
        let (answer, status) = text.rsplit_once('\n').unwrap_or_default();
        let expected = line.rsplit_once(" # ").map_or("", |(_, comment)| comment);
        let fails = expected.starts_with("{\"status\":4");
        assert!(
            output.status.success() && status.starts_with('4') == fails && !status.starts_with('5'),
            "{line}\n{output:?}"
        );
        if let Some(id) = answer.strip_prefix("{\"session\":") {
            session = id.trim_end_matches('}').to_string();
        } else if expected.starts_with('{') || (!expected.is_empty() && !expected.contains(' ')) {
            assert!(is_like(answer, expected), "{line}\n{answer}");
        }
        count += 1;
    }
    assert!(count > 25, "only {count} found");
}

/// Three dots stand for anything.
fn is_like(answer: &str, expected: &str) -> bool {
    let Some((first, others)) = expected.split_once("...") else {
        return answer == expected;
    };
    let (middle, last) = others.rsplit_once("...").unwrap_or(("", others));
    let Some(mut rest) = answer.strip_prefix(first) else {
        return false;
    };
    for part in middle.split("...") {
        match rest.find(part) {
            Some(at) => rest = &rest[at + part.len()..],
            None => return false,
        }
    }
    rest.ends_with(last)
}
