//! Breadth-first search over every world of a scope.
//!
//! If the reference machine validates every path (`validator`), a world is expanded once for each machine
//! state it is reached with. Otherwise it is expanded only on the first path to it.
//!
//! For each visited path, the search stores only its fingerprint, its predecessor's number and the last
//! action. A layer's worlds are kept until the next layer is complete. So a violation comes with a shortest
//! path, and each path costs about 50 bytes.

use super::action::Action;
use super::cluster_checks;
use super::counterexample::{self, Counterexample};
use super::fingerprint::Fingerprint;
use super::host::Finding;
use super::index::Index;
use super::prelude;
use super::scope::{Order, Scope, Validation};
use super::table::{Component, component_hash};
use super::transition::{Effect, Model};
use super::validator::TraceValidator;
use super::walks::{self, Coverage};
use super::world::World;

const PATHS_PER_PROGRESS_REPORT: usize = 4_096;

/// What a search found.
#[derive(Clone, Debug)]
pub struct Report {
    /// The scope.
    pub scope: &'static str,
    /// The number of distinct states, after symmetry reduction.
    pub states: u64,
    /// The number of transitions taken, over all paths.
    pub steps: u64,
    /// Every path with this many actions was searched.
    pub depth: u32,
    /// Whether the scope was searched completely.
    pub complete: bool,
    /// How many messages may be out of order in this scope; `None` if the order is free.
    pub delays: Option<u8>,
    /// Coverage maxima, which show that the search was not vacuous.
    pub reached: Maxima,
    /// The numbers of distinct node states, messages and node steps, in that order.
    pub parts: [usize; 3],
    /// The number of node permutations used for symmetry reduction.
    pub symmetries: usize,
    /// The trace validation mode.
    pub validation: Validation,
    /// Trace validation totals.
    pub validated: Coverage,
    /// The violation with the shortest path, if any.
    pub violation: Option<Counterexample>,
}

impl Report {
    /// Whether every world of the scope was searched, with messages in any order.
    #[must_use]
    pub fn exhausted(&self) -> bool {
        self.complete && self.delays.is_none()
    }
}

/// The highest counts reached in any single state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Maxima {
    /// Terms with a leader.
    pub leaders: u32,
    /// Committed entries.
    pub committed: usize,
    /// Completed requests.
    pub ended: u32,
}

/// The progress of a search.
#[derive(Clone, Copy, Debug)]
pub struct Progress {
    /// The number of distinct states so far.
    pub states: u64,
    /// The layer being searched.
    pub depth: u32,
    /// States remaining in the current layer.
    pub waiting: u64,
}

/// Searches up to `limit` worlds of a scope, then validates random walks through it with the reference
/// machine. `on_progress` is called periodically with the progress, and returns `false` to stop the search.
pub fn explore(
    scope: &Scope,
    limit: usize,
    on_progress: &mut dyn FnMut(Progress) -> bool,
) -> Report {
    let mut search = Search::new(scope);
    match prelude::prepare(&mut search.model) {
        Ok((world, prelude)) => {
            search.prelude = prelude;
            search.run(&world, limit, on_progress);
            search.walk(&world);
        }
        Err(finding) => search.violation = Some((Vec::new(), finding)),
    }
    search.report()
}

/// The paths at one depth of the search. Each is stored as the world (cluster state) in which it
/// ends, and the number of the trace validator's state after it.
#[derive(Default)]
struct Layer {
    /// The packed worlds, concatenated.
    words: Vec<u32>,
    /// The end offset of each world in `words`.
    ends: Vec<usize>,
    validator_states: Vec<u32>,
    /// The number of the layer's first path. The others follow consecutively.
    first: u32,
}

impl Layer {
    fn push(&mut self, world: &World, validator_state: u32) {
        self.words.extend_from_slice(world.words());
        self.ends.push(self.words.len());
        self.validator_states.push(validator_state);
    }

    fn get(&self, index: usize) -> (&[u32], u32) {
        let start = if index == 0 { 0 } else { self.ends[index - 1] };
        (
            &self.words[start..self.ends[index]],
            self.validator_states[index],
        )
    }
}

/// The state of a breadth-first search.
///
/// A *world* is a global state of the cluster. The trace validator (the reference machine) has a
/// state of its own, which depends on the actions that led to a world. So the search visits *paths*:
/// pairs of a world and a validator state. Paths are numbered in the order of their discovery.
struct Search {
    model: Model,
    /// The fingerprints of the visited worlds.
    worlds: Index,
    /// The fingerprints of the visited paths; empty if only the first path to each world is tracked.
    paths_visited: Index,
    validator: TraceValidator,
    /// For each path, the number of its predecessor and the code of its last action.
    predecessors: Vec<(u32, u32)>,
    /// The actions that lead to the initial state.
    prelude: Vec<Action>,
    steps: u64,
    depth: u32,
    complete: bool,
    reached: Maxima,
    validated: Coverage,
    violation: Option<(Vec<Action>, Finding)>,
}

impl Search {
    fn new(scope: &Scope) -> Search {
        Search {
            model: Model::new(scope),
            worlds: Index::default(),
            paths_visited: Index::default(),
            validator: TraceValidator::default(),
            predecessors: Vec::new(),
            prelude: Vec::new(),
            steps: 0,
            depth: 0,
            complete: false,
            reached: Maxima::default(),
            validated: Coverage::default(),
            violation: None,
        }
    }

    /// Searches layer by layer, until a violation, the state limit, or an empty layer.
    fn run(&mut self, start: &World, limit: usize, on_progress: &mut dyn FnMut(Progress) -> bool) {
        let validator_state = match self.initial_validator_state() {
            Ok(validator_state) => validator_state,
            Err(finding) => {
                // The violation is in the prelude, so the path to it is empty.
                self.violation = Some((Vec::new(), finding));
                return;
            }
        };
        let mut layer = Layer::default();
        self.mark_visited(start, validator_state);
        // The initial state has no predecessor. This placeholder is never read.
        self.predecessors.push((0, 0));
        layer.push(start, validator_state);
        while !layer.ends.is_empty() {
            let mut next_layer = Layer {
                first: self.predecessors.len() as u32,
                ..Layer::default()
            };
            for index in 0..layer.ends.len() {
                if index % PATHS_PER_PROGRESS_REPORT == 0 {
                    let progress = Progress {
                        states: self.worlds.len() as u64,
                        depth: self.depth,
                        waiting: (layer.ends.len() - index) as u64,
                    };
                    if !on_progress(progress) {
                        return;
                    }
                }
                let (words, validator_state) = layer.get(index);
                self.expand(
                    layer.first + index as u32,
                    words,
                    validator_state,
                    &mut next_layer,
                );
                if self.violation.is_some() || self.worlds.len() >= limit {
                    return;
                }
            }
            if !next_layer.ends.is_empty() {
                self.depth += 1;
            }
            layer = next_layer;
        }
        self.complete = true;
    }

    /// Runs the trace validator over the prelude (the fixed actions before the search), and returns
    /// the number under which the resulting state is interned. Returns 0 if validation is disabled.
    fn initial_validator_state(&mut self) -> Result<u32, Finding> {
        if self.model.scope.validation == Validation::Nothing {
            return Ok(0);
        }
        let validator_state = walks::machine_after_prelude(&self.model, &self.prelude)?;
        Ok(self
            .validator
            .intern(self.model.symmetries(), validator_state))
    }

    /// Applies every enabled action to the end of one path, and adds each new path to `next_layer`.
    /// The path ends in the world that `words` encodes, with the trace validator in `validator_state`.
    fn expand(
        &mut self,
        path_number: u32,
        words: &[u32],
        validator_state: u32,
        next_layer: &mut Layer,
    ) {
        let mut world = World::default();
        let mut after = World::default();
        world.load(words, usize::from(self.model.scope.nodes));
        let mut actions = Vec::new();
        self.model.enabled_actions(&world, &mut actions);
        for action in actions {
            let effect = self.model.act(&world, action, &mut after);
            if let Effect::Finding(finding) = effect {
                return self.record_violation(path_number, action, finding);
            }
            let next_validator_state = match self.validate_step(validator_state) {
                Ok(next_validator_state) => next_validator_state,
                Err(finding) => return self.record_violation(path_number, action, finding),
            };
            let stepped_node = match effect {
                Effect::Changed { stepped_node } => stepped_node,
                // The action has changed neither the cluster's state nor the trace validator's.
                _ if next_validator_state == validator_state => continue,
                // Only the validator's state has changed, which still makes this a new path.
                _ => None,
            };
            self.steps += 1;
            let (is_new_world, is_new_path) = self.mark_visited(&after, next_validator_state);
            if !is_new_path {
                continue;
            }
            self.predecessors.push((path_number, action.code()));
            next_layer.push(&after, next_validator_state);
            if !is_new_world {
                continue;
            }
            // The cross-node invariants depend only on the world, so each world is checked once.
            if let Some(node) = stepped_node {
                let Model {
                    table,
                    committed_logs,
                    ..
                } = &self.model;
                if let Err(finding) = cluster_checks::check(&after, table, committed_logs, node) {
                    return self.record_violation(path_number, action, finding);
                }
            }
            self.update_maxima(&after);
        }
    }

    /// Passes the last action's trace events to the trace validator, and returns the validator's new
    /// state. The state stays the same if validation is disabled, or if no node took a step.
    fn validate_step(&mut self, validator_state: u32) -> Result<u32, Finding> {
        match self.model.last_node_step {
            Some(step) if self.model.scope.validation != Validation::Nothing => {
                self.validated.steps += 1;
                self.validated.events += self.model.table.step(step).events.len() as u64;
                self.validator
                    .follow(&self.model.table, validator_state, step)
            }
            _ => Ok(validator_state),
        }
    }

    /// Marks a cluster state (`world`), and its pair with a trace validator state (a path), as
    /// visited. Returns whether the world is new, and whether the path is new.
    fn mark_visited(&mut self, world: &World, validator_state: u32) -> (bool, bool) {
        let tracks_paths = self.model.scope.validation == Validation::Paths;
        // The hash of the validator's state under a permutation of the node IDs.
        let validator_hash = |perm| {
            if tracks_paths {
                self.validator.permuted_hash(validator_state, perm)
            } else {
                0
            }
        };
        let [world_key, path_key] = fingerprints(&self.model, world, validator_hash);
        let (_, is_new_world) = self.worlds.insert(world_key);
        let is_new_path = if tracks_paths {
            let (_, is_new) = self.paths_visited.insert(path_key);
            is_new
        } else {
            is_new_world
        };
        (is_new_world, is_new_path)
    }

    /// Tracks the highest number of terms with a leader, committed entries and completed requests in
    /// any cluster state (`world`). The report shows them as evidence that the search got far enough.
    fn update_maxima(&mut self, world: &World) {
        let leaders = (1..=super::world::MAX_TERMS).filter(|term| world.leader(*term).is_some());
        let committed = self
            .model
            .committed_logs
            .entries(world.committed_log())
            .len();
        let reached = &mut self.reached;
        reached.leaders = reached.leaders.max(leaders.count() as u32);
        reached.committed = reached.committed.max(committed);
        reached.ended = reached.ended.max(world.completed_requests().count_ones());
    }

    /// Records a violation that the action `last` has caused at the end of path `path_number`.
    /// Reconstructs that path's actions by following the predecessor links back to the start.
    fn record_violation(&mut self, path_number: u32, last: Action, finding: Finding) {
        let mut path = vec![last];
        let mut current = path_number;
        // Path 0 is the initial state.
        while current != 0 {
            let (previous, code) = self.predecessors[current as usize];
            path.push(Action::from_code(code));
            current = previous;
        }
        path.reverse();
        self.violation = Some((path, finding));
    }

    /// Runs the random walks, unless the search has already found a violation.
    fn walk(&mut self, start: &World) {
        if self.violation.is_none() {
            self.violation =
                walks::walk(&mut self.model, start, &self.prelude, &mut self.validated);
        }
    }

    /// Builds the report, and replays the path to any violation to explain it.
    fn report(mut self) -> Report {
        self.validated.paths_visited = self.paths_visited.len() as u64;
        self.validated.machines = self.validator.len();
        let violation = self.violation.take().map(|(path, mut finding)| {
            let nodes = self.model.scope.nodes;
            let prelude = &self.prelude;
            let rejected =
                walks::rejection_reason(&self.model, prelude, &path, &mut self.validated);
            // "Refinement" means that the trace validator has rejected an event, and the message
            // includes that event's position in the trace. The search shares validator states between
            // paths, so the position may belong to another path. Use the replay's message instead.
            if let ("Refinement", Some(reason)) = (finding.check, &rejected) {
                finding.detail.clone_from(reason);
            }
            let counterexample =
                counterexample::counterexample(&self.model.table, nodes, prelude, &path, finding);
            Counterexample {
                rejected,
                ..counterexample
            }
        });
        Report {
            scope: self.model.scope.name,
            states: self.worlds.len() as u64,
            steps: self.steps,
            depth: self.depth,
            complete: self.complete,
            delays: match self.model.scope.order {
                Order::Any => None,
                Order::Fifo => Some(self.model.scope.budgets.delays),
            },
            reached: self.reached,
            parts: self.model.table.sizes(),
            symmetries: self.model.symmetries().len(),
            validation: self.model.scope.validation,
            validated: self.validated,
            violation,
        }
    }
}

/// Returns two fingerprints: the first covers only the cluster's state (`world`), and the second
/// also covers the trace validator's state. `validator_hash(perm)` hashes the validator's state with
/// the node IDs permuted by permutation number `perm`.
///
/// States that differ only in node IDs, such as "S1 leads" and "S2 leads", should be searched once.
/// So a state is hashed under every permutation, and the smallest hash is its fingerprint.
fn fingerprints(model: &Model, world: &World, validator_hash: impl Fn(usize) -> u128) -> [u128; 2] {
    if model.scope.order == Order::Fifo {
        // Ordered delivery is not symmetric in the node IDs, so only the identity applies.
        let identity = 0;
        let hash = Fingerprint::of(&world.words());
        return [hash, hash.wrapping_add(validator_hash(identity))];
    }
    let mut smallest = [u128::MAX; 2];
    for perm in 0..model.symmetries().len() {
        let sum = permuted_sum(model, world, perm);
        let [smallest_alone, smallest_with_validator] = smallest;
        smallest = [
            sum.min(smallest_alone),
            sum.wrapping_add(validator_hash(perm))
                .min(smallest_with_validator),
        ];
    }
    let id_independent = Fingerprint::of(&world.id_independent());
    smallest.map(|sum| sum ^ id_independent)
}

/// Hashes the components of a world that contain node IDs, with those IDs permuted. The hashes are
/// added up, so that the order of the nodes and of the messages does not matter.
fn permuted_sum(model: &Model, world: &World, perm: usize) -> u128 {
    let table = &model.table;
    let symmetries = model.symmetries();
    let states = world.states().iter();
    let states = states.map(|state| table.node(*state).permuted_hashes[perm]);
    let pending = world.pending().iter();
    let pending = pending.map(|message| table.message_record(*message).permuted_hashes[perm]);
    let leaders = world.renamed_leaders(|node| symmetries.permute_index(perm, node));
    let history = [
        model
            .committed_logs
            .permuted_hash(world.committed_log(), perm),
        component_hash(Component::Leaders, leaders),
    ];
    states
        .chain(pending)
        .chain(history)
        .fold(0, u128::wrapping_add)
}
