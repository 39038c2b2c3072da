//! A node's state as named fields, and tracking of which fields its last event changed.

use crate::base::text::t;
use crate::base::units::format_duration;
use crate::panels::panel::node_or_dash;
use raftwerk_core::trace::Role;
use raftwerk_wire::explain::role_name;
use raftwerk_wire::view::{NodeCondition, NodeView, TimerView};

/// One named value of a node's state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Field {
    pub name: &'static str,
    /// The formatted value.
    pub value: String,
    /// Whether a change is highlighted. Values that change constantly, such as timers, are not.
    pub is_tracked: bool,
}

pub(super) fn field(name: &'static str, value: impl Into<String>) -> Field {
    Field {
        name,
        value: value.into(),
        is_tracked: true,
    }
}

/// A field that changes constantly, so its changes are not highlighted.
pub(super) fn untracked(name: &'static str, value: String) -> Field {
    Field {
        name,
        value,
        is_tracked: false,
    }
}

/// The label for an abnormal condition. `None` if the node is running.
#[must_use]
pub fn condition_name(condition: NodeCondition, is_live: bool) -> Option<&'static str> {
    match condition {
        NodeCondition::Up => None,
        NodeCondition::Crashed if is_live => Some(t!("console.down")),
        NodeCondition::Crashed => Some(t!("node.crashed")),
        NodeCondition::Frozen => Some(t!("node.frozen")),
        NodeCondition::Unknown => Some(t!("node.no_contact")),
    }
}

/// The node's persistent state, as in Figure 2.
#[must_use]
pub fn durable(view: &NodeView) -> Vec<Field> {
    let disk = &view.disk;
    // `durable` is the index of the last entry that is on disk.
    let log = if disk.durable == 0 {
        t!("inspector.empty").to_string()
    } else {
        format!("{}\u{2013}{}", view.first.max(1), disk.durable)
    };
    let snapshot = match view.snapshot {
        Some(snapshot) if snapshot.installing => {
            t!("inspector.snapshot_pending", index = snapshot.last)
        }
        Some(snapshot) => t!(
            "inspector.snapshot_end",
            index = snapshot.last,
            term = snapshot.last_term
        ),
        None => t!("common.none").to_string(),
    };
    let mut fields = vec![
        field("currentTerm", disk.term.to_string()),
        field("votedFor", node_or_dash(disk.vote)),
        field("log[]", log),
        field(t!("inspector.snapshot"), snapshot),
    ];
    if disk.writing > 0 {
        fields.push(untracked(
            t!("inspector.writing"),
            t!("inspector.writes", count = disk.writing),
        ));
    }
    fields
}

/// The node's volatile state, as in Figure 2.
#[must_use]
pub fn volatile(view: &NodeView, now: u64) -> Vec<Field> {
    let mut fields = Vec::new();
    if view.term != view.disk.term || view.vote != view.disk.vote {
        fields.push(field(
            "currentTerm",
            t!("inspector.not_saved_yet", value = view.term),
        ));
        fields.push(field(
            "votedFor",
            t!("inspector.not_saved_yet", value = node_or_dash(view.vote)),
        ));
    }
    fields.push(field(
        t!("inspector.last_entry"),
        t!(
            "inspector.index_and_term",
            index = view.log.last,
            term = view.log.last_term
        ),
    ));
    fields.push(field("commitIndex", view.commit.to_string()));
    fields.push(field("lastApplied", view.applied.to_string()));
    for (name, timer) in [
        (t!("inspector.election"), &view.election),
        (t!("inspector.heartbeat"), &view.heartbeat),
    ] {
        if let Some(timer) = timer {
            fields.push(untracked(name, remaining(*timer, now)));
        }
    }
    if let Some(timer) = view.check_quorum {
        fields.push(untracked(
            t!("inspector.check_quorum"),
            remaining(timer, now),
        ));
    }
    if !view.votes.is_empty() && view.role != Role::Leader {
        fields.push(field(t!("inspector.votes"), votes(view)));
    }
    for read in &view.reads {
        // What a pending read waits for: a heartbeat round, the peers' last indexes, the leader's
        // read index, or the state machine.
        let waits = match read.waits_for.as_str() {
            "round" => t!("inspector.wait_majority"),
            "marks" => t!("inspector.wait_last_indexes"),
            "leader" => t!("inspector.wait_leader"),
            _ => t!("inspector.wait_apply"),
        };
        fields.push(untracked(
            t!("inspector.reads"),
            t!("inspector.reads_waiting", waits, count = read.count),
        ));
    }
    // Messages that may only be sent once a disk write is durable.
    for held in &view.held {
        fields.push(untracked(t!("inspector.held_back"), held.clone()));
    }
    // The node found corruption in its log, and is recovering the lost entries.
    if let Some(lost) = &view.suspect {
        fields.push(field(
            t!("inspector.corrupt"),
            t!("inspector.recovering", lost),
        ));
    }
    // The node has stopped itself after an error.
    if let Some(reason) = &view.fenced {
        fields.push(field(t!("inspector.stopped"), reason.clone()));
    }
    fields
}

/// The node's role, or "learner" or "not a member" if it cannot vote.
#[must_use]
pub fn role_label(view: &NodeView, is_non_member: bool) -> &'static str {
    match view.role {
        Role::Leader => role_name(view.role),
        _ if is_non_member => t!("node.not_member"),
        Role::Follower if view.learners.contains(&view.id) => t!("node.learner"),
        role => role_name(role),
    }
}

/// The node's summary line: role, term and leader.
#[must_use]
pub fn headline(view: &NodeView, is_non_member: bool) -> String {
    let leader = match (view.role, view.leader) {
        (Role::Leader, _) => String::new(),
        (_, Some(leader)) => format!(", {}", t!("node.leader", leader)),
        (_, None) => format!(", {}", t!("node.knows_no_leader")),
    };
    t!(
        "inspector.headline",
        role = role_label(view, is_non_member),
        term = view.term,
        leader
    )
}

pub(super) fn remaining(timer: TimerView, now: u64) -> String {
    match timer.due {
        // A disabled timer is never due.
        u64::MAX => t!("node.off").to_string(),
        due if due > now => t!("inspector.remaining", time = format_duration(due - now)),
        _ => t!("inspector.due").to_string(),
    }
}

/// A candidate's tally, and each voter's response so far.
fn votes(view: &NodeView) -> String {
    let list: Vec<String> = view
        .votes
        .iter()
        .map(|vote| match vote.granted {
            Some(true) => t!("inspector.vote_granted", node = vote.node),
            Some(false) => t!("inspector.vote_denied", node = vote.node),
            None => format!("S{} ?", vote.node),
        })
        .collect();
    let yes = view
        .votes
        .iter()
        .filter(|vote| vote.granted == Some(true))
        .count();
    t!(
        "inspector.tally",
        yes,
        needed = view.votes_needed,
        list = list.join(", ")
    )
}

/// A field as it was displayed.
#[derive(Clone)]
struct FieldValue {
    /// The index of its group: persistent, volatile or configuration. A name can occur in two
    /// groups.
    group: u8,
    name: &'static str,
    value: String,
}

/// Remembers a node's fields before its last event, so that changes can be highlighted.
#[derive(Default)]
pub struct ChangeTracker {
    node: u64,
    step: u64,
    before: Vec<FieldValue>,
    current: Vec<FieldValue>,
}

impl ChangeTracker {
    /// Records the displayed fields. `step` is the step of the node's last event. Seeking backward
    /// or selecting another node resets the baseline, so that only real changes are highlighted.
    pub fn record(&mut self, node: u64, step: u64, groups: [&[Field]; 3]) {
        let fields = (0..).zip(groups).flat_map(|(group, fields)| {
            fields.iter().map(move |field| FieldValue {
                group,
                name: field.name,
                value: field.value.clone(),
            })
        });
        let displayed: Vec<FieldValue> = fields.collect();
        if node != self.node || step < self.step {
            self.before = displayed.clone();
        } else if step > self.step {
            self.before = std::mem::take(&mut self.current);
        }
        self.node = node;
        self.step = step;
        self.current = displayed;
    }

    /// A field's value before the node's last event, if it changed.
    #[must_use]
    pub fn previous_value(&self, group: u8, field: &Field) -> Option<&str> {
        let before = self
            .before
            .iter()
            .find(|old| old.group == group && old.name == field.name)?;
        (field.is_tracked && before.value != field.value).then_some(before.value.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn highlights_only_changes_of_the_last_event() {
        const VOLATILE_GROUP: u8 = 1;
        let commit_field = |commit: u64| field("commitIndex", commit.to_string());
        let mut tracker = ChangeTracker::default();
        // Records a node's commitIndex after an event, and returns the highlighted old value.
        let mut record = |node: u64, step: u64, commit: u64| {
            tracker.record(node, step, [&[], &[commit_field(commit)], &[]]);
            tracker
                .previous_value(VOLATILE_GROUP, &commit_field(commit))
                .map(str::to_string)
        };
        for (node, step, commit, old_value, case) in [
            (1, 5, 1, None, "the first render highlights nothing"),
            (1, 6, 2, Some("1"), "the event changed commitIndex"),
            (1, 6, 2, Some("1"), "re-rendering keeps the highlight"),
            (1, 7, 2, None, "the next event changed nothing"),
            (1, 3, 1, None, "seeking back highlights nothing"),
            (2, 9, 8, None, "selecting another node highlights nothing"),
        ] {
            assert_eq!(record(node, step, commit).as_deref(), old_value, "{case}");
        }
    }
}
