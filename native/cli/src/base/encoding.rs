//! Converts binary keys and values for the command line: decoding, escaping and shell quoting.

use crate::base::output::Failure;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use raftwerk_wire::encoding::is_terminal_control;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::sync::LazyLock;

/// Returns an argument's bytes, optionally decoding base64.
///
/// # Errors
/// The argument is not valid base64.
pub fn bytes(arg: &OsStr, base64: bool) -> Result<Vec<u8>, Failure> {
    if !base64 {
        return Ok(arg.as_bytes().to_vec());
    }
    STANDARD.decode(arg.as_bytes()).map_err(|err| {
        let message = format!("{} is not base64: {err}", escape_bytes(arg.as_bytes()));
        Failure::new("usage", message)
    })
}

/// Decodes a JSON key or value, preferring its base64 field if present.
pub fn decode_json_bytes(text: &str, base64: Option<&str>) -> Result<Vec<u8>, Failure> {
    let Some(base64) = base64 else {
        return Ok(text.as_bytes().to_vec());
    };
    let bytes = STANDARD.decode(base64);
    bytes.map_err(|err| Failure::new("bad_answer", format!("a node sent invalid base64: {err}")))
}

/// Encodes the bytes as base64 unless they are valid UTF-8.
pub fn base64_if_binary(bytes: &[u8]) -> Option<String> {
    match std::str::from_utf8(bytes) {
        Ok(_) => None,
        Err(_) => Some(STANDARD.encode(bytes)),
    }
}

/// The length of `\u{1b}`.
const MAX_ESCAPE: usize = 6;

/// Each byte's text unless it is part of a longer character, with padding, and that text's length.
static ESCAPES: LazyLock<[([u8; MAX_ESCAPE], usize); 256]> = LazyLock::new(|| {
    std::array::from_fn(|byte| {
        let byte = byte as u8;
        let mut padded = [0; MAX_ESCAPE];
        if byte.is_ascii() {
            let length = write_escaped(byte.into(), &mut padded);
            return (padded, length);
        }
        let text = Vec::from_iter(byte.escape_ascii());
        padded[..text.len()].copy_from_slice(&text);
        (padded, text.len())
    })
});

/// Formats bytes on one line, escaping control characters and invalid UTF-8.
pub fn escape_bytes(mut bytes: &[u8]) -> String {
    // In binary data, a branch on each byte's kind would be mispredicted half of the time.
    let escapes = &*ESCAPES;
    let mut text = vec![0; MAX_ESCAPE * bytes.len()];
    let mut end = 0;
    while let [first, rest @ ..] = bytes {
        let pair = u16::from_be_bytes([*first, rest.first().copied().unwrap_or(0)]);
        let may_start_character = pair & 0xc0c0 == 0xc080;
        if may_start_character
            && let Some(chunk) = bytes.utf8_chunks().next()
            && !chunk.valid().is_empty()
        {
            for ch in chunk.valid().chars() {
                end += write_escaped(ch, &mut text[end..]);
            }
            bytes = &bytes[chunk.valid().len()..];
        } else {
            let (padded, length) = &escapes[usize::from(*first)];
            text[end..end + MAX_ESCAPE].copy_from_slice(padded);
            end += length;
            bytes = rest;
        }
    }
    text.truncate(end);
    String::from_utf8_lossy_owned(text)
}

/// Returns how many bytes it has written.
fn write_escaped(ch: char, text: &mut [u8]) -> usize {
    if ch != '\\' && !ch.is_control() {
        return ch.encode_utf8(text).len();
    }
    for (byte, escaped) in text.iter_mut().zip(ch.escape_default()) {
        *byte = escaped as u8;
    }
    ch.escape_default().len()
}

/// Escapes invalid UTF-8, and all control and direction characters except line feeds and tabs. It
/// uses the escapes of JSON, so that JSON keeps its meaning.
pub fn escape_for_terminal(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        for ch in chunk.valid().chars() {
            match ch {
                '\n' | '\t' => text.push(ch),
                '\r' => text.push_str("\\r"),
                _ if is_terminal_control(ch) => text += &format!("\\u{:04x}", u32::from(ch)),
                _ => text.push(ch),
            }
        }
        text.extend(chunk.invalid().escape_ascii().map(char::from));
    }
    text
}

/// Quotes an argument for a shell. Returns `None` if it has control characters or invalid UTF-8.
pub fn shell_quote(bytes: &[u8]) -> Option<String> {
    let text = std::str::from_utf8(bytes).ok()?;
    if text.chars().any(is_terminal_control) {
        return None;
    }
    let is_shell_safe = |ch: char| ch.is_ascii_alphanumeric() || "-_./:,=@%+".contains(ch);
    if !text.is_empty() && text.chars().all(is_shell_safe) {
        Some(text.to_string())
    } else {
        Some(format!("'{}'", text.replace('\'', r"'\''")))
    }
}

/// Quotes any bytes for a shell.
pub fn argument(bytes: &[u8]) -> String {
    shell_quote(bytes).unwrap_or_else(|| format!("$'{}'", bytes.escape_ascii()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::process::Command;

    /// The shell must return each argument unchanged, without expanding or executing it.
    #[test]
    fn quoting_round_trips_through_a_shell() {
        for arg in [
            "a",
            "",
            "$(id)",
            "it's `id`",
            "a b\"\\!",
            "ü;&|*?~#",
            "-dash",
        ] {
            let line = format!("printf %s {}", shell_quote(arg.as_bytes()).unwrap());
            let output = Command::new("sh").args(["-c", &line]).output().unwrap();
            let printed = String::from_utf8(output.stdout).unwrap();
            assert_eq!(printed, arg, "{line}");
        }
        for arg in [
            &b"a\nb"[..],
            b"\x1b[2J",
            b"\xff",
            "\u{9b}2J".as_bytes(),
            "a\u{202e}".as_bytes(),
        ] {
            assert_eq!(shell_quote(arg), None);
        }
    }

    #[test]
    fn bytes_are_shown_on_one_line() {
        assert_eq!(escape_bytes(b"a\tb\\\n\xffz\x1b"), r"a\tb\\\n\xffz\u{1b}");
        assert_eq!(escape_bytes("\"Zürich\"".as_bytes()), "\"Zürich\"");
    }

    #[test]
    fn every_pair_of_bytes_is_escaped_as_its_characters_are() {
        for pair in (0..=u16::MAX).map(u16::to_be_bytes) {
            let bytes = [&pair[..], b"\x80\xbf", &pair, "é".as_bytes(), &pair].concat();
            let mut expected = String::new();
            for chunk in bytes.utf8_chunks() {
                for ch in chunk.valid().chars() {
                    match ch == '\\' || ch.is_control() {
                        true => expected.extend(ch.escape_default()),
                        false => expected.push(ch),
                    }
                }
                expected += &chunk.invalid().escape_ascii().to_string();
            }
            assert_eq!(escape_bytes(&bytes), expected);
        }
    }

    #[test]
    fn terminal_gets_only_text_and_json_keeps_its_meaning() {
        assert_eq!(
            escape_for_terminal(b"a\r\x1b[2K\x9b\x7f"),
            r"a\r\u001b[2K\x9b\u007f"
        );
        let text = "Zürich\t\\ שלום 👩\u{200d}💻\n";
        assert_eq!(escape_for_terminal(text.as_bytes()), text);
        let value = "\\\u{9b}\u{202e}\u{2066}\u{200f}";
        let json = escape_for_terminal(&serde_json::to_vec(value).unwrap());
        assert!(json.is_ascii(), "{json}");
        assert_eq!(serde_json::from_str::<String>(&json).unwrap(), value);
    }

    #[test]
    fn base64_round_trips_binary_data() {
        assert_eq!(bytes(OsStr::new("/wA="), true).unwrap(), [255, 0]);
        assert!(bytes(OsStr::new("/w"), true).is_err());
        assert_eq!(base64_if_binary(&[255, 0]).as_deref(), Some("/wA="));
        assert_eq!(decode_json_bytes("?", Some("/wA=")).unwrap(), [255, 0]);
    }
}
