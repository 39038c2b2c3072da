//! Breadth-first search over every world of a scope, nearest first.
//!
//! If the reference machine validates every path (`validator`), a world is expanded once for each machine
//! state it is reached with. Otherwise it is expanded only on the first path to it.
//!
//! For each visited path, the search stores only its fingerprint, its predecessor's number and the last
//! action. A layer's worlds are kept until the next layer is complete. So a violation comes with a shortest
//! path, and each path costs about 40 bytes.

use super::action::Action;
use super::cluster_checks;
use super::counterexample::{self, Counterexample};
use super::fingerprint::Fingerprint;
use super::host::Finding;
use super::index::Index;
use super::moves::{Effect, Moves};
use super::scope::{Order, Scope, Validation};
use super::start;
use super::table::{Part, part};
use super::validator::TraceValidator;
use super::walks::{self, Coverage};
use super::world::World;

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
    /// The number of distinct node states, messages and node steps.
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
    /// Worlds seen.
    pub states: u64,
    /// The layer being searched.
    pub depth: u32,
    /// States remaining in the current layer.
    pub waiting: u64,
}

/// Searches up to `limit` worlds of a scope, then validates random walks through it with the reference
/// machine. `watch` is called periodically with the progress, and returns `false` to stop the search.
pub fn explore(scope: &Scope, limit: usize, watch: &mut dyn FnMut(Progress) -> bool) -> Report {
    let mut search = Search::new(scope);
    match start::prepare(&mut search.moves) {
        Ok((world, prelude)) => {
            search.prelude = prelude;
            search.run(&world, limit, watch);
            search.walk(&world);
        }
        Err(finding) => search.found = Some((Vec::new(), finding)),
    }
    search.report()
}

/// The worlds of one layer, each with its reference machine state.
#[derive(Default)]
struct Layer {
    words: Vec<u32>,
    ends: Vec<usize>,
    machines: Vec<u32>,
    /// The number of the layer's first path.
    first: u32,
}

impl Layer {
    fn push(&mut self, world: &World, machine: u32) {
        self.words.extend_from_slice(world.words());
        self.ends.push(self.words.len());
        self.machines.push(machine);
    }

    fn get(&self, at: usize) -> (&[u32], u32) {
        let start = if at == 0 { 0 } else { self.ends[at - 1] };
        (&self.words[start..self.ends[at]], self.machines[at])
    }
}

struct Search {
    moves: Moves,
    worlds: Index,
    /// Visited pairs of a world and a machine state; empty if only the first path to each world is tracked.
    ways: Index,
    reading: TraceValidator,
    /// For each path its predecessor and the last action.
    from: Vec<(u32, u32)>,
    /// The actions that lead to the initial state.
    prelude: Vec<Action>,
    steps: u64,
    depth: u32,
    complete: bool,
    reached: Maxima,
    validated: Coverage,
    found: Option<(Vec<Action>, Finding)>,
}

impl Search {
    fn new(scope: &Scope) -> Search {
        Search {
            moves: Moves::new(scope),
            worlds: Index::default(),
            ways: Index::default(),
            reading: TraceValidator::default(),
            from: Vec::new(),
            prelude: Vec::new(),
            steps: 0,
            depth: 0,
            complete: false,
            reached: Maxima::default(),
            validated: Coverage::default(),
            found: None,
        }
    }

    fn run(&mut self, start: &World, limit: usize, watch: &mut dyn FnMut(Progress) -> bool) {
        let machine = match self.first_machine() {
            Ok(machine) => machine,
            Err(finding) => return self.found = Some((Vec::new(), finding)),
        };
        let mut layer = Layer::default();
        self.insert(start, machine);
        self.from.push((0, 0));
        layer.push(start, machine);
        while !layer.ends.is_empty() {
            let mut next = Layer {
                first: self.from.len() as u32,
                ..Layer::default()
            };
            for at in 0..layer.ends.len() {
                if at % 4_096 == 0 {
                    let progress = Progress {
                        states: self.worlds.len() as u64,
                        depth: self.depth,
                        waiting: (layer.ends.len() - at) as u64,
                    };
                    if !watch(progress) {
                        return;
                    }
                }
                let (words, machine) = layer.get(at);
                self.expand(layer.first + at as u32, words, machine, &mut next);
                if self.found.is_some() || self.worlds.len() >= limit {
                    return;
                }
            }
            self.depth += u32::from(!next.ends.is_empty());
            layer = next;
        }
        self.complete = true;
    }

    /// The reference machine's initial state, or 0 if validation is disabled.
    fn first_machine(&mut self) -> Result<u32, Finding> {
        if self.moves.scope.validation == Validation::Nothing {
            return Ok(0);
        }
        let machine = walks::first(&self.moves, &self.prelude)?;
        Ok(self.reading.learn(self.moves.group(), machine))
    }

    fn expand(&mut self, number: u32, words: &[u32], machine: u32, next: &mut Layer) {
        let (mut world, mut after) = (World::default(), World::default());
        world.load(words, usize::from(self.moves.scope.nodes));
        let mut options = Vec::new();
        self.moves.options(&world, &mut options);
        for action in options {
            let effect = self.moves.act(&world, action, &mut after);
            if let Effect::Finding(finding) = effect {
                return self.find(number, action, finding);
            }
            let read = match self.read(machine) {
                Ok(read) => read,
                Err(finding) => return self.find(number, action, finding),
            };
            let moved = match effect {
                Effect::World(moved) => moved,
                // A step that does not change the world should not change the machine; if it does,
                // the new pair is searched.
                _ if read == machine => continue,
                _ => None,
            };
            self.steps += 1;
            let (new_world, new_way) = self.insert(&after, read);
            if !new_way {
                continue;
            }
            self.from.push((number, action.code()));
            next.push(&after, read);
            if !new_world {
                continue;
            }
            if let Some(node) = moved {
                let Moves { table, chains, .. } = &self.moves;
                if let Err(finding) = cluster_checks::check(&after, table, chains, node) {
                    return self.find(number, action, finding);
                }
            }
            self.note(&after);
        }
    }

    /// Validates the last action's trace, if validation is enabled.
    fn read(&mut self, machine: u32) -> Result<u32, Finding> {
        match self.moves.taken {
            Some(step) if self.moves.scope.validation != Validation::Nothing => {
                self.validated.steps += 1;
                self.validated.events += self.moves.table.step(step).events.len() as u64;
                self.reading.follow(&self.moves.table, machine, step)
            }
            _ => Ok(machine),
        }
    }

    /// Records a world with its machine; returns whether the world is new, and whether the path is.
    fn insert(&mut self, world: &World, machine: u32) -> (bool, bool) {
        let apart = self.moves.scope.validation == Validation::Paths;
        let part = |perm| {
            if apart {
                self.reading.part(machine, perm)
            } else {
                0
            }
        };
        let [world, way] = fingerprints(&self.moves, world, part);
        let new = self.worlds.insert(world).1;
        (new, if apart { self.ways.insert(way).1 } else { new })
    }

    fn note(&mut self, world: &World) {
        let leaders = (1..=super::world::TERMS).filter(|term| world.leader(*term).is_some());
        let committed = self.moves.chains.links(world.chain()).len();
        let reached = &mut self.reached;
        reached.leaders = reached.leaders.max(leaders.count() as u32);
        reached.committed = reached.committed.max(committed);
        reached.ended = reached.ended.max(world.ended().count_ones());
    }

    fn find(&mut self, number: u32, last: Action, finding: Finding) {
        let mut path = vec![last];
        let mut at = number;
        while at != 0 {
            let (from, code) = self.from[at as usize];
            path.push(Action::from_code(code));
            at = from;
        }
        path.reverse();
        self.found = Some((path, finding));
    }

    fn walk(&mut self, start: &World) {
        if self.found.is_none() {
            self.found = walks::walk(&mut self.moves, start, &self.prelude, &mut self.validated);
        }
    }

    fn report(mut self) -> Report {
        (self.validated.ways, self.validated.machines) =
            (self.ways.len() as u64, self.reading.len());
        let violation = self.found.take().map(|(path, mut finding)| {
            let (nodes, prelude) = (self.moves.scope.nodes, &self.prelude);
            let rejected = walks::read(&self.moves, prelude, &path, &mut self.validated);
            // A machine state shared by several paths has the first path's event count, so use the replay's message.
            if let ("Refinement", Some(why)) = (finding.check, &rejected) {
                finding.detail.clone_from(why);
            }
            let counterexample =
                counterexample::counterexample(&self.moves.table, nodes, prelude, &path, finding);
            Counterexample {
                rejected,
                ..counterexample
            }
        });
        Report {
            scope: self.moves.scope.name,
            states: self.worlds.len() as u64,
            steps: self.steps,
            depth: self.depth,
            complete: self.complete,
            delays: match self.moves.scope.order {
                Order::Any => None,
                Order::Fifo => Some(self.moves.scope.budgets.delays),
            },
            reached: self.reached,
            parts: self.moves.table.sizes(),
            symmetries: self.moves.group().len(),
            validation: self.moves.scope.validation,
            validated: self.validated,
            violation,
        }
    }
}

/// The canonical fingerprint of a world: the minimum over all node permutations. The second value
/// also covers extra state (`known`) under the same permutation.
fn fingerprints(moves: &Moves, world: &World, known: impl Fn(usize) -> u128) -> [u128; 2] {
    if moves.scope.order == Order::Fifo {
        let names = Fingerprint::of(&world.words());
        return [names, names.wrapping_add(known(0))];
    }
    let mut smallest = [u128::MAX; 2];
    for perm in 0..moves.group().len() {
        let names = renamed_sum(moves, world, perm);
        let [world, way] = smallest;
        smallest = [names.min(world), names.wrapping_add(known(perm)).min(way)];
    }
    let nameless = Fingerprint::of(&world.nameless());
    smallest.map(|names| names ^ nameless)
}

/// An order-independent sum of the parts that depend on node IDs, under a permutation.
fn renamed_sum(moves: &Moves, world: &World, perm: usize) -> u128 {
    let (table, group) = (&moves.table, moves.group());
    let states = world.states().iter();
    let states = states.map(|state| table.node(*state).parts[perm]);
    let pending = world.pending().iter();
    let pending = pending.map(|message| table.message_record(*message).parts[perm]);
    let leaders = world.renamed_leaders(|node| group.number(perm, node));
    let history = [
        moves.chains.part(world.chain(), perm),
        part(Part::Leaders, leaders),
    ];
    states
        .chain(pending)
        .chain(history)
        .fold(0, u128::wrapping_add)
}
