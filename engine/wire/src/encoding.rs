//! Text encodings: of the files that users save, of keys in URLs, and of text on a terminal.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC};
use std::borrow::Cow;

/// Whether a character can command a terminal, or reorder the text around it.
#[must_use]
pub fn is_terminal_control(ch: char) -> bool {
    ch.is_control()
        || matches!(ch, '\u{61c}' | '\u{200e}' | '\u{200f}')
        || matches!(ch, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// A file is neither UTF-8 nor UTF-16.
#[derive(Debug, PartialEq, Eq)]
pub struct InvalidEncoding {
    /// The text before the first invalid byte.
    pub valid_text: String,
}

/// Decodes UTF-8 or UTF-16, with or without a byte order mark.
///
/// # Errors
/// The file has another encoding.
pub fn decode_text(file: &[u8]) -> Result<Cow<'_, str>, InvalidEncoding> {
    // Our formats start with an ASCII character, so without a mark, a zero byte gives the byte order.
    let decoded = match file {
        [0xff, 0xfe, bytes @ ..] | bytes @ [_, 0, ..] => String::from_utf16le(bytes)
            .map(Cow::Owned)
            .map_err(|_| String::from_utf16le_lossy(bytes).into()),
        [0xfe, 0xff, bytes @ ..] | bytes @ [0, _, ..] => String::from_utf16be(bytes)
            .map(Cow::Owned)
            .map_err(|_| String::from_utf16be_lossy(bytes).into()),
        [0xef, 0xbb, 0xbf, bytes @ ..] | bytes => str::from_utf8(bytes)
            .map(Cow::Borrowed)
            .map_err(|_| String::from_utf8_lossy(bytes)),
    };
    // Read as UTF-16, a file in UTF-32 has a NUL beside every character.
    let is_utf32 = |text: &str| text.chars().take(2).any(|ch| ch == '\0');
    match decoded {
        Ok(text) if !is_utf32(&text) => Ok(text),
        Ok(text) | Err(text) => {
            let parts = text.split([char::REPLACEMENT_CHARACTER, '\0']);
            let valid_text = parts.take(1).collect();
            Err(InvalidEncoding { valid_text })
        }
    }
}

/// Percent-encodes bytes for any part of a URL.
#[must_use]
pub fn percent_encode(bytes: &[u8]) -> String {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'~');
    percent_encoding::percent_encode(bytes, ESCAPED).to_string()
}

#[cfg(test)]
mod tests {
    use super::decode_text;

    #[test]
    fn every_encoding_gives_the_same_text() {
        let text = "{\"text\": \"Zürich\"}\r\n";
        let utf16 = |order: fn(u16) -> [u8; 2]| {
            let units = "\u{feff}".encode_utf16().chain(text.encode_utf16());
            units.flat_map(order).collect::<Vec<u8>>()
        };
        let with_bom = format!("\u{feff}{text}").into_bytes();
        for bytes in [
            text.as_bytes().to_vec(),
            with_bom,
            utf16(u16::to_le_bytes),
            utf16(u16::to_be_bytes),
            utf16(u16::to_le_bytes).split_off(2),
            utf16(u16::to_be_bytes).split_off(2),
        ] {
            assert_eq!(decode_text(&bytes).as_deref(), Ok(text));
        }
    }

    #[test]
    fn error_has_the_text_before_the_first_invalid_byte() {
        for (name, bytes, valid_text) in [
            ("odd length", &b"\xff\xfea\0\n\0b"[..], "a\n"),
            ("lone surrogate", b"\xff\xfea\0\x00\xd8b\0", "a"),
            ("lone surrogate, big-endian", b"\0a\xdc\x00\0b", "a"),
            ("Latin-1", b"a\nZ\xfcrich\n", "a\nZ"),
            ("Latin-1 after a mark", b"\xef\xbb\xbfZ\xfc", "Z"),
            ("UTF-32", b"\xff\xfe\0\0a\0\0\0", ""),
            ("UTF-32 without a mark", b"a\0\0\0b\0\0\0", "a"),
            ("UTF-32, big-endian", b"\0\0\0a", ""),
            ("PNG", b"\x89PNG\r\n", ""),
        ] {
            let err = decode_text(bytes).expect_err(name);
            assert_eq!(err.valid_text, valid_text, "{name}");
        }
    }
}
