//! The lessons on partitioned stores and on scaling. Each step has a caption and a task, and the
//! next step starts when the cluster is idle again. A test checks the captions' claims.

use super::state::client_write;
use crate::source::ranges::changes::split;
use raftwerk_sim::ranges::{Cluster, Event};
use raftwerk_wire::ids::{GroupId, NodeId, ReplicaId};
use raftwerk_wire::ranges::RangeChange;

/// A scripted lesson for the Ranges view.
#[derive(Debug)]
pub struct Lesson {
    /// The ID used in URLs.
    pub id: &'static str,
    /// The catalog key of the title.
    pub title: &'static str,
    /// The catalog key of the question that it answers.
    pub question: &'static str,
    /// The initial number of nodes.
    pub initial_nodes: u64,
    /// The initial number of ranges.
    pub initial_ranges: usize,
    /// The step at which background clients start writing.
    pub background_writes_from_step: usize,
    /// The steps, in order.
    pub steps: &'static [LessonStep],
}

/// One step of a lesson: a caption and the reader's task.
#[derive(Debug)]
pub struct LessonStep {
    /// The catalog key of the caption.
    pub text: &'static str,
    /// Builds the action that the reader must perform to continue. `None` in the last step.
    task: Option<fn(&Cluster) -> Event>,
}

impl PartialEq for Lesson {
    fn eq(&self, other: &Lesson) -> bool {
        self.id == other.id
    }
}

impl Lesson {
    /// The action that a step asks the reader to perform.
    pub fn task(&self, step: usize, cluster: &Cluster) -> Option<Event> {
        self.steps[step].task.map(|task| task(cluster))
    }
}

/// Crashes the node that leads the first range.
fn crash_first_leader(cluster: &Cluster) -> Event {
    const FIRST_RANGE_GROUP: GroupId = GroupId(1);
    // The node to crash if the range has no leader at the moment.
    const FALLBACK_NODE: u64 = 2;
    let leader = cluster
        .group(FIRST_RANGE_GROUP)
        .newest_leader()
        .zip(cluster.map().group(FIRST_RANGE_GROUP));
    let node = leader.and_then(|(replica, range)| range.node_of(ReplicaId(replica)));
    Event::Crash(node.unwrap_or(NodeId(FALLBACK_NODE)))
}

/// Finds a Ranges lesson by ID.
#[must_use]
pub fn lesson_named(id: &str) -> Option<&'static Lesson> {
    LESSONS.iter().find(|lesson| lesson.id == id)
}

/// The lessons in course order.
pub static LESSONS: [Lesson; 2] = [
    Lesson {
        id: "partitioned-store",
        title: "ranges.store.title",
        question: "course.ranges_store",
        initial_nodes: 5,
        initial_ranges: 0,
        background_writes_from_step: 4,
        steps: &[
            LessonStep {
                text: "ranges.store.1",
                task: Some(|_| client_write("zebra")),
            },
            LessonStep {
                text: "ranges.store.2",
                task: Some(|_| Event::add("carts", "a", "g")),
            },
            LessonStep {
                text: "ranges.store.3",
                task: Some(|_| client_write("cup")),
            },
            LessonStep {
                text: "ranges.store.4",
                task: Some(|_| Event::add("orders", "m", "s")),
            },
            LessonStep {
                text: "ranges.store.5",
                task: Some(|_| Event::Change(RangeChange::Drain { node: NodeId(1) })),
            },
            LessonStep {
                text: "ranges.store.6",
                task: Some(|_| split("carts", Some("c"), "goods")),
            },
            LessonStep {
                text: "ranges.store.7",
                task: Some(crash_first_leader),
            },
            LessonStep {
                text: "ranges.store.8",
                task: None,
            },
        ],
    },
    Lesson {
        id: "scaling",
        title: "ranges.scaling.title",
        question: "course.ranges_scaling",
        initial_nodes: 3,
        initial_ranges: 4,
        background_writes_from_step: 0,
        steps: &[
            LessonStep {
                text: "ranges.scaling.1",
                task: Some(|_| Event::Join),
            },
            LessonStep {
                text: "ranges.scaling.2",
                task: Some(|_| Event::Join),
            },
            LessonStep {
                text: "ranges.scaling.3",
                task: Some(|_| Event::Stop(NodeId(5))),
            },
            LessonStep {
                text: "ranges.scaling.4",
                task: Some(|_| Event::Crash(NodeId(1))),
            },
            LessonStep {
                text: "ranges.scaling.5",
                task: None,
            },
        ],
    },
];

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::action::LessonCommand;
    use crate::source::ranges::link::Link;
    use crate::source::simulated::{Driver, Sharded};
    use raftwerk_wire::ranges::MAIN_GROUP;

    #[test]
    fn captions_hold_at_any_reading_speed() {
        // Each row is the cluster that one step's caption describes. The columns are: nodes, voters
        // of the main group, nodes with replicas, most replicas on one node, and the minimum number
        // of nodes that lead a range. The cluster removes a crashed node before the next caption.
        // In a cluster of four nodes, only three vote.
        let partitioned_store: &[[usize; 5]] = &[
            [5, 5, 0, 0, 0], // At the start, there are no ranges.
            [5, 5, 0, 0, 0], // After writing a key.
            [5, 5, 3, 1, 1], // After adding "carts".
            [5, 5, 3, 1, 1], // After writing a key to "carts".
            [5, 5, 5, 2, 2], // After adding "orders".
            [5, 5, 4, 2, 2], // After draining S1.
            [5, 5, 4, 3, 2], // While "carts" is being split.
            [4, 3, 3, 3, 2], // After crashing the leader of "carts".
        ];
        // Nodes, voters, nodes with replicas, most replicas on one node, minimum nodes that lead.
        let scaling: &[[usize; 5]] = &[
            [3, 3, 3, 4, 2], // At the start, every node has all four ranges.
            [4, 3, 4, 3, 2], // After S4 joins.
            [5, 5, 5, 3, 2], // After S5 joins.
            [4, 3, 4, 3, 2], // After S5 leaves.
            [3, 3, 3, 4, 2], // After S1 crashes.
        ];
        for (lesson, expected_rows) in LESSONS.iter().zip([partitioned_store, scaling]) {
            assert_eq!(lesson.steps.len(), expected_rows.len());
            for ticks_per_caption in [0, 7, 33, 200] {
                let mut run = Driver::of_link(&Link::start(lesson.id));
                for (step, expected) in expected_rows.iter().enumerate() {
                    assert_eq!(run.state().progress.step, step, "{}", lesson.id);
                    let [counts @ .., leading_nodes] = measure(&run);
                    let [expected_counts @ .., min_leading_nodes] = *expected;
                    assert_eq!(counts, expected_counts, "{} at {step}", lesson.id);
                    assert!(
                        leading_nodes >= min_leading_nodes,
                        "{} at {step}",
                        lesson.id
                    );
                    // Only this step begins while a split is still copying keys.
                    let is_splitting = (lesson.id, step) == ("partitioned-store", 6);
                    assert_eq!(run.scene().copying().is_some(), is_splitting);

                    (0..ticks_per_caption).for_each(|_| assert!(run.forward()));
                    // Perform the step's task, and play until the next caption.
                    run.handle_lesson_command(&LessonCommand::Continue).unwrap();
                    run.handle_lesson_command(&LessonCommand::Skip).unwrap();
                }
                // Heal the cluster and run the simulator's final checks.
                run.state().cluster.clone().finish().unwrap();
            }
        }
    }

    /// The number of nodes, voters and nodes with replicas, the maximum replicas per node, and the
    /// number of nodes that lead a range.
    fn measure(run: &Driver<Sharded>) -> [usize; 5] {
        let cluster = &run.state().cluster;
        let view = cluster.view();
        let nodes = || cluster.nodes().map(|(id, _)| id);
        let replica_counts = || nodes().map(|id| view.map.groups_on(id).count());
        // A range's report comes from its leader, so the report's `replica` is the leader's ID.
        let leads = |id: &NodeId| {
            let mut ranges = view.map.ranges.iter();
            ranges
                .any(|range| range.node_of(view.report(range.group).unwrap().replica) == Some(*id))
        };
        [
            nodes().count(),
            cluster.group(MAIN_GROUP).members().voters.len(),
            replica_counts().filter(|count| *count > 0).count(),
            replica_counts().max().unwrap(),
            nodes().filter(leads).count(),
        ]
    }
}
