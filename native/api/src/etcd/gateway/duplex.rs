//! Reads watch and keep-alive requests from an HTTP/2 body that stays open while responses are sent.

use super::requests;
use crate::limits::GATEWAY_FRAME_BYTES;
use axum::body::{Body, BodyDataStream, Bytes};
use futures_util::{StreamExt, TryStreamExt, stream};
use prost_reflect::MethodDescriptor;
use raftwerk_net::budget::INBOUND;
use raftwerk_net::grpc::errors::BUSY;
use raftwerk_net::grpc::{Code, Messages, Status};
use raftwerk_net::rejections::Limit;
use raftwerk_net::request_body::Upload;

const TOO_LARGE: Status = Code::ResourceExhausted.with_static("a streamed request exceeds 64 KiB");
const INCOMPLETE: Status = Code::Unavailable.with_static("the request body was interrupted");

/// Yields each message as soon as it has arrived.
pub fn messages(method: MethodDescriptor, body: Body) -> Messages {
    let reader = Reader {
        body: body.into_data_stream(),
        unread: Bytes::new(),
    };
    let objects = stream::try_unfold(reader, |mut reader| async {
        // Pauses between objects are not timed.
        while reader.unread.trim_ascii_start().is_empty() {
            if !reader.receive().await? {
                return Ok(None);
            }
        }
        let object = Upload::start()
            .receive(reader.object(), || INBOUND.is_exhausted())
            .await;
        Ok::<_, Status>(Some((object.ok_or(INCOMPLETE)??, reader)))
    });
    objects
        .map_ok(move |object| requests(&method, object))
        .try_flatten()
        .boxed()
}

struct Reader {
    body: BodyDataStream,
    unread: Bytes,
}

impl Reader {
    /// Replaces the unread input with the next chunk. Returns false at the end of the body.
    async fn receive(&mut self) -> Result<bool, Status> {
        self.unread = Bytes::new();
        let Some(chunk) = self.body.next().await else {
            return Ok(false);
        };
        // A slice would keep the stream's whole receive buffer alive.
        self.unread = Bytes::copy_from_slice(&chunk.or(Err(INCOMPLETE))?);
        Ok(true)
    }

    /// Reads the text up to the end of the next JSON object. The text is not validated here.
    async fn object(&mut self) -> Result<Bytes, Status> {
        let mut text = Vec::new();
        let mut scanner = Scanner::default();
        loop {
            let end = self.unread.iter().position(|byte| scanner.ends_at(*byte));
            let length = end.map_or(self.unread.len(), |index| index + 1);
            text.extend_from_slice(&self.unread.split_to(length));
            if text.len() > GATEWAY_FRAME_BYTES {
                return Err(Limit::RequestSize.reject(TOO_LARGE));
            }
            // Reserve memory for the text so far. The next iteration replaces this reservation.
            let reservation = INBOUND.wait_with_timeout(text.len()).await;
            let reservation = reservation.ok_or_else(|| Limit::RequestMemory.reject(BUSY))?;
            if end.is_some() || !self.receive().await? {
                return Ok(reservation.attach_to(text));
            }
        }
    }
}

/// Finds the end of a JSON object in one pass. Parsing again after each chunk would be quadratic.
#[derive(Default)]
struct Scanner {
    depth: i32,
    in_string: bool,
    is_escaped: bool,
}

impl Scanner {
    /// Consumes the next input byte. Returns whether it ends the top-level object.
    fn ends_at(&mut self, byte: u8) -> bool {
        match byte {
            _ if self.is_escaped => self.is_escaped = false,
            b'\\' => self.is_escaped = true,
            b'"' => self.in_string = !self.in_string,
            b'{' if !self.in_string => self.depth += 1,
            b'}' if !self.in_string => self.depth -= 1,
            _ => {}
        }
        // Any other text outside an object also ends here, so that the parser rejects it.
        self.depth <= 0 && !byte.is_ascii_whitespace()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Parses keep-alive requests from a body that delivers `text` in chunks of `length` bytes, and
    /// then stays open.
    fn open(text: &[u8], length: usize) -> Messages {
        let chunks = Vec::from_iter(
            text.chunks(length)
                .map(|chunk| std::io::Result::Ok(chunk.to_vec())),
        );
        let body = Body::from_stream(stream::iter(chunks).chain(stream::pending()));
        let (_, method) = super::super::find("/v3/lease/keepalive").unwrap();
        messages(method, body)
    }

    #[tokio::test]
    async fn messages_arrive_before_the_body_ends() {
        // Two valid requests, the first with braces and escapes inside a string, and then a stray
        // `x`.
        let text = br#" {"ID":1,"other":{"a":"\"}}\\"}} {"ID":2}x"#;
        for length in 1..=text.len() {
            let mut messages = open(text, length);
            for id in [1, 2] {
                // The protobuf encoding of field 1 is the tag 8, followed by the ID.
                assert_eq!(messages.next().await.unwrap().unwrap()[..], [8, id]);
            }
            assert!(messages.next().await.unwrap().is_err());
        }
        // An object that never ends is rejected once it exceeds the size limit.
        let endless = open(&vec![b'{'; 2 * GATEWAY_FRAME_BYTES], 1_000)
            .next()
            .await;
        assert_eq!(endless.unwrap().unwrap_err().code, Code::ResourceExhausted);
    }
}
