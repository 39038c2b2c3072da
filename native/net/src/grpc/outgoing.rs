//! A response on its way out. A long one is made piece by piece, no faster than its client reads.

use super::Status;
use crate::budget::Part;
use bytes::Bytes;
use futures_util::stream::BoxStream;

/// The responses of a call. An error ends them.
pub type Responses = BoxStream<'static, Result<Outgoing, Status>>;

/// Bytes that are made when they are asked for.
pub type Pieces = Box<dyn Iterator<Item = Bytes> + Send>;

/// One encoded message. As an iterator it returns its pieces.
pub struct Outgoing {
    length: usize,
    whole: Option<Bytes>,
    pieces: Option<Pieces>,
    /// The memory that it takes until it is sent.
    pub part: Part,
}

impl Outgoing {
    /// A message whose pieces have this length together.
    #[must_use]
    pub fn in_pieces(length: usize, pieces: Pieces) -> Outgoing {
        Outgoing {
            length,
            whole: None,
            pieces: Some(pieces),
            part: Part::default(),
        }
    }

    /// The length of the whole message.
    #[must_use]
    pub fn length(&self) -> usize {
        self.length
    }
}

impl From<Bytes> for Outgoing {
    fn from(whole: Bytes) -> Outgoing {
        Outgoing {
            length: whole.len(),
            whole: Some(whole),
            pieces: None,
            part: Part::default(),
        }
    }
}

impl Iterator for Outgoing {
    type Item = Bytes;

    fn next(&mut self) -> Option<Bytes> {
        self.whole.take().or_else(|| self.pieces.as_mut()?.next())
    }
}
