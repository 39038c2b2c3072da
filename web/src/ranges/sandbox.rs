//! The simulated cluster with ranges. It outlives its screen, and waits while a group is looked at.

use super::script::{LESSONS, Lesson};
use raftwerk_sim::Recording;
use raftwerk_sim::ranges::{Cluster, Event};
use raftwerk_wire::ranges::MAIN;
use std::cell::{RefCell, RefMut};
use std::rc::Rc;

/// A run ends here, because a click on a group plays all of its past again (microseconds).
const LONGEST: u64 = 900_000_000;

/// The lesson about ranges that has this name.
#[must_use]
pub fn lesson_named(id: &str) -> Option<&'static Lesson> {
    LESSONS.iter().find(|lesson| lesson.id == id)
}

/// Clones share the cluster, which is made when it is first needed.
#[derive(Clone, Default)]
pub struct Sandbox(Rc<RefCell<Option<Play>>>);

pub(super) struct Play {
    pub cluster: Cluster,
    pub lesson: Option<&'static Lesson>,
    pub scene: usize,
    pub is_paused: bool,
}

impl PartialEq for Sandbox {
    /// Never, since its content may have changed.
    fn eq(&self, _: &Sandbox) -> bool {
        false
    }
}

impl Sandbox {
    pub(super) fn get(&self) -> RefMut<'_, Play> {
        RefMut::map(self.0.borrow_mut(), |play| {
            play.get_or_insert_with(|| Play::new(None))
        })
    }

    /// Begins another cluster.
    pub fn begin(&self, lesson: Option<&'static Lesson>) {
        *self.0.borrow_mut() = Some(Play::new(lesson));
    }

    /// The name of the lesson under way; empty if there is none.
    #[must_use]
    pub fn lesson(&self) -> &'static str {
        let lesson = self.0.borrow().as_ref().and_then(|play| play.lesson);
        lesson.map_or("", |lesson| lesson.id)
    }

    /// Ends the lesson; its cluster stays.
    pub fn leave_lesson(&self) {
        self.get().lesson = None;
    }

    /// The run of a group up to now, with a sentence on where its replicas are.
    #[must_use]
    pub fn recording(&self, name: &str) -> (Recording, String) {
        let cluster = &self.get().cluster;
        let range = cluster.map().named(name);
        let name = range.map_or(MAIN, |_| name);
        let mut about =
            format!("A copy of the group {name} with all its past; the browser's Back returns.");
        for replica in range.map_or(&[][..], |range| &range.replicas) {
            about += &format!(" S{} is on node {}.", replica.id, replica.node);
        }
        (
            cluster.run_of(range.map_or(0, |range| range.group)).into(),
            about,
        )
    }
}

impl Play {
    fn new(lesson: Option<&'static Lesson>) -> Play {
        Play {
            cluster: lesson.map_or_else(|| Cluster::playground(3, 4), |lesson| (lesson.start)()),
            lesson,
            scene: 0,
            is_paused: false,
        }
    }

    /// Lets time pass. Returns why a request was refused meanwhile.
    pub fn tick(&mut self) -> Option<String> {
        if !self.is_paused && self.cluster.now() < LONGEST {
            self.cluster.tick();
        }
        self.cluster
            .take_refusal()
            .map(|why| format!("Not as asked: {why}."))
    }

    /// Carries out an event, or returns why not.
    pub fn act(&mut self, event: Event) -> Option<String> {
        self.cluster.act(event).err().map(str::to_string)
    }

    /// Skips the rest of this scene, and begins the next.
    pub fn next_scene(&mut self) -> Option<()> {
        let lesson = self.lesson?;
        self.cluster
            .after_rest((lesson.scenes.get(self.scene + 1)?.events)());
        (self.scene, self.is_paused) = (self.scene + 1, false);
        (self.scene + 1 == lesson.scenes.len()).then(|| crate::lessons::finish(lesson.id))
    }

    pub fn status(&self) -> String {
        let cluster = &self.cluster;
        let state = match cluster.violation() {
            Some(violation) => return format!("A check is violated: {violation}."),
            None if cluster.now() >= LONGEST => "the run is full: start again",
            None if cluster.is_out_of_ids() => {
                "a range has used all ids of the simulator: start again"
            }
            None if cluster.view().leader.is_none() => {
                "main has no leader, so the map cannot change"
            }
            None => "checks hold",
        };
        let (seconds, written) = (cluster.now() as f64 / 1e6, cluster.totals().written);
        format!("{seconds:.1} s, {written} writes, {state}")
    }
}
