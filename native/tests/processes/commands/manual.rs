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

fn shell(dir: &Path, script: &str) -> Output {
    let path = std::env::var("PATH").unwrap();
    let mut bash = Command::new("bash");
    bash.current_dir(dir).stdin(Stdio::null());
    bash.env("PATH", format!("{}:{path}", dir.display()));
    bash.args(["-c", script]).output().expect("bash is there")
}

/// The blocks run back to back, so they must not depend on a reader pausing between them.
#[test]
fn quick_start_works_when_pasted() {
    let dir = tempfile::tempdir().unwrap();
    symlink(PROGRAM, dir.path().join("raftwerk")).unwrap();
    // The manual uses the ports 7001 to 7003. Replace their prefix `700` with one that gives three
    // free ports: the prefix 3010, for example, gives 30101 to 30103.
    let free = |start: &u32| {
        let ports = (1..=3).map(|last| u16::try_from(start * 10 + last).unwrap());
        ports
            .into_iter()
            .all(|port| TcpListener::bind(("127.0.0.1", port)).is_ok())
    };
    let offset = std::process::id() % 200;
    let port_prefix = (3010 + offset..3270).find(free).expect("free ports");
    let pasted: Vec<&str> = blocks(QUICK_START).chain(blocks(CLI)).collect();
    let pasted = pasted.concat().replace("700", &port_prefix.to_string());
    let script = format!("set -e; trap 'kill $(jobs -p); wait' EXIT\n{pasted}");
    let output = shell(dir.path(), &script);
    let printed = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{output:?}");
    for line in ["Basel", "node 3 leads", "app/config", "deleted 1 key"] {
        assert!(printed.contains(line), "no {line:?} in {printed}");
    }
}

/// Linux only, because it needs several loopback addresses.
#[cfg(target_os = "linux")]
#[test]
fn deployment_guide_works() {
    const PAGE: &str = include_str!("../../../../docs/operate/deploy.md");
    const MACHINES: &str = include_str!("machines.sh");
    let dir = tempfile::tempdir().unwrap();
    symlink(PROGRAM, dir.path().join("raftwerk")).unwrap();
    let docs = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs");
    // Derive a loopback network from the PID, so that concurrent runs do not collide. Setting the
    // top bit avoids 127.0.0.x, which other tests use.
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
    let output = shell(dir.path(), &script);
    assert!(output.status.success(), "{output:?}");
    let printed = String::from_utf8_lossy(&output.stdout);
    for needle in [
        "2 users, 1 role; users are enabled",
        "raftwerk_backup_age_seconds",
        "\nyes",
        "permission denied",
        "authentication is enabled: send",
    ] {
        assert!(printed.contains(needle), "no {needle:?} in {printed}");
    }
}

/// Runs each `curl` line of the HTTP guide. If its trailing shell comment is JSON or a single word,
/// that comment is the expected response.
#[tokio::test]
async fn http_guide_examples_work() {
    let mut cluster = Cluster::new(3, &[]);
    for id in 1..=3 {
        cluster.restart(id);
    }
    cluster.leader_of(&[1, 2, 3]).await;
    let dir = tempfile::tempdir().unwrap();
    let page = blocks(HTTP).collect::<String>();
    let page = page.replace("http://127.0.0.1:7001", &cluster.url(1));
    assert!(
        !page.contains(":700"),
        "the page has an address that this test does not substitute"
    );
    let mut preamble = String::new();
    let mut count = 0;
    let mut session = String::new();
    for line in page.lines().filter(|line| !line.is_empty()) {
        if !line.starts_with("curl ") {
            // Other lines set up the shell, so they run again before each `curl` line.
            preamble.push_str(line);
            continue;
        }
        // The session ID depends on earlier requests, so substitute the real one.
        let line = line.replace("Session: 9", &format!("Session: {session}"));
        let line = line.replace("sessions/9", &format!("sessions/{session}"));
        // Wrap `curl` so that it prints the HTTP status on a last line.
        let curl = r#"curl() { command curl -sS -m 30 -w '\n%{http_code}' "$@"; }"#;
        let output = shell(dir.path(), &format!("{preamble}\n{curl}\n{line}"));
        let text = String::from_utf8_lossy(&output.stdout).to_string();
        let (response, status) = text.rsplit_once('\n').unwrap_or_default();
        let expected = line.rsplit_once(" # ").map_or("", |(_, comment)| comment);
        let fails = expected.starts_with("{\"status\":4");
        assert!(
            output.status.success() && status.starts_with('4') == fails && !status.starts_with('5'),
            "{line}\n{output:?}"
        );
        if let Some(id) = response.strip_prefix("{\"session\":") {
            session = id.trim_end_matches('}').to_string();
        } else if expected.starts_with('{') || (!expected.is_empty() && !expected.contains(' ')) {
            assert!(matches_pattern(response, expected), "{line}\n{response}");
        }
        count += 1;
    }
    assert!(count > 25, "only {count} found");
}

/// Matches a response against a pattern in which `...` is a wildcard.
fn matches_pattern(response: &str, expected: &str) -> bool {
    let Some((first, others)) = expected.split_once("...") else {
        return response == expected;
    };
    let (middle, last) = others.rsplit_once("...").unwrap_or(("", others));
    let Some(mut rest) = response.strip_prefix(first) else {
        return false;
    };
    for needle in middle.split("...") {
        match rest.find(needle) {
            Some(at) => rest = &rest[at + needle.len()..],
            None => return false,
        }
    }
    rest.ends_with(last)
}
