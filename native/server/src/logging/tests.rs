//! Tests log formatting, and behavior when the output blocks.

use super::*;
use crate::limits::LOG_LINE_CHARS;
use raftwerk_wire::ids::{NodeId, ReplicaId};
use std::sync::Mutex;
use tracing::{debug, error, info, warn};

/// An output that blocks while its mutex is held.
#[derive(Clone, Default)]
struct Output(Arc<Mutex<Vec<u8>>>);

impl Write for Output {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.0.lock().unwrap().write(bytes)
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

/// Runs `emit` with a logger that writes to memory, and returns the logged lines.
fn logged(log_level: LogLevel, log_format: LogFormat, emit: impl FnOnce(&Output)) -> Vec<String> {
    let out = Output::default();
    let options = LogOptions {
        log_level,
        log_format,
    };
    let (subscriber, backlog) = subscriber(options, out.clone());
    tracing::subscriber::with_default(subscriber, || emit(&out));
    backlog.wait(Duration::MAX);
    let text = String::from_utf8(out.0.lock().unwrap().clone()).unwrap();
    text.lines().map(str::to_string).collect()
}

fn without_times(lines: &[String]) -> Vec<&str> {
    let rests = lines.iter().map(|line| line.split_once("Z ").unwrap().1);
    rests.collect()
}

#[test]
fn lines_name_their_node_at_every_level() {
    let emit = |_: &Output| {
        let _outer = node(NodeId(1)).entered();
        debug!("details");
        info!("leads");
        // A node has ID 0 until the cluster assigns one.
        warn!(parent: &node(NodeId(0)), "waits");
        replica(NodeId(2), "users", ReplicaId(7)).in_scope(|| error!("fails"));
        // Events from libraries are never logged.
        error!(target: "h2", "a library");
    };
    let all = [
        "node 1: leads",
        "new node: WARNING: waits",
        "node 2, range users: ERROR: fails",
    ];
    let levels = [LogLevel::Info, LogLevel::Warn, LogLevel::Error];
    // Each stricter level omits one more line from the start of `all`.
    for (skipped, level) in levels.into_iter().enumerate() {
        let lines = logged(level, LogFormat::Text, emit);
        assert_eq!(without_times(&lines), all[skipped..]);
    }
}

#[test]
fn untrusted_text_cannot_forge_a_line() {
    let text = "a\nnode 2: \"b\"\r\u{1b}[2K";
    let emit = |_: &Output| info!(parent: &replica(NodeId(1), "x\ny", ReplicaId(3)), "{text}");
    let lines = logged(LogLevel::Info, LogFormat::Text, emit);
    let expected = r#"node 1, range x\ny: a\nnode 2: "b"\r\u{1b}[2K"#;
    assert_eq!(without_times(&lines), [expected]);

    let lines = logged(LogLevel::Info, LogFormat::Json, emit);
    assert_eq!(lines.len(), 1);
    let found: serde_json::Value = serde_json::from_str(&lines[0]).unwrap();
    let expected = serde_json::json!({
        "time": found["time"].as_str().unwrap(), "level": "info",
        "node": 1, "range": "x\ny", "replica": 3, "message": text,
    });
    assert_eq!(found, expected);
}

#[test]
fn long_message_is_truncated() {
    let emit = |_: &Output| info!("{}", "ä".repeat(2 * LOG_LINE_CHARS));
    let lines = logged(LogLevel::Info, LogFormat::Text, emit);
    assert_eq!(without_times(&lines), ["ä".repeat(LOG_LINE_CHARS) + "..."]);
}

#[test]
fn blocked_output_drops_and_counts_lines() {
    let lines = logged(LogLevel::Info, LogFormat::Text, |out| {
        let _blocked = out.0.lock().unwrap();
        (0..3 * LOG_LINES).for_each(|_| info!("a line"));
    });
    let (kept, notes): (Vec<&str>, Vec<&str>) = without_times(&lines)
        .into_iter()
        .partition(|line| *line == "a line");
    assert_eq!(kept.len(), LOG_LINES);
    let lost = 3 * LOG_LINES - kept.len();
    let note = format!("WARNING: {lost} log lines were lost: the output is too slow");
    assert_eq!(notes, [note]);
}

#[test]
fn flood_of_audited_writes_leaves_room_for_a_change_and_counts_as_a_loss() {
    let fields = r#"{"user":"ada"}"#;
    let lines = logged(LogLevel::Error, LogFormat::Json, |out| {
        let _blocked = out.0.lock().unwrap();
        for _ in 0..LOG_LINES + LOG_RESERVED_LINES + 1 {
            info!(target: audit::TARGET, fields, reserved = false, "put");
        }
        info!(target: audit::TARGET, fields, reserved = true, "add user");
    });
    let last: serde_json::Value = serde_json::from_str(lines.last().unwrap()).unwrap();
    assert_eq!([&last["message"], &last["user"]], ["add user", "ada"]);
    assert_eq!(audit::lost_lines(), LOG_RESERVED_LINES as u64 + 1);
}
