//! Reads a request body within a size limit, a timeout and the inbound memory budget.

use crate::budget::INBOUND;
use crate::limits::{BODY_DRAIN_BYTES, BODY_TIMEOUT};
use crate::problem::ApiError;
use axum::body::{Body, Bytes, HttpBody};
use http_body_util::BodyExt;
use hyper::body::Frame;
use raftwerk_wire::problem::ErrorKind;
use tokio::time::timeout;

/// Reads the whole body.
///
/// An oversized body is drained for a while before the error is returned. A client that is still
/// sending would otherwise lose the response along with the connection.
pub async fn read_limited(mut body: Body, limit: usize) -> Result<Bytes, ApiError> {
    // Without a known length, reserve memory for the largest allowed body.
    let length = body.size_hint().exact().map(usize::try_from);
    let length = length.map_or(limit, |length| length.unwrap_or(limit));
    let timed_out = |_| {
        let message = "timed out reading the body. Nothing was done; send it again";
        ApiError::new(ErrorKind::SlowBody, message)
    };
    // Reserve memory only after the first chunk, so that merely announcing a large body takes none.
    let first = timeout(BODY_TIMEOUT, body.frame())
        .await
        .map_err(timed_out)?;
    let reservation = INBOUND.wait_with_timeout(length.min(limit)).await;
    // Without memory the body is read and discarded, so that the client gets the error.
    let effective_limit = if reservation.is_some() { limit } else { 0 };
    // Restart the timeout, because the wait for memory was not the client's fault.
    let collected = timeout(BODY_TIMEOUT, collect(first, body, effective_limit)).await;
    match (reservation, collected.map_err(timed_out)?) {
        (None, _) => Err(ApiError::new(
            ErrorKind::Overloaded,
            "too many large requests are in progress. Nothing was done; try again shortly",
        )),
        (Some(reservation), Ok(Some(bytes))) => Ok(reservation.attach_to(bytes)),
        (Some(_), Ok(None)) => Err(ApiError::new(
            ErrorKind::TooLarge,
            format!("the body exceeds the limit of {limit} bytes. Nothing was done"),
        )),
        (Some(_), Err(error)) => Err(read_error(error)),
    }
}

/// Reads and discards the body of a request that will be rejected. A client that is still sending
/// would otherwise lose the response along with the connection.
pub async fn discard(body: Body) {
    // Every body that is not empty exceeds this limit, and is drained.
    let _ = read_limited(body, 0).await;
}

/// Maps a read error. HTTP/2 drops input for which it has no memory, which is overload rather than
/// a client error.
fn read_error(error: axum::Error) -> ApiError {
    let cause = error.into_inner().downcast::<std::io::Error>();
    if cause.is_ok_and(|cause| cause.kind() == std::io::ErrorKind::OutOfMemory) {
        let message =
            "too many requests are waiting to be read. Nothing was done; try again shortly";
        return ApiError::new(ErrorKind::Overloaded, message);
    }
    let message = "the body was truncated. Nothing was done; send it again";
    ApiError::new(ErrorKind::BrokenBody, message)
}

/// The next frame of a body, or `None` at its end.
type NextFrame = Option<Result<Frame<Bytes>, axum::Error>>;

/// Collects the body. Returns `None` if it exceeds `limit`.
async fn collect(
    mut next: NextFrame,
    mut body: Body,
    limit: usize,
) -> Result<Option<Vec<u8>>, axum::Error> {
    let mut bytes = Vec::new();
    let mut total = 0_usize;
    while let Some(frame) = next {
        if let Ok(data) = frame?.into_data() {
            total = total.saturating_add(data.len());
            if total <= limit {
                bytes.extend_from_slice(&data);
            } else if total - limit > BODY_DRAIN_BYTES {
                break;
            }
        }
        next = body.frame().await;
    }
    // Only the body's length stays reserved in the memory budget, but a vector that has grown may
    // have allocated twice as much.
    bytes.shrink_to_fit();
    Ok((total <= limit).then_some(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::response::IntoResponse;

    #[tokio::test]
    async fn body_is_complete_or_rejected() {
        let read = async |length: usize| {
            let outcome = read_limited(Body::from(vec![7; length]), 10).await;
            outcome.map(|bytes| bytes.len()).map_err(|error| {
                let response = error.into_response();
                response.status().as_u16()
            })
        };
        assert_eq!(read(0).await, Ok(0));
        assert_eq!(read(10).await, Ok(10));
        assert_eq!(read(11).await, Err(413));
        assert_eq!(read(20 + BODY_DRAIN_BYTES).await, Err(413));
        let broken = futures_util::stream::iter([
            Ok(Bytes::from_static(b"half")),
            Err(std::io::Error::other("gone")),
        ]);
        let outcome = read_limited(Body::from_stream(broken), 10).await;
        assert_eq!(
            outcome.map_err(|error| error.kind()),
            Err(ErrorKind::BrokenBody)
        );
    }
}
