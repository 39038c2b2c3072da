//! A replica that is alone in its group, on a disk that syncs when the test says so.

mod backlog;

use super::*;
use crate::admission::PeerSet;
use crate::apply_budget::{ApplyBudget, Execution};
use crate::members::Objection;
use crate::request::{AdminOutcome, AdminRequest, AppliedWrite, Subject, WriteOutcome};
use crate::settings::Settings;
use raftwerk_core::{
    Body, ClusterId, Config, Durable, Entry, EntryBody, Members, Payload, ReadPath, Refusal, Round,
    Span, Standing, Term,
};
use raftwerk_kv::{Answer, Command};
use raftwerk_wire::client::MemberChange;
use std::collections::BTreeSet;
use std::sync::Arc;

#[derive(Default)]
struct TestHost {
    full: bool,
    is_executing: bool,
    turn: Option<ApplyBudget>,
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
        let fits = |turn: &mut ApplyBudget| turn.place(store, entry) == Execution::Now;
        !self.is_executing && self.turn.as_mut().is_none_or(fits)
    }
}

struct Rig {
    replica: Replica<()>,
    host: TestHost,
    now: Time,
    unsynced: Option<WriteSeq>,
}

impl Rig {
    fn new(options: Options) -> Rig {
        let durable = Durable::bootstrap(&Members::of_voters([NodeId(1)]));
        let mut config = Config::demo(NodeId(1), ClusterId(1), 1);
        (config.switches.lease_reads, config.switches.snapshots) = (true, true);
        let raft = Raft::boot(config, durable, Time(0)).unwrap();
        Rig {
            replica: Replica::new(raft, Store::new(), options),
            host: TestHost::default(),
            now: Time(0),
            unsynced: None,
        }
    }

    fn leading(options: Options) -> Rig {
        let mut rig = Rig::new(options);
        rig.elect();
        rig
    }

    /// A leader that has granted lease 7 for ten seconds.
    fn with_lease() -> Rig {
        let mut rig = Rig::leading(Options::default());
        let (lease, seconds) = (7, 10);
        rig.ask(Request::Write(encoded(Command::GrantLease {
            lease,
            seconds,
        })));
        assert_eq!(rig.run(), None);
        rig
    }

    fn elect(&mut self) {
        self.now = self.replica.deadline();
        self.replica.input(self.now, Input::Deadline);
        assert_eq!(self.run(), None);
    }

    fn step_down(&mut self) {
        let vote = message(1, Term(9), Body::VoteReply { granted: false });
        self.replica.input(self.now, Input::Message(vote));
        assert_ne!(self.replica.raft().view().role(), Role::Leader);
    }

    fn request(&mut self, request: Request) {
        self.replica.request(self.now, request, (), &mut self.host);
    }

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

    fn serve(&mut self) -> Option<Reply> {
        while self.replica.serve(self.now, &mut self.host) {
            self.drain();
        }
        self.replica.poll_reply().map(|(_, reply)| reply)
    }

    /// Does everything that there is to do. Returns the first reply.
    fn run(&mut self) -> Option<Reply> {
        self.sync();
        let to = self.replica.applicable();
        if to > self.replica.applied() {
            self.replica.apply(self.now, to, &mut self.host);
        }
        self.drain();
        self.serve()
    }

    fn ask(&mut self, request: Request) -> Option<Reply> {
        self.request(request);
        self.run()
    }

    /// Puts a command into the log as it is: nothing checks it before.
    fn propose_unchecked(&mut self, command: Payload) {
        let (replica, ticket) = (&mut self.replica, Ticket(1_000));
        replica.raft.propose(self.now, ticket, command).unwrap();
    }

    /// Renews lease 7 after its time is over and its end is proposed.
    fn renew_late(&mut self) {
        self.now = self.now + Span::millis(10_000);
        self.drain();
        self.request(read(Subject::Renewal(7)));
        self.drain();
        assert_eq!(self.serve(), None, "its end is not committed yet");
        assert_eq!(self.replica.late_renewals.len(), 1);
    }

    /// A read that relies on a lease of the leader, which ends at this time.
    fn read_under_lease(&mut self, end: Time) -> Option<Reply> {
        let ticket = self.replica.accepted(Accepted::Read, &mut self.host);
        let reading = RequestState::Reading(Subject::Store);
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

fn read(subject: Subject) -> Request {
    let path = Some(ReadPath::Leader);
    Request::Read { path, subject }
}

/// A command in which one bit has flipped since it was made.
fn damaged_command() -> Payload {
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

const LEADER_LOST: Reply = Reply::Read(Err(ReadError::Refused(Refusal::LeaderLost)));

#[test]
fn a_write_and_a_later_read_are_answered_only_when_the_entry_is_applied() {
    let (node, last_ticket) = (5, 40);
    let mut rig = Rig::leading(Options {
        node,
        last_ticket,
        ..Options::default()
    });
    rig.request(put());
    rig.sync();
    rig.request(read(Subject::Store));
    rig.sync();
    assert_eq!(rig.serve(), None);
    let tickets: Vec<u64> = rig.replica.waiting().map(|one| one.0.0).collect();
    assert_eq!(tickets, [41, 42]);
    let (revision, previous) = (2, None);
    let written = WriteOutcome::Applied(AppliedWrite {
        answer: Answer::Put { revision, previous },
        term: 1,
        index: 3,
        leader: 5,
    });
    assert_eq!(rig.run(), Some(Reply::Write(written)));
    assert!(is_permitted(&rig.serve()));
    assert_eq!(rig.replica.waiting_count(), 0);
}

#[test]
fn a_write_behind_the_entry_that_makes_its_range_changes_nothing() {
    let mut rig = Rig::leading(Options::default());
    rig.replica.keep_settings();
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
    rig.propose_unchecked(encoded(Command::SetSettings { expect: 0, value }));
    assert_eq!(rig.ask(put()), Some(Reply::Write(WriteOutcome::OldMap)));
    assert_eq!(rig.replica.store().revision(), 1);
    assert_eq!(rig.replica.settings().unwrap().revision, 1);
}

#[test]
fn a_range_serves_and_listens_only_while_a_confirmed_map_has_its_replica() {
    let mut rig = Rig::leading(Options {
        group: 1,
        needs_confirmed_map: true,
        ..Options::default()
    });
    let assert_paused = |rig: &mut Rig| {
        let (hint, term) = (None, Term(1));
        let why = Refusal::NotLeader { hint, term };
        assert_eq!(
            rig.ask(put()),
            Some(Reply::Write(WriteOutcome::Refused(why)))
        );
        let refused = Reply::Read(Err(ReadError::Refused(why)));
        assert_eq!(rig.ask(read(Subject::Store)), Some(refused));
        let (path, subject) = (None, Subject::Store);
        assert!(is_permitted(&rig.ask(Request::Read { path, subject })));
        let vote = message(1, Term(9), Body::VoteReply { granted: false });
        rig.replica.input(rig.now, Input::Message(vote));
        assert_eq!(rig.replica.raft().view().term(), term);
    };
    assert_paused(&mut rig);
    let until = rig.now + Span::millis(1);
    rig.replica.confirm_map(until, Arc::default);
    assert!(is_applied(&rig.ask(put())));
    rig.now = until;
    assert_paused(&mut rig);

    let mut merged = Settings::default();
    merged.ranges.last_group = 1;
    let until = rig.now + Span::millis(1);
    rig.replica.confirm_map(until, || Arc::new(merged));
    assert_paused(&mut rig);

    let mut recovered = Settings::default();
    recovered.ranges.ranges = vec![raftwerk_wire::ranges::KeyRange {
        group: 1,
        last_replica: 1,
        ..Default::default()
    }];
    let until = rig.now + Span::millis(1);
    rig.replica.confirm_map(until, || Arc::new(recovered));
    assert_paused(&mut rig);
}

#[test]
fn the_heartbeats_of_a_range_fall_on_the_shared_beat() {
    let mut rig = Rig::leading(Options {
        group: 1,
        ..Options::default()
    });
    let beat = rig.replica.raft().view().config().timing.heartbeat;
    assert_ne!(rig.now.0 % beat.0, 0);
    rig.now = rig.replica.deadline();
    assert_eq!(rig.now.0 % beat.0, 0);
    rig.replica.input(rig.now, Input::Deadline);
    assert_eq!(rig.replica.shared_beat(), rig.now + beat);
}

#[test]
fn a_removed_node_leaves_after_two_election_timeouts_unless_its_removal_is_lost() {
    let rig = Rig::leading(Options::default());
    let (now, view) = (rig.now, rig.replica.raft().view());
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
fn a_transfer_does_not_overtake_gathered_writes() {
    let mut rig = Rig::leading(Options {
        batch_writes: true,
        ..Options::default()
    });
    for _ in 0..2 {
        rig.request(put());
        rig.drain();
        assert_eq!(rig.replica.waiting_count(), 1, "one round is in flight");
    }
    assert_eq!(rig.replica.deadline(), rig.now + Span::millis(2));
    rig.request(Request::Admin(AdminRequest::Transfer(None)));
    rig.drain();
    assert_eq!(rig.replica.waiting_count(), 2);
    let refused = AdminOutcome::Refused(Refusal::NoTarget);
    assert_eq!(rig.serve(), Some(Reply::Admin(refused)));
}

#[test]
fn only_the_leader_says_that_a_change_is_impossible() {
    let remove = || Request::Admin(AdminRequest::Change(MemberChange::Remove { id: 1 }));
    let mut rig = Rig::new(Options::default());
    assert!(matches!(
        rig.ask(remove()),
        Some(Reply::Admin(AdminOutcome::Refused(
            Refusal::NotLeader { .. }
        )))
    ));
    rig.elect();
    let impossible = AdminOutcome::Impossible(Objection::LastVoter(1));
    assert_eq!(rig.ask(remove()), Some(Reply::Admin(impossible)));
}

#[test]
fn a_full_disk_refuses_writes_unless_they_are_forwarded_and_serves_reads() {
    let mut rig = Rig::new(Options {
        forwarding: true,
        ..Options::default()
    });
    rig.host.full = true;
    assert!(matches!(
        rig.ask(put()),
        Some(Reply::Write(WriteOutcome::Refused(
            Refusal::NotLeader { .. }
        )))
    ));
    rig.elect();
    assert_eq!(rig.ask(put()), Some(Reply::Write(WriteOutcome::NoSpace)));
    assert!(is_permitted(&rig.ask(read(Subject::Store))));
    assert_eq!(rig.replica.begin_snapshot(rig.now), None);
    rig.replica.input(rig.now, Input::DiskFull);
    assert!(rig.replica.begin_snapshot(rig.now).is_some());
    rig.host.full = false;
    assert!(is_applied(&rig.ask(put())));
}

#[test]
fn a_starting_replica_serves_no_stale_read_before_it_has_caught_up() {
    let (path, subject) = (None, Subject::Store);
    let mut rig = Rig::new(Options {
        starting: true,
        ..Options::default()
    });
    let starting = Reply::Read(Err(ReadError::Starting));
    assert_eq!(rig.ask(Request::Read { path, subject }), Some(starting));
    rig.elect();
    assert!(is_permitted(&rig.ask(Request::Read { path, subject })));
}

/// Trap L6. This node still leads, so a repeated read gets its value and no error.
#[test]
fn a_lease_that_is_over_when_the_value_is_there_is_not_served_from() {
    let mut rig = Rig::leading(Options::default());
    assert!(is_permitted(&rig.read_under_lease(rig.now + Span(1))));
    assert_eq!(rig.read_under_lease(rig.now), Some(LEADER_LOST));
    rig.replica.options.repeat_expired_reads = true;
    let Some(Reply::Read(Ok(permit))) = rig.read_under_lease(rig.now) else {
        panic!("a permit")
    };
    assert!(permit.lease.is_none_or(|end| end > rig.now));
    assert_eq!(rig.replica.waiting_count(), 0);
}

#[test]
fn a_lease_ends_when_its_time_since_the_last_renewal_is_over() {
    let mut rig = Rig::with_lease();
    for _ in 0..3 {
        rig.now = rig.now + Span::millis(9_000);
        // The first one waits for its note.
        let reply = rig.ask(read(Subject::Renewal(7))).or_else(|| rig.run());
        assert!(is_permitted(&reply));
        assert_eq!(rig.replica.seconds_left(7, rig.now), 10);
    }
    rig.now = rig.now + Span::millis(10_000);
    assert_eq!(rig.run(), None);
    assert_eq!(rig.replica.store().lease(7), None);
}

#[test]
fn an_expiry_does_not_revoke_a_new_lease_with_the_same_id() {
    let mut rig = Rig::with_lease();
    let (lease, seconds) = (7, 10);
    let leases = vec![lease];
    rig.request(Request::Write(encoded(Command::RevokeLeases { leases })));
    rig.request(Request::Write(encoded(Command::GrantLease {
        lease,
        seconds,
    })));
    for is_alive in [true, false] {
        rig.now = rig.now + Span::millis(10_000);
        rig.run();
        rig.run();
        assert_eq!(rig.replica.store().lease(7).is_some(), is_alive);
    }
}

#[test]
fn a_lease_still_expires_after_a_rejected_revocation() {
    let mut rig = Rig::with_lease();
    let revoke = Command::RevokeLeases { leases: vec![7] };
    let unknown_session = raftwerk_kv::Request::tagged(99, 1, revoke);
    rig.request(Request::Write(unknown_session.encode().into()));
    rig.now = rig.now + Span::millis(10_000);
    for is_alive in [true, false] {
        rig.run();
        assert_eq!(rig.replica.store().lease(7).is_some(), is_alive);
    }
}

#[test]
fn continuous_rejected_revocations_do_not_defer_an_expiry() {
    let mut rig = Rig::with_lease();
    let revoke = Command::RevokeLeases { leases: vec![7] };
    let entry = raftwerk_kv::Request::tagged(99, 1, revoke).encode();
    rig.now = rig.now + Span::millis(10_000);
    for _ in 0..3 {
        rig.request(Request::Write(entry.clone().into()));
        rig.sync();
        let to = rig.replica.applicable();
        rig.replica.apply(rig.now, to, &mut rig.host);
    }
    assert_eq!(rig.replica.store().lease(7), None);
}

#[test]
fn a_node_that_has_stepped_down_says_nothing_about_the_times_of_leases() {
    for subject in [Subject::Renewal(7), Subject::LeaseTimes, Subject::Store] {
        let mut rig = Rig::with_lease();
        rig.request(read(subject));
        rig.drain();
        rig.step_down();
        let reply = rig.serve();
        assert_eq!(is_permitted(&reply), subject == Subject::Store);
        assert_eq!(reply == Some(LEADER_LOST), subject != Subject::Store);
    }
}

#[test]
fn a_late_renewal_learns_of_the_end_when_that_is_committed() {
    let mut rig = Rig::with_lease();
    rig.renew_late();
    assert!(is_permitted(&rig.run()));
    assert_eq!(rig.replica.store().lease(7), None);
}

#[test]
fn a_late_renewal_is_retried_if_the_leader_steps_down_first() {
    let mut rig = Rig::with_lease();
    rig.renew_late();
    rig.step_down();
    assert_eq!(rig.serve(), Some(LEADER_LOST));
}

#[test]
fn a_late_renewal_of_a_caller_that_is_gone_is_dropped() {
    let mut rig = Rig::with_lease();
    rig.renew_late();
    rig.replica.drop_abandoned(|()| true);
    assert_eq!(rig.run(), None);
}

#[test]
fn a_damaged_write_is_not_taken() {
    let mut rig = Rig::leading(Options::default());
    let reply = rig.ask(Request::Write(damaged_command()));
    assert_eq!(reply, Some(Reply::Write(WriteOutcome::Damaged)));
    assert_eq!(rig.replica.raft().view().last().index, Index(2));
    assert!(is_applied(&rig.ask(put())));
}

#[test]
fn a_damaged_entry_is_not_executed_and_halts_the_replica() {
    let mut rig = Rig::leading(Options::default());
    rig.propose_unchecked(damaged_command());
    assert_eq!(rig.ask(put()), None);
    assert_eq!(rig.replica.halted(), Some(Halt::Damaged(LogId::new(1, 3))));
    assert_eq!(rig.replica.store().revision(), 1);
}

/// The damaged entry at the end is a probe: the replica halts as soon as it verifies that far.
#[test]
fn applying_a_slice_of_the_backlog_reads_only_one_entry_beyond_it() {
    let mut rig = Rig::leading(Options::default());
    (0..1_000).for_each(|_| rig.request(put()));
    rig.propose_unchecked(damaged_command());
    rig.sync();
    let (first, to) = (rig.replica.applied().next(), rig.replica.applicable());
    let size = rig.replica.raft().entries(first, to).next().unwrap().size();
    let logged = rig.replica.snapshots.logged;
    for slices in 1..=100 {
        assert_eq!(rig.replica.halted(), None);
        rig.host.turn = Some(ApplyBudget::new(10));
        rig.replica.apply(rig.now, to, &mut rig.host);
        assert_eq!(rig.replica.store().revision(), 1 + 10 * slices);
        assert!(rig.host.offered <= 11 * slices);
        assert_eq!(rig.replica.snapshots.logged, logged + 10 * slices * size);
    }
    assert_eq!(
        rig.replica.halted(),
        Some(Halt::Damaged(LogId::new(1, to.0)))
    );
}

/// The store has the entry before it already, and the core does not know that: a snapshot would
/// hold more than its index says.
#[test]
fn an_entry_of_a_newer_version_is_not_skipped_and_no_snapshot_follows() {
    for content in [&[9, 0, 6][..], &[3, 0, 99, 1]] {
        let mut rig = Rig::leading(Options::default());
        rig.request(put());
        rig.propose_unchecked(raftwerk_kv::Request::sealed(content.to_vec()).into());
        rig.replica.input(rig.now, Input::DiskFull);
        assert_eq!(rig.ask(put()), None);
        let halt = Halt::Unreadable(LogId::new(1, 4));
        assert_eq!(rig.replica.halted(), Some(halt));
        assert_eq!(rig.replica.store().revision(), 2);
        assert_eq!(rig.replica.begin_snapshot(rig.now), None);
    }
}

/// A leader whose memory damages an entry before the others have it: none of them takes it, so it is
/// sent again, and only then the leader checks it.
#[test]
fn a_damaged_entry_is_noticed_when_it_is_sent_again() {
    let mut sent = applying::LastSent::default();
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
        sent.damaged_repeat(&message(to, Term(1), body))
    };
    let whole = || encoded(Command::put("x", "1"));
    assert_eq!(send(2, vec![whole()]), None);
    assert_eq!(send(2, vec![whole(), damaged_command()]), None, "first");
    assert_eq!(send(3, vec![whole(), damaged_command()]), None, "first");
    assert_eq!(send(2, vec![]), None, "a heartbeat");
    assert_eq!(send(2, vec![whole()]), None, "the whole one again");
    let again = send(2, vec![whole(), damaged_command()]);
    assert_eq!(again, Some(LogId::new(1, 3)));
}

#[test]
fn only_a_leader_compacts_and_one_step_at_a_time() {
    let (time, bytes) = (Some(Span::millis(100)), u64::MAX);
    let mut rig = Rig::leading(Options {
        retention: Some(crate::Retention {
            time,
            bytes,
            ceiling: u64::MAX,
        }),
        ..Options::default()
    });
    let first = raftwerk_kv::Request::raised(&encoded(Command::put("x", "1")), 6).unwrap();
    assert!(is_applied(&rig.ask(Request::Write(first.into()))));
    let entries = |rig: &Rig| rig.replica.raft().view().last().index.0;
    let before = entries(&rig);
    for _ in 0..5 {
        rig.now = rig.now + Span::millis(100);
        rig.drain();
    }
    assert_eq!(entries(&rig), before + 1);
    assert!(is_applied(&rig.ask(put())));
    assert_eq!(rig.replica.store().oldest_revision(), 2);
    rig.step_down();
    for _ in 0..5 {
        rig.now = rig.now + Span::millis(100);
        rig.sync();
    }
    assert_eq!(entries(&rig), before + 2);
    rig.replica.input(rig.now, Input::Fire(Timer::Election));
    (0..2).for_each(|_| assert_eq!(rig.run(), None));
    assert_eq!(
        rig.replica.store().oldest_revision(),
        3,
        "it counted as a follower"
    );
}

#[test]
fn a_lower_memory_limit_trims_the_log_and_a_higher_one_restores_the_threshold() {
    let mut config = Config::server(NodeId(1), ClusterId(1), 1);
    config.switches.snapshots = true;
    let durable = Durable::bootstrap(&Members::of_voters([NodeId(1)]));
    let (raft, mut rig) = (
        Raft::boot(config, durable, Time(0)).unwrap(),
        Rig::new(Options::default()),
    );
    rig.replica = Replica::new(raft, Store::new(), Options::default());
    rig.elect();
    for _ in 0..20 {
        let put = Command::put("x", vec![7; 50_000]);
        assert!(is_applied(&rig.ask(Request::Write(encoded(put)))));
    }
    let fit = |rig: &mut Rig, headroom| {
        let usage = MemoryUsage {
            headroom,
            replicas: 2,
            history: 0,
        };
        rig.replica.fit_memory(rig.now, usage);
        rig.sync();
        let view = rig.replica.raft().view();
        view.last().index.0 - view.base().index.0
    };
    assert!(!rig.replica.wants_snapshot());
    fit(&mut rig, 8 << 20);
    let meta = rig.replica.begin_snapshot(rig.now).unwrap();
    rig.replica.input(rig.now, Input::SnapshotTaken(meta));
    assert_eq!(fit(&mut rig, 8 << 20), 10);
    assert_eq!(fit(&mut rig, 2 << 20), 2);
    fit(&mut rig, u64::MAX);
    assert_eq!(
        rig.replica.raft().view().config().limits.snapshot_bytes,
        64 << 20
    );
}

#[test]
fn the_log_before_a_failed_snapshot_still_counts() {
    let mut rig = Rig::with_lease();
    let logged = rig.replica.snapshots.logged;
    assert!(logged > 0);
    rig.replica.input(rig.now, Input::SnapshotDamaged);
    assert!(rig.replica.begin_snapshot(rig.now).is_some());
    rig.replica.input(rig.now, Input::SnapshotFailed);
    assert_eq!(rig.replica.snapshots.logged, logged);
}

#[test]
fn histories_share_half_the_headroom() {
    let usage = MemoryUsage {
        headroom: 200,
        replicas: 4,
        history: 110,
    };
    assert_eq!(
        [110, 90, 20].map(|own| usage.history_limit(own)),
        [100, 80, 25]
    );
}
