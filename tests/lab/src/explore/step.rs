//! One step of one node: feeds it an input, and handles all resulting outputs.

use super::fingerprint::{NO_NODE, feed_no_op};
use super::host::{Environment, Finding, Host, HostFault};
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
    CheckQuorumTimeout,
    /// A leadership transfer times out.
    TransferTimeout,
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
    Corrupt(usize),
    /// The disk fails permanently; this many pending writes survive.
    FailDisk(usize),
    /// The host reports that a connection broke or was restored.
    Link { peer: NodeId, is_up: bool },
    /// Changes nothing, but makes the host handle any outputs that the core already has.
    NoOp,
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
    /// Whether the input was a request, such as a proposal, and the node rejected it.
    pub is_rejected: bool,
    /// The violation, if there is one.
    pub finding: Option<Finding>,
}

impl Host {
    /// Applies an input to a copy of this node. A panic in the core is reported as a violation.
    pub fn run(&self, input: Input<'_>, env: &Environment, collect_trace: bool) -> StepResult {
        let mut result = StepResult {
            host: self.clone(),
            sends: Vec::new(),
            outputs: Vec::new(),
            events: Vec::new(),
            is_rejected: false,
            finding: None,
        };
        result.host.raft.listen(collect_trace);
        let step = AssertUnwindSafe(|| {
            result.feed(input, env, collect_trace)?;
            result.drain(env)?;
            node_checks::check(self, &result.host)
        });
        result.finding = match catch_unwind(step) {
            Ok(result) => result.err(),
            Err(panic) => Some(Finding::new("NoPanic", panic_text(panic))),
        };
        result.collect_events();
        result
    }
}

impl StepResult {
    /// Passes the input to the core, or performs it on the host.
    fn feed(
        &mut self,
        input: Input<'_>,
        env: &Environment,
        collect_trace: bool,
    ) -> Result<(), Finding> {
        let host = &mut self.host;
        let now = host.now;
        match input {
            Input::Deliver(message) if snapshots::is_snapshot(message) => {
                host.stage_snapshot(message)
            }
            Input::Deliver(message) => {
                node_checks::record_blocked_candidate(host, &message.body);
                host.raft.receive(now, message.clone());
            }
            Input::Persist(count) => self.persist(count, env),
            Input::Timeout => host.raft.fire(now, Timer::Election),
            Input::Heartbeat => host.raft.fire(now, Timer::Heartbeat),
            Input::CheckQuorumTimeout => self.advance_clock_past(env.config.timing.election_max),
            Input::TransferTimeout => self.advance_clock_past(env.config.timing.transfer_limit),
            Input::Hint => {
                // A node that knows no leader gets a hint about a nonexistent node.
                let leader = host.raft.view().leader().unwrap_or(NO_NODE);
                host.raft.peer_stopped(now, leader);
            }
            Input::EarlyPreVote => {
                let next_deadline = host.raft.deadline();
                let election_timer = host.raft.view().election();
                // A deadline before the election timeout can only be that of an early pre-vote.
                if election_timer.is_some_and(|timer| next_deadline < timer.due) {
                    host.now = next_deadline;
                    host.raft.expire(next_deadline);
                }
            }
            Input::Tick => self.tick(env),
            Input::Change(ticket, target) => {
                let accepted = host.raft.reconfigure(now, ticket, target.clone()).is_ok();
                self.track_request(ticket, accepted);
            }
            Input::Transfer(ticket, to) => {
                let accepted = host.raft.transfer(now, ticket, Some(to)).is_ok();
                self.track_request(ticket, accepted);
            }
            Input::Propose(ticket) => self.propose(ticket)?,
            Input::Read(ticket, path) => {
                let accepted = host.raft.read(now, ticket, path).is_ok();
                self.track_request(ticket, accepted);
            }
            Input::Reboot(surviving_writes) => {
                host.reboot(surviving_writes, env)?;
                // The restarted core is a new instance, whose tracing must be set again.
                host.raft.listen(collect_trace);
            }
            Input::Corrupt(readable_entries) => {
                host.corrupt_log(readable_entries);
                let surviving_writes = 0;
                host.reboot(surviving_writes, env)?;
                host.raft.listen(collect_trace);
            }
            Input::FailDisk(surviving_writes) => self.fail_disk(surviving_writes),
            Input::Link { peer, is_up } => host.raft.link(now, peer, is_up),
            Input::NoOp => feed_no_op(&mut host.raft, now),
        }
        Ok(())
    }

    /// Completes the oldest `count` writes, and reports them to the core.
    fn persist(&mut self, count: usize, env: &Environment) {
        let host = &mut self.host;
        let (last_write, _) = &host.pending_writes[count - 1];
        let seq = last_write.seq;
        host.complete_writes(count);
        // A host with this fault has already reported the writes, when they were submitted.
        if env.fault != Some(HostFault::ReportsEarly) {
            host.raft.persisted(host.now, seq);
        }
    }

    /// Completes the oldest `surviving_writes` pending writes, and then fails the disk permanently.
    fn fail_disk(&mut self, surviving_writes: usize) {
        let host = &mut self.host;
        // The error names the first write that is lost, or the last write if all of them survive.
        let (failed_write, _) =
            &host.pending_writes[surviving_writes.min(host.pending_writes.len() - 1)];
        let seq = failed_write.seq;
        host.complete_writes(surviving_writes);
        host.pending_writes.clear();
        host.has_disk_failed = true;
        host.raft.persist_failed(host.now, seq);
    }

    /// Advances the clock by slightly more than `span`, and fires the timers that are then due.
    fn advance_clock_past(&mut self, span: Span) {
        let host = &mut self.host;
        host.now = host.now + span + Span::millis(1);
        host.raft.expire(host.now);
    }

    /// Advances the clock by one step, and tells the core the new time.
    fn tick(&mut self, env: &Environment) {
        let host = &mut self.host;
        host.ticks += 1;
        host.now = host.now + env.clocks.map_or(Span(0), |clocks| clocks.step);
        feed_no_op(&mut host.raft, host.now);
    }

    /// A client proposes; during a transfer the proposal must be rejected (thesis 3.10).
    fn propose(&mut self, ticket: Ticket) -> Result<(), Finding> {
        let host = &mut self.host;
        // The command is the request's ID (ticket), so that the checks can match entries to requests.
        let command = Payload::from([ticket.0 as u8].as_slice());
        let transferring = host.raft.view().transfer().is_some();
        let accepted = host.raft.propose(host.now, ticket, command).is_ok();
        if accepted && transferring {
            let detail = format!("request {ticket} was accepted during a leadership transfer");
            return Err(Finding::new("NothingNewWhileHandingOver", detail));
        }
        self.track_request(ticket, accepted);
        Ok(())
    }

    /// Records whether the core has accepted a request. An accepted request stays pending until the
    /// core reports its outcome.
    fn track_request(&mut self, ticket: Ticket, accepted: bool) {
        self.is_rejected = !accepted;
        if accepted {
            self.host.pending_requests.push(ticket);
        }
    }

    /// Handles the core's outputs and performs the host's own tasks, such as applying entries, until
    /// neither is left. Then checks the node's invariants.
    ///
    /// The core's hash includes its last input, which it keeps to explain trace events. So every step
    /// ends with the same no-op input. Otherwise two equal states that were reached by different inputs
    /// would count as different.
    fn drain(&mut self, env: &Environment) -> Result<(), Finding> {
        let mut last_input_was_noop = false;
        loop {
            let mut had_output = false;
            while let Some(output) = self.host.raft.poll() {
                had_output = true;
                self.handle_output(output, env)?;
            }
            self.collect_events();
            if self.host.run_host_task(env) {
                // The task has reported its result to the core, which may cause more outputs.
                last_input_was_noop = false;
            } else if had_output || !last_input_was_noop {
                feed_no_op(&mut self.host.raft, self.host.now);
                last_input_was_noop = true;
            } else {
                // The no-op input came last, and has caused no further work.
                break;
            }
        }
        let invariants = self.host.raft.check();
        invariants.map_err(|err| Finding::new("Node", err.to_string()))?;
        if env.check_durability {
            durability::check_durable_state(&self.host)
        } else {
            Ok(())
        }
    }

    fn collect_events(&mut self) {
        while let Some(event) = self.host.raft.poll_event() {
            self.events.push(event);
        }
    }

    /// Performs one of the core's outputs as a host would, and checks that it is allowed.
    fn handle_output(&mut self, output: Output, env: &Environment) -> Result<(), Finding> {
        let host = &mut self.host;
        if host.has_disk_failed && matches!(output, Output::Write(_) | Output::Send(_)) {
            let detail = format!("the disk failed, and yet: {output:?}");
            return Err(Finding::new("SilentAfterFailure", detail));
        }
        match output {
            Output::Write(write) => host.pending_writes.push_back((write, host.now)),
            Output::Send(message) => {
                if env.check_durability {
                    durability::check_send(host, &message)?;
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
            Output::TakeSnapshot { .. } => host.snapshot_state.requested = true,
            Output::Stream { to, meta, lane } => {
                let message = host.send_snapshot(to, &meta, lane)?;
                self.sends.push(message);
            }
            Output::Install { meta } => host.load_snapshot(&meta)?,
            Output::Discard { meta } => {
                let staged = &mut host.snapshot_state.staged;
                staged.retain(|(staged_meta, _)| *staged_meta != *meta);
            }
            // The node has recovered from log corruption, so remove the record of it from the disk.
            Output::Trusted => host.disk.condition = Condition::Clean,
            // A node fences itself by stopping permanently. Only a failed disk justifies that.
            Output::Fenced(Fence::Storage) if host.has_disk_failed => {}
            Output::Fenced(reason) => {
                let detail = format!("{} fenced itself: {reason:?}", host.raft.view().id());
                return Err(Finding::new("NobodyFenced", detail));
            }
            output => {
                // These outputs end a request, whose ID is `ticket`.
                if let Output::Settled { ticket, .. }
                | Output::ReadAt { ticket, .. }
                | Output::ReadFailed { ticket, .. } = &output
                {
                    host.pending_requests.retain(|pending| pending != ticket);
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
