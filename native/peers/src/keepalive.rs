//! How often a dialer pings, and how long each side waits for the other.
//!
//! Each side derives its value from its own election timeouts, which differ between nodes while they
//! are changed by a rolling restart. The two fixed bounds keep any pair of values compatible.

use raftwerk_core::Span;
use std::time::Duration;
use tokio::time::sleep;

/// The interval at the default election timeout.
const MAX_PING_INTERVAL: Duration = Duration::from_millis(250);

/// Four of the longest ping intervals.
const MIN_SILENCE_TIMEOUT: Duration = Duration::from_secs(1);

/// The bounds of [`max_setup_timeout`].
const MIN_SETUP_TIMEOUT: Duration = Duration::from_secs(2);
const MAX_SETUP_TIMEOUT: Duration = Duration::from_secs(20);

/// A pause of this process uses up at most one of this many parts of a timeout.
const TIMEOUT_PARTS: u32 = 8;

/// The interval between pings on an outgoing connection.
pub(crate) fn ping_interval(election_min: Span) -> Duration {
    (Duration::from_micros(election_min.0) / 2).min(MAX_PING_INTERVAL)
}

/// An incoming connection is closed if it is silent for this long.
pub(crate) fn silence_timeout(election_max: Span) -> Duration {
    (Duration::from_micros(election_max.0) * 2).max(MIN_SILENCE_TIMEOUT)
}

/// The longest wait for a connection or a handshake. A handshake takes two round trips, and a peer
/// whose round trip exceeds `election_max` is of no use.
pub(crate) fn max_setup_timeout(election_max: Span) -> Duration {
    (Duration::from_micros(election_max.0) * 2).clamp(MIN_SETUP_TIMEOUT, MAX_SETUP_TIMEOUT)
}

/// Like [`tokio::time::timeout`], but does not blame the peer for time in which this process was
/// stopped. Returns `None` on a timeout.
pub(crate) async fn peer_timeout<T>(limit: Duration, work: impl Future<Output = T>) -> Option<T> {
    let elapsed = async {
        for _ in 0..TIMEOUT_PARTS {
            sleep(limit / TIMEOUT_PARTS).await;
        }
    };
    tokio::select! {
        biased;
        output = work => Some(output),
        () = elapsed => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn own_pause_does_not_use_up_a_timeout() {
        let limit = Duration::from_millis(80);
        let response_after_pause = async {
            tokio::task::yield_now().await;
            std::thread::sleep(2 * limit);
            sleep(Duration::from_millis(1)).await;
        };
        assert_eq!(peer_timeout(limit, response_after_pause).await, Some(()));
        let silence = std::future::pending::<()>();
        assert_eq!(peer_timeout(limit, silence).await, None);
    }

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
