//! Actions on a sharded cluster.

use super::{Cluster, MachineState};
use crate::base::action::{Action, ActionError};
use crate::base::setup::MILLION;
use crate::world::event_loop::HostAction;
use crate::world::node::Caller;
use raftwerk_wire::ids::NodeId;

use raftwerk_node::node::Input;
use raftwerk_wire::ranges::RangeChange;
use raftwerk_wire::view::NodeCondition::{Crashed, Frozen};

/// An operator action, client request or fault.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum Event {
    /// An operator requests a change to the ranges. It stays queued until `main`, the Raft group
    /// that stores the routing table, has a leader.
    Change(RangeChange),
    /// A new machine starts, and asks to join.
    Join,
    /// A node asks to leave, and stops when it is removed. If it may not leave, it just stops.
    Stop(NodeId),
    /// A machine loses power.
    Crash(NodeId),
    /// A machine is paused.
    Freeze(NodeId),
    /// A crashed or frozen machine runs again.
    Start(NodeId),
    /// Partitions these machines from the rest. An empty list heals the network.
    CutOff(Vec<NodeId>),
    /// A client writes a key.
    Write {
        /// The node whose range map routes the write.
        node: NodeId,
        /// The key.
        key: String,
    },
    /// Sets the probability, per million, that a random write starts in a tick.
    Load(u32),
    /// A link, disk or clock fault, whose node IDs are machine IDs. It affects every replica on the
    /// machine, except that corruption affects only the replica of the group `main`.
    Machine(Action),
    /// An action on this machine that only an installed [`Platform`](crate::Platform) can perform,
    /// such as failing a real file write.
    Host(NodeId, HostAction),
}

impl Event {
    /// A request to create a range.
    #[must_use]
    pub fn add(name: &str, from: &str, to: &str) -> Event {
        Event::Change(RangeChange::Add {
            name: name.into(),
            from: from.into(),
            to: to.into(),
        })
    }
}

impl Cluster {
    /// Performs an action now.
    ///
    /// # Errors
    /// The reason if it is impossible. The cluster is then unchanged.
    pub fn act(&mut self, mut event: Event) -> Result<(), ActionError> {
        // Choose the split key if the request names none.
        if let Event::Change(RangeChange::Split {
            name,
            at: at @ None,
            ..
        }) = &mut event
        {
            *at = Some(
                self.default_split_key(name)
                    .ok_or(ActionError::TooFewKeysToSplit)?,
            );
        }
        match event {
            Event::Change(change) => self.queued_changes.push(change),
            Event::Join => {
                if self.machines.len() as u64 == self.world.main().setup.max_id() {
                    return Err(ActionError::TooManyMachines);
                }
                let id = self.machines.len() as u64 + 1;
                self.machines.push(MachineState::new(NodeId(id)));
                self.apply_action(Action::Join(id));
                // `Action::Join` puts the new machine on the leader's side of a partition, and the
                // leader may be among the machines in `cut_off`. The new machine is not in that
                // list, so apply the partition again to move it to the other side.
                if !self.cut_off.is_empty() {
                    self.apply_cut_off();
                }
            }
            Event::Stop(node) => {
                let machine = self.require_running(node)?;
                if !machine.is_stopping {
                    machine.is_stopping = true;
                    self.world
                        .send_input(node, Input::Leave(Caller::Decommission));
                }
            }
            Event::Crash(node) => {
                self.require_machine(node)?;
                self.apply_action(Action::Crash(node.0));
            }
            Event::Freeze(node) => {
                self.require_running(node)?;
                self.apply_action(Action::Freeze(node.0));
            }
            Event::Start(node) => {
                self.require_machine(node)?;
                self.start(node);
            }
            Event::CutOff(nodes) => {
                // Sort the IDs, and drop duplicates and unknown machines.
                let nodes =
                    Vec::from_iter(self.world.machine_ids().filter(|id| nodes.contains(id)));
                if nodes != self.cut_off {
                    self.cut_off = nodes;
                    self.apply_cut_off();
                }
            }
            Event::Machine(action) => {
                // Only link, disk and clock faults pass through. Crashes and restarts have their
                // own events, which also update the operator's state.
                let is_supported = matches!(
                    action,
                    Action::Cut { .. }
                        | Action::Restore { .. }
                        | Action::Clog { .. }
                        | Action::Unclog { .. }
                        | Action::StallDisk(_)
                        | Action::ResumeDisk(_)
                        | Action::SetClockRate { .. }
                        | Action::JumpClock { .. }
                        | Action::CorruptRecord { .. }
                        | Action::Misdirect { .. }
                        | Action::LoseWrite(_)
                        | Action::CorruptSnapshot(_)
                );
                if !is_supported || !self.apply_action(action) {
                    return Err(ActionError::FaultNotPossible);
                }
            }
            Event::Host(node, action) => {
                self.require_machine(node)?;
                if !self.world.act_on_host(node, action) {
                    return Err(ActionError::NoEffect);
                }
                self.process_notices();
            }
            Event::Write { node, key } => {
                self.require_running(node)?;
                self.begin_write(node, key)
                    .ok_or(ActionError::WriteNotStarted)?;
            }
            Event::Load(rate) => self.writers.rate = rate,
        }
        Ok(())
    }

    /// Returns false if the action is not possible now.
    pub(super) fn apply_action(&mut self, action: Action) -> bool {
        let has_acted = self.world.main_mut().act(&action).is_ok();
        self.process_notices();
        has_acted
    }

    /// Restarts a crashed machine or resumes a frozen one.
    fn start(&mut self, node: NodeId) {
        self.apply_action(match self.world.main_node(node).condition {
            Crashed => Action::Restart(node.0),
            Frozen => Action::Thaw(node.0),
            _ => return,
        });
    }

    /// Partitions the machines in `cut_off` from the rest, or heals the network if there are none.
    fn apply_cut_off(&mut self) {
        self.apply_action(match self.cut_off[..] {
            [] => Action::Heal,
            _ => Action::Partition(vec![self.cut_off.iter().map(|node| node.0).collect()]),
        });
    }

    /// Ends all faults and the load: every node that has not left runs, and no message is lost or
    /// held up.
    pub fn heal(&mut self) {
        self.writers.rate = 0;
        // End the faults one by one, because `Action::StopFaults` would also restart the machines
        // that were removed from the cluster.
        let model = &mut self.world.network.model;
        model.loss_per_million = 0;
        model.reorder_per_million = 0;
        self.cut_off.clear();
        if !self.world.main().cuts().is_empty() || !self.world.network.clogged().is_empty() {
            self.apply_action(Action::Heal);
        }
        for (node, _) in Vec::from_iter(self.nodes()) {
            self.apply_action(Action::ResumeDisk(node.0));
            if self.world.main_node(node).clock.drifts() {
                let normal_rate = MILLION;
                self.apply_action(Action::SetClockRate {
                    node: node.0,
                    rate: normal_rate,
                });
            }
            self.start(node);
        }
    }

    /// The default split point: the median key, shortened to its first letter if possible.
    fn default_split_key(&self, name: &str) -> Option<String> {
        let range = self.map().named(name)?;
        let keys = self.group(range.group).keys(usize::MAX);
        let key = keys.get(keys.len() / 2)?;
        // The split point must lie above the range's lower bound, `from`.
        let first_letter = key.get(..1).filter(|letter| **letter > *range.from);
        Some(first_letter.unwrap_or(key).to_string()).filter(|at| *at > range.from)
    }

    fn require_machine(&mut self, node: NodeId) -> Result<&mut MachineState, ActionError> {
        let found = self
            .machines
            .iter_mut()
            .find(|machine| machine.id == node && !machine.is_gone);
        found.ok_or(ActionError::NoSuchMachine)
    }

    fn require_running(&mut self, node: NodeId) -> Result<&mut MachineState, ActionError> {
        self.require_machine(node)?;
        self.is_up(node)
            .then(|| &mut self.machines[node.index()])
            .ok_or(ActionError::MachineNotRunning)
    }
}
