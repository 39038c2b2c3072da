//! Converts the simulated cluster into the UI's view types.

use super::group::{Availability, Group};
use super::labels::action_label;
use super::requests::{Request, Sender};
use super::state::{State, USER_WRITE_SHOWN_TICKS};
use super::{Focus, Scene, Write};
use crate::base::text::{self, t};
use crate::model::narration::Line;
use crate::model::replicas::Replicas;
use raftwerk_core::trace::Role;
use raftwerk_sim::ranges::{Cluster, TICK};
use raftwerk_sim::scenario::{LessonStatus, LessonView, Task};
use raftwerk_sim::{Action as SimAction, Recording, Timeline};
use raftwerk_wire::ids::{GroupId, NodeId, ReplicaId};
use raftwerk_wire::ranges::{KeyRange, MAIN_GROUP};
use raftwerk_wire::view::{ClientView, ClusterView, NodeCard, NodeCondition};
use std::rc::Rc;

impl State {
    /// The scene to draw. `cannot_continue` means that the run cannot record another tick.
    pub fn scene(&self, focus: &Focus, cannot_continue: bool) -> Scene {
        let cluster = &self.cluster;
        let mut view = cluster.view().clone();
        view.map = cluster.map().clone();
        // A report is a few ticks old, and would contradict the logs.
        for report in &mut view.reports {
            report.keys = cluster.group(report.group).keys(usize::MAX).len() as u64;
        }
        // The map records migration progress only periodically, so use the current counts.
        if let Some((migration, copying)) = view.map.migration.as_mut().zip(cluster.copying()) {
            migration.copied = copying.copied;
            migration.keys = copying.keys;
        }
        let nodes = cluster.nodes().map(|(node, _)| node.0);
        let (first, second): (Vec<u64>, _) =
            nodes.partition(|node| self.cut_off.contains(&NodeId(*node)));
        let is_shown = |request: &&Request| {
            let is_recent = |at| self.tick < at + USER_WRITE_SHOWN_TICKS;
            !request.is_read() && request.ended_at.is_none_or(is_recent)
        };
        let write = |request: &Request| Write {
            id: request.started_at,
            group: request.group,
            key: Some(request.op.key().to_string()),
            label: (request.sender != Sender::Background).then(|| request.operation.label.clone()),
            copies: request.copies(cluster),
        };
        let request = self.latest_request();
        Scene {
            sides: [first, second]
                .into_iter()
                .filter(|side| !side.is_empty())
                .collect(),
            selected: focus.resolve(&view.map),
            request: request
                .map(|request| (request.op.key().to_string(), request.operation.clone())),
            writes: self.requests.iter().filter(is_shown).map(write).collect(),
            status: self.status(cannot_continue),
            view: Rc::new(view),
            ..self.topology()
        }
    }

    /// A scene with only the nodes, the cut links and the groups.
    fn topology(&self) -> Scene {
        let cluster = &self.cluster;
        let ranges = cluster.map().groups().map(Some).chain([None]);
        Scene {
            nodes: cluster.nodes().collect(),
            cuts: self.minimal_view().cuts,
            groups: ranges.map(|range| group(cluster, range)).collect(),
            ..Scene::default()
        }
    }

    pub(super) fn groups_without_majority(&self) -> Vec<GroupId> {
        let scene = self.topology();
        let stuck = scene
            .groups
            .iter()
            .filter(|group| scene.availability(group) == Availability::NoMajority);
        stuck.map(|group| group.id).collect()
    }

    /// The logs of the group in focus, by node.
    pub fn logs(&self, focus: &Focus) -> Rc<ClusterView> {
        logs(&self.cluster, focus.resolve(self.cluster.map()))
    }

    /// The part of the run's timeline that concerns the group in focus.
    pub fn timeline(&self, focus: &Focus, timeline: Timeline) -> Timeline {
        super::simulation::timeline_of(focus.resolve(self.cluster.map()), timeline)
    }

    /// The feed, newest first.
    pub fn lines(&self) -> Vec<Line> {
        super::episodes::rows(&self.facts)
    }

    /// A violation, or the limit that the run has reached. Empty if all is well.
    /// `cannot_continue` means that the run cannot record another tick.
    pub fn status(&self, cannot_continue: bool) -> String {
        let cluster = &self.cluster;
        let state = match cluster.violation() {
            Some(violation) => return t!("ranges.violated", violation),
            None if cannot_continue => t!("ranges.full"),
            None if cluster.is_out_of_ids() => {
                t!("ranges.out-of-ids")
            }
            None => "",
        };
        state.to_string()
    }

    /// A minimal view with only the nodes, the cut links and an idle client, for shortcuts and buttons.
    pub fn minimal_view(&self) -> ClusterView {
        let mut nodes = Vec::new();
        let mut cuts = Vec::new();
        let cut_off = &self.cut_off;
        for (id, condition) in self.cluster.nodes() {
            nodes.push(NodeCard {
                id: id.0,
                condition,
                view: None,
                age: 0,
                last_event: None,
            });
            // A link is cut if exactly one of its ends is among the nodes that are cut off.
            let links = self.cluster.nodes().map(|(other, _)| other);
            let cut = links.filter(|to| cut_off.contains(&id) != cut_off.contains(to));
            cuts.extend(cut.map(|to| (id.0, to.0)));
        }
        ClusterView {
            now: self.tick * TICK,
            nodes,
            cuts,
            clients: vec![ClientView {
                id: 1,
                leader: None,
                current: None,
                done: Vec::new(),
            }],
            ..ClusterView::default()
        }
    }

    /// The active lesson, in the view type that all lessons use.
    pub fn lesson_view(&self) -> Option<LessonView> {
        let lesson = self.lesson?;
        let progress = self.progress;
        let step_number = progress.step + 1;
        let step_count = lesson.steps.len();
        // `Task::action` cannot express a change to the sharded cluster. The UI uses that field only
        // to pick a hint, so `StopFaults`, which has no hint, serves as a placeholder.
        let to_task = |event| Task {
            text: action_label(&event),
            action: SimAction::StopFaults,
        };
        Some(LessonView {
            id: lesson.id.to_string(),
            title: text::get(lesson.title).to_string(),
            sections: Vec::new(),
            caption_number: (step_number, step_count),
            text: text::get(lesson.steps[progress.step].text).to_string(),
            // The caption describes the cluster before the step's task is done.
            is_current: progress.task_done_at.is_none(),
            question: None,
            task: self.task().map(to_task),
            status: if step_number == step_count {
                LessonStatus::Finished
            } else {
                LessonStatus::Running
            },
            // Whether the run still follows the script. The last step has no task, so any action is
            // fine.
            is_on_branch: progress.follows_script() || step_number == step_count,
            forks: Vec::new(),
            challenge: None,
        })
    }

    /// One range's run so far, with the mapping from its replica IDs to nodes.
    pub fn group_recording(&self, name: &str) -> (Recording, Replicas) {
        let cluster = &self.cluster;
        let group = Focus::Group(name.to_string()).resolve(cluster.map());
        let replicas = if group == MAIN_GROUP {
            Replicas::copy_of_main()
        } else {
            replicas(cluster, group)
        };
        (cluster.run_of(group).into(), replicas)
    }
}

/// The ranges, and then `main`.
pub(super) fn group_ids(cluster: &Cluster) -> impl Iterator<Item = GroupId> {
    let ranges = cluster.map().groups().map(|range| range.group);
    ranges.chain([MAIN_GROUP])
}

/// The mapping from a group's replica IDs to nodes.
fn replicas(cluster: &Cluster, group: GroupId) -> Replicas {
    let Some(range) = cluster.map().group(group) else {
        return Replicas::default();
    };
    // The current map omits replicas that have moved away, so read every earlier map too. A name
    // may have belonged to another group before.
    let mut replicas = Replicas::of(&range.name);
    let maps = (0..=cluster.group(MAIN_GROUP).committed()).map(|index| cluster.map_at(index));
    maps.filter(|map| map.group(group).is_some())
        .for_each(|map| replicas.record_map(map));
    replicas
}

/// A group's complete view, with node IDs.
pub(super) fn logs(cluster: &Cluster, group: GroupId) -> Rc<ClusterView> {
    let mut view = cluster.group(group).view(cluster.now());
    if group == MAIN_GROUP {
        view.nodes
            .retain(|card| cluster.nodes().any(|(node, _)| node.0 == card.id));
    }
    replicas(cluster, group).view(Rc::new(view))
}

/// The node and the term of a group's newest leader, if it is running and still leads.
pub(super) fn leader_node(cluster: &Cluster, group: GroupId) -> Option<(NodeId, u64)> {
    let replica = cluster.group(group).newest_leader()?;
    let (Role::Leader, term, NodeCondition::Up) = cluster.group(group).node_status(replica)? else {
        return None;
    };
    match cluster.map().group(group) {
        Some(range) => Some((range.node_of(ReplicaId(replica))?, term)),
        None => Some((NodeId(replica), term)),
    }
}

/// A range's group, or `main` for `None`.
fn group(cluster: &Cluster, range: Option<&KeyRange>) -> Group {
    let view = cluster.group(range.map_or(MAIN_GROUP, |range| range.group));
    let members = view.members();
    let voter_sets = [&members.voters, &members.outgoing];
    let voter_sets = Vec::from(voter_sets.map(|set| set.iter().map(|id| id.0).collect()));
    let status = |replica| match view.node_status(replica) {
        // A crashed replica reports its last role.
        Some((_, term, NodeCondition::Crashed)) => (Role::Follower, term),
        Some((role, term, _)) => (role, term),
        None => (Role::Follower, 0),
    };
    match range {
        Some(range) => Group::of_range(range, voter_sets, status),
        None => {
            let all = members.all();
            let nodes = cluster.nodes().map(|(node, _)| node);
            let joined = nodes.filter(|node| all.iter().any(|id| id.0 == node.0));
            Group::main(joined, voter_sets, status)
        }
    }
}
