//! A single-voter replica, on a disk that syncs only when the test says so.

mod backlog;

use super::*;
use crate::admission::PeerSet;
use crate::apply_budget::{ApplyBudget, Execution};
use crate::members::MembershipError;
use crate::request::{AdminOutcome, AdminRequest, AppliedWrite, ReadSubject, WriteOutcome};
use crate::settings::Settings;
use raftwerk_core::{
    Body, ClusterId, Config, Durable, Entry, EntryBody, Members, Payload, ReadPath, Refusal, Round,
    Span, Standing, Term,
};
use raftwerk_kv::{Command, CommandResult};
use raftwerk_wire::client::MemberChange;
use std::collections::BTreeSet;
use std::sync::Arc;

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
    unsynced: Option<WriteSeq>,
}

impl Harness {
    fn new(options: ReplicaOptions) -> Harness {
        let durable = Durable::bootstrap(&Members::of_voters([NodeId(1)]));
        let mut config = Config::demo(NodeId(1), ClusterId(1), 1);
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
        harness.call(Request::Write(encoded(Command::GrantLease {
            lease,
            seconds,
        })));
        assert_eq!(harness.run(), None);
        harness
    }

    fn elect(&mut self) {
        self.now = self.replica.deadline();
        self.replica.input(self.now, Input::Deadline);
        assert_eq!(self.run(), None);
    }

    /// Deposes the leader with a message from a later term.
    fn step_down(&mut self) {
        let vote = message(1, Term(9), Body::VoteReply { granted: false });
        self.replica.input(self.now, Input::Message(vote));
        assert_ne!(self.replica.raft().view().role(), Role::Leader);
    }

    fn request(&mut self, request: Request) {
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
            self.replica.input(self.now, Input::Persisted(seq));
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

    fn call(&mut self, request: Request) -> Option<Reply> {
        self.request(request);
        self.run()
    }

    /// Proposes a command directly to the core, bypassing the replica's checks.
    fn propose_unchecked(&mut self, command: Payload) {
        let replica = &mut self.replica;
        let ticket = Ticket(1_000);
        replica.raft.propose(self.now, ticket, command).unwrap();
    }

    /// Renews lease 7 after its expiry has been proposed.
    fn renew_late(&mut self) {
        self.now = self.now + Span::millis(10_000);
        self.drain();
        self.request(read(ReadSubject::Renewal(7)));
        self.drain();
        assert_eq!(self.serve(), None, "the expiry is not committed yet");
        assert_eq!(self.replica.waiting_renewals.len(), 1);
    }

    /// Serves a confirmed read whose leader lease expires at `end`.
    fn read_under_lease(&mut self, end: Time) -> Option<Reply> {
        let ticket = self.replica.accepted(Accepted::Read, &mut self.host);
        let reading = RequestState::Reading(ReadSubject::Store);
        self.replica.waiting.push(ticket, (), reading);
        self.replica.confirm(ticket, Index(2), Some(end));
        self.serve()
    }
}

fn encoded(command: Command) -> Payload {
    raftwerk_kv::Request::from(command).encode().into()
}

fn put() -> Request {
    Request::Write(encoded(Command::put("x", "1")))
}

fn read(subject: ReadSubject) -> Request {
    let path = Some(ReadPath::Leader);
    Request::Read { path, subject }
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
        from: NodeId(9),
        to: NodeId(to),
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

/// Neither a committed write nor a later read gets a reply until the write is applied. Their
/// tickets (request numbers) continue after `last_ticket`.
#[test]
fn write_and_read_wait_for_apply() {
    let node = 5;
    let last_ticket = 40;
    let mut harness = Harness::leading(ReplicaOptions {
        node,
        last_ticket,
        ..ReplicaOptions::default()
    });
    harness.request(put());
    harness.sync();
    harness.request(read(ReadSubject::Store));
    harness.sync();
    assert_eq!(harness.serve(), None);
    let tickets: Vec<u64> = harness
        .replica
        .waiting()
        .map(|(ticket, ..)| ticket.0)
        .collect();
    assert_eq!(tickets, [41, 42]);
    let revision = 2;
    let previous = None;
    let written = WriteOutcome::Applied(AppliedWrite {
        result: CommandResult::Put { revision, previous },
        term: 1,
        index: 3,
        leader: 5,
    });
    assert_eq!(harness.run(), Some(Reply::Write(written)));
    assert!(is_permitted(&harness.serve()));
    assert_eq!(harness.replica.waiting_count(), 0);
}

/// The entry before the put of `x` assigns `x..y` to another group, so `main` must skip the put.
#[test]
fn write_after_range_creation_is_rejected() {
    let mut harness = Harness::leading(ReplicaOptions::default());
    harness.replica.track_settings();
    let mut settings = Settings::default();
    settings.ranges.generation = 1;
    settings
        .ranges
        .ranges
        .push(raftwerk_wire::ranges::KeyRange {
            group: 1,
            name: "r".into(),
            from: "x".into(),
            to: "y".into(),
            ..Default::default()
        });
    let value = serde_json::to_vec(&settings).unwrap().into();
    harness.propose_unchecked(encoded(Command::SetSettings { expect: 0, value }));
    assert_eq!(
        harness.call(put()),
        Some(Reply::Write(WriteOutcome::StaleMap))
    );
    assert_eq!(harness.replica.store().revision(), 1);
    assert_eq!(harness.replica.settings().unwrap().revision, 1);
}

/// A range replica runs only while `main` has recently confirmed the range map. It is paused before
/// the first confirmation, after a confirmation expires, and once the map no longer has its range
/// or its replica ID.
#[test]
fn range_pauses_without_confirmed_map() {
    let mut harness = Harness::leading(ReplicaOptions {
        group: 1,
        needs_confirmed_map: true,
        ..ReplicaOptions::default()
    });
    // A paused replica rejects writes and linearizable reads, serves stale reads, and ignores Raft
    // messages.
    let assert_paused = |harness: &mut Harness| {
        let hint = None;
        let term = Term(1);
        let rejection = Refusal::NotLeader { hint, term };
        assert_eq!(
            harness.call(put()),
            Some(Reply::Write(WriteOutcome::Rejected(rejection)))
        );
        let rejected = Reply::Read(Err(ReadError::Rejected(rejection)));
        assert_eq!(harness.call(read(ReadSubject::Store)), Some(rejected));
        let path = None;
        let subject = ReadSubject::Store;
        assert!(is_permitted(&harness.call(Request::Read { path, subject })));
        let vote = message(1, Term(9), Body::VoteReply { granted: false });
        harness.replica.input(harness.now, Input::Message(vote));
        assert_eq!(harness.replica.raft().view().term(), term);
    };
    assert_paused(&mut harness);
    let until = harness.now + Span::millis(1);
    harness.replica.confirm_map(until, Arc::default);
    assert!(is_applied(&harness.call(put())));
    harness.now = until;
    assert_paused(&mut harness);

    // Group 1 once existed and is no longer in the map: it was merged away.
    let mut merged = Settings::default();
    merged.ranges.last_group = 1;
    let until = harness.now + Span::millis(1);
    harness.replica.confirm_map(until, || Arc::new(merged));
    assert_paused(&mut harness);

    // The range exists, but a recovery has retired this replica's ID.
    let mut recovered = Settings::default();
    recovered.ranges.ranges = vec![raftwerk_wire::ranges::KeyRange {
        group: 1,
        last_replica: 1,
        ..Default::default()
    }];
    let until = harness.now + Span::millis(1);
    harness.replica.confirm_map(until, || Arc::new(recovered));
    assert_paused(&mut harness);
}

#[test]
fn range_heartbeats_are_aligned() {
    let mut harness = Harness::leading(ReplicaOptions {
        group: 1,
        ..ReplicaOptions::default()
    });
    let interval = harness.replica.raft().view().config().timing.heartbeat;
    assert_ne!(harness.now.0 % interval.0, 0);
    harness.now = harness.replica.deadline();
    assert_eq!(harness.now.0 % interval.0, 0);
    harness.replica.input(harness.now, Input::Deadline);
    assert_eq!(harness.replica.aligned_heartbeat(), harness.now + interval);
}

/// A removed node disconnects after two election timeouts, unless a new leader's membership lists
/// it again first. `observe` returns the removal flag to persist, and `update` the new peers.
#[test]
fn removed_node_leaves_unless_removal_is_lost() {
    let harness = Harness::leading(ReplicaOptions::default());
    let now = harness.now;
    let view = harness.replica.raft().view();
    let timeout = view.config().timing.election_max;
    let mut peers = PeerSet::new(false);
    assert_eq!(peers.update(now, view), Some(BTreeSet::from([1])));
    assert_eq!(peers.observe(now, view, &Output::Removed), Some(true));
    assert_eq!(peers.update(now + timeout, view), None);
    let late = now + timeout + timeout;
    assert_eq!(peers.clone().update(late, view), Some(BTreeSet::new()));
    let members = Output::Members {
        membership: view.membership().unwrap().clone().into(),
        committed: false,
    };
    assert_eq!(peers.observe(now, view, &members), Some(false));
    assert_eq!(peers.update(late, view), None);
}

#[test]
fn transfer_does_not_overtake_batched_writes() {
    let mut harness = Harness::leading(ReplicaOptions {
        batch_writes: true,
        ..ReplicaOptions::default()
    });
    for _ in 0..2 {
        harness.request(put());
        harness.drain();
        assert_eq!(harness.replica.waiting_count(), 1, "one round is in flight");
    }
    assert_eq!(harness.replica.deadline(), harness.now + Span::millis(2));
    harness.request(Request::Admin(AdminRequest::Transfer(None)));
    harness.drain();
    assert_eq!(harness.replica.waiting_count(), 2);
    let rejected = AdminOutcome::Rejected(Refusal::NoTarget);
    assert_eq!(harness.serve(), Some(Reply::Admin(rejected)));
}

#[test]
fn only_leader_validates_membership_change() {
    let remove = || Request::Admin(AdminRequest::Change(MemberChange::Remove { id: 1 }));
    let mut harness = Harness::new(ReplicaOptions::default());
    assert!(matches!(
        harness.call(remove()),
        Some(Reply::Admin(AdminOutcome::Rejected(
            Refusal::NotLeader { .. }
        )))
    ));
    harness.elect();
    let impossible = AdminOutcome::Invalid(MembershipError::LastVoter(1));
    assert_eq!(harness.call(remove()), Some(Reply::Admin(impossible)));
}

/// With a full disk, a follower still redirects writes. A leader rejects them, but serves reads,
/// and takes a snapshot to free space.
#[test]
fn full_disk_rejects_only_local_writes() {
    let mut harness = Harness::new(ReplicaOptions {
        forwarding: true,
        ..ReplicaOptions::default()
    });
    harness.host.full = true;
    assert!(matches!(
        harness.call(put()),
        Some(Reply::Write(WriteOutcome::Rejected(
            Refusal::NotLeader { .. }
        )))
    ));
    harness.elect();
    assert_eq!(
        harness.call(put()),
        Some(Reply::Write(WriteOutcome::NoSpace))
    );
    assert!(is_permitted(&harness.call(read(ReadSubject::Store))));
    assert_eq!(harness.replica.begin_snapshot(harness.now), None);
    harness.replica.input(harness.now, Input::DiskFull);
    assert!(harness.replica.begin_snapshot(harness.now).is_some());
    harness.host.full = false;
    assert!(is_applied(&harness.call(put())));
}

#[test]
fn a_starting_replica_serves_no_stale_read_before_it_has_caught_up() {
    let path = None;
    let subject = ReadSubject::Store;
    let mut harness = Harness::new(ReplicaOptions {
        starting: true,
        ..ReplicaOptions::default()
    });
    let starting = Reply::Read(Err(ReadError::Starting));
    assert_eq!(
        harness.call(Request::Read { path, subject }),
        Some(starting)
    );
    harness.elect();
    assert!(is_permitted(&harness.call(Request::Read { path, subject })));
}

/// A read must not be served once the leader lease has expired, for example because the process was
/// paused. With `repeat_expired_reads`, the read is confirmed again, and succeeds because this node
/// still leads.
#[test]
fn expired_leader_lease_does_not_serve_read() {
    let mut harness = Harness::leading(ReplicaOptions::default());
    assert!(is_permitted(
        &harness.read_under_lease(harness.now + Span(1))
    ));
    assert_eq!(harness.read_under_lease(harness.now), Some(LEADER_LOST));
    harness.replica.options.repeat_expired_reads = true;
    let Some(Reply::Read(Ok(permit))) = harness.read_under_lease(harness.now) else {
        panic!("a permit")
    };
    assert!(permit.lease.is_none_or(|end| end > harness.now));
    assert_eq!(harness.replica.waiting_count(), 0);
}

#[test]
fn lease_expires_one_ttl_after_last_renewal() {
    let mut harness = Harness::with_lease();
    for _ in 0..3 {
        harness.now = harness.now + Span::millis(9_000);
        // The first renewal of a term is acknowledged only after a log entry has recorded it.
        let reply = harness
            .call(read(ReadSubject::Renewal(7)))
            .or_else(|| harness.run());
        assert!(is_permitted(&reply));
        assert_eq!(harness.replica.seconds_left(7, harness.now), 10);
    }
    harness.now = harness.now + Span::millis(10_000);
    assert_eq!(harness.run(), None);
    assert_eq!(harness.replica.store().lease(7), None);
}

/// The old lease expires while its revocation and a new grant of the same ID are in the log.
#[test]
fn an_expiry_does_not_revoke_a_new_lease_with_the_same_id() {
    let mut harness = Harness::with_lease();
    let lease = 7;
    let seconds = 10;
    let leases = vec![lease];
    harness.request(Request::Write(encoded(Command::RevokeLeases { leases })));
    harness.request(Request::Write(encoded(Command::GrantLease {
        lease,
        seconds,
    })));
    // The new lease survives the old lease's deadline, and expires ten seconds later.
    for is_alive in [true, false] {
        harness.now = harness.now + Span::millis(10_000);
        harness.run();
        harness.run();
        assert_eq!(harness.replica.store().lease(7).is_some(), is_alive);
    }
}

#[test]
fn a_lease_still_expires_after_a_rejected_revocation() {
    let mut harness = Harness::with_lease();
    let revoke = Command::RevokeLeases { leases: vec![7] };
    // Session 99 does not exist, so the store rejects this revocation.
    let unknown_session = raftwerk_kv::Request::tagged(99, 1, revoke);
    harness.request(Request::Write(unknown_session.encode().into()));
    harness.now = harness.now + Span::millis(10_000);
    // The first run applies the rejected revocation, and the second one the expiry.
    for is_alive in [true, false] {
        harness.run();
        assert_eq!(harness.replica.store().lease(7).is_some(), is_alive);
    }
}

#[test]
fn continuous_rejected_revocations_do_not_defer_an_expiry() {
    let mut harness = Harness::with_lease();
    let revoke = Command::RevokeLeases { leases: vec![7] };
    let entry = raftwerk_kv::Request::tagged(99, 1, revoke).encode();
    harness.now = harness.now + Span::millis(10_000);
    for _ in 0..3 {
        harness.request(Request::Write(entry.clone().into()));
        harness.sync();
        let to = harness.replica.applicable();
        harness.replica.apply(harness.now, to, &mut harness.host);
    }
    assert_eq!(harness.replica.store().lease(7), None);
}

#[test]
fn deposed_leader_serves_no_lease_reads() {
    for subject in [
        ReadSubject::Renewal(7),
        ReadSubject::LeaseTtls,
        ReadSubject::Store,
    ] {
        let mut harness = Harness::with_lease();
        harness.request(read(subject));
        harness.drain();
        harness.step_down();
        let reply = harness.serve();
        assert_eq!(is_permitted(&reply), subject == ReadSubject::Store);
        assert_eq!(reply == Some(LEADER_LOST), subject != ReadSubject::Store);
    }
}

#[test]
fn late_renewal_waits_for_expiry_to_commit() {
    let mut harness = Harness::with_lease();
    harness.renew_late();
    assert!(is_permitted(&harness.run()));
    assert_eq!(harness.replica.store().lease(7), None);
}

#[test]
fn a_late_renewal_is_retried_if_the_leader_steps_down_first() {
    let mut harness = Harness::with_lease();
    harness.renew_late();
    harness.step_down();
    assert_eq!(harness.serve(), Some(LEADER_LOST));
}

#[test]
fn a_late_renewal_of_a_caller_that_is_gone_is_dropped() {
    let mut harness = Harness::with_lease();
    harness.renew_late();
    harness.replica.drop_abandoned(|()| true);
    assert_eq!(harness.run(), None);
}

#[test]
fn corrupt_write_is_rejected() {
    let mut harness = Harness::leading(ReplicaOptions::default());
    let reply = harness.call(Request::Write(corrupt_command()));
    assert_eq!(reply, Some(Reply::Write(WriteOutcome::Corrupt)));
    assert_eq!(harness.replica.raft().view().last().index, Index(2));
    assert!(is_applied(&harness.call(put())));
}

#[test]
fn corrupt_entry_halts_replica() {
    let mut harness = Harness::leading(ReplicaOptions::default());
    harness.propose_unchecked(corrupt_command());
    assert_eq!(harness.call(put()), None);
    assert_eq!(
        harness.replica.halted(),
        Some(Halt::Corrupt(LogId::new(1, 3)))
    );
    assert_eq!(harness.replica.store().revision(), 1);
}

/// A backlog of 1,000 puts is applied in slices of ten. The replica must not decode the whole
/// backlog for each slice. To detect that, the backlog ends with a corrupt entry, at which the
/// replica halts as soon as it decodes that far.
#[test]
fn applying_a_slice_of_the_backlog_reads_only_one_entry_beyond_it() {
    let mut harness = Harness::leading(ReplicaOptions::default());
    (0..1_000).for_each(|_| harness.request(put()));
    harness.propose_unchecked(corrupt_command());
    harness.sync();
    let first = harness.replica.applied().next();
    let to = harness.replica.applicable();
    let size = harness
        .replica
        .raft()
        .entries(first, to)
        .next()
        .unwrap()
        .size();
    let logged = harness.replica.snapshots.log_bytes;
    // Each slice applies ten entries, and decodes only one more.
    for slices in 1..=100 {
        assert_eq!(harness.replica.halted(), None);
        harness.host.budget = Some(ApplyBudget::new(10));
        harness.replica.apply(harness.now, to, &mut harness.host);
        assert_eq!(harness.replica.store().revision(), 1 + 10 * slices);
        assert!(harness.host.offered <= 11 * slices);
        assert_eq!(
            harness.replica.snapshots.log_bytes,
            logged + 10 * slices * size
        );
    }
    assert_eq!(
        harness.replica.halted(),
        Some(Halt::Corrupt(LogId::new(1, to.0)))
    );
}

/// The replica halts at an entry that only a newer version can read. The store has applied the put
/// before that entry, but the applied index has not advanced. A snapshot would thus contain more
/// than its index claims, so none may be taken, even with a full disk.
#[test]
fn newer_entry_halts_replica_without_snapshot() {
    // An unknown request format (9), and an unknown command tag (99) in format 3.
    for content in [&[9, 0, 6][..], &[3, 0, 99, 1]] {
        let mut harness = Harness::leading(ReplicaOptions::default());
        harness.request(put());
        harness.propose_unchecked(raftwerk_kv::Request::with_checksum(content.to_vec()).into());
        harness.replica.input(harness.now, Input::DiskFull);
        assert_eq!(harness.call(put()), None);
        let halt = Halt::Unreadable(LogId::new(1, 4));
        assert_eq!(harness.replica.halted(), Some(halt));
        assert_eq!(harness.replica.store().revision(), 2);
        assert_eq!(harness.replica.begin_snapshot(harness.now), None);
    }
}

/// If an entry is corrupted in the leader's memory, no follower accepts it. The leader verifies it
/// only when it retransmits.
#[test]
fn corrupt_entry_is_detected_on_retransmission() {
    let mut sent = applying::LastSent::default();
    // Sends AppendEntries from index 2 on, and returns the corrupt entry if one is detected.
    let mut send = |to: u64, commands: Vec<Payload>| {
        let entries = commands.into_iter().zip(2..).map(|(command, index)| Entry {
            id: LogId::new(1, index),
            body: EntryBody::Command(command),
        });
        let body = Body::Append {
            lane: Lane::default(),
            round: Round(0),
            prev: LogId::new(1, 1),
            entries: entries.collect(),
            commit: Index(0),
            standing: Standing::default(),
        };
        sent.corrupt_retransmission(&message(to, Term(1), body))
    };
    let intact = || encoded(Command::put("x", "1"));
    assert_eq!(send(2, vec![intact()]), None);
    assert_eq!(
        send(2, vec![intact(), corrupt_command()]),
        None,
        "first transmission"
    );
    assert_eq!(
        send(3, vec![intact(), corrupt_command()]),
        None,
        "first transmission"
    );
    assert_eq!(send(2, vec![]), None, "a heartbeat");
    assert_eq!(send(2, vec![intact()]), None, "an intact retransmission");
    let again = send(2, vec![intact(), corrupt_command()]);
    assert_eq!(again, Some(LogId::new(1, 3)));
}

/// History is kept for 100 ms. The leader proposes no second compaction before the first is
/// applied.
#[test]
fn only_a_leader_compacts_and_one_step_at_a_time() {
    let time = Some(Span::millis(100));
    let bytes = u64::MAX;
    let mut harness = Harness::leading(ReplicaOptions {
        retention: Some(crate::Retention {
            time,
            bytes,
            ceiling: u64::MAX,
        }),
        ..ReplicaOptions::default()
    });
    // Request format 6 makes the leader, not the store, responsible for compaction.
    let first = raftwerk_kv::Request::upgrade_format(&encoded(Command::put("x", "1")), 6).unwrap();
    assert!(is_applied(&harness.call(Request::Write(first.into()))));
    let entries = |harness: &Harness| harness.replica.raft().view().last().index.0;
    let before = entries(&harness);
    for _ in 0..5 {
        harness.now = harness.now + Span::millis(100);
        harness.drain();
    }
    assert_eq!(entries(&harness), before + 1);
    assert!(is_applied(&harness.call(put())));
    assert_eq!(harness.replica.store().oldest_revision(), 2);
    // A follower proposes no compaction, however old its history is.
    harness.step_down();
    for _ in 0..5 {
        harness.now = harness.now + Span::millis(100);
        harness.sync();
    }
    assert_eq!(entries(&harness), before + 2);
    harness
        .replica
        .input(harness.now, Input::Fire(Timer::Election));
    (0..2).for_each(|_| assert_eq!(harness.run(), None));
    assert_eq!(
        harness.replica.store().oldest_revision(),
        3,
        "history aged while it was a follower"
    );
}

/// When free memory (headroom) is short, the replica keeps a shorter log. When memory is plentiful
/// again, it returns to the configured snapshot threshold.
#[test]
fn snapshot_threshold_follows_memory_limit() {
    let mut config = Config::server(NodeId(1), ClusterId(1), 1);
    config.switches.snapshots = true;
    let durable = Durable::bootstrap(&Members::of_voters([NodeId(1)]));
    let raft = Raft::boot(config, durable, Time(0)).unwrap();
    let mut harness = Harness::new(ReplicaOptions::default());
    harness.replica = Replica::new(raft, Store::new(), ReplicaOptions::default());
    harness.elect();
    for _ in 0..20 {
        let put = Command::put("x", vec![7; 50_000]);
        assert!(is_applied(&harness.call(Request::Write(encoded(put)))));
    }
    // Applies a memory measurement, and returns the number of entries left in the log.
    let fit = |harness: &mut Harness, headroom| {
        let usage = MemoryUsage {
            headroom,
            replicas: 2,
            history: 0,
        };
        harness.replica.fit_memory(harness.now, usage);
        harness.sync();
        let view = harness.replica.raft().view();
        view.last().index.0 - view.base().index.0
    };
    assert!(!harness.replica.wants_snapshot());
    fit(&mut harness, 8 << 20);
    let meta = harness.replica.begin_snapshot(harness.now).unwrap();
    harness
        .replica
        .input(harness.now, Input::SnapshotTaken(meta));
    // Less free memory keeps fewer of the twenty entries, and unlimited memory restores the
    // configured threshold of 64 MiB.
    assert_eq!(fit(&mut harness, 8 << 20), 10);
    assert_eq!(fit(&mut harness, 2 << 20), 2);
    fit(&mut harness, u64::MAX);
    assert_eq!(
        harness.replica.raft().view().config().limits.snapshot_bytes,
        64 << 20
    );
}

#[test]
fn the_log_before_a_failed_snapshot_still_counts() {
    let mut harness = Harness::with_lease();
    let logged = harness.replica.snapshots.log_bytes;
    assert!(logged > 0);
    harness.replica.input(harness.now, Input::SnapshotCorrupt);
    assert!(harness.replica.begin_snapshot(harness.now).is_some());
    harness.replica.input(harness.now, Input::SnapshotFailed);
    assert_eq!(harness.replica.snapshots.log_bytes, logged);
}

/// The histories of four replicas may use 100 bytes together (half of the headroom), and currently
/// use 110. A replica may use whatever the others leave free, but always at least its quarter. For
/// example, if it has 90 bytes, the others have 20, so its limit is 80.
#[test]
fn histories_share_half_the_headroom() {
    let usage = MemoryUsage {
        headroom: 200,
        replicas: 4,
        history: 110,
    };
    assert_eq!(
        [110, 90, 20].map(|current| usage.history_limit(current)),
        [100, 80, 25]
    );
}
