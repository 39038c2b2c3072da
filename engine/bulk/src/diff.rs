//! Matches the lines of two values, for a diff.

use crate::text::t;
use std::ops::Range;

/// Unchanged lines around a change.
const CONTEXT_LINES: usize = 2;
/// The maximum number of line comparisons per diff.
const MAX_COMPARISONS: usize = 4_000_000;

/// The differences between two texts.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Diff<'a> {
    /// All lines of both texts. Only the last hunk can be without a change.
    pub hunks: Vec<Hunk<'a>>,
    /// Translated notes on the lines of which only the ending differs. The hunks treat those as unchanged.
    pub endings: Vec<String>,
}

/// Unchanged lines, and the change that follows them.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Hunk<'a> {
    /// The lines before the change, without their endings.
    pub context: Vec<&'a str>,
    /// The old lines, with their carriage returns.
    pub removed: Vec<&'a str>,
    /// The new lines, with their carriage returns.
    pub added: Vec<&'a str>,
}

impl<'a> Diff<'a> {
    /// Compares two texts line by line.
    #[must_use]
    pub fn new(old: &'a str, new: &'a str) -> Diff<'a> {
        let [old_bare, new_bare] = [old, new].map(|text| {
            let last = (text.is_empty() || text.ends_with('\n')).then_some("");
            Vec::from_iter(text.lines().chain(last))
        });
        let [old, new] = [old, new].map(|text| Vec::from_iter(text.split('\n')));
        let mut diff = Diff::default();
        let mut hunk = Hunk::default();
        let mut to_crlf = Vec::new();
        let mut to_lf = Vec::new();
        let mut old_next = 0;
        let mut new_next = 0;
        let matches = unchanged(&old_bare, &new_bare);
        for (old_at, new_at) in matches.into_iter().chain([(old.len(), new.len())]) {
            if old_at > old_next || new_at > new_next {
                hunk.removed = old[old_next..old_at].to_vec();
                hunk.added = new[new_next..new_at].to_vec();
                diff.hunks.push(std::mem::take(&mut hunk));
            }
            hunk.context.extend(old_bare.get(old_at));
            if old.get(old_at) != new.get(new_at) {
                let is_crlf = new[new_at].len() > old[old_at].len();
                let runs: &mut Vec<Range<usize>> = if is_crlf { &mut to_crlf } else { &mut to_lf };
                match runs.last_mut() {
                    Some(run) if run.end == new_at => run.end += 1,
                    _ => runs.push(new_at..new_at + 1),
                }
            }
            old_next = old_at + 1;
            new_next = new_at + 1;
        }
        diff.hunks.push(hunk);
        for (runs, ending) in [(to_crlf, "CRLF"), (to_lf, "LF")] {
            let count: usize = runs.iter().map(Range::len).sum();
            if count > 0 {
                let lines = Vec::from_iter(runs.iter().map(line_numbers)).join(", ");
                diff.endings.push(t!("batch.endings", ending, count, lines));
            }
        }
        diff
    }

    /// Splits a hunk's context into the lines near the previous change, those that can be hidden, and
    /// those near its own change.
    #[must_use]
    pub fn split_context(&self, index: usize) -> [&[&'a str]; 3] {
        let context = &self.hunks[index].context;
        let near = |has_change| if has_change { CONTEXT_LINES } else { 0 };
        let (head, rest) = context.split_at(near(index > 0).min(context.len()));
        let hidden = rest
            .len()
            .saturating_sub(near(index + 1 < self.hunks.len()));
        [head, &rest[..hidden], &rest[hidden..]]
    }
}

fn line_numbers(indexes: &Range<usize>) -> String {
    match indexes.len() {
        1 => indexes.end.to_string(),
        _ => format!("{}-{}", indexes.start + 1, indexes.end),
    }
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
    use proptest::prelude::*;

    #[test]
    fn line_endings_do_not_bury_a_change() {
        let diff = Diff::new("a\nb\nold\nc\n", "a\r\nb\r\nnew\r\nc\r\n");
        assert_eq!(
            diff.endings,
            ["line endings change to CRLF in lines 1-2, 4"]
        );
        assert_eq!(diff.hunks[0].removed, ["old"]);
        assert_eq!(diff.hunks[0].added, ["new\r"]);
        assert_eq!(diff.hunks.len(), 2);
    }

    proptest! {
        #[test]
        fn every_difference_is_reported(old in "[a\r\n]{0,5}", new in "[a\r\n]{0,5}") {
            let diff = Diff::new(&old, &new);
            prop_assert_eq!(diff.hunks.len() == 1 && diff.endings.is_empty(), old == new);
        }
    }
}
