//! Applies external actions to the world.
//!
//! An action is fully validated before anything changes (`may`), so a rejected action has no
//! effect. Each action counts as an event, between the last event and the next. Random faults have
//! the same effects but follow a plan (`inflict`).

use super::World;

use crate::disk::NextWrite;
use crate::faults::Fault;
use crate::intervention::{self, Intervention};
use crate::node::Caller;
use crate::setup::MILLION;
use raftwerk_core::trace::Timer;
use raftwerk_core::{Members, NodeId, ReadPath};
use raftwerk_node::{Input, Request, Subject};
use raftwerk_wire::view::NodeCondition::{self, Crashed, Frozen, Up};

impl World {
    /// Applies an action now.
    ///
    /// # Errors
    /// Returns a one-sentence reason if the action is not possible. The world is then unchanged.
    pub fn act(&mut self, what: &Intervention) -> Result<(), String> {
        self.act_at(what, self.now)
    }

    /// Applies an action at time `at`, clamped between now and the next event.
    ///
    /// # Errors
    /// Returns a one-sentence reason if the action is not possible. The world is then unchanged.
    pub fn act_at(&mut self, what: &Intervention, at: u64) -> Result<(), String> {
        self.may(what)?;
        self.begin_at(at);
        self.note(what.clone());
        self.carry_out(what);
        if what.changes_links() {
            self.record_cuts();
        }
        self.settle();
        Ok(())
    }

    /// Tells a running node that a peer has stopped, which may be false. This is for tests: simulated
    /// crashes are silent, and recordings do not contain hints.
    pub fn hint_stopped(&mut self, node: u64, peer: u64) {
        let at = node as usize - 1;
        if self.nodes[at].condition == Up {
            self.begin_at(self.now);
            self.feed(at, 0, Input::PeerStopped(NodeId(peer)));
            self.settle();
        }
    }

    /// Starts an external event at time `at`, clamped between now and the next event.
    pub(super) fn begin_at(&mut self, at: u64) {
        let latest = self.next_time().unwrap_or(u64::MAX - 1);
        self.begin(at.clamp(self.now, latest.max(self.now)));
    }

    /// Ends all faults and stops injecting new ones: nodes run and are never busy for long, disks
    /// and links work, no message is lost, and clocks do not drift.
    fn calm(&mut self) {
        self.faults.forgive();
        self.calm_but_gone();
    }

    /// Like `calm`, but a permanently failed node stays down.
    fn calm_but_gone(&mut self) {
        self.faults.stop();
        self.arrange_faults();
        // A leader that is busy for an election timeout cannot stay leader (paper 5.6).
        self.host.busy_max = self
            .host
            .busy_max
            .min(self.setup.timing.election_min.0 / 10);
        let model = &mut self.network.model;
        model.loss_per_million = 0;
        model.reorder_per_million = 0;
        model.strangers_per_million = 0;
        self.network.qualities.set(None, None);
        self.network.heal();
        self.network.unclog_all(&mut self.queue, self.now);
        for node in 1..=self.setup.nodes {
            self.nodes[node as usize - 1].failing = false;
            self.nodes[node as usize - 1].disk.room = None;
            self.nodes[node as usize - 1].disk.damage.next = None;
            self.stall(node, false);
            self.bring_back(node);
            self.run_clock(node, MILLION);
        }
        (0..self.clients.len()).for_each(|at| {
            self.clients[at].rest();
            self.arrange_client(at);
        });
    }

    fn carry_out(&mut self, what: &Intervention) {
        let nodes = self.setup.nodes;
        match what {
            Intervention::Crash(node) => self.crash(*node),
            Intervention::Restart(node) => self.boot(*node as usize - 1),
            Intervention::Freeze(node) => self.freeze(*node),
            Intervention::Thaw(node) => self.thaw(*node),
            Intervention::TimeOut(node) => self.time_out(*node),
            Intervention::Beat(node) => {
                self.feed(*node as usize - 1, 0, Input::Fire(Timer::Heartbeat))
            }
            Intervention::CompleteWrite(node) => self.complete_write(*node as usize - 1),
            Intervention::StallDisk(node) => self.stall(*node, true),
            Intervention::ResumeDisk(node) => self.stall(*node, false),
            Intervention::Isolate(node) => self.cut(&Fault::Isolate(*node).pairs(nodes), true),
            Intervention::Reconnect(node) => self.cut(&Fault::Isolate(*node).pairs(nodes), false),
            Intervention::Cut { from, to } => self.cut(&[(*from, *to)], true),
            Intervention::Restore { from, to } => self.cut(&[(*from, *to)], false),
            Intervention::Partition(groups) => self.split(groups),
            Intervention::Heal => {
                self.network.heal();
                self.network.unclog_all(&mut self.queue, self.now);
            }
            Intervention::Clog { from, to } => self.network.clog(*from, *to),
            Intervention::Unclog { from, to } => self.unclog(*from, *to),
            Intervention::Drop(id) => self.network.lose(*id),
            Intervention::Deliver(id) => self.network.hurry(&mut self.queue, self.now, *id),
            Intervention::Duplicate(id) => self.network.double(&mut self.queue, self.now, *id),
            Intervention::Hold(id) => self.network.hold(*id),
            Intervention::Release(id) => self.network.release(&mut self.queue, self.now, *id),
            Intervention::Transfer { node, to } => self.ask_transfer(*node, *to),
            Intervention::Reconfigure {
                node,
                voters,
                learners,
            } => self.ask_change(*node, members(voters, learners)),
            Intervention::CutOff(group) => self.cut(&Fault::of_group(group).pairs(nodes), true),
            Intervention::Rejoin(group) => self.cut(&Fault::of_group(group).pairs(nodes), false),
            Intervention::FailDisk(node) => self.nodes[*node as usize - 1].failing = true,
            Intervention::MendDisk(node) => self.nodes[*node as usize - 1].failing = false,
            Intervention::Calm => self.calm(),
            Intervention::CalmButGone => self.calm_but_gone(),
            Intervention::FillDisk { node, left } => {
                self.nodes[*node as usize - 1].disk.room = Some(*left);
            }
            Intervention::FreeDisk(node) => self.nodes[*node as usize - 1].disk.room = None,
            Intervention::Wipe(node) => self.wipe(*node),
            Intervention::Rot { node, before } => self.rot(*node, *before),
            Intervention::Misdirect { node, before } => {
                self.spoil(*node, NextWrite::Misdirected(*before));
            }
            Intervention::LoseWrite(node) => self.spoil(*node, NextWrite::Lost),
            Intervention::RotVote(node) => self.rot_vote(*node),
            Intervention::RotSnapshot(node) => self.rot_snapshot(*node),
            Intervention::RunClock { node, rate } => self.run_clock(*node, *rate),
            Intervention::Join(node) => self.join(*node),
            Intervention::Link { ends, quality } => self.network.qualities.set(*ends, *quality),
            Intervention::Timeouts(timeouts) => self.wait(timeouts.as_ref()),
            Intervention::JumpClock { node, by } => self.jump_clock(*node, *by),
            Intervention::Propose { node, entry } => {
                let entry = self
                    .store(*node)
                    .and_then(|store| intervention::entry::of_word(entry, store));
                let entry = entry.expect("it was validated");
                self.request(*node, Request::Write(entry), Caller::Nobody);
            }
            Intervention::Confirm(node) => {
                let (path, subject) = (Some(ReadPath::Follower), Subject::Store);
                self.request(*node, Request::Read { path, subject }, Caller::Nobody);
            }
            Intervention::Ask { client, node, op } => {
                let at = *client as usize - 1;
                let (client, mut env) = self.group.client_at(at, self.now);
                if let Some((node, asked)) = client.start(&mut env, *node, op.clone()) {
                    self.send_request(at, node, asked);
                }
                self.arrange_client(at);
            }
        }
    }

    pub(super) fn crash(&mut self, node: u64) {
        let at = node as usize - 1;
        if self.index == 0 {
            self.end_process(node);
        }
        let (now, model) = (self.now, self.setup.disk);
        self.node_mut(at).crash(now, &model);
        self.checks.on_crash(node);
        self.arrange_node(at);
    }

    pub(super) fn freeze(&mut self, node: u64) {
        let at = node as usize - 1;
        self.nodes[at].condition = Frozen;
        self.spread(node, Intervention::Freeze);
        self.arrange_node(at);
    }

    /// Resumes a frozen node. Its queued messages are delivered one per event, before its timer.
    fn thaw(&mut self, node: u64) {
        let at = node as usize - 1;
        self.nodes[at].condition = Up;
        self.spread(node, Intervention::Thaw);
        for flight in std::mem::take(&mut self.nodes[at].inbox) {
            self.network.put_back(&mut self.queue, self.now, flight);
        }
        self.arrange_node(at);
    }

    pub(super) fn time_out(&mut self, node: u64) {
        self.feed(node as usize - 1, 0, Input::Fire(Timer::Election));
    }

    /// A stalled disk completes no writes. The pending write completes soon after it resumes.
    pub(super) fn stall(&mut self, node: u64, stalled: bool) {
        let at = node as usize - 1;
        self.nodes[at].stalled = stalled;
        self.spread(
            node,
            if stalled {
                Intervention::StallDisk
            } else {
                Intervention::ResumeDisk
            },
        );
        self.arrange_node(at);
    }

    pub(super) fn run_clock(&mut self, node: u64, rate: u32) {
        let at = node as usize - 1;
        self.group.nodes[at].clock.run_at(self.now, rate);
        self.spread(node, |node| Intervention::RunClock { node, rate });
        self.arrange_node(at);
    }

    pub(super) fn jump_clock(&mut self, node: u64, by: u64) {
        let at = node as usize - 1;
        self.group.nodes[at].clock.jump(self.now, by);
        self.spread(node, |node| Intervention::JumpClock { node, by });
        self.arrange_node(at);
    }

    pub(super) fn cut(&mut self, pairs: &[(u64, u64)], cut: bool) {
        pairs
            .iter()
            .for_each(|(from, to)| self.network.set_cut(*from, *to, cut));
    }

    /// Releases all messages queued in one direction of a link.
    pub(super) fn unclog(&mut self, from: u64, to: u64) {
        self.network.unclog(&mut self.queue, self.now, from, to);
    }

    fn split(&mut self, groups: &[Vec<u64>]) {
        self.network.heal();
        let group = |node: u64| groups.iter().position(|group| group.contains(&node));
        for from in 1..=self.setup.nodes {
            for to in 1..=self.setup.nodes {
                self.network.set_cut(from, to, group(from) != group(to));
            }
        }
    }

    pub(super) fn bring_back(&mut self, node: u64) {
        if self.faults.gone() == Some(node) || !self.nodes[node as usize - 1].is_here() {
            return;
        }
        match self.nodes[node as usize - 1].condition {
            Crashed => self.boot(node as usize - 1),
            Frozen => self.thaw(node),
            Up | NodeCondition::Unknown => {}
        }
    }
}

pub(super) fn members(voters: &[u64], learners: &[u64]) -> Members {
    let learners = Members::of_voters(learners.iter().copied().map(NodeId)).voters;
    Members {
        learners,
        ..Members::of_voters(voters.iter().copied().map(NodeId))
    }
}
