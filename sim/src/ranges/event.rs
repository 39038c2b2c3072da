//! What a person can do to a cluster with ranges.

use super::{Cluster, Machine};
use crate::MAX_NODES;
use crate::node::Caller;
use raftwerk_core::Time;
use raftwerk_node::node::Input;
use raftwerk_wire::ranges::RangeChange;
use raftwerk_wire::view::NodeCondition::{Crashed, Frozen, Up};

/// One thing that is done to a cluster.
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
    /// A machine stands still without losing anything.
    Freeze(u64),
    /// A crashed or frozen machine runs again.
    Start(u64),
    /// These machines reach only each other; if there are none, the network is whole.
    CutOff(Vec<u64>),
    /// A client writes a key.
    Write {
        /// The node by whose map the write is routed.
        node: u64,
        /// The key.
        key: String,
    },
    /// Clients write to all groups, in so many of a million ticks.
    Load(u32),
}

impl Event {
    /// An operator asks for a range.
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
    /// Carries out an event now.
    ///
    /// # Errors
    /// Why it is not possible; then nothing has changed.
    pub fn act(&mut self, mut event: Event) -> Result<(), &'static str> {
        if let Event::Change(RangeChange::Split {
            name,
            at: at @ None,
            ..
        }) = &mut event
        {
            let why = crate::text::t!("error.too_few_keys");
            *at = Some(self.middle(name).ok_or(why)?);
        }
        self.gather();
        let outcome = self.happen(event);
        self.share();
        outcome
    }

    fn happen(&mut self, event: Event) -> Result<(), &'static str> {
        match event {
            Event::Change(change) => self.requests.push(change),
            Event::Join => {
                if self.machines.len() as u64 == MAX_NODES {
                    return Err("The simulator has no more ids for nodes. Start again.");
                }
                self.add_machine();
            }
            Event::Stop(node) => {
                let now = Time(self.now);
                let machine = self.running(node)?;
                if !std::mem::replace(&mut machine.is_stopping, true) {
                    let process = self.process(node as usize - 1);
                    process
                        .expect("it runs")
                        .handle(now, Input::Leave(Caller::Leaver));
                }
            }
            Event::Crash(node) => {
                self.existing(node)?;
                self.crash(node as usize - 1);
            }
            Event::Freeze(node) => self.running(node)?.condition = Frozen,
            Event::Start(node) => self.existing(node)?.condition = Up,
            Event::CutOff(nodes) => {
                for machine in &mut self.machines {
                    machine.is_cut_off = nodes.contains(&machine.id);
                }
            }
            Event::Write { node, key } => {
                self.running(node)?;
                self.begin_write(node, key)
                    .ok_or("No client is free, or the key is not valid.")?;
            }
            Event::Load(rate) => {
                self.writers.rate = rate;
                return Ok(());
            }
        }
        self.arrange_replicas();
        Ok(())
    }

    /// Ends all faults and the load: every node that has not left runs, and no message is lost or held up.
    pub fn heal(&mut self) {
        for machine in &mut self.machines {
            machine.is_cut_off = false;
            machine.condition = if machine.is_gone { Crashed } else { Up };
        }
        self.writers.rate = 0;
        self.setup.network.loss_per_million = 0;
        self.groups.iter_mut().for_each(super::Group::end_losses);
        self.gather();
        self.arrange_replicas();
        self.share();
    }

    /// Where a range is split if the operator names no key: at its middle key or, if that is possible, at
    /// the first letter of it.
    fn middle(&self, name: &str) -> Option<String> {
        let range = self.map().named(name)?;
        let keys = self.world(range.group).keys(usize::MAX);
        let key = keys.get(keys.len() / 2)?;
        let border = key.get(..1).filter(|letter| **letter > *range.from);
        Some(border.unwrap_or(key).to_string()).filter(|at| *at > range.from)
    }

    fn existing(&mut self, node: u64) -> Result<&mut Machine, &'static str> {
        let found = self
            .machines
            .iter_mut()
            .find(|one| one.id == node && !one.is_gone);
        found.ok_or("There is no such node.")
    }

    fn running(&mut self, node: u64) -> Result<&mut Machine, &'static str> {
        Some(self.existing(node)?)
            .filter(|machine| machine.is_up())
            .ok_or("The node is not running.")
    }
}
