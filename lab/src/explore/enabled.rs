//! Enumerates the enabled actions of a state.

use super::action::{Action, encode_read_path};
use super::scope::Order;
use super::symmetry::node_id;
use super::transition::Model;
use super::world::{Budget, FIRST_CHANGE, FIRST_READ, FIRST_TRANSFER, WRITE, World};
use raftwerk_core::trace::Role;
use raftwerk_core::{Body, ReadPath};

impl Model {
    /// Replaces `actions` with all actions that are enabled in `world`.
    pub fn enabled_actions(&self, world: &World, actions: &mut Vec<Action>) {
        actions.clear();
        match self.scope.order {
            Order::Any => self.add_unordered_deliveries(world, actions),
            Order::Fifo => self.add_ordered_deliveries(world, actions),
        }
        // With ordered delivery, a node event may overtake queued messages only by spending a delay.
        if self.is_quiescent(world) || world.left(Budget::Delays) > 0 {
            for node in 0..self.scope.nodes {
                self.add_node_events(world, node, actions);
            }
        }
    }

    /// Adds the deliveries and write completions for unordered delivery: any pending one may come next.
    fn add_unordered_deliveries(&self, world: &World, actions: &mut Vec<Action>) {
        let mut last = None;
        for message in world.pending() {
            // The list is sorted, so identical messages are adjacent.
            if last.replace(*message) == Some(*message) {
                continue;
            }
            actions.push(Action::Deliver(*message));
            self.add_copies(world, *message, actions);
        }
        for node in 0..self.scope.nodes {
            let writes = self.table.summary(world.state(node)).writes as u8;
            let persist = |count| Action::Persist { node, count };
            actions.extend((1..=writes).map(persist));
        }
    }

    /// Adds the deliveries and write completions for ordered delivery: the head of the queue, and
    /// any delayed item.
    fn add_ordered_deliveries(&self, world: &World, actions: &mut Vec<Action>) {
        if let Some(first) = world.queue_head() {
            self.add_completion(world, first, actions);
            if world.left(Budget::Delays) > 0 {
                // A queue item is a message number, or the `WRITE` flag with the index of a node.
                actions.push(match first & WRITE {
                    0 => Action::Delay(first),
                    _ => Action::StallWrites((first & !WRITE) as u8),
                });
            }
        }
        let mut last = None;
        for late in world.delayed_items() {
            if last.replace(late) != Some(late) {
                self.add_completion(world, late, actions);
            }
        }
    }

    /// Adds the action that completes a pending item, which is a message or a write.
    fn add_completion(&self, world: &World, item: u32, actions: &mut Vec<Action>) {
        if item & WRITE != 0 {
            let node = (item & !WRITE) as u8;
            actions.push(Action::Persist { node, count: 1 });
        } else {
            actions.push(Action::Deliver(item));
            self.add_copies(world, item, actions);
        }
    }

    /// Adds the duplication and forgery of a message, if their budgets allow.
    fn add_copies(&self, world: &World, message: u32, actions: &mut Vec<Action>) {
        if world.left(Budget::Duplicates) > 0 {
            actions.push(Action::Duplicate(message));
        }
        let vote = &self.table.message_record(message).message;
        if world.left(Budget::Forgeries) > 0 && vote.body == (Body::VoteReply { granted: true }) {
            let voters = (0..self.scope.nodes)
                .filter(|voter| node_id(*voter) != vote.from && node_id(*voter) != vote.to);
            actions.extend(voters.map(|voter| Action::Forge { message, voter }));
        }
    }

    /// Adds a node's timer, clock, crash and link events.
    fn add_node_events(&self, world: &World, node: u8, actions: &mut Vec<Action>) {
        let summary = self.table.summary(world.state(node));
        let is_leader = summary.role == Role::Leader;
        let has_budget = |budget| world.left(budget) > 0;
        // The election timer also fires on leaders, to check that they ignore it.
        if has_budget(Budget::Timeouts) && summary.term.0 < self.scope.terms {
            actions.push(Action::Timeout(node));
        }
        // A clock may advance as long as it stays within the allowed skew of the slowest.
        if let Some(clocks) = self.scope.clocks {
            let ticks =
                (0..self.scope.nodes).map(|node| self.table.summary(world.state(node)).ticks);
            let slowest = ticks.min().unwrap_or_default();
            if summary.ticks < clocks.max_steps && summary.ticks < slowest + clocks.max_skew {
                actions.push(Action::Tick(node));
            }
        }
        if is_leader && has_budget(Budget::Heartbeats) {
            actions.push(Action::Heartbeat(node));
        }
        if is_leader && has_budget(Budget::CheckQuorumTimeouts) {
            actions.push(Action::CheckQuorumTimeout(node));
        }
        if is_leader && has_budget(Budget::TransferTimeouts) {
            actions.push(Action::TransferTimeout(node));
        }
        if !is_leader && has_budget(Budget::Hints) && summary.term.0 < self.scope.terms {
            actions.extend([Action::Hint(node), Action::EarlyPreVote(node)]);
        }
        // Each fault has one action for every number of writes or entries that could survive it.
        if has_budget(Budget::Reboots) {
            let kept = 0..=summary.writes as u8;
            actions.extend(kept.map(|kept| Action::Reboot { node, kept }));
        }
        if has_budget(Budget::Corruptions) {
            let kept = 0..summary.disk.len() as u8;
            actions.extend(kept.map(|kept| Action::Corrupt { node, kept }));
        }
        if has_budget(Budget::Failures) && summary.writes > 0 {
            let kept = 0..=summary.writes as u8;
            actions.extend(kept.map(|kept| Action::FailDisk { node, kept }));
        }
        if is_leader && has_budget(Budget::Links) {
            for peer in self.others(node) {
                actions.push(Action::LinkDown { node, peer });
                actions.push(Action::LinkUp { node, peer });
            }
        }
        self.add_requests(world, node, is_leader, actions);
    }

    /// Adds the enabled client and admin requests for a node.
    fn add_requests(&self, world: &World, node: u8, is_leader: bool, actions: &mut Vec<Action>) {
        let budgets = &self.scope.budgets;
        // The sequence number of the next request of a kind, if its budget allows one.
        let next = |budget, total: u8| {
            let left = world.left(budget);
            (left > 0).then(|| total - left)
        };
        if let Some(number) = next(Budget::Reads, budgets.reads) {
            // A ticket is a request ID. Each kind of request has its own range of them.
            let ticket = FIRST_READ + number;
            let default_path = if is_leader {
                &[ReadPath::Leader]
            } else {
                &[ReadPath::Follower]
            };
            let paths = match self.scope.paths {
                [] => default_path,
                paths => paths,
            };
            for path in paths {
                let path = encode_read_path(*path);
                actions.push(Action::Read { node, ticket, path });
            }
        }
        if !is_leader {
            return;
        }
        if let Some(ticket) = next(Budget::Proposals, budgets.proposals) {
            actions.push(Action::Propose { node, ticket });
        }
        if let Some(number) = next(Budget::Changes, budgets.changes) {
            let ticket = FIRST_CHANGE + number;
            let targets = 0..self.table.env.targets.len() as u8;
            actions.extend(targets.map(|target| Action::Change {
                node,
                target,
                ticket,
            }));
        }
        if let Some(number) = next(Budget::Transfers, budgets.transfers) {
            let ticket = FIRST_TRANSFER + number;
            let to = self.others(node);
            actions.extend(to.map(|to| Action::Transfer { node, to, ticket }));
        }
    }

    fn others(&self, node: u8) -> impl Iterator<Item = u8> + use<> {
        (0..self.scope.nodes).filter(move |other| *other != node)
    }
}
