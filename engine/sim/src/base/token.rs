//! The text form of a link's bytes: URL-safe base64 with a checksum.

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use raftwerk_core::StableHasher;
use std::hash::Hasher;

/// Length of a token's trailing checksum, in bytes.
const CHECKSUM_BYTES: usize = 4;

/// Appends a checksum and encodes the result as URL-safe base64.
#[must_use]
pub fn encode_token(mut bytes: Vec<u8>) -> String {
    bytes.extend(checksum(&bytes));
    BASE64_URL_SAFE_NO_PAD.encode(bytes)
}

/// Reverses [`encode_token`]. Returns `None` if the token is corrupt.
#[must_use]
pub fn decode_token(token: &str) -> Option<Vec<u8>> {
    let bytes = BASE64_URL_SAFE_NO_PAD.decode(token).ok();
    let mut bytes = bytes.filter(|bytes| bytes.len() > CHECKSUM_BYTES)?;
    let stored = bytes.split_off(bytes.len() - CHECKSUM_BYTES);
    (stored == checksum(&bytes)).then_some(bytes)
}

fn checksum(bytes: &[u8]) -> [u8; CHECKSUM_BYTES] {
    let mut hasher = StableHasher::new();
    hasher.write(bytes);
    (hasher.finish() as u32).to_le_bytes()
}
