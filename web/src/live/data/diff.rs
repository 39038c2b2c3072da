//! The differences between two values, line by line, and within lines that correspond.

use super::line_endings::unchanged;
use super::value::ValueFormat;
use crate::text::t;
use crate::widgets::units::grouped;
use yew::prelude::*;

/// Unchanged lines around a change.
const CONTEXT: usize = 2;
/// Most removed lines, and most added ones, that are shown of one change.
const BLOCK: usize = 100;
/// No further change is begun after this many lines.
const MOST: usize = 400;
/// Most bytes that are shown of a change within a line, and of what stands on each side of it.
const CHANGE: usize = 2_000;
const BESIDE: usize = 160;

/// A line that is shown.
struct Line {
    /// `-`, `+`, a space, or `?` for a remark.
    sign: char,
    /// The second part is what has changed within it.
    parts: [String; 3],
}

fn remark(text: String) -> Line {
    let parts = [text, String::new(), String::new()];
    Line { sign: '?', parts }
}

fn beginning(text: &str, most: usize) -> String {
    let end = text.floor_char_boundary(most);
    // A line end that has changed would otherwise not be seen.
    text[..end].replace('\r', "\u{240d}") + if end < text.len() { "\u{2026}" } else { "" }
}

/// A line, and the one that stands in its place in the other value, if any does.
fn line(sign: char, own: &str, other: Option<&&str>) -> Line {
    let Some(other) = other else {
        let parts = [beginning(own, CHANGE), String::new(), String::new()];
        return Line { sign, parts };
    };
    let same = |(a, b): &(u8, u8)| a == b;
    let head = own.bytes().zip(other.bytes()).take_while(same).count();
    let head = own.floor_char_boundary(head);
    let (rest, others) = (&own[head..], &other[head..]);
    let tail = rest.bytes().rev().zip(others.bytes().rev());
    let end = rest.ceil_char_boundary(rest.len() - tail.take_while(same).count());
    let start = own.floor_char_boundary(head.saturating_sub(BESIDE));
    let dots = if start > 0 { "\u{2026}" } else { "" };
    let parts = [
        dots.to_string() + &own[start..head],
        beginning(&rest[..end], CHANGE),
        beginning(&rest[end..], BESIDE),
    ];
    Line { sign, parts }
}

fn lines(old: &str, new: &str) -> Vec<Line> {
    let (old, new) = (
        Vec::from_iter(old.split('\n')),
        Vec::from_iter(new.split('\n')),
    );
    let mut shown = Vec::new();
    // Where the unchanged lines that are not shown yet begin, and the next line of each value.
    let (mut run, mut from, mut to) = (0, 0, 0);
    let end = (old.len(), new.len());
    for pair in unchanged(&old, &new).into_iter().chain([end]) {
        let (removed, added) = (&old[from..pair.0], &new[to..pair.1]);
        let has_changed = !removed.is_empty() || !added.is_empty();
        if has_changed || pair == end {
            let context = |is_wanted: bool| if is_wanted { CONTEXT } else { 0 };
            let (after, before) = (context(!shown.is_empty()), context(has_changed));
            let hidden = (from - run).saturating_sub(after + before);
            for (at, text) in old[run..from].iter().enumerate() {
                if hidden < 2 || at < after || at >= after + hidden {
                    shown.push(line(' ', text, None));
                } else if at == after {
                    shown.push(remark(t!(
                        "data.unchanged_lines",
                        count = grouped(hidden as u64)
                    )));
                }
            }
            if has_changed && shown.len() > MOST {
                shown.push(remark(t!("data.more_differences").to_string()));
                break;
            }
            for (sign, own, other) in [('-', removed, added), ('+', added, removed)] {
                for (at, text) in own.iter().enumerate().take(BLOCK) {
                    let other = other.get(at).filter(|_| own.len() == other.len());
                    shown.push(line(sign, text, other));
                }
                if own.len() > BLOCK {
                    shown.push(remark(t!(
                        "data.more_lines",
                        count = grouped((own.len() - BLOCK) as u64)
                    )));
                }
            }
            run = pair.0;
        }
        (from, to) = (pair.0 + 1, pair.1 + 1);
    }
    shown
}

/// What turns one value into another.
pub fn view(old: &[u8], new: &[u8]) -> Html {
    if old == new {
        return html! { <p class="value soft">{ t!("data.same_values") }</p> };
    }
    let form = match (
        ValueFormat::available_for(old)[0],
        ValueFormat::available_for(new)[0],
    ) {
        (ValueFormat::Hex, _) | (_, ValueFormat::Hex) => ValueFormat::Hex,
        (ValueFormat::Json, ValueFormat::Json)
            if ValueFormat::Json.write(old) != ValueFormat::Json.write(new) =>
        {
            ValueFormat::Json
        }
        _ => ValueFormat::Text,
    };
    let one = |Line {
                   sign,
                   parts: [head, change, tail],
               }| {
        let tag = match sign {
            '-' => "del",
            '+' => "ins",
            '?' => "i",
            _ => "span",
        };
        html! { <@{tag}>{ head }if !change.is_empty() { <mark>{ change }</mark> }{ tail }</@> }
    };
    let lines = lines(&form.write(old), &form.write(new));
    html! {
        <pre class={classes!("value", "diff", (form == ValueFormat::Hex).then_some("dump"))} tabindex="0">
            { for lines.into_iter().map(one) }
        </pre>
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(old: &str, new: &str) -> String {
        let word = |line: &Line| match &line.parts {
            [head, change, _] if change.is_empty() && line.sign == ' ' => head.clone(),
            [head, change, tail] if change.is_empty() => format!("{}{head}{tail}", line.sign),
            [head, change, tail] => format!("{}{head}[{change}]{tail}", line.sign),
        };
        Vec::from_iter(lines(old, new).iter().map(word)).join("|")
    }

    #[test]
    fn changes_stand_among_their_neighbours() {
        assert_eq!(words("Basel", "Biel"), "-B[as]el|+B[i]el");
        assert_eq!(words("aä", "aö"), "-a[ä]|+a[ö]");
        assert_eq!(words("a\nb", "a\r\nb"), "-a|+a[␍]|b");
        assert_eq!(words("a\nb", "a\nb\nc"), "a|b|+c");
        assert_eq!(
            words("1\n2\n3\n4\n5\n6\n7\n8\n9", "1\n2\n3\n4\n6\n7\n8\n9"),
            "?2 unchanged lines|3|4|-5|6|7|?2 unchanged lines"
        );
    }

    #[test]
    fn large_values_have_short_differences() {
        let long = "x".repeat(1 << 19);
        assert!(words(&format!("{long}a{long}"), &format!("{long}b{long}")).len() < 1_000);
        let numbers = |step| String::from_iter((0..50_000).map(|at| format!("{}\n", at * step)));
        let edited = format!("new\n{}", numbers(1).replace("49999", "end"));
        assert_eq!(
            words(&numbers(1), &edited),
            "+new|0|1|?49,995 unchanged lines|49997|49998|-[49999]|+[end]|"
        );
        assert!(lines(&numbers(1), &numbers(-3)).len() < MOST + 2 * BLOCK + 10);
    }
}
