//! Starts and ends the faults that the fault plan schedules. Both consist of ordinary actions, which
//! the journal records, so that a replay needs no fault plan.

use super::GroupMut;
use super::calls::reconfigure;
use crate::base::action::Action;
use crate::world::faults::{ClusterState, Fault, MembershipRequest};
use crate::world::node::Node;
use raftwerk_wire::view::NodeCondition::Up;

impl GroupMut<'_> {
    /// Ends an expired fault or, if there is none, injects the next fault.
    pub(super) fn on_fault_due(&mut self) {
        let now = self.world.now;
        if let Some(actions) = self.world.faults.take_expired(now) {
            for action in &actions {
                self.undo_of(action)
                    .iter()
                    .for_each(|undo| self.perform(undo));
            }
        } else {
            let state = self.cluster_state();
            let plan = &self.world.groups[self.index].setup.faults;
            if let Some(fault) = self.world.faults.draw(now, plan, state) {
                self.inject(fault);
            }
        }
        self.schedule_faults();
    }

    fn cluster_state(&self) -> ClusterState {
        let count_nodes =
            |predicate: fn(&Node) -> bool| self.nodes.iter().filter(|node| predicate(node)).count();
        ClusterState {
            nodes: self.setup.nodes,
            leader: self.checks.newest_leader(),
            down: count_nodes(|node| node.condition != Up && node.is_present()) as u64,
            stalled: count_nodes(|node| node.stalled) as u64,
            leader_set: self.leader_set(),
        }
    }

    /// Performs and counts a fault, unless it is impossible or the cluster could not tolerate it.
    fn inject(&mut self, fault: Fault) {
        let (class, actions) = match fault {
            Fault::Actions(class, actions) => (class, actions),
            Fault::Membership(class, request) => match self.membership_action(request) {
                Some(action) => (class, vec![action]),
                None => return,
            },
        };
        if actions.iter().all(|action| self.may_inject(action)) {
            self.world.injected.count(class);
            actions.iter().for_each(|action| self.perform(action));
        }
    }

    /// `None` if there is nothing to change, or if the new membership might not tolerate the
    /// current faults (`faults::tolerance`).
    fn membership_action(&self, request: MembershipRequest) -> Option<Action> {
        let raft = self.node(request.leader as usize - 1).raft()?;
        let target = request.edit.members(&raft.view().membership()?.members)?;
        self.tolerates_membership(&target)
            .then(|| reconfigure(request.leader, &target))
    }

    /// Like `validate_action`, but the plan may also do what would only puzzle a user. Skipping
    /// such a fault would change the runs of saved plans.
    fn may_inject(&self, action: &Action) -> bool {
        match *action {
            // The core must cope with a request that it rejects, and with a timeout on a leader.
            Action::Transfer { .. } | Action::Reconfigure { .. } => true,
            Action::TimeOut(node) => self.nodes[node as usize - 1].condition == Up,
            // The disk may have this fault already.
            Action::StallDisk(_) | Action::FailDisk(_) => true,
            // A sole node draws a link to itself.
            Action::Cut { .. } => true,
            Action::Clog { from, to } => !self.world.network.is_clogged(from, to),
            // The setup has its own limits for clocks.
            Action::SetClockRate { .. } | Action::JumpClock { .. } => true,
            _ => self.validate_action(action).is_ok(),
        }
    }

    /// The actions that end a fault now. They depend on what has happened since it began: a frozen
    /// node may have crashed, for example.
    fn undo_of(&self, fault: &Action) -> Vec<Action> {
        // A node exits when a write fails, so a disk fault may also end with a restart.
        let repair_and_revive = |repair: Action, node: u64| {
            let repair = self.validate_action(&repair).is_ok().then_some(repair);
            repair.into_iter().chain(self.revival_of(node)).collect()
        };
        match *fault {
            Action::Crash(node) | Action::Freeze(node) => Vec::from_iter(self.revival_of(node)),
            Action::FillDisk { node, .. } => repair_and_revive(Action::FreeDisk(node), node),
            Action::FailDisk(node) => repair_and_revive(Action::RepairDisk(node), node),
            Action::StallDisk(node) => vec![Action::ResumeDisk(node)],
            Action::Cut { from, to } => vec![Action::Restore { from, to }],
            Action::Isolate(node) => vec![Action::Reconnect(node)],
            Action::CutOff(ref side) => vec![Action::Rejoin(side.clone())],
            Action::Clog { from, to } => {
                let is_clogged = self.world.network.is_clogged(from, to);
                Vec::from_iter(is_clogged.then_some(Action::Unclog { from, to }))
            }
            _ => unreachable!("a fault with a duration needs an undo: {fault:?}"),
        }
    }
}
