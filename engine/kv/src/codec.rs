//! Binary encoding primitives: fixed-width little-endian integers, byte strings with a 32-bit
//! length prefix, and one-byte enum tags.
//!
//! The encoding is canonical: anything that decodes re-encodes to the same bytes. The reader never
//! panics, and never allocates more than the size of its input.

use std::borrow::Cow;
use std::fmt;

use crate::command::CommandError;

/// Why bytes cannot be decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DecodeError {
    /// The bytes end too early.
    Truncated,
    /// This build does not know the format version.
    Version {
        /// The version byte found.
        found: u8,
    },
    /// The checksum does not match.
    BadChecksum,
    /// An enum tag or flag has an unknown value.
    InvalidTag {
        /// The name of the field.
        of: &'static str,
        /// The byte found.
        found: u8,
    },
    /// There are bytes after the end.
    Trailing,
    /// A key or value breaks a limit.
    InvalidCommand(CommandError),
    /// The fields contradict each other, so no store can have written them.
    Inconsistent(&'static str),
}

impl fmt::Display for DecodeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Truncated => write!(f, "unexpected end of data"),
            Self::Version { found } => write!(f, "unknown format version {found}"),
            Self::BadChecksum => write!(f, "the checksum does not match"),
            Self::InvalidTag { of, found } => write!(f, "invalid {of}: {found}"),
            Self::Trailing => write!(f, "unexpected trailing bytes"),
            Self::InvalidCommand(error) => write!(f, "{error}"),
            Self::Inconsistent(what) => write!(f, "inconsistent: {what}"),
        }
    }
}

impl std::error::Error for DecodeError {}

impl From<CommandError> for DecodeError {
    fn from(error: CommandError) -> Self {
        Self::InvalidCommand(error)
    }
}

/// Where encoded bytes go: a buffer, or a digest that needs no buffer.
pub(crate) trait Sink {
    /// Appends bytes without a length prefix.
    fn raw(&mut self, bytes: &[u8]);

    fn byte(&mut self, byte: u8) {
        self.raw(&[byte]);
    }

    fn number(&mut self, number: u64) {
        self.raw(&number.to_le_bytes());
    }

    fn signed(&mut self, number: i64) {
        self.raw(&number.to_le_bytes());
    }

    /// A byte string after its length.
    fn string(&mut self, bytes: &[u8]) {
        let length = u32::try_from(bytes.len());
        assert!(
            length.is_ok(),
            "a byte string of 4 GiB or more is beyond every limit"
        );
        self.raw(&length.unwrap_or(u32::MAX).to_le_bytes());
        self.raw(bytes);
    }

    /// A boolean as one byte: 0 or 1.
    fn flag(&mut self, flag: bool) {
        self.byte(u8::from(flag));
    }
}

impl Sink for Vec<u8> {
    fn raw(&mut self, bytes: &[u8]) {
        self.extend_from_slice(bytes);
    }
}

/// Appends the next input chunk to a buffer, or nothing at the end of the input.
pub(crate) type Source<'a> = &'a mut dyn FnMut(&mut Vec<u8>);

/// Decodes values from a slice or a stream of chunks.
pub(crate) struct Reader<'a> {
    /// The whole input, or the latest chunks from `source`.
    bytes: Cow<'a, [u8]>,
    /// The read offset in `bytes`.
    read: usize,
    source: Option<Source<'a>>,
    /// Whether the input so far needs at least request format 5, because it has a value longer than
    /// [`crate::MAX_VALUE_BYTES`].
    pub needs_format_5: bool,
    /// Whether the input so far needs at least request format 6, because it has a key longer than
    /// [`crate::MAX_SHORT_KEY_BYTES`], a value longer than [`crate::MAX_LARGE_VALUE_BYTES`], or a
    /// lease that a migration has copied.
    pub needs_format_6: bool,
}

impl<'a> Reader<'a> {
    pub fn new(bytes: &'a [u8]) -> Self {
        Self {
            bytes: Cow::Borrowed(bytes),
            read: 0,
            source: None,
            needs_format_5: false,
            needs_format_6: false,
        }
    }

    pub fn from_source(source: Source<'a>) -> Self {
        Self {
            source: Some(source),
            ..Self::new(&[])
        }
    }

    #[inline]
    pub fn take(&mut self, length: usize) -> Result<&[u8], DecodeError> {
        if self.bytes.len() - self.read < length {
            self.refill(length)?;
        }
        self.read += length;
        Ok(&self.bytes[self.read - length..self.read])
    }

    /// Drops the consumed bytes, and fetches chunks until `length` bytes are buffered.
    #[cold]
    fn refill(&mut self, length: usize) -> Result<(), DecodeError> {
        let source = self.source.as_mut().ok_or(DecodeError::Truncated)?;
        let bytes = self.bytes.to_mut();
        bytes.drain(..std::mem::take(&mut self.read));
        while bytes.len() < length {
            let before = bytes.len();
            source(bytes);
            if bytes.len() == before {
                return Err(DecodeError::Truncated);
            }
        }
        Ok(())
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], DecodeError> {
        let bytes = self.take(N)?.first_chunk();
        bytes.copied().ok_or(DecodeError::Truncated)
    }

    pub fn byte(&mut self) -> Result<u8, DecodeError> {
        self.array().map(u8::from_le_bytes)
    }

    pub fn number(&mut self) -> Result<u64, DecodeError> {
        self.array().map(u64::from_le_bytes)
    }

    pub fn signed(&mut self) -> Result<i64, DecodeError> {
        Ok(i64::from_le_bytes(self.number()?.to_le_bytes()))
    }

    /// The length that precedes a byte string.
    #[inline]
    pub fn length(&mut self) -> Result<usize, DecodeError> {
        let length = u32::from_le_bytes(self.array()?);
        // No input can be longer than `usize::MAX`.
        usize::try_from(length).map_err(|_| DecodeError::Truncated)
    }

    pub fn string(&mut self) -> Result<&[u8], DecodeError> {
        let length = self.length()?;
        self.take(length)
    }

    /// Reads a boolean. `of` names the field in the error.
    pub fn flag(&mut self, of: &'static str) -> Result<bool, DecodeError> {
        match self.byte()? {
            0 => Ok(false),
            1 => Ok(true),
            found => Err(DecodeError::InvalidTag { of, found }),
        }
    }

    /// Fails if any input remains.
    pub fn end(mut self) -> Result<(), DecodeError> {
        if self.byte().is_err() {
            Ok(())
        } else {
            Err(DecodeError::Trailing)
        }
    }
}
