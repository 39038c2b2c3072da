//! A scope's prelude: the fixed steps that lead to its initial state.
//!
//! Real cores execute these steps, and counterexamples list them first. Nodes are numbered by ID
//! here: 1 is S1.

use super::action::Action;
use super::group::number;
use super::host::Finding;
use super::moves::{Effect, Moves};
use super::world::{Budgets, FIRST_CHANGE, FIRST_TRANSFER, WRITE, World};
use raftwerk_core::{Body, NodeId};

/// A step before the search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PreludeStep {
    /// Every clock advances by this many steps.
    Rest(u8),
    /// The node's election timer fires.
    Timeout(u8),
    /// The leader's heartbeat timer fires.
    Heartbeat(u8),
    /// A client proposes at the leader.
    Propose(u8),
    /// The leader is asked to change the membership to one of the scope's targets.
    Change(u8, u8),
    /// Delivers all messages between these nodes, including any sent as a result, and completes their writes.
    Between(&'static [u8]),
    /// Like `Between`, for votes and pre-votes only.
    VotesBetween(&'static [u8]),
    /// Like `Between`, for non-empty appends and their responses only, so no commit notices.
    EntriesBetween(&'static [u8]),
    /// All in-flight messages are lost.
    Lose,
    /// All in-flight messages to these nodes are lost.
    LoseTo(&'static [u8]),
}

/// Nodes have just started for the first time.
pub const FRESH: &[PreludeStep] = &[];

/// The first node leads term 1, and all nodes know that its no-op entry is committed.
pub const LED: &[PreludeStep] = &[
    PreludeStep::Timeout(1),
    PreludeStep::Between(ALL),
    PreludeStep::Heartbeat(1),
    PreludeStep::Between(ALL),
];

/// Every possible node.
pub const ALL: &[u8] = &[1, 2, 3, 4, 5, 6];

/// A world that is executing its prelude.
struct Preparing<'a> {
    moves: &'a mut Moves,
    world: World,
    done: Vec<Action>,
}

/// Builds the world in which a scope starts; also returns the actions that led there.
pub(crate) fn prepare(moves: &mut Moves) -> Result<(World, Vec<Action>), Finding> {
    let states = moves.table.first(moves.scope.nodes)?;
    let (steps, budgets) = (moves.scope.start, moves.scope.budgets);
    let mut preparing = Preparing {
        moves,
        world: World::new(&states),
        done: Vec::new(),
    };
    // The prelude takes tickets from the end of each range, because the search takes them from the start.
    let (mut proposal, mut change) = (FIRST_CHANGE, FIRST_TRANSFER);
    for step in steps {
        let node = |name: u8| name - 1;
        match *step {
            PreludeStep::Rest(steps) => {
                let nodes = preparing.moves.scope.nodes;
                for node in (0..steps).flat_map(|_| 0..nodes) {
                    preparing.act(Action::Tick(node))?;
                }
            }
            PreludeStep::Timeout(name) => preparing.act(Action::Timeout(node(name)))?,
            PreludeStep::Heartbeat(name) => preparing.act(Action::Heartbeat(node(name)))?,
            PreludeStep::Propose(name) => {
                proposal -= 1;
                let (node, ticket) = (node(name), proposal);
                preparing.act(Action::Propose { node, ticket })?;
            }
            PreludeStep::Change(name, target) => {
                change -= 1;
                let (node, ticket) = (node(name), change);
                preparing.act(Action::Change {
                    node,
                    target,
                    ticket,
                })?;
            }
            PreludeStep::Between(names) => preparing.flush(names, |_| true)?,
            PreludeStep::VotesBetween(names) => preparing.flush(names, is_vote)?,
            PreludeStep::EntriesBetween(names) => preparing.flush(names, has_entries)?,
            PreludeStep::Lose => preparing.world.keep(|item| item & WRITE != 0),
            PreludeStep::LoseTo(names) => preparing.lose_to(names),
        }
    }
    assert!(
        budgets.proposals <= proposal && FIRST_CHANGE + budgets.changes <= change,
        "tickets are used once"
    );
    let Preparing {
        moves,
        mut world,
        done,
    } = preparing;
    world.grant(&budgets);
    moves.searching = true;
    Ok((world, done))
}

impl Preparing<'_> {
    fn act(&mut self, action: Action) -> Result<(), Finding> {
        // Reset the budgets, so that every prelude step is allowed.
        self.world.grant(&Budgets {
            timeouts: 1,
            heartbeats: 1,
            proposals: 1,
            changes: 1,
            delays: 1,
            ..Budgets::default()
        });
        let mut after = World::default();
        match self.moves.act(&self.world, action, &mut after) {
            Effect::World(_) => {
                self.done.push(action);
                self.world = after;
            }
            // A message that changes nothing is consumed all the same.
            Effect::Nothing => {
                if let Action::Deliver(message) = action {
                    self.world.remove_any(message);
                }
            }
            Effect::Finding(finding) => return Err(finding),
        }
        Ok(())
    }

    fn lose_to(&mut self, names: &[u8]) {
        let table = &self.moves.table;
        self.world.keep(|item| {
            let to = |item| number(table.message_record(item).message.to);
            item & WRITE != 0 || !to(item).is_some_and(|to| names.contains(&(to + 1)))
        });
    }

    fn flush(&mut self, names: &[u8], wanted: fn(&Body) -> bool) -> Result<(), Finding> {
        while let Some(action) = self.next(names, wanted) {
            self.act(action)?;
        }
        Ok(())
    }

    fn next(&self, names: &[u8], wanted: fn(&Body) -> bool) -> Option<Action> {
        let within = |node: NodeId| number(node).is_some_and(|n| names.contains(&(n + 1)));
        let table = &self.moves.table;
        for item in self.world.pending() {
            if item & WRITE == 0 {
                let message_record = &table.message_record(*item).message;
                if within(message_record.from)
                    && within(message_record.to)
                    && wanted(&message_record.body)
                {
                    return Some(Action::Deliver(*item));
                }
            }
        }
        let nodes = names.iter().map(|name| name - 1);
        let nodes = nodes.filter(|node| *node < self.moves.scope.nodes);
        let mut writing = nodes.filter(|node| table.facts(self.world.state(*node)).writes > 0);
        writing
            .next()
            .map(|node| Action::Persist { node, count: 1 })
    }
}

fn has_entries(body: &Body) -> bool {
    match body {
        Body::Append { entries, .. } => !entries.is_empty(),
        Body::AppendReply { .. } => true,
        _ => false,
    }
}

fn is_vote(body: &Body) -> bool {
    use Body::{PreVote, PreVoteReply, Vote, VoteReply};
    matches!(
        body,
        PreVote { .. } | PreVoteReply { .. } | Vote { .. } | VoteReply { .. }
    )
}
