//! Keeps the line ends of a value while it is edited.
//!
//! A text field turns CR LF and CR into LF. So the editor keeps the value itself, and carries each change
//! of the field over to it.

/// Most pairs of lines that are compared for one change. Typing changes one line.
const PAIRS: usize = 4_000_000;

/// A value as a text field holds it.
#[must_use]
pub fn shown(value: &str) -> String {
    value.replace("\r\n", "\n").replace('\r', "\n")
}

/// The value after its field has changed to `field`. Each line that was there keeps its end, and a new
/// line gets the end that most lines have.
#[must_use]
pub fn edited(value: &str, field: &str) -> String {
    if !value.contains('\r') {
        return field.to_string();
    }
    let (old, ends) = split(value);
    let mut new: Vec<&str> = field.split('\n').collect();
    let rest = new.pop().unwrap_or_default();
    let count = |end: &&str| ends.iter().filter(|one| *one == end).count();
    let usual = ["\r", "\n", "\r\n"].into_iter().max_by_key(count);
    let mut result = String::with_capacity(field.len());
    for (line, origin) in new.iter().zip(origins(&old, &new)) {
        let end = origin.map(|at| ends[at]).or(usual).unwrap_or("\n");
        result += line;
        // CR and LF would become one end, and this empty line would be lost.
        let merges = result.ends_with('\r') && end == "\n";
        result += if merges { "\r\n" } else { end };
    }
    result + rest
}

/// The lines that have an end, and their ends.
fn split(mut value: &str) -> (Vec<&str>, Vec<&str>) {
    let (mut lines, mut ends) = (Vec::new(), Vec::new());
    while let Some(at) = value.find(['\r', '\n']) {
        let length = 1 + usize::from(value[at..].starts_with("\r\n"));
        lines.push(&value[..at]);
        ends.push(&value[at..at + length]);
        value = &value[at + length..];
    }
    (lines, ends)
}

/// For each new line, the old one whose end it has.
fn origins(old: &[&str], new: &[&str]) -> Vec<Option<usize>> {
    let mut origins = vec![None; new.len()];
    let mut gap = (0, 0);
    for (from, to) in unchanged(old, new)
        .into_iter()
        .chain([(old.len(), new.len())])
    {
        // Changed lines are paired from the last: when lines are joined or split, that end stays.
        for (from, to) in (gap.0..from).rev().zip((gap.1..to).rev()) {
            origins[to] = Some(from);
        }
        if let Some(origin) = origins.get_mut(to) {
            *origin = Some(from);
        }
        gap = (from + 1, to + 1);
    }
    origins
}

/// The places of the lines that are in both, in order.
#[must_use]
pub fn unchanged(old: &[&str], new: &[&str]) -> Vec<(usize, usize)> {
    let same = |(a, b): &(&&str, &&str)| a == b;
    let head = old.iter().zip(new).take_while(same).count();
    let (old, new) = (&old[head..], &new[head..]);
    let tail = old.iter().rev().zip(new.iter().rev()).take_while(same);
    let tail = tail.count();
    let (old, new) = (&old[..old.len() - tail], &new[..new.len() - tail]);
    let last = (0..tail).map(|at| (old.len() + at, new.len() + at));
    let later = common(old, new).into_iter().chain(last);
    let later = later.map(|(from, to)| (head + from, head + to));
    (0..head).map(|at| (at, at)).chain(later).collect()
}

/// A common subsequence of long texts: after each change, the nearest lines that are equal.
fn nearest(old: &[&str], new: &[&str]) -> Vec<(usize, usize)> {
    let (mut pairs, mut from, mut to) = (Vec::new(), 0, 0);
    let (mut distance, mut skipped) = (0, 0);
    for _ in 0..PAIRS {
        let pair = (from + skipped, to + distance - skipped);
        if old
            .get(pair.0)
            .is_some_and(|line| new.get(pair.1) == Some(line))
        {
            pairs.push(pair);
            (from, to, distance, skipped) = (pair.0 + 1, pair.1 + 1, 0, 0);
        } else if skipped < distance {
            skipped += 1;
        } else if from + to + distance < old.len() + new.len() {
            (distance, skipped) = (distance + 1, 0);
        } else {
            break;
        }
    }
    pairs
}

/// A longest common subsequence, or a good one if that would take too long.
fn common(old: &[&str], new: &[&str]) -> Vec<(usize, usize)> {
    if old.len().saturating_mul(new.len()) > PAIRS {
        return nearest(old, new);
    }
    // How many lines `old[from..]` and `new[to..]` have in common.
    let mut longest = vec![0_u16; (old.len() + 1) * (new.len() + 1)];
    let cell = |from: usize, to: usize| from * (new.len() + 1) + to;
    for from in (0..old.len()).rev() {
        for to in (0..new.len()).rev() {
            longest[cell(from, to)] = if old[from] == new[to] {
                longest[cell(from + 1, to + 1)] + 1
            } else {
                longest[cell(from + 1, to)].max(longest[cell(from, to + 1)])
            };
        }
    }
    let (mut pairs, mut from, mut to) = (Vec::new(), 0, 0);
    while from < old.len() && to < new.len() {
        if old[from] == new[to] {
            pairs.push((from, to));
            (from, to) = (from + 1, to + 1);
        } else if longest[cell(from + 1, to)] >= longest[cell(from, to + 1)] {
            from += 1;
        } else {
            to += 1;
        }
    }
    pairs
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_was_edited_changes() {
        for (value, field, wanted) in [
            ("one\r\ntwo\r\n", "one\ntwo\nx", "one\r\ntwo\r\nx"),
            ("one\r\ntwo", "one\nnew\ntwo\n", "one\r\nnew\r\ntwo\r\n"),
            ("a\rb\r", "a\nc\nb\n", "a\rc\rb\r"),
            (
                "\u{feff}a\0\r\nb\n",
                "\u{feff}a\0\nü\n",
                "\u{feff}a\0\r\nü\n",
            ),
            ("a\nb", "a\nb\n", "a\nb\n"),
            ("a\r\n", "", ""),
            // Mixed ends: a line is removed, two are joined, one is split.
            ("a\r\nb\nc\r", "a\nc\n", "a\r\nc\r"),
            ("a\r\nb\rc\n", "ab\nc\n", "ab\rc\n"),
            ("ab\rc\nd\n", "a\nb\nc\nd\n", "a\nb\rc\nd\n"),
            // Several places at once, as when all is pasted back.
            ("a\rb\nc\r\nd\n", "A\nb\nc\nd\ne\n", "A\rb\nc\r\nd\ne\n"),
            ("a\nb\rc\r\nd\n", "b\nc\nD\n", "b\rc\r\nD\n"),
        ] {
            assert_eq!(edited(value, field), wanted, "{value:?} to {field:?}");
        }
    }

    /// Every text of up to `length` of these letters.
    fn texts(letters: &str, length: usize) -> Vec<String> {
        let mut all = vec![String::new()];
        if length > 0 {
            for rest in texts(letters, length - 1) {
                all.extend(letters.chars().map(|first| format!("{first}{rest}")));
            }
        }
        all
    }

    #[test]
    fn the_value_is_always_what_the_field_shows() {
        let fields = texts("ab\n", 4);
        for value in texts("ab\r\n", 5) {
            assert_eq!(edited(&value, &shown(&value)), value);
            for field in &fields {
                assert_eq!(shown(&edited(&value, field)), *field, "{value:?}");
            }
        }
    }

    #[test]
    fn a_long_value_keeps_its_ends_when_its_first_and_last_lines_change() {
        let line = |number: usize| format!("{number}{}", ["\r", "\n", "\r\n"][number % 3]);
        let value: String = (0..10_000).map(line).collect();
        let change = |text: &str| format!("x{}", text.replace("9999", "y"));
        assert_eq!(edited(&value, &change(&shown(&value))), change(&value));
    }
}
