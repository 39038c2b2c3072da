//! Granting, counting and persisting votes (paper 5.2 and 5.4.1; thesis 3.8).

use crate::kit::*;
use raftwerk_core::trace::Role;
use raftwerk_core::*;

fn granted(cluster: &Cluster, from: u64, to: u64) -> bool {
    cluster.is_in_flight(from, to, |body| *body == vote_reply(GRANTED))
}

fn without_pre_vote(size: u64) -> Cluster {
    Cluster::with(size, |config| config.switches.pre_vote = false)
}

/// A vote is sent only once it is durable, so it survives a restart (pitfall E1).
#[test]
fn e1_vote_waits_for_the_disk() {
    let mut cluster = Cluster::new(3);
    cluster.auto_persist = false;
    cluster.inject(S2, S1, Term(5), vote(LogId::new(4, 9)));
    assert!(!granted(&cluster, S1, S2));
    let expect = HardState {
        term: Term(5),
        vote: Some(NodeId(S2)),
    };
    let write = &cluster.node(S1).writes[0];
    assert_eq!(write.hard_state, Some(expect), "one record holds both");
    cluster.complete_write(S1);
    assert!(granted(&cluster, S1, S2));
    cluster.restart(S1);
    cluster.inject(S3, S1, Term(5), vote(LogId::new(4, 9)));
    cluster.complete_writes(S1);
    assert!(!granted(&cluster, S1, S3), "it remembers after a restart");
}

/// A candidate wins only once its term is durable (pitfall E1). Otherwise it could crash and lead
/// the same term a second time.
#[test]
fn e1_candidate_wins_only_once_its_term_is_durable() {
    let mut cluster = without_pre_vote(3);
    cluster.auto_persist = false;
    cluster.fire_election_timer(S1);
    for from in [S2, S3] {
        cluster.inject(from, S1, Term(1), vote_reply(GRANTED));
    }
    assert_eq!(cluster.view(S1).role(), Role::Candidate);
    cluster.complete_write(S1);
    assert_eq!(cluster.view(S1).role(), Role::Leader);
}

/// A candidate that steps down within its term keeps its vote, so it cannot vote twice (pitfall
/// E2).
#[test]
fn e2_stepping_down_inside_a_term_keeps_the_vote() {
    let mut cluster = without_pre_vote(3);
    cluster.fire_election_timer(S1);
    cluster.inject(
        S2,
        S1,
        Term(1),
        heartbeat(Term(1), Round(1), Prev(BOOTSTRAP_ENTRY), LeaderCommit(0)),
    );
    let state = (cluster.view(S1).role(), cluster.view(S1).vote());
    assert_eq!(state, (Role::Follower, Some(NodeId(S1))));
    cluster.inject(S3, S1, Term(1), vote(LogId::new(1, 9)));
    assert!(!granted(&cluster, S1, S3));
}

/// A leader that loses its quorum keeps its vote for that term (pitfall E2).
#[test]
fn e2_a_leader_that_steps_down_keeps_the_vote() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    cluster.partition(&[S1], &[S2, S3]);
    cluster.run_for(Span::millis(400));
    assert_ne!(cluster.view(S1).role(), Role::Leader, "it heard no node");
    let state = (cluster.view(S1).term(), cluster.view(S1).vote());
    assert_eq!(state, (Term(1), Some(NodeId(S1))));
    cluster.inject(S3, S1, Term(1), vote(LogId::new(1, 9)));
    assert!(!granted(&cluster, S1, S3));
}

/// Duplicate replies and replies from a non-member (node 77) count in neither a pre-vote nor an
/// election (pitfall E3).
#[test]
fn e3_duplicate_and_non_member_votes_do_not_count() {
    for pre_vote in [true, false] {
        let mut cluster = Cluster::with(5, |config| config.switches.pre_vote = pre_vote);
        let (term, grant, role_before, role_after) = if pre_vote {
            let grant = pre_vote_reply(Term(1), GRANTED);
            (0, grant, Role::PreCandidate, Role::Candidate)
        } else {
            (1, vote_reply(GRANTED), Role::Candidate, Role::Leader)
        };
        cluster.fire_election_timer(S1);
        for _ in 0..3 {
            cluster.inject(S2, S1, Term(term), grant.clone());
            cluster.inject(77, S1, Term(term), grant.clone());
        }
        assert_eq!(cluster.view(S1).role(), role_before);
        cluster.inject(S3, S1, Term(term), grant);
        assert_eq!(cluster.view(S1).role(), role_after);
    }
}

/// During joint consensus, a candidate needs a majority of both the old and the new voters (pitfall
/// E3). Learner S6 does not count.
#[test]
fn e3_joint_election_needs_both_majorities() {
    let ids = |ids: &[u64]| ids.iter().copied().map(NodeId).collect::<Vec<_>>();
    let members = Members {
        voters: ids(&[1, 2, 3]),
        outgoing: ids(&[3, 4, 5]),
        learners: ids(&[6]),
        demote_later: vec![],
    };
    let mut cluster = Cluster::with_members(&members, |config| config.switches.pre_vote = false);
    cluster.fire_election_timer(S1);
    // S1 and S2 are a majority of the new voters. The old voters need two votes, but S4 counts
    // only once.
    for from in [S2, S4, S4, S4, S6] {
        cluster.inject(from, S1, Term(1), vote_reply(GRANTED));
        assert_eq!(cluster.view(S1).role(), Role::Candidate, "after S{from}");
    }
    cluster.inject(S5, S1, Term(1), vote_reply(GRANTED));
    assert_eq!(cluster.view(S1).role(), Role::Leader);
}

/// Votes and pre-votes are never counted as each other, and a pre-vote reply must name the proposed
/// term (pitfall E4).
#[test]
fn e4_replies_from_another_term_or_phase_do_not_count() {
    let mut cluster = Cluster::new(3);
    cluster.fire_election_timer(S1);
    cluster.inject(S2, S1, Term(0), vote_reply(GRANTED));
    assert_eq!(
        cluster.view(S1).role(),
        Role::PreCandidate,
        "a vote is no pre-vote"
    );
    cluster.inject(S2, S1, Term(0), pre_vote_reply(Term(9), GRANTED));
    assert_eq!(
        cluster.view(S1).role(),
        Role::PreCandidate,
        "the reply is for another term"
    );
    cluster.inject(S2, S1, Term(0), pre_vote_reply(Term(1), GRANTED));
    let state = (cluster.view(S1).role(), cluster.view(S1).term());
    assert_eq!(state, (Role::Candidate, Term(1)));
    for proposed in [1, 2] {
        cluster.inject(S2, S1, Term(0), pre_vote_reply(Term(proposed), GRANTED));
        assert_eq!(
            cluster.view(S1).role(),
            Role::Candidate,
            "a pre-vote is no vote"
        );
    }
}

/// A vote from the candidate's previous election does not count (pitfall E4).
#[test]
fn e4_a_vote_of_an_older_term_does_not_count() {
    let mut cluster = without_pre_vote(3);
    cluster.fire_election_timer(S1);
    cluster.fire_election_timer(S1);
    let state = (cluster.view(S1).role(), cluster.view(S1).term());
    assert_eq!(state, (Role::Candidate, Term(2)));
    cluster.inject(S2, S1, Term(1), vote_reply(GRANTED));
    assert_eq!(cluster.view(S1).role(), Role::Candidate);
    cluster.inject(S2, S1, Term(2), vote_reply(GRANTED));
    assert_eq!(cluster.view(S1).role(), Role::Leader);
}

/// Logs are compared by last term, and only then by length (pitfall E5). Each case is the
/// candidate's term, its last `(term, index)`, and whether it gets the vote. The voter's log ends
/// at `(1, 2)`.
#[test]
fn e5_logs_are_compared_by_last_term_before_length() {
    let table = [
        (9, (0, 900), false, "longer, but of an older term"),
        (10, (1, 1), false, "of the same term, but shorter"),
        (11, (1, 2), true, "the same"),
        (12, (1, 3), true, "of the same term and longer"),
        (13, (2, 1), true, "shorter, but of a newer term"),
    ];
    for (term, (last_term, last_index), expect, case) in table {
        let last = LogId::new(last_term, last_index);
        let mut cluster = Cluster::new(3);
        cluster.elect(S2);
        assert_eq!(cluster.view(S1).last(), LogId::new(1, 2));
        cluster.now = MUCH_LATER;
        cluster.inject(S3, S1, Term(term), vote(last));
        assert_eq!(granted(&cluster, S1, S3), expect, "{case}");
        cluster.inject(S3, S1, Term(term), pre_vote(Term(term + 1), last));
        let yes = pre_vote_reply(Term(term + 1), GRANTED);
        assert_eq!(
            cluster.is_in_flight(S1, S3, |body| *body == yes),
            expect,
            "{case}"
        );
    }
}

/// A repeated request from the same candidate is granted again, in case the reply was lost (pitfall
/// E6).
#[test]
fn e6_repeated_request_is_granted_again() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S2);
    cluster.now = MUCH_LATER;
    for _ in 0..2 {
        cluster.messages.clear();
        cluster.inject(S2, S1, Term(3), vote(LogId::new(2, 9)));
        assert!(granted(&cluster, S1, S2));
    }
    cluster.restart(S1);
    cluster.messages.clear();
    cluster.inject(S2, S1, Term(3), vote(LogId::new(2, 9)));
    assert!(granted(&cluster, S1, S2), "after a restart too");
    cluster.messages.clear();
    cluster.inject(S2, S1, Term(3), vote(BOOTSTRAP_ENTRY));
    assert!(!granted(&cluster, S1, S2), "unless its log is now behind");
}

/// A voter compares the candidate's log with its log in memory, including entries that are not
/// durable yet (pitfall E7).
#[test]
fn e7_vote_compares_the_log_in_memory() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    cluster.auto_persist = false;
    cluster.propose(S1, Ticket(1), "x").expect("accepted");
    cluster.deliver_if(|message| message.to == NodeId(S2));
    assert_eq!(
        (cluster.view(S2).last(), cluster.view(S2).durable()),
        (LogId::new(1, 3), Index(2))
    );
    cluster.now = MUCH_LATER;
    cluster.inject(S3, S2, Term(2), vote(LogId::new(1, 2)));
    cluster.inject(S1, S2, Term(2), vote(LogId::new(1, 3)));
    cluster.complete_writes(S2);
    assert!(!granted(&cluster, S2, S3));
    assert!(granted(&cluster, S2, S1));
}
