//! Feeds an input to a replica and turns its outputs into writes, messages and responses.

use super::World;
use crate::checks::Check;
use crate::network::{Content, Place, Reply};
use crate::node_events::NodeEvent;
use raftwerk_core::{Fence, Output, Raft, Time};
use raftwerk_node::Input;
use raftwerk_node::node::{ReplicaOutput, Step};
use raftwerk_wire::view::EventView;

impl World {
    /// Feeds one input to a running node and drains it. `cause` is the triggering event.
    pub(super) fn feed(&mut self, at: usize, cause: u64, input: Input) {
        self.give(at, cause, input);
        self.drain(at, cause);
    }

    /// Starts a node from its disk.
    pub(super) fn boot(&mut self, at: usize) {
        if self.nodes[at].disk.damage.hard_state {
            return self.fail_start(at);
        }
        if !self.prepare_start(at) {
            return;
        }
        let (setup, now, listening) = (self.setup.clone(), self.now, self.listening);
        let recalls = self.nodes[at].disk.applied.is_some();
        let started = self.node_mut(at).start(&setup, now, listening);
        if let Err(err) = started {
            let detail = format!("S{} {err}", self.nodes[at].id);
            self.checks.fail(Check::Node, detail);
            return;
        }
        let group = &mut *self.group;
        let node = group.nodes[at].on(&self.machines);
        if let Some(store) = node.store() {
            group
                .checks
                .node_events
                .add(node.id, store, || NodeEvent::Started);
        }
        group.nodes[at].summary = group.checks.on_boot(node);
        if recalls {
            group.checks.on_recall(&mut group.nodes[at]);
        }
        self.drain(at, 0);
    }

    /// Takes all outputs of a node, then runs every check on it.
    pub(super) fn drain(&mut self, at: usize, cause: u64) {
        let writes = self.nodes[at].disk.waiting();
        let (group, now) = (self.nodes[at].group, self.nodes[at].time(self.now));

        if let Some((process, mut host)) = self.node_mut(at).hosted()
            && process.step(now, group, Step::Flush, &mut host)
        {
            self.input_given(at, cause);
        }
        let (id, mut reached) = (self.nodes[at].id, 0);
        loop {
            let given = self.node(at).given();
            match self.node_mut(at).poll(now) {
                None => break,
                Some(ReplicaOutput::Raft(output)) => {
                    self.check_polled(at);
                    self.checks.on_output(id, now, given, &mut reached, &output);
                    self.take(at, output);
                }
                Some(ReplicaOutput::Drained) => {
                    reached = 0;
                    if self.check_polled(at)
                        && self
                            .group
                            .host(at, &mut self.machines)
                            .begin_apply(self.now, &self.host)
                    {
                        self.apply(at, cause);
                    }
                }
                Some(ReplicaOutput::Reply(caller, reply)) => {
                    if let Some(reply) = self.node_mut(at).route_reply(now, caller, reply) {
                        self.reply(reply);
                    }
                }
                Some(ReplicaOutput::Snapshot(meta)) => {
                    let (now, model) = (self.now, self.setup.snapshots);
                    self.node_mut(at).begin_snapshot(now, *meta, &model);
                }
            }
        }
        self.node_mut(at).end_old_streams();
        self.name_causes(at, cause, writes);
        self.arrange_node(at);
        let group = &mut *self.group;
        group.nodes[at].summary = group.checks.on_drained(&group.nodes, &self.machines, at);
        let fenced = |raft: &Raft| raft.view().fenced().is_some();
        if self.nodes[at].failed && self.node(at).raft().is_some_and(fenced) {
            // A fenced server exits.
            self.crash(self.nodes[at].id);
        }
        if self.nodes[at].spoiled {
            // A server that cannot load its snapshot also exits. It is restarted immediately.
            self.crash(self.nodes[at].id);
            self.boot(at);
        }
    }

    /// Checks a replica whose core was just polled. Returns false if it has halted.
    fn check_polled(&mut self, at: usize) -> bool {
        let node = self.node(at);
        let replica = node.replica().expect("it was just polled");
        if replica.halted().is_some() {
            // The simulator never corrupts memory, so every entry must be readable.
            let detail = format!("S{} has halted at an entry that it cannot read", node.id);
            self.checks.fail(Check::Node, detail);
            return false;
        }
        if replica.raft().view().commit().0 > node.summary.commit {
            // A membership change has committed more entries: the checks must see them before any
            // client gets a response.
            self.group.check_input(at, &self.machines);
        }
        true
    }

    fn take(&mut self, at: usize, output: Output) {
        let group = &mut *self.group;
        let node = group.nodes[at].on(&self.machines);
        let raft = node.raft().expect("the core just emitted this output");
        match output {
            Output::Write(write) => group.nodes[at].disk.submit(write, 0),
            Output::Send(message) => {
                group.checks.on_send(raft, &node.disk, &message);
                let (from, to) = (Place::Node(node.id), Place::Node(message.to.0));
                if (1..=group.setup.nodes).contains(&message.to.0) {
                    let content = Content::Peer(message);
                    self.transmit(from, to, content);
                }
            }
            Output::ReadAt { index, .. } => group.checks.on_serve(node.id, node.given(), index.0),
            Output::Removed => group.checks.on_removed(raft),
            Output::Trusted => {
                if let Some(from) = group.nodes[at].disk.trusted() {
                    group.check_disks_from(from.0);
                }
            }
            Output::Fenced(Fence::Storage) if node.failed => {}
            Output::Fenced(Fence::Forgot) if node.has_lost_disk => {}
            Output::Fenced(why) => {
                // Only a disk fault may fence a node.
                let detail = format!("S{} fenced itself: {why:?}", node.id);
                group.checks.fail(Check::Node, detail);
            }
            Output::Stream { to, meta, lane } => self.open_stream(at, to, lane, &meta),
            Output::Install { meta } => {
                let node = &mut group.nodes[at];
                if !node.hand_out_snapshot(&meta) && !node.spoiled {
                    let (id, last) = (node.id, meta.last);
                    let detail =
                        format!("S{id} is asked to load an inactive snapshot up to {last}");
                    group.checks.fail(Check::DurableFirst, detail);
                }
            }
            Output::Discard { meta } => group.nodes[at].disk.discard(&meta),
            Output::Leader { id, .. } => {
                if let Some(store) = node.store() {
                    let knows = || NodeEvent::KnowsLeader(id.is_some());
                    group.checks.node_events.add(node.id, store, knows);
                }
            }
            Output::Apply { .. }
            | Output::Settled { .. }
            | Output::ReadFailed { .. }
            | Output::Members { .. }
            | Output::TakeSnapshot { .. } => {}
        }
    }

    pub(super) fn reply(&mut self, reply: Reply) {
        let (from, to) = (Place::Node(reply.node), Place::Client(reply.client));
        self.transmit(from, to, Content::Reply(reply));
    }

    /// Links the outputs of this step to the node's last event in it, or to `cause`.
    fn name_causes(&mut self, at: usize, cause: u64, writes: usize) {
        self.hear_events(at, cause);
        if !self.listening {
            self.network.fresh.clear();
            return;
        }
        let timer = self.node(at).timer_by_its_clock();
        let node = &mut self.group.nodes[at];
        let newest = self.fresh.last();
        let own = newest.filter(|event| event.event.node.0 == node.id);
        let last = own.map_or(cause, |event| event.id);
        node.disk.caused_by(writes, last);
        self.network.caused_by(last);
        if node.apply_cause == 0 {
            node.apply_cause = last;
        }
        if node.timer != timer {
            (node.timer, node.timer_cause) = (timer, last);
        }
    }

    /// Collects a core's trace events, all of which are attributed to `cause`.
    pub(super) fn hear_events(&mut self, at: usize, cause: u64) {
        if !self.listening {
            return;
        }
        let step = self.events;
        let mut node = self.group.host(at, &mut self.machines);
        let group = node.group;
        while let Some(mut event) = node.process_mut().and_then(|it| it.poll_event(group)) {
            // Use simulation time, so that events of different nodes are comparable.
            event.at = Time(self.now);
            self.traced += 1;
            node.last_event = self.traced;
            let (id, cause) = (self.traced, (cause > 0).then_some(cause));
            self.fresh.push(EventView {
                id,
                step,
                cause,
                event,
            });
        }
        // In a full cluster, events of other groups may be nested in this event and clear the
        // trace, so notify the observers now.
        if self.machines[0].is_driven {
            self.notify_observers();
        }
    }
}
