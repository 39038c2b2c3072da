//! The `grpc-timeout` header. A frozen or partitioned client cannot cancel its call, so the server
//! enforces the deadline too.

use super::{Code, Responses, Status};
use crate::pace::DEADLINE;
use futures_util::{StreamExt, stream};
use std::task::Poll;
use std::time::Duration;
use tokio::time::{Instant, sleep_until, timeout_at};

/// The name of the header.
pub const HEADER: &str = "grpc-timeout";

const EXCEEDED: Status = Code::DeadlineExceeded.with_static("context deadline exceeded");

/// Each unit's letter and length in nanoseconds.
const UNITS: [(u8, u64); 6] = [
    (b'n', 1),
    (b'u', 1_000),
    (b'm', 1_000_000),
    (b'S', 1_000_000_000),
    (b'M', 60_000_000_000),
    (b'H', 3_600_000_000_000),
];

/// The number in the header has at most eight digits.
const MAX_COUNT: u128 = 99_999_999;

/// Converts a header value to a deadline. Returns `None` if it is malformed or centuries away.
#[must_use]
pub fn parse(value: &[u8]) -> Option<Instant> {
    let (letter, digits) = value.split_last()?;
    let (_, unit) = UNITS.iter().find(|(known, _)| known == letter)?;
    let count: u64 = str::from_utf8(digits).ok()?.parse().ok()?;
    Instant::now().checked_add(Duration::from_nanos(count.checked_mul(*unit)?))
}

/// Formats the remaining time as a header value, rounded up.
#[must_use]
pub fn header(deadline: Instant) -> String {
    let remaining = (deadline - Instant::now()).as_nanos();
    let counts = UNITS.map(|(letter, unit)| (remaining.div_ceil(unit.into()), char::from(letter)));
    let fitting = counts.into_iter().find(|(count, _)| *count <= MAX_COUNT);
    let (count, letter) = fitting.unwrap_or((MAX_COUNT, 'H'));
    format!("{count}{letter}")
}

/// Runs `work` until the deadline. Returns `None` on timeout.
pub async fn before<T>(deadline: Option<Instant>, work: impl Future<Output = T>) -> Option<T> {
    match deadline {
        Some(deadline) => timeout_at(deadline, work).await.ok(),
        None => Some(work.await),
    }
}

/// Ends a response stream with `DeadlineExceeded` once the deadline passes.
pub fn limit(deadline: Option<Instant>, mut responses: Responses) -> Responses {
    let Some(deadline) = deadline else {
        return responses;
    };
    let mut timer = Box::pin(sleep_until(deadline));
    let limited = stream::poll_fn(move |context| {
        // Check the clock first: after a process pause, a response may be ready before the timer
        // fires.
        if Instant::now() < deadline {
            let response = DEADLINE.sync_scope(deadline, || responses.poll_next_unpin(context));
            if response.is_ready() || timer.as_mut().poll(context).is_pending() {
                return response;
            }
        }
        Poll::Ready(Some(Err(EXCEEDED)))
    });
    limited.boxed()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::QUEUE_WAIT;
    use crate::pace::queue_deadline;

    #[tokio::test]
    async fn only_call_without_deadline_has_queue_timeout() {
        let deadline = Instant::now() + 100 * QUEUE_WAIT;
        for given in [Some(deadline), None] {
            let call = stream::once(async move {
                // A call with a deadline may queue past that deadline. Any other call times out
                // long before.
                assert_eq!(queue_deadline(Instant::now()) > deadline, given.is_some());
                Ok(bytes::Bytes::new().into())
            });
            assert!(limit(given, call.boxed()).next().await.unwrap().is_ok());
        }
    }

    #[test]
    fn every_unit_round_trips() {
        let minutes = |deadline: Instant| (deadline - Instant::now()).as_secs().div_ceil(60);
        for (text, expected) in [
            ("0n", 0),
            ("60000000u", 1),
            ("120000m", 2),
            ("180S", 3),
            ("4M", 4),
            ("5000H", 300_000),
        ] {
            let deadline = parse(text.as_bytes()).expect(text);
            assert_eq!(minutes(deadline), expected, "{text}");
            let forwarded = header(deadline);
            assert!(forwarded.len() <= 9, "{forwarded}");
            let reparsed = parse(forwarded.as_bytes()).expect(text);
            assert!(reparsed >= deadline && reparsed - deadline < Duration::from_secs(30));
        }
        for text in ["", "S", "5", "5s", "-5S", "99999999H"] {
            assert_eq!(parse(text.as_bytes()), None, "{text}");
        }
    }
}
