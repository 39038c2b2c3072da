//! Ways in which pre-vote could block elections (thesis 9.6, 4.2.3).

use crate::kit::*;
use raftwerk_core::trace::Role;
use raftwerk_core::*;

/// S1 has the longest log, S2 has seen a much higher term, no node leads.
fn split_log_and_term(change: impl Fn(&mut Config)) -> Cluster {
    let mut cluster = Cluster::with(2, change);
    cluster.elect(S1);
    cluster.partition(&[S1], &[S2]);
    cluster
        .propose(S1, Ticket(1), "only here")
        .expect("accepted");
    cluster.deliver_all();
    cluster.announce_term(S1, S2, Term(40));
    cluster.restart(S1);
    cluster.restart(S2);
    cluster.blocked_links.clear();
    assert_eq!(
        (cluster.view(S1).term(), cluster.view(S2).term()),
        (Term(1), Term(40))
    );
    cluster
}

/// The node with the longest log can win although its peer is in a much higher term (pitfall E10a).
#[test]
fn e10a_longest_log_wins_despite_a_lower_term() {
    let mut cluster = split_log_and_term(|_| {});
    cluster.run_for(Span::millis(3_000));
    assert_eq!(cluster.leaders(), [S1]);
    assert!(cluster.view(S1).term() > Term(40));
    assert_eq!(cluster.applied_commands(S2), ["only here"]);
}

/// A node in an older term grants pre-votes, and the candidate counts them (pitfall E10a).
#[test]
fn e10a_node_in_an_older_term_grants_pre_votes() {
    let mut cluster = Cluster::new(3);
    cluster.partition(&[S3], &[S1, S2]);
    cluster.announce_term(S3, S1, Term(5));
    assert_eq!(
        (cluster.view(S1).term(), cluster.view(S2).term()),
        (Term(5), Term(0))
    );
    cluster.elect(S1);
    assert_eq!(cluster.view(S1).term(), Term(6), "its own term plus one");
}

/// A leader is elected if only one node uses pre-vote, as during a rolling upgrade (pitfall E10b).
#[test]
fn e10b_mixed_pre_vote_settings_elect_a_leader() {
    for upgraded in [S1, S2] {
        let mut cluster = split_log_and_term(|config| {
            config.switches.pre_vote = config.id == NodeId(upgraded);
        });
        cluster.run_for(Span::millis(3_000));
        assert_eq!(cluster.leaders(), [S1], "pre-vote on at S{upgraded}");
    }
}

/// A pre-candidate forgets its old leader, so it grants other nodes' pre-votes (pitfall E10c).
#[test]
fn e10c_pre_candidate_forgets_its_leader() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    assert_eq!(cluster.view(S2).leader(), Some(NodeId(S1)));
    cluster.fire_election_timer(S2);
    let state = (cluster.view(S2).role(), cluster.view(S2).leader());
    assert_eq!(state, (Role::PreCandidate, None));
    cluster.messages.clear();
    cluster.inject(S3, S2, Term(1), pre_vote(Term(2), LogId::new(1, 2)));
    let grant = pre_vote_reply(Term(2), GRANTED);
    assert!(
        cluster.is_in_flight(S2, S3, |body| *body == grant),
        "the old leader is no reason to reject"
    );
}

/// A leader that has stepped down no longer rejects pre-votes (pitfall E10d).
#[test]
fn e10d_deposed_leader_grants_pre_votes() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    cluster.partition(&[S1], &[S2, S3]);
    cluster.run_for(Span::millis(400));
    assert_ne!(cluster.view(S1).role(), Role::Leader);
    assert_eq!(cluster.view(S1).leader(), None);
    cluster.inject(S2, S1, Term(1), pre_vote(Term(90), LogId::new(80, 9)));
    let grant = pre_vote_reply(Term(90), GRANTED);
    assert!(cluster.is_in_flight(S1, S2, |body| *body == grant));
}

/// A leader that has stepped down can win again (pitfall E10d). The followers reject it for at most
/// `election_min`, because its pre-votes do not count as leader contact.
#[test]
fn e10d_deposed_leader_can_be_reelected() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    cluster.blocked_links.extend([(S2, S1), (S3, S1)]);
    while cluster.view(S1).role() == Role::Leader {
        cluster.run_for(Span::millis(5));
    }
    cluster.blocked_links.clear();
    let deposed = cluster.now;
    assert!(
        [2, 3]
            .iter()
            .all(|id| cluster.view(*id).leader() == Some(NodeId(S1)))
    );
    while cluster.view(S1).role() != Role::Leader && cluster.now.since(deposed) <= election_min() {
        cluster.now = cluster.now + Span::millis(10);
        cluster.fire_election_timer(S1);
        cluster.deliver_all();
    }
    assert_eq!(cluster.view(S1).role(), Role::Leader);
}

fn election_min() -> Span {
    config(S1).timing.election_min
}

/// Rejected vote requests neither extend leader stickiness nor reset the receiver's election timer
/// (pitfall E10e).
#[test]
fn e10e_vote_requests_do_not_extend_stickiness() {
    for pre_vote in [true, false] {
        let mut cluster = Cluster::with(3, |config| config.switches.pre_vote = pre_vote);
        cluster.elect(S1);
        cluster.fire_heartbeat_timer(S1);
        cluster.deliver_all();
        cluster.partition(&[S1], &[S2, S3]);
        let heard = cluster.now;
        let timer = cluster.view(S3).election();
        assert_eq!(cluster.view(S3).leader_heard(), Some(heard));
        loop {
            cluster.now = cluster.now + Span::millis(10);
            let elapsed = cluster.now.since(heard);
            cluster.fire_election_timer(S2);
            cluster.deliver_all();
            if elapsed >= election_min() {
                break;
            }
            assert_ne!(cluster.view(S2).role(), Role::Leader, "after {elapsed:?}");
            assert_eq!(
                cluster.view(S3).leader_heard(),
                Some(heard),
                "after {elapsed:?}"
            );
            assert_eq!(cluster.view(S3).election(), timer, "after {elapsed:?}");
        }
        assert_eq!(cluster.view(S2).role(), Role::Leader);
    }
}

/// Two nodes that start pre-votes at the same time do not block each other (pitfall E10e).
#[test]
fn e10e_simultaneous_pre_candidates_grant_each_other() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    cluster.partition(&[S1], &[S2, S3]);
    cluster.fire_election_timer(S2);
    cluster.fire_election_timer(S3);
    cluster.deliver_all();
    let roles = [cluster.view(S2).role(), cluster.view(S3).role()];
    assert!(!roles.contains(&Role::PreCandidate), "{roles:?}");
    cluster.run_for(Span::millis(1_000));
    assert_eq!(cluster.leaders().len(), 1);
}

#[test]
fn pre_vote_predicts_the_real_vote() {
    let mut cluster = Cluster::new(3);
    cluster.inject(S2, S1, Term(5), vote(BOOTSTRAP_ENTRY));
    // S1 has voted for S2 in term 5. Each pre-vote gets the result that a real vote would.
    for (from, proposed, granted) in [(S2, 4, false), (S2, 5, true), (S3, 5, false), (S3, 6, true)]
    {
        cluster.messages.clear();
        cluster.inject(
            from,
            S1,
            Term(proposed - 1),
            pre_vote(Term(proposed), BOOTSTRAP_ENTRY),
        );
        let reply = pre_vote_reply(Term(proposed), granted);
        assert!(
            cluster.is_in_flight(S1, from, |body| *body == reply),
            "S{from}: {reply:?}"
        );
    }
}
