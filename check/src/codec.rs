//! Converts between JSON lines and the types of `protocol`.
//!
//! Decoding accepts what common JSON libraries produce for an empty value: `null` for an empty list
//! or a missing index, and `""` for no vote.

use crate::protocol::{
    AppendEntries, Body, Entry, Input, Message, Node, Request, Response, Role, State,
};
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::{Deserializer, Value};
use std::rc::Rc;

/// The largest integer that every JSON library represents exactly. Sums of these cannot overflow.
const MAX_INTEGER: f64 = (1_u64 << 53) as f64;

/// One line of a program's standard output.
pub enum Line {
    /// Not a JSON object.
    Text,
    State(Rc<State>),
    ResetTimer,
    Save,
    /// Maelstrom's response to `init`.
    InitOk,
    Message(Message),
    Response(i64, Response),
    ClientError,
}

/// The line that a node receives, without the newline.
pub fn encode(node: Node, input: &Input) -> String {
    let (src, body) = match input {
        Input::Message(message) => return message.line.to_string(),
        Input::Init { size, saved } => {
            let ids = Value::from_iter(Node::all(*size).map(|id| id.to_string()));
            let body = saved.as_deref().and_then(|line| raw_field(line, "body"));
            let data = body
                .and_then(|body| raw_field(body, "data"))
                .unwrap_or("null");
            (
                "check",
                format!(r#""init","node_id":"{node}","node_ids":{ids},"saved":{data}"#),
            )
        }
        Input::ElectionTimeout => ("check", r#""election_timeout""#.into()),
        Input::HeartbeatTimeout => ("check", r#""heartbeat_timeout""#.into()),
        Input::Request(Request { id, key, value }) => match value {
            Some(value) => (
                "C1",
                format!(r#""write","msg_id":{id},"key":{key},"value":{value}"#),
            ),
            None => ("C1", format!(r#""read","msg_id":{id},"key":{key}"#)),
        },
    };
    format!(r#"{{"src":"{src}","dest":"{node}","body":{{"type":{body}}}}}"#)
}

/// The source text of a field of a valid JSON object. A `Value` would reorder keys and round numbers.
fn raw_field<'a>(mut rest: &'a str, name: &str) -> Option<&'a str> {
    /// Skips one delimiter and consumes the value after it.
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

/// Decodes a line from `src` in a cluster of `size` nodes. An error says what was expected.
pub fn decode(line: &Rc<str>, src: Node, size: usize) -> Result<Line, String> {
    let Ok(envelope @ Value::Object(_)) = serde_json::from_str(line) else {
        return Ok(Line::Text);
    };
    let expected = "an object, next to `src` and `dest` (print debug output to standard error)";
    let body = field(&envelope, "body", expected, |body| {
        body.is_object().then_some(body)
    })?;
    // Maelstrom nodes forward a client's request by changing only `dest`.
    let forwarded =
        || envelope["src"] == "C1" && (body["type"] == "write" || body["type"] == "read");
    if node(&envelope["src"], size) != Some(src) && !forwarded() {
        return Err(format!(
            "expected `src` to be \"{src}\", the `node_id` from `init`"
        ));
    }
    let kind = field(body, "type", "a string", Value::as_str)?;
    let response = |response| Ok(Line::Response(number(body, "in_reply_to")?, response));
    match (envelope["dest"].as_str(), kind) {
        (Some("check"), "state") => Ok(Line::State(Rc::new(state(body, size)?))),
        (Some("check"), "reset_timer") => Ok(Line::ResetTimer),
        (Some("check"), "save") => field(body, "data", "any JSON value", |_| Some(Line::Save)),
        (Some("check"), "init_ok") => Ok(Line::InitOk),
        (Some("check"), _) => Err("expected the type `state`, `save` or `reset_timer` for `check`".into()),
        (Some("C1"), "write_ok") => response(Response::Written),
        (Some("C1"), "read_ok") => {
            let expected = "an integer, or null for a missing key";
            response(Response::Read(field(body, "value", expected, nullable)?))
        }
        (Some("C1"), "error") => Ok(Line::ClientError),
        (Some("C1"), _) => Err("expected the type `write_ok`, `read_ok` or `error` for `C1`".into()),
        _ => Ok(Line::Message(Message {
            src,
            dest: node(&envelope["dest"], size).ok_or_else(|| {
                format!("expected the destination `dest` to be \"check\", \"C1\" or \"S1\" to \"S{size}\"")
            })?,
            body: message(kind, body)?,
            line: line.clone(),
        })),
    }
}

/// Why a line that looks like a message is not valid JSON.
pub fn syntax_error(line: &str) -> Option<serde_json::Error> {
    let line = Some(line).filter(|line| line.contains("dest") && line.contains("body"))?;
    serde_json::from_str::<Value>(line).err()
}

fn message(kind: &str, body: &Value) -> Result<Body, String> {
    let flag = |name| field(body, name, "true or false", Value::as_bool);
    Ok(match kind {
        "request_vote" => Body::RequestVote {
            term: number(body, "term")?,
            last_log_index: number_or_none(body, "last_log_index")?,
            last_log_term: number_or_none(body, "last_log_term")?,
        },
        "request_vote_res" => Body::RequestVoteRes {
            term: number(body, "term")?,
            vote_granted: flag("vote_granted")?,
        },
        "append_entries" => Body::AppendEntries(AppendEntries {
            term: number(body, "term")?,
            prev_log_index: number_or_none(body, "prev_log_index")?,
            prev_log_term: number_or_none(body, "prev_log_term")?,
            entries: list(body, "entries")?.len(),
            leader_commit: number_or_none(body, "leader_commit")?,
        }),
        "append_entries_res" => Body::AppendEntriesRes {
            term: number(body, "term")?,
            success: flag("success")?,
        },
        _ => Body::Custom(kind.into()),
    })
}

fn state(body: &Value, size: usize) -> Result<State, String> {
    let role = |role: &Value| match role.as_str()? {
        "follower" => Some(Role::Follower),
        "candidate" => Some(Role::Candidate),
        "leader" => Some(Role::Leader),
        _ => None,
    };
    let vote = |vote: &Value| match vote.is_null() || vote == "" {
        true => Some(None),
        false => node(vote, size).map(Some),
    };
    let mut state = State {
        role: field(body, "role", r#""follower", "candidate" or "leader""#, role)?,
        term: number(body, "term")?,
        voted_for: field(body, "voted_for", r#"null or a node ID such as "S1""#, vote)?,
        log: list(body, "log")?
            .iter()
            .map(entry)
            .collect::<Result<_, _>>()?,
        commit: 0,
        first_index: match body["first_index"] {
            Value::Null => 1,
            _ => number(body, "first_index")?,
        },
    };
    state.commit = state.position(number_or_none(body, "commit_index")?);
    Ok(state)
}

fn entry(entry: &Value) -> Result<Entry, String> {
    let term = integer(&entry["term"]).ok_or(
        r#"expected each entry of `log` to look like {"term":1,"command":...}, without placeholders"#,
    )?;
    let command = &entry["command"];
    let write = integer(&command["key"]).zip(integer(&command["value"]));
    let write = write.filter(|_| command["type"] == "write");
    Ok(Entry { term, write })
}

fn field<'a, T>(
    object: &'a Value,
    name: &str,
    expected: &str,
    read: impl FnOnce(&'a Value) -> Option<T>,
) -> Result<T, String> {
    let value = object.get(name);
    let value = value.ok_or_else(|| format!("`{name}` is missing; expected {expected}"))?;
    read(value).ok_or_else(|| format!("expected `{name}` to be {expected}"))
}

fn number(object: &Value, name: &str) -> Result<i64, String> {
    field(object, name, "an integer", integer)
}

fn number_or_none(object: &Value, name: &str) -> Result<i64, String> {
    Ok(field(object, name, "an integer", nullable)?.unwrap_or(-1))
}

fn list<'a>(object: &'a Value, name: &str) -> Result<&'a [Value], String> {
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

fn nullable(value: &Value) -> Option<Option<i64>> {
    match value {
        Value::Null => Some(None),
        _ => integer(value).map(Some),
    }
}

fn node(value: &Value, size: usize) -> Option<Node> {
    match value.as_str()?.as_bytes() {
        [b'S', digit @ b'1'..=b'9'] => Node::all(size).nth(usize::from(digit - b'1')),
        _ => None,
    }
}
