//! Enumerates the enabled actions of a state.

use super::action::{Action, encode_read_path};
use super::scope::Order;
use super::symmetry::node_id;
use super::transition::Model;
use super::world::{
    Budget, FIRST_CHANGE, FIRST_READ, FIRST_TRANSFER, PROPOSAL_TICKETS, WRITE, World,
};
use raftwerk_core::trace::Role;
use raftwerk_core::{Body, ReadPath};

/// A pending item is either a message number, or the `WRITE` flag with a node's index. Returns that
/// node, or `None` for a message.
fn writing_node(item: u32) -> Option<u8> {
    (item & WRITE != 0).then_some((item & !WRITE) as u8)
}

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
        let mut previous = None;
        for message in world.pending() {
            // Identical messages need only one action. The list is sorted, so they are adjacent.
            if previous == Some(*message) {
                continue;
            }
            previous = Some(*message);
            actions.push(Action::Deliver(*message));
            self.add_duplicates_and_forgeries(world, *message, actions);
        }
        for node in 0..self.scope.nodes {
            let writes = self.table.summary(world.state(node)).pending_write_count as u8;
            let persist = |count| Action::Persist { node, count };
            actions.extend((1..=writes).map(persist));
        }
    }

    /// Adds the deliveries and write completions for ordered delivery: the head of the queue, and
    /// any delayed item.
    fn add_ordered_deliveries(&self, world: &World, actions: &mut Vec<Action>) {
        if let Some(head) = world.queue_head() {
            self.add_completion(world, head, actions);
            if world.left(Budget::Delays) > 0 {
                actions.push(match writing_node(head) {
                    Some(node) => Action::StallWrites(node),
                    None => Action::Delay(head),
                });
            }
        }
        let mut previous = None;
        for item in world.delayed_items() {
            // Identical items need only one action. Delayed items are sorted, so they are adjacent.
            if previous != Some(item) {
                self.add_completion(world, item, actions);
            }
            previous = Some(item);
        }
    }

    /// Adds the action that completes a pending item, which is a message or a write.
    fn add_completion(&self, world: &World, item: u32, actions: &mut Vec<Action>) {
        if let Some(node) = writing_node(item) {
            actions.push(Action::Persist { node, count: 1 });
        } else {
            actions.push(Action::Deliver(item));
            self.add_duplicates_and_forgeries(world, item, actions);
        }
    }

    /// Adds the actions that deliver a message twice, or deliver a granted vote as if another node had
    /// sent it, if their budgets allow.
    fn add_duplicates_and_forgeries(&self, world: &World, message: u32, actions: &mut Vec<Action>) {
        if world.left(Budget::Duplicates) > 0 {
            actions.push(Action::Duplicate(message));
        }
        let original = &self.table.message_record(message).message;
        if world.left(Budget::Forgeries) > 0 && original.body == (Body::VoteReply { granted: true })
        {
            let voters = (0..self.scope.nodes)
                .filter(|voter| node_id(*voter) != original.from && node_id(*voter) != original.to);
            actions.extend(voters.map(|voter| Action::Forge { message, voter }));
        }
    }

    /// Adds a node's timer, clock, crash and link events.
    fn add_node_events(&self, world: &World, node: u8, actions: &mut Vec<Action>) {
        let summary = self.table.summary(world.state(node));
        let is_leader = summary.role == Role::Leader;
        let has_budget = |budget| world.left(budget) > 0;
        // The election timer also fires on leaders, to check that they ignore it.
        if has_budget(Budget::ElectionTimeouts) && summary.term.0 < self.scope.max_term {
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
        // A hint tells a follower that its leader has stopped, so that it may start a pre-vote early.
        if !is_leader && has_budget(Budget::FailoverHints) && summary.term.0 < self.scope.max_term {
            actions.extend([Action::Hint(node), Action::EarlyPreVote(node)]);
        }
        // Each fault has one action for every number of writes or entries that could survive it.
        if has_budget(Budget::Reboots) {
            let kept = 0..=summary.pending_write_count as u8;
            actions.extend(kept.map(|kept| Action::Reboot { node, kept }));
        }
        if has_budget(Budget::Corruptions) {
            let kept = 0..summary.disk.len() as u8;
            actions.extend(kept.map(|kept| Action::Corrupt { node, kept }));
        }
        if has_budget(Budget::DiskFailures) && summary.pending_write_count > 0 {
            let kept = 0..=summary.pending_write_count as u8;
            actions.extend(kept.map(|kept| Action::FailDisk { node, kept }));
        }
        if is_leader && has_budget(Budget::LinkReports) {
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
        // Returns how many requests of a kind were already made, or `None` if no more are allowed.
        // The next request's ID (ticket) is that count, added to the first ID for its kind.
        let requests_so_far = |budget, total: u8| {
            let left = world.left(budget);
            (left > 0).then(|| total - left)
        };
        if let Some(count) = requests_so_far(Budget::Reads, budgets.reads) {
            let ticket = FIRST_READ + count;
            let default_path = if is_leader {
                &[ReadPath::Leader]
            } else {
                &[ReadPath::Follower]
            };
            let read_paths = match self.scope.read_paths {
                [] => default_path,
                read_paths => read_paths,
            };
            for path in read_paths {
                let path = encode_read_path(*path);
                actions.push(Action::Read { node, ticket, path });
            }
        }
        if !is_leader {
            return;
        }
        if let Some(count) = requests_so_far(Budget::Proposals, budgets.proposals) {
            let ticket = PROPOSAL_TICKETS.start + count;
            actions.push(Action::Propose { node, ticket });
        }
        if let Some(count) = requests_so_far(Budget::MembershipChanges, budgets.membership_changes)
        {
            let ticket = FIRST_CHANGE + count;
            let target_indexes = 0..self.table.env.target_memberships.len() as u8;
            actions.extend(target_indexes.map(|target| Action::Change {
                node,
                target,
                ticket,
            }));
        }
        if let Some(count) = requests_so_far(Budget::Transfers, budgets.transfers) {
            let ticket = FIRST_TRANSFER + count;
            let to = self.others(node);
            actions.extend(to.map(|to| Action::Transfer { node, to, ticket }));
        }
    }

    fn others(&self, node: u8) -> impl Iterator<Item = u8> + use<> {
        (0..self.scope.nodes).filter(move |other| *other != node)
    }
}
