//! A scope's prelude: the fixed steps that lead to its initial state.
//!
//! Real cores execute these steps, and counterexamples list them first. Nodes are numbered by ID
//! here: 1 is S1.

use super::action::Action;
use super::host::Finding;
use super::symmetry::node_index;
use super::transition::{Effect, Model};
use super::world::{Budgets, CHANGE_TICKETS, PROPOSAL_TICKETS, WRITE, World};
use raftwerk_core::{Body, NodeId};

/// A step before the search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PreludeStep {
    /// Every clock advances by this many steps.
    AdvanceClocks(u8),
    /// The node's election timer fires.
    Timeout(u8),
    /// The leader's heartbeat timer fires.
    Heartbeat(u8),
    /// A client proposes at the leader.
    Propose(u8),
    /// The leader is asked to change the membership to one of the scope's targets.
    ChangeMembers {
        /// The leader's ID.
        leader: u8,
        /// The position of the new membership in the scope's `target_memberships`.
        target_index: u8,
    },
    /// Delivers all messages between these nodes, including any sent as a result, and completes their writes.
    DeliverAmong(&'static [u8]),
    /// Like `DeliverAmong`, for votes and pre-votes only.
    DeliverVotesAmong(&'static [u8]),
    /// Like `DeliverAmong`, for non-empty appends and their responses only, so no commit notices.
    DeliverEntriesAmong(&'static [u8]),
    /// All in-flight messages are lost.
    DropAll,
    /// All in-flight messages to these nodes are lost.
    DropTo(&'static [u8]),
}

/// Nodes have just started for the first time.
pub const NO_PRELUDE: &[PreludeStep] = &[];

/// The first node leads term 1, and all nodes know that its no-op entry is committed.
pub const LEADER_ELECTED: &[PreludeStep] = &[
    PreludeStep::Timeout(1),
    PreludeStep::DeliverAmong(ALL),
    PreludeStep::Heartbeat(1),
    PreludeStep::DeliverAmong(ALL),
];

/// Every possible node.
pub const ALL: &[u8] = &[1, 2, 3, 4, 5, 6];

/// A world that is executing its prelude.
struct Prelude<'a> {
    model: &'a mut Model,
    world: World,
    actions: Vec<Action>,
}

/// Builds the world in which a scope starts; also returns the actions that led there.
pub(crate) fn prepare(model: &mut Model) -> Result<(World, Vec<Action>), Finding> {
    let states = model.table.initial_states(model.scope.nodes)?;
    let steps = model.scope.prelude;
    let budgets = model.scope.budgets;
    let mut prelude = Prelude {
        model,
        world: World::new(&states),
        actions: Vec::new(),
    };
    // Each kind of request has its own range of request IDs (tickets). The search takes tickets from
    // the start of a range. So the prelude takes them from the end, and the two do not collide.
    let mut free_proposal_tickets = PROPOSAL_TICKETS;
    let mut free_change_tickets = CHANGE_TICKETS;
    // Steps name a node by its ID, which starts at 1. Actions use its index, which starts at 0.
    let index_of = |id: u8| id - 1;
    for step in steps {
        match *step {
            PreludeStep::AdvanceClocks(tick_count) => {
                let node_count = prelude.model.scope.nodes;
                for node in (0..tick_count).flat_map(|_| 0..node_count) {
                    prelude.act(Action::Tick(node))?;
                }
            }
            PreludeStep::Timeout(id) => prelude.act(Action::Timeout(index_of(id)))?,
            PreludeStep::Heartbeat(id) => prelude.act(Action::Heartbeat(index_of(id)))?,
            PreludeStep::Propose(id) => {
                free_proposal_tickets.end -= 1;
                let node = index_of(id);
                let ticket = free_proposal_tickets.end;
                prelude.act(Action::Propose { node, ticket })?;
            }
            PreludeStep::ChangeMembers {
                leader: id,
                target_index: target,
            } => {
                free_change_tickets.end -= 1;
                let node = index_of(id);
                let ticket = free_change_tickets.end;
                prelude.act(Action::Change {
                    node,
                    target,
                    ticket,
                })?;
            }
            PreludeStep::DeliverAmong(ids) => prelude.deliver_among(ids, |_| true)?,
            PreludeStep::DeliverVotesAmong(ids) => prelude.deliver_among(ids, is_vote)?,
            PreludeStep::DeliverEntriesAmong(ids) => prelude.deliver_among(ids, has_entries)?,
            PreludeStep::DropAll => {
                // Messages in flight and pending disk writes share one queue, in which the `WRITE`
                // bit marks the writes. Drop only the messages.
                let is_disk_write = |item: u32| item & WRITE != 0;
                prelude.world.retain_pending(is_disk_write);
            }
            PreludeStep::DropTo(ids) => prelude.drop_messages_to(ids),
        }
    }
    // The request IDs (tickets) that the prelude has left over must cover the search's budgets.
    assert!(
        budgets.proposals <= free_proposal_tickets.end
            && free_change_tickets.start + budgets.membership_changes <= free_change_tickets.end,
        "the prelude and the search need too many request IDs"
    );
    let Prelude {
        model,
        mut world,
        actions,
    } = prelude;
    world.set_budgets(&budgets);
    model.is_prelude_over = true;
    Ok((world, actions))
}

impl Prelude<'_> {
    /// Performs one action outside the search's budgets.
    fn act(&mut self, action: Action) -> Result<(), Finding> {
        // Reset the budgets, so that every prelude step is allowed.
        self.world.set_budgets(&Budgets {
            election_timeouts: 1,
            heartbeats: 1,
            proposals: 1,
            membership_changes: 1,
            delays: 1,
            ..Budgets::default()
        });
        let mut after = World::default();
        match self.model.act(&self.world, action, &mut after) {
            Effect::Changed { .. } => {
                self.actions.push(action);
                self.world = after;
            }
            // A message that changes nothing is still consumed.
            Effect::Nothing => {
                if let Action::Deliver(message) = action {
                    self.world.remove_any(message);
                }
            }
            Effect::Finding(finding) => return Err(finding),
        }
        Ok(())
    }

    /// Drops all in-flight messages to these nodes.
    fn drop_messages_to(&mut self, ids: &[u8]) {
        let table = &self.model.table;
        self.world.retain_pending(|item| {
            let to = |item| node_index(table.message_record(item).message.to);
            // Keep disk writes, and the messages to other nodes. A node's ID is its index plus one.
            item & WRITE != 0 || !to(item).is_some_and(|to| ids.contains(&(to + 1)))
        });
    }

    /// Delivers the matching messages among these nodes, and completes their writes, until none are
    /// left.
    fn deliver_among(&mut self, ids: &[u8], filter: fn(&Body) -> bool) -> Result<(), Finding> {
        while let Some(action) = self.next_action(ids, filter) {
            self.act(action)?;
        }
        Ok(())
    }

    /// The next delivery for [`deliver_among`](Self::deliver_among), or else the next write
    /// completion.
    fn next_action(&self, ids: &[u8], filter: fn(&Body) -> bool) -> Option<Action> {
        let is_listed = |node: NodeId| node_index(node).is_some_and(|n| ids.contains(&(n + 1)));
        let table = &self.model.table;
        // A pending item is a message number, unless it has the `WRITE` flag.
        for item in self.world.pending() {
            if item & WRITE == 0 {
                let message = &table.message_record(*item).message;
                if is_listed(message.from) && is_listed(message.to) && filter(&message.body) {
                    return Some(Action::Deliver(*item));
                }
            }
        }
        let nodes = ids.iter().map(|id| id - 1);
        let nodes = nodes.filter(|node| *node < self.model.scope.nodes);
        let mut writing =
            nodes.filter(|node| table.summary(self.world.state(*node)).pending_write_count > 0);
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
