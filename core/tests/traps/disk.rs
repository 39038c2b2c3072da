//! Slow, failing and corrupt disks (thesis 3.8, 10.2.1).

use crate::kit::*;
use raftwerk_core::trace::{Role, Timer};
use raftwerk_core::*;

/// A follower acknowledges an entry only once it is durable, even in a heartbeat reply (pitfall
/// D1).
#[test]
fn d1_an_acknowledgement_waits_for_the_disk() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    cluster.slow_disks = [S2].into();
    cluster.propose(S1, Ticket(1), "x").expect("accepted");
    cluster.deliver_if(|message| message.to == NodeId(S2));
    let acknowledges = |cluster: &Cluster| {
        cluster.is_in_flight(S2, S1, |body| match body {
            Body::AppendReply {
                result: AppendResult::Accepted { durable, .. },
                ..
            } => *durable >= Index(3),
            _ => false,
        })
    };
    assert!(!acknowledges(&cluster));
    cluster.inject(
        S1,
        S2,
        Term(1),
        heartbeat(Term(1), Round(9), Prev(LogId::new(1, 3)), LeaderCommit(0)),
    );
    assert!(
        !acknowledges(&cluster),
        "a heartbeat reply acknowledges only durable entries"
    );
    cluster.complete_write(S2);
    assert!(acknowledges(&cluster));
}

/// A failed write halts (fences) the node: its pending requests end, and it neither sends nor
/// writes again (pitfall D2).
#[test]
fn d2_failed_write_halts_the_node() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    cluster.auto_persist = false;
    cluster.propose(S1, Ticket(1), "x").expect("accepted");
    cluster
        .read(S1, Ticket(2), ReadPath::Leader)
        .expect("accepted");
    let seq = cluster.node(S1).writes[0].seq;
    cluster.messages.clear();
    cluster.feed(S1, [Input::PersistFailed(seq)]);
    assert_eq!(cluster.node(S1).halted, Some(Fence::Storage));
    assert_eq!(cluster.node(S1).completed, [(Ticket(1), Outcome::Unknown)]);
    assert!(cluster.node(S1).pending_tickets.is_empty());
    cluster.now = Time(60_000_000);
    let writes = cluster.node(S1).writes.len();
    cluster.feed(S1, [Input::Persisted(seq), Input::ExpireTimers]);
    cluster.inject(S2, S1, Term(9), vote(LogId::new(8, 8)));
    assert!(cluster.messages.is_empty(), "it sends no messages");
    assert_eq!(cluster.node(S1).writes.len(), writes, "and writes nothing");
    assert_eq!(cluster.node(S1).raft.deadline(), Time::NEVER);
}

/// Only corruption makes a node distrust its log (`suspect`), and an incomplete last write does not
/// (pitfall D3). A torn write was never acknowledged, but corrupt entries may have been.
#[test]
fn d3_torn_tail_is_not_corruption() {
    let mut disk = Durable::bootstrap(&Members::of_voters([S1, S2, S3].map(NodeId)));
    disk.condition = Condition::TornTail { cut_at: Index(2) };
    let torn = Raft::boot(config(S1), disk.clone(), Time(0)).expect("starts");
    assert_eq!(torn.view().suspect(), None);
    let suspicion = Suspicion {
        from: Index(2),
        to: Some(Index(4)),
        since: Term(0),
    };
    disk.condition = Condition::Suspect(suspicion);
    let corrupt = Raft::boot(config(S1), disk, Time(0)).expect("starts");
    assert_eq!(corrupt.view().suspect(), Some(suspicion));
}

/// A leader halts when the host reports that the node has lost its data (pitfall D9). For example,
/// a node that is restarted on an empty directory may bootstrap itself as a sole voter and lead at
/// once. The host detects the loss only when a peer reports that it knew this node with another
/// disk.
#[test]
fn d9_leader_halts_on_reported_data_loss() {
    let mut cluster = Cluster::new(1);
    cluster.elect(S1);
    cluster.auto_persist = false;
    cluster.propose(S1, Ticket(1), "x").expect("accepted");
    // The host reports the data loss, which halts (fences) the node.
    cluster.feed(S1, [Input::DataLost]);
    assert_eq!(cluster.node(S1).halted, Some(Fence::Forgot));
    assert_eq!(cluster.node(S1).completed, [(Ticket(1), Outcome::Unknown)]);
    let view = cluster.node(S1).raft.view();
    assert_eq!((view.role(), view.leader()), (Role::Follower, None));
    assert_eq!(cluster.node(S1).raft.deadline(), Time::NEVER);
    assert_eq!(cluster.propose(S1, Ticket(2), "y"), Err(Refusal::Fenced));
}

/// A node with a stalled disk does not campaign until its write completes, because it could not
/// lead (pitfall D8).
#[test]
fn d8_a_node_with_a_stalled_disk_does_not_campaign() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    cluster.slow_disks = [S2].into();
    cluster.propose(S1, Ticket(1), "x").expect("accepted");
    cluster.deliver_all();
    assert_eq!(cluster.node(S2).writes.len(), 1);
    cluster.partition(&[S1], &[S2, S3]);
    for _ in 0..5 {
        cluster.now = cluster.now + Span::millis(300);
        cluster.feed(S2, [Input::ExpireTimers]);
        assert_eq!(
            (cluster.view(S2).role(), cluster.view(S2).leader()),
            (Role::Follower, None)
        );
        assert!(cluster.messages.is_empty());
    }
    cluster.complete_write(S2);
    cluster.now = cluster.now + Span::millis(300);
    cluster.feed(S2, [Input::ExpireTimers]);
    assert_eq!(cluster.view(S2).role(), Role::PreCandidate);
}

/// After each restart, the committed entries are applied again, exactly once (pitfall D5).
#[test]
fn d5_restart_reapplies_the_log() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    for (ticket, text) in [(1, "a"), (2, "b")] {
        cluster.propose(S1, Ticket(ticket), text).expect("accepted");
    }
    cluster.run_for(Span::millis(100));
    for _ in 0..3 {
        cluster.restart(S3);
        assert_eq!(
            (
                cluster.view(S3).applied(),
                cluster.applied_commands(S3).len()
            ),
            (Index(0), 0)
        );
        cluster.run_for(Span::millis(100));
        assert_eq!(cluster.applied_commands(S3), ["a", "b"]);
    }
}

/// An election timeout queues pre-votes, but a write fails before the host polls the node. The
/// halted node must not send them.
#[test]
fn failed_write_drops_undrained_messages() {
    let mut cluster = Cluster::new(3);
    cluster.auto_persist = false;
    cluster.inject(S2, S1, Term(1), vote(BOOTSTRAP_ENTRY));
    let seq = cluster.node(S1).writes[0].seq;
    cluster.feed(
        S1,
        [Input::Fire(Timer::Election), Input::PersistFailed(seq)],
    );
    assert_eq!(cluster.node(S1).halted, Some(Fence::Storage));
    assert_eq!(cluster.messages, []);
}
