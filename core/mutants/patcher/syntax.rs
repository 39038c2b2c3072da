//! Finds the statements around a change. This relies on the indentation that rustfmt produces.

use std::ops::Range;

/// What a branch holds.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Kind {
    /// Whole statements.
    Statements,
    /// Arms of a `match`.
    Arms,
    /// The condition of an `if`.
    Condition,
}

pub fn indent(line: &str) -> usize {
    line.len() - line.trim_start().len()
}

pub fn is_code(line: &&&str) -> bool {
    !line.trim().is_empty() && !line.trim().starts_with("//")
}

/// Whether the line opens a block of statements, not a `match`, a value or an `impl`.
fn opens_statements(line: &str) -> bool {
    // How such a line can start. `)` and `{` end a multi-line signature or condition.
    const OPENERS: [&str; 11] = [
        "if ",
        "} else",
        "while ",
        "for ",
        "loop ",
        "fn ",
        "pub fn ",
        "pub(crate) fn ",
        "pub(super) fn ",
        ")",
        "{",
    ];
    let line = line.trim();
    let opens = OPENERS.iter().any(|opener| line.starts_with(opener)) || line.contains(" = if ");
    line.ends_with('{')
        && (opens
            || ["=> {", "| {", "else {"]
                .iter()
                .any(|end| line.ends_with(end)))
}

/// Whether the position just before line `at` is a boundary between statements or match arms at
/// indentation `level`. The start and the end of their block count as boundaries.
fn is_boundary(lines: &[&str], at: usize, level: usize) -> bool {
    let before = lines[..at].iter().rev().find(is_code);
    let (Some(before), Some(after)) = (before, lines[at..].iter().find(is_code)) else {
        return false;
    };

    // The previous line ends a statement if it opens the block, or ends with a terminator.
    let ended = match indent(before) {
        less if less < level => true,
        same if same == level => before.ends_with([';', '}', ',']),
        _ => before.ends_with([';', ',']),
    };
    let continues = after
        .trim()
        .starts_with(['}', ')', ']', '{', '.', '&', '|']);
    indent(after) < level || (ended && indent(after) == level && !continues)
}

/// Splits `if CONDITION {` or `} else if CONDITION {` into its prefix and condition.
pub fn condition(line: &str) -> Option<(&str, &str)> {
    let (start, rest) = line.split_once("if ")?;
    let condition = rest
        .strip_suffix(" {")
        .filter(|rest| !rest.contains("let "))?;
    ["", "} else "]
        .contains(&start.trim_start())
        .then_some((start, condition))
}

/// The smallest span that contains the change and can be put in a branch.
pub fn enclosing_span(
    lines: &[&str],
    changed: &Range<usize>,
    new: &[&str],
) -> Option<(Range<usize>, Kind)> {
    // If only the condition of an `if` changes, that one line is the span.
    if let ([old], [new]) = (&lines[changed.clone()], new)
        && condition(old).is_some()
        && condition(new).is_some()
    {
        return Some((changed.clone(), Kind::Condition));
    }
    let around = changed.start.saturating_sub(1)..changed.end + 1;
    let indents = lines[around].iter().filter(is_code);
    let deepest = indents.map(|line| indent(line)).max()?;
    // Try each indentation level from the innermost out, until the span holds whole statements or
    // arms.
    for level in (4..=deepest).rev().filter(|level| level % 4 == 0) {
        let is_boundary = |at: &usize| is_boundary(lines, *at, level);
        let start = (0..=changed.start).rev().find(is_boundary);
        let end = (changed.end..lines.len()).find(is_boundary);
        let (Some(start), Some(end)) = (start, end) else {
            continue;
        };
        let mut inside = lines[start..end].iter().filter(is_code);
        let mut above = lines[..start].iter().rev().filter(is_code);
        // The line that opens the enclosing block tells whether it holds arms or statements.
        let opener = above.find(|line| indent(line) < level).copied()?;
        let arms = opener.contains("match ") && opener.ends_with('{');
        let text = [&lines[start..changed.start], new, &lines[changed.end..end]].concat();
        if inside.all(|line| indent(line) >= level)
            && (arms || opens_statements(opener))
            && is_balanced(&text.concat())
        {
            let kind = if arms { Kind::Arms } else { Kind::Statements };
            return Some((start..end, kind));
        }
    }
    None
}

pub fn is_balanced(text: &str) -> bool {
    let mut open = 0;
    for letter in text.chars() {
        open += i32::from("([{".contains(letter)) - i32::from(")]}".contains(letter));
        if open < 0 {
            return false;
        }
    }
    open == 0
}

/// Splits `let NAME = VALUE;` before the value.
pub fn split_binding(statement: &str) -> Option<(&str, &str)> {
    let comment = |line: &&str| line.trim().starts_with("//");
    let start = statement
        .lines()
        .take_while(comment)
        .map(|line| line.len() + 1)
        .sum::<usize>();
    let statement = statement.get(start..)?.trim().strip_suffix(';')?;
    let (name, value) = statement.split_once(" = ")?;
    // Two closures never have the same type, so the branches go inside the closure.
    let inside = value
        .strip_prefix('|')
        .and_then(|rest| rest.find("| "))
        .map_or(0, |end| end + 3);
    let (name, value) = statement.split_at(name.len() + 3 + inside);
    // One statement, and no `let ... else`.
    let is_single_statement = !value.contains(";\n") || value.ends_with('}');
    (name.starts_with("let ")
        && is_single_statement
        && (value.starts_with("if ") || !value.contains(" else {")))
    .then_some((name, value))
}
