//! Checks that each invariant detects its violation. A correct node never violates one, so the
//! tests corrupt its fields directly.

use crate::io::{Durable, Output};
use crate::membership::Members;
use crate::message::{AppendResult, Body, Message};
use crate::progress::Progress;
use crate::state::State;
use crate::time::{Span, Time};
use crate::trace::{Role, Timer};
use crate::types::{
    ClusterId, Entry, EntryBody, HardState, Index, Lane, LogId, NodeId, Round, Term, WriteSeq,
};
use crate::{Config, Raft};

/// A freshly bootstrapped voter in a three-node cluster.
fn voter_of_three() -> Raft {
    let config = Config::demo(NodeId(1), ClusterId(7), 1);
    let members = Members::of_voters([1, 2, 3].map(NodeId));
    let mut raft = Raft::boot(config, Durable::bootstrap(&members), Time(0)).expect("boots");
    drain(&mut raft);
    raft
}

/// Polls all outputs, checks the invariants, and returns the sequence numbers of the writes.
fn drain(raft: &mut Raft) -> Vec<WriteSeq> {
    let outputs: Vec<Output> = std::iter::from_fn(|| raft.poll()).collect();
    raft.check().expect("invariants hold");
    let seq = |output: &Output| match output {
        Output::Write(write) => Some(write.seq),
        _ => None,
    };
    outputs.iter().filter_map(seq).collect()
}

/// Handles outputs until the node is idle, completing each write immediately.
fn settle(raft: &mut Raft) {
    while let Some(seq) = drain(raft).last() {
        raft.persisted(raft.now, *seq);
    }
}

/// Delivers a message of term 1.
fn receive_from_s2(raft: &mut Raft, body: Body) {
    let message = Message {
        cluster: ClusterId(7),
        from: NodeId(2),
        to: NodeId(1),
        term: Term(1),
        body,
    };
    raft.receive(raft.now, message);
}

fn noop(term: u64, index: u64) -> Entry {
    Entry {
        id: LogId::new(term, index),
        body: EntryBody::Noop,
    }
}

/// The first replication session of term 1.
fn lane() -> Lane {
    Lane {
        term: Term(1),
        membership: Index(1),
        generation: 0,
    }
}

/// A candidate in term 1, whose vote is not durable yet.
fn campaigning() -> Raft {
    let mut raft = voter_of_three();
    raft.config.switches.pre_vote = false;
    raft.fire(Time(0) + Span::millis(1_000), Timer::Election);
    drain(&mut raft);
    assert_eq!(raft.view().role(), Role::Candidate);
    raft
}

/// The leader of term 1, whose no-op at index 2 is durable.
fn leading() -> Raft {
    let mut raft = campaigning();
    raft.persisted(raft.now, WriteSeq(1));
    settle(&mut raft);
    receive_from_s2(&mut raft, Body::VoteReply { granted: true });
    settle(&mut raft);
    assert_eq!(raft.view().role(), Role::Leader);
    raft
}

/// A follower of S2 in term 1, whose entry 2 is not durable yet.
fn following() -> Raft {
    let mut raft = voter_of_three();
    let body = Body::Append {
        lane: lane(),
        round: Round(1),
        prev: LogId::new(0, 1),
        entries: [noop(1, 2)].into(),
        commit: Index(0),
        standing: crate::Standing::default(),
    };
    receive_from_s2(&mut raft, body);
    drain(&mut raft);
    raft
}

/// Corrupts a valid node with `change`, and returns the name of the violated invariant.
fn violation_after(mut raft: Raft, change: impl FnOnce(&mut Raft)) -> &'static str {
    raft.check().expect("valid before the change");
    change(&mut raft);
    raft.check().expect_err("broken by the change").name
}

/// The commit index must be neither behind nor ahead of what a majority has on disk.
#[test]
fn detects_wrong_commit_index() {
    // S2 acknowledges the leader's no-op at index 2, which commits it.
    let mut raft = leading();
    let result = AppendResult::Accepted {
        durable: Index(2),
        received: Index(2),
    };
    let body = Body::AppendReply {
        lane: lane(),
        round: Round(1),
        result,
        token: crate::AgeToken::default(),
    };
    receive_from_s2(&mut raft, body);
    settle(&mut raft);
    assert_eq!(raft.view().commit(), Index(2));
    let behind = |raft: &mut Raft| {
        raft.commit_index = Index(0);
        raft.last_delivered = Index(0);
        raft.last_applied = Index(0);
    };
    assert_eq!(
        violation_after(raft, behind),
        "a leader commits all that a majority has on disk"
    );
    // A new leader has no acknowledgement yet, so its no-op must not be committed.
    let ahead = |raft: &mut Raft| raft.commit_index = Index(2);
    assert_eq!(
        violation_after(leading(), ahead),
        "a leader commits what a majority has on disk"
    );
}

/// Each case corrupts one index. `last_delivered` is the last one handed to the state machine.
#[test]
fn detects_inconsistent_indexes() {
    // A new voter has one entry, which is neither committed nor in a snapshot.
    let applied = |raft: &mut Raft| raft.last_applied = Index(1);
    let name = "applied, commit and last index are in order";
    assert_eq!(violation_after(voter_of_three(), applied), name);
    // The follower has entry 2 in memory, but not on disk.
    let handed_out = |raft: &mut Raft| {
        raft.commit_index = Index(2);
        raft.last_delivered = Index(2);
    };
    let name = "only durable entries are applied";
    assert_eq!(violation_after(following(), handed_out), name);
    let dropped = |raft: &mut Raft| _ = raft.log.trim(Index(1));
    let name = "what was dropped from the log is in a snapshot";
    assert_eq!(violation_after(voter_of_three(), dropped), name);
}

/// Each case corrupts the `nextIndex`, `matchIndex` or flow control window of every peer.
#[test]
fn detects_inconsistent_peer_progress() {
    let corrupt_peers = |corrupt: fn(&mut Progress)| {
        move |raft: &mut Raft| {
            if let State::Leader(leading) = &mut raft.state {
                leading.peers.iter_mut().for_each(|(_, peer)| corrupt(peer));
            }
        }
    };
    let next_before_log = corrupt_peers(|peer| peer.next_index = Index(0));
    assert_eq!(
        violation_after(leading(), next_before_log),
        "what is sent next is in the log"
    );
    let name = "next stays above match, match inside the log";
    let next_equals_match = corrupt_peers(|peer| {
        peer.next_index = Index(1);
        peer.match_index = Index(1);
    });
    assert_eq!(violation_after(leading(), next_equals_match), name);
    let match_beyond_log = corrupt_peers(|peer| {
        peer.next_index = Index(9);
        peer.match_index = Index(8);
    });
    assert_eq!(violation_after(leading(), match_beyond_log), name);
    let wrong_byte_count = corrupt_peers(|peer| peer.in_flight_bytes = 1);
    assert_eq!(
        violation_after(leading(), wrong_byte_count),
        "the byte count of the window is exact"
    );
}

/// An entry from an earlier term stays uncommitted even on a majority (paper 5.4.2).
#[test]
fn uncommitted_entry_from_an_earlier_term_is_valid() {
    let raft = leading();
    assert_eq!(raft.view().commit(), Index(0), "entry 1 is from term 0");
    raft.check().expect("invariants hold");
}

#[test]
fn detects_wrong_election_timer() {
    let late = |raft: &mut Raft| raft.election.due = Time::NEVER;
    let name = "a node that does not lead has an election timer";
    for raft in [voter_of_three(), campaigning(), following()] {
        assert_eq!(violation_after(raft, late), name);
    }
    let zero_timeout = |raft: &mut Raft| raft.election.due = raft.election.set;
    assert_eq!(violation_after(following(), zero_timeout), name);
    let running = |raft: &mut Raft| raft.reset_election_timer();
    assert_eq!(
        violation_after(leading(), running),
        "a leader has no election timer"
    );
}

/// State that is not durable must be part of a write in flight.
#[test]
fn detects_missing_write() {
    let forget_pending_writes = |raft: &mut Raft| {
        let disk = &raft.durability;
        let hard_state = disk.hard_state;
        let index = disk.index;
        raft.durability = crate::durability::Durability::new(hard_state, index, None);
    };
    for raft in [campaigning(), following()] {
        assert_eq!(
            violation_after(raft, forget_pending_writes),
            "what the disk lacks is on its way"
        );
    }
}

/// A vote reply may be withheld only for the chosen candidate, and only until the vote is durable.
#[test]
fn detects_needlessly_held_vote() {
    let mut raft = voter_of_three();
    raft.now = Time(0) + Span::millis(1_000);
    let last = raft.log.last();
    let transfer = false;
    receive_from_s2(&mut raft, Body::Vote { last, transfer });
    drain(&mut raft);
    assert_eq!(raft.held_vote, Some(NodeId(2)));
    let name = "a vote is held while the disk lacks it";
    let another = |raft: &mut Raft| raft.held_vote = Some(NodeId(3));
    assert_eq!(violation_after(raft.clone(), another), name);
    let written = |raft: &mut Raft| raft.durability.hard_state = raft.hard_state;
    assert_eq!(violation_after(raft, written), name);
}

#[test]
fn detects_miscounted_own_vote() {
    let name = "a candidate counts itself when the disk has its vote";
    let early = |raft: &mut Raft| {
        if let State::Candidate { votes, .. } = &mut raft.state {
            votes.insert(NodeId(1), true);
        }
    };
    assert_eq!(violation_after(campaigning(), early), name);
    let late = |raft: &mut Raft| raft.durability.hard_state = raft.hard_state;
    assert_eq!(violation_after(campaigning(), late), name);
    let another = |raft: &mut Raft| raft.hard_state.vote = Some(NodeId(2));
    assert_eq!(violation_after(campaigning(), another), name);
}

/// A follower must acknowledge exactly the durable entries that it has matched ("proven") against
/// the leader's log.
#[test]
fn detects_early_or_late_acknowledgement() {
    let name = "what is on disk and proven is acknowledged";
    // The follower has matched entry 2, which is neither durable nor acknowledged yet.
    let late = |raft: &mut Raft| raft.durability.index = Index(2);
    assert_eq!(violation_after(following(), late), name);
    let early = |raft: &mut Raft| raft.ack.acknowledged = Index(3);
    assert_eq!(violation_after(following(), early), name);
    let unsent_reply = |raft: &mut Raft| raft.ack.reply_due = true;
    assert_eq!(
        violation_after(following(), unsent_reply),
        "what needs no disk is answered at once"
    );
}

#[test]
#[cfg(all(feature = "self-checks", debug_assertions))]
#[should_panic(expected = "a leader has no election timer")]
fn self_check_panics_on_a_violation() {
    let mut raft = leading();
    raft.reset_election_timer();
    raft.fire(raft.now, Timer::Heartbeat);
    while raft.poll().is_some() {}
}

#[test]
fn halted_node_may_have_unwritten_state() {
    let mut raft = campaigning();
    // The write of the candidate's term and vote fails, so they stay in memory only. `drain` checks
    // the invariants, and must accept this because the node has halted.
    raft.persist_failed(raft.now, WriteSeq(1));
    drain(&mut raft);
    let HardState { term, .. } = raft.hard_state;
    assert_eq!((term, raft.view().fenced().is_some()), (Term(1), true));
}

#[test]
fn detects_timer_beyond_the_maximum_timeout() {
    let mut raft = following();
    raft.election.due = raft.election.set + raft.config.timing.election_max;
    let longer = |raft: &mut Raft| raft.election.due.0 += 1;
    let name = "a node that does not lead has an election timer";
    assert_eq!(violation_after(raft, longer), name);
}

/// The message has the node, the invariant and the values. "Proven" is the last index known to
/// match the leader's log.
#[test]
fn violation_names_node_invariant_and_values() {
    let mut raft = voter_of_three();
    raft.leader_match.index = Index(5);
    let text = raft.check().expect_err("broken").to_string();
    assert_eq!(
        text,
        "S1: what is proven is in the log (proven 5, last 0:1)"
    );
}
