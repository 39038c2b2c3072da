//! Saves a replay as a file: a recording that is cut to the replay, and names its subject.

use super::Replay;
use crate::model::action::Contents;
use raftwerk_wire::observe::{ReportKind, SupervisorEvent};
use raftwerk_wire::recording::{ClusterRecording, ReplayTarget, Window};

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
        recording.items.retain_mut(|item| scrub(&mut item.item));
        if contents == Contents::Redacted {
            recording.remove_data();
        }
        recording
    }
}

/// Removes addresses and process IDs. Returns false for an item that no replay needs.
fn scrub(item: &mut SupervisorEvent) -> bool {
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
        // The reason can name an address.
        ReportKind::View(view) => view.exclusion = None,
        ReportKind::Sent { content, .. } => content.fields.clear(),
        ReportKind::Event(_) | ReportKind::Received { .. } | ReportKind::Cuts { .. } => {}
        ReportKind::Hello { .. } | ReportKind::Dropped { .. } | ReportKind::Gap { .. } => {
            return false;
        }
    }
    true
}
