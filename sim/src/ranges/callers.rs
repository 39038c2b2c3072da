//! Those who ask the leader of `main` for something: operators, and machines that want to join.

use super::Cluster;
use raftwerk_core::Time;
use raftwerk_node::placement::{JobId, Refusal};
use raftwerk_wire::client::MemberChange;
use raftwerk_wire::ranges::{Action, Decision, LeaderReport};

impl Cluster {
    /// A deposed leader is asked too, as long as no other one was elected.
    pub(super) fn ask_leaders(&mut self) {
        // A frozen node gives no answer, so the operator asks another one.
        let mut is_waiting = false;
        for machine in &mut self.machines {
            machine.request = machine.request.filter(|_| machine.is_up());
            is_waiting |= machine.request.is_some();
        }
        let newest = self.world(0).newest_leader();
        let Some(leader) = newest.filter(|node| self.free_leader(*node).is_some()) else {
            return;
        };
        let mut others = self.machines.iter();
        let joining = others.find(|one| !one.has_joined && one.reaches(self.machine(leader)));
        let (joining, now) = (joining.map(|machine| machine.id), Time(self.now));
        let machine = &mut self.machines[leader as usize - 1];
        if let Some(id) = joining {
            let url = String::new();
            let action = Action::Members(MemberChange::Add { id, url });
            let reason = format!("Node {id} becomes a learner: it asked to join.");
            machine.node.carry_out(now, Decision { action, reason });
        }
        if let Some(change) = self.requests.first().filter(|_| !is_waiting) {
            machine.request = Some(machine.node.request(now, change.clone()));
        }
    }

    /// A request is repeated until it is in force or not possible.
    pub(super) fn answer_operator(&mut self, at: usize, job: JobId, outcome: Result<(), Refusal>) {
        if self.machines[at].request.take_if(|it| *it == job).is_none() {
            return;
        }
        match outcome {
            Ok(()) => {}
            Err(Refusal::Impossible(why)) => self.refusal = Some(why),
            Err(_)
                if self.needs_more_ids(self.view().request(&self.requests[0]).ok().flatten()) =>
            {
                self.refusal = Some("the simulator has no more ids for this range".to_string());
            }
            Err(_) => return,
        }
        self.requests.remove(0);
    }

    /// Whether placement stands still, because it needs more ids for a range than a world has.
    #[must_use]
    pub fn is_out_of_ids(&self) -> bool {
        self.needs_more_ids(self.view().place())
    }

    fn needs_more_ids(&self, decision: Option<Decision>) -> bool {
        decision.is_some_and(|decision| {
            let mut map = self.view().map.clone();
            map.apply(&decision);
            self.lacks_ids(&map)
        })
    }

    /// The report of a node that leads `main` and is not busy with members or a transfer.
    pub(super) fn free_leader(&self, node: u64) -> Option<LeaderReport> {
        let raft = self.world(0).raft(node)?.view();
        let is_free =
            self.machine(node).is_up() && raft.change().is_none() && raft.transfer().is_none();
        self.groups[0]
            .report(node, 0)
            .filter(|report| is_free && report.settled)
    }
}
