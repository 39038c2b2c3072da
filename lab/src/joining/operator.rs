//! What people do to the cluster: they write, change the members, upgrade nodes, lose disks, and
//! replace what is lost.

use super::LEVEL;
use super::machine::{Disk, Flags, Machine};
use super::node::Caller;
use super::{Check, FOUNDERS, MACHINES, PHASES, Storm, Violation};
use raftwerk_core::NodeId;
use raftwerk_kv::{Command, Detail, Transaction};
use raftwerk_node::node::MAIN;
use raftwerk_node::{AdminRequest, Request};
use raftwerk_wire::client::MemberChange;

impl Storm {
    /// Does something now and then.
    pub(super) fn operate(&mut self) {
        let at = self.any_machine();
        match self.luck.below(1_000) {
            0..8 => self.write(),
            8..38 => self.promote(at),
            38..46 => self.remove(at),
            46..56 => self.lose_disk(at),
            56..62 => self.add_used_id(),
            62..64 => self.upgrade(at),
            64..84 => self.repair(at),
            _ => None,
        };
    }

    pub(super) fn change(&mut self, change: MemberChange) -> Option<()> {
        self.ask_leader(
            Request::Admin(AdminRequest::Change(change)),
            Caller::Operator,
        )
    }

    /// Requests of the levels 2, 3 and 4. The leader raises them to 5 or 6 if it can.
    pub(super) fn write(&mut self) -> Option<()> {
        let put = raftwerk_kv::Request::tagged(9, 1, Command::put("x", "1"));
        let command = match self.luck.below(3) {
            0 => put.encode(),
            1 => put.encode_with(Detail::Revisions),
            _ => raftwerk_kv::Request::from(Command::Transaction(Transaction::default())).encode(),
        };
        self.ask_leader(Request::Write(command.into()), Caller::Operator)
    }

    /// Whether no lost disk still has to be replaced. Only then are voters added or lost: a leader that
    /// has never met the lost disk cannot refuse its successor.
    fn is_whole(&self) -> bool {
        let members = self.judge.members.all().into_iter().map(|node| node.0);
        let mut ids = members.chain(self.machines.iter().filter_map(Machine::id));
        ids.all(|id| !self.judge.lost.contains(&id))
    }

    fn promote(&mut self, at: usize) -> Option<()> {
        let id = self.machines[at].id().filter(|_| self.is_whole())?;
        self.change(MemberChange::Promote { id })
    }

    /// Removes a member, if that leaves three voters. A first member that has not taken part yet needs
    /// the greetings of the others, so none goes before.
    fn remove(&mut self, at: usize) -> Option<()> {
        let id = self.machines[at].id()?;
        let leader = self
            .leader()
            .filter(|_| self.is_whole() && self.judge.has_begun())?;
        let node = self.machines[leader].node()?;
        let members = node.members();
        if members.voters.len() > 3 || !members.is_voter(NodeId(id)) {
            let remove = Request::Admin(AdminRequest::Change(MemberChange::Remove { id }));
            node.submit(self.now, remove, Caller::Operator);
        }
        Some(())
    }

    fn add_used_id(&mut self) -> Option<()> {
        let (id, url) = (*self.judge.retired.last()?, String::new());
        self.change(MemberChange::Add { id, url })
    }

    pub(super) fn upgrade(&mut self, at: usize) -> Option<()> {
        (self.machines[at].level < LEVEL).then(|| {
            self.crash(at);
            self.machines[at].level = LEVEL;
        })
    }

    /// A node loses its disk, if the cluster can survive that and all other members have met it. It is
    /// started with the same flags again.
    fn lose_disk(&mut self, at: usize) -> Option<()> {
        let id = self.machines[at].id()?;
        let has_met = |member: NodeId| {
            let mut machines = self.machines.iter();
            machines.any(|one| one.id() == Some(member.0) && one.disk.met.contains_key(&id))
        };
        let members = &self.judge.members;
        let is_known = members
            .all()
            .into_iter()
            .all(|member| member.0 == id || has_met(member));
        let was_member = members.contains(NodeId(id)) || self.judge.retired.contains(&id);
        let survives = members.voters.len() >= 3 && self.is_whole() && self.judge.has_begun();
        (is_known && was_member && survives).then(|| self.wipe(at))
    }

    fn wipe(&mut self, at: usize) {
        self.crash(at);
        self.judge.lost.extend(self.machines[at].id());
        self.machines[at].disk = Disk::default();
    }

    /// Does what the errors advise: removes a member that has lost its disk, and starts a new node on
    /// the machine of a former member. A node without `--id` does the latter itself.
    fn repair(&mut self, at: usize) -> Option<()> {
        if let Flags::Founder(id) | Flags::Join(id) = self.machines[at].flags
            && self.judge.retired.contains(&id)
        {
            self.crash(at);
            self.last_id += 1;
            let level = self.some_level(if self.stormy { 60 } else { 0 });
            self.machines[at] = Machine::new(Flags::Join(self.last_id), level);
        }
        let mut members = self.judge.members.all().into_iter().map(|node| node.0);
        let id = members.find(|id| self.judge.lost.contains(id))?;
        self.change(MemberChange::Remove { id })
    }

    /// Ends all faults, and helps until all machines are voters that have applied everything.
    pub(super) fn heal(&mut self) -> Result<(), Violation> {
        self.stormy = false;
        self.cuts.clear();
        for _ in 0..PHASES[1] {
            let at = self.any_machine();
            match self.luck.below(20) {
                0 => self.upgrade(at),
                1 => self.repair(at),
                2 => self.promote(at),
                _ => None,
            };
            self.tick()?;
            if (0..MACHINES).all(|at| self.has_joined(at)) && self.is_whole() {
                return Ok(());
            }
        }
        let nodes = self.machines.iter_mut().filter_map(Machine::node);
        let nodes: Vec<String> = nodes.map(|node| node.describe()).collect();
        let detail = format!("not all machines are voters: {}", nodes.join("; "));
        self.judge.fail(Check::AllJoin, detail);
        self.judge.verdict()
    }

    fn has_joined(&mut self, at: usize) -> bool {
        self.machines[at].node().is_some_and(|node| {
            let view = node.process[MAIN].raft().view();
            let is_current = view.last().index.0 == self.judge.log.len() as u64
                && view.applied() == view.last().index;
            node.process.admission().takes_part()
                && self.judge.members.is_voter(view.id())
                && is_current
        })
    }

    /// Stops all nodes and empties most disks: all but one where nodes have no ids, and otherwise those
    /// of two first members, which get their first flags again.
    pub(super) fn lose_most_disks(&mut self) {
        self.stormy = true;
        let spared = self.any_machine();
        for at in 0..MACHINES {
            self.crash(at);
            match (self.machines[at].flags, FOUNDERS.get(at)) {
                (Flags::Expect(_), _) if at != spared => self.wipe(at),
                (Flags::Founder(_) | Flags::Join(_), Some(id)) if at != spared % FOUNDERS.len() => {
                    self.wipe(at);
                    self.machines[at].flags = Flags::Founder(*id);
                }
                _ => {}
            }
        }
    }
}
