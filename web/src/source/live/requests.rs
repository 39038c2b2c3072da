//! Translates user actions into faults and HTTP requests, and HTTP responses into outcomes.
//! It does no I/O, so it can be tested without a browser.

use crate::base::text::t;
use crate::model::request::ANY_NODE;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_encode};
use raftwerk_bulk::unescape_key;
use raftwerk_sim::{Action as SimAction, Op};
use raftwerk_wire::client::{Problem, ReadMode};
use raftwerk_wire::observe::Chaos;
use raftwerk_wire::problem::{ErrorKind, may_have_executed};

/// The faults that implement an action on a real cluster, in order.
///
/// # Errors
/// A message for the user if a real cluster does not support the action.
pub fn faults_for_action(action: &SimAction, members: &[u64]) -> Result<Vec<Chaos>, String> {
    let both_directions = |node: u64, make: fn(u64, u64) -> Chaos| {
        let others = members.iter().filter(move |other| **other != node);
        others
            .flat_map(|other| [make(node, *other), make(*other, node)])
            .collect()
    };
    let single = |fault| Ok(vec![fault]);
    match action {
        SimAction::Crash(node) => single(Chaos::Crash { node: *node }),
        SimAction::Restart(node) => single(Chaos::Restart { node: *node }),
        SimAction::Freeze(node) => single(Chaos::Freeze { node: *node }),
        SimAction::Thaw(node) => single(Chaos::Thaw { node: *node }),
        SimAction::TimeOut(node) => single(Chaos::TimeOut { node: *node }),
        SimAction::Isolate(node) => Ok(both_directions(*node, |from, to| Chaos::Cut { from, to })),
        SimAction::Reconnect(node) => Ok(both_directions(*node, |from, to| Chaos::Restore {
            from,
            to,
        })),
        SimAction::Cut { from, to } => single(Chaos::Cut {
            from: *from,
            to: *to,
        }),
        SimAction::Restore { from, to } => single(Chaos::Restore {
            from: *from,
            to: *to,
        }),
        SimAction::Partition(groups) => single(Chaos::Partition {
            groups: groups.clone(),
        }),
        SimAction::Heal => single(Chaos::Heal {}),
        SimAction::Drop(_)
        | SimAction::Deliver(_)
        | SimAction::Duplicate(_)
        | SimAction::Hold(_)
        | SimAction::Release(_) => Err(t!("effect.no_message_faults").to_string()),
        SimAction::StallDisk(_)
        | SimAction::ResumeDisk(_)
        | SimAction::CompleteWrite(_)
        | SimAction::Heartbeat(_) => Err(t!("effect.no_disk_faults").to_string()),
        SimAction::Reconfigure { .. } => Err(t!("effect.use_cli").to_string()),
        SimAction::Request { .. } | SimAction::Transfer { .. } => {
            Err(t!("effect.not_a_fault").into())
        }
        SimAction::CutOff(group) => {
            let inside = |id: &u64| group.contains(id);
            let across = members
                .iter()
                .flat_map(|a| members.iter().map(move |b| (*a, *b)));
            let across = across.filter(|(a, b)| inside(a) != inside(b));
            Ok(across.map(|(from, to)| Chaos::Cut { from, to }).collect())
        }
        // The remaining actions exist only in the simulator. `executor_description` lists them.
        _ => Err(t!("effect.playground_only").into()),
    }
}

/// Describes how a real cluster performs the action, for tooltips and confirmations.
#[must_use]
pub fn executor_description(action: &SimAction) -> String {
    match action {
        SimAction::Crash(node) => t!("effect.crash", node),
        SimAction::Restart(node) => {
            t!("effect.restart", node)
        }
        SimAction::Freeze(node) => t!("effect.freeze", node),
        SimAction::Thaw(node) => t!("effect.thaw", node),
        SimAction::TimeOut(node) => t!("effect.time_out", node),
        SimAction::Isolate(_) => t!("effect.isolate").into(),
        SimAction::Reconnect(_) => t!("effect.reconnect").into(),
        SimAction::Cut { from, to } => t!("effect.cut", from, to),
        SimAction::Restore { from, to } => t!("effect.restore", from, to),
        SimAction::Partition(_) | SimAction::CutOff(_) => t!("effect.partition").into(),
        SimAction::Heal => t!("effect.heal").into(),
        SimAction::Request {
            node: ANY_NODE, op, ..
        } => t!("effect.request_any", op),
        SimAction::Request { node, op, .. } => t!("effect.request", node, op),
        SimAction::Transfer { node, .. } => t!("effect.transfer", node),
        SimAction::Reconfigure { .. } => t!("effect.use_cli").into(),
        SimAction::Drop(_)
        | SimAction::Deliver(_)
        | SimAction::Duplicate(_)
        | SimAction::Hold(_)
        | SimAction::Release(_)
        | SimAction::StallDisk(_)
        | SimAction::ResumeDisk(_)
        | SimAction::CompleteWrite(_)
        | SimAction::Heartbeat(_)
        | SimAction::Rejoin(_)
        | SimAction::FailDisk(_)
        | SimAction::RepairDisk(_)
        | SimAction::StopFaults
        | SimAction::StopTransientFaults
        | SimAction::SetClockRate { .. }
        | SimAction::JumpClock { .. }
        | SimAction::FillDisk { .. }
        | SimAction::FreeDisk(_)
        | SimAction::Wipe(_)
        | SimAction::CorruptRecord { .. }
        | SimAction::Misdirect { .. }
        | SimAction::LoseWrite(_)
        | SimAction::CorruptVote(_)
        | SimAction::CorruptSnapshot(_)
        | SimAction::Clog { .. }
        | SimAction::Unclog { .. }
        | SimAction::Join(_)
        | SimAction::Propose { .. }
        | SimAction::ConfirmMap(_)
        | SimAction::Link { .. }
        | SimAction::AdaptTimeouts
        | SimAction::Timeouts(_) => t!("effect.playground_only").into(),
    }
}

/// An HTTP request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Request {
    pub method: &'static str,
    /// Path and query, relative to the page.
    pub path: String,
    pub body: Option<String>,
}

impl Request {
    /// The error response for a request that must not be sent. Browsers treat the keys `.` and `..`
    /// as path segments, however they are encoded, so the request would reach a different route.
    #[must_use]
    pub fn local_rejection(&self) -> Option<Reply> {
        let route = self.path.split('?').next().unwrap_or_default();
        let problem = matches!(route, "v1/kv/." | "v1/kv/..").then(|| Problem {
            detail: t!("outcome.bad_key").to_string(),
            ..Problem::default()
        })?;
        Some(Reply {
            status: 400,
            body: serde_json::to_string(&problem).unwrap_or_default(),
            ..Reply::default()
        })
    }
}

/// The request for a write or a read. `None` for the other operations, which Data offers.
#[must_use]
pub fn request_for(op: &Op, node: u64) -> Option<Request> {
    match op {
        Op::Put { key, value } => Some(Request {
            method: "PUT",
            path: key_path(&unescape_key(key), "", node),
            body: Some(value.clone()),
        }),
        Op::Get { key, mode } => Some(read_request(&unescape_key(key), *mode, node)),
        Op::CompareAndSet { .. } | Op::Delete { .. } => None,
    }
}

#[must_use]
pub fn read_request(key: &[u8], mode: ReadMode, node: u64) -> Request {
    Request {
        method: "GET",
        path: key_path(key, &format!("read={}&", mode.name()), node),
        body: None,
    }
}

/// Each parameter in `query` ends with `&`.
fn key_path(key: &[u8], query: &str, node: u64) -> String {
    let path = format!("v1/kv/{}?{query}", encode_bytes(key));
    match node {
        ANY_NODE => path.trim_end_matches(['?', '&']).to_string(),
        node => format!("{path}node={node}"),
    }
}

/// Values are truncated to this length, since every client's recent results stay in memory.
const MAX_VALUE_CHARS: usize = 32_768;

/// An HTTP response, with the headers that the UI uses.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reply {
    /// HTTP status.
    pub status: u16,
    /// Body as text.
    pub body: String,
    /// The value of the `raftwerk-revision` header.
    pub revision: Option<String>,
    /// The value of the `raftwerk-node` header.
    pub node: Option<String>,
    /// The value of the `raftwerk-age-ms` header.
    pub age: Option<String>,
    /// The value of the `raftwerk-range` header.
    pub range: Option<String>,
}

impl Reply {
    /// Whether a write may have been applied despite this error.
    #[must_use]
    pub fn may_have_executed(&self) -> bool {
        may_have_executed(self.status, Some(&problem(self)))
    }
}

/// An operation's result text, and its status: `ok`, `failed` or `unknown`.
pub type Outcome = (String, &'static str);

/// Converts an operation's response into its outcome.
#[must_use]
pub fn parse_outcome(op: &Op, reply: &Reply) -> Outcome {
    let from = reply.node.as_ref().map_or(String::new(), |node| {
        format!(" {}", t!("outcome.from_node", node))
    });
    let revision = reply.revision.as_ref().map_or(String::new(), |revision| {
        format!(", {}", t!("outcome.revision", revision))
    });
    match (op, reply.status) {
        (Op::Get { mode, .. }, 200) => {
            let age = match (mode, &reply.age) {
                (ReadMode::Stale, Some(age)) => format!(", {}", t!("outcome.max_age", age)),
                (ReadMode::Stale, None) => format!(", {}", t!("outcome.age_unknown")),
                _ => String::new(),
            };
            (
                format!("{}{revision}{age}", truncate_value(&reply.body)),
                "ok",
            )
        }
        (Op::Get { .. }, 404) => (t!("outcome.absent").to_string(), "ok"),
        (_, 200..=299) => (t!("outcome.done", from, revision), "ok"),
        // A write that timed out may still be applied, whereas a read has no effect.
        (Op::Get { .. }, _) => (describe_problem(reply), "failed"),
        _ if reply.may_have_executed() => (describe_problem(reply), "unknown"),
        _ => (describe_problem(reply), "failed"),
    }
}

/// The outcome after a timeout or a broken connection. A write may still have been applied.
#[must_use]
pub fn no_response_outcome(op: &Op, reason: &str) -> Outcome {
    match op {
        Op::Get { .. } => (reason.to_string(), "failed"),
        _ => (t!("outcome.maybe_applied", reason), "unknown"),
    }
}

/// The most specific error message that a response offers.
#[must_use]
pub fn describe_problem(reply: &Reply) -> String {
    let problem = problem(reply);
    match (problem.detail.is_empty(), problem.kind.is_empty()) {
        // The server's advice is for the CLI and the API.
        _ if reply.status == 401 => t!("own.signed_out").to_string(),
        // A node cannot tell which, and the header has the same two names.
        _ if problem.error_kind() == ErrorKind::NoLeader => t!("own.no_leader").to_string(),
        (false, _) => without_markup(&problem.detail),
        (true, false) => problem.kind,
        (true, true) => t!("outcome.http_status", status = reply.status),
    }
}

/// The server marks commands with backticks, which are meant for a terminal.
#[must_use]
pub fn without_markup(message: &str) -> String {
    message.replace('`', "")
}

/// Parses the problem details in a response. Returns an empty problem if the body has another
/// format.
#[must_use]
pub fn problem(reply: &Reply) -> Problem {
    serde_json::from_str(&reply.body).unwrap_or_default()
}

/// Truncates a value to [`MAX_VALUE_CHARS`] characters, with a note of its full size.
fn truncate_value(text: &str) -> String {
    match text.char_indices().nth(MAX_VALUE_CHARS) {
        None => text.to_string(),
        Some((end, _)) => t!(
            "outcome.truncated",
            start = &text[..end],
            bytes = text.len()
        ),
    }
}

/// Percent-encoding of everything but unreserved characters.
#[must_use]
pub fn encode(text: &str) -> String {
    encode_bytes(text.as_bytes())
}

/// Like [`encode`], for arbitrary bytes.
#[must_use]
pub fn encode_bytes(bytes: &[u8]) -> String {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC
        .remove(b'-')
        .remove(b'.')
        .remove(b'_')
        .remove(b'~');
    percent_encode(bytes, ESCAPED).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reply(status: u16, body: &str) -> Reply {
        Reply {
            status,
            body: body.into(),
            revision: Some("7".into()),
            ..Reply::default()
        }
    }

    fn write() -> Op {
        Op::Put {
            key: "x".into(),
            value: "1".into(),
        }
    }

    #[test]
    fn operations_become_requests() {
        let get = Op::Get {
            key: r"a b/ü\xff".into(),
            mode: ReadMode::Stale,
        };
        assert_eq!(
            request_for(&get, 3).unwrap().path,
            "v1/kv/a%20b%2F%C3%BC%FF?read=stale&node=3"
        );
        let put = request_for(&write(), ANY_NODE).unwrap();
        assert_eq!(put.path, "v1/kv/x");
        assert_eq!(put.body.as_deref(), Some("1"));
        assert_eq!(request_for(&Op::Delete { key: "x".into() }, 2), None);
    }

    #[test]
    fn dot_segment_keys_are_not_sent() {
        let rejection =
            |key: &str| read_request(key.as_bytes(), ReadMode::Leader, 1).local_rejection();
        for key in [".", ".."] {
            let rejection = rejection(key).expect("the key is rejected");
            assert!(describe_problem(&rejection).contains("Nothing was done"));
        }
        assert!(
            ["...", "../a", "a/.."]
                .map(rejection)
                .iter()
                .all(Option::is_none)
        );
    }

    #[test]
    fn stale_read_reports_its_age() {
        let get = |mode| {
            let key = "x".into();
            Op::Get { key, mode }
        };
        // The `reply` helper sets revision 7.
        let known = Reply {
            age: Some("40".into()),
            ..reply(200, "1")
        };
        let result_text = |mode, reply: &Reply| parse_outcome(&get(mode), reply).0;
        assert!(result_text(ReadMode::Stale, &known).ends_with(", at most 40 ms old"));
        assert!(result_text(ReadMode::Stale, &reply(200, "1")).ends_with(", age unknown"));
        assert!(result_text(ReadMode::Leader, &reply(200, "1")).ends_with("revision 7"));
    }

    #[test]
    fn only_writes_have_unknown_outcomes() {
        assert_eq!(
            no_response_outcome(&write(), "no response in 6 s").1,
            "unknown"
        );
        let get = Op::Get {
            key: "x".into(),
            mode: ReadMode::Leader,
        };
        assert_eq!(no_response_outcome(&get, "no response in 6 s").1, "failed");
        assert_eq!(parse_outcome(&write(), &reply(504, "")).1, "unknown");
        assert_eq!(parse_outcome(&write(), &reply(502, "")).1, "unknown");
        assert_eq!(parse_outcome(&write(), &reply(503, "")).1, "unknown");
        let no_leader = r#"{"status":503,"kind":"no_leader","detail":""}"#;
        assert_eq!(parse_outcome(&write(), &reply(503, no_leader)).1, "failed");
        assert_eq!(parse_outcome(&write(), &reply(200, "{}")).1, "ok");
    }

    #[test]
    fn an_isolated_node_is_cut_both_ways_from_all() {
        let cuts = faults_for_action(&SimAction::Isolate(2), &[1, 2, 3]).unwrap();
        assert_eq!(cuts.len(), 4);
        assert!(cuts.contains(&Chaos::Cut { from: 3, to: 2 }));
        assert!(faults_for_action(&SimAction::Drop(1), &[1]).is_err());
    }

    #[test]
    fn error_message_falls_back_to_the_status() {
        let body = r#"{"status":503,"kind":"no_leader","detail":"No leader is known."}"#;
        assert!(describe_problem(&reply(503, body)).contains("no majority here"));
        let body = r#"{"status":503,"kind":"full","detail":"Run `raftwerk compact`."}"#;
        assert_eq!(describe_problem(&reply(503, body)), "Run raftwerk compact.");
        assert_eq!(describe_problem(&reply(401, body)), "your login had ended");
        assert_eq!(describe_problem(&reply(500, "oops")), "HTTP status 500");
    }
}
