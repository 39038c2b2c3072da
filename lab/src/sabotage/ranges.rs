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

const HEAD: &str = "
## Rules of ranges

These faults lie in the machine that keeps the replicas of a node and carries out placement
(`node/src/node.rs`), in the rule by which `main` refuses entries (`node/src/settings.rs`), and in the
replica. Each is planted in every node of a storm of ranges (`lab/src/ranges.rs`), in which replicas
move while nodes join, leave and fail.
The test `the_storms_of_ranges_notice_every_planted_fault` replays the seeds.

| rule | without it | the violation says | seed |
|---|---|---|---|
";

/// Their section of the page.
pub(super) fn section() -> String {
    let mut section = HEAD.to_string();
    for one in &PLANTED {
        let (name, what, noticed, seed) = (one.name, one.what, one.noticed, one.seed);
        let _ = writeln!(section, "| `{name}` | {what} | {noticed} | {seed} |");
    }
    section
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ranges::range_storm_with;

    fn is_noticed(planted: &Planted, seed: u64) -> bool {
        let played = range_storm_with(seed, |setup| setup.planted = Some(planted.fault));
        played.is_err_and(|violation| violation.contains(planted.noticed))
    }

    /// A change of the simulator may move the seeds. Then the message names the new ones.
    #[test]
    fn the_storms_of_ranges_notice_every_planted_fault() {
        let mut wrong = Vec::new();
        for planted in &PLANTED {
            if !is_noticed(planted, planted.seed) {
                let first = (0..300).find(|seed| is_noticed(planted, *seed));
                wrong.push((planted.name, first));
            }
        }
        assert!(wrong.is_empty(), "the first seeds are {wrong:?}");
        assert!(include_str!("../../SABOTAGE.md").contains(&section()));
    }
}
