//! Reads a request body within a size limit, a timeout and the inbound memory budget.

use crate::budget::{INBOUND, share};
use crate::limits::{BODY_DRAIN_BYTES, BODY_TIMEOUT, SLOW_TIME};
use crate::pace::{self, Memory};
use crate::problem::ApiError;
use crate::rejections::Limit;
use axum::body::{Body, Bytes, HttpBody};
use http_body_util::BodyExt;
use hyper::body::Frame;
use raftwerk_wire::problem::ErrorKind;
use tokio::time::Instant;

/// Times a request body or message, for every protocol.
pub struct Upload(Instant);

impl Upload {
    /// Starts the clock.
    #[must_use]
    pub fn start() -> Upload {
        Upload(Instant::now())
    }

    /// Waits for the next input. Returns `None` if the client is too slow. `is_contended` tells whether
    /// other connections are waiting for something that this upload holds.
    pub async fn receive<T>(
        &self,
        input: impl Future<Output = T>,
        is_contended: impl Fn() -> bool,
    ) -> Option<T> {
        let must_yield = move |pause| {
            let has_paused = pause >= BODY_TIMEOUT;
            let is_slow = has_paused || pace::since(self.0) > SLOW_TIME;
            // Requests on the same connection share its link, so they gain nothing if a steady
            // upload fails, or if the whole link has stalled (`http2::probe`).
            let blocks_own_connection =
                || share::is_blocking_requests() && share::responsive_for() >= BODY_TIMEOUT;
            (is_slow && (is_contended() || share::capacity().connections.is_active()))
                || (has_paused && Memory::current().is_high)
                || (has_paused && blocks_own_connection())
        };
        let input = pace::unless_stalled(input, must_yield).await;
        input.or_else(|| Limit::SlowUpload.reject(None))
    }
}

/// Reads the whole body.
///
/// An oversized body is drained for a while before the error is returned. A client that is still
/// sending would otherwise lose the response along with the connection.
pub async fn read_limited(mut body: Body, limit: usize) -> Result<Bytes, ApiError> {
    // Without a known length, reserve memory for the largest allowed body.
    let length = body.size_hint().exact().map(usize::try_from);
    let length = length.map_or(limit, |length| length.unwrap_or(limit));
    // Reserve memory only after the first chunk, so that merely announcing a large body takes none.
    let first = next_frame(&mut body, &Upload::start(), || false).await?;
    let reservation = INBOUND.wait_with_timeout(length.min(limit)).await;
    let Some(reservation) = reservation else {
        // Read and discard the body, so that the client gets the error.
        let _ = collect(first, body, 0, || true).await;
        let message =
            "too many large requests are in progress. Nothing was done; try again shortly";
        return Err(Limit::RequestMemory.overloaded(message));
    };
    let Some(bytes) = collect(first, body, limit, || reservation.is_contended()).await? else {
        let message = format!("the body exceeds the limit of {limit} bytes. Nothing was done");
        return Err(Limit::RequestSize.reject(ApiError::new(ErrorKind::TooLarge, message)));
    };
    Ok(reservation.attach_to(bytes))
}

/// Reads and discards the body of a request that will be rejected. A client that is still sending
/// would otherwise lose the response along with the connection.
pub async fn discard(body: Body) {
    // Every body that is not empty exceeds this limit, and is drained.
    let _ = collect(Some(Frame::data(Bytes::new())), body, 0, || false).await;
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
async fn next_frame(
    body: &mut Body,
    upload: &Upload,
    is_contended: impl Fn() -> bool,
) -> Result<Option<Frame<Bytes>>, ApiError> {
    let is_contended = move || is_contended() || share::capacity().requests.is_active();
    let Some(frame) = upload.receive(body.frame(), is_contended).await else {
        let message = "timed out reading the body. Nothing was done; send it again";
        return Err(ApiError::new(ErrorKind::SlowBody, message));
    };
    frame.transpose().map_err(read_error)
}

/// Collects the body. Returns `None` if it exceeds `limit`.
async fn collect(
    mut next: Option<Frame<Bytes>>,
    mut body: Body,
    limit: usize,
    is_contended: impl Fn() -> bool + Copy,
) -> Result<Option<Vec<u8>>, ApiError> {
    // The clock starts here, because the wait for memory was not the client's fault.
    let upload = Upload::start();
    let mut bytes = Vec::new();
    let mut total = 0_usize;
    while let Some(frame) = next {
        if let Ok(data) = frame.into_data() {
            total = total.saturating_add(data.len());
            if total <= limit {
                bytes.extend_from_slice(&data);
            } else if total - limit > BODY_DRAIN_BYTES {
                break;
            }
        }
        next = next_frame(&mut body, &upload, is_contended).await?;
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
    use std::future::pending;
    use std::pin::pin;
    use tokio::time::timeout;

    #[tokio::test]
    async fn paused_upload_yields_its_share_only_if_the_link_works() {
        share::scope(Default::default(), async {
            let requests = share::requests(1).unwrap();
            let _only_permit = requests.acquire().await;
            let upload = Upload::start();
            let mut paused = pin!(upload.receive(pending::<()>(), || false));
            share::record_input();
            let stall = BODY_TIMEOUT * 3 / 2;
            assert!(timeout(stall, &mut paused).await.is_err());
            // The link resumes, but this upload does not.
            let resumed_at = Instant::now();
            loop {
                share::record_input();
                if timeout(BODY_TIMEOUT / 50, &mut paused).await.is_ok() {
                    break;
                }
                assert!(resumed_at.elapsed() < 12 * BODY_TIMEOUT);
            }
            assert!(resumed_at.elapsed() >= BODY_TIMEOUT);
        })
        .await;
    }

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
