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

const PLANTED: [Planted; 9] = [
    Planted {
        fault: Fault::WritesByOldMap,
        name: "map-old-request",
        what: "`main` executes a write that an old map has sent to it.",
        noticed: "is hidden by group",
        seed: 2,
    },
    Planted {
        fault: Fault::RangeHidesKeys,
        name: "map-hides-keys",
        what: "`main` accepts a new range although a key was written there after the check.",
        noticed: "is hidden by group",
        seed: 2,
    },
    Planted {
        fault: Fault::StepsUnconfirmed,
        name: "map-unconfirmed",
        what: "The leader of a range takes steps by a map that was not confirmed.",
        noticed: "by an old map",
        seed: 39,
    },
    Planted {
        fault: Fault::MapOverwrites,
        name: "map-overwrites",
        what: "A node writes its map although another one has come between.",
        noticed: "does not follow",
        seed: 0,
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
        seed: 2,
    },
    Planted {
        fault: Fault::SnapshotEndsLeases,
        name: "move-ends-leases",
        what: "A replica that begins from a snapshot gives its leases no time.",
        noticed: "Leases keep their time",
        seed: 23,
    },
    Planted {
        fault: Fault::SnapshotWakesNoWatch,
        name: "move-wakes-no-watch",
        what: "The changes in the snapshot of a replica wake none of its watches.",
        noticed: "Complete watches",
        seed: 16,
    },
];

const IN_HAND_OVERS: [Planted; 14] = [
    Planted {
        fault: Fault::SealRefusesNothing,
        name: "keys-no-seal",
        what: "A write that follows the seal in the log is executed.",
        noticed: "has lost its last write",
        seed: 74,
    },
    Planted {
        fault: Fault::PastOutlivesKeys,
        name: "keys-past",
        what: "A revision before the hand-over can still be read, without the keys that have left.",
        noticed: "as it was before its hand-over",
        seed: 2,
    },
    Planted {
        fault: Fault::SwitchesEarly,
        name: "keys-switch-early",
        what: "The map changes before the last piece is copied.",
        noticed: "is lost in a hand-over",
        seed: 0,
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
        seed: 18,
    },
    Planted {
        fault: Fault::AbortsLate,
        name: "keys-abort-late",
        what: "A hand-over is aborted after it has changed the map.",
        noticed: "is in two groups",
        seed: 21,
    },
    Planted {
        fault: Fault::DropsStrayKeys,
        name: "keys-outside-bounds",
        what: "A range is merged although it has keys outside its bounds.",
        noticed: "is lost in a hand-over",
        seed: 0,
    },
    Planted {
        fault: Fault::ForgetsLeaseCopies,
        name: "keys-lease-copy",
        what: "A lease is handed over only if it has keys in the interval.",
        noticed: "has lost a copy",
        seed: 97,
    },
    Planted {
        fault: Fault::RevocationMissesCopy,
        name: "keys-lease-revoked",
        what: "A revocation leaves out one copy of its lease.",
        noticed: "outlives the revocation",
        seed: 1,
    },
    Planted {
        fault: Fault::SealBeforeSession,
        name: "keys-session",
        what: "A repeated write is refused by the seal although it was executed before, so its client would make it again.",
        noticed: "Refused(Sealed), not revision",
        seed: 1,
    },
    Planted {
        fault: Fault::WatchMissesSeal,
        name: "keys-watch",
        what: "A watch goes on although its keys have left.",
        noticed: "misses the hand-over",
        seed: 1,
    },
    Planted {
        fault: Fault::EndsOtherWatches,
        name: "keys-other-watch",
        what: "A slow watch of other keys is ended by a hand-over and the next compaction.",
        noticed: "is overtaken",
        seed: 1,
    },
    Planted {
        fault: Fault::RetiresUnknown,
        name: "range-not-in-map",
        what: "A replica is destroyed if the map lacks its range, however old that map is.",
        noticed: "but was destroyed",
        seed: 1,
    },
    Planted {
        fault: Fault::ForgetsDestroyed,
        name: "range-no-mark",
        what: "A destroyed replica leaves no durable mark, so a node that restarts with an old map creates it again.",
        noticed: "Monotonic terms",
        seed: 8,
    },
];

const IN_RESCUES: [Planted; 13] = [
    Planted {
        fault: Fault::BackupOfOneRound,
        name: "backup-one-round",
        what: "Each group is read once.",
        noticed: "and lacks an earlier one",
        seed: 2,
    },
    Planted {
        fault: Fault::BackupTrustsHold,
        name: "backup-trusts-hold",
        what: "The round during which writes are held back is not compared with another.",
        noticed: "and lacks an earlier one",
        seed: 20,
    },
    Planted {
        fault: Fault::BackupOfStaleReads,
        name: "backup-stale",
        what: "The rounds read any replica, without asking its leader.",
        noticed: "a value of another time",
        seed: 9,
    },
    Planted {
        fault: Fault::BackupByOldMap,
        name: "backup-old-map",
        what: "The map is not confirmed after the rounds, so a hand-over may have come between.",
        noticed: "a backup lacks a key",
        seed: 0,
    },
    Planted {
        fault: Fault::BackupOmitsStaged,
        name: "backup-interval-never",
        what: "During a hand-over, neither group saves the interval.",
        noticed: "a backup lacks a key",
        seed: 4,
    },
    Planted {
        fault: Fault::BackupKeepsAllStaged,
        name: "backup-interval-twice",
        what: "During a hand-over, both groups save the interval.",
        noticed: "a backup has a key twice",
        seed: 5,
    },
    Planted {
        fault: Fault::RecoveryFromWorst,
        name: "recover-worst",
        what: "The survivor with the shortest log is chosen.",
        noticed: "loses a write that has survived",
        seed: 2,
    },
    Planted {
        fault: Fault::RecoveryWithoutLog,
        name: "recover-applied",
        what: "A survivor is saved without the entries that it has not applied.",
        noticed: "loses a write that has survived",
        seed: 1,
    },
    Planted {
        fault: Fault::RecoveryReusesIds,
        name: "recover-old-ids",
        what: "The new group numbers its replicas from 1.",
        noticed: "votes in the new group",
        seed: 1,
    },
    Planted {
        fault: Fault::RecoveryKeepsRevision,
        name: "recover-old-revision",
        what: "The new group goes on at the revision of the keys that it has got.",
        noticed: "but clients have seen",
        seed: 15,
    },
    Planted {
        fault: Fault::RecoveryWithoutFence,
        name: "recover-no-fence",
        what: "The new group serves keys that the lost one had handed over, for a node with an old map.",
        noticed: "is misrouted",
        seed: 55,
    },
    Planted {
        fault: Fault::ConfirmsWithoutAnswer,
        name: "recover-no-answer",
        what: "A node takes its map for confirmed although `main` has not answered.",
        noticed: "acknowledges a write",
        seed: 39,
    },
    Planted {
        fault: Fault::NeverPauses,
        name: "recover-no-pause",
        what: "A replica goes on although `main` does not confirm its map.",
        noticed: "acknowledges a write",
        seed: 4,
    },
];

const HEAD: &str = "
## Sharding mutants

These mutants break replica placement. Each is applied to every node of `lab/src/ranges.rs`, a simulation in which replicas move
while nodes join, leave and fail. The tests in `lab/src/sabotage/ranges.rs` replay the seeds.
";

const HEAD_OF_HAND_OVERS: &str = "
The next mutants break key migration. They run in `lab/src/ranges/hand_overs.rs`, which also splits, merges and removes ranges.
The lease revocation mutant is in the simulated client, which stands in for the server's handler.
";

const HEAD_OF_RESCUES: &str = "
That simulation has no WAL files. The `real-log` mutants `log-destroyed-keeps-files` and `log-trims-mark` cover their cleanup
after a range is removed.

The last group breaks backups, and the recovery of a range that has lost its quorum. The stale-read mutants and the first five
recovery mutants are in the simulated operator, which stands in for the server's handlers and the CLI.
";

const COLUMNS: &str = "
| mutant | behavior | violation | seed |
|---|---|---|---|
";

/// Their section of the page.
pub(super) fn section() -> String {
    table(HEAD, &PLANTED)
        + &table(HEAD_OF_HAND_OVERS, &IN_HAND_OVERS)
        + &table(HEAD_OF_RESCUES, &IN_RESCUES)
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
            let mut other = None;
            let mut is_noticed = |seed: &u64| match play(*seed, planted.fault) {
                Some(found) if found.contains(planted.noticed) => true,
                found => {
                    other = other.take().or(found);
                    false
                }
            };
            if !is_noticed(&planted.seed) {
                let first = (0..300).find(is_noticed);
                wrong.push((planted.name, first.ok_or(other)));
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

    fn in_hand_overs(seed: u64, fault: Fault) -> Option<String> {
        let play = || hand_over_storm_with(seed, |setup| setup.planted = Some(fault)).err();
        // In some seeds, a fault meets an assertion before it meets a check.
        std::panic::catch_unwind(play).unwrap_or_else(|_| Some("a panic".to_string()))
    }

    #[test]
    fn the_storms_of_hand_overs_notice_every_planted_fault() {
        check(&IN_HAND_OVERS, in_hand_overs);
    }

    #[test]
    fn the_storms_of_hand_overs_notice_every_fault_of_a_backup_or_a_recovery() {
        check(&IN_RESCUES, in_hand_overs);
    }
}
