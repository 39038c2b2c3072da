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
    // The indexes in `old` and `new` at which the current run of changed lines starts.
    let mut old_changed = 0;
    let mut new_changed = 0;
    for (old_at, new_at) in unchanged(old, new)
        .into_iter()
        .chain([(old.len(), new.len())])
    {
        // Pair changed lines from the end, because joining or splitting lines preserves the last
        // ending.
        for (old_at, new_at) in (old_changed..old_at).rev().zip((new_changed..new_at).rev()) {
            origins[new_at] = Some(old_at);
        }
        if let Some(origin) = origins.get_mut(new_at) {
            *origin = Some(old_at);
        }
        old_changed = old_at + 1;
        new_changed = new_at + 1;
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
    let later = later.map(|(old_at, new_at)| (head + old_at, head + new_at));
    (0..head).map(|at| (at, at)).chain(later).collect()
}

/// Approximates a common subsequence of large texts: after each mismatch, it resumes at the nearest
/// pair of equal lines.
fn greedy_subsequence(old: &[&str], new: &[&str]) -> Vec<(usize, usize)> {
    let mut pairs = Vec::new();
    // The positions in `old` and `new` after the last match.
    let mut old_at = 0;
    let mut new_at = 0;
    // Candidate pairs are tried in order of `distance`, the total number of lines that they skip in
    // both texts. At distance 2, for example, they skip (0, 2), (1, 1) and then (2, 0) lines.
    let mut distance = 0;
    let mut skipped_in_old = 0;
    for _ in 0..MAX_COMPARISONS {
        let pair = (old_at + skipped_in_old, new_at + distance - skipped_in_old);
        if old
            .get(pair.0)
            .is_some_and(|line| new.get(pair.1) == Some(line))
        {
            pairs.push(pair);
            old_at = pair.0 + 1;
            new_at = pair.1 + 1;
            distance = 0;
            skipped_in_old = 0;
        } else if skipped_in_old < distance {
            skipped_in_old += 1;
        } else if old_at + new_at + distance < old.len() + new.len() {
            distance += 1;
            skipped_in_old = 0;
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
    // How many lines `old[old_at..]` and `new[new_at..]` have in common.
    let mut longest = vec![0_u16; (old.len() + 1) * (new.len() + 1)];
    let cell = |old_at: usize, new_at: usize| old_at * (new.len() + 1) + new_at;
    for old_at in (0..old.len()).rev() {
        for new_at in (0..new.len()).rev() {
            longest[cell(old_at, new_at)] = if old[old_at] == new[new_at] {
                longest[cell(old_at + 1, new_at + 1)] + 1
            } else {
                longest[cell(old_at + 1, new_at)].max(longest[cell(old_at, new_at + 1)])
            };
        }
    }
    // Follow the table from the start to collect the matching lines.
    let mut pairs = Vec::new();
    let mut old_at = 0;
    let mut new_at = 0;
    while old_at < old.len() && new_at < new.len() {
        if old[old_at] == new[new_at] {
            pairs.push((old_at, new_at));
            old_at += 1;
            new_at += 1;
        } else if longest[cell(old_at + 1, new_at)] >= longest[cell(old_at, new_at + 1)] {
            old_at += 1;
        } else {
            new_at += 1;
        }
    }
    pairs
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unedited_lines_keep_their_endings() {
        // `field` is the text field's content after an edit. A text field only has LF endings.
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
