//! The transition function: applies an action to a state.
//!
//! If messages arrive in any order, three kinds of steps are omitted because they reach no new behavior: a
//! message loss (equivalent to never delivering it), a delivery that changes nothing and gets no response
//! (equivalent to a loss), and downtime (equivalent to receiving nothing).
//!
//! With `Scope::forget`, obsolete replies are removed: replies with a term below the receiver's term *on
//! disk*, and replies to a candidacy that has ended permanently. The core is required to ignore them (pitfall
//! E4), and the search verifies this: a reply that the receiver does not ignore stays in flight.

use super::action::Action;
use super::chain::Chains;
use super::cluster_checks;
use super::group::{Group, name, number};
use super::host::Finding;
use super::scope::{Order, Scope};
use super::table::Table;
use super::world::{Budget, LATE, TERMS, WRITE, World};
use raftwerk_core::trace::Role;
use raftwerk_core::{Body, Message};

/// A scope, with the states and steps interned so far.
pub(crate) struct Moves {
    pub scope: Scope,
    pub table: Table,
    pub chains: Chains,
    /// True once the prelude is over. From then on, the scope's lost messages are dropped.
    pub searching: bool,
    /// The node step taken in the last action; `None` if no node moved.
    pub taken: Option<u32>,
}

/// The result of an action.
#[derive(Debug)]
pub(crate) enum Effect {
    /// The node rejected the input, or nothing changed.
    Nothing,
    /// A new state was written to the output argument. Holds the node that took a step, if any.
    World(Option<u8>),
    /// A violation.
    Finding(Finding),
}

impl Moves {
    /// Starts with an empty table.
    pub fn new(scope: &Scope) -> Moves {
        assert!(scope.terms <= TERMS, "at most {TERMS} terms");
        let group = scope.group();
        Moves {
            chains: Chains::new(group.len()),
            table: Table::new(scope.setting(), group),
            scope: scope.clone(),
            searching: false,
            taken: None,
        }
    }

    /// Whether no queued message or write must be handled first.
    pub fn is_quiescent(&self, world: &World) -> bool {
        self.scope.order == Order::Any || world.first_fifo().is_none()
    }

    /// The group of symmetries in use.
    pub fn group(&self) -> &Group {
        &self.table.group
    }

    /// Performs an action. The resulting world is stored in `after`.
    pub fn act(&mut self, before: &World, action: Action, after: &mut World) -> Effect {
        after.clone_from(before);
        self.taken = None;
        self.pay(after, action);
        let (node, done) = match action {
            Action::Delay(message) => {
                after.make_late(message, false);
                return Effect::World(None);
            }
            Action::Stall(node) => {
                after.make_late(WRITE | u32::from(node), true);
                return Effect::World(None);
            }
            Action::Deliver(message) => {
                after.remove_any(message);
                (self.receiver(message), action)
            }
            Action::Duplicate(message) => {
                if self.scope.order == Order::Fifo && !after.late().any(|late| late == message) {
                    after.make_late(message, false);
                }
                (self.receiver(message), Action::Deliver(message))
            }
            Action::Forge { message, voter } => {
                let from = name(voter);
                let forged = self.table.message_record(message).message.clone();
                let forged = self.table.learn_message(Message { from, ..forged });
                (self.receiver(message), Action::Deliver(forged))
            }
            other => (other.node().expect("the rest is done by nodes"), other),
        };
        self.done_by(node, done, after)
    }

    fn receiver(&self, message: u32) -> u8 {
        let to = self.table.message_record(message).message.to;
        number(to).expect("messages are for nodes")
    }

    /// Charges an action to its budget.
    fn pay(&self, world: &mut World, action: Action) {
        let budget = match action {
            Action::Deliver(_) | Action::Persist { .. } | Action::Tick(_) => None,
            Action::Duplicate(_) => Some(Budget::Duplicates),
            Action::Delay(_) | Action::Stall(_) => Some(Budget::Delays),
            Action::Forge { .. } => Some(Budget::Forgeries),
            Action::Timeout(_) => Some(Budget::Timeouts),
            Action::Heartbeat(_) => Some(Budget::Heartbeats),
            Action::Silence(_) => Some(Budget::Silences),
            Action::Wait(_) => Some(Budget::Waits),
            Action::Hint(_) | Action::EarlyPreVote(_) => Some(Budget::Hints),
            Action::Propose { .. } => Some(Budget::Proposals),
            Action::Change { .. } => Some(Budget::Changes),
            Action::Transfer { .. } => Some(Budget::Transfers),
            Action::Read { .. } => Some(Budget::Reads),
            Action::Reboot { .. } => Some(Budget::Reboots),
            Action::Rot { .. } => Some(Budget::Corruptions),
            Action::Fail { .. } => Some(Budget::Failures),
            Action::LinkDown { .. } | Action::LinkUp { .. } => Some(Budget::Links),
        };
        let Some(budget) = budget else {
            return;
        };
        world.spend(budget);
        let by_itself = !matches!(
            budget,
            Budget::Duplicates | Budget::Delays | Budget::Forgeries
        );
        if by_itself && !self.is_quiescent(world) {
            world.spend(Budget::Delays);
        }
    }

    fn done_by(&mut self, node: u8, action: Action, world: &mut World) -> Effect {
        let state = world.state(node);
        let writes = self.table.facts(state).writes;
        let step = self.table.take(state, action);
        self.taken = Some(step);
        let step = self.table.step(step);
        if let Some(finding) = &step.finding {
            return Effect::Finding(finding.as_ref().clone());
        }
        // With ordered messages, an idle step still consumes its message.
        if step.idle && (self.scope.order == Order::Any || !matches!(action, Action::Deliver(_))) {
            return Effect::Nothing;
        }
        if let Action::Read { ticket, .. } = action {
            world.set_read(ticket, Some(self.chains.links(world.chain()).len()));
        }
        world.set_state(node, step.next);
        let first_new = world.pending().len();
        for message in &step.sends {
            if !self.searching
                || !(self.scope.lost)(&self.table.message_record(*message).message.body)
            {
                world.push(*message);
            }
        }
        if self.scope.order == Order::Fifo {
            self.queue_writes(world, node, action, writes);
        }
        let outputs = &step.outputs;
        let noted = cluster_checks::note(world, &self.table, &mut self.chains, node, outputs)
            .and_then(|()| cluster_checks::check_transfer(world, &self.table, node, &step.sends));
        if let Err(finding) = noted {
            return Effect::Finding(finding);
        }
        if self.scope.order == Order::Any {
            if self.scope.forget {
                self.forget(world, node, first_new);
            }
            world.sort_pending();
        }
        Effect::World(Some(node))
    }

    /// With ordered delivery, writes share the message queue. Once one of a node's writes is
    /// delayed, so are all its later writes.
    fn queue_writes(&self, world: &mut World, node: u8, action: Action, before: usize) {
        let token = WRITE | u32::from(node);
        let mut before = before;
        match action {
            Action::Persist { .. } => {
                world.remove_any(token);
                before -= 1;
            }
            Action::Reboot { .. } | Action::Rot { .. } => {
                world.keep(|item| item & !LATE != token);
                before = 0;
            }
            _ => {}
        }
        let late = world.late().any(|item| item == token);
        for _ in before..self.table.facts(world.state(node)).writes {
            world.push(if late { token | LATE } else { token });
        }
        world.sort_late();
    }

    /// Removes obsolete replies after a step of `node`. Its new messages start at index `first_new`.
    fn forget(&mut self, world: &mut World, node: u8, first_new: usize) {
        let mut states = [0; 8];
        states[..world.states().len()].copy_from_slice(world.states());
        let (table, mut at) = (&mut self.table, 0);
        world.keep(|message| {
            at += 1;
            let message_record = &table.message_record(message).message;
            let Some(to) = number(message_record.to).filter(|to| *to == node || at > first_new)
            else {
                return true;
            };
            let state = states[usize::from(to)];
            if !is_over(table, message_record, state) {
                return true;
            }
            let step = table.take(state, Action::Deliver(message));
            !table.step(step).idle
        });
    }
}

/// Whether a reply belongs to a request that its receiver will never repeat, even after a crash.
fn is_over(table: &Table, message_record: &Message, state: u32) -> bool {
    let facts = table.facts(state);
    let asking = |role| facts.role == role && facts.term == message_record.term;
    match message_record.body {
        Body::VoteReply { .. } => {
            message_record.term <= facts.term_on_disk && !asking(Role::Candidate)
        }
        Body::AppendReply { .. } => {
            message_record.term <= facts.term_on_disk && !asking(Role::Leader)
        }
        Body::PreVoteReply { proposed, .. } => {
            proposed <= facts.term_on_disk && message_record.term <= facts.term_on_disk
        }
        Body::ReadIndexReply { .. } => message_record.term < facts.term_on_disk,
        _ => false,
    }
}
