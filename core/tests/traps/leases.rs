//! Lease reads, and the voters' promise not to vote on which they depend (thesis 6.4.1).

use crate::kit::*;
use raftwerk_core::trace::{FallBack, Kind, ReadProof, Role, Silence, VoteRefusal};
use raftwerk_core::*;
use std::assert_matches;

/// The `transfer` flag of RequestVote. A leadership transfer is exempt from a promise not to vote.
const TRANSFER: bool = true;
const NO_TRANSFER: bool = false;

pub fn enable_leases(config: &mut Config) {
    config.switches.lease_reads = true;
}

/// S1 leads at 10 s, and all know that "x" is committed at 3.
pub fn cluster_with_x_at_index_3(size: u64) -> Cluster {
    let mut cluster = Cluster::with(size, enable_leases);
    cluster.now = MUCH_LATER;
    cluster.elect(S1);
    cluster.propose(S1, Ticket(1), "x").expect("accepted");
    cluster.run_for(Span::millis(100));
    cluster
}

pub fn timing() -> Timing {
    config(S1).timing
}

pub fn has_lease(cluster: &Cluster, id: u64) -> bool {
    cluster
        .view(id)
        .lease()
        .is_some_and(|end| end > cluster.now)
}

/// Whether the node rejected a vote because of a promise not to vote that had this cause.
fn rejected_by_promise(cluster: &Cluster, id: u64, reason: Silence) -> bool {
    cluster.has_event(id, |kind| match kind {
        Kind::RefusedVote {
            reason: VoteRefusal::Silent { why: actual, .. },
            ..
        } => *actual == reason,
        _ => false,
    })
}

/// Asks a node for its vote in a newer term. Returns whether it was granted.
fn request_vote(cluster: &mut Cluster, from: u64, to: u64, term: Term, transfer: bool) -> bool {
    // The candidate claims a log that is newer than any voter's, so its log never causes a
    // rejection.
    let last = LogId::new(term.0 - 1, 90);
    cluster.inject(from, to, term, Body::Vote { last, transfer });
    // Drop the reply.
    let before = cluster.messages.len();
    cluster
        .messages
        .retain(|message| (message.from, message.to) != (NodeId(to), NodeId(from)));
    assert!(cluster.messages.len() < before, "the node replies");
    cluster.view(to).vote() == Some(NodeId(from)) && cluster.view(to).term() == term
}

/// A sole voter is its own quorum, so its lease always extends from the current time (pitfall L6).
#[test]
fn l6_sole_voter_always_has_a_lease() {
    let mut cluster = cluster_with_x_at_index_3(1);
    cluster.run_for(Span::millis(2_000));
    assert_eq!(
        cluster.view(S1).lease(),
        Some(cluster.now + timing().lease())
    );
}

/// A lease counts from when the heartbeat was sent, not from the replies (pitfall L6). A read
/// within it needs no messages.
#[test]
fn l6_lease_starts_when_the_heartbeat_is_sent() {
    let mut cluster = cluster_with_x_at_index_3(3);
    cluster.fire_heartbeat_timer(S1);
    let sent = cluster.now;
    cluster.deliver_if(|message| message.to != NodeId(S1));
    cluster.now = sent + Span::millis(40);
    cluster.deliver_all();
    assert_eq!(cluster.view(S1).lease(), Some(sent + timing().lease()));
    assert!(cluster.has_event(S1, |kind| matches!(kind, Kind::LeaseTaken { .. })));
    cluster
        .read(S1, Ticket(2), ReadPath::Lease)
        .expect("accepted");
    assert_eq!(
        cluster.node(S1).read_results,
        [(Ticket(2), Ok(Index(3)))],
        "at once"
    );
    assert_eq!(
        cluster.node(S1).lease_reads_served,
        [(Ticket(2), sent + timing().lease())]
    );
    assert!(cluster.messages.is_empty(), "no messages are sent");
}

/// With five nodes, the leader needs two heartbeat replies, and the older one determines the lease
/// (pitfall L6).
#[test]
fn l6_oldest_contact_in_the_quorum_counts() {
    let mut cluster = cluster_with_x_at_index_3(5);
    cluster.partition(&[S1], &[S4, S5]);
    cluster.fire_heartbeat_timer(S1);
    let first = cluster.now;
    cluster.deliver_all();
    cluster.now = first + Span::millis(20);
    cluster.partition(&[S1], &[S3]);
    cluster.fire_heartbeat_timer(S1);
    cluster.deliver_all();
    // S2 has answered both heartbeats, but S3 only the first.
    assert_eq!(cluster.view(S1).lease(), Some(first + timing().lease()));
}

/// Without a valid lease, a lease read waits for a heartbeat quorum like any ReadIndex read
/// (pitfall L6).
#[test]
fn l6_expired_lease_falls_back_to_read_index() {
    let mut cluster = cluster_with_x_at_index_3(3);
    cluster.partition(&[S1], &[S2, S3]);
    cluster.now = cluster.now + timing().lease();
    assert!(!has_lease(&cluster, S1));
    assert_eq!(cluster.view(S1).role(), Role::Leader);
    cluster
        .read(S1, Ticket(2), ReadPath::Lease)
        .expect("accepted");
    assert!(cluster.node(S1).read_results.is_empty());
    assert!(cluster.has_event(S1, |kind| matches!(
        kind,
        Kind::ReadFellBack {
            why: FallBack::NoLease,
            ..
        }
    )));
    cluster.blocked_links.clear();
    cluster.deliver_all();
    cluster.fire_heartbeat_timer(S1);
    cluster.deliver_all();
    assert_eq!(cluster.node(S1).read_results, [(Ticket(2), Ok(Index(3)))]);
    assert!(cluster.node(S1).lease_reads_served.is_empty());
}

/// A new leader has a lease at once, but serves a lease read only after its no-op is committed
/// (pitfall L1).
#[test]
fn l1_lease_read_waits_for_the_noop() {
    let mut cluster = Cluster::with(3, enable_leases);
    cluster.now = MUCH_LATER;
    cluster.elect_without_replicating(S1);
    cluster.slow_disks = [S1, S2, S3].into();
    // The followers answer the first AppendEntries, but no disk completes the write of the no-op.
    cluster.deliver_if(|message| message.to != NodeId(S1));
    cluster.deliver_if(|message| message.to == NodeId(S1));
    assert!(has_lease(&cluster, S1));
    cluster
        .read(S1, Ticket(1), ReadPath::Lease)
        .expect("accepted");
    assert!(cluster.has_event(S1, |kind| matches!(
        kind,
        Kind::ReadConfirmed {
            proof: ReadProof::Lease { .. },
            index: Index(2),
            ..
        }
    )));
    assert!(cluster.node(S1).read_results.is_empty());
    cluster.slow_disks.clear();
    for id in 1..=3 {
        cluster.complete_writes(id);
    }
    cluster.deliver_all();
    assert_eq!(cluster.node(S1).read_results, [(Ticket(1), Ok(Index(2)))]);
}

/// Without `lease_reads`, the leader has no lease and lease reads are rejected (pitfall L6).
#[test]
fn l6_leases_are_off_by_default() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    cluster.run_for(Span::millis(100));

    // `quiet()` is the end of a follower's promise not to vote, on which a lease would rely.
    assert_eq!(
        (cluster.view(S1).lease(), cluster.view(S2).quiet()),
        (None, None)
    );
    assert_eq!(
        cluster.read(S1, Ticket(1), ReadPath::Lease),
        Err(Refusal::Disabled)
    );

    // Even with leases enabled, only the leader accepts a lease read.
    assert_matches!(
        cluster_with_x_at_index_3(3).read(S2, Ticket(1), ReadPath::Lease),
        Err(Refusal::NotLeader { .. })
    );
}

/// When the majority side of a partition elects a new leader, the old lease ends before the new one
/// starts (pitfall L6).
#[test]
fn l6_two_leaders_never_have_leases_at_once() {
    let mut cluster = cluster_with_x_at_index_3(5);
    let mut steps_without_lease = 0;
    let mut led_by_others = false;
    cluster.partition(&[S1, S2], &[S3, S4, S5]);
    for _ in 0..300 {
        cluster.run_for(Span::millis(5));
        let owners: Vec<u64> = (1..=5).filter(|id| has_lease(&cluster, *id)).collect();
        assert!(owners.len() <= 1, "{owners:?} at {:?}", cluster.now);
        led_by_others |= owners.iter().any(|id| [S3, S4, S5].contains(id));
        steps_without_lease += usize::from(owners.is_empty());
    }
    assert!(steps_without_lease > 0 && led_by_others);
}

/// A leader gives up its lease before it sends TimeoutNow, because the target can win at once
/// (pitfall L7).
#[test]
fn l7_lease_ends_before_timeout_now() {
    let mut cluster = cluster_with_x_at_index_3(3);
    assert!(has_lease(&cluster, S1));
    cluster.transfer(S1, Ticket(9), Some(S3)).expect("accepted");
    assert!(cluster.is_in_flight(S1, S3, |body| matches!(body, Body::TimeoutNow { .. })));
    assert!(!has_lease(&cluster, S1));
    assert!(cluster.has_event(S1, |kind| matches!(kind, Kind::LeaseSurrendered { .. })));
    cluster
        .read(S1, Ticket(2), ReadPath::Lease)
        .expect("accepted");
    assert!(
        cluster.node(S1).read_results.is_empty(),
        "without a lease, the read waits for a heartbeat round"
    );
    cluster.deliver_all();
    assert_eq!(cluster.leaders(), [S3]);
    assert_eq!(
        cluster.node(S1).read_results,
        [(Ticket(2), Err(Refusal::LeaderLost))]
    );
}

/// A transfer to S3 times out while its TimeoutNow is delayed. That message could still make S3 win
/// at once, so the leader takes no lease (pitfall L7). S3 may learn that the transfer was aborted,
/// but would forget that in a crash. A TimeoutNow names the leader's last entry, and becomes
/// harmless only once S3's log has grown beyond that entry.
#[test]
fn l7_no_lease_while_timeout_now_may_arrive() {
    let mut cluster = cluster_with_x_at_index_3(3);
    cluster.transfer(S1, Ticket(9), Some(S3)).expect("accepted");
    let is_timeout_now = |message: &Message| matches!(message.body, Body::TimeoutNow { .. });
    let position = cluster
        .messages
        .iter()
        .position(is_timeout_now)
        .expect("it was sent");
    let late = cluster.messages.remove(position);
    cluster.run_for(Span::millis(400));
    // The transfer (ticket 9) has ended, and S1 still leads.
    assert_eq!(
        (
            cluster.leaders(),
            cluster.outcomes(S1).last().map(|(ticket, _)| *ticket)
        ),
        (vec![S1], Some(9))
    );
    assert!(
        !has_lease(&cluster, S1),
        "later heartbeats do not restore the lease"
    );
    cluster
        .read(S1, Ticket(2), ReadPath::Lease)
        .expect("accepted");
    cluster.deliver_all();
    assert_eq!(cluster.node(S1).read_results, [(Ticket(2), Ok(Index(3)))]);
    assert!(
        cluster.node(S1).lease_reads_served.is_empty(),
        "the read used ReadIndex"
    );
    // A new entry makes the delayed TimeoutNow stale, which restores the lease.
    cluster.propose(S1, Ticket(3), "y").expect("accepted");
    cluster.deliver_all();
    cluster.fire_heartbeat_timer(S1);
    cluster.deliver_all();
    assert!(has_lease(&cluster, S1));
    cluster.restart(S3);
    cluster.run_for(Span::millis(60));
    cluster.deliver(late);
    assert_eq!(
        cluster.view(S3).role(),
        Role::Follower,
        "S3's log has grown"
    );
}

/// A transfer to S4 times out, and its TimeoutNow is delayed. The lease returns once an entry
/// commits without S4, because S4's log can then no longer win an election (pitfall L7). That entry
/// is either a command or the removal of S4.
#[test]
fn l7_later_commit_makes_timeout_now_harmless() {
    for removes_s4 in [false, true] {
        // The short transfer limit keeps the test within S4's election timeout.
        let mut cluster = Cluster::with(4, |config| {
            enable_leases(config);
            config.timing.transfer_limit = Span::millis(10);
        });
        cluster.now = MUCH_LATER;
        cluster.elect(S1);
        cluster.run_for(Span::millis(100));
        cluster.transfer(S1, Ticket(9), Some(S4)).expect("accepted");
        let is_timeout_now = |message: &Message| matches!(message.body, Body::TimeoutNow { .. });
        let position = cluster
            .messages
            .iter()
            .position(is_timeout_now)
            .expect("it was sent");
        let late = cluster.messages.remove(position);
        cluster.partition(&[S4], &[S1, S2, S3]);
        cluster.run_for(Span::millis(20));
        assert!(
            cluster.view(S1).transfer().is_none(),
            "the transfer was aborted"
        );
        cluster.fire_heartbeat_timer(S1);
        cluster.deliver_all();
        assert!(!has_lease(&cluster, S1), "heartbeat replies are not enough");
        let result = if removes_s4 {
            cluster.reconfigure(S1, Ticket(3), &Members::of_voters([S1, S2, S3].map(NodeId)))
        } else {
            cluster.propose(S1, Ticket(3), "y")
        };
        result.expect("accepted");
        assert!(!has_lease(&cluster, S1), "not before it is committed");
        cluster.deliver_all();
        assert!(has_lease(&cluster, S1));
        let is_lease_taken = |kind: &Kind| matches!(kind, Kind::LeaseTaken { .. });
        assert_eq!(
            cluster.count_events(S1, is_lease_taken),
            2,
            "the regained lease is traced"
        );
        // The delayed TimeoutNow arrives while S4 still follows S1.
        cluster.blocked_links.clear();
        let term = cluster.view(S4).term();
        let last = cluster.view(S4).last();
        let rejections_before =
            cluster.count_events(S2, |kind| matches!(kind, Kind::RefusedVote { .. }));
        cluster.deliver(late);
        assert_eq!(cluster.view(S4).role(), Role::Candidate);
        assert_eq!(
            (cluster.view(S4).term(), cluster.view(S4).last()),
            (term.next().unwrap(), last)
        );
        cluster.deliver_all();
        assert_ne!(cluster.view(S4).role(), Role::Leader);
        let rejections = cluster.count_events(S2, |kind| matches!(kind, Kind::RefusedVote { .. }));
        assert!(rejections > rejections_before, "its log is too short");
    }
}

/// There is no lease while a second transfer waits for its target, because the first TimeoutNow may
/// still arrive (pitfall L7).
#[test]
fn l7_no_lease_during_the_next_transfer() {
    let mut cluster = cluster_with_x_at_index_3(3);
    cluster.transfer(S1, Ticket(9), Some(S3)).expect("accepted");
    let is_timeout_now = |message: &Message| matches!(message.body, Body::TimeoutNow { .. });
    cluster.messages.retain(|message| !is_timeout_now(message));
    cluster.run_for(Span::millis(400));
    assert_eq!(cluster.leaders(), [S1]);
    cluster.propose(S1, Ticket(3), "y").expect("accepted");
    cluster
        .transfer(S1, Ticket(10), Some(S3))
        .expect("accepted");
    assert!(
        !cluster.messages.iter().any(is_timeout_now),
        "S3 lacks the last entry"
    );
    assert!(!has_lease(&cluster, S1));
}

/// With leases, a restarted node rejects votes for one minimum election timeout (pitfall L8).
#[test]
fn l8_restarted_node_waits_before_voting() {
    let mut cluster = cluster_with_x_at_index_3(3);
    cluster.restart(S2);
    // S2 may have promised not to vote before the crash, so it rejects votes until `quiet()`.
    let started = cluster.now;
    assert_eq!(
        cluster.view(S2).quiet(),
        Some(started + timing().election_min)
    );
    assert!(!request_vote(&mut cluster, S3, S2, Term(7), NO_TRANSFER));
    assert_eq!(
        cluster.view(S2).term(),
        Term(1),
        "and the term is not taken"
    );
    assert!(rejected_by_promise(&cluster, S2, Silence::Started));
    cluster.inject(S3, S2, Term(1), pre_vote(Term(2), LogId::new(9, 9)));
    assert!(cluster.is_in_flight(S2, S3, |body| *body == pre_vote_reply(Term(2), REJECTED)));
    // Learning the newer term from another message does not end the promise.
    cluster.announce_term(S3, S2, Term(7));
    assert_eq!(cluster.view(S2).term(), Term(7));
    assert!(!request_vote(&mut cluster, S3, S2, Term(7), NO_TRANSFER));
    cluster.now = started + timing().election_min;
    assert!(request_vote(&mut cluster, S3, S2, Term(7), NO_TRANSFER));
}

/// With leases, granting a vote is also a promise not to vote for another candidate for an election
/// timeout (pitfall L9).
#[test]
fn l9_voter_rejects_other_candidates() {
    let mut cluster = Cluster::with(3, enable_leases);
    cluster.now = MUCH_LATER;
    assert!(request_vote(&mut cluster, S3, S2, Term(5), NO_TRANSFER));
    let voted = cluster.now;
    assert!(
        request_vote(&mut cluster, S3, S2, Term(5), NO_TRANSFER),
        "asked again"
    );
    assert!(!request_vote(&mut cluster, S1, S2, Term(6), NO_TRANSFER));
    assert!(rejected_by_promise(&cluster, S2, Silence::Voted));
    cluster.now = voted + timing().election_min;
    assert!(request_vote(&mut cluster, S1, S2, Term(6), NO_TRANSFER));
}

/// A follower's promise not to vote, which protects its leader's lease, outlasts a term change
/// (pitfall L9). Only a leadership transfer is exempt.
#[test]
fn l9_promise_survives_a_term_change() {
    let mut cluster = cluster_with_x_at_index_3(3);
    cluster.fire_heartbeat_timer(S1);
    cluster.deliver_all();
    let heard = cluster.now;
    cluster.announce_term(S3, S2, Term(7));
    assert_eq!(
        (cluster.view(S2).term(), cluster.view(S2).leader()),
        (Term(7), None)
    );
    assert!(!request_vote(&mut cluster, S3, S2, Term(7), NO_TRANSFER));
    assert!(!request_vote(&mut cluster, S3, S2, Term(8), NO_TRANSFER));
    assert!(rejected_by_promise(&cluster, S2, Silence::HeardLeader));
    cluster.now = heard + Span(timing().election_min.0 - 1);
    assert!(!request_vote(&mut cluster, S3, S2, Term(8), NO_TRANSFER));
    assert!(request_vote(&mut cluster, S3, S2, Term(9), TRANSFER));
}

/// A follower that has promised not to vote postpones its own election too (pitfall L9).
#[test]
fn l9_promise_prevents_campaigning() {
    let mut cluster = cluster_with_x_at_index_3(3);
    cluster.fire_heartbeat_timer(S1);
    cluster.deliver_all();
    let heard = cluster.now;
    cluster.fire_election_timer(S2);
    assert_eq!(
        (cluster.view(S2).role(), cluster.messages.len()),
        (Role::Follower, 0)
    );
    assert!(cluster.has_event(S2, |kind| matches!(kind, Kind::ElectionPutOff { .. })));
    let due = cluster
        .view(S2)
        .election()
        .expect("a follower has an election timer")
        .due;
    assert!(due >= heard + timing().election_min);
    cluster.partition(&[S1], &[S2, S3]);
    cluster.now = heard + timing().election_min;
    cluster.fire_election_timer(S2);
    assert_eq!(cluster.view(S2).role(), Role::PreCandidate);
}

/// A pre-candidate that votes for another node abandons its own pre-vote (pitfall L9). Otherwise it
/// could still be elected while the other node relies on its vote for a lease.
#[test]
fn l9_voting_ends_the_own_pre_vote() {
    let mut cluster = Cluster::with(3, enable_leases);
    cluster.now = MUCH_LATER;
    cluster.fire_election_timer(S1);
    assert_eq!(cluster.view(S1).role(), Role::PreCandidate);
    let pre_vote_term = cluster.view(S1).term();
    cluster.messages.clear();
    let vote_request = Body::Vote {
        last: cluster.view(S1).last(),
        transfer: false,
    };
    cluster.inject(S2, S1, pre_vote_term, vote_request);
    assert!(cluster.is_in_flight(S1, S2, |body| *body == vote_reply(GRANTED)));
    assert_eq!(cluster.view(S1).role(), Role::Follower);
    // S3's grant would have completed the pre-vote, but now starts no election.
    cluster.inject(
        S3,
        S1,
        pre_vote_term,
        pre_vote_reply(Term(pre_vote_term.0 + 1), GRANTED),
    );
    assert_eq!(
        (cluster.view(S1).role(), cluster.view(S1).term()),
        (Role::Follower, pre_vote_term)
    );
}

/// During joint consensus, a lease needs replies from both the old and the new voters (pitfall M4).
#[test]
fn m4_a_lease_needs_both_halves() {
    let joint = Members {
        voters: [S1, S4, S5].map(NodeId).to_vec(),
        outgoing: [S1, S2, S3].map(NodeId).to_vec(),
        ..Members::default()
    };
    let mut cluster = Cluster::with_members(&joint, enable_leases);
    cluster.now = MUCH_LATER;
    cluster.elect_without_replicating(S1);
    cluster.partition(&[S2, S3], &[S1, S4, S5]);
    // Let the lease from the election expire, but stay below the election timeout (150 ms).
    cluster.now = cluster.now + Span::millis(145);
    cluster.deliver_all();
    cluster.fire_heartbeat_timer(S1);
    cluster.deliver_all();
    assert_eq!(cluster.view(S1).role(), Role::Leader);
    assert!(!has_lease(&cluster, S1), "only the new voters have replied");
    cluster.blocked_links.clear();
    cluster.fire_heartbeat_timer(S1);
    cluster.deliver_all();
    assert!(has_lease(&cluster, S1));
}

/// A voter that has promised not to vote for others still repeats its vote for the same candidate.
#[test]
fn repeated_vote_is_granted_during_the_promise() {
    let mut cluster = Cluster::with(3, enable_leases);
    cluster.now = MUCH_LATER;
    for _ in 0..2 {
        cluster.messages.clear();
        cluster.inject(S2, S1, Term(1), vote(BOOTSTRAP_ENTRY));
        assert!(cluster.is_in_flight(S1, S2, |body| *body == vote_reply(GRANTED)));
    }
}
