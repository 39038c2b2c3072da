//! The transition function: applies an action to a state.
//!
//! If messages arrive in any order, three kinds of steps are omitted because they reach no new behavior: a
//! message loss (equivalent to never delivering it), a delivery that changes nothing and gets no response
//! (equivalent to a loss), and downtime (equivalent to receiving nothing).
//!
//! With `Scope::prune_replies`, obsolete replies are removed: those with a term below the
//! receiver's term *on disk*, and those for a candidacy that has ended permanently. The core is
//! required to ignore them, and the search verifies this: a reply that the receiver does not ignore
//! stays in flight.

use super::action::Action;
use super::cluster_checks;
use super::committed_log::CommittedLogs;
use super::host::Finding;
use super::scope::{Order, Scope};
use super::symmetry::{Symmetries, node_id, node_index};
use super::table::Table;
use super::world::{Budget, DELAYED, MAX_TERMS, WRITE, World};
use raftwerk_core::trace::Role;
use raftwerk_core::{Body, Message};

/// The transition system of a scope, with the states and steps interned so far.
pub(crate) struct Model {
    pub scope: Scope,
    pub table: Table,
    pub committed_logs: CommittedLogs,
    /// True once the prelude is over. From then on, messages that match `Scope::drop_if` are dropped.
    pub is_prelude_over: bool,
    /// The node step taken in the last action; `None` if no node moved.
    pub last_node_step: Option<u32>,
}

/// The result of an action.
#[derive(Debug)]
pub(crate) enum Effect {
    /// The node rejected the input, or nothing changed.
    Nothing,
    /// The new cluster state was written to the output argument. `stepped_node` is `None` if the
    /// action only delayed a message or write.
    Changed { stepped_node: Option<u8> },
    /// A violation.
    Finding(Finding),
}

impl Model {
    /// Starts with an empty table.
    pub fn new(scope: &Scope) -> Model {
        assert!(scope.max_term <= MAX_TERMS, "at most {MAX_TERMS} terms");
        let symmetries = scope.symmetries();
        Model {
            committed_logs: CommittedLogs::new(symmetries.len()),
            table: Table::new(scope.env(), symmetries),
            scope: scope.clone(),
            is_prelude_over: false,
            last_node_step: None,
        }
    }

    /// Whether no queued message or write must be handled first.
    pub fn is_quiescent(&self, world: &World) -> bool {
        self.scope.order == Order::Any || world.queue_head().is_none()
    }

    /// The permutations used for symmetry reduction.
    pub fn symmetries(&self) -> &Symmetries {
        &self.table.symmetries
    }

    /// Performs an action. The resulting world is stored in `after`.
    pub fn act(&mut self, before: &World, action: Action, after: &mut World) -> Effect {
        after.clone_from(before);
        self.last_node_step = None;
        self.charge_budget(after, action);
        let (node, node_action) = match action {
            Action::Delay(message) => {
                let every_copy = false;
                after.delay(message, every_copy);
                return Effect::Changed { stepped_node: None };
            }
            Action::StallWrites(node) => {
                // All pending writes of a node have the same token in the queue.
                let write_token = WRITE | u32::from(node);
                let every_copy = true;
                after.delay(write_token, every_copy);
                return Effect::Changed { stepped_node: None };
            }
            Action::Deliver(message) => {
                after.remove_any(message);
                (self.receiver(message), action)
            }
            Action::Duplicate(message) => {
                // The message is delivered, and also stays in flight. With ordered delivery it would
                // then block the queue, so mark it as delayed, unless a delayed copy exists already.
                if self.scope.order == Order::Fifo
                    && !after.delayed_items().any(|item| item == message)
                {
                    let every_copy = false;
                    after.delay(message, every_copy);
                }
                (self.receiver(message), Action::Deliver(message))
            }
            Action::Forge { message, voter } => {
                let from = node_id(voter);
                let forged = self.table.message_record(message).message.clone();
                let forged = self.table.intern_message(Message { from, ..forged });
                (self.receiver(message), Action::Deliver(forged))
            }
            other => (
                other.node().expect("all other actions name their node"),
                other,
            ),
        };
        self.step_node(node, node_action, after)
    }

    fn receiver(&self, message: u32) -> u8 {
        let to = self.table.message_record(message).message.to;
        node_index(to).expect("a message is addressed to a node")
    }

    /// Charges an action to its budget.
    fn charge_budget(&self, world: &mut World, action: Action) {
        let budget = match action {
            Action::Deliver(_) | Action::Persist { .. } | Action::Tick(_) => None,
            Action::Duplicate(_) => Some(Budget::Duplicates),
            Action::Delay(_) | Action::StallWrites(_) => Some(Budget::Delays),
            Action::Forge { .. } => Some(Budget::Forgeries),
            Action::Timeout(_) => Some(Budget::ElectionTimeouts),
            Action::Heartbeat(_) => Some(Budget::Heartbeats),
            Action::CheckQuorumTimeout(_) => Some(Budget::CheckQuorumTimeouts),
            Action::TransferTimeout(_) => Some(Budget::TransferTimeouts),
            Action::Hint(_) | Action::EarlyPreVote(_) => Some(Budget::FailoverHints),
            Action::Propose { .. } => Some(Budget::Proposals),
            Action::Change { .. } => Some(Budget::MembershipChanges),
            Action::Transfer { .. } => Some(Budget::Transfers),
            Action::Read { .. } => Some(Budget::Reads),
            Action::Reboot { .. } => Some(Budget::Reboots),
            Action::Corrupt { .. } => Some(Budget::Corruptions),
            Action::FailDisk { .. } => Some(Budget::DiskFailures),
            Action::LinkDown { .. } | Action::LinkUp { .. } => Some(Budget::LinkReports),
        };
        let Some(budget) = budget else {
            return;
        };
        world.spend(budget);
        // With ordered delivery, queued messages normally arrive before anything else happens. A
        // timeout, request or fault that comes first delays them, so it also uses the delay budget.
        let is_spontaneous = !matches!(
            budget,
            Budget::Duplicates | Budget::Delays | Budget::Forgeries
        );
        if is_spontaneous && !self.is_quiescent(world) {
            world.spend(Budget::Delays);
        }
    }

    /// Runs one step at `node`, adds its messages and writes to the world, and checks its effects.
    fn step_node(&mut self, node: u8, action: Action, world: &mut World) -> Effect {
        let state = world.state(node);
        let writes_before = self.table.summary(state).pending_write_count;
        let step_number = self.table.find_or_run_step(state, action);
        self.last_node_step = Some(step_number);
        let step = self.table.step(step_number);
        if let Some(finding) = &step.finding {
            return Effect::Finding(finding.as_ref().clone());
        }
        // A step without effect is skipped. The exception is an ordered delivery, which must still
        // remove its message from the head of the queue.
        let is_ordered_delivery =
            self.scope.order == Order::Fifo && matches!(action, Action::Deliver(_));
        if step.has_no_effect && !is_ordered_delivery {
            return Effect::Nothing;
        }
        // Remember how much was committed when the read began. Its read index must cover that.
        if let Action::Read { ticket, .. } = action {
            world.set_read(
                ticket,
                Some(self.committed_logs.entries(world.committed_log()).len()),
            );
        }
        world.set_state(node, step.next);
        let first_new_message = world.pending().len();
        // Send the step's messages. To stay small, a scope may drop some kinds, except in its prelude.
        for message in &step.sends {
            let body = &self.table.message_record(*message).message.body;
            let is_dropped = self.is_prelude_over && (self.scope.drop_if)(body);
            if !is_dropped {
                world.push(*message);
            }
        }
        if self.scope.order == Order::Fifo {
            self.queue_writes(world, node, action, writes_before);
        }
        let outputs = &step.outputs;
        let checked = cluster_checks::record_step(
            world,
            &self.table,
            &mut self.committed_logs,
            node,
            outputs,
        )
        .and_then(|()| cluster_checks::check_transfer(world, &self.table, node, &step.sends));
        if let Err(finding) = checked {
            return Effect::Finding(finding);
        }
        if self.scope.order == Order::Any {
            if self.scope.prune_replies {
                self.prune_replies(world, node, first_new_message);
            }
            world.sort_pending();
        }
        Effect::Changed {
            stepped_node: Some(node),
        }
    }

    /// Updates the queue after a step of `node`, so that it has one token per pending disk write.
    ///
    /// With ordered delivery, disk writes complete in the same queue order as messages arrive, so
    /// each pending write has a token in the message queue. `writes_before` is the number of writes
    /// that were pending before `action`.
    fn queue_writes(&self, world: &mut World, node: u8, action: Action, writes_before: usize) {
        let token = WRITE | u32::from(node);
        let mut token_count = writes_before;
        match action {
            Action::Persist { .. } => {
                world.remove_any(token);
                token_count -= 1;
            }
            // A restart ends all of the node's pending writes, whether or not they were delayed.
            Action::Reboot { .. } | Action::Corrupt { .. } => {
                world.retain_pending(|item| item & !DELAYED != token);
                token_count = 0;
            }
            _ => {}
        }
        // Queue one token for each write that this step has submitted. A node's writes complete in
        // order, so if an earlier write is delayed, the new ones are delayed too.
        let is_stalled = world.delayed_items().any(|item| item == token);
        for _ in token_count..self.table.summary(world.state(node)).pending_write_count {
            world.push(if is_stalled { token | DELAYED } else { token });
        }
        world.sort_delayed();
    }

    /// Removes the replies in flight that their receivers will always ignore, after a step of `node`.
    /// The messages that this step has sent start at index `first_new_message` of the queue.
    fn prune_replies(&mut self, world: &mut World, node: u8, first_new_message: usize) {
        // Copy the node states to the stack, because `retain_pending` borrows the world.
        const MAX_NODES: usize = 8;
        let mut states = [0; MAX_NODES];
        states[..world.states().len()].copy_from_slice(world.states());
        let table = &mut self.table;
        let mut position = 0;
        world.retain_pending(|message| {
            let is_new = position >= first_new_message;
            position += 1;
            let reply = &table.message_record(message).message;
            // Only new replies, and replies to the node that has just changed, can have become obsolete.
            let Some(to) = node_index(reply.to).filter(|to| *to == node || is_new) else {
                return true;
            };
            let state = states[usize::from(to)];
            if !is_obsolete(table, reply, state) {
                return true;
            }
            // Prune the reply only if delivering it really has no effect.
            let step = table.find_or_run_step(state, Action::Deliver(message));
            !table.step(step).has_no_effect
        });
    }
}

/// Whether the receiver, in node state `state`, can never use this reply again, so that the search
/// need not deliver it.
///
/// Terms are compared with the receiver's term on disk, because a crash can undo a newer term that is
/// only in memory. A reply with a higher term is never obsolete, since the receiver adopts that term.
fn is_obsolete(table: &Table, reply: &Message, state: u32) -> bool {
    let summary = table.summary(state);
    // A node that has stopped being the candidate or leader of a term never resumes that role in it.
    let has_role_in_reply_term = |role| summary.role == role && summary.term == reply.term;
    match reply.body {
        Body::VoteReply { .. } => {
            reply.term <= summary.term_on_disk && !has_role_in_reply_term(Role::Candidate)
        }
        Body::AppendReply { .. } => {
            reply.term <= summary.term_on_disk && !has_role_in_reply_term(Role::Leader)
        }
        // A pre-vote asks about the next term, so it is over once the receiver has reached that term.
        Body::PreVoteReply { proposed, .. } => {
            proposed <= summary.term_on_disk && reply.term <= summary.term_on_disk
        }
        // A follower may wait for a read index at any time in a term, so the term must be over.
        Body::ReadIndexReply { .. } => reply.term < summary.term_on_disk,
        _ => false,
    }
}
