//! The lessons: which checks a scenario fails and when, and why others than the named one fail.

use super::LINEAR;

/// A lesson as written in the table.
pub(super) struct Row {
    pub number: u32,
    pub rule: &'static str,
    pub nodes: u16,
    pub about: &'static [&'static str],
    pub fails: &'static [(&'static str, u64)],
    pub why: &'static str,
    pub scenario: &'static str,
}

/// Every node breaks the rule.
pub(super) const EVERYBODY: u16 = u16::MAX;

macro_rules! row {
    ($number:literal, $rule:literal, $nodes:expr, $about:expr, $fails:expr, $why:literal) => {
        Row {
            number: $number,
            rule: $rule,
            nodes: $nodes,
            about: &$about,
            fails: &$fails,
            why: $why,
            scenario: include_str!(concat!("../lessons/", $rule, ".json")),
        }
    };
}

/// In the order of the playground.
pub(super) const ROWS: [Row; 14] = [
    row!(
        1,
        "e5-no-check",
        EVERYBODY,
        ["Leader completeness"],
        [("Votes for complete logs", 44), ("Leader completeness", 46)],
        "The vote for an incomplete log is detected when it is given, and the leader that it \
         elects two events later."
    ),
    row!(
        2,
        "r13-old-term",
        EVERYBODY,
        ["State machine safety"],
        [
            ("Commit rule", 25),
            ("Leader completeness", 246),
            ("Committed on a majority of disks", 258),
            ("Committed entries stay", 265),
            ("State machine safety", 278)
        ],
        "The rule is broken in every term, first for the entry with the first members. The next \
         leader lacks the entry, the others cut it from their disks, and another one is committed \
         in its place."
    ),
    row!(
        3,
        "e1-vote",
        EVERYBODY,
        ["Election safety"],
        [
            ("On disk before sent", 5),
            ("Monotonic terms", 9),
            ("One vote per term", 17),
            ("Election safety", 19)
        ],
        "The vote is not on disk when it leaves. So after the crash the node is in an older term \
         and votes again, which elects the second leader."
    ),
    row!(
        4,
        "e1-term",
        0b100,
        ["Monotonic terms", "Election safety"],
        [
            ("On disk before sent", 5),
            ("Monotonic terms", 8),
            ("One vote per term", 17),
            ("Election safety", 18)
        ],
        "The vote is not on disk when it leaves, and after the crash the node votes again."
    ),
    row!(
        5,
        "r1-cut-all",
        EVERYBODY,
        ["Leader completeness"],
        [
            ("Node invariants", 49),
            ("Committed on a majority of disks", 50),
            ("Leader completeness", 59)
        ],
        "S2 has acknowledged the entries that it cuts, so committed entries are then on one disk \
         only."
    ),
    row!(
        6,
        "d1-ack-early",
        EVERYBODY,
        ["Acknowledged writes survive"],
        [
            ("On disk before sent", 10),
            ("Committed on a majority of disks", 48),
            ("Leader completeness", 61),
            ("Committed entries stay", 66),
            ("Acknowledged writes survive", 66)
        ],
        "The entry is acknowledged early and so committed on one disk only. After the crash a \
         leader without it is elected, and commits another entry in its place."
    ),
    row!(
        7,
        "r14-half",
        EVERYBODY,
        ["Election safety"],
        [("Elected by a majority", 14), ("Election safety", 15)],
        "Two of four are not a majority: even the first leader is wrongly elected."
    ),
    row!(
        8,
        "l4-no-round",
        EVERYBODY,
        [LINEAR],
        [("Read freshness", 70), (LINEAR, 70)],
        "The same read, compared with what was finished when it began; the history contains only \
         what clients saw."
    ),
    row!(
        9,
        "l1-no-own-entry",
        EVERYBODY,
        [LINEAR],
        [("Read freshness", 74), (LINEAR, 74)],
        "The same read, compared with what was finished when it began; the history contains only \
         what clients saw."
    ),
    row!(
        10,
        "l6-drift",
        EVERYBODY,
        [LINEAR],
        [
            ("One lease at a time", 164),
            ("Read freshness", 182),
            (LINEAR, 182)
        ],
        "Two nodes believe in a lease as soon as the second one leads. The read shows the harm, \
         compared with what was finished when it began."
    ),
    row!(
        11,
        "c1-no-sessions",
        EVERYBODY,
        ["Session answers identical"],
        [("Session answers identical", 72), (LINEAR, 74)],
        "The client's answer counts both executions, which no order of its requests explains."
    ),
    row!(
        12,
        "s11-no-sessions",
        EVERYBODY,
        ["Session answers identical"],
        [
            ("Snapshots hold the past", 105),
            ("Session answers identical", 189),
            ("State machine safety", 191)
        ],
        "The missing sessions are detected when the snapshot is taken. A state machine loaded \
         from it executes the request again, and differs from then on."
    ),
    row!(
        13,
        "m4-direct",
        EVERYBODY,
        ["Election safety"],
        [("Members one step at a time", 39), ("Election safety", 60)],
        "The step is detected when it is taken: majorities before and after it need not overlap."
    ),
    row!(
        14,
        "m1-no-own-entry",
        EVERYBODY,
        ["State machine safety"],
        [
            ("Members one step at a time", 75),
            ("Leader completeness", 122),
            ("Committed entries stay", 140),
            ("Acknowledged writes survive", 140),
            ("Every ticket ends once", 141),
            ("Linearizable answers", 146),
            ("State machine safety", 154)
        ],
        "The step is detected when it is taken. Two leaders commit, each with its own members, \
         and everything that depends on their entries is contradictory: logs, tickets, answers, \
         and finally the state."
    ),
];
