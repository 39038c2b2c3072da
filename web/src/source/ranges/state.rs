//! The simulated cluster at one tick, with its animated writes and lesson progress. All of it follows
//! from the initial state and the actions, so rewinding restores all of it.

use super::script::Lesson;
use crate::base::text::t;
use raftwerk_sim::ranges::{Cluster, Event};
use raftwerk_sim::{ActionError, Note};
use raftwerk_wire::ids::{GroupId, NodeId};
use raftwerk_wire::ranges::{MigrationPhase, RangeChange, RangeMap};
use raftwerk_wire::view::NodeCondition;

/// The keys that background clients cycle through. Consecutive keys are far apart on the ring.
const WORDS: [&str; 19] = [
    "hat", "tea", "bike", "pen", "lamp", "yarn", "egg", "rope", "vase", "kite", "drum", "map",
    "soap", "ink", "zip", "cup", "nail", "jam", "fan",
];
/// Ticks between background writes.
const WRITE_INTERVAL_TICKS: u64 = 14;
/// The diagram draws the key space as a ring of letters, and animates each write in slow motion. A
/// write reaches its key's letter on the ring this many ticks after it began.
pub const TICKS_TO_REACH_RING: u64 = 4;
/// Ticks from the start of a write until it moves on toward the leader of its range.
pub const TICKS_TO_LEAVE_RING: u64 = 6;
/// Ticks from the start of a write until it reaches that leader.
pub const TICKS_TO_REACH_LEADER: u64 = 10;
/// Ticks from the start of a write until it is visibly on its way.
const TICKS_TO_MOVE_VISIBLY: u64 = 2;
/// The ticks that the animation from the leader to the followers takes.
pub const REPLICATION_TICKS: u64 = 4;
/// Ticks that a new cluster runs before it is shown, so that its writes in flight can finish.
const SETTLING_TICKS: u64 = 10;
/// Ticks after which a simulated client has timed out.
const CLIENT_TIMEOUT_TICKS: u64 = 210;

/// A write that is being animated.
#[derive(Clone, Default, PartialEq)]
pub struct AnimatedWrite {
    pub key: String,
    /// Ticks since it began.
    pub age: u64,
    /// The age at which it was acknowledged.
    pub acked_at: Option<u64>,
    /// The key's revision before this write. A different revision means that it has been applied.
    pub previous_revision: Option<u64>,
    /// Set if this is a migrating key instead of a client write.
    pub migration: Option<MigrationRoute>,
}

/// The IDs of the Raft groups between which a key migrates.
#[derive(Clone, Copy, PartialEq)]
pub struct MigrationRoute {
    pub source: GroupId,
    pub target: GroupId,
}

/// Starts animating `key` if a migration is copying keys and this one is not already animated.
pub fn animate_migration(writes: &mut Vec<AnimatedWrite>, map: &RangeMap, key: &str) {
    let is_animated = writes
        .iter()
        .any(|write| write.key == key && write.migration.is_some());
    if let Some(migration) = &map.migration
        && migration.phase == MigrationPhase::Copying
        && !is_animated
    {
        writes.push(AnimatedWrite {
            key: key.to_string(),
            // No client waits for a migrating key, so it need not pause at the leader.
            acked_at: Some(TICKS_TO_REACH_LEADER),
            migration: Some(MigrationRoute {
                source: migration.source,
                target: migration.target,
            }),
            ..AnimatedWrite::default()
        });
    }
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
    pub writes: Vec<AnimatedWrite>,
    /// The lesson that the run began with.
    pub lesson: Option<&'static Lesson>,
    pub progress: Progress,
    /// The notable events of the last tick.
    pub notes: Vec<Note>,
    /// Why the cluster rejected a request in the last tick.
    pub rejection: Option<String>,
    /// The nodes that are partitioned from the rest.
    pub cut_off: Vec<NodeId>,
}

impl State {
    pub fn new(lesson: Option<&'static Lesson>) -> State {
        let nodes = lesson.map_or(3, |lesson| lesson.initial_nodes);
        let ranges = lesson.map_or(4, |lesson| lesson.initial_ranges);
        let mut cluster = Cluster::playground(nodes, ranges);
        // Turn off the simulator's random writes, which would not be animated.
        cluster.act_when_idle(vec![Event::Load(0)]);
        (0..SETTLING_TICKS).for_each(|_| cluster.tick());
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

    /// Applies an action and starts the animation of any write.
    pub fn apply(&mut self, event: &Event) -> Result<(), ActionError> {
        let mut event = event.clone();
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
            Event::Write { key, .. } => self.writes.push(AnimatedWrite {
                // `acked_write` returns the receipt of the key's last acknowledged write.
                previous_revision: self
                    .cluster
                    .acked_write(&key)
                    .map(|receipt| receipt.revision),
                key,
                ..AnimatedWrite::default()
            }),
            _ => {}
        }
        Ok(())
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
        } else if lesson.is_none_or(|lesson| step >= lesson.background_writes_from_step) {
            self.start_background_write();
        }
        self.cluster.tick();
        self.rejection = self.cluster.take_rejection();
        self.tick += 1;
        self.update_writes();
        // The lesson moves to its next step once the effects of the completed task have played out.
        let step_task = || lesson.and_then(|lesson| lesson.task(step, &self.cluster));
        let is_step_over = |task_done_at| match step_task() {
            // After a split, move on as soon as a migrating key has visibly moved, because the next
            // step crashes a node during the migration.
            Some(Event::Change(RangeChange::Split { .. })) => self
                .writes
                .iter()
                .any(|write| write.migration.is_some() && write.age >= TICKS_TO_MOVE_VISIBLY),
            // Otherwise, wait for the length of a write's animation and until the cluster is idle.
            _ => {
                self.tick >= task_done_at + TICKS_TO_REACH_LEADER + REPLICATION_TICKS
                    && self.cluster.is_idle()
            }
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
        let waiting = || self.writes.iter().filter(|write| write.acked_at.is_none());
        // Allow at most two unacknowledged writes, in different ranges, so that one of the
        // simulator's clients stays free for the reader's own writes.
        let has_capacity =
            waiting().count() < 2 && waiting().all(|other| owner(&other.key) != owner(key));
        if self.tick.is_multiple_of(WRITE_INTERVAL_TICKS) && owner(key).is_some() && has_capacity {
            _ = self.apply(&client_write(key));
        }
    }

    /// Ages the animated writes, drops finished ones, and animates the key that is being migrated.
    fn update_writes(&mut self) {
        let cluster = &self.cluster;
        self.writes.retain_mut(|write| {
            write.age += 1;
            let revision = cluster
                .acked_write(&write.key)
                .map(|receipt| receipt.revision);
            // A write counts as acknowledged once its animation has reached the leader and the key
            // has a new revision.
            if write.acked_at.is_none()
                && write.age >= TICKS_TO_REACH_LEADER
                && revision != write.previous_revision
            {
                write.acked_at = Some(write.age);
            }
            let lifetime = write.acked_at.map_or(CLIENT_TIMEOUT_TICKS, |acked_at| {
                acked_at + REPLICATION_TICKS
            });
            write.age < lifetime
        });
        if let Some(key) = cluster
            .copying()
            .and_then(|migration| migration.key.as_ref())
        {
            animate_migration(
                &mut self.writes,
                cluster.map(),
                &String::from_utf8_lossy(key),
            );
        }
    }
}

/// A client write of `key`. Node 0 is a placeholder, which [`State::apply`] replaces.
pub fn client_write(key: &str) -> Event {
    let key = key.to_string();
    Event::Write {
        node: NodeId(0),
        key,
    }
}
