//! Formats bytes for display: keys as escaped text that can be typed and linked, and values as hex
//! dumps.

/// Bytes per line of a hex dump.
const BYTES_PER_LINE: usize = 16;

/// Escapes a key for display. Invalid UTF-8 and invisible characters are written as `\xff`. The
/// encoding is lossless, and [`unescape_key`] reverses it.
#[must_use]
pub fn escape_key(key: &[u8]) -> String {
    let mut text = String::new();
    let escape = |text: &mut String, bytes: &[u8]| {
        for byte in bytes {
            text.push_str("\\x");
            push_hex(text, *byte);
        }
    };
    for chunk in key.utf8_chunks() {
        for (at, ch) in chunk.valid().char_indices() {
            // Besides control characters, these are zero-width spaces, line and paragraph
            // separators, and characters that change the text direction.
            let is_hidden = ch.is_control()
                || matches!(ch, '\u{200b}' | '\u{200e}' | '\u{200f}' | '\u{feff}')
                || matches!(ch, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
            // A literal backslash before an `x` is escaped too, or it would read as an escape.
            if is_hidden || chunk.valid()[at..].starts_with("\\x") {
                escape(&mut text, ch.encode_utf8(&mut [0; 4]).as_bytes());
            } else {
                text.push(ch);
            }
        }
        escape(&mut text, chunk.invalid());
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

fn push_hex(text: &mut String, byte: u8) {
    for digit in [byte >> 4, byte & 15] {
        text.push(char::from(b"0123456789abcdef"[usize::from(digit)]));
    }
}

/// Bytes in hexadecimal, each followed by a space.
#[must_use]
pub fn hex(bytes: &[u8]) -> String {
    let mut text = String::new();
    for byte in bytes {
        push_hex(&mut text, *byte);
        text.push(' ');
    }
    text
}

/// A hex dump. Each line has an offset, the bytes in hexadecimal, and their printable characters.
#[must_use]
pub fn dump(bytes: &[u8]) -> String {
    let mut text = String::new();
    for (number, line) in bytes.chunks(BYTES_PER_LINE).enumerate() {
        // The offset has six digits, which are its three low bytes.
        let offset = (number * BYTES_PER_LINE) as u32;
        for byte in &offset.to_be_bytes()[1..] {
            push_hex(&mut text, *byte);
        }
        text += "  ";
        text += &hex(line);
        text += &" ".repeat(3 * (BYTES_PER_LINE - line.len()) + 1);
        for byte in line {
            let is_printable = (b' '..=b'~').contains(byte);
            text.push(if is_printable { char::from(*byte) } else { '.' });
        }
        text.push('\n');
    }
    text
}

/// Decodes base64. Invalid input gives no bytes.
#[must_use]
pub fn decode(base64: &str) -> Vec<u8> {
    let text = web_sys::window().and_then(|window| window.atob(base64).ok());
    // `atob` returns one character per byte.
    let chars = text.unwrap_or_default();
    chars.chars().map(|ch| ch as u8).collect()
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
        ] {
            assert_eq!(escape_key(bytes), expected);
            assert_eq!(unescape_key(expected), bytes);
        }
        assert_eq!(unescape_key(r"\xzz\x1"), br"\xzz\x1");
    }

    #[test]
    fn dump_has_offsets_and_ascii_column() {
        let dump = dump(b"0123456789abcdef\xffA");
        let last = format!("000010  ff 41 {}.A\n", " ".repeat(43));
        assert!(dump.starts_with("000000  30 31 ") && dump.ends_with(&last));
        assert!(is_binary(b"\x01") && is_binary(b"\xc3") && !is_binary("ü\r\n\t".as_bytes()));
    }
}
