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
    rule: &'a Mutant,
    /// The lines that change, and their replacement.
    changed: Range<usize>,
    new: Vec<&'a str>,
    /// The lines that get branches.
    span: Range<usize>,
    kind: Kind,
}

/// Returns a file with a branch for each mutant that edits it.
pub fn apply(file: &str, text: &str, rules: &[Mutant]) -> Result<String, String> {
    let mut text = text.to_string();
    let failed = |rule: &Mutant, err| format!("mutant {}: src/{file}: {err}", rule.name);
    let edits = |always: bool| {
        let rules = rules
            .iter()
            .filter(move |rule| (rule.name == "always") == always);
        let all = rules.flat_map(|rule| rule.edits.iter().map(move |edit| (rule, edit)));
        all.filter(|(_, edit)| edit.file == file)
    };
    // Edits named `always` are applied as plain text, before the others are located.
    for (rule, edit) in edits(true) {
        let lines: Vec<&str> = text.lines().collect();
        let (changed, new) = edit.find(&lines).map_err(|err| failed(rule, err))?;
        text = [&lines[..changed.start], &new, &lines[changed.end..]]
            .concat()
            .join("\n")
            + "\n";
    }
    let text = select_mutant_on_entry(file, &text);
    let lines: Vec<&str> = text.lines().collect();
    let mut placed = Vec::new();
    for (rule, edit) in edits(false) {
        let (changed, new) = edit.find(&lines).map_err(|err| failed(rule, err))?;
        let (span, kind) = enclosing_span(&lines, &changed, &new).ok_or_else(|| {
            failed(
                rule,
                "the edit is not inside whole statements or match arms".to_string(),
            )
        })?;
        placed.push(PlacedEdit {
            rule,
            changed,
            new,
            span,
            kind,
        });
    }
    let mut patched = Vec::new();
    let mut next_line = 0;
    for group in groups(&lines, placed) {
        let span = group[0].span.clone();
        patched.extend(
            lines[next_line..span.start]
                .iter()
                .map(|line| line.to_string()),
        );
        patched.push(branches(&lines, &group));
        next_line = span.end;
    }
    patched.extend(lines[next_line..].iter().map(|line| line.to_string()));
    Ok(patched.join("\n"))
}

/// Groups overlapping edits in file order, and gives each edit the span of its group.
fn groups<'a>(lines: &[&str], mut placed: Vec<PlacedEdit<'a>>) -> Vec<Vec<PlacedEdit<'a>>> {
    loop {
        placed.sort_by_key(|edit| (edit.span.start, edit.span.end));
        let mut groups: Vec<Vec<PlacedEdit>> = Vec::new();
        for edit in placed {
            let span = edit.span.clone();

            // An edit that overlaps the previous group joins it, and widens the span of all its
            // edits.
            let last = groups.last_mut();
            match last.filter(|group| span == group[0].span || span.start < group[0].span.end) {
                Some(group) => {
                    let end = group[0].span.end.max(span.end);
                    let all = group[0].span.start..end;
                    let largest = if span == all { &edit } else { &group[0] };
                    let kind = largest.kind;
                    group.push(edit);
                    for edit in group {
                        edit.span = all.clone();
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
            if !has_binding || shared_binding(lines, group).is_some() {
                continue;
            }
            let closes = |at: &usize| {
                lines[*at..]
                    .iter()
                    .find(is_code)
                    .is_some_and(|line| indent(line) < level)
            };
            let end = (span.end..lines.len()).find(closes).unwrap_or(span.end);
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

/// The statements of a group with one mutant applied.
fn mutated(lines: &[&str], group: &[PlacedEdit], rule: &str) -> String {
    let span = group[0].span.clone();
    let mut text: Vec<&str> = lines[span.clone()].to_vec();
    for edit in group.iter().rev().filter(|edit| edit.rule.switch == rule) {
        let (start, end) = (
            edit.changed.start - span.start,
            edit.changed.end - span.start,
        );
        text.splice(start..end, edit.new.iter().copied());
    }
    text.join("\n")
}

/// The switch of each mutant in a group. A switch is the Rust expression that is true while that
/// mutant is active.
fn switches<'a>(group: &[PlacedEdit<'a>]) -> BTreeSet<&'a str> {
    group.iter().map(|edit| edit.rule.switch.as_str()).collect()
}

/// The `let NAME = ` prefix, if the group is one statement that has it in every branch.
fn shared_binding(lines: &[&str], group: &[PlacedEdit]) -> Option<String> {
    let old = lines[group[0].span.clone()].join("\n");
    let name = split_binding(&old)?.0.to_string();
    let same =
        |rule: &&str| split_binding(&mutated(lines, group, rule)).is_some_and(|new| new.0 == name);
    switches(group).iter().all(same).then_some(name)
}

/// Generates the code that selects between a group's original lines and each mutated version.
fn branches(lines: &[&str], group: &[PlacedEdit]) -> String {
    let old = lines[group[0].span.clone()].join("\n");
    match group[0].kind {
        Kind::Arms => return arms(lines, group, &old),
        Kind::Condition => return conditions(lines, group, &old),
        Kind::Statements => {}
    }
    // If every version is `let NAME = VALUE;`, emit the `let` once and branch only on the value.
    let name = shared_binding(lines, group);
    let part = |text: &str| match &name {
        Some(_) => split_binding(text).map_or(String::new(), |(_, value)| value.to_string()),
        None => text.to_string(),
    };
    let mut text = name.clone().unwrap_or_default();
    for rule in switches(group) {
        let new = part(&mutated(lines, group, rule));
        text += &format!("if {rule} {{\n{new}\n}} else ");
    }
    text += &format!("{{\n{}\n}}", part(&old));
    text + if name.is_some() { ";" } else { "" }
}

/// Makes the condition of an `if` depend on the active mutant.
fn conditions(lines: &[&str], group: &[PlacedEdit], old: &str) -> String {
    let Some((start, condition_kept)) = condition(old) else {
        unreachable!("the span is a condition");
    };
    let mut text = format!("{start}if (");
    for rule in switches(group) {
        let new = mutated(lines, group, rule);
        let new = condition(new.trim()).map_or("", |(_, condition)| condition);
        text += &format!("if {rule} {{ {new} }} else ");
    }
    text + &format!("{{ {condition_kept} }}) {{")
}

/// Puts the mutated `match` arms, with guards, before the original ones.
fn arms(lines: &[&str], group: &[PlacedEdit], old: &str) -> String {
    let mut text = String::new();
    // Guards that disable the original arms for the mutants that delete them.
    let mut kept = Vec::new();
    for rule in switches(group) {
        let new = mutated(lines, group, rule);
        if new.trim().is_empty() {
            kept.push(format!("!{rule}"));
        } else {
            text += &guarded(&new, rule);
        }
    }
    text + &if kept.is_empty() {
        old.to_string()
    } else {
        guarded(old, &kept.join(" && "))
    }
}

/// Adds a condition to the guard of each arm.
fn guarded(arms: &str, condition: &str) -> String {
    let mut text = String::new();
    // The current arm's pattern so far, and its body once `=>` has been seen.
    let mut head = String::new();
    let mut body = None;
    for line in arms.lines().filter(|line| is_code(&line)) {
        let rest = match (&mut body, line.find("=>")) {
            (None, None) => {
                head += line;
                continue;
            }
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
            (Some(_), _) => line,
        };
        text += rest;
        text.push('\n');
        let body_so_far = body.get_or_insert_default();
        *body_so_far += rest;
        // The arm ends once its brackets are closed and the line ends with a terminator.
        if is_balanced(body_so_far) && rest.ends_with([',', '}']) {
            body = None;
        }
    }
    text
}
