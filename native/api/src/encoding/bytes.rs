//! Represents binary keys and values in JSON.
//!
//! Each has two fields. `key` is readable text. `key_base64` holds the exact bytes, and is present
//! only if they differ from the text.
//!
//! Clients that use only the text page through keys by passing the last one as `after`, so distinct
//! keys must have distinct texts. A byte that is not valid UTF-8 is written as U+FFFD and two hex
//! digits, which [`key_of`] reverses.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use std::borrow::Cow;
use std::fmt::Write;

const MARK: char = char::REPLACEMENT_CHARACTER;

/// A key's text form. A UTF-8 key is unchanged, unless it looks like the escaped form of another
/// key.
#[must_use]
pub(crate) fn key_text(key: &[u8]) -> Cow<'_, str> {
    match std::str::from_utf8(key) {
        Ok(text) if unescape(text).is_none() => Cow::Borrowed(text),
        _ => Cow::Owned(escape(key)),
    }
}

/// The inverse of `key_text`. Text that is not an escaped key is returned unchanged.
#[must_use]
pub fn key_of(text: &[u8]) -> Cow<'_, [u8]> {
    let key = std::str::from_utf8(text).ok().and_then(unescape);
    key.map_or(Cow::Borrowed(text), Cow::Owned)
}

/// The bytes in base64, unless `text` already represents them exactly.
#[must_use]
pub fn base64_if_lossy(bytes: &[u8], text: &str) -> Option<String> {
    (text.as_bytes() != bytes).then(|| STANDARD.encode(bytes))
}

/// The bytes of a key or value, from its base64 field if present. Returns `None` for invalid base64.
#[must_use]
pub fn decode_field(text: &str, base64: Option<&str>) -> Option<Vec<u8>> {
    match base64 {
        Some(base64) => STANDARD.decode(base64).ok(),
        None => Some(text.as_bytes().to_vec()),
    }
}

/// The cursor for a page that ends at `last`. It is hex, so it needs no quoting in a URL or shell.
#[must_use]
pub fn cursor(last: &[u8]) -> String {
    let mut digits = String::with_capacity(2 * last.len());
    for byte in last {
        // Writing to a string does not fail.
        let _ = write!(digits, "{byte:02x}");
    }
    digits
}

/// Decodes a cursor to the previous page's last key. Returns `None` if it is invalid.
#[must_use]
pub(crate) fn last_key(cursor: &[u8]) -> Option<Vec<u8>> {
    let digit = |digit: u8| char::from(digit).to_digit(16);
    let (pairs, rest) = cursor.as_chunks();
    let bytes = pairs.iter().map(|&[high, low]| {
        let byte = digit(high)? * 16 + digit(low)?;
        u8::try_from(byte).ok()
    });
    rest.is_empty().then(|| bytes.collect())?
}

fn escape(key: &[u8]) -> String {
    let mut text = String::new();
    let mark = |text: &mut String, bytes: &[u8]| {
        for byte in bytes {
            // Writing to a string does not fail.
            let _ = write!(text, "{MARK}{byte:02X}");
        }
    };
    for chunk in key.utf8_chunks() {
        for char in chunk.valid().chars() {
            match char {
                MARK => mark(&mut text, MARK.encode_utf8(&mut [0; 3]).as_bytes()),
                _ => text.push(char),
            }
        }
        mark(&mut text, chunk.invalid());
    }
    text
}

/// The inverse of [`escape`]. Returns `None` if `text` has no escapes, or is not its canonical
/// output.
fn unescape(text: &str) -> Option<Vec<u8>> {
    let (plain, marked) = text.split_once(MARK)?;
    let mut bytes = plain.as_bytes().to_vec();
    for part in marked.split(MARK) {
        bytes.push(u8::from_str_radix(part.get(..2)?, 16).ok()?);
        bytes.extend_from_slice(&part.as_bytes()[2..]);
    }
    (escape(&bytes) == text).then_some(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn utf8_is_unchanged_and_other_bytes_are_escaped() {
        for (key, text) in [
            (b"a/\xc3\xa9".as_slice(), "a/é"),
            (b"k\x80", "k\u{fffd}80"),
            (b"\xff\xffz", "\u{fffd}FF\u{fffd}FFz"),
            ("\u{fffd}".as_bytes(), "\u{fffd}"),
            ("\u{fffd}41".as_bytes(), "\u{fffd}41"),
            // Unescaped, this key would be mistaken for the byte 0x80.
            ("\u{fffd}80".as_bytes(), "\u{fffd}EF\u{fffd}BF\u{fffd}BD80"),
        ] {
            assert_eq!(key_text(key), text);
            assert_eq!(*key_of(text.as_bytes()), *key);
            let base64 = base64_if_lossy(key, text);
            assert_eq!(decode_field(text, base64.as_deref()).as_deref(), Some(key));
        }
        assert_eq!(*key_of(b"k\x80"), *b"k\x80", "bytes are taken as they are");
    }

    proptest! {
        #[test]
        fn key_text_and_cursor_round_trip(
            parts in prop::collection::vec(prop_oneof![
                prop::collection::vec(any::<u8>(), 0..4),
                Just("\u{fffd}".as_bytes().to_vec()),
                "[0-9A-F]{1,2}".prop_map(String::into_bytes),
            ], 0..8),
        ) {
            let key = parts.concat();
            let text = key_text(&key);
            prop_assert_eq!(&*key_of(text.as_bytes()), &*key);
            prop_assert_eq!(last_key(cursor(&key).as_bytes()), Some(key));
        }
    }
}
