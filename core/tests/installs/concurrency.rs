//! How installing a snapshot interacts with applying entries, client requests and elections.

use super::*;

/// A received snapshot is not installed while the state machine is still applying entries (pitfall
/// S9).
#[test]
fn s9_an_install_waits_for_the_running_apply() {
    let mut cluster = Cluster::with(3, retain_no_entries);
    cluster.elect(S1);
    cluster.commit_all(S1, &["a"]);
    cluster.auto_apply = false;
    cluster.auto_deliver_snapshots = false;
    for (ticket, text) in [(1, "b"), (2, "c")] {
        cluster.propose(S1, Ticket(ticket), text).expect("accepted");
    }
    cluster.deliver_all();
    cluster.fire_heartbeat_timer(S1);
    cluster.deliver_all();
    assert!(
        cluster.view(S3).applying() > cluster.view(S3).applied(),
        "S3 is still applying"
    );
    // The leader moves on without S3, and takes a snapshot that S3 then receives.
    cluster.partition(&[S3], &[S1, S2]);
    cluster.auto_apply = true;
    cluster.commit_all(S1, &["d", "e"]);
    cluster.finish_apply(S1);
    let snapshot = cluster.take_snapshot(S1);
    let state = cluster.node(S1).applied.clone();
    cluster.auto_apply = false;
    let applying = cluster.view(S3).applying();
    let last_entry = cluster.view(S3).last();
    cluster.receive_snapshot(S3, Term(1), &snapshot, &state);
    assert_eq!(
        (cluster.view(S3).last(), cluster.view(S3).installing()),
        (last_entry, false),
        "the install waits"
    );
    assert_eq!(cluster.node(S3).raft.entries(applying, applying).count(), 1);
    // While the snapshot waits, S3 receives and commits one more entry. S3 must not give that entry
    // to its state machine (`applying` stays), or a stream of such entries could delay the install
    // forever.
    let next = LogId::new(1, last_entry.index.0 + 1);
    cluster.inject(
        S1,
        S3,
        Term(1),
        append(
            Term(1),
            Round(99),
            Prev(LogId::new(1, last_entry.index.0)),
            &[next],
            LeaderCommit(next.index.0),
        ),
    );
    assert_eq!(cluster.view(S3).commit().0, next.index.0);
    assert_eq!(cluster.view(S3).applying(), applying);

    // The state machine first reports its pending entries as applied, which lets the install start.
    // Its second report says that the snapshot is loaded.
    cluster.finish_apply(S3);
    assert_eq!(
        cluster.node(S3).installed_snapshots,
        std::slice::from_ref(&snapshot)
    );
    assert_eq!(cluster.view(S3).applied(), applying, "loading takes time");
    cluster.finish_apply(S3);
    assert_eq!(cluster.view(S3).applied(), snapshot.last.index);
    assert_eq!(cluster.node(S3).applied, state);
}

/// Client requests get exactly one result when a snapshot replaces the log (pitfall R22). A deposed
/// leader's proposal is settled once, and its read is served after the install.
#[test]
fn r22_requests_survive_an_install() {
    let mut cluster = Cluster::with(3, retain_no_entries);
    cluster.elect(S1);
    cluster.commit_all(S1, &["a"]);
    cluster.partition(&[S1], &[S2, S3]);
    let completed_before = cluster.node(S1).completed.len();
    cluster.propose(S1, Ticket(77), "lost?").expect("accepted");
    cluster.deliver_all();
    // Much later, S2 is elected and compacts the entries that S1 lacks.
    cluster.now = MUCH_LATER;
    cluster.elect(S2);
    cluster.commit_all(S2, &["b", "c"]);
    cluster.take_snapshot(S2);
    cluster.blocked_links.clear();
    cluster.auto_deliver_snapshots = false;
    cluster.run_heartbeats(S2);
    assert_eq!(
        cluster.node(S1).completed[completed_before..],
        [(Ticket(77), Outcome::Unknown)]
    );
    // S1 starts a read while it still waits for the snapshot.
    cluster.auto_persist = false;
    cluster
        .read(S1, Ticket(5), ReadPath::Follower)
        .expect("accepted");
    cluster.deliver_if(|message| matches!(message.body, Body::ReadIndex { .. }));

    // S1 is waiting for a snapshot, so the leader's heartbeat to it is a snapshot offer.
    let offered = |message: &Message| matches!(message.body, Body::SnapshotOffer { .. });
    assert!(
        cluster
            .messages
            .iter()
            .any(|message| message.to == NodeId(S1) && offered(message))
    );
    // S3's replies are lost, so S1's reply to that offer is what confirms S2's leadership for the
    // read.
    cluster.blocked_links.insert((S3, S2));
    cluster.deliver_all();
    assert_eq!(
        cluster.node(S1).read_results,
        [],
        "its read index is not applied here"
    );
    cluster.deliver_snapshot();
    assert_eq!(cluster.node(S1).read_results, []);
    cluster.complete_write(S1);
    assert_eq!(cluster.node(S1).read_results, [(Ticket(5), Ok(Index(6)))]);
    assert_eq!(cluster.applied_commands(S1), ["a", "b", "c"]);
    assert_eq!(
        cluster.node(S1).completed.len(),
        completed_before + 1,
        "once"
    );
}

/// A snapshot offer, which is InstallSnapshot without the data, resets the election timer (pitfall
/// E8). An offer is also validated like AppendEntries: its term must be possible, and a second
/// leader halts the node.
#[test]
fn e8_offer_counts_as_a_heartbeat() {
    let (mut cluster, snapshot) = s3_behind_a_snapshot();
    cluster.now = cluster.now + Span::millis(100);
    let offer = |term| Body::SnapshotOffer {
        lane: first_session(term),
        round: Round(50),
        meta: snapshot.clone().into(),
    };
    cluster.inject(S1, S3, Term(1), offer(1));
    assert_eq!(
        cluster
            .view(S3)
            .election()
            .expect("followers have a timer")
            .set,
        cluster.now
    );
    assert_eq!(cluster.view(S3).leader_heard(), Some(cluster.now));
    // A snapshot from a term after the sender's is malformed.
    let mut wrong = snapshot.clone();
    wrong.last.term = Term(2);
    let body = Body::SnapshotOffer {
        lane: first_session(1),
        round: Round(51),
        meta: wrong.into(),
    };
    cluster.inject(S1, S3, Term(1), body);
    let malformed = |kind: &Kind| {
        matches!(
            kind,
            Kind::Ignored {
                reason: IgnoreReason::Malformed,
                ..
            }
        )
    };
    assert!(cluster.has_event(S3, malformed), "newer than its leader");
    // An offer from a second leader in the same term halts (fences) the node.
    cluster.inject(S2, S3, Term(1), offer(1));
    assert_eq!(cluster.node(S3).halted, Some(Fence::TwoLeaders));
}

/// A snapshot offer from an old term is answered with the newer term, which deposes its sender
/// (pitfall E11).
#[test]
fn e11_stale_offer_gets_the_newer_term() {
    let (mut cluster, snapshot) = s3_behind_a_snapshot();
    cluster.announce_term(S2, S3, Term(9));
    cluster.messages.clear();
    let offer = Body::SnapshotOffer {
        lane: first_session(1),
        round: Round(50),
        meta: snapshot.into(),
    };
    cluster.inject(S1, S3, Term(1), offer);
    assert_eq!(cluster.messages[0].term, Term(9));
    cluster.deliver_all();
    assert_ne!(cluster.view(S1).role(), Role::Leader);
}

/// A node does not campaign while it installs a snapshot (pitfall E16). The log on disk differs
/// from the one in memory until the install is durable.
#[test]
fn e16_no_campaign_during_an_install() {
    let (mut cluster, _) = installing_on_s3();
    cluster.fire_election_timer(S3);
    assert_eq!(cluster.view(S3).role(), Role::Follower);
    cluster.complete_write(S3);
    cluster.messages.clear();
    cluster.fire_election_timer(S3);
    assert_eq!(cluster.view(S3).role(), Role::PreCandidate);

    // A pre-candidate that receives a snapshot returns to being a follower.
    let (mut cluster, snapshot) = s3_behind_a_snapshot();
    let state = cluster.node(S1).applied.clone();
    cluster.partition(&[S3], &[S1, S2]);
    cluster.now = Time(60_000_000);
    cluster.fire_election_timer(S3);
    assert_eq!(cluster.view(S3).role(), Role::PreCandidate);
    cluster.receive_snapshot(S3, Term(1), &snapshot, &state);
    assert_eq!(cluster.view(S3).role(), Role::Follower);
    assert_eq!(cluster.node(S3).installed_snapshots, [snapshot]);
}

#[test]
fn leader_discards_a_snapshot_ahead_of_its_log() {
    let (mut cluster, mut ahead) = s3_behind_a_snapshot();
    ahead.last.index = Index(20);
    cluster.receive_snapshot(S1, Term(1), &ahead, &[]);
    assert_eq!(cluster.leaders(), [S1]);
    assert_eq!(cluster.node(S1).discarded_snapshots, [ahead]);
}

#[test]
fn snapshot_from_a_future_term_does_not_block_applying() {
    let (mut cluster, snapshot) = s3_behind_a_snapshot();
    cluster.receive_snapshot(S2, Term(2), &snapshot, &[]);
    cluster.commit_all(S1, &["e"]);
    assert_eq!(cluster.view(S2).staged(), Some(&snapshot));
    assert_eq!(cluster.applied_commands(S2), ["a", "b", "c", "d", "e"]);
}
