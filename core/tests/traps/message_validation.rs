//! Every kind of message passes the same cluster, address and term checks (paper 5.1).
//!
//! The tests send each kind to a node in each role. An ignored message must leave the node equal to
//! one that never received it.

use crate::kit::*;
use raftwerk_core::trace::{IgnoreReason, Kind, Role};
use raftwerk_core::*;

/// One three-node cluster for each role of S1, in term 1 or 2.
fn in_every_role() -> Vec<(Role, Cluster)> {
    let mut follower = Cluster::new(3);
    follower.elect(S2);
    let mut leader = Cluster::new(3);
    leader.elect(S1);
    let mut pre_candidate = Cluster::new(3);
    pre_candidate.elect(S2);
    pre_candidate.fire_election_timer(S1);
    let mut candidate = Cluster::with(3, |config| config.switches.pre_vote = false);
    candidate.elect(S2);
    candidate.fire_election_timer(S1);
    let clusters = vec![
        (Role::Follower, follower),
        (Role::PreCandidate, pre_candidate),
        (Role::Candidate, candidate),
        (Role::Leader, leader),
    ];
    for (role, cluster) in &clusters {
        assert_eq!(cluster.view(S1).role(), *role);
        assert!(cluster.view(S1).term() > Term(0));
    }
    clusters
}

fn message(term: Term, body: Body) -> Message {
    Message {
        cluster: CLUSTER_ID,
        from: NodeId(S2),
        to: NodeId(S1),
        term,
        body,
    }
}

/// The outputs and trace events that a message causes.
fn receive(raft: &mut Raft, now: Time, message: Message) -> (Vec<Output>, Vec<Kind>) {
    raft.receive(now, message);
    let outputs = std::iter::from_fn(|| raft.poll()).collect();
    let events = std::iter::from_fn(|| raft.poll_event());
    (outputs, events.map(|event| event.kind).collect())
}

/// A node remembers the kind of its last input for tracing, which would make otherwise equal nodes
/// differ. This overwrites it with an input that has no other effect.
fn normalized(mut raft: Raft, now: Time) -> Raft {
    raft.expire(now);
    assert_eq!(raft.poll(), None, "nothing is due");
    raft
}

fn assert_untouched(before: &Raft, after: &Raft, now: Time, case: &str) {
    let before = normalized(before.clone(), now);
    let after = normalized(after.clone(), now);
    assert!(before == after, "{case}");
    assert_eq!(before.digest(), after.digest(), "{case}");
}

/// Sends each kind of message, altered by `alter`, to each role. Asserts that it is ignored for the
/// expected reason.
fn assert_always_ignored(alter: impl Fn(&mut Message), expect: impl Fn(&IgnoreReason) -> bool) {
    for (role, cluster) in in_every_role() {
        let raft = &cluster.node(S1).raft;
        for body in every_body(cluster.view(S1).term().0) {
            let case = format!("{} to a {role:?}", body.name());
            let mut message = message(cluster.view(S1).term(), body);
            alter(&mut message);
            let mut after = raft.clone();
            let (outputs, traced) = receive(&mut after, cluster.now, message);
            assert_eq!(outputs, [], "{case}");
            let traced: Vec<_> = traced.iter().collect();
            let [Kind::Ignored { reason, .. }] = traced[..] else {
                panic!("{case}: {traced:?}");
            };
            assert!(expect(reason), "{case}: {reason:?}");
            assert_untouched(raft, &after, cluster.now, &case);
        }
    }
}

/// A message from another cluster is ignored, even with a newer term (pitfall E20).
#[test]
fn e20_other_cluster_is_ignored() {
    let is_wrong_address = |reason: &IgnoreReason| *reason == IgnoreReason::WrongAddress;
    assert_always_ignored(|message| message.cluster = ClusterId(8), is_wrong_address);
    assert_always_ignored(
        |message| {
            message.cluster = ClusterId(8);
            message.term = Term(message.term.0 + 1);
        },
        is_wrong_address,
    );
}

/// A message for another node, or from the receiver itself, is ignored (pitfall E20).
#[test]
fn e20_wrong_address_is_ignored() {
    let is_wrong_address = |reason: &IgnoreReason| *reason == IgnoreReason::WrongAddress;
    assert_always_ignored(|message| message.to = NodeId(99), is_wrong_address);
    assert_always_ignored(
        |message| {
            message.to = NodeId(S3);
            message.term = Term(message.term.0 + 1);
        },
        is_wrong_address,
    );
    assert_always_ignored(|message| message.from = NodeId(S1), is_wrong_address);
}

/// A message with an impossibly high term is ignored (pitfall E20).
#[test]
fn e20_absurd_term_is_ignored() {
    let absurd = Term(u64::MAX);
    assert_always_ignored(
        |message| message.term = absurd,
        |reason| *reason == IgnoreReason::TermJump { theirs: absurd },
    );
}

/// A message from an older term changes no state, in any role (pitfall E20). Requests still get a
/// reply, which tells the sender the newer term.
#[test]
fn e20_stale_term_has_no_effect() {
    for (role, cluster) in in_every_role() {
        let raft = &cluster.node(S1).raft;
        let mine = cluster.view(S1).term();
        for body in every_body(0) {
            let case = format!("{} to a {role:?}", body.name());

            // The reply that S1 must send to this message from term 0, if any. A reply repeats the
            // replication session (`lane`) and the heartbeat round of its request.
            let reply = match &body {
                Body::Append { lane, round, .. } => Some(Body::AppendReply {
                    lane: *lane,
                    round: *round,
                    result: AppendResult::Outdated,
                    token: AgeToken::default(),
                }),
                Body::SnapshotOffer { lane, round, .. } => Some(Body::SnapshotReply {
                    lane: *lane,
                    round: *round,
                    matched: Index(0),
                }),
                Body::Vote { .. } => Some(vote_reply(REJECTED)),
                Body::ReadIndex { request } => Some(Body::ReadIndexReply {
                    request: *request,
                    index: None,
                }),
                // A pre-vote carries its own proposed term, which is too old here.
                Body::PreVote { .. } => Some(pre_vote_reply(Term(1), REJECTED)),
                // A quorum read asks each voter for its last log index (`ReadMark`). The voter
                // answers whatever the sender's term is.
                Body::ReadMark { request } => Some(Body::ReadMarkReply {
                    request: *request,
                    last: cluster.view(S1).last().index,
                    membership: cluster
                        .view(S1)
                        .membership()
                        .map_or_default(|membership| membership.id),
                }),
                _ => None,
            };
            // Only these kinds are processed despite the sender's stale term.
            let is_valid_in_any_term = matches!(
                body,
                Body::PreVote { .. } | Body::ReadMark { .. } | Body::ReadMarkReply { .. }
            );
            let mut after = raft.clone();
            let (outputs, traced) = receive(&mut after, cluster.now, message(Term(0), body));
            let reply = reply.map(|body| {
                Output::Send(Message {
                    cluster: CLUSTER_ID,
                    from: NodeId(S1),
                    to: NodeId(S2),
                    term: mine,
                    body,
                })
            });
            assert_eq!(outputs, Vec::from_iter(reply), "{case}");
            let stale = |kind: &Kind| {
                matches!(
                    kind,
                    Kind::Ignored {
                        reason: IgnoreReason::StaleTerm { .. },
                        ..
                    }
                )
            };
            assert_eq!(traced.iter().any(stale), !is_valid_in_any_term, "{case}");
            assert_untouched(raft, &after, cluster.now, &case);
        }
    }
}

/// A pre-candidate counts a grant from a node in an older term (pitfall E20). Otherwise a node
/// whose term is behind could never help a candidate.
#[test]
fn e20_pre_vote_grant_from_an_older_term_counts() {
    for (role, cluster) in in_every_role() {
        let mut raft = cluster.node(S1).raft.clone();
        let grant = pre_vote_reply(Term(cluster.view(S1).term().0 + 1), GRANTED);
        receive(&mut raft, cluster.now, message(Term(0), grant));
        let changed_role = raft.view().role() != role;
        assert_eq!(changed_role, role == Role::PreCandidate, "{role:?}");
    }
}

/// A message from a newer term makes the receiver a follower in that term (pitfall E20). The
/// exceptions are pre-votes, quorum reads, and RequestVote while the leader is alive (thesis 9.6,
/// 4.2.3).
#[test]
fn e20_newer_term_is_adopted() {
    for (role, cluster) in in_every_role() {
        let newer = Term(cluster.view(S1).term().0 + 1);
        let has_live_leader = matches!(role, Role::Follower | Role::Leader);
        for body in every_body(newer.0) {
            let case = format!("{} to a {role:?}", body.name());
            let adopts_term = match body {
                Body::PreVote { .. } | Body::ReadMark { .. } | Body::ReadMarkReply { .. } => false,
                Body::Vote { .. } => !has_live_leader,
                _ => true,
            };
            let mut raft = cluster.node(S1).raft.clone();
            receive(&mut raft, cluster.now, message(newer, body));
            assert_eq!(raft.view().term() == newer, adopts_term, "{case}");
            let expected_role = if adopts_term { Role::Follower } else { role };
            assert_eq!(raft.view().role(), expected_role, "{case}");
            raft.check().expect("invariants hold");
        }
    }
}

/// A node that has halted after a failed write ignores every message (pitfall E20).
#[test]
fn e20_halted_node_ignores_all_messages() {
    for (role, mut cluster) in in_every_role() {
        cluster.feed(S1, [Input::PersistFailed(WriteSeq(9))]);
        let raft = cluster.node(S1).raft.clone();
        for term in 0..4 {
            for body in every_body(term) {
                let case = format!("{} of term {term} to a fenced {role:?}", body.name());
                let mut after = raft.clone();
                let (outputs, traced) = receive(&mut after, cluster.now, message(Term(term), body));
                assert_eq!((outputs, traced), (vec![], vec![]), "{case}");
                assert_untouched(&raft, &after, cluster.now, &case);
            }
        }
    }
}

#[test]
#[should_panic(expected = "drain every output before the next input")]
fn input_during_a_drain_panics() {
    let mut raft = Cluster::new(3).node(S1).raft.clone();
    let now = raft.deadline();
    raft.expire(now);
    raft.poll().expect("the first of two pre-votes");
    raft.expire(now);
}
