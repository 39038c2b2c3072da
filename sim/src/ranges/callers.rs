//! Those who ask the leader of `main` for something: operators, and machines that want to join.

use super::Cluster;
use super::driver::has_ids_for;
use crate::node::Caller;
use raftwerk_core::Time;
use raftwerk_node::node::{ChangeError, Input, MAIN};
use raftwerk_wire::client::{ChangeRequest, MemberChange};
use raftwerk_wire::ranges::LeaderReport;

impl Cluster {
    /// A deposed leader is asked too, as long as no other one was elected.
    pub(super) fn ask_leaders(&mut self) {
        // A frozen node gives no answer, so the operator asks another one.
        let mut is_waiting = false;
        for machine in &mut self.machines {
            machine.request = machine.request.filter(|_| machine.is_up());
            is_waiting |= machine.request.is_some();
        }
        let newest = self.world(MAIN).newest_leader();
        let Some(leader) = newest.filter(|node| self.is_free_leader(*node)) else {
            return;
        };
        let mut others = self.machines.iter();
        let joining = others.find(|one| !one.has_joined && one.reaches(self.machine(leader)));
        let (joining, now) = (joining.map(|machine| machine.id), Time(self.now));
        let machine = &mut self.machines[leader as usize - 1];
        let process = self.groups[0].world.nodes[leader as usize - 1].process_mut();
        let process = process.expect("it leads");
        if let Some(id) = joining.filter(|_| !machine.is_adding) {
            let (url, force) = (String::new(), false);
            let change = MemberChange::Add { id, url };
            process.handle(
                now,
                Input::ChangeMembers(ChangeRequest { change, force }.into(), Caller::Nobody),
            );
            machine.is_adding = true;
        }
        if let Some(change) = self.requests.first().filter(|_| !is_waiting) {
            self.asked += 1;
            process.handle(
                now,
                Input::ChangeRanges(change.clone().into(), Caller::Operator(self.asked)),
            );
            machine.request = Some(self.asked);
        }
    }

    /// A request is repeated until it is in force or not possible.
    pub(super) fn answer_operator(
        &mut self,
        at: usize,
        number: u64,
        outcome: Result<(), ChangeError>,
    ) {
        if self.machines[at]
            .request
            .take_if(|it| *it == number)
            .is_none()
        {
            return;
        }
        match outcome {
            Ok(()) => {}
            Err(ChangeError::Impossible(why)) => self.refusal = Some(why),
            Err(ChangeError::TooLarge) => {
                self.refusal = Some("the simulator has no more ids for this range".to_string());
            }
            Err(_) => return,
        }
        self.requests.remove(0);
    }

    /// Whether placement stands still, because it needs more ids for a range than a world has.
    #[must_use]
    pub fn is_out_of_ids(&self) -> bool {
        self.view().place().is_some_and(|decision| {
            let mut map = self.view().map.clone();
            map.apply(&decision);
            !has_ids_for(&map, self.ids)
        })
    }

    /// Whether a node leads `main`, and is not busy with members or a transfer.
    pub(super) fn is_free_leader(&self, node: u64) -> bool {
        let main = self.world(MAIN);
        let Some((raft, store)) = main.raft(node).zip(main.store(node)) else {
            return false;
        };
        let is_free = raft.view().change().is_none() && raft.view().transfer().is_none();
        let is_settled = LeaderReport::of(MAIN, 0, raft, store).is_some_and(|it| it.settled);
        self.machine(node).is_up() && is_free && is_settled
    }
}
