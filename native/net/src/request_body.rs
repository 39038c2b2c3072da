//! Reads the whole body of a request, within a size, a time, and the memory for all bodies
//! together.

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
/// If a body is longer than the limit, the rest is read for a while and discarded: an error that is
/// sent while the client is still sending is lost with the connection, and the client would not
/// learn what was wrong.
///
/// # Errors
/// Why there is no whole body; nothing was done.
pub async fn read_limited(mut body: Body, limit: usize) -> Result<Bytes, ApiError> {
    let length = body.size_hint().exact().map(usize::try_from);
    let length = length.map_or(limit, |length| length.unwrap_or(limit));
    let late = |_| {
        let why = "timed out reading the body. Nothing was done; send it again";
        ApiError::new(ErrorKind::SlowBody, why)
    };
    // Only after the first bytes: announcing a large body must not take memory from others.
    let first = timeout(BODY_TIMEOUT, body.frame()).await.map_err(late)?;
    let part = INBOUND.take(length.min(limit)).await;
    // Without memory the body is read and discarded, so that the client gets the error.
    let kept = if part.is_some() { limit } else { 0 };
    // The wait for memory is not the client's fault, so its time begins again.
    let collected = timeout(BODY_TIMEOUT, collect(first, body, kept)).await;
    match (part, collected.map_err(late)?) {
        (None, _) => Err(ApiError::new(
            ErrorKind::Overloaded,
            "too many large requests are in progress. Nothing was done; try again shortly",
        )),
        (Some(part), Ok(Some(bytes))) => Ok(part.hold(bytes)),
        (Some(_), Ok(None)) => Err(ApiError::new(
            ErrorKind::TooLarge,
            format!("the body exceeds the limit of {limit} bytes. Nothing was done"),
        )),
        (Some(_), Err(error)) => Err(cut_off(error)),
    }
}

/// HTTP/2 drops input for which it has no memory, and that is not the client's fault.
fn cut_off(error: axum::Error) -> ApiError {
    let cause = error.into_inner().downcast::<std::io::Error>();
    if cause.is_ok_and(|cause| cause.kind() == std::io::ErrorKind::OutOfMemory) {
        let why = "too many requests are waiting to be read. Nothing was done; try again shortly";
        return ApiError::new(ErrorKind::Overloaded, why);
    }
    let why = "the body was truncated. Nothing was done; send it again";
    ApiError::new(ErrorKind::BrokenBody, why)
}

/// A piece of a body; `None`: it has ended.
type Piece = Option<Result<Frame<Bytes>, axum::Error>>;

/// All bytes; `None`: there are more than the limit.
async fn collect(
    mut next: Piece,
    mut body: Body,
    limit: usize,
) -> Result<Option<Vec<u8>>, axum::Error> {
    let (mut bytes, mut total) = (Vec::new(), 0_usize);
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
    // The budget counts the length, and a vector that has grown may be twice as large.
    bytes.shrink_to_fit();
    Ok((total <= limit).then_some(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::response::IntoResponse;

    #[tokio::test]
    async fn a_body_is_whole_or_refused() {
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
