//! Pretty-prints JSON by changing only whitespace. Parsing and serializing it would not preserve
//! numbers, escapes or the order of members.

use serde::de::IgnoredAny;

/// Indentation stops at this depth. Otherwise a megabyte of brackets would expand to a terabyte.
const MAX_INDENT_DEPTH: usize = 16;

/// Whether a text is a JSON object or array.
#[must_use]
pub fn is_json(text: &str) -> bool {
    text.trim_start().starts_with(['{', '[']) && serde_json::from_str::<IgnoredAny>(text).is_ok()
}

/// The length in bytes of the string literal at the start of `text`, including its quotes.
fn string_length(text: &str) -> usize {
    let mut bytes = text.bytes().enumerate().skip(1);
    while let Some((at, byte)) = bytes.next() {
        match byte {
            b'"' => return at + 1,
            b'\\' => drop(bytes.next()),
            _ => {}
        }
    }
    text.len()
}

/// Indents valid JSON, one member per line.
#[must_use]
pub fn indented(json: &str) -> String {
    let mut out = String::new();
    let mut rest = json.trim_start();
    let mut depth = 0_usize;
    let mut previous = ' ';
    while let Some(ch) = rest.chars().next() {
        let closes = matches!(ch, '}' | ']');
        let was_opened = matches!(previous, '{' | '[');
        depth = (depth + usize::from(was_opened)).saturating_sub(usize::from(closes));
        // Break the line after an opening bracket, before a closing bracket and after a comma. An
        // empty `{}` or `[]` stays on one line.
        if closes != was_opened || previous == ',' {
            out.push('\n');
            (0..depth.min(MAX_INDENT_DEPTH)).for_each(|_| out += "  ");
        } else if previous == ':' {
            out.push(' ');
        }
        let length = match ch {
            '"' => string_length(rest),
            _ => ch.len_utf8(),
        };
        out += &rest[..length];
        previous = ch;
        rest = rest[length..].trim_start();
    }
    out
}

/// Splits a line of indented JSON after its member name. The first part is empty if it has none.
#[must_use]
pub fn name_and_rest(line: &str) -> (&str, &str) {
    let member = line.trim_start();
    let end = line.len() - member.len() + string_length(member);
    let is_named = member.starts_with('"') && line[end..].starts_with(':');
    line.split_at(if is_named { end } else { 0 })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_white_space_changes() {
        let json = r#" {"b":1.50,"a" : [12345678901234567890123, {}, [ ]],"b":"x,\"{ü: \\"} "#;
        let expected = r#"{
  "b": 1.50,
  "a": [
    12345678901234567890123,
    {},
    []
  ],
  "b": "x,\"{ü: \\"
}"#;
        assert!(is_json(json) && !is_json("{a}") && !is_json("12") && !is_json("[1] 2"));
        assert_eq!(indented(json), expected);
        assert_eq!(name_and_rest(r#"  "a\":": 1"#), (r#"  "a\":""#, ": 1"));
        assert_eq!(name_and_rest(r#"  "a:","#).0, "");
    }

    #[test]
    fn deep_brackets_stay_small() {
        let deep = "[".repeat(10_000) + &"]".repeat(10_000);
        assert!(is_json(&deep) && indented(&deep).len() < 40 * deep.len());
    }
}
