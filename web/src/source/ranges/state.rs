//! The simulated cluster at one tick, with its requests, feed and lesson progress. All of it follows
//! from the initial state and the actions, so rewinding restores all of it.

use super::facts::Fact;
use super::observer::Observer;
use super::requests::{Request, Sender};
use super::script::Lesson;
use super::start::{self, Preset, initial_cluster};
use crate::base::text::t;
use raftwerk_sim::ranges::{Cluster, Event};
use raftwerk_sim::{Action as SimAction, ActionError, MarkSubject};
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::ranges::{MigrationPhase, RangeChange};
use raftwerk_wire::view::NodeCondition;
use std::collections::BTreeSet;
use std::rc::Rc;

/// The keys that background clients cycle through. Consecutive keys are far apart on the key axis.
const WORDS: [&str; 19] = [
    "hat", "tea", "bike", "pen", "lamp", "yarn", "egg", "rope", "vase", "kite", "drum", "map",
    "soap", "ink", "zip", "cup", "nail", "jam", "fan",
];
// Links replay the background writes and the steps of lessons, so these five must not change.
/// Ticks between background writes.
const WRITE_INTERVAL_TICKS: u64 = 14;
/// The minimum and maximum number of ticks for which a write holds back background writes.
const MIN_WRITE_TICKS: u64 = 10;
const MAX_WRITE_TICKS: u64 = 210;
/// The minimum number of ticks from a lesson's task, or from the first key that its split copies, to
/// the next step.
const MIN_STEP_TICKS: u64 = 14;
const MIN_COPYING_TICKS: u64 = 2;
/// Ticks for which a write stays on the stage after it has ended.
pub const USER_WRITE_SHOWN_TICKS: u64 = 40;
const BACKGROUND_WRITE_SHOWN_TICKS: u64 = 12;

/// A write that holds back background writes.
#[derive(Clone)]
struct RecentWrite {
    key: String,
    /// Ticks since it began.
    age: u64,
    /// The key's revision before this write. A different revision means that it has been applied.
    previous_revision: Option<u64>,
}

/// The reader's progress through a lesson.
#[derive(Clone, Copy, Default, PartialEq)]
pub struct Progress {
    /// The index of the step whose text is shown.
    pub step: usize,
    /// The tick at which that step began.
    pub step_started_at: u64,
    /// The tick at which the reader performed the action that this step asks for.
    pub task_done_at: Option<u64>,
    /// The tick at which a key migration first copied a key during this step.
    first_key_copied_at: Option<u64>,
    /// The tick at which the reader first performed an action that the lesson did not ask for.
    pub first_unscripted_action_at: Option<u64>,
}

impl Progress {
    /// Whether the reader has performed only the actions that the lesson asked for.
    pub fn follows_script(&self) -> bool {
        self.first_unscripted_action_at.is_none()
    }
}

/// The simulated sharded cluster at one tick.
#[derive(Clone)]
pub struct State {
    pub cluster: Cluster,
    pub tick: u64,
    /// How the run began, unless it has a lesson.
    pub preset: Preset,
    pub(super) observer: Observer,
    recent_writes: Vec<RecentWrite>,
    /// The background clients' keys that the user has written since they last did.
    shared_keys: BTreeSet<&'static str>,
    /// The pending and recent requests, oldest first. The user's latest request always stays.
    pub requests: Vec<Request>,
    /// The newest facts with their ticks, oldest first. Checkpoints share them.
    pub facts: Rc<Vec<(u64, Fact)>>,
    /// The lesson that the run began with.
    pub lesson: Option<&'static Lesson>,
    pub progress: Progress,
    /// The timeline marks of the last tick.
    pub marks: Vec<MarkSubject>,
    /// Why the cluster rejected a request in the last tick.
    pub rejection: Option<String>,
    /// The nodes that are partitioned from the rest.
    pub cut_off: Vec<NodeId>,
}

impl State {
    pub fn new(lesson: Option<&'static Lesson>, preset: Preset) -> State {
        let cluster = initial_cluster(lesson, preset);
        let mut observer = Observer::default();
        // The first tick is compared with this state.
        observer.surprises(&cluster);
        State {
            cluster,
            tick: 0,
            preset,
            observer,
            recent_writes: Vec::new(),
            shared_keys: BTreeSet::new(),
            requests: Vec::new(),
            facts: Rc::default(),
            lesson,
            progress: Progress::default(),
            marks: Vec::new(),
            rejection: None,
            cut_off: Vec::new(),
        }
    }

    /// Applies the user's action.
    pub fn apply(&mut self, event: &Event) -> Result<(), ActionError> {
        if let Event::Machine(SimAction::Request { op, .. }) = event {
            let request = Request::send(&mut self.cluster, op, self.tick).ok_or_else(|| {
                let map = self.cluster.map();
                let group = map.name_of(map.group_of(op.key().as_bytes()));
                ActionError::Custom(t!("ranges.client-busy", group))
            })?;
            // The logs cannot tell a repeated write from the one that the client gave up.
            for earlier in &mut self.requests {
                earlier.undecided_at.take_if(|_| earlier.op == *op);
            }
            self.requests.push(request);
            return Ok(());
        }
        self.apply_to_cluster(event.clone(), Sender::Writer)
    }

    fn apply_to_cluster(&mut self, mut event: Event, sender: Sender) -> Result<(), ActionError> {
        // Route a write to the first running, connected node.
        if let Event::Write { node, .. } = &mut event {
            let is_reachable = |(id, condition): &(NodeId, NodeCondition)| {
                *condition == NodeCondition::Up && !self.cut_off.contains(id)
            };
            let (first_reachable, _) = self
                .cluster
                .nodes()
                .find(is_reachable)
                .ok_or_else(|| ActionError::Custom(t!("ranges.all-down").to_string()))?;
            *node = first_reachable;
        }
        self.cluster.act(event.clone())?;
        match event {
            Event::CutOff(nodes) => self.cut_off = nodes,
            Event::Write { key, .. } => {
                self.requests
                    .extend(Request::find(&self.cluster, &key, sender, self.tick));
                self.recent_writes.push(RecentWrite {
                    previous_revision: acked_revision(&self.cluster, &key),
                    key,
                    age: 0,
                });
            }
            _ => {}
        }
        Ok(())
    }

    /// The user's latest request.
    pub fn latest_request(&self) -> Option<&Request> {
        let mut requests = self.requests.iter();
        requests.rfind(|request| request.sender != Sender::Background)
    }

    /// The action that the lesson is waiting for.
    pub fn task(&self) -> Option<Event> {
        let is_waiting = self.progress.task_done_at.is_none() && self.progress.follows_script();
        self.lesson
            .filter(|_| is_waiting)?
            .task(self.progress.step, &self.cluster)
    }

    /// Runs one tick. It begins with `action`, or else with a background write if one is due. The
    /// tick passes even if the action fails.
    pub fn advance(&mut self, action: Option<&Event>) -> Result<(), ActionError> {
        let lesson = self.lesson;
        let step = self.progress.step;
        let mut outcome = Ok(());
        if let Some(action) = action {
            // Any action other than the lesson's task takes the reader off the script.
            if self.task().as_ref() == Some(action) {
                self.progress.task_done_at = Some(self.tick);
            } else {
                self.progress
                    .first_unscripted_action_at
                    .get_or_insert(self.tick);
            }
            outcome = self.apply(action);
        } else if lesson.map_or(self.preset != Preset::Quiet, |lesson| {
            step >= lesson.background_writes_from_step
        }) {
            self.start_background_write();
        }
        start::tick(&mut self.cluster);
        self.rejection = self.cluster.take_rejection();
        self.tick += 1;
        self.age_writes();
        let migration = self.cluster.map().migration.as_ref();
        let is_copying =
            migration.is_some_and(|migration| migration.phase == MigrationPhase::Copying);
        if is_copying
            && self
                .cluster
                .copying()
                .is_some_and(|progress| progress.key.is_some())
        {
            self.progress.first_key_copied_at.get_or_insert(self.tick);
        }
        // The lesson moves to its next step once the effects of the completed task have played out.
        let step_task = || lesson.and_then(|lesson| lesson.task(step, &self.cluster));
        let is_step_over = |task_done_at| match step_task() {
            // After a split, move on as soon as keys are being copied, because the next step crashes
            // a node during the migration.
            Some(Event::Change(RangeChange::Split { .. })) => {
                let copied_at = self.progress.first_key_copied_at;
                copied_at.is_some_and(|at| self.tick >= at + MIN_COPYING_TICKS)
            }
            _ => self.tick >= task_done_at + MIN_STEP_TICKS && self.cluster.is_idle(),
        };
        if self.progress.follows_script() && self.progress.task_done_at.is_some_and(is_step_over) {
            self.progress = Progress {
                step: step + 1,
                step_started_at: self.tick,
                ..Progress::default()
            };
        }
        outcome
    }

    /// Starts a background write if one is due. It skips keys that no range owns. A range cannot be
    /// added over existing keys, so writing those would keep the reader from adding one there.
    fn start_background_write(&mut self) {
        let key = WORDS[(self.tick / WRITE_INTERVAL_TICKS) as usize % WORDS.len()];
        let owner = |key: &str| Some(self.cluster.map().range_of(key.as_bytes())?.group);
        let waiting = || self.recent_writes.iter();
        // Allow at most two unacknowledged writes, in different ranges, so that one of the
        // simulator's clients stays free for the reader's own writes.
        let has_capacity =
            waiting().count() < 2 && waiting().all(|other| owner(&other.key) != owner(key));
        if self.tick.is_multiple_of(WRITE_INTERVAL_TICKS) && owner(key).is_some() && has_capacity {
            _ = self.apply_to_cluster(client_write(key), Sender::Background);
        }
    }

    fn age_writes(&mut self) {
        let cluster = &self.cluster;
        self.recent_writes.retain_mut(|write| {
            write.age += 1;
            let is_acked = acked_revision(cluster, &write.key) != write.previous_revision;
            write.age
                < if is_acked {
                    MIN_WRITE_TICKS
                } else {
                    MAX_WRITE_TICKS
                }
        });
    }

    /// Updates the requests after a tick, and returns what has happened to the user's.
    pub(super) fn update_requests(&mut self) -> Vec<Fact> {
        let latest = self.latest_request().map(|request| request.started_at);
        let tick = self.tick;
        let mut facts = Vec::new();
        self.requests.retain_mut(|request| {
            let is_users = request.sender != Sender::Background;
            let shown_for = if is_users {
                USER_WRITE_SHOWN_TICKS
            } else {
                BACKGROUND_WRITE_SHOWN_TICKS
            };
            if request.started_at + 1 == tick && !request.is_read() {
                let key = request.op.key();
                if is_users {
                    self.shared_keys
                        .extend(WORDS.iter().find(|word| **word == key));
                } else if self.shared_keys.remove(key) {
                    facts.push(Fact::AlsoWritten(key.to_string()));
                }
            }
            let is_recent = request.ended_at.is_none_or(|at| tick < at + shown_for);
            if is_recent {
                let news = request.update(&mut self.cluster, tick, &self.observer.stuck);
                facts.extend(news.into_iter().filter(|_| is_users));
            }
            facts.extend(request.late_commit(&self.cluster));
            is_recent || request.undecided_at.is_some() || latest == Some(request.started_at)
        });
        facts
    }
}

/// The revision of a key's last acknowledged write.
fn acked_revision(cluster: &Cluster, key: &str) -> Option<u64> {
    cluster.acked_write(key).map(|write| write.revision)
}

/// A client write of `key`. Node 0 is a placeholder, which [`State::apply`] replaces.
pub fn client_write(key: &str) -> Event {
    let key = key.to_string();
    Event::Write {
        node: NodeId(0),
        key,
    }
}
