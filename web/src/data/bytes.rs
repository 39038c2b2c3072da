//! Bytes for people: keys as text that can be typed and linked, values in hexadecimal, and sizes.

/// Bytes on a line of a dump.
const LINE: usize = 16;

/// A key as text. Bytes that are not UTF-8, and characters that cannot be seen, are written as `\xff`.
/// No two keys have the same text: [`key`] finds the bytes again.
#[must_use]
pub fn text(key: &[u8]) -> String {
    let mut text = String::new();
    let escape = |text: &mut String, bytes: &[u8]| {
        for byte in bytes {
            text.push_str("\\x");
            push_hex(text, *byte);
        }
    };
    for chunk in key.utf8_chunks() {
        for (at, letter) in chunk.valid().char_indices() {
            let is_hidden = letter.is_control()
                || matches!(letter, '\u{200b}' | '\u{200e}' | '\u{200f}' | '\u{feff}')
                || matches!(letter, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
            if is_hidden || chunk.valid()[at..].starts_with("\\x") {
                escape(&mut text, letter.encode_utf8(&mut [0; 4]).as_bytes());
            } else {
                text.push(letter);
            }
        }
        escape(&mut text, chunk.invalid());
    }
    text
}

/// The key that has this text.
#[must_use]
pub fn key(text: &str) -> Vec<u8> {
    let digit = |digit: &u8| char::from(*digit).to_digit(16);
    let (mut key, mut rest) = (Vec::new(), text.as_bytes());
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

/// Whether a value is not meant to be read as text.
#[must_use]
pub fn is_binary(value: &[u8]) -> bool {
    let is_odd = |byte: &u8| byte.is_ascii_control() && !b"\t\n\r".contains(byte);
    value.iter().any(is_odd) || std::str::from_utf8(value).is_err()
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

/// Lines with an offset, bytes in hexadecimal, and the letters among them.
#[must_use]
pub fn dump(bytes: &[u8]) -> String {
    let mut text = String::new();
    for (number, line) in bytes.chunks(LINE).enumerate() {
        for byte in &((number * LINE) as u32).to_be_bytes()[1..] {
            push_hex(&mut text, *byte);
        }
        text += "  ";
        text += &hex(line);
        text += &" ".repeat(3 * (LINE - line.len()) + 1);
        for byte in line {
            let is_letter = (b' '..=b'~').contains(byte);
            text.push(if is_letter { char::from(*byte) } else { '.' });
        }
        text.push('\n');
    }
    text
}

/// Bytes in base64.
#[must_use]
pub fn decode(coded: &str) -> Vec<u8> {
    let text = web_sys::window().and_then(|window| window.atob(coded).ok());
    // Every letter of what the browser returns is a byte.
    let letters = text.unwrap_or_default();
    letters.chars().map(|letter| letter as u8).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_key_has_a_text_of_its_own() {
        for (bytes, wanted) in [
            (&b"a/Z\xc3\xbcrich b"[..], "a/Zürich b"),
            (b"\xff\0\n", r"\xff\x00\x0a"),
            (br"c:\dir\xff", r"c:\dir\x5cxff"),
            (b"\\\xff", r"\\xff"),
            ("a\u{202e}b".as_bytes(), r"a\xe2\x80\xaeb"),
        ] {
            assert_eq!(text(bytes), wanted);
            assert_eq!(key(wanted), bytes);
        }
        assert_eq!(key(r"\xzz\x1"), br"\xzz\x1");
    }

    #[test]
    fn a_dump_has_offsets_and_letters() {
        let dump = dump(b"0123456789abcdef\xffA");
        let last = format!("000010  ff 41 {}.A\n", " ".repeat(43));
        assert!(dump.starts_with("000000  30 31 ") && dump.ends_with(&last));
        assert!(is_binary(b"\x01") && is_binary(b"\xc3") && !is_binary("ü\r\n\t".as_bytes()));
    }
}
