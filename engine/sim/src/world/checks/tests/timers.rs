//! Tests the election timer, stalled leader and leadership transfer checks.

use super::super::{Arrival, Check, Checks, NodeSummary};
use super::{check_name, followers, stable_cluster};
use crate::base::action::Action;
use crate::base::setup::Setup;
use crate::world::World;
use raftwerk_core::trace::Role;
use raftwerk_core::{
    Body, Entries, Index, Lane, LogId, Message, NodeId, Raft, Round, Term, Time, WriteSeq,
};

fn failed_check(checks: &Checks) -> Option<&'static str> {
    checks.violation().map(|violation| violation.check)
}

fn message(raft: &Raft, from: u64, body: Body) -> Message {
    let view = raft.view();
    Message {
        cluster: view.config().cluster,
        from: NodeId(from),
        to: view.id(),
        term: view.term(),
        body,
    }
}

/// An empty AppendEntries (a heartbeat) in the receiver's term. The timer checks ignore its fields.
fn append(raft: &Raft, from: u64) -> Message {
    let body = Body::Append {
        lane: Lane::default(),
        round: Round(0),
        prev: LogId::ORIGIN,
        entries: Entries::default(),
        commit: Index(0),
        standing: raftwerk_core::Standing::default(),
    };
    message(raft, from, body)
}

/// Gives a follower a message, lets it react correctly or incorrectly, and asserts which check
/// fails. Also covers a vote for a candidate with an outdated log.
#[test]
fn detects_wrong_election_timer_reset() {
    let (world, leader) = stable_cluster();
    let raft = |node: u64| world.main().raft(node).cloned().unwrap();
    let mut voters = followers(leader).map(raft);
    let follower = voters.find(|raft| raft.view().vote() == Some(NodeId(leader)));
    let follower = follower.unwrap();
    let now = world.now() + 1;
    // Returns the check that fails if the node reacts to the message with `react`.
    let failure = |message: Message, react: fn(&mut Raft, Time, Message)| {
        let mut raft = follower.clone();
        let arrival = Arrival::new(&raft, &message);
        react(&mut raft, Time(now), message);
        let mut checks = Checks {
            now,
            ..Checks::default()
        };
        checks.on_handled(&raft, Time(now), arrival);
        failed_check(&checks)
    };
    let violation_name = Some(check_name(Check::ElectionTimer));
    let ignore = |_: &mut Raft, _: Time, _: Message| {};
    let receive = |raft: &mut Raft, now: Time, message: Message| {
        raft.receive(now, message);
    };
    // Resets the timer by treating any message as if the current leader had sent it.
    let reset_timer = |raft: &mut Raft, now: Time, mut message: Message| {
        message.from = raft.view().leader().unwrap();
        message.term = raft.view().term();
        message.cluster = raft.view().config().cluster;
        raft.receive(now, message);
    };

    // A heartbeat from the leader must reset the timer.
    let heartbeat = append(&follower, leader);
    assert_eq!(failure(heartbeat.clone(), receive), None);
    assert_eq!(failure(heartbeat.clone(), ignore), violation_name);

    // A message from an earlier term or from another cluster must not.
    let mut stale = heartbeat.clone();
    stale.term = Term(stale.term.0 - 1);
    assert_eq!(failure(stale.clone(), receive), None);
    assert_eq!(failure(stale, reset_timer), violation_name);
    let mut foreign = heartbeat;
    // Flip a bit to get another cluster's ID.
    foreign.cluster.0 ^= 1;
    assert_eq!(failure(foreign.clone(), ignore), None);
    assert_eq!(failure(foreign, reset_timer), violation_name);

    // The leader repeats its RequestVote to a follower that voted for it: first with an up-to-date
    // log, then with an empty log. The real follower handles both correctly.
    let request_vote = |last| {
        let body = Body::Vote {
            last,
            transfer: false,
        };
        message(&follower, leader, body)
    };
    let outdated_request = request_vote(LogId::ORIGIN);
    assert_eq!(failure(request_vote(follower.view().last()), receive), None);
    assert_eq!(failure(outdated_request.clone(), receive), None);
    // Imitate a follower that grants the outdated request. A heartbeat resets the election timer
    // just as a granted vote would.
    let reset_like_a_voter = |raft: &mut Raft, now: Time, message: Message| {
        let heartbeat = append(raft, message.from.0);
        raft.receive(now, heartbeat);
    };
    assert_eq!(
        failure(outdated_request, reset_like_a_voter),
        Some(check_name(Check::CompleteLog)),
        "resetting the timer counts as granting the vote"
    );
}

/// With leader leases, a node must neither vote nor campaign for one election timeout after it
/// heard from its leader.
#[test]
fn detects_vote_or_campaign_in_quiet_period() {
    let mut setup = Setup::playground(3, 1);
    setup.switches.lease_reads = true;
    let world = World::new(&setup);
    let raft = world.main().raft(1).unwrap();
    let before = NodeSummary::of(raft);
    let start = Time(1_000_000);
    let quiet_end = start + setup.timing.election_min;
    let after_vote = NodeSummary {
        vote: Some(NodeId(2)),
        ..before
    };
    let after_campaign = NodeSummary {
        role: Role::PreCandidate,
        ..before
    };
    let failure = |now: Time, is_transfer: bool, after: &NodeSummary| {
        let mut checks = Checks::default();
        checks.start_quiet_period(raft, start);
        checks.set_transferring(is_transfer);
        checks.check_quiet_period(raft, now, &before, after);
        failed_check(&checks)
    };
    let in_transfer = true;
    let no_transfer = false;
    let just_before_end = Time(quiet_end.0 - 1);
    for after in [after_vote, after_campaign] {
        assert_eq!(
            failure(just_before_end, no_transfer, &after),
            Some(check_name(Check::QuietPeriod))
        );
        assert_eq!(
            failure(just_before_end, in_transfer, &after),
            None,
            "a leadership transfer is exempt"
        );
        assert_eq!(failure(quiet_end, no_transfer, &after), None);
    }
    let after_commit = NodeSummary {
        commit: 1,
        ..before
    };
    assert_eq!(failure(just_before_end, no_transfer, &after_commit), None);
}

/// Two writes were submitted 400 ms ago, which exceeds the election timeout. Staying leader is a
/// violation unless both have completed.
#[test]
fn detects_leader_staying_on_with_stalled_disk() {
    let (world, leader) = stable_cluster();
    let raft = world.main().raft(leader).unwrap();
    let mut checks = Checks::default();
    let now = Time(world.now());
    for seq in [1, 2] {
        let submitted_at = Time(now.0 - 400_000);
        checks.on_write(leader, submitted_at, WriteSeq(seq));
    }
    let mut persisted = checks.clone();
    persisted.on_persisted(leader, WriteSeq(2));
    persisted.check_stalled_leader(raft, now);
    assert_eq!(failed_check(&persisted), None);
    checks.on_persisted(leader, WriteSeq(1));
    checks.check_stalled_leader(raft, now);
    assert_eq!(
        failed_check(&checks),
        Some(check_name(Check::LeaderStepsDown))
    );
}

/// TimeoutNow may go only to a follower with the whole log, and no proposal may be accepted during
/// a transfer.
#[test]
fn detects_invalid_leadership_transfer() {
    let violation_name = Some(check_name(Check::LeadershipTransfer));
    let (mut world, leader) = stable_cluster();
    let to = followers(leader).next().unwrap();
    // Returns the check that fails if the leader sends TimeoutNow to the follower. The follower has
    // the whole log. To make it seem `follower_lag` entries behind, tell the check that the
    // leader's log is that much longer.
    let timeout_now_failure = |world: &World, follower_lag: u64| {
        let raft = world.main().raft(leader).unwrap();
        let mut last = raft.view().last();
        last.index.0 += follower_lag;
        let mut checks = Checks::default();
        checks.on_timeout_now(raft, NodeId(to), last);
        failed_check(&checks)
    };
    // Returns the check that fails if the leader accepts a proposal.
    let proposal_failure = |world: &World| {
        let raft = world.main().raft(leader).unwrap();
        let mut checks = Checks::default();
        checks.on_accepted(raft);
        failed_check(&checks)
    };
    let caught_up = 0;
    let one_entry_behind = 1;
    // Before the transfer, only a TimeoutNow to a follower that is behind is a violation.
    assert_eq!(timeout_now_failure(&world, caught_up), None);
    assert_eq!(
        timeout_now_failure(&world, one_entry_behind),
        violation_name
    );
    assert_eq!(proposal_failure(&world), None);
    let node = leader;
    let to = Some(to);
    world
        .main_mut()
        .act(&Action::Transfer { node, to })
        .unwrap();
    // During the transfer, accepting a proposal is a violation.
    assert_eq!(timeout_now_failure(&world, caught_up), None);
    assert_eq!(proposal_failure(&world), violation_name);
}
