//! Converts between JSON lines and the types of `protocol`.
//!
//! Decoding accepts what common JSON libraries produce for an empty value: `null` for an empty list
//! or a missing index, and `""` for no vote.

use crate::cluster::Setup;
use crate::protocol::{
    AppendEntries, Body, Entry, Input, LIST_KEY, Message, Node, Request, Response, Role, Session,
    State,
};
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::{Deserializer, Value};
use std::fmt;
use std::rc::Rc;

/// The largest integer that every JSON library represents exactly. Sums of these cannot overflow.
const MAX_INTEGER: f64 = (1_u64 << 53) as f64;

/// Why a JSON object is not a valid line of the protocol.
#[derive(Debug)]
pub enum DecodeError {
    MissingField {
        name: &'static str,
        expected: &'static str,
    },
    InvalidField {
        name: &'static str,
        expected: &'static str,
    },
    InvalidEntry,
    WrongSource(Node),
    UnknownDestination {
        cluster_size: usize,
    },
    UnknownType {
        dest: &'static str,
        expected: &'static str,
    },
}

impl fmt::Display for DecodeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::MissingField { name, expected } => write!(f, "`{name}` is missing; expected {expected}"),
            Self::InvalidField { name, expected } => write!(f, "expected `{name}` to be {expected}"),
            Self::InvalidEntry => f.write_str(
                r#"expected each entry of `log` to look like {"term":1,"command":...}, without placeholders"#,
            ),
            Self::WrongSource(node) => write!(f, "expected `src` to be \"{node}\", the `node_id` from `init`"),
            Self::UnknownDestination { cluster_size } => write!(
                f,
                "expected the destination `dest` to be \"check\", \"C1\" or \"S1\" to \"S{cluster_size}\""
            ),
            Self::UnknownType { dest, expected } => write!(f, "expected the type {expected} for `{dest}`"),
        }
    }
}

type Result<T> = std::result::Result<T, DecodeError>;

/// One line of a program's standard output.
pub enum Line {
    /// Not a JSON object.
    Text,
    State(Rc<State>),
    ResetTimer,
    Save,
    /// A response to `init`, as programs written for Jepsen's Maelstrom send it.
    InitOk,
    Message(Message),
    Response(i64, Response),
    ClientError,
}

/// The line that a node receives, without the newline.
pub fn encode(node: Node, input: &Input) -> String {
    let (src, body) = match input {
        Input::Message(message) => return message.line.to_string(),
        Input::Init {
            node_count,
            saved,
            snapshots,
        } => {
            let ids = Value::from_iter(Node::all(*node_count).map(|id| id.to_string()));
            let data = saved
                .as_deref()
                .and_then(|line| raw_field(raw_field(line, "body")?, "data"))
                .unwrap_or("null");
            let extension = if *snapshots {
                r#","snapshots":true"#
            } else {
                ""
            };
            // `msg_id` is there only for programs built on a library for Jepsen's Maelstrom, which
            // echoes it in `init_ok`.
            let fields =
                format!(r#""msg_id":1,"node_id":"{node}","node_ids":{ids},"saved":{data}"#);
            ("check", format!(r#""init",{fields}{extension}"#))
        }
        Input::Compact { index } => ("check", format!(r#""compact","index":{index}"#)),
        Input::ElectionTimeout => ("check", r#""election_timeout""#.into()),
        Input::HeartbeatTimeout => ("check", r#""heartbeat_timeout""#.into()),
        Input::Request(request) => ("C1", encode_request(request)),
    };
    format!(r#"{{"src":"{src}","dest":"{node}","body":{{"type":{body}}}}}"#)
}

/// The request's type, followed by its other fields.
fn encode_request(request: &Request) -> String {
    let mut body = format!(
        r#""{}","msg_id":{},"key":{}"#,
        request.name(),
        request.id,
        request.key
    );
    if let Some(value) = request.value {
        body += &format!(r#","value":{value}"#);
    }
    if let Some(Session { client_id, seq }) = request.session {
        body += &format!(r#","client_id":{client_id},"seq":{seq}"#);
    }
    body
}

/// The source text of a field of a valid JSON object. A `Value` would reorder keys and round numbers.
fn raw_field<'a>(mut rest: &'a str, name: &str) -> Option<&'a str> {
    /// Skips one delimiter (`{`, `:` or `,`) and consumes the JSON value after it. Returns the
    /// value and its source text.
    fn next<'a, T: DeserializeOwned>(rest: &mut &'a str) -> Option<(T, &'a str)> {
        let text = rest.trim_start().get(1..)?;
        let mut values = Deserializer::from_str(text).into_iter();
        let value = values.next()?.ok()?;
        let (source, tail) = text.split_at(values.byte_offset());
        *rest = tail;
        Some((value, source.trim_start()))
    }
    loop {
        let (key, _) = next::<String>(&mut rest)?;
        let (_, source) = next::<IgnoredAny>(&mut rest)?;
        if key == name {
            return Some(source);
        }
    }
}

/// Decodes a line that the node `src` printed. Its `dest` is a node, "C1" for the client, or
/// "check" for the checker itself. Programs written for Maelstrom, Jepsen's workbench with the same
/// message format, are accepted too.
pub fn decode(line: &Rc<str>, src: Node, setup: Setup) -> Result<Line> {
    let Ok(envelope @ Value::Object(_)) = serde_json::from_str(line) else {
        return Ok(Line::Text);
    };
    let expected = "an object, next to `src` and `dest` (print debug output to standard error)";
    let body = field(&envelope, "body", expected, |body| {
        body.is_object().then_some(body)
    })?;
    let kind = field(body, "type", "a string", Value::as_str)?;
    let dest = &envelope["dest"];
    // `src` is not checked for responses and forwarded requests, because Maelstrom programs pass
    // both on with only `dest` changed.
    if dest == "C1" {
        return client_response(kind, body);
    }
    if dest == "check" && kind == "init_ok" {
        return Ok(Line::InitOk);
    }
    let forwarded = envelope["src"] == "C1" && matches!(kind, "write" | "read" | "append");
    if node(&envelope["src"], setup.node_count) != Some(src) && !forwarded {
        return Err(DecodeError::WrongSource(src));
    }
    if dest == "check" {
        return match kind {
            "state" => Ok(Line::State(Rc::new(state(body, setup)?))),
            "reset_timer" => Ok(Line::ResetTimer),
            "save" => field(body, "data", "any JSON value", |_| Some(Line::Save)),
            _ => Err(DecodeError::UnknownType {
                dest: "check",
                expected: "`state`, `save` or `reset_timer`",
            }),
        };
    }
    Ok(Line::Message(Message {
        src,
        dest: node(dest, setup.node_count).ok_or(DecodeError::UnknownDestination {
            cluster_size: setup.node_count,
        })?,
        body: message(kind, body, setup)?,
        line: line.clone(),
    }))
}

/// Decodes a line that is addressed to the client.
fn client_response(kind: &str, body: &Value) -> Result<Line> {
    let read_value = |value: &Value| match value.as_array() {
        Some(items) => items
            .iter()
            .map(integer)
            .collect::<Option<_>>()
            .map(Response::ReadList),
        None => nullable(value).map(Response::Read),
    };
    let response = match kind {
        "write_ok" => Response::Written,
        "append_ok" => Response::Appended,
        "read_ok" => {
            let expected = "an integer, a list of appended integers, or null for a missing key";
            field(body, "value", expected, read_value)?
        }
        "error" => return Ok(Line::ClientError),
        _ => {
            return Err(DecodeError::UnknownType {
                dest: "C1",
                expected: "`write_ok`, `read_ok`, `append_ok` or `error`",
            });
        }
    };
    Ok(Line::Response(number(body, "in_reply_to")?, response))
}

/// Why a line that looks like a message is not valid JSON.
pub fn syntax_error(line: &str) -> Option<serde_json::Error> {
    let line = Some(line).filter(|line| line.contains("dest") && line.contains("body"))?;
    serde_json::from_str::<Value>(line).err()
}

/// Decodes the body of a message between nodes.
fn message(kind: &str, body: &Value, setup: Setup) -> Result<Body> {
    // Programs written for Jepsen's Maelstrom call a response `X_ok` instead of `X_res`. An `X_ok`
    // that does not decode as a standard response is one of the program's custom types.
    if let Some(request) = kind.strip_suffix("_ok") {
        let as_standard_response = message(&format!("{request}_res"), body, setup)
            .ok()
            .filter(|body| !body.is_custom());
        return Ok(as_standard_response.unwrap_or_else(|| Body::Custom(kind.into())));
    }
    let flag = |name| field(body, name, "true or false", Value::as_bool);
    Ok(match kind {
        "request_vote" => Body::RequestVote {
            term: number(body, "term")?,
            last_log_index: number_or_minus_one(body, "last_log_index")?,
            last_log_term: number_or_minus_one(body, "last_log_term")?,
        },
        "request_vote_res" => Body::RequestVoteRes {
            term: number(body, "term")?,
            vote_granted: flag("vote_granted")?,
        },
        "append_entries" => Body::AppendEntries(AppendEntries {
            term: number(body, "term")?,
            prev_log_index: number_or_minus_one(body, "prev_log_index")?,
            prev_log_term: number_or_minus_one(body, "prev_log_term")?,
            entry_count: list(body, "entries")?.len(),
            leader_commit: number_or_minus_one(body, "leader_commit")?,
        }),
        "append_entries_res" => Body::AppendEntriesRes {
            term: number(body, "term")?,
            success: flag("success")?,
            match_index: integer(&body["match_index"]),
        },
        "install_snapshot" if setup.snapshots => Body::InstallSnapshot {
            term: number(body, "term")?,
            last_included_index: number(body, "last_included_index")?,
            last_included_term: number(body, "last_included_term")?,
        },
        "install_snapshot_res" if setup.snapshots => Body::InstallSnapshotRes {
            term: number(body, "term")?,
        },
        _ => Body::Custom(kind.into()),
    })
}

/// Decodes a `state` line. Its indexes become positions, which always count from 1.
fn state(body: &Value, setup: Setup) -> Result<State> {
    let role = |role: &Value| match role.as_str()? {
        "follower" => Some(Role::Follower),
        "candidate" => Some(Role::Candidate),
        "leader" => Some(Role::Leader),
        _ => None,
    };
    // `Some(None)` is a valid "no vote", and `None` is an invalid value.
    let vote = |vote: &Value| match vote.is_null() || vote == "" {
        true => Some(None),
        false => node(vote, setup.node_count).map(Some),
    };
    let mut state = State {
        role: field(body, "role", r#""follower", "candidate" or "leader""#, role)?,
        term: number(body, "term")?,
        voted_for: field(body, "voted_for", r#"null or a node ID such as "S1""#, vote)?,
        log: list(body, "log")?
            .iter()
            .map(entry)
            .collect::<Result<_>>()?,
        first_index: match body["first_index"] {
            Value::Null => 1,
            _ => number(body, "first_index")?,
        },
        ..State::default()
    };
    state.commit = state.position_of(number_or_minus_one(body, "commit_index")?);
    if setup.snapshots && !body["snapshot_index"].is_null() {
        state.snapshot_len = state.position_of(number(body, "snapshot_index")?);
    }
    if state.snapshot_len > 0 {
        state.snapshot_term = number(body, "snapshot_term")?;
    }
    Ok(state)
}

fn entry(entry: &Value) -> Result<Entry> {
    let term = integer(&entry["term"]).ok_or(DecodeError::InvalidEntry)?;
    let command = &entry["command"];
    // Any command other than a well-formed write, append or read counts as a no-op.
    let write = integer(&command["key"]).zip(integer(&command["value"]));
    let write = write.filter(|(key, _)| {
        let expected_type = if *key == LIST_KEY { "append" } else { "write" };
        command["type"] == expected_type
    });
    let read = integer(&command["key"]).filter(|_| command["type"] == "read");
    Ok(Entry { term, write, read })
}

/// Reads a required field. `expected` describes the values that `read` accepts.
fn field<'a, T>(
    object: &'a Value,
    name: &'static str,
    expected: &'static str,
    read: impl FnOnce(&'a Value) -> Option<T>,
) -> Result<T> {
    let value = object
        .get(name)
        .ok_or(DecodeError::MissingField { name, expected })?;
    read(value).ok_or(DecodeError::InvalidField { name, expected })
}

fn number(object: &Value, name: &'static str) -> Result<i64> {
    field(object, name, "an integer", integer)
}

/// Reads an index or term. Null means "no entry", and becomes -1.
fn number_or_minus_one(object: &Value, name: &'static str) -> Result<i64> {
    Ok(field(object, name, "an integer", nullable)?.unwrap_or(-1))
}

/// Reads a list. Null counts as empty, because Go encodes a nil slice that way.
fn list<'a>(object: &'a Value, name: &'static str) -> Result<&'a [Value]> {
    field(object, name, "a list", |value| match value {
        Value::Null => Some(&[][..]),
        _ => value.as_array().map(Vec::as_slice),
    })
}

/// Also accepts `1.0`, because some JSON libraries have only floating-point numbers.
fn integer(value: &Value) -> Option<i64> {
    let number = value.as_f64()?;
    (number.fract() == 0.0 && number.abs() <= MAX_INTEGER).then_some(number as i64)
}

/// Accepts an integer or null. The outer `None` means that the value is neither.
fn nullable(value: &Value) -> Option<Option<i64>> {
    match value {
        Value::Null => Some(None),
        _ => integer(value).map(Some),
    }
}

/// Parses the ID of a node in a cluster of `node_count` nodes.
fn node(value: &Value, node_count: usize) -> Option<Node> {
    match value.as_str()?.as_bytes() {
        [b'S', digit @ b'1'..=b'9'] => Node::all(node_count).nth(usize::from(digit - b'1')),
        _ => None,
    }
}
