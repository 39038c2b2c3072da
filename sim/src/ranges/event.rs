//! Actions on a sharded cluster.

use super::{Cluster, Member};
use crate::node::Caller;
use crate::setup::MILLION;
use crate::{Action, ActionError, HostAction};

use raftwerk_node::node::Input;
use raftwerk_wire::ranges::RangeChange;
use raftwerk_wire::view::NodeCondition::{Crashed, Frozen};

/// An operator action, client request or fault.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum Event {
    /// An operator asks the leader of `main`, and waits until there is one.
    Change(RangeChange),
    /// A new machine starts, and asks to join.
    Join,
    /// A node asks to leave, and stops when it is removed. If it may not leave, it just stops.
    Stop(u64),
    /// A machine loses power.
    Crash(u64),
    /// A machine is paused.
    Freeze(u64),
    /// A crashed or frozen machine runs again.
    Start(u64),
    /// Partitions these machines from the rest. An empty list heals the network.
    CutOff(Vec<u64>),
    /// A client writes a key.
    Write {
        /// The node whose range map routes the write.
        node: u64,
        /// The key.
        key: String,
    },
    /// Sets the load, in writes per million ticks.
    Load(u32),
    /// A link, disk or clock fault. It names machines, and affects all their replicas, except that
    /// corruption affects only `main`.
    Machine(Action),
    /// An action for the platforms beneath this machine.
    Host(u64, HostAction),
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
        if let Event::Change(RangeChange::Split {
            name,
            at: at @ None,
            ..
        }) = &mut event
        {
            *at = Some(self.middle(name).ok_or(ActionError::TooFewKeysToSplit)?);
        }
        match event {
            Event::Change(change) => self.requests.push(change),
            Event::Join => {
                if self.machines.len() as u64 == self.world.setup.max_id() {
                    return Err(ActionError::TooManyMachines);
                }
                let id = self.machines.len() as u64 + 1;
                self.machines.push(Member::new(id));
                self.apply_action(Action::Join(id));
                if !self.cut_off.is_empty() {
                    self.partition();
                }
            }
            Event::Stop(node) => {
                let machine = self.running(node)?;
                if !std::mem::replace(&mut machine.is_stopping, true) {
                    self.world.tell(node, Input::Leave(Caller::Leaver));
                }
            }
            Event::Crash(node) => {
                self.existing(node)?;
                self.apply_action(Action::Crash(node));
            }
            Event::Freeze(node) => {
                self.running(node)?;
                self.apply_action(Action::Freeze(node));
            }
            Event::Start(node) => {
                self.existing(node)?;
                self.start(node);
            }
            Event::CutOff(nodes) => {
                let nodes = Vec::from_iter(
                    (1..=self.machines.len() as u64).filter(|id| nodes.contains(id)),
                );
                if nodes != self.cut_off {
                    self.cut_off = nodes;
                    self.partition();
                }
            }
            Event::Machine(what) => {
                use Action as It;
                let is_supported = matches!(
                    what,
                    It::Cut { .. }
                        | It::Restore { .. }
                        | It::Clog { .. }
                        | It::Unclog { .. }
                        | It::StallDisk(_)
                        | It::ResumeDisk(_)
                        | It::RunClock { .. }
                        | It::JumpClock { .. }
                        | It::Rot { .. }
                        | It::Misdirect { .. }
                        | It::LoseWrite(_)
                        | It::RotSnapshot(_)
                );
                if !is_supported || !self.apply_action(what) {
                    return Err(ActionError::FaultNotPossible);
                }
            }
            Event::Host(node, action) => {
                self.existing(node)?;
                if !self.world.act_on_host(node, action) {
                    return Err(ActionError::NoEffect);
                }
                self.take_notices();
            }
            Event::Write { node, key } => {
                self.running(node)?;
                self.begin_write(node, key)
                    .ok_or(ActionError::WriteNotStarted)?;
            }
            Event::Load(rate) => self.writers.rate = rate,
        }
        Ok(())
    }

    /// Returns false if the action is not possible now.
    pub(super) fn apply_action(&mut self, what: Action) -> bool {
        let has_acted = self.world.act(&what).is_ok();
        self.take_notices();
        has_acted
    }

    fn start(&mut self, node: u64) {
        self.apply_action(match self.world.main_host(node).condition {
            Crashed => Action::Restart(node),
            Frozen => Action::Thaw(node),
            _ => return,
        });
    }

    fn partition(&mut self) {
        self.apply_action(match self.cut_off[..] {
            [] => Action::Heal,
            _ => Action::Partition(vec![self.cut_off.clone()]),
        });
    }

    /// Ends all faults and the load: every node that has not left runs, and no message is lost or held up.
    pub fn heal(&mut self) {
        self.writers.rate = 0;
        // `Action::StopFaults` would also start the machines that were removed.
        let model = &mut self.world.network.model;
        (model.loss_per_million, model.reorder_per_million) = (0, 0);
        self.cut_off.clear();
        if !self.world.cuts().is_empty() || !self.world.network.clogged().is_empty() {
            self.partition();
        }
        for (node, _) in Vec::from_iter(self.nodes()) {
            self.apply_action(Action::ResumeDisk(node));
            if self.world.main_host(node).clock.drifts() {
                self.apply_action(Action::RunClock {
                    node,
                    rate: MILLION,
                });
            }
            self.start(node);
        }
    }

    /// The default split point: the median key, shortened to its first letter if possible.
    fn middle(&self, name: &str) -> Option<String> {
        let range = self.map().named(name)?;
        let keys = self.world(range.group).keys(usize::MAX);
        let key = keys.get(keys.len() / 2)?;
        let border = key.get(..1).filter(|letter| **letter > *range.from);
        Some(border.unwrap_or(key).to_string()).filter(|at| *at > range.from)
    }

    fn existing(&mut self, node: u64) -> Result<&mut Member, ActionError> {
        let found = self
            .machines
            .iter_mut()
            .find(|one| one.id == node && !one.is_gone);
        found.ok_or(ActionError::NoSuchMachine)
    }

    fn running(&mut self, node: u64) -> Result<&mut Member, ActionError> {
        self.existing(node)?;
        self.is_up(node)
            .then(|| &mut self.machines[node as usize - 1])
            .ok_or(ActionError::MachineNotRunning)
    }
}
