//! Executes actions on the program's nodes, checks each step and keeps the trace.

use crate::advisory::Advisories;
use crate::protocol::{
    Body, Input, MAX_NODES, Message, Node, Output, Program, Request, Response, Role, State,
};
use crate::rules::Checker;
use crate::{ErrorKind, Failure, Options};
use std::cell::OnceCell;
use std::rc::Rc;

const MAX_STEPS: usize = 20_000;
/// Limits the memory for a run's messages and logs.
const MAX_BYTES: usize = 128 << 20;
/// An estimate of the memory for tracking one message, apart from its text.
const MESSAGE_OVERHEAD: usize = 512;
/// The number of recent steps that keep their raw output.
pub const DETAILED_STEPS: usize = 150;

/// The parameters that every `init` of a run announces.
#[derive(Clone, Copy, Default)]
pub struct Setup {
    pub node_count: usize,
    pub snapshots: bool,
}

/// A finished run.
pub struct Run {
    pub trace: Trace,
    pub result: Result<(), Failure>,
    /// Warnings, and safe deviations from Figure 2.
    pub advisories: Advisories,
    /// For a scenario, the reason why it did not reach its situation.
    pub unreached: Option<String>,
}

/// A message together with its origin.
pub struct Sent {
    pub message: Rc<Message>,
    /// The sender's state when it sent the message.
    pub sender_state: Rc<State>,
    origin: Origin,
    /// The number of the step that sent it.
    pub step_number: usize,
    /// The number of the step that received it first.
    pub first_delivery: OnceCell<usize>,
}

/// Identifies a message across replays of a run.
#[derive(PartialEq)]
struct Origin {
    /// The action that sent the message.
    action_id: usize,
    /// The message's index among those that the action sent.
    output_index: usize,
}

impl Sent {
    /// Whether the network may deliver this message now. The checker duplicates standard Raft
    /// messages, but delivers a type that the program has defined itself at most once.
    pub fn is_deliverable(&self) -> bool {
        !self.message.body.is_custom() || self.first_delivery.get().is_none()
    }
}

/// What starts a step.
#[derive(Clone)]
pub enum Trigger {
    Start,
    Restart,
    ElectionTimeout,
    HeartbeatTimeout,
    Compact,
    Deliver(Rc<Sent>),
    Request(Request),
}

/// A step that can be replayed. Its ID stays the same when shrinking removes other actions.
#[derive(Clone)]
pub struct Action {
    id: usize,
    pub node: Node,
    pub trigger: Trigger,
}

/// An executed action.
pub struct Step {
    pub action: Action,
    /// Counts from 1. The initial `init` steps have number 0.
    pub number: usize,
    pub input: Input,
    pub output: Output,
    pub sent: Vec<Rc<Sent>>,
    pub before: Rc<State>,
    pub after: Rc<State>,
    /// Whether the node reported its state. If not, `after` equals `before`.
    pub completed: bool,
}

impl Step {
    /// The node, and its states before and after the step.
    pub fn parts(&self) -> (Node, &State, &State) {
        (self.action.node, &self.before, &self.after)
    }

    pub fn received(&self) -> Option<&Sent> {
        match &self.action.trigger {
            Trigger::Deliver(sent) => Some(sent),
            _ => None,
        }
    }

    pub fn received_body(&self) -> Option<&Body> {
        Some(&self.received()?.message.body)
    }

    /// Whether the node accepted the request that it received. `None` if it did not respond.
    pub fn accepted(&self) -> Option<bool> {
        let request = &self.received()?.message;
        // The response to a message of type `X` has the type `X_res`.
        let responses = self.output.messages.iter().filter(|response| {
            response.dest == request.src
                && response.body.name().strip_suffix("_res") == Some(request.body.name())
        });
        // If there are several responses, a positive one wins, since `true` is greater than
        // `false`.
        responses
            .filter_map(|response| response.body.accepted())
            .max()
    }

    /// The `match_index` of the node's successful response to the sender of the request.
    pub fn match_index(&self) -> Option<i64> {
        let leader = self.received()?.message.src;
        let responses = self
            .output
            .messages
            .iter()
            .filter(|message| message.dest == leader);
        responses
            .filter_map(|response| match response.body {
                Body::AppendEntriesRes {
                    success: true,
                    match_index,
                    ..
                } => match_index,
                _ => None,
            })
            .max()
    }

    /// If the node stepped down in this step, returns its last state as leader. It may have sent
    /// AppendEntries before stepping down, and those are checked against this state.
    fn state_before_stepping_down(&self) -> Option<Rc<State>> {
        if !self.before.is_leader() || self.after.is_leader() {
            return None;
        }
        if self.before.term != self.after.term {
            return Some(self.before.clone());
        }
        // The term is unchanged, so the leader stepped down by itself, as on losing its quorum. It
        // may have appended entries earlier in the step, so use the new log.
        Some(Rc::new(State {
            role: Role::Leader,
            ..State::clone(&self.after)
        }))
    }

    /// Whether the node may have acted as leader in this step: it leads afterwards, or it stepped
    /// down without leaving its term.
    pub fn acted_as_leader(&self) -> bool {
        self.after.is_leader() || self.before.is_leader() && self.before.term == self.after.term
    }

    /// Whether the node received a snapshot and advanced its own.
    pub fn installed_snapshot(&self) -> bool {
        matches!(self.received_body(), Some(Body::InstallSnapshot { .. }))
            && self.after.snapshot_len > self.before.snapshot_len
    }

    pub fn became_leader(&self) -> bool {
        self.after.is_leader() && !(self.before.is_leader() && self.before.term == self.after.term)
    }
}

/// The steps of a run.
#[derive(Default)]
pub struct Trace {
    pub setup: Setup,
    /// One `init` per node, followed by the numbered steps.
    pub all_steps: Vec<Step>,
    /// The latest state of each node.
    pub states: [Rc<State>; MAX_NODES],
    /// For each node that was stopped permanently, the number of the run's last step before that.
    pub stopped_after_step: [Option<usize>; MAX_NODES],
}

impl Trace {
    /// The steps after every node's first `init`. Reports number them from 1.
    pub fn numbered_steps(&self) -> &[Step] {
        self.all_steps
            .get(self.setup.node_count..)
            .unwrap_or_default()
    }

    pub fn actions(&self) -> Vec<Action> {
        self.numbered_steps()
            .iter()
            .map(|step| step.action.clone())
            .collect()
    }

    pub fn nodes(&self) -> impl Iterator<Item = Node> + use<> {
        Node::all(self.setup.node_count)
    }

    /// The nodes that have not been stopped, with their states.
    pub fn running(&self) -> impl Iterator<Item = (Node, &State)> {
        let nodes = self
            .nodes()
            .filter(|node| self.stopped_after_step[node.0].is_none());
        nodes.map(|node| (node, &*self.states[node.0]))
    }
}

/// The program's nodes and their disks during one run.
pub struct Cluster<'a> {
    program: &'a mut dyn Program,
    pub checker: Checker,
    pub trace: Trace,
    /// Each node's last `save` line, which it gets back on a restart.
    disks: [Option<Rc<str>>; MAX_NODES],
    /// An estimate of the trace's memory.
    trace_bytes: usize,
    /// The number of client requests so far.
    request_count: i64,
}

impl<'a> Cluster<'a> {
    pub fn new(program: &'a mut dyn Program, options: &Options, setup: Setup) -> Self {
        Cluster {
            program,
            checker: Checker::new(setup.node_count, options),
            trace: Trace {
                setup,
                ..Trace::default()
            },
            disks: Default::default(),
            trace_bytes: 0,
            request_count: 0,
        }
    }

    pub fn finish(self, result: Result<(), Failure>) -> Run {
        Run {
            trace: self.trace,
            result,
            advisories: self.checker.into_advisories(),
            unreached: None,
        }
    }

    pub fn state(&self, node: Node) -> &State {
        &self.trace.states[node.0]
    }

    pub fn has_saved(&self, node: Node) -> bool {
        self.disks[node.0].is_some()
    }

    /// A `msg_id` that no request has used yet.
    pub fn next_request_id(&self) -> i64 {
        self.request_count + 1
    }

    /// Whether the node has committed entries that are not in its snapshot.
    pub fn can_compact(&self, node: Node) -> bool {
        self.state(node).commit > self.state(node).snapshot_len
    }

    /// Executes a new action.
    pub fn step(&mut self, node: Node, trigger: Trigger) -> Result<&Step, Failure> {
        let id = self.trace.all_steps.len();
        self.execute(Action { id, node, trigger })
    }

    /// Runs one step of the program, adds it to the trace and checks it against the rules.
    fn execute(&mut self, action: Action) -> Result<&Step, Failure> {
        self.check_limits()?;
        let node = action.node;
        let input = self.input(&action);
        let mut output = Output::default();
        let reported = self.program.step(node, &input, &mut output);
        // A program that iterates over a hash set of peers must still replay identically.
        output.messages.sort_by_key(|message| message.dest);

        let before = self.trace.states[node.0].clone();
        let mut step = Step {
            action,
            // The trace starts with one `init` step per node. Those all get the number 0.
            number: (self.trace.all_steps.len() + 1).saturating_sub(self.trace.setup.node_count),
            input,
            output,
            sent: Vec::new(),
            after: before.clone(),
            before,
            completed: reported.is_ok(),
        };
        // Restore the compacted entries in the reported log, so that the rules see the whole log.
        // The step is recorded even if the program has failed, because the report shows it.
        let result = reported
            .map_err(Failure::from)
            .and_then(|state| self.checker.expand_snapshot(&step, state))
            .map(|state| step.after = state);
        self.record(step);

        let step = self
            .trace
            .all_steps
            .last()
            .expect("the step was just recorded");
        result
            .and_then(|()| self.checker.check(step, &self.trace.states))
            .map_err(|failure| self.checker.blame_sender(step, failure))?;
        Ok(step)
    }

    /// The input that the program gets for an action.
    fn input(&self, action: &Action) -> Input {
        let state = self.state(action.node);
        match &action.trigger {
            Trigger::Start | Trigger::Restart => Input::Init {
                node_count: self.trace.setup.node_count,
                saved: self.disks[action.node.0].clone(),
                snapshots: self.trace.setup.snapshots,
            },
            Trigger::ElectionTimeout => Input::ElectionTimeout,
            Trigger::HeartbeatTimeout => Input::HeartbeatTimeout,
            Trigger::Compact => Input::Compact {
                index: state.program_index(state.commit),
            },
            Trigger::Deliver(sent) => Input::Message(sent.message.clone()),
            Trigger::Request(request) => Input::Request(*request),
        }
    }

    /// Applies a step's effects to the disk and the trace, and fills in `step.sent`.
    fn record(&mut self, mut step: Step) {
        let node = step.action.node;
        self.trace.states[node.0] = step.after.clone();
        if step.output.save.is_some() {
            self.disks[node.0].clone_from(&step.output.save);
        }
        match &step.action.trigger {
            Trigger::Deliver(sent) => {
                sent.first_delivery.get_or_init(|| step.number);
            }
            Trigger::Request(_) => self.request_count += 1,
            _ => {}
        }
        // Attach the sender's state to each message, so that the rules can check the message's
        // fields. If a leader sent requests and then stepped down, they get its last state as
        // leader.
        let last_leader_state = step.state_before_stepping_down();
        for (output_index, message) in step.output.messages.iter().enumerate() {
            self.trace_bytes += message.line.len() + MESSAGE_OVERHEAD;
            let as_leader = last_leader_state
                .as_ref()
                .filter(|_| message.body.is_leader_request());
            step.sent.push(Rc::new(Sent {
                message: message.clone(),
                sender_state: as_leader.unwrap_or(&step.after).clone(),
                origin: Origin {
                    action_id: step.action.id,
                    output_index,
                },
                step_number: step.number,
                first_delivery: OnceCell::new(),
            }));
        }
        // Count the step's memory toward the run's limit. An unchanged state takes no new memory.
        if !Rc::ptr_eq(&step.before, &step.after) {
            self.trace_bytes += size_of_val(&step.after.log[..]);
        }
        for (_, response) in &step.output.responses {
            self.trace_bytes += size_of_val(response);
            if let Response::ReadList(values) = response {
                self.trace_bytes += size_of_val(&values[..]);
            }
        }
        // Only the most recent steps keep their raw output.
        if let Some(expired) = self.trace.all_steps.len().checked_sub(DETAILED_STEPS) {
            let output = &mut self.trace.all_steps[expired].output;
            output.lines = Vec::new();
            output.stderr = String::new();
            output.save = None;
        }
        self.trace.all_steps.push(step);
    }

    /// Fails a run that has grown too long or too large.
    fn check_limits(&self) -> Result<(), Failure> {
        let limit = if self.trace.numbered_steps().len() >= MAX_STEPS {
            "20,000 steps"
        } else if self.trace_bytes > MAX_BYTES {
            "128 MiB of messages and logs"
        } else {
            return Ok(());
        };
        // Prefer to report the broken rule behind the flood, if there is one.
        self.checker.check_endless_retries(&self.trace)?;
        let detail = format!(
            "The nodes flooded the network: this run exceeded {limit}.\nLook for messages that \
             trigger each other forever, such as a new request after every response."
        );
        Err(ErrorKind::Flood.error(detail).into())
    }

    /// Adapts an action from another run to this one. `None` if it is impossible here.
    fn adapt(&self, action: &Action) -> Option<Action> {
        let is_leader = self.state(action.node).is_leader();
        let trigger = match &action.trigger {
            Trigger::ElectionTimeout if is_leader => return None,
            Trigger::HeartbeatTimeout if !is_leader => return None,
            Trigger::Compact if !self.can_compact(action.node) => return None,
            Trigger::Request(request) if !self.checker.may_send(*request) => return None,
            Trigger::Deliver(wanted) => Trigger::Deliver(self.find_message(wanted)?.clone()),
            other => other.clone(),
        };
        Some(Action { trigger, ..*action })
    }

    /// Finds this run's counterpart of a message from an earlier run. That is the message that the
    /// same action sent, or else the newest one with the same type, sender and recipient.
    fn find_message(&self, wanted: &Sent) -> Option<&Rc<Sent>> {
        let Message {
            src, dest, body, ..
        } = &*wanted.message;
        let steps = self
            .trace
            .all_steps
            .iter()
            .filter(|step| step.action.node == *src);
        let mut similar = steps
            .flat_map(|step| &step.sent)
            .filter(|sent| sent.message.dest == *dest && sent.message.body.name() == body.name());
        let exact = similar.clone().rfind(|sent| sent.origin == wanted.origin);
        let found = exact.or_else(|| similar.next_back())?;
        found.is_deliverable().then_some(found)
    }
}

/// Executes actions from an earlier run, skipping those that have become impossible.
pub fn replay(
    program: &mut dyn Program,
    options: &Options,
    setup: Setup,
    actions: &[Action],
) -> Run {
    let mut cluster = Cluster::new(program, options, setup);
    let mut run = || {
        for node in Node::all(setup.node_count) {
            cluster.step(node, Trigger::Start)?;
        }
        for action in actions {
            if let Some(action) = cluster.adapt(action) {
                cluster.execute(action)?;
            }
        }
        Ok(())
    };
    let result = run();
    cluster.finish(result)
}
