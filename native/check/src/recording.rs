//! Converts the end of a failed run into a recording for the web UI.
//!
//! The player is made for live clusters: it thins out messages and assumes that they arrive in order.
//! Steps are therefore spaced evenly, and a message is drawn only when it is delivered.

use crate::cluster::{DETAILED_STEPS, Step, Trace};
use crate::protocol::{Body, Entry, LIST_KEY, Message, Node, State};
use crate::{FailedRun, Rule, narrate};
use raftwerk_wire::observe::{ProcessView, Report, ReportKind, SupervisorEvent};
use raftwerk_wire::recording::{Caption, ClusterRecording, FailedCheck, RecordingItem, VERSION};
use raftwerk_wire::view::{
    CommandView, DiskView, EntryView, LogView, MessageView, NodeCondition, NodeView, SHOWN_ENTRIES,
    SnapshotView,
};
use std::rc::Rc;
use std::time::UNIX_EPOCH;

/// The time between steps. All times are in microseconds.
const STEP_INTERVAL: u64 = 3_000_000;
/// How long the web UI shows a message in flight. It also delays responses by this time.
const FLIGHT_TIME: u64 = 360_000;
/// The web UI spreads out simultaneous items, so states precede their caption by this margin.
const ORDERING_MARGIN: u64 = 1_000;
/// The nodes' clock at the end of the recording.
const END_CLOCK: u64 = (DETAILED_STEPS as u64 + 1) * STEP_INTERVAL;

/// Builds a recording of the last steps. Items are timed by their age, so time counts down to 0.
pub fn record(run: &FailedRun) -> ClusterRecording {
    let trace = &run.trace;
    let shown = trace.numbered_steps().len().min(DETAILED_STEPS);
    let (earlier, steps) = trace.all_steps.split_at(trace.all_steps.len() - shown);
    let mut states = vec![Rc::<State>::default(); trace.setup.node_count];
    for step in earlier {
        states[step.action.node.0] = step.after.clone();
    }
    // The first frame shows the cluster before the recorded steps. Each step then adds its
    // message, the new node states and a caption.
    let mut age = shown as u64 * STEP_INTERVAL;
    let skipped = trace.numbered_steps().len() - shown;
    let mut items = cluster_views(trace, &states, skipped, age);
    let text = match skipped {
        0 => format!("{} nodes start", trace.setup.node_count),
        _ => format!("The cluster after step {skipped}"),
    };
    // The first caption quotes the input and output of the last step that is not shown.
    let first = earlier.last().map_or_default(narrate::caption);
    let mut captions = vec![Caption { age, text, ..first }];
    for step in steps {
        age -= STEP_INTERVAL;
        states[step.action.node.0] = step.after.clone();
        if let Some(sent) = step.received() {
            items.extend(message_events(step, &sent.message, age));
        }
        items.extend(cluster_views(trace, &states, step.number, age));
        let caption = narrate::caption(step);
        let text = format!("Step {} of {}: {}", step.number, run.steps(), caption.text);
        captions.push(Caption {
            age,
            text,
            ..caption
        });
    }
    let rule = run.failure.rule();
    ClusterRecording {
        version: VERSION,
        cluster: "0".into(),
        taken: UNIX_EPOCH
            .elapsed()
            .map_or(0, |time| time.as_millis() as u64),
        items,
        replay: None,
        check: Some(FailedCheck {
            rule: rule.map_or("", Rule::name).into(),
            headline: rule.map_or("Program error.", Rule::headline).into(),
            detail: run.failure.detail().into(),
            lesson: run.lesson().map(String::from),
            captions,
        }),
    }
}

/// The recording's items that show every node after the step with this number. `age` is the time of
/// that step's caption, in microseconds before the end of the recording.
fn cluster_views(
    trace: &Trace,
    states: &[Rc<State>],
    number: usize,
    age: u64,
) -> Vec<RecordingItem> {
    // A greater age is earlier, so the states appear just before the caption.
    let age = age + ORDERING_MARGIN;
    let process = |node: Node| ProcessView {
        node: id(node),
        condition: match trace.stopped_after_step[node.0] {
            Some(last_step) if last_step < number => NodeCondition::Crashed,
            _ => NodeCondition::Up,
        },
        pid: None,
        url: String::new(),
    };
    let nodes = Node::all(trace.setup.node_count).map(process).collect();
    let item = SupervisorEvent::Processes {
        nodes,
        chaos: false,
    };
    let mut items = vec![RecordingItem { age, item }];
    for node in Node::all(trace.setup.node_count) {
        let view = view(node, &states[node.0], trace.setup.node_count);
        items.push(report(node, age, ReportKind::View(Box::new(view))));
    }
    items
}

/// The send and receive events that make the player draw a message arriving at `age`.
fn message_events(step: &Step, message: &Message, age: u64) -> [RecordingItem; 2] {
    let (kind, entries) = match message.body {
        Body::RequestVote { .. } => ("Vote", 0),
        Body::RequestVoteRes { .. } => ("VoteReply", 0),
        Body::AppendEntries(request) => ("Append", request.entry_count),
        Body::AppendEntriesRes { .. } => ("AppendReply", 0),
        Body::InstallSnapshot { .. } => ("SnapshotOffer", 0),
        Body::InstallSnapshotRes { .. } => ("SnapshotReply", 0),
        Body::Custom(_) => ("Custom", 0),
    };
    let accepted = message.body.accepted();
    let content = MessageView {
        kind: kind.into(),
        term: message.body.term().map_or(0, unsigned),
        reply: kind.ends_with("Reply"),
        accepted,
        entries,
        ..MessageView::default()
    };
    // An age is a time before the end of the recording, so adding to it moves an event earlier.
    // The step's caption appears at `age`, the new states one margin earlier, and the message
    // arrives one margin before those. It departs one `FLIGHT_TIME` before it arrives. The web UI
    // delays every response by another `FLIGHT_TIME`, so a response departs that much earlier.
    let arrival = age + 2 * ORDERING_MARGIN;
    let playback_delay = if content.reply { FLIGHT_TIME } else { 0 };
    let departure = arrival + FLIGHT_TIME + playback_delay;
    // The web UI pairs the two events by sender, `serial` and `boot` (a process ID, always 0 here).
    let serial = step.number as u64;
    let from = id(message.src);
    let to = id(message.dest);
    [
        report(
            message.src,
            departure,
            ReportKind::Sent {
                serial,
                to,
                content,
            },
        ),
        report(
            message.dest,
            arrival,
            ReportKind::Received {
                serial,
                from,
                boot: 0,
            },
        ),
    ]
}

/// A node's reported state in the form that the web UI draws.
fn view(node: Node, state: &State, node_count: usize) -> NodeView {
    let term = unsigned(state.term);
    let vote = state.voted_for.map(id);
    let last = state.log.len() as u64;
    let compacted = state.snapshot_len.min(state.log.len());
    let hidden = state.log.len().saturating_sub(SHOWN_ENTRIES).max(compacted);
    NodeView {
        id: id(node),
        role: state.role,
        term,
        vote,
        voters: Node::all(node_count).map(id).collect(),
        log: LogView {
            last,
            last_term: state.log.last().map_or(0, |entry| unsigned(entry.term)),
            first_shown: hidden as u64 + 1,
            entries: (1..).zip(&state.log).skip(hidden).map(entry_view).collect(),
        },
        first: compacted as u64 + 1,
        snapshot: (compacted > 0).then(|| SnapshotView {
            last: compacted as u64,
            last_term: unsigned(state.snapshot_term),
            bytes: 0,
            installing: false,
        }),
        commit: last.min(state.commit as u64),
        // The checker cannot tell what a program has saved, so show everything as durable.
        disk: DiskView {
            term,
            vote,
            durable: last,
            writing: 0,
        },
        ..NodeView::default()
    }
}

fn entry_view((index, entry): (u64, &Entry)) -> EntryView {
    let (kind, text) = match (entry.write, entry.read) {
        (Some((LIST_KEY, value)), _) => ("command", format!("append {value}")),
        (Some((key, value)), _) => ("command", format!("put {key}={value}")),
        (None, Some(key)) => ("command", format!("read {key}")),
        (None, None) => ("noop", "no-op".into()),
    };
    EntryView {
        index,
        term: unsigned(entry.term),
        kind: kind.into(),
        text,
        command: entry
            .write
            .map(|(key, value)| CommandView::Write(format!("{key}={value}"))),
        command_kind: None,
        redacted: None,
    }
}

/// A recording item in which `node` reports `kind`, `age` microseconds before the end.
fn report(node: Node, age: u64, kind: ReportKind) -> RecordingItem {
    let report = Report {
        node: id(node),
        boot: 0,
        number: 0,
        clock: END_CLOCK - age,
        kind,
    };
    let item = SupervisorEvent::Node(Box::new(report));
    RecordingItem { age, item }
}

/// The node's ID in the web UI, which counts from 1.
fn id(node: Node) -> u64 {
    node.0 as u64 + 1
}

/// A program may use negative terms, which the web UI shows as 0.
fn unsigned(term: i64) -> u64 {
    term.try_into().unwrap_or(0)
}
