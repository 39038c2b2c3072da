//! A line diff of two values, which also marks the changed part of each replaced line.

use super::value::ValueFormat;
use crate::base::text::t;
use crate::base::units::grouped;
use raftwerk_bulk::{Diff, escape_line};
use std::rc::Rc;
use yew::prelude::*;

/// The number of removed lines, and of added lines, shown at first for one change.
const BLOCK_LINES: usize = 100;
/// At first, no further change is shown once the diff has this many lines.
const TOTAL_LINES: usize = 400;
/// The length shown at first of a change within a line.
const CHANGE_BYTES: usize = 2_000;
/// Each **Show more** multiplies those limits. Half a million lines at once would freeze the page.
const GROWTH: usize = 10;
/// The maximum length shown on each side of a change within a line.
const CONTEXT_BYTES: usize = 160;
/// A highlight is not extended to the edge of a longer word, such as a base64 string.
const MAX_WORD_CHARS: usize = 40;

/// A line of the diff.
struct Line {
    /// `-`, `+`, a space, `!` for changed line endings, or `?` for a note such as "2 unchanged lines".
    sign: char,
    /// The text before the change, the change, and the text after it.
    parts: [String; 3],
}

fn truncate(text: &str, max_bytes: usize) -> String {
    let end = text.floor_char_boundary(max_bytes);
    text[..end].to_string() + if end < text.len() { "\u{2026}" } else { "" }
}

/// The length of the word with which `chars` start. A backslash belongs to its escape sequence.
fn word_bytes(chars: impl Iterator<Item = char>) -> usize {
    let word = chars.take_while(|ch| ch.is_alphanumeric() || matches!(ch, '_' | '\\'));
    let word = String::from_iter(word.take(MAX_WORD_CHARS + 1));
    if word.chars().count() > MAX_WORD_CHARS {
        0
    } else {
        word.len()
    }
}

/// Splits a line into the words that differ from `other`, and the text before and after them.
fn split_at_change<'a>(text: &'a str, other: &str) -> [&'a str; 3] {
    let same = |(a, b): &(u8, u8)| a == b;
    let head = text.bytes().zip(other.bytes()).take_while(same).count();
    let mut head = text.floor_char_boundary(head);
    let tail = text[head..].bytes().rev().zip(other[head..].bytes().rev());
    let mut end = text.ceil_char_boundary(text.len() - tail.take_while(same).count());
    let other_end = other.len() - (text.len() - end);
    if word_bytes(text[head..].chars()) + word_bytes(other[head..].chars()) > 0 {
        head -= word_bytes(text[..head].chars().rev());
    }
    if word_bytes(text[..end].chars().rev()) + word_bytes(other[..other_end].chars().rev()) > 0 {
        end += word_bytes(text[end..].chars());
    }
    [&text[..head], &text[head..end], &text[end..]]
}

/// The visible part of a diff.
struct Excerpt {
    lines: Vec<Line>,
    /// The factor for the limits.
    scale: usize,
    hides_changes: bool,
}

impl Excerpt {
    fn new(old: &str, new: &str, scale: usize) -> Excerpt {
        let diff = Diff::new(old, new);
        let mut excerpt = Excerpt {
            lines: Vec::new(),
            scale,
            hides_changes: false,
        };
        for note in &diff.endings {
            excerpt.push('!', note);
        }
        for (index, hunk) in diff.hunks.iter().enumerate() {
            if excerpt.lines.len() > TOTAL_LINES * scale && index + 1 < diff.hunks.len() {
                excerpt.hides_changes = true;
                break;
            }
            let [head, hidden, tail] = diff.split_context(index);
            excerpt.push_context(head);
            match hidden.len() {
                // A note would take a line itself.
                0 | 1 => excerpt.push_context(hidden),
                count => excerpt.push(
                    '?',
                    &t!("data.unchanged_lines", count = grouped(count as u64)),
                ),
            }
            excerpt.push_context(tail);
            excerpt.push_block('-', &hunk.removed, &hunk.added);
            excerpt.push_block('+', &hunk.added, &hunk.removed);
        }
        excerpt
    }

    fn limited(&mut self, text: &str) -> String {
        self.hides_changes |= text.len() > CHANGE_BYTES * self.scale;
        truncate(text, CHANGE_BYTES * self.scale)
    }

    fn push(&mut self, sign: char, text: &str) {
        let text = if sign == ' ' {
            truncate(text, CHANGE_BYTES)
        } else {
            self.limited(text)
        };
        let parts = [text, String::new(), String::new()];
        self.lines.push(Line { sign, parts });
    }

    fn push_context(&mut self, lines: &[&str]) {
        for line in lines {
            self.push(' ', &escape_line(line));
        }
    }

    fn push_block(&mut self, sign: char, block: &[&str], other: &[&str]) {
        let max_lines = BLOCK_LINES * self.scale;
        for (index, text) in block.iter().enumerate().take(max_lines) {
            let text = escape_line(text);
            // Lines are compared pairwise only if equally many were removed and added.
            if block.len() != other.len() {
                self.push(sign, &text);
                continue;
            }
            let [head, change, tail] = split_at_change(&text, &escape_line(other[index]));
            let start = head.floor_char_boundary(head.len().saturating_sub(CONTEXT_BYTES));
            let dots = if start > 0 { "\u{2026}" } else { "" };
            let parts = [
                dots.to_string() + &head[start..],
                self.limited(change),
                truncate(tail, CONTEXT_BYTES),
            ];
            self.lines.push(Line { sign, parts });
        }
        if block.len() > max_lines {
            self.hides_changes = true;
            let count = grouped((block.len() - max_lines) as u64);
            self.push('?', &t!("data.more_lines", count));
        }
    }
}

fn common_format(old: &[u8], new: &[u8]) -> ValueFormat {
    use ValueFormat::{Hex, Json, Text};
    let [old_spaces, new_spaces] =
        [old, new].map(|value| value.iter().filter(|byte| byte.is_ascii_whitespace()));
    match [old, new].map(|value| ValueFormat::available_for(value)[0]) {
        [Hex, _] | [_, Hex] => Hex,
        // Indenting would hide a change to whitespace.
        [Json, Json] if old_spaces.eq(new_spaces) && Json.write(old) != Json.write(new) => Json,
        _ => Text,
    }
}

/// Renders the diff from `old` to `new`.
pub fn view(old: &[u8], new: &[u8]) -> Html {
    if old == new {
        return html! { <p class="value soft">{ t!("data.same_values") }</p> };
    }
    html! { <DiffView old={Rc::<[u8]>::from(old)} new={Rc::<[u8]>::from(new)} /> }
}

#[derive(PartialEq, Properties)]
struct DiffProps {
    old: Rc<[u8]>,
    new: Rc<[u8]>,
}

#[function_component]
fn DiffView(DiffProps { old, new }: &DiffProps) -> Html {
    let scale = use_state(|| 1);
    let format = common_format(old, new);
    let excerpt = Excerpt::new(&format.write(old), &format.write(new), *scale);
    let render_line = |line: Line| {
        let [head, change, tail] = line.parts;
        let tag = match line.sign {
            '-' => "del",
            '+' => "ins",
            '?' => "i",
            '!' => "b",
            _ => "span",
        };
        html! { <@{tag}>{ head }if !change.is_empty() { <mark>{ change }</mark> }{ tail }</@> }
    };
    html! { <>
        <pre class={classes!("value", "diff", (format == ValueFormat::Hex).then_some("dump"))} tabindex="0">
            { for excerpt.lines.into_iter().map(render_line) }
        </pre>
        if excerpt.hides_changes {
            <p class="more">{ t!("data.more_differences") }{ " " }
                <button onclick={move |_| scale.set(*scale * GROWTH)}>{ t!("data.show_more") }</button></p>
        }
    </> }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The diff with `|` between its lines and brackets around the changed part of a line.
    fn diff_text(old: &str, new: &str) -> String {
        let line_text = |line: &Line| match &line.parts {
            [head, change, _] if change.is_empty() && line.sign == ' ' => head.clone(),
            [head, change, tail] if change.is_empty() => format!("{}{head}{tail}", line.sign),
            [head, change, tail] => format!("{}{head}[{change}]{tail}", line.sign),
        };
        Vec::from_iter(Excerpt::new(old, new, 1).lines.iter().map(line_text)).join("|")
    }

    #[test]
    fn changes_are_shown_with_context() {
        assert_eq!(
            diff_text("on: false", "on: true"),
            "-on: [false]|+on: [true]"
        );
        assert_eq!(diff_text("aä", "aö"), "-[aä]|+[aö]");
        assert_eq!(diff_text("a.", "a. "), r"-a.|+a.[\x20]");
        assert_eq!(
            diff_text("a\nb", "a\r\nb"),
            "!line endings change to CRLF in line 1|?2 unchanged lines"
        );
        assert_eq!(diff_text("a\nb", "a\nb\nc"), "a|b|+c");
        assert_eq!(
            diff_text("1\n2\n3\n4\n5\n6\n7\n8\n9", "1\n2\n3\n4\n6\n7\n8\n9"),
            "?2 unchanged lines|3|4|-5|6|7|?2 unchanged lines"
        );
    }

    #[test]
    fn diff_of_large_values_is_short() {
        let long = "x".repeat(1 << 19);
        assert!(diff_text(&format!("{long}a{long}"), &format!("{long}b{long}")).len() < 1_000);
        let numbers =
            |step| String::from_iter((0..50_000).map(|index| format!("{}\n", index * step)));
        let edited = format!("new\n{}", numbers(1).replace("49999", "end"));
        assert_eq!(
            diff_text(&numbers(1), &edited),
            "+new|0|1|?49,995 unchanged lines|49997|49998|-[49999]|+[end]|"
        );
        assert!(
            Excerpt::new(&numbers(1), &numbers(-3), 1).lines.len()
                < TOTAL_LINES + 2 * BLOCK_LINES + 10
        );
    }

    #[test]
    fn every_limit_can_be_lifted() {
        for part in ["old old old ", "old\n", "old\nsame\n"] {
            let old = part.repeat(300);
            let new = old.replace("old", "new") + "last";
            for (scale, is_complete) in [(1, false), (GROWTH, true)] {
                let excerpt = Excerpt::new(&old, &new, scale);
                let last = excerpt.lines.last().unwrap().parts.concat();
                assert_eq!(last.ends_with("last"), is_complete, "{part}");
                assert_eq!(excerpt.hides_changes, !is_complete);
            }
        }
    }

    #[test]
    fn reformatted_json_is_compared_as_text() {
        assert!(common_format(b"[1, 2]", b"[1, 3]") == ValueFormat::Json);
        assert!(common_format(b"[1, 2]", b"[1,\r\n3]") == ValueFormat::Text);
    }
}
