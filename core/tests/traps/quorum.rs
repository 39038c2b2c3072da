//! Quorum reads (HotCloud 2017). A voter's *mark* is the last index of its log.

use crate::kit::*;
use raftwerk_core::trace::{Kind, ReadProof, Role};
use raftwerk_core::*;

const OK_AT_INDEX_3: Result<Index, Refusal> = Ok(Index(3));

/// S1 leads, and all know that "x" is committed at 3.
pub fn cluster_with_x_at_index_3(size: u64) -> Cluster {
    let mut cluster = Cluster::new(size);
    cluster.elect(S1);
    cluster.propose(S1, Ticket(1), "x").expect("accepted");
    cluster.run_for(Span::millis(100));
    cluster
}

pub fn quorum_read(cluster: &mut Cluster, id: u64, ticket: Ticket) {
    cluster
        .read(id, ticket, ReadPath::Quorum)
        .expect("accepted");
}

/// How many requests for a voter's last log index (`ReadMark`) are in flight from a node.
pub fn last_index_requests(cluster: &Cluster, from: u64) -> usize {
    let last_index_requests = |message: &&Message| {
        message.from == NodeId(from) && matches!(message.body, Body::ReadMark { .. })
    };
    cluster.messages.iter().filter(last_index_requests).count()
}

pub fn fell_back(cluster: &Cluster, id: u64) -> bool {
    cluster.has_event(id, |kind| matches!(kind, Kind::ReadFellBack { .. }))
}

/// A quorum read needs no leader (pitfall L13). It asks a majority for their last log indexes
/// (marks), and reads at the highest.
#[test]
fn l13_a_quorum_read_needs_no_leader() {
    let mut cluster = cluster_with_x_at_index_3(3);
    cluster.partition(&[S1], &[S2, S3]);
    cluster.fire_election_timer(S2);
    cluster.messages.clear();
    assert_eq!(cluster.view(S2).leader(), None);
    quorum_read(&mut cluster, S2, Ticket(1));
    assert_eq!(last_index_requests(&cluster, S2), 2, "all other voters");
    assert!(cluster.node(S2).read_results.is_empty());
    cluster.deliver_all();
    assert_eq!(cluster.node(S2).read_results, [(Ticket(1), OK_AT_INDEX_3)]);
    let confirmed_by_s2_and_s3 = cluster.has_event(S2, |kind| match kind {
        Kind::ReadConfirmed {
            proof: ReadProof::Marks { marks, .. },
            ..
        } => marks[..] == [(NodeId(S2), Index(3)), (NodeId(S3), Index(3))],
        _ => false,
    });
    assert!(confirmed_by_s2_and_s3);
}

/// A quorum read waits until the reader has applied the highest last index in the quorum (pitfall
/// L13). The write has completed, but neither the reader nor the first voter to reply has it.
#[test]
fn l13_read_waits_for_the_highest_mark() {
    let mut cluster = Cluster::new(5);
    cluster.elect(S1);
    cluster.partition(&[S1, S2, S3], &[S4, S5]);
    cluster.propose(S1, Ticket(1), "x").expect("accepted");
    cluster.deliver_all();
    let done = Outcome::Committed(LogId::new(1, 3));
    assert_eq!(cluster.node(S1).completed, [(Ticket(1), done)]);

    // "x" is on S1, S2 and S3. The reader S5 reaches only S3 and S4.
    cluster.blocked_links.clear();
    cluster.partition(&[S1, S2], &[S3, S4, S5]);
    quorum_read(&mut cluster, S5, Ticket(2));
    cluster.deliver_if(|message| matches!(message.body, Body::ReadMark { .. }));
    cluster.deliver_if(|message| message.from == NodeId(S4));
    assert_eq!(
        // Two of five voters have reported their last index (mark), which is not a quorum yet.
        cluster.view(S5).marking().map(|round| round.marks.len()),
        Some(2)
    );
    cluster.deliver_all();
    assert!(
        cluster.node(S5).read_results.is_empty(),
        "S3 has the write, S5 has not"
    );
    assert_eq!(cluster.view(S5).reads()[0].index, Some(Index(3)));
    cluster.blocked_links.clear();
    cluster.run_for(Span::millis(200));
    assert_eq!(cluster.node(S5).read_results, [(Ticket(2), OK_AT_INDEX_3)]);
    assert_eq!(cluster.applied_commands(S5), ["x"]);
}

/// Concurrent quorum reads share one round of requests for the voters' last indexes (marks), and at
/// most `open_reads` may be pending (pitfall L13).
#[test]
fn l13_reads_share_rounds_and_are_bounded() {
    let mut cluster = Cluster::with(3, |config| config.limits.open_reads = 60);
    cluster.elect(S1);
    cluster.run_for(Span::millis(100));
    let read = |ticket| Input::Read(Ticket(ticket), ReadPath::Quorum);
    let results = cluster.feed(S2, (1..=50).map(read));
    assert!(results.iter().all(Result::is_ok));
    assert_eq!(last_index_requests(&cluster, S2), 2);
    // Ten more reads wait for the next round, and the 61st exceeds the limit.
    let results = cluster.feed(S2, (51..=61).map(read));
    let overloaded = results
        .iter()
        .filter(|result| **result == Err(Refusal::Overloaded));
    assert_eq!(
        (overloaded.count(), last_index_requests(&cluster, S2)),
        (1, 2),
        "one round at a time"
    );
    cluster.deliver_if(|message| message.from == NodeId(S2));
    cluster.deliver_if(|message| message.from == NodeId(S3));
    assert_eq!(cluster.node(S2).read_results.len(), 50);
    assert_eq!(last_index_requests(&cluster, S2), 2, "the next round");
    cluster.deliver_all();
    assert_eq!(cluster.node(S2).read_results.len(), 60);
    let rounds = cluster.node(S2).events.iter();
    let rounds = rounds.filter(|event| matches!(event.kind, Kind::AskedMarks { .. }));
    assert_eq!(rounds.count(), 2);
}

/// A quorum read ignores replies to an earlier round (pitfall L13). The first read times out and
/// "y" is committed. The first round's late reply would miss "y".
#[test]
fn l13_replies_to_an_earlier_round_are_ignored() {
    let mut cluster = cluster_with_x_at_index_3(3);
    cluster.partition(&[S1, S3], &[S2]);
    quorum_read(&mut cluster, S2, Ticket(1));
    let first_request = cluster
        .messages
        .iter()
        .find_map(|message| match message.body {
            Body::ReadMark { request } => Some(request),
            _ => None,
        });
    cluster.run_for(Span::millis(1_000));
    assert_eq!(
        cluster.node(S2).read_results,
        [(Ticket(1), Err(Refusal::TimedOut))]
    );
    cluster.propose(S1, Ticket(2), "y").expect("accepted");
    cluster.deliver_all();
    quorum_read(&mut cluster, S2, Ticket(3));
    // S3's reply to the first read arrives now. It reports index 3, which is before "y".
    let late = Body::ReadMarkReply {
        request: first_request.expect("a request was sent"),
        last: Index(3),
        membership: BOOTSTRAP_ENTRY,
    };
    cluster.inject(S3, S2, Term(1), late);
    assert_eq!(
        cluster.node(S2).read_results.len(),
        1,
        "\"y\" completed before this read"
    );
    cluster.blocked_links.clear();
    cluster.run_for(Span::millis(500));
    assert_eq!(cluster.node(S2).read_results[1].0, Ticket(3));
    assert_eq!(cluster.applied_commands(S2), ["x", "y"]);
}

/// A quorum read asks each voter for its last index (`ReadMark`), and repeats the request to those
/// that have not replied (pitfall L13).
#[test]
fn l13_lost_requests_are_resent() {
    let mut cluster = cluster_with_x_at_index_3(5);
    quorum_read(&mut cluster, S4, Ticket(1));
    cluster.deliver_if(|message| message.to == NodeId(S5));
    cluster.deliver_if(|message| message.from == NodeId(S5));
    cluster.messages.clear();
    let request_id = |cluster: &Cluster| {
        let mut requests = cluster
            .messages
            .iter()
            .filter(|message| message.from == NodeId(S4));
        requests.find_map(|message| match message.body {
            Body::ReadMark { request } => Some(request),
            _ => None,
        })
    };
    assert_eq!(request_id(&cluster), None);
    // S4 resends its request after two heartbeat intervals (100 ms).
    cluster.advance_clock(Span::millis(101));
    assert_eq!(last_index_requests(&cluster, S4), 3, "S1, S2, S3");
    assert!(request_id(&cluster).is_some());
    cluster.deliver_all();
    assert_eq!(cluster.node(S4).read_results, [(Ticket(1), OK_AT_INDEX_3)]);
}

/// A quorum read does not wait forever for an index that cannot commit (pitfall L13). A deposed
/// leader reports entries that never commit. After a heartbeat interval the reader also asks the
/// leader, and uses the lower index.
#[test]
fn l13_uncommittable_mark_falls_back_to_read_index() {
    let mut cluster = cluster_with_x_at_index_3(3);
    cluster.partition(&[S1], &[S2, S3]);
    for ticket in 2..=5 {
        cluster
            .propose(S1, Ticket(ticket), "never")
            .expect("accepted");
    }
    // S1's log now ends at index 7. S2 takes over, and S3 starts a read that only S1 answers.
    cluster.now = MUCH_LATER;
    cluster.elect(S2);
    cluster.messages.clear();
    cluster.blocked_links.clear();
    cluster.partition(&[S1], &[S2]);
    quorum_read(&mut cluster, S3, Ticket(1));
    cluster.deliver_if(|message| message.to == NodeId(S1));
    cluster.deliver_if(|message| {
        message.from == NodeId(S1) && matches!(message.body, Body::ReadMarkReply { .. })
    });
    // The read index is the deposed leader's last index, which will never commit.
    assert_eq!(cluster.view(S3).reads()[0].index, Some(Index(7)));
    cluster.blocked_links.clear();
    cluster.partition(&[S1], &[S2, S3]);
    cluster.run_for(Span::millis(200));
    let [(Ticket(1), Ok(index))] = cluster.node(S3).read_results[..] else {
        panic!("{:?}", cluster.node(S3).read_results);
    };
    // The read used the new leader's read index instead, which includes that leader's no-op at
    // index 4.
    assert!(index < Index(7) && index >= Index(4), "{index}");
}

/// A leader whose quorum read waits for an index that cannot commit falls back to its own ReadIndex
/// (pitfall L13).
#[test]
fn l13_leader_falls_back_to_its_own_read_index() {
    let mut cluster = cluster_with_x_at_index_3(3);
    cluster.partition(&[S1], &[S2, S3]);
    for ticket in 2..=5 {
        cluster
            .propose(S1, Ticket(ticket), "never")
            .expect("accepted");
    }
    // S1's log now ends at index 7. S2 takes over, and starts a read that only S1 answers.
    cluster.now = MUCH_LATER;
    cluster.elect(S2);
    cluster.messages.clear();
    cluster.blocked_links.clear();
    cluster.partition(&[S2], &[S3]);
    quorum_read(&mut cluster, S2, Ticket(1));
    cluster.deliver_if(|message| matches!(message.body, Body::ReadMark { .. }));
    cluster.deliver_if(|message| matches!(message.body, Body::ReadMarkReply { .. }));
    // The read index is the deposed leader's last index, which will never commit.
    assert_eq!(cluster.view(S2).reads()[0].index, Some(Index(7)));
    cluster.blocked_links.clear();
    cluster.partition(&[S1], &[S2, S3]);
    cluster.run_for(Span::millis(200));
    let [(Ticket(1), Ok(index))] = cluster.node(S2).read_results[..] else {
        panic!("{:?}", cluster.node(S2).read_results);
    };
    assert!(index < Index(7) && index >= Index(4), "{index}");
}

/// A quorum read on an isolated node fails after two election timeouts (pitfall L13).
#[test]
fn l13_read_without_a_quorum_times_out() {
    let mut cluster = cluster_with_x_at_index_3(3);
    cluster.partition(&[S2], &[S1, S3]);
    quorum_read(&mut cluster, S2, Ticket(1));
    cluster.run_for(Span::millis(400));
    assert!(cluster.node(S2).read_results.is_empty());
    cluster.run_for(Span::millis(300));
    assert_eq!(
        cluster.node(S2).read_results,
        [(Ticket(1), Err(Refusal::TimedOut))]
    );
    assert!(cluster.node(S2).pending_tickets.is_empty());
    cluster.run_for(Span::millis(2_000));
    assert!(cluster.view(S2).reads().is_empty());
}

/// A quorum read's request (`ReadMark`) and reply are valid in any term, and do not change the
/// receiver's term (pitfall L13).
#[test]
fn l13_quorum_reads_do_not_change_terms() {
    let mut cluster = cluster_with_x_at_index_3(3);
    cluster.inject(S2, S3, Term(9), Body::ReadMark { request: 5 });
    assert_eq!(cluster.view(S3).term(), Term(1));
    let reply = |body: &Body| {
        *body
            == Body::ReadMarkReply {
                request: 5,
                last: Index(3),
                membership: BOOTSTRAP_ENTRY,
            }
    };
    assert!(cluster.is_in_flight(S3, S2, reply));

    // A reply from a higher term completes the leader's read without deposing it.
    cluster.messages.clear();
    quorum_read(&mut cluster, S1, Ticket(1));
    let request = cluster
        .messages
        .iter()
        .find_map(|message| match message.body {
            Body::ReadMark { request } => Some(request),
            _ => None,
        });
    let result = Body::ReadMarkReply {
        request: request.expect("a request was sent"),
        last: Index(3),
        membership: BOOTSTRAP_ENTRY,
    };
    cluster.inject(S2, S1, Term(9), result);
    assert_eq!(cluster.node(S1).read_results, [(Ticket(1), OK_AT_INDEX_3)]);
    assert_eq!(
        (cluster.view(S1).role(), cluster.view(S1).term()),
        (Role::Leader, Term(1))
    );
}

/// After a restart, a quorum read falls back to the leader (pitfall L11). No membership is known to
/// be committed yet, so the node does not know which voters to ask.
#[test]
fn l11_quorum_read_after_boot_waits_for_the_commit_index() {
    let mut cluster = cluster_with_x_at_index_3(3);
    cluster.restart(S2);
    quorum_read(&mut cluster, S2, Ticket(1));
    assert!(cluster.messages.is_empty() && fell_back(&cluster, S2));
    cluster.run_for(Span::millis(200));
    assert_eq!(cluster.node(S2).read_results, [(Ticket(1), OK_AT_INDEX_3)]);
    assert_eq!(cluster.applied_commands(S2), ["x"]);
}

/// A node that halts after a failed write fails its own quorum reads, and does not answer those of
/// others (pitfall D2).
#[test]
fn d2_halted_node_takes_no_part_in_quorum_reads() {
    let mut cluster = cluster_with_x_at_index_3(3);
    cluster.slow_disks = [S3].into();
    quorum_read(&mut cluster, S3, Ticket(1));
    cluster.messages.clear();
    cluster.propose(S1, Ticket(2), "y").expect("accepted");
    cluster.deliver_if(|message| message.to == NodeId(S3));
    let seq = cluster.node(S3).writes[0].seq;
    cluster.feed(S3, [Input::PersistFailed(seq)]);
    assert_eq!(
        cluster.node(S3).read_results,
        [(Ticket(1), Err(Refusal::Fenced))]
    );
    cluster.messages.clear();
    cluster.inject(S2, S3, Term(1), Body::ReadMark { request: 5 });
    assert!(cluster.messages.is_empty());
}

/// S2's quorum read waits for index 4, which only S1 has, because S1's AppendEntries were lost. No
/// messages are in flight, and each node allows one pending read.
fn read_waiting_for_index_4() -> Cluster {
    let mut cluster = Cluster::with(3, |config| config.limits.open_reads = 1);
    cluster.elect(S1);
    cluster.commit_all(S1, &["x"]);
    cluster.propose(S1, Ticket(1), "y").expect("accepted");
    cluster.messages.clear();
    quorum_read(&mut cluster, S2, Ticket(1));
    cluster.deliver_all();
    assert_eq!(cluster.view(S2).reads()[0].index, Some(Index(4)));
    cluster
}

fn is_read_index(body: &Body) -> bool {
    matches!(body, Body::ReadIndex { .. })
}

#[test]
fn waiting_read_counts_toward_the_limit() {
    let mut cluster = read_waiting_for_index_4();
    assert_eq!(
        cluster.read(S2, Ticket(2), ReadPath::Quorum),
        Err(Refusal::Overloaded)
    );
}

/// A quorum read whose index is still uncommitted after a heartbeat interval also sends ReadIndex.
#[test]
fn waiting_read_asks_the_leader_after_a_heartbeat() {
    let mut cluster = read_waiting_for_index_4();
    let heartbeat = config(S2).timing.heartbeat;
    assert_eq!(cluster.node(S2).raft.deadline(), cluster.now + heartbeat);
    cluster.advance_clock(heartbeat);
    assert!(cluster.is_in_flight(S2, S1, is_read_index));
    assert!(cluster.node(S2).raft.deadline() > cluster.now);
}

#[test]
fn waiting_read_asks_the_next_leader() {
    let mut cluster = read_waiting_for_index_4();
    cluster.advance_clock(config(S2).timing.heartbeat);
    // S3 announces itself as the leader of term 2, so S2 asks S3 for a read index.
    cluster.inject(
        S3,
        S2,
        Term(2),
        heartbeat(Term(2), Round(1), Prev(LogId::new(1, 3)), LeaderCommit(3)),
    );
    assert!(cluster.is_in_flight(S2, S3, is_read_index));
}

/// A quorum read whose index never commits fails after exactly two election timeouts.
#[test]
fn waiting_read_times_out() {
    let mut cluster = read_waiting_for_index_4();
    cluster.advance_clock(Span(2 * config(S2).timing.election_max.0 - 1));
    assert_eq!(cluster.node(S2).read_results, []);
    cluster.advance_clock(Span(1));
    assert_eq!(
        cluster.node(S2).read_results,
        [(Ticket(1), Err(Refusal::TimedOut))]
    );
}

/// A quorum read whose index is committed does not fall back to ReadIndex while the reader's disk
/// is slow.
#[test]
fn committed_read_waits_only_for_the_disk() {
    let mut cluster = read_waiting_for_index_4();
    cluster.slow_disks.insert(S2);
    // S2 receives entry 4 and learns that it is committed.
    cluster.inject(
        S1,
        S2,
        Term(1),
        append(
            Term(1),
            Round(1),
            Prev(LogId::new(1, 3)),
            &[LogId::new(1, 4)],
            LeaderCommit(4),
        ),
    );
    cluster.advance_clock(config(S2).timing.heartbeat);
    assert!(!cluster.is_in_flight(S2, S1, is_read_index));
    cluster.complete_writes(S2);
    assert_eq!(cluster.node(S2).read_results, [(Ticket(1), Ok(Index(4)))]);
}
