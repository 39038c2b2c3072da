//! The lesson table: which checks each scenario fails and when, and why non-target checks fail too.

use super::LINEAR;

/// A lesson as written in the table.
pub(super) struct Row {
    pub number: u32,
    pub rule: &'static str,
    pub about: &'static [&'static str],
    pub fails: &'static [(&'static str, u64)],
    pub why: &'static str,
    pub scenario: &'static str,
}

macro_rules! row {
    ($number:literal, $rule:literal, $about:expr, $fails:expr, $why:literal) => {
        Row {
            number: $number,
            rule: $rule,
            about: &$about,
            fails: &$fails,
            why: $why,
            scenario: include_str!(concat!("../../../../static/rules/", $rule, ".json")),
        }
    };
}

/// In the order of the web UI's cards.
pub(super) const ROWS: [Row; 14] = [
    row!(
        1,
        "e5-no-check",
        ["Acknowledged writes survive"],
        [
            ("Votes for complete logs", 49),
            ("Leader completeness", 53),
            ("Committed on a majority of disks", 58),
            ("Committed entries stay", 62),
            ("Acknowledged writes survive", 62),
            ("Linearizable answers", 74),
            (LINEAR, 74)
        ],
        "The vote for an incomplete log is detected when it is given, and then the leader that \
         it elects. That leader overwrites the committed entry, and a read misses it."
    ),
    row!(
        2,
        "r14-half",
        ["Acknowledged writes survive"],
        [
            ("Node invariants", 22),
            ("Committed on a majority of disks", 69),
            ("Leader completeness", 78),
            ("Elected by a majority", 78),
            ("Committed entries stay", 85),
            ("Acknowledged writes survive", 85),
            ("Linearizable answers", 122),
            (LINEAR, 122)
        ],
        "Two of four are not a majority: one half commits, and the other elects a leader \
         without that entry, which overwrites it. A read then misses it."
    ),
    row!(
        3,
        "d1-ack-early",
        ["Acknowledged writes survive"],
        [
            ("On disk before sent", 10),
            ("Committed on a majority of disks", 48),
            ("Leader completeness", 61),
            ("Committed entries stay", 66),
            ("Acknowledged writes survive", 66),
            ("Linearizable answers", 85),
            (LINEAR, 85)
        ],
        "The entry is acknowledged early and so committed on one disk only. After the crash a \
         leader without it is elected, and commits another entry in its place. A read then \
         misses it."
    ),
    row!(
        4,
        "r13-old-term",
        ["Committed entries stay"],
        [
            ("Commit rule", 14),
            ("Leader completeness", 89),
            ("Committed on a majority of disks", 95),
            ("Committed entries stay", 97),
            ("Linearizable answers", 108)
        ],
        "The rule is broken in every term, first for the entry with the first members. The next \
         leader lacks the entry, a follower cuts it from its disk, and another one is committed \
         in its place. A read then misses it."
    ),
    row!(
        5,
        "e1-vote",
        ["Election safety"],
        [
            ("On disk before sent", 6),
            ("Monotonic terms", 11),
            ("One vote per term", 19),
            ("Election safety", 21)
        ],
        "The vote is not on disk when it leaves. So after the crash the node is in an older \
         term and votes again, which elects the second leader."
    ),
    row!(
        6,
        "e1-term",
        ["Monotonic terms", "Election safety"],
        [
            ("On disk before sent", 4),
            ("Elected by a majority", 8),
            ("Monotonic terms", 10),
            ("One vote per term", 19),
            ("Election safety", 20)
        ],
        "No vote is on disk when it leaves or is counted, and after the crash the node votes \
         again."
    ),
    row!(
        7,
        "r1-cut-all",
        ["Acknowledged writes survive"],
        [
            ("Node invariants", 43),
            ("Committed on a majority of disks", 47),
            ("Leader completeness", 52),
            ("Committed entries stay", 60),
            ("Acknowledged writes survive", 60),
            ("Linearizable answers", 70),
            (LINEAR, 70)
        ],
        "S2 has acknowledged the entry that it cuts, so a committed entry is then on one disk \
         only. S2 is elected without it, and a read misses it."
    ),
    row!(
        8,
        "l4-no-round",
        [LINEAR],
        [("Read freshness", 70), (LINEAR, 70)],
        "The same read, compared with what was finished when it began; the history contains \
         only what clients saw."
    ),
    row!(
        9,
        "l1-no-own-entry",
        [LINEAR],
        [("Read freshness", 74), (LINEAR, 74)],
        "The same read, compared with what was finished when it began; the history contains \
         only what clients saw."
    ),
    row!(
        10,
        "l6-drift",
        [LINEAR],
        [
            ("One lease at a time", 64),
            ("Read freshness", 82),
            (LINEAR, 82)
        ],
        "Two nodes believe in a lease as soon as the second one leads. The read shows the harm, \
         compared with what was finished when it began."
    ),
    row!(
        11,
        "c1-no-sessions",
        ["Session answers identical"],
        [("Session answers identical", 72), (LINEAR, 74)],
        "The client's answer counts both executions, which no order of its requests explains."
    ),
    row!(
        12,
        "s11-no-sessions",
        ["State machine safety"],
        [
            ("Snapshots hold the past", 44),
            ("State machine safety", 68)
        ],
        "The missing sessions are detected when the snapshot is taken. A state machine loaded \
         from it rejects the next request of the session, and differs from then on."
    ),
    row!(
        13,
        "m4-direct",
        ["Election safety"],
        [("Members one step at a time", 39), ("Election safety", 60)],
        "The step is detected when it is taken: majorities before and after it need not \
         overlap."
    ),
    row!(
        14,
        "m1-no-own-entry",
        ["Acknowledged writes survive"],
        [
            ("Members one step at a time", 93),
            ("Leader completeness", 126),
            ("Committed entries stay", 139),
            ("Acknowledged writes survive", 139),
            ("Read freshness", 150),
            (LINEAR, 150)
        ],
        "The step is detected when it is taken. Two leaders commit, each with its own members; \
         the second lacks a write that the first has confirmed, and a read misses it."
    ),
];
