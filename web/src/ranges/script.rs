//! The lessons on partitioned stores and on scaling. Each scene has a caption and a task; the
//! next begins when the cluster has come to rest. A test checks what the texts claim.

use super::hand_over::split;
use super::state::write;
use raftwerk_sim::ranges::{Cluster, Event};
use raftwerk_wire::ranges::RangeChange;

/// A script with texts, each in English and German.
#[derive(Debug)]
pub struct Lesson {
    /// Its name in addresses.
    pub id: &'static str,
    /// A key in the message catalog.
    pub title: &'static str,
    /// The catalog key of the question that it answers.
    pub question: &'static str,
    /// How many nodes and ranges there are at its start.
    pub start: (u64, usize),
    /// From this scene on, other clients write as well.
    pub busy_from: usize,
    /// In order.
    pub scenes: &'static [Scene],
}

/// What is said, and what the reader is asked to do then.
#[derive(Debug)]
pub struct Scene {
    /// A key in the message catalog.
    pub text: &'static str,
    /// The last scene has none.
    task: Option<fn(&Cluster) -> Event>,
}

impl PartialEq for Lesson {
    fn eq(&self, other: &Lesson) -> bool {
        self.id == other.id
    }
}

impl Lesson {
    /// What a scene asks for.
    pub fn task(&self, scene: usize, cluster: &Cluster) -> Option<Event> {
        self.scenes[scene].task.map(|task| task(cluster))
    }
}

/// Crashes the node that leads the first range.
fn crash_first_leader(cluster: &Cluster) -> Event {
    let leader = cluster.world(1).newest_leader().zip(cluster.map().group(1));
    let node = leader.and_then(|(replica, range)| range.node_of(replica));
    Event::Crash(node.unwrap_or(2))
}

/// The lesson about ranges that has this name.
#[must_use]
pub fn lesson_named(id: &str) -> Option<&'static Lesson> {
    LESSONS.iter().find(|lesson| lesson.id == id)
}

/// In the order in which they build on each other.
pub static LESSONS: [Lesson; 2] = [
    Lesson {
        id: "partitioned-store",
        title: "ranges.store.title",
        question: "course.ranges_store",
        start: (5, 0),
        busy_from: 4,
        scenes: &[
            Scene {
                text: "ranges.store.1",
                task: Some(|_| write("zebra")),
            },
            Scene {
                text: "ranges.store.2",
                task: Some(|_| Event::add("carts", "a", "g")),
            },
            Scene {
                text: "ranges.store.3",
                task: Some(|_| write("cup")),
            },
            Scene {
                text: "ranges.store.4",
                task: Some(|_| Event::add("orders", "m", "s")),
            },
            Scene {
                text: "ranges.store.5",
                task: Some(|_| Event::Change(RangeChange::Drain { node: 1 })),
            },
            Scene {
                text: "ranges.store.6",
                task: Some(|_| split("carts", Some("c"), "goods")),
            },
            Scene {
                text: "ranges.store.7",
                task: Some(crash_first_leader),
            },
            Scene {
                text: "ranges.store.8",
                task: None,
            },
        ],
    },
    Lesson {
        id: "scaling",
        title: "ranges.scaling.title",
        question: "course.ranges_scaling",
        start: (3, 4),
        busy_from: 0,
        scenes: &[
            Scene {
                text: "ranges.scaling.1",
                task: Some(|_| Event::Join),
            },
            Scene {
                text: "ranges.scaling.2",
                task: Some(|_| Event::Join),
            },
            Scene {
                text: "ranges.scaling.3",
                task: Some(|_| Event::Stop(5)),
            },
            Scene {
                text: "ranges.scaling.4",
                task: Some(|_| Event::Crash(1)),
            },
            Scene {
                text: "ranges.scaling.5",
                task: None,
            },
        ],
    },
];

#[cfg(test)]
mod tests {
    use super::*;
    use crate::action::Course;
    use crate::driver::{Driver, Sharded};
    use crate::ranges::Link;

    #[test]
    fn the_lessons_show_what_they_say_at_any_pace_of_reading() {
        // At each scene: nodes, voters, nodes with replicas, the most replicas on one, and how many
        // nodes at least lead a range.
        let claims: [&[[usize; 5]]; 2] = [
            &[
                [5, 5, 0, 0, 0],
                [5, 5, 0, 0, 0],
                [5, 5, 3, 1, 1],
                [5, 5, 3, 1, 1],
                [5, 5, 5, 2, 2],
                [5, 5, 4, 2, 2],
                [5, 5, 4, 3, 2],
                [4, 3, 3, 3, 2],
            ],
            &[
                [3, 3, 3, 4, 2],
                [4, 3, 4, 3, 2],
                [5, 5, 5, 3, 2],
                [4, 3, 4, 3, 2],
                [3, 3, 3, 4, 2],
            ],
        ];
        for (lesson, claims) in LESSONS.iter().zip(claims) {
            assert_eq!(lesson.scenes.len(), claims.len());
            for pause in [0, 7, 33, 200] {
                let mut run = Driver::of_link(&Link::start(lesson.id));
                for (scene, claim) in claims.iter().enumerate() {
                    assert_eq!(run.state().progress.scene, scene, "{}", lesson.id);
                    let seen = facts(&run);
                    assert_eq!(seen[..4], claim[..4], "{} at {scene}", lesson.id);
                    assert!(seen[4] >= claim[4], "{} at {scene}", lesson.id);
                    let is_splitting = (lesson.id, scene) == ("partitioned-store", 6);
                    assert_eq!(run.scene().copying().is_some(), is_splitting);

                    (0..pause).for_each(|_| assert!(run.forward()));
                    run.teach(&Course::On).unwrap();
                    run.teach(&Course::Skip).unwrap();
                }
                run.state().cluster.clone().finish().unwrap();
            }
        }
    }

    fn facts(run: &Driver<Sharded>) -> [usize; 5] {
        let (cluster, view) = (&run.state().cluster, run.state().cluster.view());
        let nodes = || cluster.nodes().map(|(id, _)| id);
        let loads = || nodes().map(|id| view.map.held_by(id).count());
        let leads = |id: &u64| {
            let mut ranges = view.map.ranges.iter();
            ranges
                .any(|range| range.node_of(view.report(range.group).unwrap().replica) == Some(*id))
        };
        [
            nodes().count(),
            cluster.world(0).members().voters.len(),
            loads().filter(|load| *load > 0).count(),
            loads().max().unwrap(),
            nodes().filter(leads).count(),
        ]
    }
}
