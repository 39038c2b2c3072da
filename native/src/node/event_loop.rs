//! The event loop: the one task that owns the core and the store of a group.
//!
//! Each turn takes the queued input, feeds it to the core, and drains the core once: writes go to
//! the log thread, messages to the connections, and results to the callers. Then it sleeps until
//! there is new input, or until the core's next deadline. Nothing here blocks.
//!
//! It shares the threads of the connections: handing a request to another thread and back costs more
//! than Raft's work on it.

mod admin;
mod applying;
mod changes;
mod gathering;
mod range;
mod reads;
mod schedule;
mod snapshots;

use crate::clock;
use crate::error::NodeError;
use crate::inbox::answer::{
    AdminEnd, AdminOutcome, AdminReply, AppliedWrite, ReadOutcome, ReadReply, WriteOutcome,
    WriteReply,
};
use crate::inbox::{Batch, Inbox, Query, Request, Urgent};
use crate::leadership::Leadership;
use crate::leases::Deadlines;
use crate::limits::KEPT_ANSWERS;
use crate::metrics::Metrics;
use crate::node::publisher::Publisher;
use crate::node::report;
use crate::peers::Peers;
use crate::watches::Watches;
use raftwerk_core::trace::{Role, Timer};
use raftwerk_core::{Fence, Index, NodeId, Outcome, Output, Payload, Raft, Ticket, Time};
use raftwerk_disk::flusher::{DiskReport, LogQueue};
use raftwerk_disk::identity::applied;
use raftwerk_disk::snapshots::Snapshots;
use raftwerk_kv::{Answer, Command, Store};
use raftwerk_wire::client::Status;
use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::yield_now;
use tokio::time::{Instant, sleep};
use tracing::{error, info};

/// The longest sleep of the loop. The machine may be suspended meanwhile, and a sleep does not
/// count that time.
const LONGEST_SLEEP_MICROS: u64 = 1_000_000;

/// The parts that the loop works with.
pub struct Parts {
    /// The group: 0 for `main`, or that of a range.
    pub group: u32,
    /// The core, just booted.
    pub raft: Raft,
    /// The state that its snapshot holds, or an empty one.
    pub store: Store,
    /// All input.
    pub inbox: Arc<Inbox>,
    /// The log thread.
    pub flusher: Box<dyn LogQueue>,
    /// The snapshot thread.
    pub snapshots: Snapshots,
    /// The connections to the peers.
    pub peers: Arc<Peers>,
    /// The observe stream.
    pub publisher: Publisher,
    /// Records on disk how far the state machine has got.
    pub applied: applied::Keeper,
    /// The metrics.
    pub metrics: Arc<Metrics>,
    /// Publishes the leader.
    pub leader: watch::Sender<Leadership>,
    /// The constant part of every status.
    pub status: Status,
}

/// A caller that waits for a ticket.
enum Waiter {
    Write(WriteReply),
    Read(Query, ReadReply),
    Admin(AdminReply),
}

/// The loop's state.
pub struct EventLoop {
    parts: Parts,
    store: Store,
    snapshot_work: snapshots::SnapshotWork,
    waiting: BTreeMap<u64, Waiter>,
    gathering: gathering::Gathering,
    next_ticket: u64,
    /// Answers of this drain, for tickets that end in it; `None` if the map refused the entry.
    answers: BTreeMap<Index, Option<Answer>>,
    /// When the leader of a range renews its report.
    report_due: Time,
    /// Reads whose lease had expired when the value was ready.
    again: Vec<(Query, ReadReply)>,
    /// The disk is full.
    low: bool,
    /// The last term whose leader this node has seen.
    led_term: u64,
    /// The last entry that each peer was sent.
    sent: applying::LastSent,
    /// Whether the leader was still contacting removed nodes when the connections were last
    /// updated.
    removal_notices: Option<bool>,
    /// When a removed node closes its connections. Until then, the others can learn that it knows
    /// of its removal.
    leave_at: Option<Time>,
    /// Members that lost entries that they had acknowledged to this leader.
    broken: Vec<NodeId>,
    /// When leases end, if this node leads.
    deadlines: Deadlines,
    /// Renewals of leases whose end is in the log, and not committed yet.
    late_renewals: Vec<(Query, ReadReply)>,
    watches: Watches,
    /// Why the disk failed, for the error at the end.
    disk_error: Option<String>,
    ended: Option<Result<(), NodeError>>,
}

impl EventLoop {
    /// The loop before its first turn.
    #[must_use]
    pub fn new(mut parts: Parts) -> EventLoop {
        parts.publisher.booted(&mut parts.raft);
        let store = std::mem::take(&mut parts.store);
        if parts.group == 0 {
            parts.peers.note_store(&store);
        }
        let watches = parts.inbox.progress().watches().clone();
        EventLoop {
            parts,
            store,
            snapshot_work: snapshots::SnapshotWork::default(),
            waiting: BTreeMap::new(),
            gathering: gathering::Gathering::default(),
            next_ticket: 1,
            answers: BTreeMap::new(),
            report_due: Time(0),
            again: Vec::new(),
            low: false,
            led_term: 0,
            sent: applying::LastSent::default(),
            removal_notices: None,
            leave_at: None,
            broken: Vec::new(),
            deadlines: Deadlines::default(),
            late_renewals: Vec::new(),
            watches,
            disk_error: None,
            ended: None,
        }
    }

    /// Runs until it is stopped or has to stop.
    ///
    /// # Errors
    /// Why it had to stop.
    pub async fn run(&mut self) -> Result<(), NodeError> {
        // The first turn publishes the start, and handles the outputs of the boot.
        let mut batch = Batch::default();
        let mut alarm = pin!(sleep(Duration::ZERO));
        loop {
            self.turn(batch);
            if let Some(end) = self.ended.take() {
                self.parts.inbox.close();
                return end;
            }
            // An alarm that is too early only costs an empty turn; moving it costs in every turn.
            let due = Instant::now() + self.sleep();
            if alarm.is_elapsed() || due + Duration::from_millis(1) < alarm.deadline() {
                alarm.as_mut().reset(due);
            }
            tokio::select! {
                biased;
                () = self.parts.inbox.filled() => {}
                () = &mut alarm => {}
            }
            // The connections first deliver what has arrived, which makes batches larger.
            yield_now().await;
            batch = self.parts.inbox.take();
        }
    }

    fn sleep(&self) -> Duration {
        let now = clock::now();
        let until = self
            .parts
            .raft
            .deadline()
            .min(self.shared_beat())
            .min(self.gathering.due())
            .min(self.parts.publisher.view_due());
        Duration::from_micros(until.since(now).0.min(LONGEST_SLEEP_MICROS))
    }

    fn turn(&mut self, batch: Batch) {
        let now = clock::now();
        self.parts.publisher.start_turn(now);
        for urgent in batch.urgent {
            self.urgent(now, urgent);
        }
        let view = self.parts.raft.view();
        let busy = view.role() == Role::Leader && view.commit() < view.last().index;
        for request in self.gathering.pass(batch.requests, busy, now) {
            self.request(now, request);
        }
        self.keep_beat(now);
        if now >= self.parts.raft.deadline() {
            self.parts.publisher.input();
            self.parts.raft.expire(now);
            self.parts.publisher.events(&mut self.parts.raft);
        }
        self.end_leases(now);
        self.drain(now);
        // When a node ends at an entry, its store may be ahead of what the core counts as applied.
        if self.ended.is_none() {
            self.serve_late_renewals();
            self.watches.publish(&self.store);
            self.begin_snapshot(now);
        }
        let watches = self.watches.count() as u64;
        self.parts.metrics.watches.set(watches);
        let commit = self.parts.raft.view().commit();
        self.parts.snapshots.committed(commit.0);
        if self.is_main() {
            self.stay_in_touch(now);
        } else {
            self.report_lead(now);
        }
        self.note_losses();
        let Parts {
            raft, publisher, ..
        } = &mut self.parts;
        publisher.end_turn(raft, &self.store, now);
        let waiting = self.waiting.len();
        let progress = self.parts.inbox.progress();
        let campaigned = progress.campaigns();
        progress.publish(&self.parts.raft, &self.store);
        if progress.campaigns() && !campaigned {
            self.parts.metrics.elections.inc();
        }
        report::gauges(&self.parts.metrics, &self.parts.raft, &self.store, waiting);
    }

    fn urgent(&mut self, now: Time, urgent: Urgent) {
        let Parts {
            raft,
            publisher,
            metrics,
            status,
            ..
        } = &mut self.parts;
        publisher.input();
        match urgent {
            Urgent::Message(frame) => {
                metrics.received.count(&frame.message.body);
                publisher.received(&frame);
                raft.receive(now, frame.message);
            }
            Urgent::Disk(DiskReport::Synced(seq)) => raft.persisted(now, seq),
            Urgent::Disk(DiskReport::Low(low)) => self.note_low(low),
            Urgent::Disk(DiskReport::Failed { seq, why }) => {
                error!("the disk failed, stopping: {why}");
                self.disk_error = Some(why);
                raft.persist_failed(now, seq);
            }
            Urgent::Link { peer, up } => raft.link(now, peer, up),
            Urgent::Snapshot(report) => self.snapshot_report(now, report),
            Urgent::Streamed {
                to,
                lane,
                outcome,
                damaged,
            } => self.streamed(now, to, lane, outcome, damaged),
            Urgent::Forgot => raft.forgot(now),
            Urgent::Ping(reply) => {
                // A node that lost its data can still report that.
                if raft.view().fenced().is_none_or(|why| why == Fence::Forgot) {
                    let _ = reply.send(());
                }
            }
            Urgent::View(reply) => {
                let _ = reply.send(Box::new(publisher.view(raft, &self.store, now)));
            }
            Urgent::Status(reply) => {
                let _ = reply.send(Box::new(report::status(status, raft, &self.store)));
            }
            Urgent::TimeOut => raft.fire(now, Timer::Election),
            Urgent::Fail(why) => self.end(why),
            Urgent::Stop => self.ended = Some(Ok(())),
        }
        self.parts.publisher.events(&mut self.parts.raft);
    }

    fn request(&mut self, now: Time, request: Request) {
        let ticket = self.next_ticket;
        self.parts.publisher.input();
        match request {
            Request::Write { command, reply } if !raftwerk_kv::Request::is_intact(&command) => {
                self.parts.metrics.damaged.inc();
                error!("refused a write: it was damaged in the memory of this machine");
                let _ = reply.send(WriteOutcome::Damaged);
            }
            // Only writes of clients are refused: messages of peers, and whatever frees space, go
            // on (trap D7). And only the leader refuses them: at any other node the write is
            // forwarded.
            Request::Write { reply, .. }
                if self.low && self.parts.raft.view().role() == Role::Leader =>
            {
                self.parts.metrics.refused.inc();
                let _ = reply.send(WriteOutcome::NoSpace);
            }
            Request::Write { command, reply } => {
                let command = match self.in_common_form(command) {
                    Ok(command) => command,
                    Err(member) => {
                        self.parts.metrics.refused.inc();
                        let _ = reply.send(WriteOutcome::TooOld(member));
                        return;
                    }
                };
                match self.parts.raft.propose(now, Ticket(ticket), command) {
                    Ok(()) => {
                        self.parts.metrics.proposals.inc();
                        self.wait(ticket, Waiter::Write(reply));
                    }
                    Err(why) => {
                        self.parts.metrics.refused.inc();
                        let _ = reply.send(WriteOutcome::Refused(why));
                    }
                }
            }
            Request::Read {
                path: Some(path),
                what,
                reply,
            } => self.ask_read(now, path, what, reply),
            Request::Read {
                path: None,
                what,
                reply,
            } => self.serve_stale(now, what, reply),
            Request::Admin { what, reply } => match self.administer(now, Ticket(ticket), &what) {
                Ok(()) => self.wait(ticket, Waiter::Admin(reply)),
                Err(refused) => {
                    self.parts.metrics.refused.inc();
                    let _ = reply.send(refused);
                }
            },
        }
        self.parts.publisher.events(&mut self.parts.raft);
    }

    /// At the leader: encodes a command so that all members understand it.
    ///
    /// # Errors
    /// That is not possible: names the oldest member.
    fn in_common_form(&self, command: Payload) -> Result<Payload, u64> {
        let view = self.parts.raft.view();
        match view.membership() {
            Some(now) if view.role() == Role::Leader => {
                let (peers, old) = (&self.parts.peers, self.store.settings().is_none());
                peers.in_common_form(command, &now.members, old)
            }
            _ => Ok(command),
        }
    }

    /// At the leader: puts the end of leases whose time is over into the log.
    fn end_leases(&mut self, now: Time) {
        let view = self.parts.raft.view();
        let term = (view.role() == Role::Leader).then_some(view.term().0);
        self.deadlines.lead(term, &self.store, now);
        let mut leases = self.deadlines.over(now);
        // The id of a revoked lease may be on its way to being granted again.
        leases.retain(|lease| self.store.lease(*lease).is_some());
        if leases.is_empty() {
            return;
        }
        let revoke = Command::RevokeLeases {
            leases: leases.clone(),
        };
        let command = raftwerk_kv::Request::from(revoke).encode();
        self.parts.publisher.input();
        let ticket = Ticket(self.next_ticket);
        match self.parts.raft.propose(now, ticket, command.into()) {
            // Nobody waits for it. If it is lost, another node leads, and counts again.
            Ok(()) => self.next_ticket += 1,
            Err(_) => self.deadlines.again(leases, now),
        }
        self.parts.publisher.events(&mut self.parts.raft);
    }

    fn wait(&mut self, ticket: u64, waiter: Waiter) {
        self.next_ticket += 1;
        self.waiting.insert(ticket, waiter);
    }

    /// Handles all outputs of the core. Applied entries and repeated reads are new input, so this
    /// continues until there are no more outputs.
    fn drain(&mut self, now: Time) {
        loop {
            let mut applied = None;
            while let Some(output) = self.parts.raft.poll() {
                self.output(output, &mut applied);
                // Later outputs may depend on an entry that was not applied.
                if matches!(self.ended, Some(Err(_))) {
                    return;
                }
            }
            self.parts.publisher.events(&mut self.parts.raft);
            self.answers.clear();
            if applied.is_none() && self.again.is_empty() {
                break;
            }
            if let Some(index) = applied {
                self.parts.publisher.input();
                self.parts.raft.applied(now, index);
                self.parts.publisher.events(&mut self.parts.raft);
            }
            self.ask_again();
        }
    }

    fn output(&mut self, output: Output, applied: &mut Option<Index>) {
        match output {
            Output::Write(write) => {
                self.parts.publisher.wrote(&mut self.parts.raft, write.seq);
                self.parts.flusher.write(write);
            }
            Output::Send(message) => self.send(message),
            Output::Apply { from, to } => {
                self.parts.publisher.applying(&mut self.parts.raft, to);
                self.apply(from, to);
                *applied = Some(to);
            }
            Output::Settled { ticket, outcome } => self.settle(ticket, outcome),
            Output::ReadAt { ticket, until, .. } => {
                if let Some(Waiter::Read(what, reply)) = self.waiting.remove(&ticket.0) {
                    self.serve(what, reply, None, until);
                }
            }
            Output::ReadFailed { ticket, why } => {
                if let Some(Waiter::Read(_, reply)) = self.waiting.remove(&ticket.0) {
                    let _ = reply.send(ReadOutcome::Refused(why));
                }
            }
            Output::Leader { term, id } => self.leader(term, id),
            Output::Members {
                membership,
                committed,
            } => {
                let ids = |nodes: &[NodeId]| nodes.iter().map(|v| v.0).collect::<Vec<u64>>();
                let (voters, learners) = (
                    ids(&membership.members.voters),
                    ids(&membership.members.learners),
                );
                let state = if committed { "committed" } else { "in force" };
                info!("voters {voters:?}, learners {learners:?}, {state}");
                if self.is_main() {
                    self.members(&membership, committed);
                }
            }
            Output::Removed if self.is_main() => self.removed(),
            // The map decides when a replica is destroyed.
            Output::Removed => {}
            Output::Trusted => {
                self.parts.flusher.forget_suspicion();
                info!(
                    "has recovered everything that its log had lost, and is no longer suspect: it \
                     votes, may lead and answers quorum reads"
                );
            }
            Output::Fenced(why) => self.fenced(why),
            Output::Install { meta } => {
                self.install(&meta);
                *applied = Some(meta.last.index);
            }
            Output::Stream { .. } | Output::TakeSnapshot { .. } | Output::Discard { .. } => {
                self.snapshot_output(output);
            }
        }
    }

    fn settle(&mut self, ticket: Ticket, outcome: Outcome) {
        let reply = match self.waiting.remove(&ticket.0) {
            Some(Waiter::Write(reply)) => reply,
            Some(Waiter::Admin(reply)) => {
                let view = self.parts.raft.view();
                let members = view.membership().map(|now| now.members.clone());
                let _ = reply.send(AdminOutcome::Ended(AdminEnd {
                    outcome,
                    members: Box::new(members.unwrap_or_default()),
                    term: view.term().0,
                }));
                return;
            }
            _ => return,
        };
        let written = match outcome {
            Outcome::Committed(id) => match self.answers.remove(&id.index) {
                Some(None) => WriteOutcome::OldMap,
                Some(Some(answer)) => WriteOutcome::Applied(AppliedWrite {
                    answer,
                    term: id.term.0,
                    index: id.index.0,
                    leader: self.parts.status.node,
                }),
                None => WriteOutcome::Unknown,
            },
            Outcome::Lost => WriteOutcome::Lost,
            Outcome::Unknown => WriteOutcome::Unknown,
            // No write ends like this.
            Outcome::HandedOver(_) | Outcome::Aborted(_) => return,
        };
        let _ = reply.send(written);
    }
}

#[cfg(test)]
mod tests;
