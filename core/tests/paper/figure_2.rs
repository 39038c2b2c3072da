//! The rules of Figure 2 that no section's tests cover.

use crate::kit::*;
use raftwerk_core::trace::Role;
use raftwerk_core::*;

/// The receiver and entry count of each AppendEntries in flight from a node.
fn appends(cluster: &Cluster, from: u64) -> Vec<(NodeId, usize)> {
    let messages = cluster
        .messages
        .iter()
        .filter(|message| message.from == NodeId(from));
    let counts = messages.filter_map(|message| match &message.body {
        Body::Append { entries, .. } => Some((message.to, entries.len())),
        _ => None,
    });
    counts.collect()
}

/// Figure 2: on conversion to candidate, increment term, vote for self, reset timer, ask all
/// others.
#[test]
fn figure_2_candidate_increments_term_and_requests_votes() {
    let mut cluster = Cluster::with(5, |config| config.switches.pre_vote = false);
    cluster.now = Time(77_000);
    cluster.fire_election_timer(S3);
    let view = cluster.view(S3);
    let state = (view.role(), view.term(), view.vote());
    assert_eq!(state, (Role::Candidate, Term(1), Some(NodeId(S3))));
    assert_eq!(view.election().map(|timer| timer.set), Some(Time(77_000)));
    let receivers: Vec<u64> = cluster
        .messages
        .iter()
        .map(|message| message.to.0)
        .collect();
    assert_eq!(receivers, [1, 2, 4, 5]);
    assert!(
        cluster
            .messages
            .iter()
            .all(|message| message.body == vote(BOOTSTRAP_ENTRY) && message.term == Term(1))
    );
}

/// Figure 2: if election timeout elapses, start a new election.
#[test]
fn figure_2_candidate_retries_after_a_timeout() {
    let mut cluster = Cluster::with(3, |config| config.switches.pre_vote = false);
    cluster.partition(&[S1], &[S2, S3]);
    cluster.fire_election_timer(S1);
    cluster.deliver_all();
    cluster.now = cluster.now + Span::millis(300);
    cluster.feed(S1, [Input::ExpireTimers]);
    let state = (cluster.view(S1).role(), cluster.view(S1).term());
    assert_eq!(state, (Role::Candidate, Term(2)));
}

/// Figure 2: a follower converts to candidate if its election timeout elapses.
#[test]
fn figure_2_follower_campaigns_exactly_at_the_timeout() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S2);
    let due = cluster.view(S1).election().expect("a follower has one").due;
    assert_eq!(cluster.node(S1).raft.deadline(), due);
    cluster.now = Time(due.0 - 1);
    cluster.feed(S1, [Input::ExpireTimers]);
    assert_eq!(cluster.view(S1).role(), Role::Follower);
    cluster.now = due;
    cluster.feed(S1, [Input::ExpireTimers]);
    assert_eq!(cluster.view(S1).role(), Role::PreCandidate);
}

/// Figure 2: upon election, send heartbeats to each server; repeat during idle periods.
#[test]
fn figure_2_leader_sends_initial_and_idle_heartbeats() {
    let mut cluster = Cluster::new(3);
    cluster.elect_without_replicating(S1);
    // Each peer gets an AppendEntries with one entry.
    let initial_appends = [(NodeId(S2), 1), (NodeId(S3), 1)];
    assert_eq!(
        appends(&cluster, S1),
        initial_appends,
        "with the no-op entry in it"
    );
    cluster.deliver_all();
    for _ in 0..3 {
        assert_eq!(appends(&cluster, S1), []);
        cluster.now = cluster.node(S1).raft.deadline();
        cluster.feed(S1, [Input::ExpireTimers]);
        // Each peer gets an AppendEntries with no entries, which is a heartbeat.
        assert_eq!(appends(&cluster, S1), [(NodeId(S2), 0), (NodeId(S3), 0)]);
        cluster.deliver_all();
    }
    let heartbeat = config(S1).timing.heartbeat;
    assert_eq!(cluster.now, Time(3 * heartbeat.0));
}

/// Figure 2: if command received from a client, append, respond after the entry is applied.
#[test]
fn figure_2_leader_responds_after_applying() {
    let mut cluster = Cluster::with(3, |config| config.limits.unapplied_entries = 1);
    cluster.elect(S1);
    cluster.auto_apply = false;
    cluster.propose(S1, Ticket(1), "a").expect("accepted");
    cluster.propose(S1, Ticket(2), "b").expect("accepted");
    cluster.deliver_all();
    assert_eq!(cluster.view(S1).commit(), Index(4));
    assert_eq!(
        cluster.node(S1).completed.len(),
        1,
        "b is committed and not delivered to the state machine"
    );
    cluster.feed(S1, [Input::Applied(Index(3))]);
    assert_eq!(cluster.node(S1).completed.len(), 2);
    assert_eq!(cluster.applied_commands(S1), ["a", "b"]);
}

/// Figure 2: nextIndex, initialized to leader last log index + 1; matchIndex, initialized to 0.
#[test]
fn figure_2_leader_initializes_next_and_match_index() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    cluster.propose(S1, Ticket(1), "x").expect("accepted");
    cluster.deliver_all();
    cluster.now = MUCH_LATER;
    cluster.elect_without_replicating(S2);
    // S2's log ended with "x" at index 3 when it was elected.
    for peer in cluster.view(S2).peers() {
        assert_eq!((peer.next, peer.matched), (Index(4), Index(0)));
    }
}
