//! Finds a run in text that was pasted from a chat or a document.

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
    use super::strip_code_fence;

    #[test]
    fn markdown_fences_are_stripped() {
        for text in ["{}", " {}\r\n", "```json\n{}\n```\n", "```\r\n{}\r\n```"] {
            assert_eq!(strip_code_fence(text), "{}");
        }
        assert_eq!(strip_code_fence("```"), "```");
    }
}
