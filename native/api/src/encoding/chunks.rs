//! Produces large responses chunk by chunk, so that a slow client holds little memory.

use axum::body::Body;
use bytes::{Bytes, BytesMut};
use futures_util::{StreamExt, stream};
use raftwerk_net::background;
use raftwerk_net::budget::Reservation;
use raftwerk_net::budget::delivery::Delivery;
use raftwerk_net::grpc::Chunks;
use raftwerk_net::limits::BUDGET_SMALL;
use raftwerk_net::rejections::Limit;
use std::io::ErrorKind::TimedOut;
use std::iter::from_fn;
use tokio::task::yield_now;
use tokio::time::Instant;

/// Coalesces small chunks. Large ones are not copied.
pub fn coalesce(parts: impl Iterator<Item = Bytes> + Send + 'static) -> Chunks {
    let mut parts = parts.filter(|part| !part.is_empty()).peekable();
    Box::new(from_fn(move || {
        if parts.peek()?.len() >= BUDGET_SMALL {
            return parts.next();
        }
        let mut chunk = BytesMut::with_capacity(BUDGET_SMALL);
        while let Some(part) = parts.next_if(|part| chunk.len() + part.len() <= BUDGET_SMALL) {
            chunk.extend_from_slice(&part);
        }
        Some(chunk.freeze())
    }))
}

/// An HTTP body that holds `reservation` until it has been sent.
pub fn body(chunks: Chunks, reservation: Reservation) -> Body {
    let delivery = Delivery::new(reservation, Instant::now());
    body_for(chunks, delivery.holding_copy(true))
}

/// Streams `chunks`, and fails if the client reads too slowly while others need the memory. It
/// yields after each chunk, so that other tasks run, and so that a connection with a large response
/// can be moved to a background thread.
fn body_for(chunks: Chunks, mut delivery: Delivery) -> Body {
    let mut sent = 0;
    Body::from_stream(stream::iter(chunks).then(move |chunk| {
        sent += chunk.len();
        background::report_message_size(sent);
        delivery.advance(chunk.len());
        let is_overdue = delivery.is_overdue();
        async move {
            yield_now().await;
            if is_overdue {
                Limit::SlowReader.record();
                Err(std::io::Error::from(TimedOut))
            } else {
                Ok(chunk)
            }
        }
    }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;
    use raftwerk_net::budget::Budget;
    use raftwerk_net::limits::SLOW_TIME;
    use std::pin::pin;

    #[tokio::test]
    async fn slow_reader_fails_when_its_memory_is_needed() {
        let budget = Budget::new(8 << 20);
        // The budget admits only one response of this size at a time.
        let huge = 3 << 20;
        let long_ago = Instant::now() - 2 * SLOW_TIME;
        let delivery = Delivery::new(budget.wait(huge).await, long_ago);
        let chunks = Box::new(std::iter::repeat(Bytes::from("chunk")));
        let mut body = body_for(chunks, delivery).into_data_stream();
        // The client is slow, but may continue while nobody else needs the memory.
        assert!(body.next().await.unwrap().is_ok());
        // Once another response waits for the memory, the slow one fails and releases it.
        let mut other = pin!(budget.wait(huge));
        assert!(other.as_mut().now_or_never().is_none());
        assert!(body.next().await.unwrap().is_err());
        drop(body);
        assert!(other.now_or_never().is_some());
    }
}
