//! When a sole voter campaigns, and what stops it.

use super::*;
use raftwerk_core::{AppendResult, Entry, HardState, Lane, Round, Standing};
use std::assert_matches;

const CONTACT_TIME: Span = Span::millis(2_500);

/// The last entry of the restarted replica.
const LAST: LogId = LogId {
    term: Term(2),
    index: Index(2),
};

/// A replica of these voters that has just restarted in term 2.
fn restarted(voters: &[u64], lease_reads: bool, newer_log: Option<LogId>) -> Harness {
    let mut durable =
        Durable::bootstrap(&Members::of_voters(voters.iter().copied().map(ReplicaId)));
    durable.hard_state = HardState {
        term: LAST.term,
        vote: None,
    };
    durable.entries.push(no_op(LAST));
    let mut config = Config::server(ReplicaId(1), ClusterId(1), 1);
    if lease_reads {
        config.switches.lease_reads = true;
        config.timing.election_min = Span::millis(3_000);
        config.timing.election_max = Span::millis(6_000);
        config.timing.transfer_limit = config.timing.election_max;
    }
    let raft = Raft::boot(config, durable, Time(0)).unwrap();
    let mut harness = Harness::new(ReplicaOptions::default());
    harness.replica = Replica::new(raft, Store::new(), ReplicaOptions::server());
    harness
        .replica
        .await_former_peers(Time(0), CONTACT_TIME, newer_log);
    harness.sync();
    harness
}

fn alone() -> Harness {
    restarted(&[1], false, None)
}

fn no_op(id: LogId) -> Entry {
    let body = EntryBody::Noop;
    Entry { id, body }
}

fn append(term: u64, prev: LogId, entries: Vec<Entry>) -> Message {
    let body = Body::Append {
        lane: Lane::default(),
        round: Round(1),
        prev,
        entries: entries.into(),
        commit: Index(0),
        standing: Standing::default(),
    };
    message(1, Term(term), body)
}

fn pre_vote(term: u64, last: LogId) -> Message {
    let proposed = Term(term + 1);
    message(1, Term(term), Body::PreVote { proposed, last })
}

impl Harness {
    fn receive(&mut self, message: Message) {
        self.replica.input(self.now, ReplicaInput::Message(message));
    }

    /// Fires every timer for a minute. Returns when the replica became the leader, if it did.
    fn elected_at(&mut self) -> Option<Time> {
        let end = self.now + Span::millis(60_000);
        self.sync();
        while self.replica.timer() < end {
            self.now = self.replica.timer();
            self.replica.input(self.now, ReplicaInput::Deadline);
            self.sync();
            if self.replica.raft().view().role() == Role::Leader {
                return Some(self.now);
            }
        }
        None
    }
}

/// Its election timer expires twice or more during the wait.
#[test]
fn campaigns_exactly_when_former_peers_have_had_their_time() {
    assert_eq!(alone().elected_at(), Some(Time(0) + CONTACT_TIME));
}

#[test]
fn pause_and_promise_not_to_vote_extend_the_wait() {
    let mut paused = alone();
    let pause = Span::millis(9_000);
    paused.now = Time(0) + pause;
    paused
        .replica
        .input(paused.now, ReplicaInput::Resumed(pause));
    assert_eq!(paused.elected_at(), Some(Time(0) + pause + CONTACT_TIME));
    let promise_end = Time(0) + Span::millis(3_000);
    assert_eq!(restarted(&[1], true, None).elected_at(), Some(promise_end));
}

#[test]
fn replica_with_other_voters_is_left_to_raft() {
    let mut harness = restarted(&[1, 9], false, None);
    harness.receive(append(3, LogId::new(3, 9), Vec::new()));
    assert_eq!(harness.replica.take_newer_log(), None);
    assert!(harness.replica.may_campaign(Time(0)));
}

#[test]
fn newer_log_bars_every_timer_also_after_a_restart() {
    let proofs: [fn(&mut Harness); 3] = [
        |harness| harness.receive(append(3, LogId::new(3, 9), Vec::new())),
        |harness| harness.receive(pre_vote(2, LogId::new(2, 3))),
        |harness| harness.replica.on_peer_commit(Index(3)),
    ];
    for prove in proofs {
        let mut harness = alone();
        prove(&mut harness);
        harness.sync();
        let hint = ReplicaInput::PeerStopped(ReplicaId(9));
        harness.replica.input(harness.now, hint);
        assert_eq!(harness.elected_at(), None);
        let timeout = ReplicaInput::Fire(Timer::Election);
        harness.replica.input(harness.now, timeout);
        let view = harness.replica.raft().view();
        assert_eq!((view.role(), view.leader()), (Role::Follower, None));

        let stored = harness.replica.take_newer_log();
        assert_eq!(restarted(&[1], false, stored).elected_at(), None);
    }
}

#[test]
fn outdated_replica_reports_its_loss_and_recovers_with_its_log() {
    let mut harness = alone();
    harness.receive(append(3, LogId::new(3, 3), Vec::new()));
    harness.sync();
    harness.receive(append(3, LogId::new(3, 3), Vec::new()));
    let Some(Output::Send(reply)) = harness.replica.poll() else {
        panic!("there is no reply");
    };
    assert_matches!(
        reply.body,
        Body::AppendReply {
            result: AppendResult::Lacking { .. },
            ..
        }
    );
    harness.sync();
    harness.receive(append(3, LAST, vec![no_op(LogId::new(3, 3))]));
    assert!(!harness.replica.is_outdated());
    assert!(harness.elected_at().is_some());
}

/// These peers meet a cluster that has really shrunk to one voter.
#[test]
fn old_members_and_learners_bar_nothing() {
    let visits: [fn(&mut Harness); 4] = [
        // A removed member has kept raising its term.
        |harness| harness.receive(pre_vote(50, LogId::new(1, 99))),
        // A deposed leader has woken from a pause.
        |harness| harness.receive(append(1, LogId::new(1, 99), Vec::new())),
        // The leader that removed itself has entries that were never committed.
        |harness| harness.receive(append(2, LogId::new(2, 9), Vec::new())),
        |harness| harness.replica.on_peer_commit(LAST.index),
    ];
    for visit in visits {
        let mut harness = alone();
        visit(&mut harness);
        assert!(harness.elected_at().is_some());
        assert_eq!(harness.replica.take_newer_log(), None);
    }
}

#[test]
fn leader_that_learns_of_its_rollback_acknowledges_nothing_more() {
    let mut harness = alone();
    harness.elected_at();
    assert!(is_applied(&harness.call(put())));
    harness.replica.on_peer_commit(Index(99));
    assert_matches!(
        harness.call(put()),
        Some(Reply::Write(WriteOutcome::Rejected(_)))
    );
}
