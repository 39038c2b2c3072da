//! Text encodings: of the files that users save, of keys in URLs, and of text on a terminal.

use encoding_rs::{UTF_8, UTF_16BE, UTF_16LE};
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
    let unmarked = match file {
        [_, 0, ..] => UTF_16LE,
        [0, _, ..] => UTF_16BE,
        _ => UTF_8,
    };
    let (text, _, is_malformed) = unmarked.decode(file);
    // Read as UTF-16, a file in UTF-32 has a NUL beside every character.
    let is_utf32 = text.chars().take(2).any(|ch| ch == '\0');
    if is_malformed || is_utf32 {
        let valid_text = text
            .split([char::REPLACEMENT_CHARACTER, '\0'])
            .take(1)
            .collect();
        return Err(InvalidEncoding { valid_text });
    }
    Ok(text)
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
        ] {
            assert_eq!(decode_text(&bytes).as_deref(), Ok(text));
        }
        let utf16_of_odd_length = &b"\xff\xfea"[..];
        let utf16_with_lone_surrogate = &b"\xff\xfe\x00\xd8"[..];
        let png_header = &b"\x89PNG\r\n"[..];
        for bytes in [utf16_of_odd_length, utf16_with_lone_surrogate, png_header] {
            assert!(decode_text(bytes).is_err());
        }
    }
}
