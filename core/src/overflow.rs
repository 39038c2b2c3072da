//! Tests that a node halts, without a panic or wraparound, when a term, index or sequence number
//! overflows (pitfall E18).
//!
//! No real cluster gets this far, but a corrupt disk or a crafted file can.

use crate::io::{Durable, Fence, Output, ReadPath, Refusal};
use crate::membership::Members;
use crate::message::{Body, Standing};
use crate::payload::Payload;
use crate::state::State;
use crate::time::Time;
use crate::trace::{Role, Timer};
use crate::types::{
    ClusterId, Entry, EntryBody, HardState, Index, Lane, LogId, NodeId, Round, Term, Ticket,
    WriteSeq,
};
use crate::{Config, Message, Raft};

/// A single-node cluster that starts in this term.
fn single_node_in_term(term: u64) -> Raft {
    let config = Config::demo(NodeId(1), ClusterId(7), 1);
    let mut disk = Durable::bootstrap(&Members::of_voters([NodeId(1)]));
    disk.hard_state = HardState {
        term: Term(term),
        vote: None,
    };
    Raft::boot(config, disk, Time(0)).expect("boots")
}

/// Drains the node, completing each write immediately, and returns the outputs.
pub(crate) fn settle(raft: &mut Raft) -> Vec<Output> {
    let mut outputs = Vec::new();
    while let Some(output) = raft.poll() {
        outputs.push(output);
        let Some(Output::Write(write)) = outputs.last() else {
            continue;
        };
        // `persisted` is an input, so all remaining outputs must be polled before calling it.
        let seq = write.seq;
        while let Some(output) = raft.poll() {
            outputs.push(output);
        }
        raft.persisted(Time(0), seq);
    }
    raft.check().expect("invariants hold");
    outputs
}

/// A single-node cluster whose node has been elected.
pub(crate) fn leading() -> Raft {
    let mut raft = single_node_in_term(0);
    raft.fire(Time(0), Timer::Election);
    settle(&mut raft);
    assert_eq!(raft.view().role(), Role::Leader);
    raft
}

/// Whether the last output reports that the node halted because of an overflow.
fn reports_overflow(outputs: &[Output]) -> bool {
    let last = outputs.last();
    last == Some(&Output::Fenced(Fence::Overflow))
}

/// A node in the maximum term halts when it would start an election (pitfall E18).
#[test]
fn e18_term_overflow_halts() {
    for pre_vote in [true, false] {
        let mut raft = single_node_in_term(u64::MAX);
        raft.config.switches.pre_vote = pre_vote;
        raft.fire(Time(0), Timer::Election);
        assert!(reports_overflow(&settle(&mut raft)));
        assert_eq!(raft.view().fenced(), Some(Fence::Overflow));
    }
}

/// The maximum term itself is still usable (pitfall E18).
#[test]
fn e18_maximum_term_can_have_a_leader() {
    let mut raft = single_node_in_term(u64::MAX - 1);
    raft.fire(Time(0), Timer::Election);
    settle(&mut raft);
    assert_eq!(raft.view().role(), Role::Leader);
    assert_eq!(raft.view().term(), Term(u64::MAX));
}

/// A leader halts when the heartbeat round number overflows, whether a heartbeat or a read starts
/// the round (pitfall E18).
#[test]
fn e18_round_overflow_halts() {
    for by_read in [false, true] {
        let mut raft = leading();
        let State::Leader(state) = &mut raft.state else {
            unreachable!("it leads");
        };
        state.round = Round(u64::MAX);
        if by_read {
            raft.read(Time(0), Ticket(1), ReadPath::Leader)
                .expect("accepted");
        } else {
            raft.fire(Time(0), Timer::Heartbeat);
        }
        let outputs = settle(&mut raft);
        assert!(reports_overflow(&outputs));
        let is_read_failure = |output: &Output| matches!(output, Output::ReadFailed { .. });
        let failed_reads = outputs
            .iter()
            .filter(|output| is_read_failure(output))
            .count();
        let started_reads = usize::from(by_read);
        assert_eq!(failed_reads, started_reads);
        assert_eq!(
            raft.propose(Time(0), Ticket(2), Payload::from(&b"x"[..])),
            Err(Refusal::Fenced)
        );
    }
}

/// A node halts when its write sequence number overflows, and still reports the pending proposal's
/// outcome (pitfall E18).
#[test]
fn e18_write_sequence_overflow_halts() {
    let mut raft = leading();
    raft.durability.last_issued = WriteSeq(u64::MAX);
    raft.propose(Time(0), Ticket(1), Payload::from(&b"x"[..]))
        .expect("accepted");
    let outputs = settle(&mut raft);
    assert!(reports_overflow(&outputs), "{outputs:?}");
    let is_work = |output: &Output| {
        matches!(
            output,
            Output::Write(_) | Output::Send(_) | Output::Apply { .. }
        )
    };
    assert!(
        !outputs.iter().any(is_work),
        "a halted node requests no more work: {outputs:?}"
    );
    let settles_ticket = |output: &&Output| {
        matches!(
            output,
            Output::Settled {
                ticket: Ticket(1),
                ..
            }
        )
    };
    assert_eq!(
        outputs.iter().filter(settles_ticket).count(),
        1,
        "the ticket ends once"
    );
}

/// An impossible index in a message does not halt the receiver (pitfall E18).
#[test]
fn e18_impossible_indexes_are_ignored() {
    let mut raft = single_node_in_term(1);
    let entry = |index| Entry {
        id: LogId::new(1, index),
        body: EntryBody::Noop,
    };
    // Each case is a `prevLogIndex` and the entries that follow it.
    let cases = [
        (u64::MAX, vec![entry(u64::MAX)]),
        (u64::MAX, vec![entry(0)]),
        (u64::MAX - 1, vec![entry(u64::MAX)]),
        (u64::MAX, vec![]),
    ];
    for (prev, entries) in cases {
        let body = Body::Append {
            lane: Lane::default(),
            round: Round(u64::MAX),
            prev: LogId::new(1, prev),
            entries: entries.into(),
            commit: Index(u64::MAX),
            standing: Standing::default(),
        };
        let message = Message {
            cluster: ClusterId(7),
            from: NodeId(2),
            to: NodeId(1),
            term: Term(1),
            body,
        };
        raft.receive(Time(0), message);
        settle(&mut raft);
        // The log still holds only the bootstrap entry.
        assert_eq!(raft.view().last(), LogId::new(0, 1));
        assert_eq!(raft.view().fenced(), None);
    }
}

/// Index arithmetic returns `None` instead of wrapping (pitfall E18).
#[test]
fn e18_index_arithmetic_is_checked() {
    assert_eq!(Index(u64::MAX - 2).following(), Some(Index::LAST));
    assert_eq!(Index::LAST.following(), None);
    assert_eq!(Index::LAST.next(), Index(u64::MAX));
    assert_eq!(Index(u64::MAX).following(), None);
    assert_eq!(Index(7).plus(u64::MAX), None);
    assert_eq!(Index(7).plus(3), Some(Index(10)));
}
