//! Streams responses that are too large to buffer.

use super::connection::{read, timeout_error};
use super::{Client, ClientError, Connection, Limits, build};
use http_body_util::BodyExt;
use hyper::body::{Bytes, Incoming};
use hyper::http::{HeaderMap, Method, StatusCode, header};
use tokio::time::timeout;

/// A response whose body is still arriving.
pub struct ResponseStream {
    /// The `Content-Length`, if there is one.
    pub length: Option<u64>,
    /// The response headers.
    pub headers: HeaderMap,
    authority: String,
    body: Incoming,
    /// Here `limits.total` is the timeout for each chunk.
    limits: Limits,
    _connection: Connection,
}

/// Sends a `GET` request. `limits.total` bounds the wait for each chunk, not the whole response. A
/// response with a status other than 200 is buffered and returned as the inner error.
///
/// # Errors
/// See [`ClientError`].
pub async fn open_stream(
    client: &Client,
    url: &str,
    headers: HeaderMap,
    limits: Limits,
) -> Result<Result<ResponseStream, super::Response>, ClientError> {
    let (node, request) = build(Method::GET, url, headers, Bytes::new())?;
    let mut connection = client.connect(&node, limits).await?;
    let authority = node.authority;
    let sent = timeout(limits.total, connection.send(request)).await;
    let response = sent.map_err(|_| timeout_error(&authority, limits))??;
    if response.status() != StatusCode::OK {
        let error_response = timeout(limits.total, read(&authority, response, limits)).await;
        return error_response
            .map_err(|_| timeout_error(&authority, limits))?
            .map(Err);
    }
    let (head, body) = response.into_parts();
    let length = head.headers.get(header::CONTENT_LENGTH);
    let length = length.and_then(|length| length.to_str().ok()?.parse().ok());
    Ok(Ok(ResponseStream {
        length,
        headers: head.headers,
        authority,
        body,
        limits,
        _connection: connection,
    }))
}

impl ResponseStream {
    /// Sets the timeout for each chunk.
    pub fn set_idle_timeout(&mut self, idle_timeout: std::time::Duration) {
        self.limits.total = idle_timeout;
    }

    /// Converts the stream into a response body, for a proxy.
    pub fn into_body(self) -> axum::body::Body {
        axum::body::Body::from_stream(futures_util::stream::try_unfold(
            self,
            async |mut response| {
                let chunk = response.next().await?;
                Ok::<_, ClientError>(chunk.map(|chunk| (chunk, response)))
            },
        ))
    }

    /// Receives the next chunk, or `None` at the end of the body.
    ///
    /// # Errors
    /// The response was interrupted, or the chunk timed out.
    pub async fn next(&mut self) -> Result<Option<Bytes>, ClientError> {
        loop {
            let frame = timeout(self.limits.total, self.body.frame()).await;
            let authority = &self.authority;
            let interrupted = |err| {
                ClientError::Unknown(format!(
                    "the response from {authority} was interrupted: {err}"
                ))
            };
            match frame.map_err(|_| timeout_error(authority, self.limits))? {
                None => return Ok(None),
                Some(frame) => {
                    if let Ok(data) = frame.map_err(interrupted)?.into_data() {
                        return Ok(Some(data));
                    }
                }
            }
        }
    }
}
