//! Converts a failed cluster run into a recording for the web UI.
//!
//! The browser has no plug-ins or WAL, so it cannot replay a script. The recording holds the last states
//! of one Raft group instead, in the step-by-step format of `raftwerk check`.

use super::Script;
use raftwerk_sim::ranges::Cluster;
use raftwerk_wire::ids::GroupId;
use raftwerk_wire::observe::{ProcessView, Report, ReportKind, SupervisorEvent};
use raftwerk_wire::ranges::RangeMap;
use raftwerk_wire::recording::{Caption, ClusterRecording, FailedCheck, RecordingItem, VERSION};
use raftwerk_wire::view::{ClusterView, NodeCard, NodeCondition};
use std::collections::{BTreeSet, VecDeque};

/// How many of the last states a recording keeps.
const MAX_STEPS: usize = 100;
/// The playback time between steps, in microseconds.
const INTERVAL: u64 = 1_000_000;
/// The UI spreads out simultaneous items, so states precede their caption by this margin.
const MARGIN: u64 = 1_000;

impl Script {
    /// Replays the script, and records the group that its violation names, or else `main`.
    /// Returns `None` if no check fails.
    #[must_use]
    pub fn recording(&self) -> Option<ClusterRecording> {
        let outcome = self.run();
        let detail = outcome.failure()?;
        let group = outcome.group;
        let steps = self.last_steps(group);
        let node_states = steps.iter().flat_map(|step| &step.view.nodes);
        let visible = BTreeSet::from_iter(node_states.flat_map(relevant_replicas));
        let mut items = Vec::new();
        let mut captions = Vec::new();
        let mut since = 0;
        // Each step becomes the node reports for its state, and a caption that lists the actions
        // since the previous step. An age is the playback time until the end of the recording.
        for (index, step) in steps.iter().enumerate() {
            let age = (steps.len() - 1 - index) as u64 * INTERVAL;
            let now = step.view.now;
            let states = step.items(&visible, index as u64 * INTERVAL).into_iter();
            items.extend(states.map(|item| RecordingItem {
                age: age + MARGIN,
                item,
            }));
            // An action at time `now` runs after this step's tick, so it belongs to the next
            // caption. The last step has no successor, and lists such actions itself.
            let is_last_step = age == 0;
            let until = if is_last_step { now + 1 } else { now };
            let actions = self
                .actions
                .iter()
                .filter(|(at, _)| (since..until).contains(at));
            let lines = actions.map(|(at, action)| format!("{} ms: {action:?}\n", at / 1_000));
            captions.push(Caption {
                age,
                text: format!(
                    "Step {} of {}: the replicas of group {group} at {} ms",
                    index + 1,
                    steps.len(),
                    now / 1_000
                ),
                input: lines.collect(),
                output: placement(&step.map),
                stderr: String::new(),
            });
            since = now;
        }
        Some(ClusterRecording {
            version: VERSION,
            cluster: "0".into(),
            taken: 0,
            items,
            replay: None,
            check: Some(FailedCheck {
                rule: "Violation".into(),
                headline: format!(
                    "Simulation failed: profile {}, seed {}.",
                    self.profile.name, self.setup.seed
                ),
                detail,
                lesson: None,
                captions,
            }),
        })
    }

    /// Replays the script, and returns the group's states at the last ticks in which the group or the
    /// range map changed. The final state is always included.
    fn last_steps(&self, group: GroupId) -> VecDeque<GroupState> {
        let mut steps = VecDeque::<GroupState>::new();
        // Each state is added to `steps` one tick late. That leaves the final state in `newest`
        // when the run ends, so that it can be added even if nothing has changed.
        let mut newest = None;
        self.run_with(&mut |cluster| {
            let has_changed =
                |state: &GroupState| steps.back().is_none_or(|step| step.differs_from(state));
            let previous = std::mem::replace(&mut newest, GroupState::of(cluster, group));
            let step = previous.filter(has_changed);
            steps.extend(step);
            // Drop the oldest step, leaving room for the final state.
            if steps.len() == MAX_STEPS {
                steps.pop_front();
            }
        });
        if let Some(final_state) = newest {
            // The final state replaces a step that has the same time.
            steps.retain(|step| step.view.now < final_state.view.now);
            steps.push_back(final_state);
        }
        steps
    }
}

/// The state of one group at one tick.
struct GroupState {
    view: ClusterView,
    map: RangeMap,
}

impl GroupState {
    fn of(cluster: &Cluster, group: GroupId) -> Option<GroupState> {
        cluster
            .groups()
            .any(|known| known == group)
            .then(|| GroupState {
                view: cluster.group(group).view(cluster.now()),
                map: cluster.map().clone(),
            })
    }

    /// Whether anything visible has changed: the range map, the network, or a replica's Raft state.
    fn differs_from(&self, other: &GroupState) -> bool {
        let state = |node_state: &NodeCard| {
            let node = node_state.view.as_ref();
            (
                node_state.condition,
                node.map(|node| (node.role, node.term, node.log.last, node.commit)),
            )
        };
        let ours = &self.view;
        let theirs = &other.view;
        self.map.generation != other.map.generation
            || ours.cuts != theirs.cuts
            || ours
                .nodes
                .iter()
                .map(state)
                .ne(theirs.nodes.iter().map(state))
    }

    /// Converts this state to the events that the web UI would receive from a real cluster. Only
    /// the replicas in `visible` are included, and `clock` is the playback time.
    fn items(&self, visible: &BTreeSet<u64>, clock: u64) -> Vec<SupervisorEvent> {
        let mut items = Vec::new();
        let mut nodes = Vec::new();
        for node_state in self
            .view
            .nodes
            .iter()
            .filter(|node_state| visible.contains(&node_state.id))
        {
            let node = node_state.id;
            // Each cut link is a pair of sender and receiver.
            let cuts = self.view.cuts.iter().filter(|cut| cut.0 == node);
            let to = cuts.map(|cut| cut.1).collect();
            let view = node_state.view.clone().map(|mut view| {
                // Hide the timers, which the web UI would count down in playback time.
                view.election = None;
                view.heartbeat = None;
                view.check_quorum = None;
                view.lease = None;
                view.no_vote_until = None;
                view.clock = clock;
                ReportKind::View(Box::new(view))
            });
            // Each node reports its Raft state and its cut links.
            for kind in view.into_iter().chain([ReportKind::Cuts { to }]) {
                items.push(SupervisorEvent::Node(Box::new(Report {
                    node,
                    boot: 0,
                    number: 0,
                    clock,
                    kind,
                })));
            }
            nodes.push(ProcessView {
                node,
                condition: node_state.condition,
                pid: None,
                url: String::new(),
            });
        }
        items.insert(
            0,
            SupervisorEvent::Processes {
                nodes,
                chaos: false,
            },
        );
        items
    }
}

/// Returns the IDs of a running replica and of the voters in its membership, or nothing if the
/// replica is down. The recording shows only these replicas, which hides those that were removed
/// long ago.
fn relevant_replicas(node_state: &NodeCard) -> Vec<u64> {
    match &node_state.view {
        Some(view) if node_state.condition != NodeCondition::Crashed => {
            [&view.voters[..], &[node_state.id]].concat()
        }
        _ => Vec::new(),
    }
}

/// Describes where each range's replicas are, and any migration in progress.
fn placement(map: &RangeMap) -> String {
    let mut text = "group 0: main\n".to_string();
    for range in map.groups() {
        let replicas = range
            .replicas
            .iter()
            .map(|replica| format!("{} on node {}", replica.id, replica.node));
        let replicas = Vec::from_iter(replicas).join(", ");
        text += &format!(
            "group {}: {} ({}..{}), {replicas}\n",
            range.group, range.name, range.from, range.to
        );
    }
    if let Some(state) = &map.migration {
        text += &format!(
            "migration from group {} to {}: {:?}",
            state.source, state.target, state.phase
        );
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runner::{Outcome, Runner};
    use raftwerk_sim::ranges::ClusterError;
    use std::assert_matches;

    #[test]
    fn a_violation_selects_its_group() {
        let script: Script = "profile ranges\nseed 1".parse().unwrap();
        let error = ClusterError::InGroup(GroupId(12), "hidden by group 3".into());
        let cx = Runner::new(script.clone(), &mut |_| {}).cx;
        let outcome = Outcome::new(script, cx, Some(("Ranges", error.into())));
        assert_eq!(outcome.group, GroupId(12));
    }

    #[test]
    fn a_failure_is_recorded_with_its_actions_and_states() {
        let text = "profile ranges\nseed 1\nat 1000ms Crash 2\nheal 1500ms";
        let mut script: Script = text.parse().unwrap();
        assert!(script.recording().is_none());
        // Make the run fail, by expecting a coverage counter that it never reaches.
        script.expected.push("migrations.aborted".into());
        let recording = script.recording().unwrap();
        let check = recording.check.unwrap();
        assert!(check.detail.contains("migrations.aborted"));
        let crash = check
            .captions
            .iter()
            .find(|caption| caption.input == "1000 ms: Crash(2)\n");
        // The first item of that step lists the processes, and must show node 2 as crashed.
        let age = crash.unwrap().age + MARGIN;
        let item = &recording
            .items
            .iter()
            .find(|item| item.age == age)
            .unwrap()
            .item;
        assert_matches!(
            item, SupervisorEvent::Processes { nodes, .. } if nodes[1].condition == NodeCondition::Crashed
        );
    }
}
