//! Produces large responses chunk by chunk, so that a slow client holds little memory.

use axum::body::Body;
use bytes::{Bytes, BytesMut};
use futures_util::{StreamExt, stream};
use raftwerk_net::background;
use raftwerk_net::budget::Reservation;
use raftwerk_net::budget::delivery::Delivery;
use raftwerk_net::grpc::Pieces;
use raftwerk_net::limits::BUDGET_SMALL;
use std::io::ErrorKind::TimedOut;
use std::iter::from_fn;
use tokio::task::yield_now;
use tokio::time::Instant;

/// Coalesces small chunks. Large ones are not copied.
pub fn coalesce(parts: impl Iterator<Item = Bytes> + Send + 'static) -> Pieces {
    let mut parts = parts.filter(|part| !part.is_empty()).peekable();
    Box::new(from_fn(move || {
        if parts.peek()?.len() >= BUDGET_SMALL {
            return parts.next();
        }
        let mut piece = BytesMut::with_capacity(BUDGET_SMALL);
        while let Some(part) = parts.next_if(|part| piece.len() + part.len() <= BUDGET_SMALL) {
            piece.extend_from_slice(&part);
        }
        Some(piece.freeze())
    }))
}

/// The body of an HTTP response that holds this memory.
pub fn body(pieces: Pieces, part: Reservation) -> Body {
    body_for(pieces, Delivery::new(part, Instant::now()))
}

/// Yields after each chunk, so that other tasks run and the connection can move to the background.
fn body_for(pieces: Pieces, mut delivery: Delivery) -> Body {
    let mut sent = 0;
    Body::from_stream(stream::iter(pieces).then(move |piece| {
        sent += piece.len();
        background::note(sent);
        delivery.advance(piece.len());
        let is_overdue = delivery.is_overdue();
        async move {
            yield_now().await;
            if is_overdue {
                Err(std::io::Error::from(TimedOut))
            } else {
                Ok(piece)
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
    async fn the_body_of_a_slow_reader_fails_when_another_waits_for_its_memory() {
        let (budget, huge) = (Budget::new(8 << 20), 3 << 20);
        let delivery = Delivery::new(budget.wait(huge).await, Instant::now() - 2 * SLOW_TIME);
        let pieces = Box::new(std::iter::repeat(Bytes::from("piece")));
        let mut body = body_for(pieces, delivery).into_data_stream();
        assert!(body.next().await.unwrap().is_ok());
        let mut other = pin!(budget.wait(huge));
        assert!(other.as_mut().now_or_never().is_none());
        assert!(body.next().await.unwrap().is_err());
        drop(body);
        assert!(other.now_or_never().is_some());
    }
}
