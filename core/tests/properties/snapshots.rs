//! Schedules in which snapshots are taken, streamed and installed with any delay, and nodes crash in between.
//!
//! That takes thousands of small steps, so the actions come from a seed instead of a proptest strategy.

use super::World;
use super::actions::{Action, Setup, Snapshots, Stimulus};
use raftwerk_core::rng::Rng;
use raftwerk_core::trace::Kind;
use std::collections::BTreeMap;

const SEEDS: u64 = 300;

/// A random cluster that takes frequent snapshots. With `evicts`, its hosts also evict applied
/// entries.
fn setup(rng: &mut Rng, evicts: bool) -> Setup {
    Setup {
        size: [1, 3, 3, 5][rng.below(4) as usize],
        auto_persist: false,
        auto_apply: false,
        pre_vote: true,
        check_quorum: true,
        stickiness: true,
        adaptive_bits: 0,
        small_limits: false,
        changes_membership: true,
        joiners: 0,
        catch_up_rounds: None,
        snapshots: Some(Snapshots {
            interval: 2 + if evicts { 0 } else { rng.below(12) },
            retained_entries: rng.below(4),
            writes_in_flight: 1 + rng.below(3) as usize,
            seed: rng.bits(),
        }),
    }
}

/// A random action for `node`. The ranges are probabilities in thousandths.
fn action(rng: &mut Rng, world: &World, node: u64, evicts: bool) -> Action {
    let pick = rng.below(12) as usize;
    match rng.below(1_000) {
        0..520 => {
            let leaves_duplicate = rng.below(20) == 0;
            Action::Deliver {
                pick,
                leaves_duplicate,
            }
        }
        520..540 => Action::Lose(pick),
        540..740 => Action::Feed(node, vec![Stimulus::CompleteWrite]),
        740..840 => Action::Feed(node, vec![Stimulus::ReportApplied]),
        840..870 => Action::AdvanceTime(rng.below(30)),
        870..940 => {
            let padding = 0;
            Action::FeedLeader {
                picks_highest_id: rng.below(2) == 0,
                stimuli: vec![Stimulus::Propose(padding)],
            }
        }
        940..970 => Action::Snapshot {
            id: node,
            only_if_peer_needs_it: evicts && rng.below(10) > 0,
        },
        970..990 => {
            let arrives = rng.below(4) > 0;
            Action::EndSnapshotTransfer { pick, arrives }
        }
        990..993 => Action::Restart(node),
        993..996 if rng.below(2) == 0 => Action::Isolate(Some(node)),
        993..996 => Action::Cut(node, 1 + pick as u64),
        996..998 => {
            // Promote or demote the node by flipping its bit in the set of voters. `u8::MAX` makes
            // every other node a learner.
            let voters = world.cluster.members(node).voters;
            let voters: u8 = voters.iter().map(|id| 1 << (id.0 - 1)).sum();
            let change = Stimulus::Reconfigure {
                voter_bits: voters ^ (1 << (node - 1)),
                learner_bits: u8::MAX,
            };
            Action::FeedLeader {
                picks_highest_id: rng.below(2) == 0,
                stimuli: vec![change],
            }
        }
        _ => Action::Heal,
    }
}

/// The name of the coverage counter that an event increments.
fn counter(event: &Kind) -> Option<&'static str> {
    Some(match event {
        Kind::SnapshotTaken { .. } => "taken",
        Kind::SnapshotSent { .. } => "sent",
        Kind::InstallingSnapshot { .. } => "installing",
        Kind::SnapshotInstalled { .. } => "installed",
        Kind::SnapshotIgnored { .. } => "ignored",
        Kind::SnapshotUnsent { .. } => "unsent",
        Kind::Trimmed { .. } => "trimmed",
        Kind::AppendedMembership { .. } => "membership changes",
        _ => return None,
    })
}

/// Runs seeded random schedules, checks safety after every action, and requires each kind of
/// snapshot event to occur often.
#[test]
fn committed_state_survives_snapshots_and_crashes_in_any_order() {
    let mut counts = BTreeMap::<&str, u64>::new();
    let mut count = |name| *counts.entry(name).or_default() += 1;
    for seed in 0..2 * SEEDS {
        // In the second half of the runs, the host drops applied entries from memory (evicts them)
        // and postpones most snapshots. These runs need more steps.
        let mut rng = Rng::new(seed);
        let evicts = seed >= SEEDS;
        let mut setup = setup(&mut rng, evicts);
        setup.adaptive_bits = [0, u8::MAX][seed as usize % 2];
        let mut world = World::new(setup);
        for _ in 0..if evicts { 8_000 } else { 4_000 } {
            let node = 1 + rng.below(setup.size);
            let action = action(&mut rng, &world, node, evicts);
            world.perform(&action);
            if matches!(action, Action::Snapshot { .. })
                && world.cluster.view(node).needs_snapshot()
            {
                count("needed by a peer");
            }
            if evicts {
                world.perform(&Action::Feed(node, vec![Stimulus::Evict]));
            }
            for node in world.cluster.nodes.values_mut() {
                let events = node.events.drain(..);
                events
                    .filter_map(|item| counter(&item.kind))
                    .for_each(&mut count);
            }
        }
        world.heal();
        world.check_end();
        for node in world.cluster.nodes.values() {
            assert_eq!(node.halted, None, "seed {seed}");
        }
    }
    println!("{counts:?}");
    // The eight counters of `counter`, and "needed by a peer".
    assert!(counts.len() == 9 && counts.values().all(|count| *count > 50));
}
