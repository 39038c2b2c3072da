//! One step of one node: an input, and everything that follows until the core is drained.

use super::fingerprint::NOBODY;
use super::host::{Finding, Host, HostFault, Setting};
use super::{durability, node_checks, snapshots};
use raftwerk_core::trace::{Event, Timer};
use raftwerk_core::{
    Condition, Fence, Members, Message, NodeId, Output, Payload, ReadPath, Span, Ticket,
};
use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind};

/// An input to a node.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Input<'a> {
    /// A message arrives.
    Deliver(&'a Message),
    /// This many of the oldest pending writes reach the disk, and are reported together.
    Persist(usize),
    /// The election timer fires.
    Timeout,
    /// The heartbeat timer fires.
    Heartbeat,
    /// A leader's check-quorum timer expires without responses from a majority.
    Silence,
    /// A leadership transfer times out.
    Wait,
    /// The host reports that the leader has stopped.
    Hint,
    /// The clock advances to the next early pre-vote, if there is one.
    EarlyPreVote,
    /// The clock advances by one step.
    Tick,
    /// A membership change request.
    Change(Ticket, &'a Members),
    /// A request to transfer leadership.
    Transfer(Ticket, NodeId),
    /// A client proposes.
    Propose(Ticket),
    /// A client reads.
    Read(Ticket, ReadPath),
    /// Crash and restart; this many pending writes survive.
    Reboot(usize),
    /// Crash and restart with a corrupt log: no pending write survives, and only this many entries
    /// are readable.
    Rot(usize),
    /// The disk fails permanently; this many pending writes survive.
    Fail(usize),
    /// The host reports that a connection broke or was restored.
    Link(NodeId, bool),
}

/// The result of a step.
#[derive(Clone, Debug)]
pub(crate) struct StepResult {
    pub host: Host,
    pub sends: Vec<Message>,
    /// Request outcomes and notifications.
    pub outputs: Vec<Output>,
    /// The trace events, if requested.
    pub events: Vec<Event>,
    /// Whether the node rejected the input.
    pub refused: bool,
    /// The violation, if there is one.
    pub finding: Option<Finding>,
}

impl Host {
    /// Applies an input to a copy of this node. A panic of the core is a violation like any other.
    pub fn run(&self, input: Input<'_>, setting: &Setting, listen: bool) -> StepResult {
        let mut ran = StepResult {
            host: self.clone(),
            sends: Vec::new(),
            outputs: Vec::new(),
            events: Vec::new(),
            refused: false,
            finding: None,
        };
        ran.host.raft.listen(listen);
        let step = AssertUnwindSafe(|| {
            ran.feed(input, setting, listen)?;
            ran.drain(setting)?;
            node_checks::check(self, &ran.host)
        });
        ran.finding = match catch_unwind(step) {
            Ok(done) => done.err(),
            Err(panic) => Some(Finding::new("NoPanic", panic_text(panic))),
        };
        ran.collect_events();
        ran
    }
}

impl StepResult {
    /// Feeds the input.
    fn feed(&mut self, input: Input<'_>, setting: &Setting, listen: bool) -> Result<(), Finding> {
        let host = &mut self.host;
        let now = host.now;
        match input {
            Input::Deliver(message) if snapshots::is_snapshot(message) => host.stage(message),
            Input::Deliver(message) => {
                node_checks::note_vote_request(host, &message.body);
                host.raft.receive(now, message.clone());
            }
            Input::Persist(count) => self.persist(count, setting),
            Input::Timeout => host.raft.fire(now, Timer::Election),
            Input::Heartbeat => host.raft.fire(now, Timer::Heartbeat),
            Input::Silence => self.wait(setting.config.timing.election_max),
            Input::Wait => self.wait(setting.config.timing.transfer_limit),
            Input::Hint => {
                let leader = host.raft.view().leader().unwrap_or(NOBODY);
                host.raft.peer_stopped(now, leader);
            }
            Input::EarlyPreVote => {
                let (due, election) = (host.raft.deadline(), host.raft.view().election());
                if election.is_some_and(|election| due < election.due) {
                    host.now = due;
                    host.raft.expire(due);
                }
            }
            Input::Tick => self.tick(setting),
            Input::Change(ticket, target) => {
                let taken = host.raft.reconfigure(now, ticket, target.clone()).is_ok();
                self.note_request(ticket, taken);
            }
            Input::Transfer(ticket, to) => {
                let taken = host.raft.transfer(now, ticket, Some(to)).is_ok();
                self.note_request(ticket, taken);
            }
            Input::Propose(ticket) => self.propose(ticket)?,
            Input::Read(ticket, path) => {
                let taken = host.raft.read(now, ticket, path).is_ok();
                self.note_request(ticket, taken);
            }
            Input::Reboot(kept) => {
                host.reboot(kept, setting)?;
                host.raft.listen(listen);
            }
            Input::Rot(kept) => {
                host.rot(kept);
                host.reboot(0, setting)?;
                host.raft.listen(listen);
            }
            Input::Fail(kept) => self.fail(kept),
            Input::Link(peer, up) => host.raft.link(now, peer, up),
        }
        Ok(())
    }

    fn persist(&mut self, count: usize, setting: &Setting) {
        let host = &mut self.host;
        let seq = host.writes[count - 1].0.seq;
        host.perform(count);
        if setting.broken != Some(HostFault::ReportsEarly) {
            host.raft.persisted(host.now, seq);
        }
    }

    fn fail(&mut self, kept: usize) {
        let host = &mut self.host;
        let seq = host.writes[kept.min(host.writes.len() - 1)].0.seq;
        host.perform(kept);
        host.writes.clear();
        host.failed = true;
        host.raft.persist_failed(host.now, seq);
    }

    /// Lets slightly more than this time pass.
    fn wait(&mut self, span: Span) {
        let host = &mut self.host;
        host.now = host.now + span + Span::millis(1);
        host.raft.expire(host.now);
    }

    fn tick(&mut self, setting: &Setting) {
        let host = &mut self.host;
        host.ticks += 1;
        host.now = host.now + setting.clocks.map_or(Span(0), |clocks| clocks.step);
        host.raft.link(host.now, NOBODY, true);
    }

    /// A client proposes; during a transfer the proposal must be rejected (thesis 3.10).
    fn propose(&mut self, ticket: Ticket) -> Result<(), Finding> {
        let host = &mut self.host;
        let command = Payload::from([ticket.0 as u8].as_slice());
        let transferring = host.raft.view().transfer().is_some();
        let taken = host.raft.propose(host.now, ticket, command).is_ok();
        if taken && transferring {
            let detail = format!("request {ticket} was accepted during a leadership transfer");
            return Err(Finding::new("NothingNewWhileHandingOver", detail));
        }
        self.note_request(ticket, taken);
        Ok(())
    }

    fn note_request(&mut self, ticket: Ticket, taken: bool) {
        self.refused = !taken;
        self.host.open.extend(taken.then_some(ticket));
    }

    /// Drains all outputs. Always ends with the same no-op input, because the core's last input
    /// affects only trace wording and must not distinguish states.
    fn drain(&mut self, setting: &Setting) -> Result<(), Finding> {
        let mut named = false;
        loop {
            let mut quiet = true;
            while let Some(output) = self.host.raft.poll() {
                quiet = false;
                self.take(output, setting)?;
            }
            self.collect_events();
            if self.host.serve(setting) {
                named = false;
            } else if !quiet || !named {
                self.host.raft.link(self.host.now, NOBODY, true);
                named = true;
            } else {
                break;
            }
        }
        let broken = self.host.raft.check();
        broken.map_err(|broken| Finding::new("Node", broken.to_string()))?;
        if setting.promises {
            durability::disk_holds_what_counts(&self.host)
        } else {
            Ok(())
        }
    }

    fn collect_events(&mut self) {
        while let Some(event) = self.host.raft.poll_event() {
            self.events.push(event);
        }
    }

    fn take(&mut self, output: Output, setting: &Setting) -> Result<(), Finding> {
        let host = &mut self.host;
        if host.failed && matches!(output, Output::Write(_) | Output::Send(_)) {
            let detail = format!("the disk failed, and yet: {output:?}");
            return Err(Finding::new("SilentAfterFailure", detail));
        }
        match output {
            Output::Write(write) => host.writes.push_back((write, host.now)),
            Output::Send(message) => {
                if setting.promises {
                    durability::may_leave(host, &message)?;
                }
                self.sends.push(message);
            }
            Output::Apply { from, to } => {
                if from != host.applied.next() {
                    let detail = format!("{from} follows {}", host.applied);
                    return Err(Finding::new("AppliedInOrder", detail));
                }
                host.applied = to;
            }
            Output::TakeSnapshot { .. } => host.snapshot_state.asked = true,
            Output::Stream { to, meta, lane } => {
                let message = host.stream(to, &meta, lane)?;
                self.sends.push(message);
            }
            Output::Install { meta } => host.load(&meta)?,
            Output::Discard { meta } => host
                .snapshot_state
                .staged
                .retain(|(other, _)| *other != *meta),
            Output::Trusted => host.disk.condition = Condition::Clean,
            Output::Fenced(Fence::Storage) if host.failed => {}
            Output::Fenced(why) => {
                let detail = format!("{} fenced itself: {why:?}", host.raft.view().id());
                return Err(Finding::new("NobodyFenced", detail));
            }
            output => {
                if let Output::Settled { ticket, .. }
                | Output::ReadAt { ticket, .. }
                | Output::ReadFailed { ticket, .. } = &output
                {
                    host.open.retain(|open| open != ticket);
                }
                self.outputs.push(output);
            }
        }
        Ok(())
    }
}

fn panic_text(panic: Box<dyn Any + Send>) -> String {
    match panic.downcast::<String>() {
        Ok(text) => *text,
        Err(panic) => (*panic.downcast_ref::<&str>().unwrap_or(&"a panic")).to_string(),
    }
}

#[cfg(test)]
mod tests;
