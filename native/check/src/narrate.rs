//! Describes steps and states in words, using the program's own indexes.

use crate::cluster::{Sent, Step, Trigger};
use crate::codec;
use crate::protocol::{Body, Entry, LIST_KEY, Node, Request, Response, Role, State, common_prefix};
use raftwerk_wire::recording::Caption;
use std::fmt::Display;

/// Limits for quoting a program's output.
const MAX_CHARS: usize = 600;
const MAX_LINES: usize = 30;

/// A step in words, with its input and the end of its output.
pub fn caption(step: &Step) -> Caption {
    Caption {
        age: 0,
        text: describe(step),
        input: excerpt(&codec::encode(step.action.node, &step.input)),
        output: tail(&step.output.lines.join("\n")),
        stderr: tail(&step.output.stderr),
    }
}

/// One sentence: what the node received, and what it did.
pub fn describe(step: &Step) -> String {
    let (node, before, after) = step.parts();
    let mut parts = vec![match &step.action.trigger {
        Trigger::Start => return format!("{node} starts"),
        Trigger::Restart if after.snapshot_len > 0 => format!(
            "restarts from its snapshot up to entry {}",
            after.program_index(after.snapshot_len)
        ),
        Trigger::Restart => "restarts".into(),
        Trigger::ElectionTimeout => "times out".into(),
        Trigger::HeartbeatTimeout if step.sent.is_empty() => "gets a heartbeat timeout".into(),
        Trigger::HeartbeatTimeout => "sends heartbeats".into(),
        Trigger::Deliver(sent) => delivery(step, sent) + &origin(step, sent),
        Trigger::Compact => format!(
            "compacts its log up to entry {}",
            before.program_index(before.commit)
        ),
        Trigger::Request(request @ Request { id, key, value, .. }) => match value {
            Some(value) => format!(
                "receives request {id} ({} {value} to key {key})",
                request.name()
            ),
            None => format!("receives request {id} (read key {key})"),
        },
    }];
    // Mention a new role. Mention a new term too, unless the node accepted a request, which implies
    // that it has adopted the request's term.
    if before.role != after.role || before.term != after.term && step.accepted() != Some(true) {
        let article = if after.is_leader() { "the" } else { "a" };
        parts.push(format!("is {article} {}", role_and_term(after)));
    }
    // Mention entries that the node appended by itself. Received entries are described above.
    let received_snapshot = matches!(step.received_body(), Some(Body::InstallSnapshot { .. }));
    if after.log.len() > before.log.len() && step.accepted().is_none() && !received_snapshot {
        parts.push(format!(
            "appends {}",
            entry_range(after, before.log.len(), after.log.len())
        ));
    }
    if after.commit > before.commit {
        parts.push(format!(
            "commits {}",
            entry_range(after, before.commit, after.commit)
        ));
    }
    let is_explained = matches!(step.action.trigger, Trigger::Compact | Trigger::Restart);
    if after.snapshot_len > before.snapshot_len && !is_explained && !received_snapshot {
        parts.push(format!(
            "compacts its log up to entry {}",
            after.program_index(after.snapshot_len)
        ));
    }
    parts.extend(
        step.output
            .responses
            .iter()
            .map(|(id, response)| match response {
                Response::Written | Response::Appended => format!("acknowledges request {id}"),
                Response::ReadList(values) => format!("returns {} for request {id}", list(values)),
                Response::Read(value) => format!("returns {} for request {id}", or_null(*value)),
            }),
    );
    if !step.completed {
        parts.push("fails".into());
    }
    excerpt(&match &parts[..] {
        [first @ .., last] if !first.is_empty() => {
            format!("{node} {} and {last}", first.join(", "))
        }
        _ => format!("{node} {}", parts.concat()),
    })
}

/// Says in which step a message was sent, unless that is the previous step. For a duplicate, says
/// in which step it was first delivered.
fn origin(step: &Step, sent: &Sent) -> String {
    match (sent.first_delivery.get(), &sent.message.body) {
        (Some(first), _) if *first < step.number => format!(" (duplicate of step {first})"),
        _ if sent.step_number + 1 == step.number => String::new(),
        (_, Body::RequestVote { .. }) => format!(" (requested in step {})", sent.step_number),
        _ => format!(" (sent in step {})", sent.step_number),
    }
}

/// Describes a delivered message and the node's response, such as "accepts S1's entry 3".
fn delivery(step: &Step, sent: &Sent) -> String {
    let src = sent.message.src;
    let body = &sent.message.body;
    let reaction = match step.accepted() {
        Some(true) => "accepts",
        Some(false) => "rejects",
        None if step.installed_snapshot() => "installs",
        None => "receives",
    };
    let subject = match body {
        Body::RequestVote { term, .. } if step.accepted() == Some(true) => {
            return format!("votes for {src} in term {term}");
        }
        Body::RequestVote { .. } => "vote request".into(),
        Body::RequestVoteRes {
            vote_granted: true, ..
        } => "vote".into(),
        Body::RequestVoteRes { .. } => "refusal to vote".into(),
        Body::AppendEntries(request) if request.entry_count == 0 => "heartbeat".into(),
        Body::AppendEntries(request) => {
            let prev = sent.sender_state.position_of(request.prev_log_index);
            entry_range(&sent.sender_state, prev, prev + request.entry_count)
        }
        Body::AppendEntriesRes { success: true, .. } => "acknowledgment".into(),
        Body::AppendEntriesRes { .. } => "rejection".into(),
        Body::InstallSnapshot {
            last_included_index,
            ..
        } => format!("snapshot up to entry {last_included_index}"),
        Body::InstallSnapshotRes { .. } => "response to a snapshot".into(),
        Body::Custom(name) => format!("`{name}`"),
    };
    match body.term().filter(|term| *term != step.after.term) {
        Some(term) => format!("{reaction} {src}'s {subject} from term {term}"),
        None => format!("{reaction} {src}'s {subject}"),
    }
}

/// The entries after position `prev`, up to position `last`.
fn entry_range(state: &State, prev: usize, last: usize) -> String {
    match (state.program_index(prev + 1), state.program_index(last)) {
        (first, last) if first == last => format!("entry {first}"),
        (first, last) => format!("entries {first}-{last}"),
    }
}

/// The role and term.
pub fn role_and_term(state: &State) -> String {
    let role = match state.role {
        Role::Follower | Role::PreCandidate => "follower",
        Role::Candidate => "candidate",
        Role::Leader => "leader",
    };
    format!("{role} in term {}", state.term)
}

/// A node's whole state in one line.
pub fn summary(state: &State) -> String {
    format!(
        "{}, voted_for {}, commit_index {}, log terms {}",
        role_and_term(state),
        or_null(state.voted_for),
        state.program_index(state.commit),
        log_terms(state)
    )
}

pub fn list(values: &[i64]) -> String {
    format!("[{}]", excerpt(&join(values, ", ")))
}

/// The terms of a log's entries, such as `[1 1 2]`.
pub fn terms(log: &[Entry]) -> String {
    format!(
        "[{}]",
        excerpt(&join(log.iter().map(|entry| entry.term), " "))
    )
}

/// The terms in a node's log, after its snapshot if it has one: `[snapshot(index 4, term 1) 1 2]`.
pub fn log_terms(state: &State) -> String {
    terms_after_snapshot(&state.log, state)
}

/// Like [`log_terms`], for another log that starts with the same snapshot as `state`.
fn terms_after_snapshot(log: &[Entry], state: &State) -> String {
    let Some(([.., last], rest)) = log.split_at_checked(state.snapshot_len) else {
        return terms(log);
    };
    let index = state.program_index(state.snapshot_len);
    let mut items = vec![format!("snapshot(index {index}, term {})", last.term)];
    items.extend(rest.iter().map(|entry| entry.term.to_string()));
    format!("[{}]", excerpt(&items.join(" ")))
}

pub fn entry(Entry { term, write, read }: Entry) -> String {
    match (write, read) {
        (Some((LIST_KEY, value)), _) => format!("an append of {value} from term {term}"),
        (Some((key, value)), _) => format!("a write of {value} to key {key} from term {term}"),
        (None, Some(key)) => format!("a read of key {key} from term {term}"),
        (None, None) => format!("a no-op from term {term}"),
    }
}

/// Compares the log after a step with the expected log.
pub fn describe_log_mismatch(step: &Step, expected: &[Entry]) -> String {
    let (node, before, after) = step.parts();
    let mut text = format!(
        "Terms in {node}'s log: before {}, expected {}, yours {}.",
        log_terms(before),
        terms_after_snapshot(expected, after),
        log_terms(after)
    );
    // If the first differing entries have the same term, the lists of terms do not show the
    // difference, so describe both entries.
    let same = common_prefix(expected, &after.log);
    if let (Some(&wanted), Some(&actual)) = (expected.get(same), after.log.get(same))
        && wanted.term == actual.term
    {
        text += &format!(
            "\nEntry {}: expected {}, yours {}.",
            after.program_index(same + 1),
            entry(wanted),
            entry(actual)
        );
    }
    text
}

/// Compares the commit index after a step with the expected position.
pub fn describe_commit_mismatch(step: &Step, expected: usize) -> String {
    let (node, before, after) = step.parts();
    let [before, expected, actual] =
        [before.commit, expected, after.commit].map(|position| after.program_index(position));
    format!("{node}'s commit_index: before {before}, expected {expected}, yours {actual}.")
}

/// Compares the response to a request with the expected one.
pub fn describe_response_mismatch(step: &Step, name: &str, field: &str, expected: bool) -> String {
    let node = step.action.node;
    match step.accepted() {
        Some(actual) => {
            format!("`{field}` in {node}'s response: expected {expected}, yours {actual}.")
        }
        None => format!(
            "{node} did not respond; expected `{name}` with `{field}` {expected} in the same step.{}",
            step.received()
                .map_or(String::new(), |request| unknown_type_hint(
                    step,
                    request.message.src
                ))
        ),
    }
}

/// If the step sent `dest` a message of a custom type, a line that suggests it as the cause of a
/// missing standard message. Otherwise empty.
pub fn unknown_type_hint(step: &Step, dest: Node) -> String {
    let mut messages = step.output.messages.iter();
    let custom = messages.find(|message| message.dest == dest && message.body.is_custom());
    custom.map_or(String::new(), |message| {
        format!(
            "\nThe likely cause is its message of the unknown type `{}`. Check the type's spelling and its \
             required fields.",
            excerpt(message.body.name())
        )
    })
}

pub fn or_null(value: Option<impl Display>) -> String {
    value.map_or("null".into(), |value| value.to_string())
}

pub fn join(items: impl IntoIterator<Item = impl Display>, separator: &str) -> String {
    Vec::from_iter(items.into_iter().map(|item| item.to_string())).join(separator)
}

/// Shortens a line of program output, and escapes the characters that a terminal would interpret.
pub fn excerpt(line: &str) -> String {
    // Omit the middle of a long line. For a short line, this range is empty.
    let omitted = MAX_CHARS / 2..line.chars().count().saturating_sub(MAX_CHARS / 2);
    let mut text = String::new();
    for (index, c) in line.chars().enumerate() {
        // Bidirectional control characters can disguise the surrounding text.
        let is_bidi_control = matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
        if omitted.contains(&index) {
            if index == omitted.start {
                text += " [...] ";
            }
        } else if is_bidi_control || (c.is_control() && c != '\t') {
            text.extend(c.escape_default());
        } else {
            text.push(c);
        }
    }
    text
}

/// The last lines of a program's output, each shortened and escaped.
fn tail(text: &str) -> String {
    let omitted = text.lines().count().saturating_sub(MAX_LINES);
    let notice = (omitted > 0).then(|| "[earlier lines omitted]".to_string());
    join(
        notice
            .into_iter()
            .chain(text.lines().skip(omitted).map(excerpt)),
        "\n",
    )
}
