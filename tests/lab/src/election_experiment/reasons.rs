//! Tests the explanations in FIGURES.md for why some results differ from the paper's.
//!
//! Each explanation names a parameter that the paper leaves open. If it is correct, changing that
//! parameter moves the result towards the published one, and changing others does not.

use super::{Assumptions, Rules, Series, series};

/// A series with one changed assumption.
#[derive(Clone, Copy, Debug)]
pub struct Variant {
    /// The series.
    pub series: Series,
    /// A description of the changed assumption, or empty for the baseline.
    pub description: &'static str,
    /// All assumptions.
    pub assumptions: Assumptions,
}

const PAPER: Assumptions = Rules::Paper.assumptions();

/// Latencies are a third of the default.
const FAST: Assumptions = Assumptions {
    message_latency: (300, 1_300),
    write_latency: (700, 2_000),
    ..PAPER
};

/// A candidate sends RequestVote without waiting for its own fsync. A round of voting then waits for
/// one write instead of two, so writes are made slower to keep the round about as long as before.
const REQUESTS_BEFORE_FSYNC: Assumptions = Assumptions {
    write_latency: (6_000, 10_000),
    requests_before_fsync: true,
    ..PAPER
};

const SYNCHRONIZED: Assumptions = Assumptions {
    synchronized_heartbeats: true,
    ..PAPER
};

const fn jitter(micros: u64) -> Assumptions {
    Assumptions {
        jitter: micros,
        ..PAPER
    }
}

const fn variant(series: Series, description: &'static str, assumptions: Assumptions) -> Variant {
    Variant {
        series,
        description,
        assumptions,
    }
}

// Each series has a minimum and a maximum election timeout in milliseconds, and a number of trials.
// The spread is the difference between the two timeouts.
const NO_SPREAD: Series = series(150, 150, 100);
const SPREAD_5: Series = series(150, 155, 1_000);
const SPREAD_50: Series = series(150, 200, 1_000);
const SHORTEST: Series = series(12, 24, 1_000);

/// The description of a variant that changes no assumption.
const BASELINE: &str = "";

/// All variants, grouped by series. Each group starts with `PAPER`, the default assumptions for the
/// Raft paper's experiment, and its other variants each change one of them.
pub const VARIANTS: [Variant; 23] = [
    variant(NO_SPREAD, BASELINE, PAPER),
    variant(NO_SPREAD, "everything up to 0.1 ms late", jitter(100)),
    variant(NO_SPREAD, "everything up to 0.5 ms late", jitter(500)),
    variant(NO_SPREAD, "up to 1 ms of jitter", jitter(1_000)),
    variant(NO_SPREAD, "everything up to 5 ms late", jitter(5_000)),
    variant(SPREAD_5, BASELINE, PAPER),
    variant(SPREAD_5, "up to 1 ms of jitter", jitter(1_000)),
    variant(
        SPREAD_5,
        "equal logs",
        Assumptions {
            equal_logs: true,
            ..PAPER
        },
    ),
    variant(SPREAD_5, "heartbeats set all timers together", SYNCHRONIZED),
    variant(SPREAD_5, "broadcasts of 10 ms", Rules::Quick.assumptions()),
    variant(SPREAD_5, "broadcasts of 5 ms", FAST),
    variant(SPREAD_5, "RequestVote before fsync", REQUESTS_BEFORE_FSYNC),
    variant(SPREAD_50, BASELINE, PAPER),
    variant(SPREAD_50, "up to 1 ms of jitter", jitter(1_000)),
    variant(
        SPREAD_50,
        "heartbeats set all timers together",
        SYNCHRONIZED,
    ),
    variant(SPREAD_50, "broadcasts of 10 ms", Rules::Quick.assumptions()),
    variant(SPREAD_50, "broadcasts of 5 ms", FAST),
    variant(SPREAD_50, "RequestVote before fsync", REQUESTS_BEFORE_FSYNC),
    variant(SHORTEST, BASELINE, PAPER),
    variant(SHORTEST, "RequestVote before fsync", REQUESTS_BEFORE_FSYNC),
    variant(SHORTEST, "heartbeats set all timers together", SYNCHRONIZED),
    variant(SHORTEST, "broadcasts of 10 ms", Rules::Quick.assumptions()),
    variant(SHORTEST, "broadcasts of 5 ms", FAST),
];
