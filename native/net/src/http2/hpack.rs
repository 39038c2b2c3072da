//! HPACK header compression (RFC 7541). Responses are encoded as plain literals.

use crate::limits::REQUEST_HEAD_BYTES;
use bytes::{Buf, Bytes};
use httlib_huffman::DecoderSpeed;
use std::collections::VecDeque;

/// Size of the dynamic table: the default of HTTP/2.
const TABLE_BYTES: usize = 4_096;

/// The names of the static table, from index 1.
#[rustfmt::skip]
const NAMES: [&str; 61] = [
    ":authority", ":method", ":method", ":path", ":path", ":scheme", ":scheme", ":status", ":status",
    ":status", ":status", ":status", ":status", ":status", "accept-charset", "accept-encoding",
    "accept-language", "accept-ranges", "accept", "access-control-allow-origin", "age", "allow",
    "authorization", "cache-control", "content-disposition", "content-encoding", "content-language",
    "content-length", "content-location", "content-range", "content-type", "cookie", "date", "etag",
    "expect", "expires", "from", "host", "if-match", "if-modified-since", "if-none-match", "if-range",
    "if-unmodified-since", "last-modified", "link", "location", "max-forwards", "proxy-authenticate",
    "proxy-authorization", "range", "referer", "refresh", "retry-after", "server", "set-cookie",
    "strict-transport-security", "transfer-encoding", "user-agent", "vary", "via", "www-authenticate",
];

/// The values of the static table, from index 1; the others are empty.
#[rustfmt::skip]
const VALUES: [&str; 16] = [
    "", "GET", "POST", "/", "/index.html", "http", "https", "200", "204", "206", "304", "400", "404",
    "500", "", "gzip, deflate",
];

/// The name and the value of a header.
pub type Field = (Bytes, Bytes);

/// Decodes header blocks. `table` is the dynamic table, newest entry first.
pub struct Decoder {
    table: VecDeque<Field>,
    bytes: usize,
    limit: usize,
}

impl Default for Decoder {
    fn default() -> Decoder {
        Decoder {
            table: VecDeque::new(),
            bytes: 0,
            limit: TABLE_BYTES,
        }
    }
}

impl Decoder {
    /// Decodes a header block into `fields`. Returns `None` if it is malformed or too large, after
    /// which the decoder must not be used.
    pub fn decode(&mut self, mut block: &[u8], fields: &mut Vec<Field>) -> Option<()> {
        fields.clear();
        let mut remaining_bytes = REQUEST_HEAD_BYTES;
        while let Some(&first) = block.first() {
            // The high bits of the first byte select the representation. Its remaining 7, 6, 5 or 4
            // bits are the prefix of an integer.
            let field = match first {
                // Indexed field.
                0x80.. => self.entry(integer(&mut block, 7)?)?,
                // Literal with incremental indexing.
                0x40.. => {
                    let field = self.literal(&mut block, 6)?;
                    self.bytes += size(&field);
                    self.table.push_front(field.clone());
                    self.evict();
                    field
                }
                // Dynamic table size update.
                0x20.. => {
                    self.limit = integer(&mut block, 5).filter(|new| *new <= TABLE_BYTES)?;
                    self.evict();
                    continue;
                }
                // Literal without indexing.
                _ => self.literal(&mut block, 4)?,
            };
            remaining_bytes = remaining_bytes.checked_sub(size(&field))?;
            fields.push(field);
        }
        Some(())
    }

    /// Looks up a field. Indexes start at 1, with the static table first and then the dynamic
    /// table.
    fn entry(&self, index: usize) -> Option<Field> {
        let index = index.checked_sub(1)?;
        let Some(&name) = NAMES.get(index) else {
            return self.table.get(index - NAMES.len()).cloned();
        };
        let value = VALUES.get(index).copied().unwrap_or_default();
        Some((name.into(), value.into()))
    }

    /// Decodes a literal field. It starts with an integer with a prefix of `bits` bits: the table
    /// index of the name, or 0 if the name follows as a string.
    fn literal(&self, block: &mut &[u8], bits: u32) -> Option<Field> {
        let name = match integer(block, bits)? {
            0 => string(block)?,
            index => self.entry(index)?.0,
        };
        Some((name, string(block)?))
    }

    fn evict(&mut self) {
        while self.bytes > self.limit
            && let Some(oldest) = self.table.pop_back()
        {
            self.bytes -= size(&oldest);
        }
    }
}

/// A field's size in the dynamic table, which includes 32 bytes of overhead (RFC 7541, section
/// 4.1).
fn size((name, value): &Field) -> usize {
    32 + name.len() + value.len()
}

/// Decodes an integer with a prefix of `bits` bits. Its continuation bytes are a protobuf varint.
fn integer(block: &mut &[u8], bits: u32) -> Option<usize> {
    let prefix_max = (1 << bits) - 1;
    let first = usize::from(block.try_get_u8().ok()?) & prefix_max;
    if first < prefix_max {
        return Some(first);
    }
    prost::decode_length_delimiter(block)
        .ok()?
        .checked_add(prefix_max)
}

/// Decodes a string. The top bit of its first byte says whether it is Huffman-coded.
fn string(block: &mut &[u8]) -> Option<Bytes> {
    let huffman = *block.first()? >= 0x80;
    let length = integer(block, 7)?;
    let bytes = block.split_off(..length)?;
    if !huffman {
        return Some(Bytes::copy_from_slice(bytes));
    }
    let mut text = Vec::with_capacity(2 * length);
    httlib_huffman::decode(bytes, &mut text, DecoderSpeed::FiveBits).ok()?;
    Some(text.into())
}

/// Appends a header as a literal without indexing or Huffman coding (RFC 7541, section 6.2.2).
pub fn encode(block: &mut Vec<u8>, name: &str, value: impl AsRef<[u8]>) {
    // A zero byte announces a literal name, followed by a literal value.
    block.push(0);
    for text in [name.as_bytes(), value.as_ref()] {
        // A length below 127 takes one byte. Otherwise that byte is 127, and the remainder follows
        // in the same format as a protobuf varint.
        block.push(text.len().min(127) as u8);
        if let Some(rest) = text.len().checked_sub(127) {
            prost::encode_length_delimiter(rest, block).expect("writing to a vector cannot fail");
        }
        block.extend_from_slice(text);
    }
}
