//! What all long answers share: they are made a piece at a time, so a slow client holds little memory.

use axum::body::Body;
use bytes::{Bytes, BytesMut};
use futures_util::{StreamExt, stream};
use raftwerk_net::grpc::Pieces;
use raftwerk_net::limits::BUDGET_SMALL;
use std::convert::Infallible;
use std::iter::from_fn;
use tokio::task::yield_now;

/// Joins short parts to pieces that are worth a write. Long ones are not copied.
pub fn gather(parts: impl Iterator<Item = Bytes> + Send + 'static) -> Pieces {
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

/// The body of an HTTP response. The event loop runs on the same thread, and gets a turn after each piece.
pub fn body(pieces: Pieces) -> Body {
    Body::from_stream(stream::iter(pieces).then(|piece| async move {
        yield_now().await;
        Ok::<_, Infallible>(piece)
    }))
}
