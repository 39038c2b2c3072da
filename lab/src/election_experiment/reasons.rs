//! Tests the explanations in FIGURES.md for why some results differ from the paper's.
//!
//! Each explanation names a parameter that the paper leaves open. If it is correct, changing that
//! parameter moves the result towards the published one, and changing others does not.

use super::{Assumptions, Line, Rules, line};

/// A series with one changed assumption.
#[derive(Clone, Copy, Debug)]
pub struct Reason {
    /// The series.
    pub line: Line,
    /// The changed assumption, in words; empty if there is none.
    pub what: &'static str,
    /// All assumptions.
    pub assumed: Assumptions,
}

const PAPER: Assumptions = Rules::Paper.assumed();

/// Latencies are a third of the default.
const FAST: Assumptions = Assumptions {
    message: (300, 1_300),
    write: (700, 2_000),
    ..PAPER
};

/// Writes are slower, to make up for the candidate's write no longer delaying its requests.
const ASKS_FIRST: Assumptions = Assumptions {
    write: (6_000, 10_000),
    asks_first: true,
    ..PAPER
};

const TOGETHER: Assumptions = Assumptions {
    together: true,
    ..PAPER
};

const fn late(micros: u64) -> Assumptions {
    Assumptions {
        late: micros,
        ..PAPER
    }
}

const fn reason(line: Line, what: &'static str, assumed: Assumptions) -> Reason {
    Reason {
        line,
        what,
        assumed,
    }
}

const NO_SPREAD: Line = line(150, 150, 100);
const SPREAD_5: Line = line(150, 155, 1_000);
const SPREAD_50: Line = line(150, 200, 1_000);
const SHORTEST: Line = line(12, 24, 1_000);

/// All variants. Each group starts with its baseline.
pub const REASONS: [Reason; 23] = [
    reason(NO_SPREAD, "", PAPER),
    reason(NO_SPREAD, "everything up to 0.1 ms late", late(100)),
    reason(NO_SPREAD, "everything up to 0.5 ms late", late(500)),
    reason(NO_SPREAD, "up to 1 ms of jitter", late(1_000)),
    reason(NO_SPREAD, "everything up to 5 ms late", late(5_000)),
    reason(SPREAD_5, "", PAPER),
    reason(SPREAD_5, "up to 1 ms of jitter", late(1_000)),
    reason(
        SPREAD_5,
        "equal logs",
        Assumptions {
            equal_logs: true,
            ..PAPER
        },
    ),
    reason(SPREAD_5, "heartbeats set all timers together", TOGETHER),
    reason(SPREAD_5, "broadcasts of 10 ms", Rules::Quick.assumed()),
    reason(SPREAD_5, "broadcasts of 5 ms", FAST),
    reason(SPREAD_5, "RequestVote before fsync", ASKS_FIRST),
    reason(SPREAD_50, "", PAPER),
    reason(SPREAD_50, "up to 1 ms of jitter", late(1_000)),
    reason(SPREAD_50, "heartbeats set all timers together", TOGETHER),
    reason(SPREAD_50, "broadcasts of 10 ms", Rules::Quick.assumed()),
    reason(SPREAD_50, "broadcasts of 5 ms", FAST),
    reason(SPREAD_50, "RequestVote before fsync", ASKS_FIRST),
    reason(SHORTEST, "", PAPER),
    reason(SHORTEST, "RequestVote before fsync", ASKS_FIRST),
    reason(SHORTEST, "heartbeats set all timers together", TOGETHER),
    reason(SHORTEST, "broadcasts of 10 ms", Rules::Quick.assumed()),
    reason(SHORTEST, "broadcasts of 5 ms", FAST),
];
