//! JSON for reading. Only white space is changed: numbers, escapes, and the order of names stay as they
//! were written, which a parser would not promise.

use serde::de::IgnoredAny;

/// Deeper levels are indented no further, or a megabyte of brackets would become a terabyte.
const DEEPEST: usize = 16;

/// Whether a text is a JSON object or array.
#[must_use]
pub fn is_json(text: &str) -> bool {
    text.trim_start().starts_with(['{', '[']) && serde_json::from_str::<IgnoredAny>(text).is_ok()
}

/// The length of the string with which a text begins, its quotes included.
fn string_length(text: &str) -> usize {
    let mut letters = text.bytes().enumerate().skip(1);
    while let Some((at, letter)) = letters.next() {
        match letter {
            b'"' => return at + 1,
            b'\\' => drop(letters.next()),
            _ => {}
        }
    }
    text.len()
}

/// Valid JSON with each member on a line of its own.
#[must_use]
pub fn indented(json: &str) -> String {
    let (mut out, mut rest, mut depth) = (String::new(), json.trim_start(), 0_usize);
    let mut previous = ' ';
    while let Some(letter) = rest.chars().next() {
        let (closes, was_opened) = (matches!(letter, '}' | ']'), matches!(previous, '{' | '['));
        depth = (depth + usize::from(was_opened)).saturating_sub(usize::from(closes));
        if closes != was_opened || previous == ',' {
            out.push('\n');
            (0..depth.min(DEEPEST)).for_each(|_| out += "  ");
        } else if previous == ':' {
            out.push(' ');
        }
        let length = match letter {
            '"' => string_length(rest),
            _ => letter.len_utf8(),
        };
        out += &rest[..length];
        (previous, rest) = (letter, rest[length..].trim_start());
    }
    out
}

/// A line of indented JSON: up to the end of its name, if it has one, and the rest.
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
        let wanted = r#"{
  "b": 1.50,
  "a": [
    12345678901234567890123,
    {},
    []
  ],
  "b": "x,\"{ü: \\"
}"#;
        assert!(is_json(json) && !is_json("{a}") && !is_json("12") && !is_json("[1] 2"));
        assert_eq!(indented(json), wanted);
        assert_eq!(name_and_rest(r#"  "a\":": 1"#), (r#"  "a\":""#, ": 1"));
        assert_eq!(name_and_rest(r#"  "a:","#).0, "");
    }

    #[test]
    fn deep_brackets_stay_small() {
        let deep = "[".repeat(10_000) + &"]".repeat(10_000);
        assert!(is_json(&deep) && indented(&deep).len() < 40 * deep.len());
    }
}
