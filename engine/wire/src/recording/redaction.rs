//! Removes a cluster's data from a recording, so that the file can be passed on.

use super::ClusterRecording;
use crate::observe::{ReportKind, SupervisorEvent};
use crate::view::{CommandView, NodeView};

impl ClusterRecording {
    /// Removes all keys, values, ranges, users and roles. The recording still replays.
    pub fn remove_data(&mut self) {
        for item in &mut self.items {
            let (SupervisorEvent::Node(report) | SupervisorEvent::Cached { report, .. }) =
                &mut item.item
            else {
                continue;
            };
            match &mut report.kind {
                ReportKind::View(view) => remove_data(view),
                // The fields quote the message's log entries.
                ReportKind::Sent { content, .. } => content.fields.clear(),
                // Trace events come from the Raft core, which never looks into a command.
                ReportKind::Event(_)
                | ReportKind::Hello { .. }
                | ReportKind::Received { .. }
                | ReportKind::Dropped { .. }
                | ReportKind::Cuts { .. }
                | ReportKind::Gap { .. } => {}
            }
        }
    }
}

fn remove_data(view: &mut NodeView) {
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
}
