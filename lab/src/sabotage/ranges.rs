//! The faults that are planted in the rules of ranges, and the storms of ranges that notice them.

use raftwerk_node::Fault;
use std::fmt::Write;

/// A fault of all nodes.
struct Planted {
    #[cfg_attr(
        not(test),
        expect(dead_code, reason = "only the test plays the storms")
    )]
    fault: Fault,
    name: &'static str,
    what: &'static str,
    /// Words of the violation that it causes.
    noticed: &'static str,
    /// The first seed that shows it.
    seed: u64,
}

const PLANTED: [Planted; 8] = [
    Planted {
        fault: Fault::WritesByOldMap,
        name: "map-old-request",
        what: "`main` executes a write that an old map has sent to it.",
        noticed: "is hidden by group",
        seed: 0,
    },
    Planted {
        fault: Fault::RangeHidesKeys,
        name: "map-hides-keys",
        what: "`main` accepts a new range although a key was written there after the check.",
        noticed: "is hidden by group",
        seed: 12,
    },
    Planted {
        fault: Fault::StepsUnconfirmed,
        name: "map-unconfirmed",
        what: "The leader of a range takes steps by a map that was not confirmed.",
        noticed: "by an old map",
        seed: 28,
    },
    Planted {
        fault: Fault::BornAgain,
        name: "replica-born-again",
        what: "After a restart, a node creates its replicas again, without their votes and logs.",
        noticed: "Monotonic terms",
        seed: 0,
    },
    Planted {
        fault: Fault::DestroysLeaving,
        name: "replica-not-retired",
        what: "A replica is destroyed as soon as a move begins to remove it.",
        noticed: "but was destroyed",
        seed: 0,
    },
    Planted {
        fault: Fault::DestroysUnknown,
        name: "replica-not-in-map",
        what: "A replica is destroyed if the map lacks it, however old that map is.",
        noticed: "but was destroyed",
        seed: 8,
    },
    Planted {
        fault: Fault::SnapshotEndsLeases,
        name: "move-ends-leases",
        what: "A replica that begins from a snapshot gives its leases no time.",
        noticed: "Leases keep their time",
        seed: 9,
    },
    Planted {
        fault: Fault::SnapshotWakesNoWatch,
        name: "move-wakes-no-watch",
        what: "The changes in the snapshot of a replica wake none of its watches.",
        noticed: "Complete watches",
        seed: 2,
    },
];

const IN_HAND_OVERS: [Planted; 10] = [
    Planted {
        fault: Fault::SwitchesEarly,
        name: "keys-switch-early",
        what: "The map changes before the last piece is copied.",
        noticed: "is lost in a hand-over",
        seed: 6,
    },
    Planted {
        fault: Fault::KeepsOldRevision,
        name: "keys-old-revision",
        what: "The target does not go on above the revision of the source.",
        noticed: "has a revision that falls",
        seed: 0,
    },
    Planted {
        fault: Fault::DropsFence,
        name: "keys-no-fence",
        what: "The source accepts its former keys again, from a node with an old map.",
        noticed: "is stale",
        seed: 90,
    },
    Planted {
        fault: Fault::AbortsLate,
        name: "keys-abort-late",
        what: "A hand-over is aborted after it has changed the map.",
        noticed: "is in two groups",
        seed: 10,
    },
    Planted {
        fault: Fault::DropsStrayKeys,
        name: "keys-outside-bounds",
        what: "A range is merged although it has keys outside its bounds.",
        noticed: "is lost in a hand-over",
        seed: 9,
    },
    Planted {
        fault: Fault::ForgetsLeaseCopies,
        name: "keys-lease-copy",
        what: "The copy of a lease that has keys on both sides is not renewed.",
        noticed: "ends before its lease",
        seed: 17,
    },
    Planted {
        fault: Fault::SealBeforeSession,
        name: "keys-session",
        what: "A repeated write is refused by the seal although it was executed before, so its client would make it again.",
        noticed: "Refused(Sealed), not revision",
        seed: 2,
    },
    Planted {
        fault: Fault::WatchMissesSeal,
        name: "keys-watch",
        what: "A watch goes on although its keys have left.",
        noticed: "misses the hand-over",
        seed: 3,
    },
    Planted {
        fault: Fault::EndsOtherWatches,
        name: "keys-other-watch",
        what: "A slow watch of other keys is ended by a hand-over and the next compaction.",
        noticed: "is overtaken",
        seed: 39,
    },
    Planted {
        fault: Fault::RetiresUnknown,
        name: "range-not-in-map",
        what: "A replica is destroyed if the map lacks its range, however old that map is.",
        noticed: "but was destroyed",
        seed: 2,
    },
];

const HEAD: &str = "
## Rules of ranges

These faults lie in the machine that keeps the replicas of a node and carries out placement
(`node/src/node.rs`), in the rule by which `main` refuses entries (`node/src/settings.rs`), and in the
replica. Each is planted in every node of a storm of ranges (`lab/src/ranges.rs`), in which replicas
move while nodes join, leave and fail.
The test `the_storms_of_ranges_notice_every_planted_fault` replays the seeds.
";

const HEAD_OF_HAND_OVERS: &str = "
These break the hand-over of keys (`node/src/node/hand_over.rs`). Their seeds are those of the storm of
hand-overs (`lab/src/ranges/hand_overs.rs`), in which ranges are also split, merged and removed.
";

const COLUMNS: &str = "
| rule | without it | the violation says | seed |
|---|---|---|---|
";

/// Their section of the page.
pub(super) fn section() -> String {
    table(HEAD, &PLANTED) + &table(HEAD_OF_HAND_OVERS, &IN_HAND_OVERS)
}

fn table(head: &str, all: &[Planted]) -> String {
    let mut table = head.to_string() + COLUMNS;
    for one in all {
        let (name, what, noticed, seed) = (one.name, one.what, one.noticed, one.seed);
        let _ = writeln!(table, "| `{name}` | {what} | {noticed} | {seed} |");
    }
    table
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ranges::hand_overs::hand_over_storm_with;
    use crate::ranges::range_storm_with;

    /// A change of the simulator may move the seeds. Then the message names the new ones, or the
    /// violation that a fault causes instead.
    fn check(all: &[Planted], play: fn(u64, Fault) -> Option<String>) {
        let mut wrong = Vec::new();
        for planted in all {
            let is_noticed = |seed: &u64| {
                play(*seed, planted.fault).is_some_and(|found| found.contains(planted.noticed))
            };
            if !is_noticed(&planted.seed) {
                let other = || (0..300).find_map(|seed| play(seed, planted.fault));
                wrong.push((planted.name, (0..300).find(is_noticed).ok_or_else(other)));
            }
        }
        assert!(wrong.is_empty(), "the first seeds are {wrong:?}");
        assert!(include_str!("../../SABOTAGE.md").contains(&section()));
    }

    #[test]
    fn the_storms_of_ranges_notice_every_planted_fault() {
        check(&PLANTED, |seed, fault| {
            range_storm_with(seed, |setup| setup.planted = Some(fault)).err()
        });
    }

    #[test]
    fn the_storms_of_hand_overs_notice_every_planted_fault() {
        check(&IN_HAND_OVERS, |seed, fault| {
            hand_over_storm_with(seed, |setup| setup.planted = Some(fault)).err()
        });
    }
}
