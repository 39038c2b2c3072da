//! The exit status and message after a series of failed attempts, against a scripted server.

use crate::commands::{PROGRAM, code};
use raftwerk_wire::client::Problem;
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::RangesView;
use serde_json::json;
use std::io::{Read, Write};
use std::net::TcpListener;
use std::process::Command;

/// A status and a body. `None` closes the connection without a response.
pub type Response = Option<(u16, String)>;

fn error(kind: ErrorKind, detail: &str) -> Response {
    Some((kind.status(), json!(Problem::new(kind, detail)).to_string()))
}

/// Runs a command against a server that passes each request to `respond`. Returns the exit status and
/// all output.
pub fn run_against(
    line: &str,
    mut respond: impl FnMut(&str) -> Response + Send + 'static,
) -> (i32, String) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let endpoint = listener.local_addr().unwrap().to_string();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let mut request = [0; 4096];
            let length = stream.read(&mut request).unwrap_or(0);
            if let Some((status, body)) = respond(&String::from_utf8_lossy(&request[..length])) {
                let _ = write!(
                    stream,
                    "HTTP/1.1 {status} x\r\nconnection: close\r\n\r\n{body}"
                );
            }
        }
    });
    let mut command = Command::new(PROGRAM);
    command
        .args(line.split(' '))
        .args(["--timeout", "3", "--endpoint", &endpoint]);
    let output = command.output().unwrap();
    (
        code(&output),
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap(),
    )
}

#[test]
fn prefix_delete_advises_a_rerun_only_if_the_node_can_serve_again() {
    for (kind, is_advised) in [(ErrorKind::NoLeader, true), (ErrorKind::Removed, false)] {
        let (_, text) = run_against("del p/ --prefix", move |_| error(kind, "not served"));
        assert_eq!(text.contains("Run the command again"), is_advised, "{text}");
    }
}

#[test]
fn a_rejected_retry_does_not_hide_a_lost_response() {
    let lines = [
        "range abort",
        "range move r 1 2",
        "drain 1",
        "compact",
        "alarm disarm",
        "restore --abort",
    ];
    // The commands alternate between a final rejection and one that the CLI retries, so that both
    // kinds are covered without running every command twice.
    let kinds = [ErrorKind::NotPossible, ErrorKind::NoLeader]
        .into_iter()
        .cycle();
    for (line, kind) in lines.into_iter().zip(kinds) {
        for is_lost in [true, false] {
            // The server optionally drops the first write's response, and rejects all later writes.
            let mut drops_next = is_lost;
            let (status, text) = run_against(line, move |request| {
                if request.starts_with("GET") {
                    Some((200, json!(RangesView::default()).to_string()))
                } else if drops_next {
                    drops_next = false;
                    None
                } else {
                    error(kind, "rejected. Nothing was done")
                }
            });
            // Exit status 2 means that the outcome is unknown, and 1 that the command failed. The
            // search text omits the first letter, which may have either case.
            assert_eq!(status, if is_lost { 2 } else { 1 }, "{line}: {text}");
            assert_eq!(text.contains("othing was done"), !is_lost, "{line}: {text}");
        }
    }
}

#[test]
fn the_most_informative_error_wins() {
    for line in ["get a", "watch a"] {
        let mut responses = [
            error(ErrorKind::NoLeader, "range users has lost quorum"),
            error(ErrorKind::Stopping, "shutting down"),
        ]
        .into_iter();
        // After these two errors, the server closes each connection without a response. The CLI
        // must print the first error, and not its advice for an unreachable cluster, which is to
        // start `raftwerk play`.
        let (_, text) = run_against(line, move |_| responses.next().flatten());
        assert!(
            text.contains("range users") && !text.contains("play"),
            "{line}: {text}"
        );
    }
}
