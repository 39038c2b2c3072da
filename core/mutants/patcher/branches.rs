//! Turns the edits of one file into run-time branches.
//!
//! A branch must hold whole statements, so each edit grows until it does.

use super::core_crate::select_mutant_on_entry;
use super::diff::Mutant;
use super::syntax::{Kind, condition, enclosing_span, indent, is_balanced, is_code, split_binding};
use std::collections::BTreeSet;
use std::ops::Range;

/// An edit that has been located in its file.
#[derive(Clone, Debug)]
struct PlacedEdit<'a> {
    mutant: &'a Mutant,
    /// The lines that change, and their replacement.
    changed: Range<usize>,
    new: Vec<&'a str>,
    /// The lines that the generated `if` replaces: `changed`, widened to whole statements or arms.
    span: Range<usize>,
    kind: Kind,
}

/// Returns the source `text` of `file`, patched so that each mutant can be switched on at run time:
/// the lines that a mutant edits become `if ACTIVE { MUTATED } else { ORIGINAL }`.
pub fn apply(file: &str, text: &str, mutants: &[Mutant]) -> Result<String, String> {
    let mut text = text.to_string();
    let failed = |mutant: &Mutant, err| format!("mutant {}: src/{file}: {err}", mutant.name);
    let (unconditional, switchable): (Vec<_>, Vec<_>) = mutants
        .iter()
        .flat_map(|mutant| mutant.edits.iter().map(move |edit| (mutant, edit)))
        .filter(|(_, edit)| edit.file == file)
        .partition(|(mutant, _)| mutant.name == "always");
    // The edits of the pseudo-mutant `always` need no branch, so they simply replace the text.
    for (mutant, edit) in unconditional {
        let lines: Vec<&str> = text.lines().collect();
        let (changed, new) = edit.find(&lines).map_err(|err| failed(mutant, err))?;
        text = [&lines[..changed.start], &new, &lines[changed.end..]]
            .concat()
            .join("\n")
            + "\n";
    }
    let text = select_mutant_on_entry(file, &text);
    let lines: Vec<&str> = text.lines().collect();
    // Locate each remaining edit, and the whole statements or match arms around it.
    let mut placed = Vec::new();
    for (mutant, edit) in switchable {
        let (changed, new) = edit.find(&lines).map_err(|err| failed(mutant, err))?;
        let (span, kind) = enclosing_span(&lines, &changed, &new).ok_or_else(|| {
            failed(
                mutant,
                "the edit is not inside whole statements or match arms".to_string(),
            )
        })?;
        placed.push(PlacedEdit {
            mutant,
            changed,
            new,
            span,
            kind,
        });
    }
    // Copy the file, and replace each group of overlapping edits by its generated branches.
    let mut patched = Vec::new();
    let mut next_line = 0;
    for group in groups(&lines, placed) {
        let span = group[0].span.clone();
        patched.extend(
            lines[next_line..span.start]
                .iter()
                .map(|line| line.to_string()),
        );
        let branches = branches(&lines, &group);
        // Without its switch, a mutant would silently behave like the original code.
        let is_lost = |edit: &&PlacedEdit| !branches.contains(&edit.mutant.switch);
        if let Some(edit) = group.iter().find(is_lost) {
            return Err(failed(edit.mutant, "the edit got no branch".to_string()));
        }
        patched.push(branches);
        next_line = span.end;
    }
    patched.extend(lines[next_line..].iter().map(|line| line.to_string()));
    Ok(patched.join("\n"))
}

/// Groups the edits whose spans (line ranges) overlap, because one `if .. else if` chain must
/// replace those lines for all of them. Within a group, every edit gets the same `span` and `kind`,
/// so `group[0]` stands for the whole group.
fn groups<'a>(lines: &[&str], mut placed: Vec<PlacedEdit<'a>>) -> Vec<Vec<PlacedEdit<'a>>> {
    loop {
        placed.sort_by_key(|edit| (edit.span.start, edit.span.end));
        let mut groups: Vec<Vec<PlacedEdit>> = Vec::new();
        for edit in placed {
            let span = edit.span.clone();

            // An edit that overlaps the previous group joins it, and widens the span of all its
            // edits. Equal spans join too, even if they are empty and so do not overlap.
            let last = groups.last_mut();
            match last.filter(|group| span == group[0].span || span.start < group[0].span.end) {
                Some(group) => {
                    let end = group[0].span.end.max(span.end);
                    let merged = group[0].span.start..end;
                    // The outermost edit decides whether the group holds statements or match arms.
                    let outermost = if span == merged { &edit } else { &group[0] };
                    let kind = outermost.kind;
                    group.push(edit);
                    for edit in group {
                        edit.span = merged.clone();
                        edit.kind = kind;
                    }
                }
                None => groups.push(vec![edit]),
            }
        }
        // A `let` inside a generated `if` would go out of scope too early. So if a group declares a
        // variable, extend its span to the end of the enclosing block, and then group again.
        let mut grown = false;
        for group in &mut groups {
            let span = group[0].span.clone();
            let Some(first) = lines[span.clone()].iter().find(is_code) else {
                continue;
            };
            let level = indent(first);
            let is_binding = |line: &&str| indent(line) == level && line.trim().starts_with("let ");
            let has_binding =
                group[0].kind == Kind::Statements && lines[span.clone()].iter().any(is_binding);
            // If every branch declares the same variable, the `let` stays outside the `if`.
            if !has_binding || shared_binding(lines, group).is_some() {
                continue;
            }
            let is_block_end = |at: &usize| {
                lines[*at..]
                    .iter()
                    .find(is_code)
                    .is_some_and(|line| indent(line) < level)
            };
            let end = (span.end..lines.len())
                .find(is_block_end)
                .unwrap_or(span.end);
            grown |= end != span.end;
            group
                .iter_mut()
                .for_each(|edit| edit.span = span.start..end);
        }
        if !grown {
            return groups;
        }
        placed = groups.into_iter().flatten().collect();
    }
}

/// The source text of a group's lines, as edited by the mutant that `switch` activates.
fn mutated_text(lines: &[&str], group: &[PlacedEdit], switch: &str) -> String {
    let span = group[0].span.clone();
    let mut text: Vec<&str> = lines[span.clone()].to_vec();
    // Apply the last edit first, so that the line numbers of the earlier edits stay valid.
    for edit in group
        .iter()
        .rev()
        .filter(|edit| edit.mutant.switch == switch)
    {
        let start = edit.changed.start - span.start;
        let end = edit.changed.end - span.start;
        text.splice(start..end, edit.new.iter().copied());
    }
    text.join("\n")
}

/// The switch of each mutant in a group. A switch is the Rust expression that is true while that
/// mutant is active.
fn switches<'a>(group: &[PlacedEdit<'a>]) -> BTreeSet<&'a str> {
    group
        .iter()
        .map(|edit| edit.mutant.switch.as_str())
        .collect()
}

/// Returns `let NAME = ` if the original text and every mutated version are each a single statement
/// that starts with this prefix.
fn shared_binding(lines: &[&str], group: &[PlacedEdit]) -> Option<String> {
    let old = lines[group[0].span.clone()].join("\n");
    let name = split_binding(&old)?.0.to_string();
    let same = |switch: &&str| {
        split_binding(&mutated_text(lines, group, switch)).is_some_and(|new| new.0 == name)
    };
    switches(group).iter().all(same).then_some(name)
}

/// Generates the code that selects between a group's original lines and each mutated version.
fn branches(lines: &[&str], group: &[PlacedEdit]) -> String {
    let old = lines[group[0].span.clone()].join("\n");
    match group[0].kind {
        Kind::Arms => return branch_on_arms(lines, group, &old),
        Kind::Condition => return branch_on_condition(lines, group, &old),
        Kind::Statements => {}
    }
    // If every version is `let NAME = VALUE;`, emit the `let` once and branch only on the value.
    let let_prefix = shared_binding(lines, group);
    let branch_body = |text: &str| match &let_prefix {
        Some(_) => split_binding(text).map_or(String::new(), |(_, value)| value.to_string()),
        None => text.to_string(),
    };
    let mut text = let_prefix.clone().unwrap_or_default();
    for switch in switches(group) {
        let new = branch_body(&mutated_text(lines, group, switch));
        text += &format!("if {switch} {{\n{new}\n}} else ");
    }
    text += &format!("{{\n{}\n}}", branch_body(&old));
    text + if let_prefix.is_some() { ";" } else { "" }
}

/// Rewrites `if ORIGINAL {` as `if (if SWITCH { MUTATED } else { ORIGINAL }) {`, in which `SWITCH`
/// is true while the mutant is active.
fn branch_on_condition(lines: &[&str], group: &[PlacedEdit], old: &str) -> String {
    let Some((start, original_condition)) = condition(old) else {
        unreachable!("the span is a condition");
    };
    let mut text = format!("{start}if (");
    for switch in switches(group) {
        let new = mutated_text(lines, group, switch);
        let new = condition(new.trim()).map_or("", |(_, condition)| condition);
        text += &format!("if {switch} {{ {new} }} else ");
    }
    text + &format!("{{ {original_condition} }}) {{")
}

/// Generates the `match` arms of all mutants, followed by the original arms. Each mutated arm is
/// guarded by its mutant's switch, the expression that is true while that mutant is active.
fn branch_on_arms(lines: &[&str], group: &[PlacedEdit], old: &str) -> String {
    let mut text = String::new();
    // A mutant that deletes the arms has no arms of its own. Instead, the original arms get the
    // guard `!SWITCH`.
    let mut deletion_guards = Vec::new();
    for switch in switches(group) {
        let new = mutated_text(lines, group, switch);
        if new.trim().is_empty() {
            deletion_guards.push(format!("!{switch}"));
        } else {
            text += &add_guard(&new, switch);
        }
    }
    let original_arms = if deletion_guards.is_empty() {
        old.to_string()
    } else {
        add_guard(old, &deletion_guards.join(" && "))
    };
    text + &original_arms
}

/// Adds a condition to the guard of each arm. `A => ..` becomes `A if CONDITION => ..`, and
/// `A if GUARD => ..` becomes `A if CONDITION && (GUARD) => ..`.
fn add_guard(arms: &str, condition: &str) -> String {
    let mut text = String::new();
    // The current arm's pattern so far, and its body once `=>` has been seen.
    let mut head = String::new();
    let mut body = None;
    for line in arms.lines().filter(|line| is_code(&line)) {
        let body_line = match (&mut body, line.find("=>")) {
            // The pattern continues on the next line.
            (None, None) => {
                head += line;
                continue;
            }
            // The pattern ends on this line, and the body begins.
            (None, Some(at)) => {
                head += &line[..at];
                text += &match head.split_once("if ") {
                    // The condition comes first: a guard may have side effects.
                    Some((pattern, old)) => format!("{pattern}if {condition} && ({old}) "),
                    None => format!("{head} if {condition} "),
                };
                head.clear();
                body = Some(String::new());
                &line[at..]
            }
            // The body continues.
            (Some(_), _) => line,
        };
        text += body_line;
        text.push('\n');
        let body_so_far = body.get_or_insert_default();
        *body_so_far += body_line;
        // The arm ends once its brackets are closed and the line ends with a terminator.
        if is_balanced(body_so_far) && body_line.ends_with([',', '}']) {
            body = None;
        }
    }
    text
}
