//! Keys and values are bytes, and JSON is text: how JSON carries them.
//!
//! A key or value in JSON has two fields. `key` is for reading. `key_base64` is there only if the
//! text is not the key itself, and then it holds the key.
//!
//! Clients that know only the text also page through all keys, by asking for what comes `after`
//! the last one. So no two keys have the same text: a byte that is not part of UTF-8 is written
//! as U+FFFD and two hexadecimal digits, and [`key_of`] finds the key again.

use super::Query;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use raftwerk_net::problem::ApiError;
use raftwerk_wire::problem::ErrorKind;
use std::borrow::Cow;
use std::fmt::Write;

const MARK: char = char::REPLACEMENT_CHARACTER;

/// The text of a key. It is the key itself if that is UTF-8, except for the few keys that look
/// like the text of another.
#[must_use]
pub(crate) fn key_text(key: &[u8]) -> Cow<'_, str> {
    match std::str::from_utf8(key) {
        Ok(text) if unescape(text).is_none() => Cow::Borrowed(text),
        _ => Cow::Owned(escape(key)),
    }
}

/// The key that has this text; what is not the text of another key is the key itself.
#[must_use]
pub fn key_of(text: &[u8]) -> Cow<'_, [u8]> {
    let key = std::str::from_utf8(text).ok().and_then(unescape);
    key.map_or(Cow::Borrowed(text), Cow::Owned)
}

/// The bytes in base64, if this text is not the same bytes.
#[must_use]
pub fn unless_text(bytes: &[u8], text: &str) -> Option<String> {
    (text.as_bytes() != bytes).then(|| STANDARD.encode(bytes))
}

/// The bytes of a key or value, from its base64 field if present. Returns `None` for invalid base64.
#[must_use]
pub fn exact(text: &str, base64: Option<&str>) -> Option<Vec<u8>> {
    match base64 {
        Some(base64) => STANDARD.decode(base64).ok(),
        None => Some(text.as_bytes().to_vec()),
    }
}

/// The cursor of a page that ends with this key: its bytes in hexadecimal digits, which need no
/// quotes in a URL or a shell.
#[must_use]
pub fn cursor(last: &[u8]) -> String {
    let mut digits = String::with_capacity(2 * last.len());
    for byte in last {
        // Writing to a string does not fail.
        let _ = write!(digits, "{byte:02x}");
    }
    digits
}

/// The key at which the page before ended; `None`: this is not a cursor.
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

/// The key in the parameter `next`.
///
/// # Errors
/// It is not a cursor.
pub fn next(query: &Query) -> Result<Option<Vec<u8>>, ApiError> {
    let why = "next must be the value of \"next\" in the previous page";
    let key = |cursor| last_key(cursor).ok_or_else(|| ApiError::new(ErrorKind::BadParameter, why));
    query.bytes("next").map(key).transpose()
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

/// The bytes from which [`escape`] makes this text; `None`: it has no marks, or others.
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
    fn text_is_itself_and_other_bytes_are_marked() {
        for (key, text) in [
            (b"a/\xc3\xa9".as_slice(), "a/é"),
            (b"k\x80", "k\u{fffd}80"),
            (b"\xff\xffz", "\u{fffd}FF\u{fffd}FFz"),
            ("\u{fffd}".as_bytes(), "\u{fffd}"),
            ("\u{fffd}41".as_bytes(), "\u{fffd}41"),
            // This one would be taken for the byte 80.
            ("\u{fffd}80".as_bytes(), "\u{fffd}EF\u{fffd}BF\u{fffd}BD80"),
        ] {
            assert_eq!(key_text(key), text);
            assert_eq!(*key_of(text.as_bytes()), *key);
            let base64 = unless_text(key, text);
            assert_eq!(exact(text, base64.as_deref()).as_deref(), Some(key));
        }
        assert_eq!(*key_of(b"k\x80"), *b"k\x80", "bytes are taken as they are");
    }

    proptest! {
        #[test]
        fn every_key_has_a_text_of_its_own(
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
