//! Converts the simulated cluster into the UI's view types.

use super::labels::action_label;
use super::state::State;
use crate::base::text::{self, t};
use crate::model::replicas::Replicas;
use crate::source::ranges::Scene;
use raftwerk_sim::ranges::TICK;
use raftwerk_sim::scenario::{LessonStatus, LessonView, Task};
use raftwerk_sim::{Action as SimAction, Recording};
use raftwerk_wire::ranges::MAIN_GROUP;
use raftwerk_wire::view::{ClusterView, NodeCard};
use std::rc::Rc;

impl State {
    /// The scene to draw. `tick_ms` is the real duration of a tick in milliseconds, or 0 while
    /// paused.
    pub fn scene(&self, tick_ms: u32, cannot_continue: bool) -> Scene {
        let cluster = &self.cluster;
        let mut view = cluster.view().clone();
        // The map records migration progress only periodically, so use the current counts.
        if let Some((migration, copying)) = view.map.migration.as_mut().zip(cluster.copying()) {
            migration.copied = copying.copied;
            migration.keys = copying.keys;
        }
        Scene {
            view: Rc::new(view),
            nodes: cluster.nodes().collect(),
            cut_off: self.cut_off.clone(),
            writes: self.writes.clone(),
            tick_ms,
            status: self.status(cannot_continue),
            ..Scene::default()
        }
    }

    /// The status line: a violation, or why the cluster cannot make progress. Empty if all is well.
    /// `cannot_continue` means that the run cannot record another tick.
    pub fn status(&self, cannot_continue: bool) -> String {
        let cluster = &self.cluster;
        let state = match cluster.violation() {
            Some(violation) => return t!("ranges.violated", violation),
            None if cannot_continue => t!("ranges.full"),
            None if cluster.is_out_of_ids() => {
                t!("ranges.out-of-ids")
            }
            None if cluster.view().leader.is_none() => {
                t!("ranges.main-leaderless")
            }
            None => "",
        };
        state.to_string()
    }

    /// A minimal view with only the nodes and cut links, which is all that shortcuts need.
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
        let Some(range) = cluster.map().groups().find(|range| range.name == name) else {
            // Any other name means the main group, whose IDs need no mapping.
            return (cluster.run_of(MAIN_GROUP).into(), Replicas::default());
        };
        // The current map omits replicas that have moved away, so read every earlier map too.
        let mut replicas = Replicas::of(name);
        for index in 0..=cluster.group(MAIN_GROUP).committed() {
            replicas.record_map(cluster.map_at(index));
        }
        (cluster.run_of(range.group).into(), replicas)
    }
}
