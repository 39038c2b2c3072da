//! Preserves a value's line endings while it is edited.
//!
//! A `<textarea>` normalizes CRLF and CR to LF. The editor therefore keeps the original value and
//! applies each change of the textarea to it.

/// The maximum number of line comparisons per diff. Typing changes one line and needs far fewer.
const MAX_COMPARISONS: usize = 4_000_000;

/// Normalizes line endings as a textarea does.
#[must_use]
pub fn normalize(value: &str) -> String {
    value.replace("\r\n", "\n").replace('\r', "\n")
}

/// Applies the textarea's new content, `field`, to `value`. Existing lines keep their endings, and
/// new lines get the value's most common ending.
#[must_use]
pub fn apply_edit(value: &str, field: &str) -> String {
    if !value.contains('\r') {
        return field.to_string();
    }
    let (old, endings) = split(value);
    let mut new: Vec<&str> = field.split('\n').collect();
    let rest = new.pop().unwrap_or_default();
    let count = |end: &&str| endings.iter().filter(|other| *other == end).count();
    let most_common = ["\r", "\n", "\r\n"].into_iter().max_by_key(count);
    let mut result = String::with_capacity(field.len());
    for (line, origin) in new.iter().zip(origins(&old, &new)) {
        let end = origin.map(|at| endings[at]).or(most_common).unwrap_or("\n");
        result += line;
        // A CR followed by an LF would merge into one ending and lose this empty line.
        let merges = result.ends_with('\r') && end == "\n";
        result += if merges { "\r\n" } else { end };
    }
    result + rest
}

/// Splits off the terminated lines. Returns them and their endings.
fn split(mut value: &str) -> (Vec<&str>, Vec<&str>) {
    let mut lines = Vec::new();
    let mut endings = Vec::new();
    while let Some(at) = value.find(['\r', '\n']) {
        let length = 1 + usize::from(value[at..].starts_with("\r\n"));
        lines.push(&value[..at]);
        endings.push(&value[at..at + length]);
        value = &value[at + length..];
    }
    (lines, endings)
}

/// For each new line, the index of the old line whose ending it inherits.
fn origins(old: &[&str], new: &[&str]) -> Vec<Option<usize>> {
    let mut origins = vec![None; new.len()];
    // The `(old, new)` indexes at which the current run of changed lines starts.
    let mut gap = (0, 0);
    for (from, to) in unchanged(old, new)
        .into_iter()
        .chain([(old.len(), new.len())])
    {
        // Pair changed lines from the end, because joining or splitting lines preserves the last
        // ending.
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

/// The `(old, new)` indexes of the lines that both texts share, in order.
#[must_use]
pub fn unchanged(old: &[&str], new: &[&str]) -> Vec<(usize, usize)> {
    // Only the part between the common prefix and suffix needs a diff.
    let same = |(a, b): &(&&str, &&str)| a == b;
    let head = old.iter().zip(new).take_while(same).count();
    let old = &old[head..];
    let new = &new[head..];
    let tail = old.iter().rev().zip(new.iter().rev()).take_while(same);
    let tail = tail.count();
    let old = &old[..old.len() - tail];
    let new = &new[..new.len() - tail];
    let suffix_pairs = (0..tail).map(|at| (old.len() + at, new.len() + at));
    let later = common_subsequence(old, new).into_iter().chain(suffix_pairs);
    let later = later.map(|(from, to)| (head + from, head + to));
    (0..head).map(|at| (at, at)).chain(later).collect()
}

/// Approximates a common subsequence of large texts: after each mismatch, it resumes at the nearest
/// pair of equal lines.
fn greedy_subsequence(old: &[&str], new: &[&str]) -> Vec<(usize, usize)> {
    let mut pairs = Vec::new();
    // The positions in `old` and `new` after the last match.
    let mut from = 0;
    let mut to = 0;
    // The candidate pair skips `distance` lines in total, `skipped` of them in `old`.
    let mut distance = 0;
    let mut skipped = 0;
    for _ in 0..MAX_COMPARISONS {
        let pair = (from + skipped, to + distance - skipped);
        if old
            .get(pair.0)
            .is_some_and(|line| new.get(pair.1) == Some(line))
        {
            pairs.push(pair);
            from = pair.0 + 1;
            to = pair.1 + 1;
            distance = 0;
            skipped = 0;
        } else if skipped < distance {
            skipped += 1;
        } else if from + to + distance < old.len() + new.len() {
            distance += 1;
            skipped = 0;
        } else {
            break;
        }
    }
    pairs
}

/// The longest common subsequence, or an approximation if the texts are too large.
fn common_subsequence(old: &[&str], new: &[&str]) -> Vec<(usize, usize)> {
    if old.len().saturating_mul(new.len()) > MAX_COMPARISONS {
        return greedy_subsequence(old, new);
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
    // Follow the table from the start to collect the matching lines.
    let mut pairs = Vec::new();
    let mut from = 0;
    let mut to = 0;
    while from < old.len() && to < new.len() {
        if old[from] == new[to] {
            pairs.push((from, to));
            from += 1;
            to += 1;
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
    fn unedited_lines_keep_their_endings() {
        for (value, field, expected) in [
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
            // Mixed endings: remove a line, join two, split one.
            ("a\r\nb\nc\r", "a\nc\n", "a\r\nc\r"),
            ("a\r\nb\rc\n", "ab\nc\n", "ab\rc\n"),
            ("ab\rc\nd\n", "a\nb\nc\nd\n", "a\nb\rc\nd\n"),
            // Several changes at once, as when the whole text is pasted back.
            ("a\rb\nc\r\nd\n", "A\nb\nc\nd\ne\n", "A\rb\nc\r\nd\ne\n"),
            ("a\nb\rc\r\nd\n", "b\nc\nD\n", "b\rc\r\nD\n"),
        ] {
            assert_eq!(apply_edit(value, field), expected, "{value:?} to {field:?}");
        }
    }

    /// Every string of up to `length` characters from the alphabet.
    fn texts(alphabet: &str, length: usize) -> Vec<String> {
        let mut all = vec![String::new()];
        if length > 0 {
            for rest in texts(alphabet, length - 1) {
                all.extend(alphabet.chars().map(|first| format!("{first}{rest}")));
            }
        }
        all
    }

    #[test]
    fn edited_value_normalizes_to_the_field() {
        let fields = texts("ab\n", 4);
        for value in texts("ab\r\n", 5) {
            assert_eq!(apply_edit(&value, &normalize(&value)), value);
            for field in &fields {
                assert_eq!(normalize(&apply_edit(&value, field)), *field, "{value:?}");
            }
        }
    }

    #[test]
    fn large_value_keeps_its_line_endings() {
        let line = |number: usize| format!("{number}{}", ["\r", "\n", "\r\n"][number % 3]);
        let value: String = (0..10_000).map(line).collect();
        let change = |text: &str| format!("x{}", text.replace("9999", "y"));
        assert_eq!(
            apply_edit(&value, &change(&normalize(&value))),
            change(&value)
        );
    }
}
