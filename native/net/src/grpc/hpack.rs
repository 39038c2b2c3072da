//! Compressed headers (RFC 7541). Only the few that matter are kept; ours are sent uncompressed.

use super::{Head, deadline};
use bytes::{Buf, Bytes};
use httlib_huffman::DecoderSpeed;
use std::collections::VecDeque;

/// Size of the dynamic table: the default of HTTP/2.
const TABLE_BYTES: usize = 4_096;

/// The names of the static table, from index 1. Of its values, only the method POST matters here.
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

/// The place of `:method: POST` in [`NAMES`].
const POST: usize = 2;

/// The headers that a client may refer to, newest first.
pub struct Decoder {
    table: VecDeque<(Bytes, Bytes)>,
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
    /// Reads a block of headers. `None`: it is broken, and so is the table.
    pub fn decode(&mut self, mut block: &[u8]) -> Option<Head> {
        let mut head = Head::default();
        while let Some(&first) = block.first() {
            match first {
                0x80.. => {
                    let index = number(&mut block, 7)?.checked_sub(1)?;
                    if let Some(index) = index.checked_sub(NAMES.len()) {
                        let (name, value) = self.table.get(index)?;
                        head.note(name, value);
                    } else if index == POST {
                        head.method = Bytes::from_static(b"POST");
                    }
                }
                0x40.. => {
                    let (name, value) = self.literal(&mut block, 6)?;
                    head.note(&name, &value);
                    self.bytes += size(&name, &value);
                    self.table.push_front((name, value));
                }
                0x20.. => self.limit = number(&mut block, 5).filter(|new| *new <= TABLE_BYTES)?,
                _ => {
                    let (name, value) = self.literal(&mut block, 4)?;
                    head.note(&name, &value);
                }
            }
            while self.bytes > self.limit {
                let (name, value) = self.table.pop_back()?;
                self.bytes -= size(&name, &value);
            }
        }
        Some(head)
    }

    fn literal(&self, block: &mut &[u8], bits: u32) -> Option<(Bytes, Bytes)> {
        let name = match number(block, bits)?.checked_sub(1) {
            None => string(block)?,
            Some(index) if index < NAMES.len() => NAMES[index].into(),
            Some(index) => self.table.get(index - NAMES.len())?.0.clone(),
        };
        Some((name, string(block)?))
    }
}

impl Head {
    fn note(&mut self, name: &[u8], value: &Bytes) {
        match name {
            b":method" => self.method = value.clone(),
            b"content-type" => {
                let rest = value.strip_prefix(b"application/grpc");
                self.is_grpc = matches!(rest, Some([] | [b'+' | b';', ..]));
            }
            b"grpc-timeout" => self.deadline = deadline::parse(value),
            b":path" => self.path = value.clone(),
            b"token" | b"authorization" => self.token = value.clone(),
            b"raftwerk-range" => self.range = value.clone(),
            b"raftwerk-forwarded" => self.forwarded = true,
            b"hasleader" => self.needs_leader = value == "true",
            _ => {}
        }
    }
}

fn size(name: &[u8], value: &[u8]) -> usize {
    32 + name.len() + value.len()
}

/// A number that begins in the low `bits` of the next byte.
fn number(block: &mut &[u8], bits: u32) -> Option<usize> {
    let full = (1 << bits) - 1;
    let first = usize::from(block.try_get_u8().ok()?) & full;
    if first < full {
        return Some(first);
    }
    prost::decode_length_delimiter(block)
        .ok()?
        .checked_add(full)
}

fn string(block: &mut &[u8]) -> Option<Bytes> {
    let huffman = *block.first()? >= 0x80;
    let length = number(block, 7)?;
    let bytes = block.split_off(..length)?;
    if !huffman {
        return Some(Bytes::copy_from_slice(bytes));
    }
    let mut text = Vec::with_capacity(2 * length);
    httlib_huffman::decode(bytes, &mut text, DecoderSpeed::FiveBits).ok()?;
    Some(text.into())
}

/// Appends a header to a block.
pub fn encode(block: &mut Vec<u8>, name: &str, value: &str) {
    block.push(0);
    for text in [name, value] {
        block.push(text.len().min(127) as u8);
        if let Some(rest) = text.len().checked_sub(127) {
            prost::encode_length_delimiter(rest, block).expect("a vector grows");
        }
        block.extend_from_slice(text.as_bytes());
    }
}
