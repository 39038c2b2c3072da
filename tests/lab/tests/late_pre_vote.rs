//! Regression test for overlapping leader leases. A node sends pre-vote requests, votes for another
//! node, and then receives a granted pre-vote. It must not campaign during the quiet period that
//! its vote started (thesis 6.4.1 and 9.6).
//!
//! ```text
//! at     S1                             S2                               S3
//! 160.0                                 asks for pre-votes of term 1
//! 162.0                                 term 1; its disk stalls
//! 165.0  asks for pre-votes of term 1
//! 167.0  hears of term 1 from S2
//! 170.0  asks for pre-votes of term 2
//! 170.2                                 write completes: asks for votes
//! 171.3  votes for S2
//! 172.0  gets S3's pre-vote
//! 172.3                                 leads term 1, with a lease
//! ```

use raftwerk_core::Span;
use raftwerk_sim::{Action, Setup, World};

/// Messages take 1 ms, writes take 0.1 ms, and no timer fires by itself.
pub fn setup() -> Setup {
    let mut setup = Setup::playground(3, 1);
    setup.network.delay_min = 1_000;
    setup.network.delay_max = 1_001;
    setup.disk.sync_min = 100;
    setup.disk.sync_max = 101;
    setup.timing.election_min = Span::millis(150);
    setup.timing.election_max = Span::millis(5_000);
    setup.timing.transfer_limit = Span::millis(5_000);
    setup.switches.lease_reads = true;
    setup.switches.quorum_reads = true;
    setup
}

fn cut(from: u64, to: u64) -> Action {
    Action::Cut { from, to }
}

fn restore(from: u64, to: u64) -> Action {
    Action::Restore { from, to }
}

/// Runs the schedule above and returns the final world.
pub fn play(setup: &Setup) -> World {
    // Times are in microseconds.
    let actions = [
        // S2 wins a pre-vote and enters term 1. Its stalled disk holds back its RequestVote.
        (160_000, Action::TimeOut(2)),
        (161_500, Action::StallDisk(2)),
        // S1's first pre-vote reaches only S2, whose response tells S1 about term 1.
        (164_000, cut(3, 1)),
        (164_000, cut(1, 3)),
        (165_000, Action::TimeOut(1)),
        // S3 will not hear S2's campaign, so it will grant S1's second pre-vote, for term 2.
        (168_000, cut(2, 3)),
        (169_900, restore(3, 1)),
        (169_900, restore(1, 3)),
        (170_000, Action::TimeOut(1)),
        // S2's RequestVote leaves now, so S1 votes for S2 just before S3's pre-vote arrives.
        (170_200, Action::CompleteWrite(2)),
        // S2 leads with a lease. Keep it from learning of any later term from S1.
        (172_500, cut(1, 2)),
        (172_500, cut(2, 1)),
    ];
    let mut world = World::traced(setup);
    for (at, action) in actions {
        run_to(&mut world, at);
        world
            .main_mut()
            .act_at(&action, at)
            .expect("the action is possible");
    }
    run_to(&mut world, 200_000);
    world
}

fn run_to(world: &mut World, until: u64) {
    while world.next_time().is_some_and(|next| next <= until) {
        world.step();
    }
}

#[test]
fn a_node_that_votes_during_pre_vote_does_not_campaign() {
    let world = play(&setup());
    assert_eq!(world.main().violation(), None);
    assert_eq!(world.main().newest_leader(), Some(2));
    assert_eq!(world.main().counts().elections, 1);
}
