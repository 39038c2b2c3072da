//! Elections and membership changes that break the rules are detected.

use super::super::{Check, Checks};
use super::{check_name, failing_checks, followers, run, stable_cluster};
use crate::base::action::Action;
use crate::base::setup::Setup;
use raftwerk_core::{Durable, Entry, EntryBody, Index, LogId, Members, NodeId, Raft, Term, Time};

#[test]
fn detects_leader_without_votes() {
    let (mut world, leader) = stable_cluster();
    let node = followers(leader).next().unwrap();
    // Start an election, and erase the checker's record of votes before each event. The winner then
    // seems to have only its own vote, which the check reads from its disk.
    world.main_mut().act(&Action::Crash(leader)).unwrap();
    world.main_mut().act(&Action::TimeOut(node)).unwrap();
    for _ in 0..400 {
        world.main_mut().checks.votes.clear();
        world.step();
    }
    let failed = world.main().violation().map(|violation| violation.check);
    assert_eq!(failed, Some(check_name(Check::Elected)));
}

#[test]
fn detects_voting_without_membership() {
    // Node 1 starts with an empty disk, so it has no membership. It may neither campaign nor vote.
    let node = 1;
    let seed = 1;
    let config = Setup::playground(3, seed).config(node, seed);
    let raft = Raft::boot(config, Durable::default(), Time(0)).unwrap();
    for participate in [
        |checks: &mut Checks, raft: &Raft| checks.on_campaign(raft, false),
        |checks: &mut Checks, raft: &Raft| checks.check_voter_has_membership(raft, NodeId(2)),
    ] {
        let mut checks = Checks::default();
        participate(&mut checks, &raft);
        let failed = checks.violation().map(|violation| violation.check);
        assert_eq!(failed, Some(check_name(Check::Campaign)));
    }
}

/// A learner whose newer log made it reject a candidate may campaign once, to break the deadlock.
#[test]
fn blocking_learner_may_campaign_once() {
    // Node 1 is a learner. Its log has the membership entry at index 1 and a no-op of term 2 at
    // index 2.
    let mut members = Members::of_voters([NodeId(2), NodeId(3)]);
    members.learners.push(NodeId(1));
    let mut disk = Durable::bootstrap(&members);
    let id = LogId::new(2, 2);
    let body = EntryBody::Noop;
    disk.entries.push(Entry { id, body });
    disk.hard_state.term = Term(2);
    let node = 1;
    let seed = 1;
    let config = Setup::playground(3, seed).config(node, seed);
    let mut raft = Raft::boot(config, disk, Time(0)).unwrap();
    // Under an uncommitted membership any node may campaign. So raise the commit index to the no-op
    // with `recall`.
    assert!(raft.recall(id));
    // A candidate asks the learner for its vote. The learner may then campaign once, but only if
    // the candidate's last entry is newer than the membership entry (term 0, index 1) and older
    // than the learner's last entry (term 2, index 2). Log IDs compare by term first.
    let not_beyond_membership = LogId::new(0, 1);
    let behind_learner = LogId::new(1, 2);
    let same_as_learner = LogId::new(2, 2);
    for (candidate_last, allowed_campaigns) in [
        (not_beyond_membership, 0),
        (behind_learner, 1),
        (same_as_learner, 0),
    ] {
        let mut checks = Checks::default();
        checks.on_vote_request(&raft, candidate_last);
        for _ in 0..allowed_campaigns {
            // A pre-vote and the election that follows it count as one campaign.
            for follows_pre_vote in [false, true] {
                checks.on_campaign(&raft, follows_pre_vote);
            }
        }
        assert_eq!(checks.violation(), None);
        // One more campaign is a violation.
        let follows_pre_vote = false;
        checks.on_campaign(&raft, follows_pre_vote);
        let failed = checks.violation().map(|violation| violation.check);
        assert_eq!(
            failed,
            Some(check_name(Check::Campaign)),
            "{candidate_last:?}"
        );
    }
}

#[test]
fn detects_membership_differing_from_log() {
    let (mut world, leader) = stable_cluster();
    let raft = world.main().raft(leader).unwrap();
    // Make the checker believe that index 2 holds a membership that no node uses.
    let entry = raft.entries(Index(2), Index(2)).next();
    let id = entry.expect("the log has index 2").id;
    let body = EntryBody::Membership(Members::of_voters([NodeId(leader)]).into());
    world
        .main_mut()
        .checks
        .global_log
        .record_members(&Entry { id, body });
    world.main_mut().act(&Action::Crash(leader)).unwrap();
    let found = failing_checks(&mut world, 2_000_000);
    assert!(found.contains(check_name(Check::Members)), "{found:?}");
}

/// A leader may change the membership only after it has committed both the previous membership and
/// an entry of its own term.
#[test]
fn detects_premature_membership_change() {
    let demote_follower = |world: &mut crate::world::World, leader: u64| {
        let learners: Vec<u64> = followers(leader).take(1).collect();
        let voters = (1..=3).filter(|node| !learners.contains(node)).collect();
        let node = leader;
        world.main_mut().act(&Action::Reconfigure {
            node,
            voters,
            learners,
        })
    };
    let (world, leader) = stable_cluster();
    // Returns the check that fails if the leader's commit index is replaced with `commit` and its
    // term is raised by `term_increase`.
    let failure = |commit: Option<u64>, term_increase: u64| {
        let mut world = world.clone();
        demote_follower(&mut world, leader).unwrap();
        assert_eq!(world.main().violation(), None);
        let raft = world.main().raft(leader).cloned().unwrap();
        let after = world.main().nodes[leader as usize - 1].summary;
        // Before the change, the log was one entry shorter.
        let mut before = after;
        before.last.index = Index(after.last.index.0 - 1);
        let mut after = after;
        after.commit = commit.unwrap_or(after.commit);
        after.term += term_increase;
        let mut checks = world.main().checks.clone();
        checks.check_membership(&world.main().nodes, &raft, &before, &after);
        checks.violation().map(|violation| violation.check)
    };
    // Index 1 holds the initial membership, in term 0. The leader's own entries follow it.
    let real_commit = None;
    let same_term = 0;
    let next_term = 1;
    assert_eq!(failure(real_commit, same_term), None);
    assert_eq!(
        failure(Some(0), same_term),
        Some(check_name(Check::Members)),
        "the previous membership, at index 1, is not committed"
    );
    assert_eq!(
        failure(Some(1), same_term),
        Some(check_name(Check::Members)),
        "the leader has committed no entry of its term"
    );
    assert_eq!(
        failure(real_commit, next_term),
        None,
        "an earlier leader appended the entry"
    );
    let mut world = world.clone();
    demote_follower(&mut world, leader).unwrap();
    // Without a falsified state, the same change completes and passes all checks.
    run(&mut world, 1_000_000);
    assert_eq!(world.main().violation(), None);
    assert_eq!(world.main().members().voters.len(), 2);
}
