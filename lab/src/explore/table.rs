//! Interns node states and messages, and memoizes node steps.
//!
//! Adjacent worlds differ in one node, so many worlds share few node states. Each state is stored
//! once with its symmetric twins (`group`), and the real core runs once per state and input. A
//! world is then just a few numbers.

use super::action::{Action, path};
use super::facts::Facts;
use super::fingerprint::{Fingerprint, mix};
use super::group::{Group, name};
use super::host::{Finding, Host, Setting};
use super::index::Index;
use super::step::{Input, StepResult};
use raftwerk_core::trace::Event;
use raftwerk_core::{Message, Output, Ticket};

/// A node state.
#[derive(Clone, Debug)]
pub(crate) struct NodeRecord {
    pub host: Host,
    pub facts: Facts,
    /// The state under every permutation.
    pub twins: Box<[u32]>,
    /// This state's contribution to a world's fingerprint, by permutation.
    pub parts: Box<[u128]>,
}

/// A message.
#[derive(Clone, Debug)]
pub(crate) struct MessageRecord {
    pub message: Message,
    /// The message under every permutation.
    pub twins: Box<[u32]>,
    /// This message's contribution to a world's fingerprint, by permutation.
    pub parts: Box<[u128]>,
}

/// A memoized node transition.
#[derive(Clone, Debug)]
pub(crate) struct Step {
    /// The state before the step, and the action.
    of: (u32, Action),
    /// The state after it.
    pub next: u32,
    pub sends: Box<[u32]>,
    pub outputs: Box<[Output]>,
    /// The trace events, if the setting asks for them.
    pub events: Box<[Event]>,
    /// Nothing changed and nothing was sent.
    pub idle: bool,
    pub finding: Option<Box<Finding>>,
}

/// All interned node states, messages and steps.
pub(crate) struct Table {
    pub setting: Setting,
    pub group: Group,
    nodes: Vec<NodeRecord>,
    node_index: Index,
    messages: Vec<MessageRecord>,
    message_index: Index,
    steps: Vec<Step>,
    step_index: Index,
}

impl Table {
    /// An empty table.
    pub fn new(setting: Setting, group: Group) -> Table {
        Table {
            setting,
            group,
            nodes: Vec::new(),
            node_index: Index::default(),
            messages: Vec::new(),
            message_index: Index::default(),
            steps: Vec::new(),
            step_index: Index::default(),
        }
    }

    /// A node state.
    pub fn node(&self, state: u32) -> &NodeRecord {
        &self.nodes[state as usize]
    }

    /// A node state's summary.
    pub fn facts(&self, state: u32) -> &Facts {
        &self.nodes[state as usize].facts
    }

    /// A message.
    pub fn message_record(&self, message: u32) -> &MessageRecord {
        &self.messages[message as usize]
    }

    /// A step that was taken.
    pub fn step(&self, step: u32) -> &Step {
        &self.steps[step as usize]
    }

    /// The same step under a permutation.
    pub fn twin(&self, step: u32, perm: usize) -> u32 {
        let (state, action) = self.step(step).of;
        let twin = self.nodes[state as usize].twins[perm];
        let key = step_key(twin, self.rename(perm, action));
        self.step_index
            .find(key)
            .expect("twins take their steps together")
    }

    /// How many node states, messages and steps there are.
    pub fn sizes(&self) -> [usize; 3] {
        [self.nodes.len(), self.messages.len(), self.steps.len()]
    }

    /// Interns the nodes' initial states.
    pub fn first(&mut self, nodes: u8) -> Result<Vec<u32>, Finding> {
        let mut states = Vec::new();
        for node in 0..nodes {
            let host = Host::first(name(node), &self.setting)?;
            states.push(self.learn_node(host));
        }
        for (node, state) in (0..).zip(&states) {
            let twin = |perm| states[usize::from(self.group.number(perm, node))];
            let twins = (0..self.group.len()).map(twin).collect();
            self.nodes[*state as usize].set_twins(twins);
        }
        Ok(states)
    }

    /// Returns the memoized step for a state and action, running it if needed. The action must belong to a single node.
    pub fn take(&mut self, state: u32, action: Action) -> u32 {
        match self.step_index.find(step_key(state, action)) {
            Some(step) => step,
            None => self.take_with_twins(state, action),
        }
    }

    /// Takes a step for a node and all its twins, and verifies that they stay twins.
    fn take_with_twins(&mut self, state: u32, action: Action) -> u32 {
        let perms = self.group.len();
        let mut steps = Vec::with_capacity(perms);
        for perm in 0..perms {
            let twin = self.nodes[state as usize].twins[perm];
            let renamed = self.rename(perm, action);
            steps.push(match self.step_index.find(step_key(twin, renamed)) {
                Some(step) => step,
                None => self.take_alone(twin, renamed),
            });
        }
        if perms > 1 && self.step(steps[0]).finding.is_none() {
            self.compare_twins(&steps);
        } else if perms == 1 {
            let next = self.step(steps[0]).next;
            self.nodes[next as usize].set_twins(Box::new([next]));
        }
        steps[0]
    }

    fn take_alone(&mut self, state: u32, action: Action) -> u32 {
        let host = &self.nodes[state as usize].host;
        let ran = host.run(self.input(action), &self.setting, self.setting.listen);
        let step = self.learn_step((state, action), ran);
        self.steps.push(step);
        self.step_index.insert(step_key(state, action)).0
    }

    fn learn_step(&mut self, of: (u32, Action), ran: StepResult) -> Step {
        let (state, _) = of;
        let mut step = Step {
            of,
            next: state,
            sends: Box::new([]),
            outputs: Box::new([]),
            events: ran.events.into(),
            idle: true,
            finding: ran.finding.map(Box::new),
        };
        if step.finding.is_some() || ran.refused {
            step.idle = ran.refused;
            return step;
        }
        step.next = self.learn_node(ran.host);
        step.sends = ran
            .sends
            .into_iter()
            .map(|message| self.learn_message(message))
            .collect();
        step.outputs = ran.outputs.into();
        step.idle = step.next == state && step.sends.is_empty() && step.outputs.is_empty();
        step
    }

    /// Verifies that the core treats all nodes alike (see `group`).
    fn compare_twins(&mut self, steps: &[u32]) {
        let perms = self.group.len();
        let next = |step: u32| self.steps[step as usize].next;
        let mut twins = Vec::with_capacity(perms);
        for a in 0..perms {
            let row: Box<[u32]> = (0..perms)
                .map(|b| next(steps[self.group.then(b, a)]))
                .collect();
            twins.push((next(steps[a]), row));
            let mut renamed: Vec<u32> = self.step(steps[0]).sends.to_vec();
            renamed
                .iter_mut()
                .for_each(|message| *message = self.message_record(*message).twins[a]);
            let mut sent = self.step(steps[a]).sends.to_vec();
            renamed.sort_unstable();
            sent.sort_unstable();
            assert_eq!(
                renamed,
                sent,
                "the core favours a node: {:?}",
                self.step(steps[a])
            );
        }
        for (state, row) in twins {
            let known = &mut self.nodes[state as usize];
            if known.twins.is_empty() {
                known.set_twins(row);
            } else {
                assert_eq!(known.twins, row, "the core favours a node");
            }
        }
    }

    /// The action as an input for the node.
    pub fn input(&self, action: Action) -> Input<'_> {
        let ticket = |ticket: u8| Ticket(u64::from(ticket));
        match action {
            Action::Deliver(message) => Input::Deliver(&self.message_record(message).message),
            Action::Persist { count, .. } => Input::Persist(usize::from(count)),
            Action::Timeout(_) => Input::Timeout,
            Action::Heartbeat(_) => Input::Heartbeat,
            Action::Silence(_) => Input::Silence,
            Action::Wait(_) => Input::Wait,
            Action::Hint(_) => Input::Hint,
            Action::EarlyPreVote(_) => Input::EarlyPreVote,
            Action::Change {
                target,
                ticket: number,
                ..
            } => Input::Change(ticket(number), &self.setting.targets[usize::from(target)]),
            Action::Transfer {
                to, ticket: number, ..
            } => Input::Transfer(ticket(number), name(to)),
            Action::Propose { ticket: number, .. } => Input::Propose(ticket(number)),
            Action::Read {
                ticket: number,
                path: way,
                ..
            } => Input::Read(ticket(number), path(way)),
            Action::Tick(_) => Input::Tick,
            Action::Reboot { kept, .. } => Input::Reboot(usize::from(kept)),
            Action::Rot { kept, .. } => Input::Rot(usize::from(kept)),
            Action::Fail { kept, .. } => Input::Fail(usize::from(kept)),
            Action::LinkDown { peer, .. } => Input::Link(name(peer), false),
            Action::LinkUp { peer, .. } => Input::Link(name(peer), true),
            Action::Duplicate(_) | Action::Delay(_) | Action::Stall(_) | Action::Forge { .. } => {
                unreachable!("no business of a node: {action:?}")
            }
        }
    }

    /// The action with all node IDs permuted. The node state determines which node acts.
    fn rename(&self, perm: usize, action: Action) -> Action {
        let other = |node: u8| self.group.number(perm, node);
        match action {
            Action::Deliver(message) => Action::Deliver(self.message_record(message).twins[perm]),
            Action::LinkDown { node, peer } => Action::LinkDown {
                node: other(node),
                peer: other(peer),
            },
            Action::LinkUp { node, peer } => Action::LinkUp {
                node: other(node),
                peer: other(peer),
            },
            Action::Transfer { node, to, ticket } => Action::Transfer {
                node: other(node),
                to: other(to),
                ticket,
            },
            // Membership targets need no renaming: scopes with targets use no symmetry (see `Scope::group`).
            _ => action.at(other(action.node().unwrap_or_default())),
        }
    }

    fn learn_node(&mut self, host: Host) -> u32 {
        let (state, new) = self.node_index.insert(host.fingerprint(&self.setting));
        if new {
            self.nodes.push(NodeRecord {
                facts: Facts::of(&host),
                host,
                twins: Box::new([]),
                parts: Box::new([]),
            });
        }
        state
    }

    /// Interns a message and returns its number.
    pub fn learn_message(&mut self, message: Message) -> u32 {
        if let Some(known) = self.message_index.find(Fingerprint::of(&message)) {
            return known;
        }
        // All its renamings are added at once, each with its own twins.
        let perms = self.group.len();
        let mut numbers = Vec::with_capacity(perms);
        for perm in 0..perms {
            let renamed = self.group.message(perm, &message);
            let (number, new) = self.message_index.insert(Fingerprint::of(&renamed));
            if new {
                self.messages.push(MessageRecord {
                    message: renamed,
                    twins: Box::new([]),
                    parts: Box::new([]),
                });
            }
            numbers.push(number);
        }
        for (a, number) in numbers.iter().enumerate() {
            let twins: Box<[u32]> = (0..perms).map(|b| numbers[self.group.then(b, a)]).collect();
            let message_record = &mut self.messages[*number as usize];
            message_record.parts = twins
                .iter()
                .map(|twin| part(Part::Message, *twin))
                .collect();
            message_record.twins = twins;
        }
        numbers[0]
    }
}

impl NodeRecord {
    fn set_twins(&mut self, twins: Box<[u32]>) {
        self.parts = twins.iter().map(|twin| part(Part::Node, *twin)).collect();
        self.twins = twins;
    }
}

/// The kinds of parts that are summed into a world's fingerprint.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Part {
    Node = 1,
    Message,
    Chain,
    Leaders,
}

/// One part of a fingerprint. Summing the parts makes the fingerprint independent of their order.
pub(crate) fn part(kind: Part, number: u32) -> u128 {
    mix((kind as u128) << 64 | u128::from(number))
}

fn step_key(state: u32, action: Action) -> u128 {
    mix(u128::from(state) << 32 | u128::from(action.code()))
}
