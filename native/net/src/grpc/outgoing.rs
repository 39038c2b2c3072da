//! An outgoing gRPC message, and its memory. Large ones are encoded only as fast as the client reads.

use super::{Code, Status};
use crate::background;
use crate::budget::{Reservation, response};
use crate::limits::{BUDGET_MEDIUM, BUDGET_SMALL};
use crate::rejections::Limit;
use bytes::Bytes;
use futures_util::stream::BoxStream;

/// A larger message keeps enough values in memory to count as a copy of the store.
const COPY_BYTES: usize = 4 << 20;

/// The responses of a call. An error ends them.
pub type Responses = BoxStream<'static, Result<Outgoing, Status>>;

/// Chunks that are encoded on demand.
pub type Chunks = Box<dyn Iterator<Item = Bytes> + Send>;

/// An encoded response message. Iterating over it yields its chunks.
pub struct Outgoing {
    length: usize,
    /// The start of the message, as far as it is already encoded.
    buffered: Option<Bytes>,
    /// The iterator that produces the rest chunk by chunk.
    chunks: Option<Chunks>,
    /// The memory that is reserved until the message is sent.
    pub reservation: Reservation,
    /// Whether the chunks come from a copy of the store, or of many of its values.
    pub holds_copy: bool,
}

type Encoder = Box<dyn FnOnce() -> Outgoing + Send>;

impl Outgoing {
    /// Encodes a response, and charges it to the memory budget until it is sent. `data_bytes` is
    /// the size of the data from which `encode` builds the message.
    ///
    /// # Errors
    /// It is too large for gRPC, or the node is stopping.
    pub async fn charged(
        data_bytes: usize,
        encode: impl FnOnce() -> Outgoing + Send + 'static,
    ) -> Result<Outgoing, Status> {
        let outgoing = match data_bytes {
            ..=BUDGET_SMALL => encode().within_limit(),
            _ => Box::pin(Outgoing::encode_large(data_bytes, Box::new(encode))).await,
        };
        outgoing.map(|outgoing| outgoing.attach_reservation(data_bytes))
    }

    /// Waits until the request has reserved `data_bytes` of memory, and then encodes the message.
    async fn encode_large(data_bytes: usize, encode: Encoder) -> Result<Outgoing, Status> {
        response::grow(data_bytes).await;
        match data_bytes {
            ..=BUDGET_MEDIUM => encode().within_limit(),
            // Check the size in the background too, because dropping a message that is too large
            // also takes time.
            _ => background::run(|| encode().within_limit()).await?,
        }
    }

    /// Fails if the message is too large for gRPC.
    fn within_limit(self) -> Result<Outgoing, Status> {
        let too_large =
            Code::ResourceExhausted.with_static("the response exceeds 2 GiB; set a limit");
        i32::try_from(self.length)
            .map(|_| self)
            .map_err(|_| Limit::ResponseSize.reject(too_large))
    }

    /// Moves the request's reservation to this message.
    fn attach_reservation(mut self, data_bytes: usize) -> Outgoing {
        // Keep enough for both the encoding and the data. The data counts because it may have come
        // from a remote leader, and then shares no memory with the local store.
        response::shrink(data_bytes + self.length);
        self.reservation = response::take();
        self
    }

    /// Creates a message from chunks whose total size is `length`.
    #[must_use]
    pub fn from_chunks(length: usize, chunks: Chunks) -> Outgoing {
        Outgoing {
            length,
            buffered: None,
            chunks: Some(chunks),
            holds_copy: length > COPY_BYTES,
            reservation: Reservation::default(),
        }
    }

    /// The next chunk, which stays in the message.
    pub fn peek(&mut self) -> &[u8] {
        self.buffered = self.next();
        self.buffered.as_deref().unwrap_or_default()
    }

    /// The length of the whole message.
    #[must_use]
    pub fn length(&self) -> usize {
        self.length
    }
}

impl From<Bytes> for Outgoing {
    fn from(buffered: Bytes) -> Outgoing {
        Outgoing {
            length: buffered.len(),
            buffered: Some(buffered),
            chunks: None,
            holds_copy: false,
            reservation: Reservation::default(),
        }
    }
}

impl Iterator for Outgoing {
    type Item = Bytes;

    fn next(&mut self) -> Option<Bytes> {
        self.buffered
            .take()
            .or_else(|| self.chunks.as_mut()?.next())
    }
}
