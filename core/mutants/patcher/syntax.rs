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

/// Whether the line is neither blank nor a comment. The extra references suit `Iterator::find`.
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

/// Whether the line opens the arms of a `match`. A name such as `new_match` is not the keyword.
fn opens_match(line: &str) -> bool {
    let mut words = line.split(|letter: char| !letter.is_alphanumeric() && letter != '_');
    line.ends_with('{') && words.any(|word| word == "match")
}

/// Whether the position just before line `at` is a boundary between statements or match arms at
/// indentation `level`. The start and the end of their block count as boundaries.
fn is_boundary(lines: &[&str], at: usize, level: usize) -> bool {
    let before = lines[..at].iter().rev().find(is_code);
    let (Some(before), Some(after)) = (before, lines[at..].iter().find(is_code)) else {
        return false;
    };

    let previous_has_ended = match indent(before) {
        // The previous line opens the block, so nothing precedes this position.
        less if less < level => true,
        same if same == level => before.ends_with([';', '}', ',']),
        // A deeper line is the last line of a wrapped statement. There, `}` closes only an inner
        // block.
        _ => before.ends_with([';', ',']),
    };
    // A line that starts with a bracket or an operator continues the previous statement.
    let continues = after
        .trim()
        .starts_with(['}', ')', ']', '{', '.', '&', '|']);
    let is_block_end = indent(after) < level;
    is_block_end || (previous_has_ended && indent(after) == level && !continues)
}

/// Splits `if CONDITION {` or `} else if CONDITION {` into the text before `if` and the condition.
/// Returns `None` for `if let`, whose bindings would not reach the body from a generated branch.
pub fn condition(line: &str) -> Option<(&str, &str)> {
    let (start, rest) = line.split_once("if ")?;
    let condition = rest
        .strip_suffix(" {")
        .filter(|rest| !rest.contains("let "))?;
    ["", "} else "]
        .contains(&start.trim_start())
        .then_some((start, condition))
}

/// Widens the `changed` lines of a source file to the smallest range that can be wrapped in a
/// generated `if`: whole statements, whole match arms, or the condition of an `if`. `new` is the
/// text that replaces the changed lines.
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
    let with_neighbors = changed.start.saturating_sub(1)..changed.end + 1;
    let indents = lines[with_neighbors].iter().filter(is_code);
    let deepest = indents.map(|line| indent(line)).max()?;
    // Try each block from the innermost out, until the range holds whole statements or arms.
    // rustfmt indents each block by four spaces.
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
        let is_match_block = opens_match(opener);
        let mutated = [&lines[start..changed.start], new, &lines[changed.end..end]].concat();
        // The range must not leave the block, and the mutated text must close its own brackets.
        if inside.all(|line| indent(line) >= level)
            && (is_match_block || opens_statements(opener))
            && is_balanced(&mutated.concat())
        {
            let kind = if is_match_block {
                Kind::Arms
            } else {
                Kind::Statements
            };
            return Some((start..end, kind));
        }
    }
    None
}

/// Whether the text closes every bracket that it opens, and no other.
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

/// Splits `let NAME = VALUE;` into `let NAME = ` and `VALUE`. Returns `None` for any other text.
pub fn split_binding(statement: &str) -> Option<(&str, &str)> {
    const EQUALS: &str = " = ";
    const PARAMETERS_END: &str = "| ";

    let is_comment = |line: &&str| line.trim().starts_with("//");
    let leading_comments_len = statement
        .lines()
        .take_while(is_comment)
        .map(|line| line.len() + 1)
        .sum::<usize>();
    let statement = statement
        .get(leading_comments_len..)?
        .trim()
        .strip_suffix(';')?;
    let (declaration, value) = statement.split_once(EQUALS)?;

    // The caller puts each version of the value in a branch of an `if`. Two closures never have the
    // same type, so `let f = |x| BODY;` is split after `|x| `, and only the body gets branches.
    let closure_parameters_len = value
        .strip_prefix('|')
        .and_then(|rest| rest.find(PARAMETERS_END))
        .map_or(0, |end| "|".len() + end + PARAMETERS_END.len());
    let (prefix, value) =
        statement.split_at(declaration.len() + EQUALS.len() + closure_parameters_len);

    // A `;` inside the value starts a second statement, unless it belongs to a block.
    let is_single_statement = !value.contains(";\n") || value.ends_with('}');
    // `let PATTERN = VALUE else { .. };` cannot be split, unlike `let NAME = if .. else { .. };`.
    let is_let_else = value.contains(" else {") && !value.starts_with("if ");
    (prefix.starts_with("let ") && is_single_statement && !is_let_else).then_some((prefix, value))
}
