//! The simulated cluster at one tick, with its animated writes and lesson progress. All of it follows
//! from the initial state and the actions, so rewinding restores all of it.

use super::script::Lesson;
use crate::text::t;
use raftwerk_sim::ranges::{Cluster, Event};
use raftwerk_sim::{ActionError, Note};
use raftwerk_wire::ranges::{Phase, RangeChange, RangeMap};
use raftwerk_wire::view::NodeCondition;

/// What the clients write, in turn: a word for most letters, far from the one before.
const WORDS: [&str; 19] = [
    "hat", "tea", "bike", "pen", "lamp", "yarn", "egg", "rope", "vase", "kite", "drum", "map",
    "soap", "ink", "zip", "cup", "nail", "jam", "fan",
];
/// They begin a write every so many ticks.
const EVERY: u64 = 14;
/// A write is drawn slower than it is. At these ages, in ticks, it reaches its letter on the ring,
/// leaves it, and reaches the leader; its copies then take `COPIED` ticks.
pub const AT_RING: u64 = 4;
pub const LEAVES_RING: u64 = 6;
pub const AT_LEADER: u64 = 10;
pub const COPIED: u64 = 4;
/// A client of the simulator has given up after so many ticks.
const GIVEN_UP: u64 = 210;

/// A write on its way.
#[derive(Clone, Default, PartialEq)]
pub struct Write {
    pub key: String,
    /// Ticks since it began.
    pub age: u64,
    /// Its age when it had reached the leader and was acknowledged.
    pub done: Option<u64>,
    /// The revision of the last write to this key before it.
    pub before: Option<u64>,
    /// It is a key that is handed over: the groups of its source and of its target.
    pub handed: Option<(u32, u32)>,
}

/// Lets a key of the hand-over in a map set out, unless it is on its way.
pub fn hand_over(writes: &mut Vec<Write>, map: &RangeMap, key: &str) {
    if let Some(state) = map
        .hand_over
        .as_ref()
        .filter(|it| it.phase == Phase::Copying)
        && !writes.iter().any(|it| it.key == key && it.handed.is_some())
    {
        writes.push(Write {
            key: key.to_string(),
            done: Some(AT_LEADER),
            handed: Some((state.source, state.target)),
            ..Write::default()
        });
    }
}

/// How far a lesson is.
#[derive(Clone, Copy, Default, PartialEq)]
pub struct Progress {
    /// The scene whose text is shown, and the tick at which it began.
    pub scene: usize,
    pub since: u64,
    /// The tick at which its task was done.
    pub done: Option<u64>,
    /// The tick at which the reader did something else.
    pub aside: Option<u64>,
}

#[derive(Clone)]
pub struct State {
    pub cluster: Cluster,
    pub tick: u64,
    pub writes: Vec<Write>,
    /// The lesson that the run began with.
    pub lesson: Option<&'static Lesson>,
    pub progress: Progress,
    /// The notable events of the last tick.
    pub notes: Vec<Note>,
    /// Why the cluster rejected a request in the last tick.
    pub rejection: Option<String>,
    /// The nodes that reach only each other.
    pub cut_off: Vec<u64>,
}

impl State {
    pub fn new(lesson: Option<&'static Lesson>) -> State {
        let (nodes, ranges) = lesson.map_or((3, 4), |lesson| lesson.start);
        let mut cluster = Cluster::playground(nodes, ranges);
        // From here on, every write is one that can be seen.
        cluster.after_rest(vec![Event::Load(0)]);
        (0..AT_LEADER).for_each(|_| cluster.tick());
        State {
            cluster,
            tick: 0,
            writes: Vec::new(),
            lesson,
            progress: Progress::default(),
            notes: Vec::new(),
            rejection: None,
            cut_off: Vec::new(),
        }
    }

    /// Applies an action, or says why that is impossible.
    pub fn apply(&mut self, event: &Event) -> Result<(), ActionError> {
        let mut event = event.clone();
        // A client finds a node that runs by itself.
        if let Event::Write { node, .. } = &mut event {
            let runs = |(id, condition): &(u64, NodeCondition)| {
                *condition == NodeCondition::Up && !self.cut_off.contains(id)
            };
            *node = self
                .cluster
                .nodes()
                .find(runs)
                .ok_or_else(|| ActionError::Custom(t!("ranges.all-down").to_string()))?
                .0;
        }
        self.cluster.act(event.clone())?;
        match event {
            Event::CutOff(nodes) => self.cut_off = nodes,
            Event::Write { key, .. } => self.writes.push(Write {
                before: self.cluster.receipt(&key).map(|receipt| receipt.revision),
                key,
                ..Write::default()
            }),
            _ => {}
        }
        Ok(())
    }

    /// The action that the lesson is waiting for.
    pub fn task(&self) -> Option<Event> {
        let waits = self.progress.done.is_none() && self.progress.aside.is_none();
        self.lesson
            .filter(|_| waits)?
            .task(self.progress.scene, &self.cluster)
    }

    /// Runs one tick, which begins with this action. The tick passes even if the action fails.
    pub fn advance(&mut self, action: Option<&Event>) -> Result<(), ActionError> {
        let (lesson, scene) = (self.lesson, self.progress.scene);
        let mut outcome = Ok(());
        if let Some(action) = action {
            if self.task().as_ref() == Some(action) {
                self.progress.done = Some(self.tick);
            } else {
                self.progress.aside.get_or_insert(self.tick);
            }
            outcome = self.apply(action);
        } else if lesson.is_none_or(|lesson| scene >= lesson.busy_from) {
            self.load();
        }
        self.cluster.tick();
        self.rejection = self.cluster.take_rejection();
        self.tick += 1;
        self.follow_writes();
        let is_over = |since| match lesson.and_then(|it| it.task(scene, &self.cluster)) {
            // The next scene strikes in the middle of it.
            Some(Event::Change(RangeChange::Split { .. })) => self
                .writes
                .iter()
                .any(|it| it.handed.is_some() && it.age > 1),
            _ => self.tick >= since + AT_LEADER + COPIED && self.cluster.is_at_rest(),
        };
        if self.progress.aside.is_none() && self.progress.done.is_some_and(is_over) {
            self.progress = Progress {
                scene: scene + 1,
                since: self.tick,
                ..Progress::default()
            };
        }
        outcome
    }

    /// The clients write only to ranges, because a key of `main` stands in the way of a later range.
    /// One client stays free for the reader.
    fn load(&mut self) {
        let key = WORDS[(self.tick / EVERY) as usize % WORDS.len()];
        let owner = |key: &str| Some(self.cluster.map().range_of(key.as_bytes())?.group);
        let waiting = || self.writes.iter().filter(|write| write.done.is_none());
        let is_free = waiting().count() < 2 && waiting().all(|one| owner(&one.key) != owner(key));
        if self.tick.is_multiple_of(EVERY) && owner(key).is_some() && is_free {
            _ = self.apply(&write(key));
        }
    }

    fn follow_writes(&mut self) {
        let cluster = &self.cluster;
        self.writes.retain_mut(|write| {
            write.age += 1;
            let revision = cluster.receipt(&write.key).map(|receipt| receipt.revision);
            if write.done.is_none() && write.age >= AT_LEADER && revision != write.before {
                write.done = Some(write.age);
            }
            write.age < write.done.map_or(GIVEN_UP, |done| done + COPIED)
        });
        if let Some(key) = cluster.copying().and_then(|it| it.key.as_ref()) {
            hand_over(
                &mut self.writes,
                cluster.map(),
                &String::from_utf8_lossy(key),
            );
        }
    }
}

/// A client writes a key.
pub fn write(key: &str) -> Event {
    let key = key.to_string();
    Event::Write { node: 0, key }
}
