//! Drives each machine's `Node` as the server's event loop does: start, advance, outputs, exit.

use super::calls::lock_event;
use super::{CallEvent, GroupMut, MAIN_INDEX, Notice, World};
use crate::base::action::Action;
use crate::base::cluster_error::ClusterError;
use crate::hardware::network::ServedReply;
use crate::world::machine::{Peer, node_options};
use crate::world::node::{Caller, Node, Process, Stage};
use raftwerk_kv::Store;
use raftwerk_node::node::{Environment, Input, MAIN, Output, Work};
use raftwerk_node::{ReplicaRequest, Reply};
use raftwerk_wire::ids::{GroupId, NodeId, ReplicaId};
use std::collections::BTreeMap;
use std::rc::Rc;

/// Tells a server process which peers have sent a recent heartbeat.
struct SimEnvironment<'a> {
    now: u64,
    peers: &'a BTreeMap<NodeId, Peer>,
}

impl Environment for SimEnvironment<'_> {
    fn is_reachable(&self, node: NodeId) -> bool {
        self.peers
            .get(&node)
            .is_some_and(|peer| self.now < peer.reachable_until)
    }
}

impl World {
    /// Makes machines run the whole node from now on: routing, forwarding, lock waiters and
    /// placement.
    pub fn run_processes(&mut self) {
        for machine in self.machine_ids() {
            self.machines[machine.index()].runs_event_loop = true;
            self.wake(machine);
        }
    }

    /// A machine's replica of `main`, the Raft group that every machine runs. Its power state and
    /// clock are those of the whole machine.
    pub(crate) fn main_node(&self, machine: NodeId) -> &Node {
        &self.groups[MAIN_INDEX].nodes[machine.index()]
    }

    pub(crate) fn machine_ids(&self) -> impl Iterator<Item = NodeId> + use<> {
        (1..=self.machines.len() as u64).map(NodeId)
    }

    pub(super) fn process(&mut self, machine: NodeId) -> Option<&mut Process> {
        self.machines[machine.index()].process_mut()
    }

    /// Passes an input to a machine's process, if it has one.
    pub(crate) fn send_input(&mut self, machine: NodeId, input: Input<Caller>) {
        let now = self.main_node(machine).time(self.now);
        if let Some(process) = self.process(machine) {
            process.handle(now, input);
            self.wake(machine);
        }
    }

    /// Schedules an iteration of a process's event loop one microsecond from now. The separate
    /// timestamp makes a replay order it after the event that caused it.
    pub(super) fn wake(&mut self, machine: NodeId) {
        if self.machines[machine.index()].runs_event_loop {
            self.queue.wake(machine.0, self.now + 1);
        }
    }

    /// Schedules the next loop iteration of a machine's process.
    pub(super) fn schedule_process(&mut self, id: NodeId) {
        let machine = &self.machines[id.index()];
        let Some(process) = machine.process.as_ref().filter(|_| machine.runs_event_loop) else {
            return;
        };
        let is_idle = machine.inbox.is_empty() && machine.replies.is_empty();
        let clock = self.main_node(id).clock;
        let deadline = process.deadline();
        if is_idle && deadline > clock.at(self.now) {
            // Convert the deadline from local time to simulation time.
            let due = clock.when(deadline);
            self.queue.wake(id.0, due);
        } else {
            self.wake(id);
        }
    }

    /// Takes down a crashing machine's other replicas and its connections.
    pub(super) fn end_process(&mut self, id: NodeId) {
        if !self.machines[id.index()].runs_event_loop {
            return;
        }
        self.before_crash(id);
        self.main_mut().mirror_to_ranges(id.0, Action::Crash);
        // The machine's range replicas keep their logs, but must be started again.
        let range_groups = self.groups[MAIN_INDEX + 1..].iter_mut();
        for replica in range_groups.flat_map(|group| &mut group.nodes) {
            if replica.machine_id == id && replica.stage == Stage::Started {
                replica.stage = Stage::Created;
            }
        }
        let machine = &mut self.machines[id.index()];
        // The web UI still shows a crashed machine's routing table, so keep a copy.
        Rc::make_mut(&mut machine.last_view).map = machine.view().map.clone();
        machine.peers.clear();
        machine.inbox.clear();
        machine.replies.clear();
        self.machine_ids()
            .for_each(|peer| self.disconnect(peer, id));
        self.notify(Notice::Crashed(id));
    }

    /// One loop iteration of a process. A frozen or busy machine schedules another when it resumes.
    pub(super) fn run_process(&mut self, id: NodeId) {
        if !self.main().accepts_input(id.0) {
            return;
        }
        let machine_index = id.index();
        self.create_groups_for_new_maps();
        for (from, packet) in std::mem::take(&mut self.machines[machine_index].inbox) {
            self.receive(from, id, packet);
        }
        for (caller, served) in std::mem::take(&mut self.machines[machine_index].replies) {
            self.respond(id, caller, served);
        }
        let now = self.main_node(id).time(self.now);
        let machine = &mut self.machines[machine_index];
        let Some(process) = machine.process.as_mut().map(Rc::make_mut) else {
            return;
        };
        let environment = SimEnvironment {
            now: self.now,
            peers: &machine.peers,
        };
        process.advance(now, &environment);
        let has_confirmed_map = std::mem::take(&mut machine.has_confirmed_map);
        // An output may end the process.
        while let Some(output) = self.process(id).and_then(Process::poll) {
            self.handle_output(id, output, has_confirmed_map);
        }
        // With no reports, this sends the other machines a heartbeat if one is due.
        self.send_reports(id, &[]);
        self.schedule_process(id);
    }

    /// Performs one output of a process. `has_confirmed_map` is whether it has just confirmed that
    /// its routing table is current.
    fn handle_output(&mut self, machine: NodeId, output: Output<Caller>, has_confirmed_map: bool) {
        match output {
            Output::Run(group) => self.run_replica(machine, group, has_confirmed_map),
            Output::Replica(range, step) => self.step_replica(machine, &range, step),
            Output::Forward(attempt) => self.forward(machine, attempt),
            Output::Reports(reports) => self.send_reports(machine, &reports),
            Output::Failed(Caller::Forwarded(request), error) => {
                self.reject(machine, request, error)
            }
            Output::Failed(Caller::Workload { group, number, .. }, error) => self.groups[group]
                .call_events
                .push(CallEvent::Ended(number, error)),
            Output::Lock(number, step) => {
                let (group, event) = lock_event(number, *step);
                self.groups[group].call_events.push(event);
            }
            Output::RangesChanged(caller, outcome) => {
                self.notify(Notice::RangesChanged(machine, caller, outcome))
            }
            // Only the simulated operator changes the members without a recipient for the reply.
            // Tell it that its request to add a machine has ended.
            Output::MembersChanged(Caller::Discard, _) => {
                self.notify(Notice::MembersChanged(machine))
            }
            Output::MembersChanged(caller, outcome) => {
                // The reply comes from the machine's replica of `main`, which has the machine's ID.
                // Only reads need a store.
                let served = ServedReply {
                    replica: machine.main_replica(),
                    reply: Reply::Admin(outcome),
                    store: Store::new(),
                };
                self.respond(machine, caller, served);
            }
            Output::MigrationProgress(progress) => self.notify(Notice::MigrationProgress(progress)),
            // The other outputs are for the server's logs, handlers and sockets.
            _ => {}
        }
    }

    /// Runs the work that a process has queued for its replica of a Raft group. `has_confirmed_map`
    /// is whether the process has just confirmed that its routing table is current.
    fn run_replica(&mut self, machine: NodeId, group: GroupId, has_confirmed_map: bool) {
        let Some((_, replica)) = self
            .replicas_on(machine)
            .into_iter()
            .find(|(number, _)| *number == group)
        else {
            return;
        };
        // Safety check. A process changes the members of a range's Raft group to match its own copy
        // of the routing table (`map`). If that copy is outdated, the change could undo a replica
        // move, so the process must confirm its copy first. The copy may become outdated right
        // after the confirmation, which is unavoidable. The violation is therefore a change that is
        // based on a copy that is both outdated and unconfirmed.
        let process = self.machines[machine.index()]
            .process
            .as_ref()
            .expect("its replica runs");
        let is_range_admin_request = group != MAIN
            && matches!(
                process.next_work(group),
                Some(Work::Request(ReplicaRequest::Admin(_)))
            );
        let newest_map = self.sharding.maps.newest();
        let is_stale = process.view().map.generation < newest_map.generation;
        if is_range_admin_request && !has_confirmed_map && is_stale {
            self.sharding.violation = Some(ClusterError::InGroup(
                group,
                format!(
                    "node {machine} changes the members of group {group} using a stale range map"
                ),
            ));
        }
        self.group_of(group, replica).drain_inputs(replica.0);
    }
}

impl GroupMut<'_> {
    /// Prepares the start of a replica by running the test hooks that load its files. Every machine
    /// has a replica of the Raft group `main`, whose start stands for that of the whole machine, so
    /// for `main` this also creates the server process. Returns false if a hook fails.
    pub(super) fn prepare_start(&mut self, node_index: usize) -> bool {
        let Node {
            id,
            machine_id: machine,
            group,
            ..
        } = self.nodes[node_index];
        let options = node_options(&self.setup, machine);
        if group == MAIN {
            let has_started = self.world.run_hooks_or_crash(machine, |platform, world| {
                platform.start_process(world, machine)
            });
            if !has_started {
                return false;
            }
        }
        let has_files = self.world.run_hooks_or_crash(machine, |platform, world| {
            platform.start_replica(world, machine, group, ReplicaId(id))
        });
        if !has_files {
            return false;
        }
        if group == MAIN {
            // In `main`, a replica has the same ID and index as its machine.
            self.world.machines[node_index].process = Some(Rc::new(Process::new(options)));
            // Tell the new process which range replicas its disk holds.
            for (group, replica) in self.world.machines[node_index].replica_records.clone() {
                self.world
                    .send_input(machine, Input::Restore(group, replica));
            }
            self.world.wake(machine);
        }
        true
    }
}
