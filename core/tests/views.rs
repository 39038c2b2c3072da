//! What a node shows of itself, to the page, to metrics and to the checks of a simulator.

use crate::kit::*;
use raftwerk_core::trace::Held;
use raftwerk_core::*;

fn without_pre_vote(size: u64) -> Cluster {
    Cluster::with(size, |config| config.switches.pre_vote = false)
}

#[test]
fn t3_8_a_vote_is_shown_as_held_until_the_disk_has_it() {
    let mut c = without_pre_vote(3);
    c.fast_disk = false;
    c.time_out(1);
    assert_eq!(
        (c.view(1).held(), c.view(1).votes()),
        (vec![Held::OwnVote], vec![])
    );
    c.complete_writes(1);
    let own = vec![(NodeId(1), true)];
    assert_eq!((c.view(1).held(), c.view(1).votes()), (vec![], own));
    assert_eq!(c.view(1).sent(), [c.now], "when it asked");
    c.deliver_if(|message| message.to == NodeId(2));
    assert_eq!(c.view(2).held(), [Held::Vote(NodeId(1))]);
    c.complete_writes(2);
    assert_eq!(c.view(2).held(), []);
    c.settle();
    let both = vec![(NodeId(1), true), (NodeId(2), true)];
    assert_eq!(c.view(1).votes(), both, "those that elected it");
}

#[test]
fn t10_2_1_an_acknowledgement_is_shown_as_held_until_the_disk_has_the_entries() {
    let mut c = Cluster::new(3);
    c.elect(1);
    c.run(Span::millis(60));
    assert!((1..=3).all(|id| c.view(id).held().is_empty()));
    c.fast_disk = false;
    c.propose(1, 1, "x").expect("accepted");
    c.settle();
    assert_eq!(c.view(1).held(), [], "a leader acknowledges nothing");
    let (to, received, durable) = (NodeId(1), Index(3), Index(2));
    let held = Held::Acknowledgement {
        to,
        received,
        durable,
    };
    assert_eq!(c.view(2).held(), [held]);
    assert_eq!((c.view(2).durable(), c.view(2).writing()), (Index(2), 1));
}

#[test]
fn what_only_a_leader_has_is_shown_of_a_leader_alone() {
    let mut c = Cluster::with(3, |config| config.switches.lease_reads = true);
    c.now = Time(10_000_000);
    c.elect(1);
    let (leader, follower) = (c.view(1), c.view(2));
    let timing = leader.config().timing;
    let beat = leader.heartbeat().expect("it has one");
    assert_eq!((beat.set, beat.due), (c.now, c.now + timing.heartbeat));
    let quorum = leader.check_quorum().expect("it has one");
    assert_eq!(
        (quorum.set, quorum.due),
        (c.now, c.now + timing.election_max)
    );
    let ids: Vec<NodeId> = leader.contacts().iter().map(|contact| contact.0).collect();
    assert_eq!(ids, [1, 2, 3].map(NodeId));
    assert!(leader.contacts().iter().all(|contact| contact.1 == c.now.0));
    assert_eq!(leader.sent(), [c.now]);
    assert_eq!((leader.noop(), leader.election()), (Some(Index(2)), None));
    assert_eq!(
        (follower.heartbeat(), follower.check_quorum()),
        (None, None)
    );
    assert_eq!((follower.contacts(), follower.sent()), (vec![], vec![]));
    assert_eq!((follower.votes(), follower.noop()), (vec![], None));
    assert!(follower.election().is_some());
    assert_eq!(follower.leader_heard(), Some(c.now));
    assert_eq!(follower.hard_state_on_disk().term, Term(1));
}

/// Removal is shown from the moment when it is in the log until the node has been notified.
#[test]
fn t4_2_2_a_node_is_leaving_until_it_knows_that_it_left() {
    let mut c = Cluster::new(3);
    c.elect(1);
    c.heartbeat(1);
    c.settle();
    assert!(!c.view(1).sends_removal_notices() && !c.view(3).is_leaving());
    let members = Members::of_voters([1, 2].map(NodeId));
    c.reconfigure(1, 1, &members).expect("taken");
    c.deliver_if(|message| message.to == NodeId(3));
    assert!(c.view(1).sends_removal_notices() && !c.view(2).sends_removal_notices());
    assert!(c.view(3).is_leaving() && !c.view(1).is_leaving());
    c.run(Span::millis(300));
    assert!(!c.view(1).sends_removal_notices() && !c.view(3).is_leaving());
    assert_eq!(c.node(3).removed, 1);
}

#[test]
fn the_last_entries_are_shown_in_order() {
    let mut c = Cluster::new(1);
    c.elect(1);
    c.commit_all(1, &["a", "b"]);
    let tail = |count| {
        let tail = c.view(1).tail(count);
        tail.iter()
            .map(|entry| entry.id.index.0)
            .collect::<Vec<_>>()
    };
    assert_eq!(
        (tail(0), tail(2), tail(9)),
        (vec![], vec![3, 4], vec![1, 2, 3, 4])
    );
}

/// Reads are shown with what they wait for.
#[test]
fn t6_4_reads_are_shown_with_what_they_wait_for() {
    let mut c = Cluster::new(3);
    c.elect(1);
    c.heartbeat(1);
    c.settle();
    let shown = |c: &Cluster, id| {
        let reads = c.view(id).reads().into_iter();
        let shown = reads.map(|read| (read.round.is_some(), read.marks, read.index, read.count));
        shown.collect::<Vec<_>>()
    };
    c.read(1, 1, ReadPath::Leader).expect("taken");
    assert_eq!(shown(&c, 1), [(true, false, Some(Index(2)), 1)]);
    c.read(1, 2, ReadPath::Leader).expect("taken");
    c.read(1, 3, ReadPath::Leader).expect("taken");
    let next = (false, false, None, 2);
    assert_eq!(shown(&c, 1), [(true, false, Some(Index(2)), 1), next]);
    c.read(2, 4, ReadPath::Follower).expect("taken");
    c.read(2, 5, ReadPath::Follower).expect("taken");
    assert_eq!(shown(&c, 2), [next], "one is asked about, one waits");
    c.read(3, 6, ReadPath::Quorum).expect("taken");
    assert_eq!(shown(&c, 3), [(false, true, None, 1)]);
    c.settle();
    assert!((1..=3).all(|id| shown(&c, id).is_empty()));
}

#[test]
fn r5_a_peer_that_lost_what_it_had_is_shown_as_broken() {
    let mut c = Cluster::new(3);
    c.elect(1);
    c.heartbeat(1);
    assert_eq!(c.view(1).broken(), []);
    c.forge(2, 1, 1, append_reply(1, 2, refused((1, 2), (0, 1))));
    assert_eq!(c.view(1).broken(), [NodeId(2)]);
    assert!(c.peer(1, 2).suspect && !c.peer(1, 3).suspect);
}

/// Paper 7: a snapshot holds what was applied, and the rest of the log does not matter.
#[test]
fn p7_only_what_was_applied_can_be_in_a_snapshot() {
    let mut c = Cluster::new(3);
    c.elect(1);
    c.propose(1, 1, "x").expect("accepted");
    let (raft, view) = (&c.node(1).raft, c.view(1));
    assert_eq!((view.id(), view.writing()), (NodeId(1), 0));
    assert_eq!((view.applied(), view.last()), (Index(2), LogId::new(1, 3)));
    let terms = [0, 1, 3, 4].map(|index| view.term_at(Index(index)));
    assert_eq!(terms, [Some(Term(0)), Some(Term(0)), Some(Term(1)), None]);
    let last = |at| raft.snapshot_meta(Index(at)).map(|meta| meta.last);
    assert_eq!([0, 2, 3].map(last), [None, Some(LogId::new(1, 2)), None]);
}

#[test]
fn the_name_of_a_reply_says_that_it_is_one() {
    for body in every_body(1) {
        assert_eq!(body.is_reply(), body.name().ends_with("Reply"), "{body:?}");
    }
}

/// Two states have different digests, or comparing them would prove nothing.
#[test]
fn a_digest_distinguishes_states() {
    let mut c = Cluster::new(3);
    let fresh = c.node(1).raft.digest();
    assert_ne!(fresh, c.node(2).raft.digest(), "another node");
    c.elect(1);
    assert_ne!(fresh, c.node(1).raft.digest(), "another term");
}
