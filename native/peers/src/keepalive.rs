//! How often a dialer pings, and how long an acceptor tolerates silence.
//!
//! Each side derives its value from its own election timeouts, which differ between nodes while they
//! are changed by a rolling restart. The two fixed bounds keep any pair of values compatible.

use raftwerk_core::Span;
use std::time::Duration;

/// The interval at the default election timeout.
const MAX_PING_INTERVAL: Duration = Duration::from_millis(250);

/// Four of the longest ping intervals.
const MIN_SILENCE_TIMEOUT: Duration = Duration::from_secs(1);

/// The interval between pings on an outgoing connection.
pub(crate) fn ping_interval(election_min: Span) -> Duration {
    (Duration::from_micros(election_min.0) / 2).min(MAX_PING_INTERVAL)
}

/// An incoming connection is closed if it is silent for this long.
pub(crate) fn silence_timeout(election_max: Span) -> Duration {
    (Duration::from_micros(election_max.0) * 2).max(MIN_SILENCE_TIMEOUT)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn idle_connection_survives_different_election_timeouts() {
        let timeouts = [20, 150, 500, 1_500, 5_000, 600_000].map(Span::millis);
        for dialer in timeouts {
            for acceptor in timeouts {
                assert!(
                    ping_interval(dialer) * 4 <= silence_timeout(acceptor),
                    "{dialer:?} and {acceptor:?}"
                );
            }
        }
    }
}
