//! Interns node states and messages, and memoizes node steps.
//!
//! Adjacent worlds differ in one node, so many worlds share few node states. Each state is stored
//! once, with its permuted copies (see `symmetry`), and the real core runs once per state and
//! input. A world is then just a few numbers.

use super::action::{Action, decode_read_path};
use super::fingerprint::{Fingerprint, mix};
use super::host::{Environment, Finding, Host};
use super::index::Index;
use super::step::{Input, StepResult};
use super::summary::NodeSummary;
use super::symmetry::{Symmetries, node_id};
use raftwerk_core::trace::Event;
use raftwerk_core::{Message, Output, Ticket};

/// An interned node state.
#[derive(Clone, Debug)]
pub(crate) struct NodeRecord {
    pub host: Host,
    pub summary: NodeSummary,
    /// For each permutation of the node IDs, the table index of this state with its IDs permuted.
    pub permuted_copies: Box<[u32]>,
    /// The hash of each of those copies. A cluster state's fingerprint is a sum of such hashes.
    pub permuted_hashes: Box<[u128]>,
}

/// An interned message.
#[derive(Clone, Debug)]
pub(crate) struct MessageRecord {
    pub message: Message,
    /// For each permutation of the node IDs, the table index of this message with its IDs permuted.
    pub permuted_copies: Box<[u32]>,
    /// The hash of each of those copies.
    pub permuted_hashes: Box<[u128]>,
}

/// A memoized node transition.
#[derive(Clone, Debug)]
pub(crate) struct NodeTransition {
    /// The state before the step, and the action.
    source: (u32, Action),
    /// The state after it.
    pub next: u32,
    pub sends: Box<[u32]>,
    pub outputs: Box<[Output]>,
    /// The trace events, if the scope collects them.
    pub events: Box<[Event]>,
    /// Whether nothing changed and nothing was sent.
    pub has_no_effect: bool,
    pub finding: Option<Box<Finding>>,
}

/// All interned node states, messages and steps.
pub(crate) struct Table {
    pub env: Environment,
    pub symmetries: Symmetries,
    nodes: Vec<NodeRecord>,
    node_index: Index,
    messages: Vec<MessageRecord>,
    message_index: Index,
    steps: Vec<NodeTransition>,
    step_index: Index,
}

impl Table {
    pub fn new(env: Environment, symmetries: Symmetries) -> Table {
        Table {
            env,
            symmetries,
            nodes: Vec::new(),
            node_index: Index::default(),
            messages: Vec::new(),
            message_index: Index::default(),
            steps: Vec::new(),
            step_index: Index::default(),
        }
    }

    /// Looks up a node state by number.
    pub fn node(&self, state: u32) -> &NodeRecord {
        &self.nodes[state as usize]
    }

    /// Looks up a node state's summary.
    pub fn summary(&self, state: u32) -> &NodeSummary {
        &self.nodes[state as usize].summary
    }

    /// Looks up a message by number.
    pub fn message_record(&self, message: u32) -> &MessageRecord {
        &self.messages[message as usize]
    }

    /// Looks up a memoized step by number.
    pub fn step(&self, step: u32) -> &NodeTransition {
        &self.steps[step as usize]
    }

    /// Returns the number of the step that equals `step`, except that its node IDs are permuted by
    /// permutation number `perm`.
    pub fn permuted(&self, step: u32, perm: usize) -> u32 {
        let (state, action) = self.step(step).source;
        let permuted = self.nodes[state as usize].permuted_copies[perm];
        let key = step_key(permuted, self.permute_action(perm, action));
        self.step_index
            .find(key)
            .expect("a step is run for all permutations at once")
    }

    /// The number of node states, messages and steps.
    pub fn sizes(&self) -> [usize; 3] {
        [self.nodes.len(), self.messages.len(), self.steps.len()]
    }

    /// Interns the nodes' initial states.
    pub fn initial_states(&mut self, nodes: u8) -> Result<Vec<u32>, Finding> {
        let mut states = Vec::new();
        for node in 0..nodes {
            let host = Host::first_boot(node_id(node), &self.env)?;
            states.push(self.intern_node(host));
        }
        // Link each state to its copies with permuted node IDs. Initial states differ only in their own
        // ID. So under a permutation that maps S1 to S2, the copy of S1's state is S2's state.
        for (node, state) in (0..).zip(&states) {
            let permuted = |perm| states[usize::from(self.symmetries.permute_index(perm, node))];
            let permuted_copies = (0..self.symmetries.len()).map(permuted).collect();
            self.nodes[*state as usize].set_permuted_copies(permuted_copies);
        }
        Ok(states)
    }

    /// Returns the memoized step for a state and action, running it if needed. The action must belong to a single node.
    pub fn find_or_run_step(&mut self, state: u32, action: Action) -> u32 {
        match self.step_index.find(step_key(state, action)) {
            Some(step) => step,
            None => self.run_all_permutations(state, action),
        }
    }

    /// Runs a step, and the same step under every permutation of the node IDs. Verifies that the
    /// results differ only in those IDs. Returns the number of the unpermuted step.
    fn run_all_permutations(&mut self, state: u32, action: Action) -> u32 {
        let perms = self.symmetries.len();
        let mut steps = Vec::with_capacity(perms);
        for perm in 0..perms {
            let permuted = self.nodes[state as usize].permuted_copies[perm];
            let permuted_action = self.permute_action(perm, action);
            steps.push(
                match self.step_index.find(step_key(permuted, permuted_action)) {
                    Some(step) => step,
                    None => self.run_step(permuted, permuted_action),
                },
            );
        }
        // Permutation 0 is the identity, so `steps[0]` is the requested step. Both branches link the
        // resulting node state to its permuted copies.
        if perms > 1 && self.step(steps[0]).finding.is_none() {
            self.verify_symmetry(&steps);
        } else if perms == 1 {
            // With only the identity, the list of copies holds just the state itself.
            let next = self.step(steps[0]).next;
            self.nodes[next as usize].set_permuted_copies(Box::new([next]));
        }
        steps[0]
    }

    /// Runs the real core for one step, and memoizes the result.
    fn run_step(&mut self, state: u32, action: Action) -> u32 {
        let host = &self.nodes[state as usize].host;
        let result = host.run(self.input(action), &self.env, self.env.collects_trace);
        let step = self.intern_step((state, action), result);
        self.steps.push(step);
        let (step_number, _) = self.step_index.insert(step_key(state, action));
        step_number
    }

    /// Interns the node state and messages that a step produced.
    fn intern_step(&mut self, source: (u32, Action), result: StepResult) -> NodeTransition {
        let (state, _) = source;
        let mut step = NodeTransition {
            source,
            next: state,
            sends: Box::new([]),
            outputs: Box::new([]),
            events: result.events.into(),
            has_no_effect: true,
            finding: result.finding.map(Box::new),
        };
        // A violation or a rejected request leaves the node in its old state. A violation still counts
        // as an effect, so that the message that causes it is not pruned as useless.
        if step.finding.is_some() || result.is_rejected {
            step.has_no_effect = result.is_rejected;
            return step;
        }
        step.next = self.intern_node(result.host);
        step.sends = result
            .sends
            .into_iter()
            .map(|message| self.intern_message(message))
            .collect();
        step.outputs = result.outputs.into();
        step.has_no_effect = step.next == state && step.sends.is_empty() && step.outputs.is_empty();
        step
    }

    /// Verifies that the core treats all node IDs alike, which symmetry reduction relies on. Also
    /// records, for each resulting node state, the numbers of its permuted copies.
    ///
    /// `steps[perm]` is the number of one and the same step, run with the node IDs permuted by `perm`.
    /// Permutation 0 is the identity.
    fn verify_symmetry(&mut self, steps: &[u32]) {
        let perm_count = self.symmetries.len();
        let state_after = |step: u32| self.steps[step as usize].next;
        let mut states_with_copies = Vec::with_capacity(perm_count);
        for perm in 0..perm_count {
            // Permuting this step's result by `second` must give the result of the step that ran
            // under both permutations.
            let copies: Box<[u32]> = (0..perm_count)
                .map(|second| state_after(steps[self.symmetries.compose(second, perm)]))
                .collect();
            states_with_copies.push((state_after(steps[perm]), copies));
            // The step must have sent the unpermuted step's messages, with their IDs permuted.
            let mut expected: Vec<u32> = self.step(steps[0]).sends.to_vec();
            expected
                .iter_mut()
                .for_each(|message| *message = self.message_record(*message).permuted_copies[perm]);
            let mut sent = self.step(steps[perm]).sends.to_vec();
            expected.sort_unstable();
            sent.sort_unstable();
            assert_eq!(
                expected,
                sent,
                "the core depends on node IDs: {:?}",
                self.step(steps[perm])
            );
        }
        // Store the copies of a new state. A known state must have the same copies as before.
        for (state, copies) in states_with_copies {
            let known = &mut self.nodes[state as usize];
            if known.permuted_copies.is_empty() {
                known.set_permuted_copies(copies);
            } else {
                assert_eq!(
                    known.permuted_copies, copies,
                    "the core depends on node IDs"
                );
            }
        }
    }

    /// Converts an action to the input for its node.
    pub fn input(&self, action: Action) -> Input<'_> {
        let ticket = |ticket: u8| Ticket(u64::from(ticket));
        match action {
            Action::Deliver(message) => Input::Deliver(&self.message_record(message).message),
            Action::Persist { count, .. } => Input::Persist(usize::from(count)),
            Action::Timeout(_) => Input::Timeout,
            Action::Heartbeat(_) => Input::Heartbeat,
            Action::CheckQuorumTimeout(_) => Input::CheckQuorumTimeout,
            Action::TransferTimeout(_) => Input::TransferTimeout,
            Action::Hint(_) => Input::Hint,
            Action::EarlyPreVote(_) => Input::EarlyPreVote,
            Action::Change {
                target,
                ticket: number,
                ..
            } => Input::Change(
                ticket(number),
                &self.env.target_memberships[usize::from(target)],
            ),
            Action::Transfer {
                to, ticket: number, ..
            } => Input::Transfer(ticket(number), node_id(to)),
            Action::Propose { ticket: number, .. } => Input::Propose(ticket(number)),
            Action::Read {
                ticket: number,
                path: read_path,
                ..
            } => Input::Read(ticket(number), decode_read_path(read_path)),
            Action::Tick(_) => Input::Tick,
            Action::Reboot { kept, .. } => Input::Reboot(usize::from(kept)),
            Action::Corrupt { kept, .. } => Input::Corrupt(usize::from(kept)),
            Action::FailDisk { kept, .. } => Input::FailDisk(usize::from(kept)),
            Action::LinkDown { peer, .. } => Input::Link {
                peer: node_id(peer),
                is_up: false,
            },
            Action::LinkUp { peer, .. } => Input::Link {
                peer: node_id(peer),
                is_up: true,
            },
            Action::Duplicate(_)
            | Action::Delay(_)
            | Action::StallWrites(_)
            | Action::Forge { .. } => {
                unreachable!("not a node's action: {action:?}")
            }
        }
    }

    /// The action with all node IDs permuted.
    fn permute_action(&self, perm: usize, action: Action) -> Action {
        let permute = |node: u8| self.symmetries.permute_index(perm, node);
        match action {
            Action::Deliver(message) => {
                Action::Deliver(self.message_record(message).permuted_copies[perm])
            }
            Action::LinkDown { node, peer } => Action::LinkDown {
                node: permute(node),
                peer: permute(peer),
            },
            Action::LinkUp { node, peer } => Action::LinkUp {
                node: permute(node),
                peer: permute(peer),
            },
            Action::Transfer { node, to, ticket } => Action::Transfer {
                node: permute(node),
                to: permute(to),
                ticket,
            },
            // In the remaining actions, only the node that performs them is permuted. A membership change
            // also names its new members, but a search with such changes uses only the identity permutation.
            _ => action.with_node(permute(action.node().unwrap_or_default())),
        }
    }

    /// Interns a node state and returns its number.
    fn intern_node(&mut self, host: Host) -> u32 {
        let (state, is_new) = self.node_index.insert(host.fingerprint(&self.env));
        if is_new {
            self.nodes.push(NodeRecord {
                summary: NodeSummary::of(&host),
                host,
                permuted_copies: Box::new([]),
                permuted_hashes: Box::new([]),
            });
        }
        state
    }

    /// Interns a message and returns its number.
    pub fn intern_message(&mut self, message: Message) -> u32 {
        if let Some(known) = self.message_index.find(Fingerprint::of(&message)) {
            return known;
        }
        // Symmetry reduction needs a copy of the message for every permutation of the node IDs.
        // Intern them all now. `numbers[perm]` is the number of the copy for permutation `perm`.
        let perms = self.symmetries.len();
        let mut numbers = Vec::with_capacity(perms);
        for perm in 0..perms {
            let copy = self.symmetries.message(perm, &message);
            let (number, is_new) = self.message_index.insert(Fingerprint::of(&copy));
            if is_new {
                self.messages.push(MessageRecord {
                    message: copy,
                    permuted_copies: Box::new([]),
                    permuted_hashes: Box::new([]),
                });
            }
            numbers.push(number);
        }
        // Each copy needs its own list of copies. Permuting the message by `first` and then by `second`
        // equals permuting it once by their composition, so `numbers` already holds them all.
        for (first, number) in numbers.iter().enumerate() {
            let permuted_copies: Box<[u32]> = (0..perms)
                .map(|second| numbers[self.symmetries.compose(second, first)])
                .collect();
            let record = &mut self.messages[*number as usize];
            record.permuted_hashes = permuted_copies
                .iter()
                .map(|permuted| component_hash(Component::Message, *permuted))
                .collect();
            record.permuted_copies = permuted_copies;
        }
        // Permutation 0 is the identity, so this is the original message.
        numbers[0]
    }
}

impl NodeRecord {
    fn set_permuted_copies(&mut self, permuted_copies: Box<[u32]>) {
        self.permuted_hashes = permuted_copies
            .iter()
            .map(|permuted| component_hash(Component::Node, *permuted))
            .collect();
        self.permuted_copies = permuted_copies;
    }
}

/// The components of a cluster state whose hashes are added up to form its fingerprint.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Component {
    Node = 1,
    Message,
    CommittedLog,
    Leaders,
}

/// Hashes one component of a cluster state. `number` identifies it among the components of its kind.
pub(crate) fn component_hash(kind: Component, number: u32) -> u128 {
    mix((kind as u128) << 64 | u128::from(number))
}

fn step_key(state: u32, action: Action) -> u128 {
    mix(u128::from(state) << 32 | u128::from(action.code()))
}
