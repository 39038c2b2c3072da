//! Writes binary keys as text that can be read and typed.

use crate::Bytes;

/// Escapes a key for display. Invalid UTF-8, invisible characters and spaces around a name are written
/// as `\xff`. The encoding is lossless, and [`unescape_key`] reverses it.
#[must_use]
pub fn escape_key(key: &[u8]) -> String {
    escape(key, |at, ch| {
        let is_edge = |byte: Option<&u8>| matches!(byte, None | Some(b'/' | b' '));
        is_invisible(ch) || ch == ' ' && (is_edge(key[..at].last()) || is_edge(key.get(at + 1)))
    })
}

/// Escapes one line of a value for a preview. Indentation stays, but an arrow marks each tab.
#[must_use]
pub fn escape_line(line: &str) -> String {
    let end = line.trim_end().len();
    let text = escape(line.as_bytes(), |at, ch| {
        at >= end || ch != '\t' && is_invisible(ch)
    });
    text.replace('\t', "\u{21e5}\t")
}

/// Escapes a key for an export, which must not differ between versions.
pub(crate) fn escape_for_file(key: &[u8]) -> String {
    escape(key, |_, ch| is_unprintable(ch))
}

/// Control characters, zero-width spaces, line and paragraph separators, and characters that change
/// the text direction.
fn is_unprintable(ch: char) -> bool {
    ch.is_control()
        || matches!(ch, '\u{200b}' | '\u{200e}' | '\u{200f}' | '\u{feff}')
        || matches!(ch, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Also covers unusual spaces, Unicode's default-ignorable characters, and combining accents, which
/// look like precomposed letters.
fn is_invisible(ch: char) -> bool {
    is_unprintable(ch)
        || ch.is_whitespace() && ch != ' '
        || matches!(
            ch,
            '\u{ad}' | '\u{300}'..='\u{36f}' | '\u{61c}' | '\u{115f}' | '\u{1160}'
        )
        || matches!(
            ch,
            '\u{17b4}' | '\u{17b5}' | '\u{180b}'..='\u{180f}' | '\u{200c}' | '\u{200d}'
        )
        || matches!(ch, '\u{2060}'..='\u{206f}' | '\u{2800}' | '\u{3164}' | '\u{fe00}'..='\u{fe0f}')
        || matches!(ch, '\u{ffa0}' | '\u{fff0}'..='\u{fffb}' | '\u{1bca0}'..='\u{1bca3}')
        || matches!(ch, '\u{1d173}'..='\u{1d17a}' | '\u{e0000}'..='\u{e0fff}')
}

/// `is_hidden` receives each character with its offset.
fn escape(bytes: &[u8], is_hidden: impl Fn(usize, char) -> bool) -> String {
    let mut text = String::with_capacity(bytes.len());
    let push_hex = |text: &mut String, bytes: &[u8]| {
        for byte in bytes {
            text.push_str(&format!("\\x{byte:02x}"));
        }
    };
    let mut start = 0;
    for chunk in bytes.utf8_chunks() {
        for (at, ch) in chunk.valid().char_indices() {
            // A literal backslash before an `x` is escaped too, or it would read as an escape.
            if is_hidden(start + at, ch) || ch == '\\' && chunk.valid()[at..].starts_with("\\x") {
                push_hex(&mut text, ch.encode_utf8(&mut [0; 4]).as_bytes());
            } else {
                text.push(ch);
            }
        }
        push_hex(&mut text, chunk.invalid());
        start += chunk.valid().len() + chunk.invalid().len();
    }
    text
}

/// Unescapes the output of [`escape_key`].
#[must_use]
pub fn unescape_key(text: &str) -> Vec<u8> {
    let digit = |digit: &u8| char::from(*digit).to_digit(16);
    let mut key = Vec::new();
    let mut rest = text.as_bytes();
    while let [first, after @ ..] = rest {
        if let [b'\\', b'x', high, low, after @ ..] = rest
            && let (Some(high), Some(low)) = (digit(high), digit(low))
        {
            key.push((high * 16 + low) as u8);
            rest = after;
        } else {
            key.push(*first);
            rest = after;
        }
    }
    key
}

/// Whether a value has control characters or invalid UTF-8.
#[must_use]
pub fn is_binary(value: &[u8]) -> bool {
    let is_control = |byte: &u8| byte.is_ascii_control() && !b"\t\n\r".contains(byte);
    value.iter().any(is_control) || std::str::from_utf8(value).is_err()
}

/// Quotes a key for an error message.
pub(crate) fn quoted(key: &[u8]) -> String {
    format!("\"{}\"", shortened(key))
}

/// Quotes the first few keys.
pub(crate) fn quoted_list(keys: &[Bytes]) -> String {
    const NAMED_KEYS: usize = 3;
    let mut names = Vec::from_iter(keys.iter().take(NAMED_KEYS).map(|key| quoted(key)));
    if keys.len() > NAMED_KEYS {
        names.push("\u{2026}".into());
    }
    names.join(", ")
}

/// Escapes text from the user for an error message, and limits its length.
pub(crate) fn shortened(bytes: &[u8]) -> String {
    const MAX_BYTES: usize = 200;
    let text = escape_key(&bytes[..bytes.len().min(2 * MAX_BYTES)]);
    let end = text.floor_char_boundary(MAX_BYTES);
    let dots = if end < text.len() { "\u{2026}" } else { "" };
    format!("{}{dots}", &text[..end])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_escaping_round_trips() {
        for (bytes, expected) in [
            (&b"a/Z\xc3\xbcrich b"[..], "a/Zürich b"),
            (b"\xff\0\n", r"\xff\x00\x0a"),
            (br"c:\dir\xff", r"c:\dir\x5cxff"),
            (b"\\\xff", r"\\xff"),
            ("a\u{202e}b".as_bytes(), r"a\xe2\x80\xaeb"),
            (b" a /\xff b ", r"\x20a\x20/\xff b\x20"),
            ("a\u{a0}b\u{ad}".as_bytes(), r"a\xc2\xa0b\xc2\xad"),
        ] {
            assert_eq!(escape_key(bytes), expected);
            assert_eq!(unescape_key(expected), bytes);
        }
        assert_eq!(unescape_key(r"\xzz\x1"), br"\xzz\x1");
    }

    #[test]
    fn line_keeps_its_indentation_and_shows_other_whitespace() {
        assert_eq!(escape_line("  a:\u{a0}1 \r"), r"  a:\xc2\xa01\x20\x0d");
        assert_eq!(escape_line("\ta"), "⇥\ta");
    }
}
