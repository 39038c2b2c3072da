//! Flow control: batching, windows, size limits and recovery from lost messages (thesis 10.2).

use crate::kit::*;
use raftwerk_core::trace::Pace;
use raftwerk_core::*;

/// The entry count of each non-empty AppendEntries in flight to a node.
fn batch_sizes(cluster: &Cluster, to: u64) -> Vec<usize> {
    let messages = cluster
        .messages
        .iter()
        .filter(|message| message.to == NodeId(to));
    let counts = messages.filter_map(|message| match &message.body {
        Body::Append { entries, .. } if !entries.is_empty() => Some(entries.len()),
        _ => None,
    });
    counts.collect()
}

/// An entry larger than every flow control limit is still replicated, alone in its request (pitfall
/// R8).
#[test]
fn r8_oversized_entry_is_still_sent() {
    let mut cluster = Cluster::with(3, |config| {
        config.limits.append_bytes = 1;
        config.limits.window_bytes = 1;
        config.limits.uncommitted_bytes = 4_096;
        config.limits.command_bytes = 8_192;
    });
    cluster.elect(S1);
    let large = "x".repeat(8_192);
    cluster
        .propose(S1, Ticket(1), &large)
        .expect("a single command may exceed `uncommitted_bytes`");
    cluster.deliver_all();
    for ticket in 2..=5 {
        cluster.propose(S1, Ticket(ticket), "x").expect("accepted");
    }
    assert_eq!(batch_sizes(&cluster, S2), [1], "one at a time");
    cluster.run_for(Span::millis(200));
    assert!((1..=3).all(|id| cluster.applied_commands(id).len() == 5));
}

/// Proposals are accepted up to exactly `uncommitted_bytes`, and again after a commit (pitfall C5).
#[test]
fn c5_uncommitted_bytes_limit_is_exact() {
    let mut cluster = Cluster::with(3, |config| config.limits.uncommitted_bytes = 4_096);
    cluster.elect(S1);
    // Each entry has 32 bytes of overhead. So the first takes 4,032 bytes, and the remaining 64
    // fit a command of 32 bytes.
    cluster
        .propose(S1, Ticket(1), &"x".repeat(4_000))
        .expect("accepted");
    assert_eq!(
        cluster.propose(S1, Ticket(2), &"x".repeat(33)),
        Err(Refusal::Overloaded)
    );
    cluster
        .propose(S1, Ticket(3), &"x".repeat(32))
        .expect("just fits");
    assert_eq!(cluster.propose(S1, Ticket(4), ""), Err(Refusal::Overloaded));
    cluster.deliver_all();
    cluster
        .propose(S1, Ticket(5), "x")
        .expect("there is room again");
}

/// A conflicting log is repaired even if each request holds only one entry (pitfall R8).
#[test]
fn r8_conflict_is_repaired_with_one_entry_per_request() {
    let small = |config: &mut Config| config.limits.append_bytes = 1;
    let mut cluster = Cluster::with(3, small);
    cluster.elect(S1);
    cluster.partition(&[S3], &[S1, S2]);
    for ticket in 1..=5 {
        cluster.propose(S1, Ticket(ticket), "x").expect("accepted");
    }
    cluster.deliver_all();
    // A leader of term 2 gives S3 three entries that conflict with S1's log at indexes 3 to 5.
    cluster.inject(
        S2,
        S3,
        Term(2),
        append(
            Term(2),
            Round(1),
            Prev(LogId::new(1, 2)),
            &[LogId::new(2, 3), LogId::new(2, 4), LogId::new(2, 5)],
            LeaderCommit(0),
        ),
    );
    cluster.blocked_links.clear();
    cluster.run_for(Span::millis(2_000));
    assert_eq!(cluster.log_terms(S3), cluster.log_terms(S1));
    assert_eq!(cluster.applied_commands(S3).len(), 5);
}

/// While the leader is probing a peer, new proposals send no further requests to it (pitfall R10).
#[test]
fn r10_one_probe_is_in_flight() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    // The report of a broken link makes the leader go back to probing S2.
    cluster.feed(S1, [Input::Link(NodeId(S2), LINK_DOWN)]);
    for ticket in 1..=5 {
        cluster.propose(S1, Ticket(ticket), "x").expect("accepted");
    }
    assert_eq!(batch_sizes(&cluster, S2).len(), 1);
}

/// Rejections of several pipelined requests cause only one probe (pitfall R10).
#[test]
fn r10_pipelined_rejections_cause_one_probe() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    cluster.propose(S1, Ticket(1), "a").expect("accepted");
    cluster.propose(S1, Ticket(2), "b").expect("accepted");
    assert_eq!(batch_sizes(&cluster, S2), [1, 1]);
    cluster.messages.clear();
    // The leader receives four rejections, each of which says that S2 lacks entry 3 or entry 4.
    // The first makes the leader send a probe, and the other three must not add another.
    for prev in [3, 4, 4, 3].map(|index| LogId::new(1, index)) {
        cluster.inject(
            S2,
            S1,
            Term(1),
            append_reply(
                Term(1),
                Round(1),
                refused(Prev(prev), Hint(BOOTSTRAP_ENTRY)),
            ),
        );
    }
    assert_eq!(batch_sizes(&cluster, S2).len(), 1);
}

/// If every request in a full flow control window is lost, heartbeat replies trigger a resend
/// (pitfall R11). `pace` is the peer's replication mode.
#[test]
fn r11_lost_window_is_resent() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    for ticket in 1..=6 {
        cluster.propose(S1, Ticket(ticket), "x").expect("accepted");
        cluster.messages.clear();
    }
    let has_full_window = |peer: &Peer| peer.full && peer.pace == Pace::Replicate;
    assert!(cluster.view(S1).peers().iter().all(has_full_window));
    cluster.fire_heartbeat_timer(S1);
    assert_eq!(
        (batch_sizes(&cluster, S2).len(), cluster.messages.len()),
        (0, 2),
        "one empty append each"
    );
    cluster.run_for(Span::millis(400));
    assert_eq!(cluster.leaders(), [S1]);
    assert!((1..=3).all(|id| cluster.applied_commands(id).len() == 6));
    let has_empty_window = |peer: &Peer| peer.in_flight == 0 && !peer.full;
    assert!(
        cluster.view(S1).peers().iter().all(has_empty_window),
        "nothing leaked"
    );
}

/// A lost probe is resent (pitfall R11). There are no further writes, so a heartbeat reply must
/// trigger the retry.
#[test]
fn r11_lost_probe_is_resent() {
    let mut cluster = Cluster::new(3);
    cluster.elect_without_replicating(S1);
    assert_eq!(cluster.peer(S1, S2).pace, Pace::Probe);
    cluster.messages.clear();
    cluster.run_for(Span::millis(400));
    assert_eq!(cluster.leaders(), [S1]);
    assert_eq!(cluster.view(S1).commit(), cluster.view(S1).last().index);
}

/// Entries that a follower loses in a crash are resent (pitfall R11). The follower received the
/// entry but had not synced it. Nothing is in flight, so heartbeat replies must reveal the loss.
#[test]
fn r11_entries_lost_in_a_crash_are_resent() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    cluster.partition(&[S1, S2], &[S3]);
    cluster.slow_disks.insert(S2);
    cluster.propose(S1, Ticket(1), "x").expect("accepted");
    cluster.deliver_all();
    cluster.fire_heartbeat_timer(S1);
    cluster.deliver_all();
    assert_eq!(cluster.peer(S1, S2).in_flight, 0, "all of it was received");
    cluster.slow_disks.remove(&S2);
    cluster.restart(S2);
    cluster.run_for(Span::millis(400));
    assert_eq!(cluster.leaders(), [S1]);
    assert_eq!(
        (cluster.applied_commands(S1), cluster.applied_commands(S2)),
        (vec!["x".into()], vec!["x".into()])
    );
}

/// Entries that do not fit in the flow control window wait, and then share one request (pitfall
/// R12).
#[test]
fn r12_a_small_window_makes_large_batches() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    let window = config(S1).limits.window_messages;
    for ticket in 1..=50 {
        cluster.propose(S1, Ticket(ticket), "x").expect("accepted");
    }
    assert_eq!(
        batch_sizes(&cluster, S2),
        vec![1; window],
        "no more until one is answered"
    );
    assert_eq!(cluster.peer(S1, S2).in_flight, window);
    cluster.deliver_if(|message| matches!(message.body, Body::Append { .. }));
    cluster.deliver_if(|message| message.from == NodeId(S2));
    assert_eq!(batch_sizes(&cluster, S2), [50 - window], "the rest in one");
    cluster.deliver_all();
    assert_eq!(cluster.node(S1).completed.len(), 50);
}

/// The flow control window limits bytes as well as messages (pitfall R12).
#[test]
fn r12_a_window_is_bounded_in_bytes() {
    let mut cluster = Cluster::with(3, |config| {
        config.limits.window_messages = 100;
        config.limits.window_bytes = 1_000;
        config.limits.append_bytes = 300;
    });
    cluster.elect(S1);
    for ticket in 1..=50 {
        cluster
            .propose(S1, Ticket(ticket), &"x".repeat(100))
            .expect("accepted");
    }
    let sent: usize = batch_sizes(&cluster, S2).iter().sum();
    assert_eq!(
        sent, 8,
        "the eighth 132-byte entry exceeds the 1,000-byte window"
    );
}

/// Each rejected request says why: not the leader, too large, overloaded or disabled.
#[test]
fn rejections_report_their_cause() {
    let mut cluster = Cluster::with(3, |config| {
        config.limits.command_bytes = 100;
        config.limits.uncommitted_bytes = 4_096;
        config.switches.quorum_reads = false;
    });
    let no_leader = Refusal::NotLeader {
        hint: None,
        term: Term(0),
    };
    assert_eq!(cluster.propose(S2, Ticket(1), "x"), Err(no_leader));
    cluster.elect(S1);
    let hint = Refusal::NotLeader {
        hint: Some(NodeId(S1)),
        term: Term(1),
    };
    assert_eq!(cluster.propose(S2, Ticket(1), "x"), Err(hint));
    assert_eq!(
        cluster.propose(S1, Ticket(2), &"x".repeat(101)),
        Err(Refusal::TooLarge)
    );

    // Fill the limit on uncommitted bytes. Each entry has 32 bytes of overhead.
    let command = &"x".repeat(90);
    let accepted_proposals =
        (10..1_000).take_while(|ticket| cluster.propose(S1, Ticket(*ticket), command).is_ok());
    assert_eq!(
        accepted_proposals.count(),
        4_096 / (90 + 32),
        "each entry counts as 90 + 32 bytes"
    );
    assert_eq!(
        cluster.propose(S1, Ticket(5_000), command),
        Err(Refusal::Overloaded)
    );
    cluster.deliver_all();
    assert_eq!(
        cluster.propose(S1, Ticket(5_001), command),
        Ok(()),
        "room again"
    );
    for path in [ReadPath::Quorum, ReadPath::Lease] {
        assert_eq!(cluster.read(S1, Ticket(1), path), Err(Refusal::Disabled));
    }
}

#[test]
fn proposals_before_one_drain_are_batched() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    cluster.auto_persist = false;
    let propose = |ticket| Input::Propose(Ticket(ticket), Payload::from(&b"x"[..]));
    let results = cluster.feed(S1, (0..500).map(propose));
    assert!(results.iter().all(Result::is_ok));
    assert_eq!(cluster.node(S1).writes.len(), 1);
    assert_eq!(cluster.node(S1).writes[0].append.len(), 500);
    // 500 entries of 33 bytes are a little more than one append of 16 KiB.
    assert_eq!(batch_sizes(&cluster, S2), [496, 4]);
}

/// A follower does not reply to a message that only reports a new commit index. If that message is
/// lost, the next heartbeat repeats the index.
#[test]
fn commit_notification_needs_no_reply() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    cluster.deliver_all();
    cluster
        .propose(S1, Ticket(7), "a")
        .expect("the node is the leader");
    cluster.deliver_if(|message| matches!(message.body, Body::Append { .. }));
    cluster.deliver_if(|message| matches!(message.body, Body::AppendReply { .. }));
    let commit = cluster.view(S1).commit();
    cluster.messages.retain(|message| message.to != NodeId(S3));
    assert_eq!(cluster.messages.len(), 1, "the notice to 3 is lost");
    // S2 learns the commit index, and sends no reply.
    cluster.deliver_if(|message| message.to == NodeId(S2));
    assert_eq!(
        (cluster.view(S2).commit(), cluster.messages.len()),
        (commit, 0)
    );
    assert!(cluster.view(S3).commit() < commit);
    // S3 learns the commit index from the next heartbeat, to which both followers reply.
    cluster.fire_heartbeat_timer(S1);
    assert_eq!(cluster.deliver_if(|message| message.from == NodeId(S1)), 2);
    assert_eq!(
        (cluster.view(S3).commit(), cluster.messages.len()),
        (commit, 2)
    );
}

/// A follower with a slow disk acknowledges an entry only once it is durable. But it replies at
/// once to an empty request in two cases: it has not acknowledged the request's previous entry, or
/// the request starts a new heartbeat round.
#[test]
fn empty_probe_gets_a_reply_despite_a_slow_disk() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    cluster.deliver_all();
    cluster.auto_persist = false;
    let round = 1;
    let last = cluster.view(S2).last().index.0;
    let replies = |cluster: &Cluster| {
        cluster
            .messages
            .iter()
            .filter(|message| message.from == NodeId(S2))
            .count()
    };
    // S2 receives one more entry, which its disk does not store yet.
    let more = append(
        Term(1),
        Round(round),
        Prev(LogId::new(1, last)),
        &[LogId::new(1, last + 1)],
        LeaderCommit(0),
    );
    cluster.inject(S1, S2, Term(1), more);
    assert_eq!(replies(&cluster), 0, "it is not on disk yet");
    cluster.inject(
        S1,
        S2,
        Term(1),
        heartbeat(
            Term(1),
            Round(round),
            Prev(LogId::new(1, last + 1)),
            LeaderCommit(0),
        ),
    );
    assert_eq!(replies(&cluster), 1, "an unacknowledged index gets a reply");
    cluster.inject(
        S1,
        S2,
        Term(1),
        heartbeat(
            Term(1),
            Round(round),
            Prev(LogId::new(1, last)),
            LeaderCommit(0),
        ),
    );
    assert_eq!(replies(&cluster), 1, "an acknowledged index needs no reply");
    cluster.inject(
        S1,
        S2,
        Term(1),
        heartbeat(
            Term(1),
            Round(round + 99),
            Prev(LogId::new(1, last)),
            LeaderCommit(0),
        ),
    );
    assert_eq!(replies(&cluster), 2, "a new round gets a reply");
}

/// S1 leads, and all have acknowledged index 2 in round 1.
fn cluster_acknowledged_to_index_2() -> Cluster {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    cluster
}

#[test]
fn a_repeated_append_is_acknowledged_again() {
    let mut cluster = cluster_acknowledged_to_index_2();
    // The leader repeats entry 2, which S2 has already acknowledged.
    cluster.inject(
        S1,
        S2,
        Term(1),
        append(
            Term(1),
            Round(1),
            Prev(BOOTSTRAP_ENTRY),
            &[LogId::new(1, 2)],
            LeaderCommit(0),
        ),
    );
    let acknowledges = |body: &Body| matches!(body, Body::AppendReply { result, .. } if *result == accepted(Index(2)));
    assert!(cluster.is_in_flight(S2, S1, acknowledges));
}

/// The leader's log ends at index 3. It ignores a reply that claims more entries on disk
/// (`durable`) than were received, or more received entries than exist.
#[test]
fn impossible_acknowledgement_is_ignored() {
    for (durable, received) in [(Index(3), Index(2)), (Index(3), Index(4))] {
        let mut cluster = cluster_acknowledged_to_index_2();
        cluster.propose(S1, Ticket(1), "x").expect("accepted");
        let result = AppendResult::Accepted { durable, received };
        cluster.inject(S2, S1, Term(1), append_reply(Term(1), Round(1), result));
        assert_eq!(cluster.peer(S1, S2).matched, Index(2));
    }
}

#[test]
fn reordered_request_is_lost_only_after_a_heartbeat() {
    // S2 answers a heartbeat that was sent after "x", but does not have "x" yet. The request may
    // just have been overtaken. So the leader considers it lost, and goes back to probing, only
    // once it is more than one heartbeat interval old.
    for (micros_late, pace) in [(0, Pace::Replicate), (1, Pace::Probe)] {
        let mut cluster = cluster_acknowledged_to_index_2();
        cluster.propose(S1, Ticket(1), "x").expect("accepted");
        cluster.fire_heartbeat_timer(S1);
        cluster.now = cluster.now + config(S1).timing.heartbeat + Span(micros_late);
        cluster.inject(
            S2,
            S1,
            Term(1),
            append_reply(Term(1), Round(2), accepted(Index(2))),
        );
        assert_eq!(cluster.peer(S1, S2).pace, pace);
    }
}

/// S2 rejects the request that follows entry 2, but has since acknowledged entry 2 in the same
/// heartbeat round. The leader's state for S2 must not change.
#[test]
fn stale_rejection_is_ignored() {
    let mut cluster = cluster_acknowledged_to_index_2();
    let before = cluster.peer(S1, S2);
    cluster.inject(
        S2,
        S1,
        Term(1),
        append_reply(
            Term(1),
            Round(1),
            refused(Prev(LogId::new(1, 2)), Hint(BOOTSTRAP_ENTRY)),
        ),
    );
    assert_eq!(cluster.peer(S1, S2), before);
}
