//! Decodes text files. Some editors save UTF-16, and many add a byte-order mark.

/// Decodes UTF-8 or UTF-16. Returns `None` for anything else.
pub fn decode(bytes: &[u8]) -> Option<String> {
    raftwerk_wire::encoding::decode_text(bytes)
        .ok()
        .map(String::from)
}

/// Strips a surrounding Markdown code fence.
pub fn strip_code_fence(text: &str) -> &str {
    const FENCE: &str = "```";
    let text = text.trim();
    let inside = text
        .strip_prefix(FENCE)
        .and_then(|text| text.strip_suffix(FENCE));
    // Skip the language tag.
    let content = inside.map(|inside| inside.trim_start_matches(char::is_alphabetic));
    content.map_or(text, str::trim)
}

#[cfg(test)]
mod tests {
    use super::{decode, strip_code_fence};

    #[test]
    fn markdown_fences_are_stripped() {
        for text in ["{}", " {}\r\n", "```json\n{}\n```\n", "```\r\n{}\r\n```"] {
            assert_eq!(strip_code_fence(text), "{}");
        }
        assert_eq!(strip_code_fence("```"), "```");
    }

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
            assert_eq!(decode(&bytes).as_deref(), Some(text));
        }
        let utf16_of_odd_length = &b"\xff\xfea"[..];
        let utf16_with_lone_surrogate = &b"\xff\xfe\x00\xd8"[..];
        let png_header = &b"\x89PNG\r\n"[..];
        for bytes in [utf16_of_odd_length, utf16_with_lone_surrogate, png_header] {
            assert_eq!(decode(bytes), None);
        }
    }
}
