//! Executes actions on the program's nodes, checks each step and keeps the trace.

use crate::protocol::{
    Body, Input, MAX_NODES, Message, Node, Output, Program, Request, Response, State,
};
use crate::rules::Checker;
use crate::{ErrorKind, Failure, Rule};
use std::cell::OnceCell;
use std::rc::Rc;

const MAX_STEPS: usize = 20_000;
/// Limits the memory for a run's messages and logs.
const MAX_BYTES: usize = 128 << 20;
/// An estimate of the memory for tracking one message, apart from its text.
const MESSAGE_OVERHEAD: usize = 512;
/// The number of recent steps that keep their raw output.
pub const DETAILED_STEPS: usize = 150;

/// A message together with its origin.
pub struct Sent {
    pub message: Rc<Message>,
    /// The sender's state when it sent the message.
    pub state: Rc<State>,
    /// The ID of the action that sent it, and its position in that step's output.
    origin: (usize, usize),
    /// The number of the step that sent it.
    pub step: usize,
    /// The number of the step that received it first.
    pub first_delivery: OnceCell<usize>,
}

/// What starts a step.
#[derive(Clone)]
pub enum Trigger {
    Start,
    Restart,
    ElectionTimeout,
    HeartbeatTimeout,
    Deliver(Rc<Sent>),
    Request(Request),
}

/// A replayable step. Its ID stays the same when other actions are removed.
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
        let responses = self.output.messages.iter().filter(|response| {
            response.dest == request.src
                && response.body.name().strip_suffix("_res") == Some(request.body.name())
        });
        responses
            .filter_map(|response| response.body.accepted())
            .max()
    }

    pub fn became_leader(&self) -> bool {
        self.after.is_leader() && !(self.before.is_leader() && self.before.term == self.after.term)
    }
}

/// The steps of a run.
#[derive(Default)]
pub struct Trace {
    pub size: usize,
    /// One `init` per node, followed by the numbered steps.
    pub all: Vec<Step>,
    /// The latest state of each node.
    pub states: [Rc<State>; MAX_NODES],
    /// For each node that was stopped for good, the number of steps until then.
    pub stopped: [Option<usize>; MAX_NODES],
}

impl Trace {
    /// The numbered steps.
    pub fn steps(&self) -> &[Step] {
        self.all.get(self.size..).unwrap_or_default()
    }

    pub fn actions(&self) -> Vec<Action> {
        self.steps()
            .iter()
            .map(|step| step.action.clone())
            .collect()
    }

    pub fn running(&self) -> impl Iterator<Item = (Node, &State)> {
        let nodes = Node::all(self.size).filter(|node| self.stopped[node.0].is_none());
        nodes.map(|node| (node, &*self.states[node.0]))
    }

    pub fn has_read_response(&self) -> bool {
        let mut responses = self.all.iter().flat_map(|step| &step.output.responses);
        responses.any(|(_, response)| matches!(response, Response::Read(_)))
    }
}

pub struct Cluster<'a> {
    program: &'a mut dyn Program,
    pub checker: Checker,
    pub trace: Trace,
    disks: [Option<Rc<str>>; MAX_NODES],
    bytes: usize,
}

impl<'a> Cluster<'a> {
    pub fn new(program: &'a mut dyn Program, allowed: &[Rule], size: usize) -> Self {
        Cluster {
            program,
            checker: Checker::new(size, allowed),
            trace: Trace {
                size,
                ..Trace::default()
            },
            disks: Default::default(),
            bytes: 0,
        }
    }

    /// Executes a new action.
    pub fn step(&mut self, node: Node, trigger: Trigger) -> Result<&Step, Failure> {
        let id = self.trace.all.len();
        self.execute(Action { id, node, trigger })
    }

    fn execute(&mut self, action: Action) -> Result<&Step, Failure> {
        self.check_limits()?;
        let (node, size, index) = (action.node, self.trace.size, self.trace.all.len());
        let input = match &action.trigger {
            Trigger::Start | Trigger::Restart => Input::Init {
                size,
                saved: self.disks[node.0].clone(),
            },
            Trigger::ElectionTimeout => Input::ElectionTimeout,
            Trigger::HeartbeatTimeout => Input::HeartbeatTimeout,
            Trigger::Deliver(sent) => Input::Message(sent.message.clone()),
            Trigger::Request(request) => Input::Request(*request),
        };
        let mut output = Output::default();
        let result = self.program.step(node, &input, &mut output);
        let before = self.trace.states[node.0].clone();
        let after = result.as_ref().unwrap_or(&before).clone();
        self.trace.states[node.0] = after.clone();
        if !Rc::ptr_eq(&before, &after) {
            self.bytes += size_of_val(&after.log[..]);
        }
        if output.save.is_some() {
            self.disks[node.0].clone_from(&output.save);
        }
        // A program that iterates over a hash set of peers must still replay identically.
        output.messages.sort_by_key(|message| message.dest);
        let number = (index + 1).saturating_sub(size);
        if let Trigger::Deliver(sent) = &action.trigger {
            sent.first_delivery.get_or_init(|| number);
        }
        let mut sent = Vec::new();
        for (position, message) in output.messages.iter().enumerate() {
            self.bytes += message.line.len() + MESSAGE_OVERHEAD;
            // A leader may send first and step down later in the same step.
            let sent_first = before.is_leader()
                && !after.is_leader()
                && matches!(message.body, Body::AppendEntries(_));
            sent.push(Rc::new(Sent {
                message: message.clone(),
                state: Rc::clone(if sent_first { &before } else { &after }),
                origin: (action.id, position),
                step: number,
                first_delivery: OnceCell::new(),
            }));
        }
        self.bytes += size_of_val(&output.responses[..]);
        if let Some(old) = index.checked_sub(DETAILED_STEPS) {
            let old = &mut self.trace.all[old].output;
            (old.lines, old.stderr, old.save) = Default::default();
        }
        let completed = result.is_ok();
        self.trace.all.push(Step {
            action,
            number,
            input,
            output,
            sent,
            before,
            after,
            completed,
        });
        result?;
        let step = &self.trace.all[index];
        self.checker.check(step, &self.trace.states)?;
        Ok(step)
    }

    fn check_limits(&self) -> Result<(), Failure> {
        let limit = if self.trace.steps().len() >= MAX_STEPS {
            "20,000 steps"
        } else if self.bytes > MAX_BYTES {
            "128 MiB of messages and logs"
        } else {
            return Ok(());
        };
        self.checker.check_endless_retries()?;
        let detail = format!(
            "The nodes flooded the network: this run exceeded {limit}.\nLook for messages that \
             trigger each other forever, such as a new request after every response."
        );
        Err(ErrorKind::Flood.error(detail).into())
    }

    /// Adapts an action from another run to this one. `None` if it is impossible here.
    fn adapt(&self, action: &Action) -> Option<Action> {
        let is_leader = self.trace.states[action.node.0].is_leader();
        let trigger = match &action.trigger {
            Trigger::ElectionTimeout if is_leader => return None,
            Trigger::HeartbeatTimeout if !is_leader => return None,
            Trigger::Deliver(wanted) => Trigger::Deliver(self.find_message(wanted)?.clone()),
            other => other.clone(),
        };
        Some(Action { trigger, ..*action })
    }

    /// The message with the same origin, or else the link's newest message of the same type.
    fn find_message(&self, wanted: &Sent) -> Option<&Rc<Sent>> {
        let Message {
            src, dest, body, ..
        } = &*wanted.message;
        let steps = self
            .trace
            .all
            .iter()
            .filter(|step| step.action.node == *src);
        let mut similar = steps
            .flat_map(|step| &step.sent)
            .filter(|sent| sent.message.dest == *dest && sent.message.body.name() == body.name());
        let exact = similar.clone().rfind(|sent| sent.origin == wanted.origin);
        let found = exact.or_else(|| similar.next_back())?;
        let forbidden = body.is_custom() && found.first_delivery.get().is_some();
        (!forbidden).then_some(found)
    }
}

/// Executes actions from an earlier run, skipping those that have become impossible.
pub fn replay(
    program: &mut dyn Program,
    allowed: &[Rule],
    size: usize,
    actions: &[Action],
) -> (Trace, Result<(), Failure>) {
    let mut cluster = Cluster::new(program, allowed, size);
    let mut run = || {
        for node in Node::all(size) {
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
    (cluster.trace, result)
}
