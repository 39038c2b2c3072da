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
    (
        number: $number:literal,
        mutant: $rule:literal,
        target_checks: $targets:expr,
        failing_checks_with_event_number: $failures:expr,
        explanation: $explanation:literal
    ) => {
        Row {
            number: $number,
            rule: $rule,
            targets: &$targets,
            failures: &$failures,
            explanation: $explanation,
            scenario: include_str!(concat!("../../../../../static/rules/", $rule, ".json")),
        }
    };
}

/// In the order of the web UI's cards.
pub(super) const ROWS: [Row; 14] = [
    row!(
        number: 1,
        mutant: "e5-no-check",
        target_checks: ["Acknowledged writes survive"],
        failing_checks_with_event_number: [
            ("Votes for complete logs", 49),
            ("Leader completeness", 53),
            ("Committed on a majority of disks", 58),
            ("Committed entries stay", 62),
            ("Acknowledged writes survive", 62),
            ("Linearizable answers", 72),
            (LINEARIZABILITY, 72)
        ],
        explanation: "The vote for an incomplete log is detected first, and then the leader that it elects. \
         That leader overwrites the committed entry, and a read misses it."
    ),
    row!(
        number: 2,
        mutant: "r14-half",
        target_checks: ["Acknowledged writes survive"],
        failing_checks_with_event_number: [
            ("Node invariants", 22),
            ("Committed on a majority of disks", 52),
            ("Leader completeness", 61),
            ("Elected by a majority", 61),
            ("Committed entries stay", 68),
            ("Acknowledged writes survive", 68),
            ("Linearizable answers", 100),
            (LINEARIZABILITY, 100)
        ],
        explanation: "Two of four are not a majority: one half commits, and the other elects a leader \
         without that entry, which overwrites it. A read then misses it."
    ),
    row!(
        number: 3,
        mutant: "d1-ack-early",
        target_checks: ["Acknowledged writes survive"],
        failing_checks_with_event_number: [
            ("On disk before sent", 10),
            ("Committed on a majority of disks", 37),
            ("Leader completeness", 50),
            ("Committed entries stay", 55),
            ("Acknowledged writes survive", 55),
            ("Linearizable answers", 73),
            (LINEARIZABILITY, 73)
        ],
        explanation: "The entry is acknowledged early, so it is committed while on only one disk. After the \
         crash, a leader without it is elected and overwrites it. A read then misses it."
    ),
    row!(
        number: 4,
        mutant: "r13-old-term",
        target_checks: ["Committed entries stay"],
        failing_checks_with_event_number: [
            ("Commit rule", 65),
            ("Leader completeness", 76),
            ("Committed on a majority of disks", 82),
            ("Committed entries stay", 84),
            ("Linearizable answers", 95)
        ],
        explanation: "An entry from an earlier term is committed by counting its replicas. The next \
         leader lacks the entry, a follower truncates it, and another entry is committed at its \
         index. A read then misses it."
    ),
    row!(
        number: 5,
        mutant: "e1-vote",
        target_checks: ["Election safety"],
        failing_checks_with_event_number: [
            ("On disk before sent", 6),
            ("Monotonic terms", 11),
            ("One vote per term", 19),
            ("Election safety", 21)
        ],
        explanation: "The vote is sent before it is on disk. After the crash, the node is in an older term \
         and votes again, which elects a second leader."
    ),
    row!(
        number: 6,
        mutant: "e1-term",
        target_checks: ["Monotonic terms", "Election safety"],
        failing_checks_with_event_number: [
            ("On disk before sent", 4),
            ("Elected by a majority", 8),
            ("Monotonic terms", 10),
            ("One vote per term", 19),
            ("Election safety", 20)
        ],
        explanation: "Votes are sent and counted before they are on disk, so the node votes again after \
         the crash."
    ),
    row!(
        number: 7,
        mutant: "r1-cut-all",
        target_checks: ["Acknowledged writes survive"],
        failing_checks_with_event_number: [
            ("Node invariants", 36),
            ("Committed on a majority of disks", 40),
            ("Leader completeness", 45),
            ("Committed entries stay", 52),
            ("Acknowledged writes survive", 52),
            ("Linearizable answers", 59),
            (LINEARIZABILITY, 59)
        ],
        explanation: "S2 truncates an entry that it has acknowledged, which leaves a committed entry on only \
         one disk. S2 is elected without it, and a read misses it."
    ),
    row!(
        number: 8,
        mutant: "l4-no-round",
        target_checks: [LINEARIZABILITY],
        failing_checks_with_event_number: [("Read freshness", 58), (LINEARIZABILITY, 58)],
        explanation: "Both checks catch the same stale read. One compares it with everything that had \
         completed when it started, and the other uses only the clients' history."
    ),
    row!(
        number: 9,
        mutant: "l1-no-own-entry",
        target_checks: [LINEARIZABILITY],
        failing_checks_with_event_number: [("Read freshness", 61), (LINEARIZABILITY, 61)],
        explanation: "Both checks catch the same stale read. One compares it with everything that had \
         completed when it started, and the other uses only the clients' history."
    ),
    row!(
        number: 10,
        mutant: "l6-drift",
        target_checks: [LINEARIZABILITY],
        failing_checks_with_event_number: [
            ("One lease at a time", 64),
            ("Read freshness", 82),
            (LINEARIZABILITY, 82)
        ],
        explanation: "Two nodes believe that they hold the lease as soon as the second is elected. The stale \
         read follows."
    ),
    row!(
        number: 11,
        mutant: "c1-no-sessions",
        target_checks: ["Session answers identical"],
        failing_checks_with_event_number: [("Session answers identical", 72), (LINEARIZABILITY, 74)],
        explanation: "The response reflects both executions, which no order of the client's requests explains."
    ),
    row!(
        number: 12,
        mutant: "s11-no-sessions",
        target_checks: ["State machine safety"],
        failing_checks_with_event_number: [
            ("Snapshots hold the past", 44),
            ("State machine safety", 68)
        ],
        explanation: "The missing sessions are detected when the snapshot is taken. A state machine loaded \
         from it rejects the next request of the session, and differs from then on."
    ),
    row!(
        number: 13,
        mutant: "m4-direct",
        target_checks: ["Election safety"],
        failing_checks_with_event_number: [("Members one step at a time", 37), ("Election safety", 58)],
        explanation: "The unsafe change is detected when it is proposed: the old and new majorities need not \
         overlap."
    ),
    row!(
        number: 14,
        mutant: "m1-no-own-entry",
        target_checks: ["Acknowledged writes survive"],
        failing_checks_with_event_number: [
            ("Members one step at a time", 72),
            ("Leader completeness", 105),
            ("Committed entries stay", 118),
            ("Acknowledged writes survive", 118),
            ("Read freshness", 129),
            (LINEARIZABILITY, 129)
        ],
        explanation: "The unsafe change is detected when it is proposed. Two leaders then commit under \
         different configurations. The second lacks an acknowledged write, and a read misses it."
    ),
];
