//! Converts binary keys and values for the command line: decoding, escaping and shell quoting.

use crate::base::output::Failure;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use raftwerk_wire::encoding::is_terminal_control;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;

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

/// Formats bytes on one line, escaping control characters and invalid UTF-8.
pub fn escape_bytes(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        for ch in chunk.valid().chars() {
            match ch {
                '\\' => text.push_str("\\\\"),
                _ if ch.is_control() => text.extend(ch.escape_default()),
                _ => text.push(ch),
            }
        }
        for byte in chunk.invalid() {
            text.extend(byte.escape_ascii().map(char::from));
        }
    }
    text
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
