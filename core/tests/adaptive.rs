//! `Raft::set_adaptive_timeouts`. The election timeout is 150 to 300 ms.

use crate::kit::*;
use raftwerk_core::trace::Role;
use raftwerk_core::*;
use std::collections::BTreeMap;

const FAST: Span = Span::millis(5);
const HUNG: Span = Span::millis(3_600_000);

/// A cluster whose disks complete one write at a time.
struct TimedDisks {
    cluster: Cluster,
    /// The fsync latency of each node.
    latency: [Span; 3],
    /// When each node's running fsync began.
    syncing_since: BTreeMap<u64, Time>,
}

fn adaptive(mut cluster: Cluster) -> Cluster {
    for id in Vec::from_iter(cluster.nodes.keys().copied()) {
        cluster.feed(id, [Input::AdaptTimeouts]);
    }
    cluster
}

fn led_by_s1() -> Cluster {
    let mut cluster = adaptive(Cluster::new(3));
    cluster.elect(S1);
    cluster
}

impl TimedDisks {
    fn new(mut cluster: Cluster, latency: [Span; 3]) -> TimedDisks {
        cluster.auto_persist = false;
        TimedDisks {
            cluster,
            latency,
            syncing_since: BTreeMap::new(),
        }
    }

    /// Runs until `is_done`, and returns how long that took, or `None` if it exceeds `limit`.
    fn run_until(&mut self, limit: Span, is_done: impl Fn(&Cluster) -> bool) -> Option<Span> {
        let cluster = &mut self.cluster;
        let start = cluster.now;
        while !is_done(cluster) {
            if cluster.now.since(start) >= limit {
                return None;
            }
            for id in Vec::from_iter(cluster.nodes.keys().copied()) {
                if cluster.node(id).writes.is_empty() {
                    continue;
                }
                let since = *self.syncing_since.entry(id).or_insert(cluster.now);
                if cluster.now.since(since) >= self.latency[id as usize - 1] {
                    self.syncing_since.remove(&id);
                    cluster.complete_write(id);
                }
            }
            cluster.run_for(FAST);
        }
        Some(cluster.now.since(start))
    }

    fn run_for(&mut self, span: Span) {
        self.run_until(span, |_| false);
    }

    fn elect(&mut self, limit: Span) -> Option<Span> {
        self.run_until(limit, |cluster| !cluster.leaders().is_empty())
    }
}

fn timeout(cluster: &Cluster, id: u64) -> Span {
    let timer = cluster.view(id).election().expect("not a leader");
    timer.due.since(timer.set)
}

/// Makes S1 enter `count` terms in which nobody wins.
fn fail_terms(cluster: &mut Cluster, count: u64) {
    for _ in 0..count {
        let next = Term(cluster.view(S1).term().0 + 1);
        cluster.announce_term(S2, S1, next);
    }
}

#[test]
fn p5_6_slow_disks_elect_a_leader_only_with_the_back_off() {
    let limit = Span::millis(20_000);
    for latency in [400, 900, 1_500].map(Span::millis) {
        let mut fixed = TimedDisks::new(Cluster::new(3), [latency; 3]);
        assert_eq!(fixed.elect(limit), None, "{latency:?}");
        let mut disks = TimedDisks::new(adaptive(Cluster::new(3)), [latency; 3]);
        assert!(disks.elect(limit).is_some(), "{latency:?}");
    }
}

#[test]
fn each_term_after_the_first_doubles_the_timeout_until_a_leader_is_heard() {
    let mut cluster = adaptive(Cluster::new(3));
    let base = timeout(&cluster, S1);
    for factor in [1, 2, 4, 8, 16, 32, 32] {
        fail_terms(&mut cluster, 1);
        assert_eq!(timeout(&cluster, S1), Span(base.0 * factor));
    }
    cluster.announce_term(S1, S2, cluster.view(S1).term());
    cluster.elect(S2);
    assert!(timeout(&cluster, S1) < Span::millis(300));
}

#[test]
fn node_that_missed_many_terms_does_not_back_off() {
    let mut cluster = adaptive(Cluster::new(3));
    cluster.announce_term(S2, S1, Term(40));
    assert!(timeout(&cluster, S1) < Span::millis(300));
}

#[test]
fn failed_pre_votes_keep_the_configured_timeout_and_undo_the_back_off() {
    let mut cluster = adaptive(Cluster::new(3));
    fail_terms(&mut cluster, 6);
    cluster.partition(&[S1], &[S2, S3]);
    for _ in 0..7 {
        cluster.fire_election_timer(S1);
        assert_eq!(cluster.view(S1).role(), Role::PreCandidate);
        assert!(timeout(&cluster, S1) < Span::millis(300));
    }
    fail_terms(&mut cluster, 1);
    assert!(timeout(&cluster, S1) < Span::millis(300));
}

#[test]
fn simultaneous_pre_votes_split_the_vote_only_once() {
    let mut cluster = adaptive(Cluster::new(3));
    cluster.stop(S1);
    for expected_leaders in [vec![], vec![S2]] {
        cluster.fire_election_timer(S2);
        cluster.fire_election_timer(S3);
        cluster.deliver_all();
        assert_eq!(cluster.leaders(), expected_leaders);
    }
}

#[test]
fn d8_leader_stays_unless_a_majority_is_much_faster() {
    let slow = Span::millis(900);
    let slightly_faster = Span::millis(700);
    for latency in [
        [slow; 3],
        [slow, slow, FAST],
        [slow, slightly_faster, slightly_faster],
    ] {
        let mut disks = TimedDisks::new(led_by_s1(), latency);
        for number in 1..=5 {
            disks.cluster.propose(S1, Ticket(number), "x").unwrap();
            disks.run_for(Span::millis(150));
        }
        disks.run_for(Span::millis(5_000));
        assert_eq!(disks.cluster.applied_commands(S1).len(), 5, "{latency:?}");
        assert_eq!(disks.cluster.elections_won(), 1, "{latency:?}");
    }
}

#[test]
fn d8_hung_leader_disk_hands_over_as_quickly_as_with_fixed_timeouts() {
    let mut fixed = Cluster::new(3);
    fixed.elect(S1);
    let [fixed, adaptive] = [fixed, led_by_s1()].map(|cluster| {
        let mut disks = TimedDisks::new(cluster, [HUNG, FAST, FAST]);
        disks.cluster.propose(S1, Ticket(1), "x").unwrap();
        disks.run_until(Span::millis(400), |cluster| cluster.leaders() == [S2])
    });
    assert!(adaptive.is_some());
    assert_eq!(adaptive, fixed);
}

#[test]
fn d8_hung_leader_disk_hands_over_to_slow_followers() {
    let slow = Span::millis(200);
    let mut disks = TimedDisks::new(led_by_s1(), [HUNG, slow, slow]);
    disks.cluster.propose(S1, Ticket(1), "x").unwrap();
    let has_successor = |cluster: &Cluster| matches!(cluster.leaders()[..], [S2] | [S3]);
    let took = disks.run_until(Span::millis(5_000), has_successor);
    assert!(took >= Some(Span::millis(800)), "{took:?}");
}

/// The test ends before eight timeouts, when S1 would resign without any proof.
#[test]
fn hung_leader_disk_hands_over_once_a_returned_voter_is_fast() {
    let mut disks = TimedDisks::new(led_by_s1(), [HUNG, FAST, HUNG]);
    disks.cluster.propose(S1, Ticket(1), "x").unwrap();
    disks.run_for(Span::millis(1_500));
    disks.latency[2] = FAST;
    disks.run_for(Span::millis(100));
    disks.cluster.propose(S1, Ticket(2), "y").unwrap();
    let took = disks.run_until(Span::millis(400), |cluster| cluster.leaders() == [S2]);
    assert!(took.is_some());
}

/// S1 needs its own disk for a commit, so S2 and S3 cannot prove that they are faster.
#[test]
fn d8_hung_leader_that_reaches_a_bare_majority_is_replaced() {
    let mut disks = TimedDisks::new(led_by_s1(), [HUNG, FAST, FAST]);
    disks.cluster.partition(&[S1], &[S3]);
    disks.cluster.propose(S1, Ticket(1), "x").unwrap();
    let took = disks.run_until(Span::millis(2_800), |cluster| cluster.leaders() == [S2]);
    assert!(took >= Some(Span::millis(8 * 300)), "{took:?}");
}

/// The last write waits far longer than eight timeouts, but the disk keeps completing others.
#[test]
fn slow_leader_that_reaches_a_bare_majority_stays() {
    let mut disks = TimedDisks::new(led_by_s1(), [Span::millis(2_000), FAST, FAST]);
    disks.cluster.partition(&[S1], &[S3]);
    for number in 1..=3 {
        disks.cluster.propose(S1, Ticket(number), "x").unwrap();
        disks.run_for(Span::millis(50));
    }
    disks.run_for(Span::millis(7_000));
    assert_eq!(disks.cluster.applied_commands(S1).len(), 3);
    assert_eq!(disks.cluster.elections_won(), 1);
}

/// A write that starts a new log file takes three fsyncs.
#[test]
fn slow_leader_stays_through_a_write_of_several_fsyncs() {
    let mut disks = after_a_write([Span::millis(900); 3]);
    disks.latency = [Span::millis(3 * 900); 3];
    disks.cluster.propose(S1, Ticket(2), "y").unwrap();
    disks.run_for(Span::millis(3_000));
    assert_eq!(disks.cluster.applied_commands(S1).len(), 2);
    assert_eq!(disks.cluster.elections_won(), 1);
}

/// S3 misses an entry, and S1's disk hangs. S1 grants S2's pre-votes but never votes, so S2 backs off.
/// Returns at the start of S2's longest term.
fn backed_off_without_s3(configure: fn(&mut Config)) -> TimedDisks {
    let mut cluster = adaptive(Cluster::with(3, configure));
    // With lease reads, a node that has just started does not vote.
    cluster.now = cluster.now + Span::millis(150);
    cluster.elect(S1);
    let mut disks = TimedDisks::new(cluster, [HUNG, FAST, FAST]);
    disks.cluster.partition(&[S1, S2], &[S3]);
    disks.cluster.propose(S1, Ticket(1), "x").expect("S1 leads");
    let has_backed_off = |cluster: &Cluster| cluster.view(S2).term() == Term(7);
    disks
        .run_until(Span::millis(20_000), has_backed_off)
        .expect("five terms fail");
    disks.run_for(Span::millis(20));
    assert!(timeout(&disks.cluster, S2) >= Span::millis(32 * 150));
    disks
}

#[test]
fn voter_that_returns_during_the_back_off_is_asked_again() {
    let mut disks = backed_off_without_s3(|_| {});
    disks.cluster.blocked_links.clear();
    assert!(disks.elect(Span::millis(2 * 300)).is_some());
    assert_eq!(disks.cluster.view(S2).role(), Role::Leader);
}

#[test]
fn voter_that_backs_off_too_is_asked_again() {
    let mut disks = backed_off_without_s3(|_| {});
    disks.cluster.restart(S3);
    for term in 2..=6 {
        disks.cluster.announce_term(S1, S3, Term(term));
    }
    disks.cluster.blocked_links.clear();
    assert!(timeout(&disks.cluster, S3) >= Span::millis(16 * 150));
    assert!(disks.elect(Span::millis(4 * 300 + 50)).is_some());
}

#[test]
fn voter_that_rejects_only_for_a_lease_is_asked_again() {
    let mut disks = backed_off_without_s3(|config| config.switches.lease_reads = true);
    // S3 starts just before S2 repeats its request, and knows the term already.
    disks.run_for(Span::millis(4 * 300 - 100));
    disks.cluster.restart(S3);
    disks.cluster.announce_term(S1, S3, Term(7));
    disks.cluster.blocked_links.clear();
    disks.run_for(Span::millis(100));
    let votes = disks.cluster.view(S2).votes();
    assert!(votes.contains(&(NodeId(S3), false)), "{votes:?}");
    assert!(disks.elect(Span::millis(2 * 300)).is_some());
}

/// S1 leads, and has seen how slow its disk is.
fn after_a_write(latency: [Span; 3]) -> TimedDisks {
    let mut disks = TimedDisks::new(led_by_s1(), latency);
    disks.cluster.propose(S1, Ticket(1), "x").expect("S1 leads");
    disks.run_for(Span(latency[0].0 + 50_000));
    disks
}

/// Transfers leadership to S3. Returns the outcome, and how long it took.
fn transfer_to_s3(disks: &mut TimedDisks) -> (Outcome, Span) {
    let transfer = Input::Transfer(Ticket(9), Some(NodeId(S3)));
    disks.cluster.feed(S1, [transfer]);
    let outcome = |cluster: &Cluster| {
        let mut outcomes = cluster.outcomes(S1).into_iter();
        outcomes.find_map(|(ticket, outcome)| (ticket == 9).then_some(outcome))
    };
    let took = disks.run_until(Span::millis(10_000), |cluster| outcome(cluster).is_some());
    (
        outcome(&disks.cluster).expect("the transfer ends"),
        took.expect("the transfer ends"),
    )
}

#[test]
fn t3_10_transfer_on_slow_disks_elects_its_target_in_one_term() {
    for slow in [50, 100, 180, 400, 900].map(Span::millis) {
        for latency in [[slow; 3], [slow, slow, FAST], [slow, FAST, slow]] {
            for has_pending_write in [false, true] {
                let mut disks = after_a_write(latency);
                if has_pending_write {
                    disks.cluster.propose(S1, Ticket(2), "y").unwrap();
                }
                let (outcome, _) = transfer_to_s3(&mut disks);
                assert_eq!(outcome, Outcome::HandedOver(NodeId(S3)), "{latency:?}");
                disks.run_for(Span::millis(3_000));
                assert_eq!(disks.cluster.view(S1).term(), Term(2), "{latency:?}");
            }
        }
    }
}

#[test]
fn t3_10_transfer_to_a_silent_node_gets_no_extra_time() {
    let mut disks = after_a_write([Span::millis(400); 3]);
    disks.cluster.partition(&[S1, S2], &[S3]);
    let limit = config(S1).timing.transfer_limit;
    let timed_out = Outcome::Aborted(Abort::TimeLimit);
    assert_eq!(transfer_to_s3(&mut disks), (timed_out, limit));
    assert_eq!(disks.cluster.leaders(), [S1]);
}

#[test]
fn t3_10_transfer_to_a_hung_disk_gets_only_the_leaders_allowance() {
    for (latency, allowance) in [(FAST, 0), (Span::millis(100), 4 * 105)] {
        let mut disks = after_a_write([latency, latency, HUNG]);
        let (outcome, took) = transfer_to_s3(&mut disks);
        assert_eq!(outcome, Outcome::Aborted(Abort::TimeLimit));
        assert!(took <= Span::millis(300 + allowance), "{took:?}");
    }
}

/// Delivers no message for a second, in which `hint` is called every 50 ms.
fn transmit_for_a_second(cluster: &mut Cluster, hint: impl Fn(&mut Cluster)) {
    for _ in 0..20 {
        hint(cluster);
        cluster.advance_clock(Span::millis(50));
    }
}

#[test]
fn transmission_keeps_the_leader_but_confirms_no_read() {
    let with_leases = Cluster::with(3, |config| config.switches.lease_reads = true);
    let mut cluster = adaptive(with_leases);
    cluster.run_for(Span::millis(1_000));
    let leader = cluster.leaders()[0];
    let followers = Vec::from_iter([S1, S2, S3].into_iter().filter(|id| *id != leader));
    let hint = |cluster: &mut Cluster| {
        for follower in &followers {
            cluster.feed(*follower, [Input::PeerTransmitting(NodeId(leader))]);
            cluster.feed(leader, [Input::PeerTransmitting(NodeId(*follower))]);
        }
    };
    cluster.read(leader, Ticket(1), ReadPath::Leader).unwrap();
    transmit_for_a_second(&mut cluster, hint);
    cluster.read(leader, Ticket(2), ReadPath::Lease).unwrap();
    transmit_for_a_second(&mut cluster, hint);
    assert_eq!(cluster.leaders(), [leader]);
    for follower in &followers {
        assert_eq!(cluster.view(*follower).leader(), Some(NodeId(leader)));
    }
    assert_eq!(cluster.node(leader).read_results, []);
}

#[test]
fn transmission_of_another_follower_does_not_delay_the_election() {
    let mut cluster = led_by_s1();
    cluster.stop(S1);
    transmit_for_a_second(&mut cluster, |cluster| {
        cluster.feed(S2, [Input::PeerTransmitting(NodeId(S3))]);
    });
    assert_eq!(cluster.view(S2).role(), Role::PreCandidate);
}

#[test]
fn own_pause_postpones_the_timers_by_its_length() {
    let mut cluster = led_by_s1();
    let timers = |cluster: &Cluster| {
        let timers = [cluster.view(S1).check_quorum(), cluster.view(S2).election()];
        timers.map(|timer| timer.unwrap().due.since(cluster.now))
    };
    cluster.now = cluster.now + Span::millis(100);
    let remaining = timers(&cluster);
    let pause = Span::millis(5_000);
    cluster.now = cluster.now + pause;
    for id in [S1, S2] {
        cluster.feed(id, [Input::Resumed(pause), Input::ExpireTimers]);
    }
    assert_eq!(timers(&cluster), remaining);
    assert_eq!(cluster.view(S2).leader(), Some(NodeId(S1)));
}

#[test]
fn own_pause_counts_against_the_lease() {
    let with_leases = Cluster::with(3, |config| config.switches.lease_reads = true);
    let mut cluster = adaptive(with_leases);
    cluster.run_for(Span::millis(1_000));
    let leader = cluster.leaders()[0];
    cluster.read(leader, Ticket(1), ReadPath::Lease).unwrap();
    assert_eq!(cluster.node(leader).read_results.len(), 1);
    let pause = Span::millis(5_000);
    cluster.now = cluster.now + pause;
    cluster.feed(leader, [Input::Resumed(pause)]);
    cluster.read(leader, Ticket(2), ReadPath::Lease).unwrap();
    assert_eq!(cluster.node(leader).read_results.len(), 1);
}

#[test]
fn own_pause_is_not_blamed_on_the_disk() {
    let mut cluster = led_by_s1();
    cluster.slow_disks.insert(S1);
    cluster.propose(S1, Ticket(1), "x").unwrap();
    cluster.deliver_all();
    let pause = Span::millis(5_000);
    cluster.now = cluster.now + pause;
    cluster.feed(S1, [Input::Resumed(pause), Input::ExpireTimers]);
    assert_eq!(cluster.propose(S1, Ticket(2), "y"), Ok(()));
}

#[test]
fn own_pause_during_writes_does_not_excuse_a_hung_disk_later() {
    for pending_writes in [1, 2] {
        let mut disks = TimedDisks::new(led_by_s1(), [Span::millis(50), FAST, FAST]);
        for ticket in 1..=pending_writes {
            disks.cluster.propose(S1, Ticket(ticket), "x").unwrap();
            disks.run_for(Span::millis(10));
        }
        assert_eq!(disks.cluster.node(S1).writes.len() as u64, pending_writes);
        let pause = Span::millis(5_000);
        disks.cluster.now = disks.cluster.now + pause;
        for id in [S1, S2, S3] {
            disks.cluster.feed(id, [Input::Resumed(pause)]);
        }
        disks.run_for(Span::millis(100));
        disks.latency[0] = HUNG;
        disks.cluster.partition(&[S1], &[S3]);
        disks.cluster.propose(S1, Ticket(3), "y").unwrap();
        let took = disks.run_until(Span::millis(2_800), |cluster| cluster.leaders() == [S2]);
        assert!(
            took >= Some(Span::millis(8 * 300)),
            "{pending_writes}: {took:?}"
        );
    }
}

#[test]
fn hints_are_ignored_with_fixed_timeouts() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    let timer = cluster.view(S2).election();
    let pause = Span::millis(100);
    cluster.now = cluster.now + pause;
    let hints = [Input::PeerTransmitting(NodeId(S1)), Input::Resumed(pause)];
    cluster.feed(S2, hints);
    assert_eq!(cluster.view(S2).election(), timer);
}

/// Under steady writes, each catch-up round takes an fsync, which exceeds the election timeout.
#[test]
fn t4_2_1_learner_is_promoted_if_it_keeps_pace_with_slow_voters() {
    let members = Members {
        learners: vec![NodeId(S3)],
        ..Members::of_voters([NodeId(S1), NodeId(S2)])
    };
    let mut cluster = adaptive(Cluster::with_members(&members, |_| {}));
    cluster.elect(S1);
    let mut disks = TimedDisks::new(cluster, [Span::millis(200); 3]);
    let all_vote = Members::of_voters([S1, S2, S3].map(NodeId));
    for number in 1..=100 {
        disks.cluster.propose(S1, Ticket(number), "x").unwrap();
        if number == 5 {
            disks.cluster.reconfigure(S1, Ticket(0), &all_vote).unwrap();
        }
        disks.run_for(Span::millis(50));
    }
    assert_eq!(disks.cluster.members(S1), all_vote);
}
