//! Web UI views of client operations and of in-flight requests, responses and snapshot chunks.

use crate::base::action::Op;
use crate::base::text::t;
use crate::base::transact;
use crate::hardware::network::{ClientRequest, Content, Reply, ReplyBody, RequestBody};
use crate::world::clients::{Client, FinishedOperation, Operation, OperationOutcome};
use raftwerk_core::Refusal;
use raftwerk_kv::{Command, CommandResult, KeyValue, Request, StoreError};
use raftwerk_wire::client::ReadMode;
use raftwerk_wire::explain::refusal;
use raftwerk_wire::view::{ClientView, MessageView, NodeField, OperationView, show_bytes};

/// The full view of a client.
pub(crate) fn client(client: &Client) -> ClientView {
    ClientView {
        id: client.id,
        leader: client.leader,
        current: client.current.as_ref().map(pending),
        done: client.finished.iter().map(finished).collect(),
    }
}

/// A reduced client view for the cluster animation, with only the last finished operation.
pub(crate) fn client_outline(client: &Client) -> ClientView {
    ClientView {
        id: client.id,
        leader: client.leader,
        current: client.current.as_ref().map(pending),
        done: client.finished.back().map(finished).into_iter().collect(),
    }
}

fn mode(op: &Op) -> Option<String> {
    match op {
        Op::Get { mode, .. } => Some(mode.name().to_string()),
        _ => None,
    }
}

fn pending(operation: &Operation) -> OperationView {
    OperationView {
        text: operation.op.to_string(),
        label: operation.op.label(),
        node: operation.node,
        mode: mode(&operation.op),
        started: operation.started,
        ended: None,
        answer: None,
        read: None,
        outcome: None,
    }
}

fn finished(operation: &FinishedOperation) -> OperationView {
    let (outcome, description) = describe_outcome(&operation.op, &operation.outcome);
    OperationView {
        text: operation.op.to_string(),
        label: operation.op.label(),
        node: operation.node,
        mode: mode(&operation.op),
        started: operation.started,
        ended: Some(operation.ended),
        answer: Some(description),
        read: match &operation.outcome {
            OperationOutcome::Read { item, .. } => item.as_ref().map(key_value),
            _ => None,
        },
        outcome: Some(outcome.to_string()),
    }
}

/// An operation's outcome (`ok`, `failed` or `unknown`) and its localized description.
fn describe_outcome(op: &Op, outcome: &OperationOutcome) -> (&'static str, String) {
    match outcome {
        OperationOutcome::Read { item: None, age } => (
            "ok",
            t!("op.missing", key = op.key(), age = age_suffix(op, *age)),
        ),
        OperationOutcome::Read {
            item: Some(item),
            age,
        } => (
            "ok",
            format!("{}{}", describe_item(item), age_suffix(op, *age)),
        ),
        OperationOutcome::Written(response) => describe_write(op, response),
        OperationOutcome::Failed(reason) => ("failed", t!(reason).to_string()),
        OperationOutcome::Unknown(reason) => ("unknown", t!("op.unknown", why = t!(reason))),
    }
}

/// Formats the age of a stale read.
fn age_suffix(op: &Op, age: Option<u64>) -> String {
    let stale = ReadMode::Stale;
    match (op, age) {
        (Op::Get { mode, .. }, Some(age)) if *mode == stale => {
            format!(" ({})", t!("op.age", ms = age.div_ceil(1_000)))
        }
        (Op::Get { mode, .. }, None) if *mode == stale => format!(" ({})", t!("op.age_unknown")),
        _ => String::new(),
    }
}

fn describe_item(item: &KeyValue) -> String {
    t!(
        "op.found",
        pair = key_value(item),
        revision = item.mod_revision
    )
}

/// The value is not truncated, because the client asked to read it.
fn key_value(item: &KeyValue) -> String {
    format!(
        "{}={}",
        show_bytes(&item.key),
        String::from_utf8_lossy(&item.value)
    )
}

/// Like `describe_outcome`, for a write that the store has executed.
fn describe_write(op: &Op, response: &CommandResult) -> (&'static str, String) {
    match response {
        CommandResult::Put { revision, .. } => ("ok", t!("op.written_as_revision", revision)),
        CommandResult::Deleted {
            previous: Some(_),
            revision,
        } => ("ok", t!("op.deleted_as_revision", revision)),
        CommandResult::Deleted { previous: None, .. } => {
            ("ok", t!("op.was_not_set", key = op.key()))
        }
        CommandResult::Compared {
            succeeded: true,
            revision,
            ..
        } => ("ok", t!("op.written_as_revision", revision)),
        CommandResult::Compared {
            current: Some(item),
            ..
        } => ("failed", t!("op.mismatch", found = describe_item(item))),
        CommandResult::Compared { current: None, .. } => {
            ("failed", t!("op.mismatch_missing", key = op.key()))
        }
        CommandResult::Rejected(StoreError::Moved) => {
            ("failed", t!("op.another_range_key").to_string())
        }
        other => ("ok", format!("{other:?}")),
    }
}

/// The view of an in-flight request.
pub(crate) fn request(client_request: &ClientRequest, with_fields: bool) -> MessageView {
    let request = match &client_request.body {
        RequestBody::Write(command) => Request::decode(command).ok(),
        RequestBody::Read { .. } => None,
    };
    let kind = match (
        &client_request.body,
        request.as_ref().map(|request| &request.command),
    ) {
        (RequestBody::Read { .. }, _) => "Get",
        (_, Some(Command::Put { .. })) => "Put",
        (_, Some(Command::Delete { .. })) => "Delete",
        (_, Some(Command::CompareAndSet { .. })) => "CompareAndSet",
        (_, Some(Command::OpenSession)) => "OpenSession",
        (_, Some(Command::Transaction(_))) => "Transaction",
        _ => "Request",
    };
    let mut fields = Vec::new();
    if with_fields {
        let mut field = |name: &str, value: String| fields.push((name.to_string(), value));
        match (&client_request.body, &request) {
            (RequestBody::Read { key, mode }, _) => {
                field(t!("op.asks"), format!("get {}", show_bytes(key)));
                field(t!("op.read"), mode.name().to_string());
            }
            (_, Some(request)) => field(t!("op.asks"), request.describe()),
            _ => {}
        }
        if let Some(tag) = request.and_then(|request| request.session) {
            field(t!("op.session"), tag.session.to_string());
            field(t!("op.sequence"), tag.sequence.to_string());
        }
        field(t!("op.attempt"), client_request.attempt.to_string());
    }
    MessageView {
        kind: kind.to_string(),
        term: 0,
        reply: false,
        accepted: None,
        fields,
        ..MessageView::default()
    }
}

/// The view of an in-flight response to `op`.
pub(crate) fn response(reply: &Reply, op: Option<&Op>, with_fields: bool) -> MessageView {
    // The term is 0 for a response that does not carry one.
    let (term, accepted) = match &reply.result {
        ReplyBody::Done { id, .. } => (id.term.0, Some(true)),
        ReplyBody::Read { .. } => (0, Some(true)),
        ReplyBody::Refused(Refusal::NotLeader { term, .. }) => (term.0, Some(false)),
        ReplyBody::Refused(_) | ReplyBody::Lost | ReplyBody::StaleMap => (0, Some(false)),
        ReplyBody::Unknown => (0, None),
    };
    let mut fields = Vec::new();
    let mut node_fields = Vec::new();
    if with_fields {
        fields = reply_fields(&reply.result, op);
        if let ReplyBody::Refused(Refusal::NotLeader {
            hint: Some(leader), ..
        }) = &reply.result
        {
            let name = t!("op.names_as_leader").to_string();
            node_fields.push((name, NodeField::Node(*leader)));
        }
        fields.push((t!("op.attempt").to_string(), reply.attempt.to_string()));
    }
    MessageView {
        kind: "Answer".to_string(),
        read: match &reply.result {
            ReplyBody::Read { item, .. } => item.as_ref().map(key_value),
            _ => None,
        },
        term,
        reply: true,
        accepted,
        fields,
        node_fields,
        ..MessageView::default()
    }
}

/// The localized (name, value) pairs that the message inspector shows for a response.
fn reply_fields(result: &ReplyBody, op: Option<&Op>) -> Vec<(String, String)> {
    let mut fields = Vec::new();
    let mut field = |name: &str, value: String| fields.push((name.to_string(), value));
    match result {
        ReplyBody::Done {
            id,
            result: response,
        } => {
            let text = match (response, op) {
                (CommandResult::SessionOpened { session }, _) => t!("op.session_open", session),
                (response, Some(op)) => {
                    describe_write(op, &transact::as_compare_response(response.clone())).1
                }
                (response, None) => format!("{response:?}"),
            };
            field(t!("op.says"), text);
            field(t!("op.entry"), id.to_string());
        }
        ReplyBody::Read {
            item, applied, age, ..
        } => {
            let value = item
                .as_ref()
                .map_or(t!("op.not_set").to_string(), describe_item);
            let age_suffix = op.map_or_else(String::new, |op| age_suffix(op, *age));
            field(t!("op.says"), format!("{value}{age_suffix}"));
            field(t!("op.covers_entries_up"), applied.to_string());
        }
        ReplyBody::Refused(Refusal::NotLeader { hint, .. }) => {
            field(t!("op.refused"), t!("op.not_leader").to_string());
            let hint_text = hint.map_or(t!("op.nobody").to_string(), |node| node.to_string());
            field(t!("op.names_as_leader"), hint_text);
        }
        ReplyBody::Refused(reason) => field(t!("op.refused"), refusal(*reason)),
        ReplyBody::Lost | ReplyBody::StaleMap => {
            field(t!("op.outcome"), t!("op.certainly_not_done").to_string())
        }
        ReplyBody::Unknown => field(t!("op.outcome"), t!("op.may_have_been_done").to_string()),
    }
    fields
}

/// The view of an in-flight snapshot chunk or acknowledgement.
pub(crate) fn snapshot_transfer(content: &Content, with_fields: bool) -> Option<MessageView> {
    let field = |name: &str, value: String| (name.to_string(), value);
    let is_reply = matches!(content, Content::ChunkAck(_));
    let (kind, term, accepted, mut fields) = match content {
        Content::Chunk(chunk) => {
            let to = chunk.offset + chunk.bytes.len() as u64;
            let fields = vec![
                field(t!("op.snapshot_up"), chunk.meta.last.to_string()),
                field(t!("op.bytes"), t!("op.byte_range", from = chunk.offset, to)),
                field(t!("op.total_bytes"), chunk.meta.bytes.to_string()),
            ];
            ("SnapshotChunk", chunk.lane.term, None, fields)
        }
        Content::ChunkAck(ack) => {
            let on_disk = if ack.staged {
                t!("op.yes")
            } else {
                t!("op.no")
            };
            let fields = vec![
                field(t!("op.snapshot_up"), ack.last.to_string()),
                field(t!("op.bytes_received"), ack.received_bytes.to_string()),
                field(t!("op.complete_disk"), on_disk.to_string()),
            ];
            ("SnapshotChunkReply", ack.lane.term, Some(true), fields)
        }
        _ => return None,
    };
    if !with_fields {
        fields.clear();
    }
    Some(MessageView {
        kind: kind.to_string(),
        term: term.0,
        reply: is_reply,
        accepted,
        fields,
        ..MessageView::default()
    })
}
