//! Answers that are too long for memory, read piece by piece.

use super::connection::{late, read};
use super::{Client, ClientError, Connection, Limits, build};
use http_body_util::BodyExt;
use hyper::body::{Bytes, Incoming};
use hyper::http::{HeaderMap, Method, StatusCode, header};
use tokio::time::timeout;

/// An answer whose body is still arriving.
pub struct ResponseStream {
    /// Its length in bytes, if the header gives it.
    pub length: Option<u64>,
    /// Its headers.
    pub headers: HeaderMap,
    authority: String,
    body: Incoming,
    limits: Limits,
    _connection: Connection,
}

/// Requests `http://host:port/path?query`. `limits.total` limits the silence between two pieces,
/// not the whole answer. An error is read whole.
///
/// # Errors
/// See [`ClientError`].
pub async fn begin(
    client: &Client,
    url: &str,
    headers: HeaderMap,
    limits: Limits,
) -> Result<Result<ResponseStream, super::Response>, ClientError> {
    let (node, request) = build(Method::GET, url, headers, Bytes::new())?;
    let mut connection = client.connect(&node, limits).await?;
    let authority = node.authority;
    let sent = timeout(limits.total, connection.send(request)).await;
    let answer = sent.map_err(|_| late(&authority, limits))??;
    if answer.status() != StatusCode::OK {
        let refusal = timeout(limits.total, read(&authority, answer, limits)).await;
        return refusal.map_err(|_| late(&authority, limits))?.map(Err);
    }
    let (head, body) = answer.into_parts();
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
    /// Sets the longest silence between two pieces.
    pub fn allow_silence(&mut self, silence: std::time::Duration) {
        self.limits.total = silence;
    }

    /// The pieces as the body of a response, for a server that passes them on.
    pub fn into_body(self) -> axum::body::Body {
        axum::body::Body::from_stream(futures_util::stream::try_unfold(
            self,
            async |mut answer| {
                let piece = answer.next().await?;
                Ok::<_, ClientError>(piece.map(|piece| (piece, answer)))
            },
        ))
    }

    /// The next piece; `None`: this was all.
    ///
    /// # Errors
    /// The answer was cut off, or nothing arrived for too long.
    pub async fn next(&mut self) -> Result<Option<Bytes>, ClientError> {
        loop {
            let frame = timeout(self.limits.total, self.body.frame()).await;
            let authority = &self.authority;
            let broken = |why| {
                ClientError::Unknown(format!(
                    "the response from {authority} was interrupted: \
                                                    {why}"
                ))
            };
            match frame.map_err(|_| late(authority, self.limits))? {
                None => return Ok(None),
                Some(frame) => {
                    if let Ok(data) = frame.map_err(broken)?.into_data() {
                        return Ok(Some(data));
                    }
                }
            }
        }
    }
}
