//! The state that `View` exposes.

use crate::kit::*;
use raftwerk_core::trace::Held;
use raftwerk_core::*;

fn without_pre_vote(size: u64) -> Cluster {
    Cluster::with(size, |config| config.switches.pre_vote = false)
}

/// `View::held` lists the votes that wait for the disk (thesis 3.8).
#[test]
fn t3_8_view_shows_held_votes() {
    let mut cluster = without_pre_vote(3);
    cluster.auto_persist = false;
    cluster.fire_election_timer(S1);
    assert_eq!(
        (cluster.view(S1).held(), cluster.view(S1).votes()),
        (vec![Held::OwnVote], vec![])
    );
    cluster.complete_writes(S1);
    let own_vote = vec![(NodeId(S1), true)];
    assert_eq!(
        (cluster.view(S1).held(), cluster.view(S1).votes()),
        (vec![], own_vote)
    );
    assert_eq!(
        cluster.view(S1).sent(),
        [cluster.now],
        "when RequestVote was sent"
    );
    cluster.deliver_if(|message| message.to == NodeId(S2));
    assert_eq!(cluster.view(S2).held(), [Held::Vote(NodeId(S1))]);
    cluster.complete_writes(S2);
    assert_eq!(cluster.view(S2).held(), []);
    cluster.deliver_all();
    let both = vec![(NodeId(S1), true), (NodeId(S2), true)];
    assert_eq!(cluster.view(S1).votes(), both, "those that elected it");
}

/// `View::held` lists an acknowledgement that waits for the follower's disk (thesis 10.2.1).
#[test]
fn t10_2_1_view_shows_held_acknowledgements() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    cluster.run_for(Span::millis(60));
    assert!((1..=3).all(|id| cluster.view(id).held().is_empty()));
    cluster.auto_persist = false;
    cluster.propose(S1, Ticket(1), "x").expect("accepted");
    cluster.deliver_all();
    assert_eq!(cluster.view(S1).held(), [], "a leader acknowledges nothing");
    let to = NodeId(S1);
    let received = Index(3);
    let durable = Index(2);
    let held = Held::Acknowledgement {
        to,
        received,
        durable,
    };
    assert_eq!(cluster.view(S2).held(), [held]);
    assert_eq!(
        (cluster.view(S2).durable(), cluster.view(S2).writing()),
        (Index(2), 1)
    );
}

/// Heartbeat and check-quorum timers, the no-op index and lease data are visible only on the
/// leader.
#[test]
fn only_a_leader_shows_leader_state() {
    let mut cluster = Cluster::with(3, |config| config.switches.lease_reads = true);
    cluster.now = MUCH_LATER;
    cluster.elect(S1);
    let leader = cluster.view(S1);
    let follower = cluster.view(S2);
    let timing = leader.config().timing;
    let heartbeat = leader.heartbeat().expect("the timer is running");
    assert_eq!(
        (heartbeat.set, heartbeat.due),
        (cluster.now, cluster.now + timing.heartbeat)
    );
    let quorum = leader.check_quorum().expect("the timer is running");
    assert_eq!(
        (quorum.set, quorum.due),
        (cluster.now, cluster.now + timing.election_max)
    );

    // A lease relies on the voters' promises not to elect another leader for a while. `contacts`
    // says when each promise began, and `sent` when each heartbeat round started.
    let ids: Vec<NodeId> = leader.contacts().iter().map(|(node, _)| *node).collect();
    assert_eq!(ids, [S1, S2, S3].map(NodeId));
    assert!(
        leader
            .contacts()
            .iter()
            .all(|(_, promised_at)| *promised_at == cluster.now.0)
    );
    assert_eq!(leader.sent(), [cluster.now]);
    assert_eq!((leader.noop(), leader.election()), (Some(Index(2)), None));
    assert_eq!(
        (follower.heartbeat(), follower.check_quorum()),
        (None, None)
    );
    assert_eq!((follower.contacts(), follower.sent()), (vec![], vec![]));
    assert_eq!((follower.votes(), follower.noop()), (vec![], None));
    assert!(follower.election().is_some());
    assert_eq!(follower.leader_heard(), Some(cluster.now));
    assert_eq!(follower.hard_state_on_disk().term, Term(1));
}

/// A removed node `is_leaving` until it learns that its removal is committed (thesis 4.2.2).
#[test]
fn t4_2_2_node_is_leaving_until_notified() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    cluster.fire_heartbeat_timer(S1);
    cluster.deliver_all();
    assert!(!cluster.view(S1).sends_removal_notices() && !cluster.view(S3).is_leaving());
    let members = Members::of_voters([S1, S2].map(NodeId));
    cluster
        .reconfigure(S1, Ticket(1), &members)
        .expect("accepted");
    cluster.deliver_if(|message| message.to == NodeId(S3));
    assert!(cluster.view(S1).sends_removal_notices() && !cluster.view(S2).sends_removal_notices());
    assert!(cluster.view(S3).is_leaving() && !cluster.view(S1).is_leaving());
    cluster.run_for(Span::millis(300));
    assert!(!cluster.view(S1).sends_removal_notices() && !cluster.view(S3).is_leaving());
    assert_eq!(cluster.node(S3).removal_reports, 1);
}

#[test]
fn tail_returns_entries_in_order() {
    let mut cluster = Cluster::new(1);
    cluster.elect(S1);
    cluster.commit_all(S1, &["a", "b"]);
    let tail = |count| {
        let tail = cluster.view(S1).tail(count);
        tail.iter()
            .map(|entry| entry.id.index.0)
            .collect::<Vec<_>>()
    };
    assert_eq!(
        (tail(0), tail(2), tail(9)),
        (vec![], vec![3, 4], vec![1, 2, 3, 4])
    );
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
struct ReadGroup {
    awaits_heartbeat: bool,
    is_quorum_read: bool,
    index: Option<Index>,
    count: usize,
}

/// `View::reads` groups pending reads by what they wait for (thesis 6.4).
#[test]
fn t6_4_view_groups_pending_reads() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    cluster.fire_heartbeat_timer(S1);
    cluster.deliver_all();

    let read_groups = |cluster: &Cluster, id| {
        let reads = cluster.view(id).reads().into_iter();
        let read_groups = reads.map(|group| ReadGroup {
            awaits_heartbeat: group.round.is_some(),
            is_quorum_read: group.marks,
            index: group.index,
            count: group.count,
        });
        read_groups.collect::<Vec<_>>()
    };
    cluster
        .read(S1, Ticket(1), ReadPath::Leader)
        .expect("accepted");
    let first_read = ReadGroup {
        awaits_heartbeat: true,
        is_quorum_read: false,
        index: Some(Index(2)),
        count: 1,
    };
    assert_eq!(read_groups(&cluster, S1), [first_read]);
    cluster
        .read(S1, Ticket(2), ReadPath::Leader)
        .expect("accepted");
    cluster
        .read(S1, Ticket(3), ReadPath::Leader)
        .expect("accepted");
    // These two reads are queued until the next heartbeat round starts, so they have neither a
    // round nor a read index yet.
    let two_queued = ReadGroup {
        count: 2,
        ..ReadGroup::default()
    };
    assert_eq!(read_groups(&cluster, S1), [first_read, two_queued]);
    cluster
        .read(S2, Ticket(4), ReadPath::Follower)
        .expect("accepted");
    cluster
        .read(S2, Ticket(5), ReadPath::Follower)
        .expect("accepted");
    // On a follower, neither read has a heartbeat round or a read index yet, so they form one
    // group.
    assert_eq!(
        read_groups(&cluster, S2),
        [two_queued],
        "one is forwarded, one is queued"
    );
    cluster
        .read(S3, Ticket(6), ReadPath::Quorum)
        .expect("accepted");
    let quorum_read = ReadGroup {
        is_quorum_read: true,
        count: 1,
        ..ReadGroup::default()
    };
    assert_eq!(read_groups(&cluster, S3), [quorum_read]);
    cluster.deliver_all();
    assert!((1..=3).all(|id| read_groups(&cluster, id).is_empty()));
}

/// `View::broken` lists the peers that rejected an entry they had acknowledged, and so have lost
/// data (pitfall R5).
#[test]
fn r5_view_shows_peers_that_lost_data() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    cluster.fire_heartbeat_timer(S1);
    assert_eq!(cluster.view(S1).broken(), []);
    // S2 has acknowledged entry 2, and now rejects it in a later heartbeat round.
    cluster.inject(
        S2,
        S1,
        Term(1),
        append_reply(
            Term(1),
            Round(2),
            refused(Prev(LogId::new(1, 2)), Hint(BOOTSTRAP_ENTRY)),
        ),
    );
    assert_eq!(cluster.view(S1).broken(), [NodeId(S2)]);
    assert!(cluster.peer(S1, S2).suspect && !cluster.peer(S1, S3).suspect);
}

/// Snapshot metadata exists only for an index that has been applied (paper 7).
#[test]
fn p7_snapshot_meta_needs_an_applied_index() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    cluster.propose(S1, Ticket(1), "x").expect("accepted");
    let raft = &cluster.node(S1).raft;
    let view = cluster.view(S1);
    let pending_writes = view.writing();
    assert_eq!((view.id(), pending_writes), (NodeId(S1), 0));
    assert_eq!((view.applied(), view.last()), (Index(2), LogId::new(1, 3)));
    // The log has the bootstrap entry (index 1, term 0), the no-op and "x" (index 3, term 1).
    // Index 0 stands for the start of the log, and also has term 0.
    let terms = [0, 1, 3, 4].map(|index| view.term_at(Index(index)));
    assert_eq!(terms, [Some(Term(0)), Some(Term(0)), Some(Term(1)), None]);
    // A snapshot can end at the applied no-op, but not at index 0 or at the unapplied "x".
    let last = |at| raft.snapshot_meta(Index(at)).map(|meta| meta.last);
    assert_eq!([0, 2, 3].map(last), [None, Some(LogId::new(1, 2)), None]);
}

#[test]
fn is_reply_matches_the_name() {
    for body in every_body(1) {
        assert_eq!(body.is_reply(), body.name().ends_with("Reply"), "{body:?}");
    }
}

#[test]
fn a_digest_distinguishes_states() {
    let mut cluster = Cluster::new(3);
    let fresh = cluster.node(S1).raft.digest();
    assert_ne!(fresh, cluster.node(S2).raft.digest(), "another node");
    cluster.elect(S1);
    assert_ne!(fresh, cluster.node(S1).raft.digest(), "another term");
}
