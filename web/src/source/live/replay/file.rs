//! Saves a replay as a file: a recording that is cut to the replay, and names its subject.

use super::Replay;
use crate::model::action::Contents;
use raftwerk_wire::observe::{ReportKind, SupervisorEvent};
use raftwerk_wire::recording::{ClusterRecording, ReplayTarget, Window};
use raftwerk_wire::view::{CommandView, NodeView};

/// How much is kept on both sides of the replay, in microseconds. Those messages help to align the clocks.
const MARGIN: u64 = 100_000;

impl Replay {
    pub fn to_recording(&self, contents: Contents) -> ClusterRecording {
        let mut recording = self.recording.clone();
        // An age counts back from the end of the recording. The replay can start before its first
        // step, at the last heartbeat before an election timeout. A step of age 5 s that is 2 s
        // into the replay puts that start at age 7 s.
        let steps = self.steps.iter();
        let start_ages = steps
            .clone()
            .map(|step| step.age.saturating_add(self.elapsed(step)));
        let window = Window {
            max_age: start_ages.max().unwrap_or(0).saturating_add(MARGIN),
            min_age: steps
                .map(|step| step.age)
                .min()
                .unwrap_or(0)
                .saturating_sub(MARGIN),
        };
        window.apply(&mut recording.items);
        recording.replay = recording.replay.map(|target| ReplayTarget {
            subject: self.scope.subject,
            age: target.age.min(window.max_age),
        });
        recording.check = None;
        recording
            .items
            .retain_mut(|item| scrub(&mut item.item, contents));
        recording
    }
}

/// Removes addresses, process IDs and, if requested, data. Returns false for an item that no replay needs.
fn scrub(item: &mut SupervisorEvent, contents: Contents) -> bool {
    let report = match item {
        SupervisorEvent::Node(report) => report,
        SupervisorEvent::Processes { nodes, .. } => {
            for process in nodes {
                process.pid = None;
                process.url.clear();
            }
            return true;
        }
        SupervisorEvent::Cached { .. } | SupervisorEvent::Stream { .. } => return false,
    };
    match &mut report.kind {
        ReportKind::View(view) if contents == Contents::Redacted => redact(view),
        ReportKind::Sent { content, .. } => content.fields.clear(),
        // Trace events come from the Raft core, which never looks into a command.
        ReportKind::Event(_) => {}
        ReportKind::View(_) | ReportKind::Received { .. } | ReportKind::Cuts { .. } => {}
        ReportKind::Hello { .. } | ReportKind::Dropped { .. } | ReportKind::Gap { .. } => {
            return false;
        }
    }
    true
}

fn redact(view: &mut NodeView) {
    // Any entry other than a no-op or a membership change can hold keys, users, roles or ranges.
    let entries = view.log.entries.iter_mut();
    for entry in entries.filter(|entry| !["noop", "members"].contains(&entry.kind.as_str())) {
        let is_write = matches!(entry.command, Some(CommandView::Write(_)));
        entry.text = if is_write { "write" } else { "command" }.to_string();
        entry.redacted = None;
        entry.command_kind = None;
        // Of the commands' short forms, only a write's contains a key or a value.
        if is_write {
            entry.command = None;
        }
    }
    view.store.items.clear();
    // The digest is a hash of the keys and values, so a reader could use it to confirm a guess.
    view.store.digest = 0;
    view.exclusion = None;
}
