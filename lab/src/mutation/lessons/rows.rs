//! The lesson table: which checks each scenario fails and when, and why non-target checks fail too.

use super::LINEARIZABILITY;

/// A lesson as written in the table.
pub(super) struct Row {
    pub number: u32,
    pub rule: &'static str,
    pub targets: &'static [&'static str],
    pub failures: &'static [(&'static str, u64)],
    pub explanation: &'static str,
    pub scenario: &'static str,
}

macro_rules! row {
    ($number:literal, $rule:literal, $targets:expr, $failures:expr, $explanation:literal) => {
        Row {
            number: $number,
            rule: $rule,
            targets: &$targets,
            failures: &$failures,
            explanation: $explanation,
            scenario: include_str!(concat!("../../../../static/rules/", $rule, ".json")),
        }
    };
}

/// In the order of the web UI's cards. Each row has the lesson's number, its mutant, the checks that
/// it is about, every failing check with its event number, and an explanation.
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
            ("Linearizable answers", 72),
            (LINEARIZABILITY, 72)
        ],
        "The vote for an incomplete log is detected first, and then the leader that it elects. \
         That leader overwrites the committed entry, and a read misses it."
    ),
    row!(
        2,
        "r14-half",
        ["Acknowledged writes survive"],
        [
            ("Node invariants", 22),
            ("Committed on a majority of disks", 52),
            ("Leader completeness", 61),
            ("Elected by a majority", 61),
            ("Committed entries stay", 68),
            ("Acknowledged writes survive", 68),
            ("Linearizable answers", 100),
            (LINEARIZABILITY, 100)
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
            ("Committed on a majority of disks", 37),
            ("Leader completeness", 50),
            ("Committed entries stay", 55),
            ("Acknowledged writes survive", 55),
            ("Linearizable answers", 73),
            (LINEARIZABILITY, 73)
        ],
        "The entry is acknowledged early, so it is committed while on only one disk. After the \
         crash, a leader without it is elected and overwrites it. A read then misses it."
    ),
    row!(
        4,
        "r13-old-term",
        ["Committed entries stay"],
        [
            ("Commit rule", 65),
            ("Leader completeness", 76),
            ("Committed on a majority of disks", 82),
            ("Committed entries stay", 84),
            ("Linearizable answers", 95)
        ],
        "An entry from an earlier term is committed by counting its replicas. The next \
         leader lacks the entry, a follower truncates it, and another entry is committed at its \
         index. A read then misses it."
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
        "The vote is sent before it is on disk. After the crash, the node is in an older term \
         and votes again, which elects a second leader."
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
        "Votes are sent and counted before they are on disk, so the node votes again after \
         the crash."
    ),
    row!(
        7,
        "r1-cut-all",
        ["Acknowledged writes survive"],
        [
            ("Node invariants", 36),
            ("Committed on a majority of disks", 40),
            ("Leader completeness", 45),
            ("Committed entries stay", 52),
            ("Acknowledged writes survive", 52),
            ("Linearizable answers", 59),
            (LINEARIZABILITY, 59)
        ],
        "S2 truncates an entry that it has acknowledged, which leaves a committed entry on only \
         one disk. S2 is elected without it, and a read misses it."
    ),
    row!(
        8,
        "l4-no-round",
        [LINEARIZABILITY],
        [("Read freshness", 58), (LINEARIZABILITY, 58)],
        "Both checks catch the same stale read. One compares it with everything that had \
         completed when it started, and the other uses only the clients' history."
    ),
    row!(
        9,
        "l1-no-own-entry",
        [LINEARIZABILITY],
        [("Read freshness", 61), (LINEARIZABILITY, 61)],
        "Both checks catch the same stale read. One compares it with everything that had \
         completed when it started, and the other uses only the clients' history."
    ),
    row!(
        10,
        "l6-drift",
        [LINEARIZABILITY],
        [
            ("One lease at a time", 64),
            ("Read freshness", 82),
            (LINEARIZABILITY, 82)
        ],
        "Two nodes believe that they hold the lease as soon as the second is elected. The stale \
         read follows."
    ),
    row!(
        11,
        "c1-no-sessions",
        ["Session answers identical"],
        [("Session answers identical", 72), (LINEARIZABILITY, 74)],
        "The response reflects both executions, which no order of the client's requests explains."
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
        [("Members one step at a time", 37), ("Election safety", 58)],
        "The unsafe change is detected when it is proposed: the old and new majorities need not \
         overlap."
    ),
    row!(
        14,
        "m1-no-own-entry",
        ["Acknowledged writes survive"],
        [
            ("Members one step at a time", 72),
            ("Leader completeness", 105),
            ("Committed entries stay", 118),
            ("Acknowledged writes survive", 118),
            ("Read freshness", 129),
            (LINEARIZABILITY, 129)
        ],
        "The unsafe change is detected when it is proposed. Two leaders then commit under \
         different configurations. The second lacks an acknowledged write, and a read misses it."
    ),
];
