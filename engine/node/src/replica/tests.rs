//! The test harness: a single-voter replica, on a disk that syncs only when a test says so.

mod admin;
mod backlog;
mod corruption;
mod leases;
mod memory;
mod range;
mod reads;
mod sole_voter;
mod writes;

use super::*;
use crate::apply_budget::{ApplyBudget, Execution};
use crate::request::{AdminOutcome, AdminRequest, ReadSubject, WriteOutcome};
use crate::settings::Settings;
use raftwerk_core::{
    Body, ClusterId, Config, Durable, EntryBody, Members, Payload, ReadPath, Refusal, Span, Term,
};
use raftwerk_kv::Command;
use raftwerk_wire::ids::ReplicaId;

impl<C> Replica<C> {
    /// Evicts the log from memory, as a large store does between its snapshots.
    pub(crate) fn evict_all_applied(&mut self) {
        while self.raft.evict_applied() {}
    }
}

#[derive(Default)]
struct TestHost {
    full: bool,
    is_executing: bool,
    budget: Option<ApplyBudget>,
    /// How many commands the replica has decoded and offered for execution.
    offered: u64,
}

impl Host for TestHost {
    type Reader = ();

    fn is_disk_full(&self) -> bool {
        self.full
    }

    fn can_execute(
        &mut self,
        store: &Store,
        _: u64,
        _: &Payload,
        entry: &raftwerk_kv::DecodedEntry,
    ) -> bool {
        self.offered += 1;
        let fits = |budget: &mut ApplyBudget| budget.schedule(store, entry) == Execution::Now;
        !self.is_executing && self.budget.as_mut().is_none_or(fits)
    }
}

struct Harness {
    replica: Replica<()>,
    host: TestHost,
    now: Time,
    /// The core's last write to the WAL, until it is reported as durable.
    unsynced: Option<WriteSeq>,
}

impl Harness {
    fn new(options: ReplicaOptions) -> Harness {
        let durable = Durable::bootstrap(&Members::of_voters([ReplicaId(1)]));
        let seed = 1;
        let mut config = Config::demo(ReplicaId(1), ClusterId(1), seed);
        config.switches.lease_reads = true;
        config.switches.snapshots = true;
        let raft = Raft::boot(config, durable, Time(0)).unwrap();
        Harness {
            replica: Replica::new(raft, Store::new(), options),
            host: TestHost::default(),
            now: Time(0),
            unsynced: None,
        }
    }

    fn leading(options: ReplicaOptions) -> Harness {
        let mut harness = Harness::new(options);
        harness.elect();
        harness
    }

    /// A leader that has granted lease 7, with a TTL of ten seconds.
    fn with_lease() -> Harness {
        let mut harness = Harness::leading(ReplicaOptions::default());
        let lease = 7;
        let seconds = 10;
        harness.call(ReplicaRequest::Write(encoded(Command::GrantLease {
            lease,
            seconds,
        })));
        assert_eq!(harness.run(), None);
        harness
    }

    fn elect(&mut self) {
        self.now = self.replica.deadline();
        self.replica.input(self.now, ReplicaInput::Deadline);
        assert_eq!(self.run(), None);
    }

    /// Deposes the leader with a message from a later term.
    fn step_down(&mut self) {
        let vote = message(1, Term(9), Body::VoteReply { granted: false });
        self.replica.input(self.now, ReplicaInput::Message(vote));
        assert_ne!(self.replica.raft().view().role(), Role::Leader);
    }

    fn request(&mut self, request: ReplicaRequest) {
        self.replica.request(self.now, request, (), &mut self.host);
    }

    /// Lets the replica propose what is due, and takes its outputs. Nothing is synced.
    fn drain(&mut self) {
        self.replica.advance(self.now, &mut self.host);
        while let Some(output) = self.replica.poll() {
            if let Output::Write(write) = output {
                self.unsynced = Some(write.seq);
            }
        }
    }

    /// Syncs until nothing more is written. Applies nothing.
    fn sync(&mut self) {
        self.drain();
        while let Some(seq) = self.unsynced.take() {
            self.replica.input(self.now, ReplicaInput::Persisted(seq));
            self.drain();
        }
    }

    /// Completes the requests that are ready. Returns the first reply.
    fn serve(&mut self) -> Option<Reply> {
        while self.replica.serve(self.now, &mut self.host) {
            self.drain();
        }
        self.replica.poll_reply().map(|(_, reply)| reply)
    }

    /// Syncs, applies and serves. Returns the first reply.
    fn run(&mut self) -> Option<Reply> {
        self.sync();
        let to = self.replica.applicable();
        if to > self.replica.applied() {
            self.replica.apply(self.now, to, &mut self.host);
        }
        self.drain();
        self.serve()
    }

    fn call(&mut self, request: ReplicaRequest) -> Option<Reply> {
        self.request(request);
        self.run()
    }

    /// Proposes a command directly to the core, bypassing the replica's checks.
    fn propose_unchecked(&mut self, command: Payload) {
        let replica = &mut self.replica;
        let ticket = Ticket(1_000);
        replica.raft.propose(self.now, ticket, command).unwrap();
    }
}

fn encoded(command: Command) -> Payload {
    raftwerk_kv::Request::from(command).encode().into()
}

fn put() -> ReplicaRequest {
    ReplicaRequest::Write(encoded(Command::put("x", "1")))
}

fn read(subject: ReadSubject) -> ReplicaRequest {
    let path = Some(ReadPath::Leader);
    ReplicaRequest::Read { path, subject }
}

/// A command with one flipped bit.
fn corrupt_command() -> Payload {
    let mut command = encoded(Command::put("x", "2")).to_vec();
    command[5] ^= 1;
    command.into()
}

fn message(to: u64, term: Term, body: Body) -> Message {
    Message {
        cluster: ClusterId(1),
        from: ReplicaId(9),
        to: ReplicaId(to),
        term,
        body,
    }
}

fn is_applied(reply: &Option<Reply>) -> bool {
    matches!(reply, Some(Reply::Write(WriteOutcome::Applied(_))))
}

fn is_permitted(reply: &Option<Reply>) -> bool {
    matches!(reply, Some(Reply::Read(Ok(_))))
}

const LEADER_LOST: Reply = Reply::Read(Err(ReadError::Rejected(Refusal::LeaderLost)));
