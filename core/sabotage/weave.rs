//! Applies mutants: copies a crate's `src`, with a run-time branch for each change in its `sabotage/*.diff`.
//!
//! ```diff
//! # e5-length (P5.4.1): Logs are compared by length alone.
//! --- election.rs
//! -    theirs < mine
//! +    theirs.index < mine.index
//! ```
//!
//! The first line names the rule, its section, and what happens without it. The text must be in the file
//! exactly once, so the build fails when a rule has moved. Indentation does not matter. Two names are
//! special: `always` is a plain change, and `any-rule` applies while any rule is broken.
//!
//! The core selects its mutant per node, and the other crates per thread (`kv/sabotage/switch.rs`). Their
//! `lib.rs` marks each patched module with `#[cfg(not(feature = "sabotage"))]`.
//!
//! A branch must hold whole statements, so each difference grows until it does. This relies on the
//! indentation that rustfmt gives.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::{fs, io};

/// In the order of the table of rules.
const FILES: [&str; 7] = [
    "build",
    "elections",
    "replication",
    "reads",
    "snapshots",
    "members",
    "disks",
];

const MARK: &str = r#"#[cfg(not(feature = "sabotage"))]"#;
const PATCH: &str = "raftwerk_kv::sabotage::Patch";

/// A mutant.
#[derive(Debug)]
pub struct Rule {
    name: String,
    section: String,
    what: String,
    /// An expression that is true while the mutant is active.
    switch: String,
    edits: Vec<Edit>,
}

/// One place in the source. Each line begins with ` `, `-` or `+`.
#[derive(Debug)]
struct Edit {
    file: String,
    lines: Vec<String>,
}

/// An edit with its place in the file.
#[derive(Clone, Debug)]
struct PlacedEdit<'a> {
    rule: &'a Rule,
    /// The lines that change, and what takes their place.
    changed: Range<usize>,
    new: Vec<&'a str>,
    /// The lines that get branches.
    span: Range<usize>,
    kind: Kind,
}

/// What a branch holds.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Kind {
    /// Whole statements.
    Statements,
    /// Arms of a `match`.
    Arms,
    /// The condition of an `if`.
    Condition,
}

/// Writes the patched core and its root, `core.rs`, into a directory.
pub fn weave_core(core: &Path, out: &Path) -> Result<(), String> {
    let diffs = FILES.map(|name| core.join("sabotage").join(name).with_extension("diff"));
    let rules = patch(core, out, &diffs, core_switch)?;
    let switches = text(&core.join("sabotage/switches.rs"))? + &table(&rules);
    write(&out.join("sabotage.rs"), &switches)?;
    write(
        &out.join("core.rs"),
        &root(&text(&core.join("src/lib.rs"))?)?,
    )
}

/// Writes a patched crate into a directory. `mutated.rs` declares its marked modules and lists its mutants.
pub fn weave_crate(package: &Path, out: &Path) -> Result<(), String> {
    let mut diffs = list(&package.join("sabotage"))?;
    diffs.retain(|path| path.extension().is_some_and(|it| it == "diff"));
    let rules = patch(package, out, &diffs, |name| {
        format!("raftwerk_kv::sabotage::is_active({name:?})")
    })?;
    let lib = text(&package.join("src/lib.rs"))?;
    let marked = lib
        .lines()
        .zip(lib.lines().skip(1))
        .filter(|(line, _)| *line == MARK);
    let mut root = String::from_iter(
        marked.map(|(_, module)| format!("#[allow(warnings, clippy::all)]\n{module}\n")),
    );
    let directory = package.file_name().unwrap_or_default().display();
    let mut patches = String::new();
    for Rule {
        name,
        section,
        what,
        edits,
        ..
    } in &rules
    {
        let mut diff = String::new();
        for Edit { file, lines } in edits {
            let module = file.split(['/', '.']).next().unwrap_or(file);
            if !root.contains(&format!("mod {module};")) {
                return Err(format!(
                    "{name}: mark `mod {module};` in src/lib.rs with {MARK}"
                ));
            }
            diff += &format!("--- {directory}/src/{file}\n{}\n", lines.join("\n"));
        }
        if name != "always" {
            patches += &format!(
                "{PATCH} {{ name: {name:?}, section: {section:?}, behavior: {what:?}, diff: {diff:?} }},\n"
            );
        }
    }
    root +=
        &format!("/// This crate's mutants.\npub const MUTANTS: &[{PATCH}] = &[\n{patches}];\n");
    write(&out.join("mutated.rs"), &root)
}

/// Reads the diffs, and writes the patched copy of `src`.
fn patch(
    package: &Path,
    out: &Path,
    diffs: &[PathBuf],
    switch: fn(&str) -> String,
) -> Result<Vec<Rule>, String> {
    let (source, mut rules) = (package.join("src"), Vec::new());
    for path in diffs {
        rules.extend(
            read(&text(path)?, switch).map_err(|why| format!("{}: {why}", path.display()))?,
        );
    }
    if let Some(edit) = rules
        .iter()
        .flat_map(|it| &it.edits)
        .find(|it| !source.join(&it.file).is_file())
    {
        return Err(format!("there is no file src/{}", edit.file));
    }
    copy(&source, out, "", &rules)?;
    Ok(rules)
}

/// The text of a file, with the same line ends whichever an editor on Windows has saved.
fn text(path: &Path) -> Result<String, String> {
    let text = fs::read_to_string(path).map(|text| text.replace("\r\n", "\n"));
    text.map_err(|why| format!("cannot read {}: {why}", path.display()))
}

fn write(path: &Path, text: &str) -> Result<(), String> {
    fs::write(path, text).map_err(|why| format!("cannot write {}: {why}", path.display()))
}

/// The sorted entries of a directory.
fn list(directory: &Path) -> Result<Vec<PathBuf>, String> {
    let paths: io::Result<BTreeSet<_>> =
        fs::read_dir(directory).and_then(|all| all.map(|it| Ok(it?.path())).collect());
    paths
        .map(Vec::from_iter)
        .map_err(|why| format!("cannot list {}: {why}", directory.display()))
}

/// Patches the Rust files below `prefix`.
fn copy(from: &Path, to: &Path, prefix: &str, rules: &[Rule]) -> Result<(), String> {
    fs::create_dir_all(to.join(prefix))
        .map_err(|why| format!("cannot write {}: {why}", to.display()))?;
    for path in list(&from.join(prefix))? {
        let name = format!("{prefix}{}", path.file_name().unwrap_or_default().display());
        if path.is_dir() {
            copy(from, to, &(name + "/"), rules)?;
        } else if name.ends_with(".rs") {
            write(&to.join(&name), &weave(&name, &text(&path)?, rules)?)?;
        }
    }
    Ok(())
}

/// Parses a diff file. `switch` turns a mutant's name into the condition of its branches.
pub fn read(text: &str, switch: fn(&str) -> String) -> Result<Vec<Rule>, String> {
    let mut rules: Vec<Rule> = Vec::new();
    for line in text.lines().filter(|line| !line.is_empty()) {
        if let Some(title) = line.strip_prefix("# ") {
            let (name, what) = title
                .split_once(": ")
                .ok_or(format!("no sentence: {line}"))?;
            let (name, section) = name.split_once(" (").unwrap_or((name, ")"));
            rules.push(Rule {
                name: name.to_string(),
                section: section.trim_end_matches(')').to_string(),
                what: what.to_string(),
                switch: switch(name),
                edits: Vec::new(),
            });
            continue;
        }
        let edits = &mut rules
            .last_mut()
            .ok_or(format!("no rule before {line:?}"))?
            .edits;
        if let Some(file) = line.strip_prefix("--- ") {
            let (file, lines) = (file.to_string(), Vec::new());
            edits.push(Edit { file, lines });
        } else {
            let edit = edits.last_mut().ok_or(format!("no file before {line:?}"))?;
            edit.lines.push(line.to_string());
        }
    }
    Ok(rules)
}

impl Edit {
    /// The lines that stand in the file, or those that take their place; without indentation.
    fn side(&self, other: char) -> Vec<&str> {
        let lines = self.lines.iter().filter(|line| !line.starts_with(other));
        lines.map(|line| line[1..].trim()).collect()
    }

    /// Where the edit applies: the lines that change, and the new ones.
    fn find(&self, lines: &[&str]) -> Result<(Range<usize>, Vec<&str>), String> {
        let (old, new) = (self.side('+'), self.side('-'));
        let is_here = |window: &[&str]| {
            window
                .iter()
                .zip(&old)
                .all(|(line, old)| line.trim() == *old)
        };
        let mut places = lines.windows(old.len()).enumerate();
        let mut places = places.by_ref().filter(|(_, window)| is_here(window));
        let (Some((at, _)), None) = (places.next(), places.next()) else {
            return Err(format!(
                "update the diff in `sabotage/`; this text must occur exactly once:\n{}",
                old.join("\n")
            ));
        };
        let same = |(old, new): &(&&str, &&str)| old == new;
        let head = old.iter().zip(&new).take_while(same).count();
        let tails = old[head..].iter().rev().zip(new[head..].iter().rev());
        let tail = tails.take_while(same).count();
        let changed = at + head..at + old.len() - tail;
        Ok((changed, new[head..new.len() - tail].to_vec()))
    }
}

/// A file with a branch for each rule that it holds.
pub fn weave(file: &str, text: &str, rules: &[Rule]) -> Result<String, String> {
    let mut text = text.to_string();
    let failed = |rule: &Rule, why| format!("sabotage: {}: src/{file}: {why}", rule.name);
    let edits = |always: bool| {
        let rules = rules
            .iter()
            .filter(move |rule| (rule.name == "always") == always);
        let all = rules.flat_map(|rule| rule.edits.iter().map(move |edit| (rule, edit)));
        all.filter(|(_, edit)| edit.file == file)
    };
    for (rule, edit) in edits(true) {
        let lines: Vec<&str> = text.lines().collect();
        let (changed, new) = edit.find(&lines).map_err(|why| failed(rule, why))?;
        text = [&lines[..changed.start], &new, &lines[changed.end..]]
            .concat()
            .join("\n")
            + "\n";
    }
    let text = enter(file, &text);
    let lines: Vec<&str> = text.lines().collect();
    let mut placed = Vec::new();
    for (rule, edit) in edits(false) {
        let (changed, new) = edit.find(&lines).map_err(|why| failed(rule, why))?;
        let (span, kind) = whole(&lines, &changed, &new)
            .ok_or_else(|| failed(rule, "no statements around it".to_string()))?;
        placed.push(PlacedEdit {
            rule,
            changed,
            new,
            span,
            kind,
        });
    }
    let mut woven = Vec::new();
    let mut done = 0;
    for group in groups(&lines, placed) {
        let span = group[0].span.clone();
        woven.extend(lines[done..span.start].iter().map(|line| line.to_string()));
        woven.push(branches(&lines, &group));
        done = span.end;
    }
    woven.extend(lines[done..].iter().map(|line| line.to_string()));
    Ok(woven.join("\n"))
}

// ---------------------------------------------------------------------- statements

fn indent(line: &str) -> usize {
    line.len() - line.trim_start().len()
}

fn is_code(line: &&&str) -> bool {
    !line.trim().is_empty() && !line.trim().starts_with("//")
}

/// Whether the line opens a block of statements, not a `match`, a value or an `impl`.
fn opens_statements(line: &str) -> bool {
    const FIRST: [&str; 11] = [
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
    let opens = FIRST.iter().any(|first| line.starts_with(first)) || line.contains(" = if ");
    line.ends_with('{')
        && (opens
            || ["=> {", "| {", "else {"]
                .iter()
                .any(|end| line.ends_with(end)))
}

/// Whether a statement or an arm at this indentation ends before a line, or its block begins or ends
/// there.
fn is_boundary(lines: &[&str], at: usize, level: usize) -> bool {
    let before = lines[..at].iter().rev().find(is_code);
    let (Some(before), Some(after)) = (before, lines[at..].iter().find(is_code)) else {
        return false;
    };
    let ended = match indent(before) {
        less if less < level => true,
        same if same == level => before.ends_with([';', '}', ',']),
        _ => before.ends_with([';', ',']),
    };
    let goes_on = after
        .trim()
        .starts_with(['}', ')', ']', '{', '.', '&', '|']);
    indent(after) < level || (ended && indent(after) == level && !goes_on)
}

/// `if CONDITION {` or `} else if CONDITION {` in two.
fn condition(line: &str) -> Option<(&str, &str)> {
    let (start, rest) = line.split_once("if ")?;
    let condition = rest
        .strip_suffix(" {")
        .filter(|rest| !rest.contains("let "))?;
    ["", "} else "]
        .contains(&start.trim_start())
        .then_some((start, condition))
}

/// The smallest lines that hold the change and can have branches.
fn whole(lines: &[&str], changed: &Range<usize>, new: &[&str]) -> Option<(Range<usize>, Kind)> {
    if let ([old], [new]) = (&lines[changed.clone()], new)
        && condition(old).is_some()
        && condition(new).is_some()
    {
        return Some((changed.clone(), Kind::Condition));
    }
    let around = changed.start.saturating_sub(1)..changed.end + 1;
    let indents = lines[around].iter().filter(is_code);
    let deepest = indents.map(|line| indent(line)).max()?;
    for level in (4..=deepest).rev().filter(|level| level % 4 == 0) {
        let is_boundary = |at: &usize| is_boundary(lines, *at, level);
        let start = (0..=changed.start).rev().find(is_boundary);
        let end = (changed.end..lines.len()).find(is_boundary);
        let (Some(start), Some(end)) = (start, end) else {
            continue;
        };
        let mut inside = lines[start..end].iter().filter(is_code);
        let mut above = lines[..start].iter().rev().filter(is_code);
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

fn is_balanced(text: &str) -> bool {
    let mut open = 0;
    for letter in text.chars() {
        open += i32::from("([{".contains(letter)) - i32::from(")]}".contains(letter));
        if open < 0 {
            return false;
        }
    }
    open == 0
}

// ------------------------------------------------------------------------ branches

/// Edits that share statements, each with the span of all; in the order of the file.
fn groups<'a>(lines: &[&str], mut placed: Vec<PlacedEdit<'a>>) -> Vec<Vec<PlacedEdit<'a>>> {
    loop {
        placed.sort_by_key(|edit| (edit.span.start, edit.span.end));
        let mut groups: Vec<Vec<PlacedEdit>> = Vec::new();
        for edit in placed {
            let (span, last) = (edit.span.clone(), groups.last_mut());
            match last.filter(|group| span == group[0].span || span.start < group[0].span.end) {
                Some(group) => {
                    let end = group[0].span.end.max(span.end);
                    let all = group[0].span.start..end;
                    let largest = if span == all { &edit } else { &group[0] };
                    let kind = largest.kind;
                    group.push(edit);
                    for edit in group {
                        (edit.span, edit.kind) = (all.clone(), kind);
                    }
                }
                None => groups.push(vec![edit]),
            }
        }
        // What a statement names is used after it, so the branches go on to the end of the block.
        let mut grown = false;
        for group in &mut groups {
            let span = group[0].span.clone();
            let Some(first) = lines[span.clone()].iter().find(is_code) else {
                continue;
            };
            let level = indent(first);
            let names = |line: &&str| indent(line) == level && line.trim().starts_with("let ");
            let any = group[0].kind == Kind::Statements && lines[span.clone()].iter().any(names);
            if !any || named(lines, group).is_some() {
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

/// The statements of a group as they are without one of its rules.
fn without(lines: &[&str], group: &[PlacedEdit], rule: &str) -> String {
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

/// The mutants of a group, identified by their switches.
fn switches<'a>(group: &[PlacedEdit<'a>]) -> BTreeSet<&'a str> {
    group.iter().map(|edit| edit.rule.switch.as_str()).collect()
}

/// What the only statement of a group names, if it does so in every branch, as `let NAME = `.
fn named(lines: &[&str], group: &[PlacedEdit]) -> Option<String> {
    let old = lines[group[0].span.clone()].join("\n");
    let name = split(&old)?.0.to_string();
    let same = |rule: &&str| split(&without(lines, group, rule)).is_some_and(|new| new.0 == name);
    switches(group).iter().all(same).then_some(name)
}

/// `let NAME = VALUE;` in two.
fn split(statement: &str) -> Option<(&str, &str)> {
    let comment = |line: &&str| line.trim().starts_with("//");
    let start = statement
        .lines()
        .take_while(comment)
        .map(|line| line.len() + 1)
        .sum::<usize>();
    let statement = statement.get(start..)?.trim().strip_suffix(';')?;
    let (name, value) = statement.split_once(" = ")?;
    // Two closures never have the same type, so the branches stand inside.
    let inside = value
        .strip_prefix('|')
        .and_then(|rest| rest.find("| "))
        .map_or(0, |end| end + 3);
    let (name, value) = statement.split_at(name.len() + 3 + inside);
    // One statement, and no `let ... else`.
    let one = !value.contains(";\n") || value.ends_with('}');
    (name.starts_with("let ") && one && (value.starts_with("if ") || !value.contains(" else {")))
        .then_some((name, value))
}

fn branches(lines: &[&str], group: &[PlacedEdit]) -> String {
    let old = lines[group[0].span.clone()].join("\n");
    match group[0].kind {
        Kind::Arms => return arms(lines, group, &old),
        Kind::Condition => return conditions(lines, group, &old),
        Kind::Statements => {}
    }
    let name = named(lines, group);
    let part = |text: &str| match &name {
        Some(_) => split(text).map_or(String::new(), |(_, value)| value.to_string()),
        None => text.to_string(),
    };
    let mut text = name.clone().unwrap_or_default();
    for rule in switches(group) {
        let new = part(&without(lines, group, rule));
        text += &format!("if {rule} {{\n{new}\n}} else ");
    }
    text += &format!("{{\n{}\n}}", part(&old));
    text + if name.is_some() { ";" } else { "" }
}

/// The switch of a core mutant.
fn core_switch(rule: &str) -> String {
    match rule {
        "any-rule" => "crate::sabotage::breaks_any()".to_string(),
        _ => format!("crate::sabotage::breaks(crate::Rule::{})", ident(rule)),
    }
}

/// The condition of an `if` depends on what is broken.
fn conditions(lines: &[&str], group: &[PlacedEdit], old: &str) -> String {
    let Some((start, condition_kept)) = condition(old) else {
        unreachable!("it was looked at");
    };
    let mut text = format!("{start}if (");
    for rule in switches(group) {
        let new = without(lines, group, rule);
        let new = condition(new.trim()).map_or("", |(_, condition)| condition);
        text += &format!("if {rule} {{ {new} }} else ");
    }
    text + &format!("{{ {condition_kept} }}) {{")
}

/// Arms of a `match` get conditions: first come those that stand there without a rule.
fn arms(lines: &[&str], group: &[PlacedEdit], old: &str) -> String {
    let (mut text, mut kept) = (String::new(), Vec::new());
    for rule in switches(group) {
        let new = without(lines, group, rule);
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

/// Arms with one more condition each.
fn guarded(arms: &str, condition: &str) -> String {
    let (mut text, mut head, mut body) = (String::new(), String::new(), None);
    for line in arms.lines().filter(|line| is_code(&line)) {
        let rest = match (&mut body, line.find("=>")) {
            (None, None) => {
                head += line;
                continue;
            }
            (None, Some(at)) => {
                head += &line[..at];
                text += &match head.split_once("if ") {
                    // The condition comes first: a guard may do something.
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
        let all = body.get_or_insert_default();
        *all += rest;
        if is_balanced(all) && rest.ends_with([',', '}']) {
            body = None;
        }
    }
    text
}

// ---------------------------------------------------------------------- the others

/// Each public function of a node begins by saying which rule the node breaks. Its invariants are looked
/// at with every rule.
fn enter(file: &str, text: &str) -> String {
    let (mut woven, mut signature) = (String::new(), String::new());
    let mut is_node = false;
    for line in text.lines() {
        woven += line;
        woven.push('\n');
        match line {
            "impl Raft {" => is_node = file != "invariants.rs",
            "}" => is_node = false,
            _ => {}
        }
        if is_node && (line.starts_with("    pub fn ") || !signature.is_empty()) {
            signature += line;
        }
        if !signature.is_empty() && line.ends_with('{') {
            let node = if signature.contains("self") {
                "self."
            } else {
                ""
            };
            let breaking = "let _breaking = crate::sabotage::breaking";
            // Writing to a string cannot fail.
            let _ = writeln!(woven, "        {breaking}(&{node}config);");
            signature.clear();
        }
    }
    woven
}

/// The modules that `lib.rs` names, and the one of the switches.
fn root(lib: &str) -> Result<String, String> {
    let (_, modules) = lib
        .split_once("\n    _ => {\n")
        .ok_or("src/lib.rs: no modules")?;
    let (modules, _) = modules
        .split_once("\n    }\n")
        .ok_or("src/lib.rs: no end of modules")?;
    let mut root = String::new();
    for line in modules.lines().map(str::trim) {
        if line.starts_with("mod ") || line.starts_with("pub mod ") {
            root += "#[allow(warnings, clippy::all)]\n";
        }
        root += line;
        root.push('\n');
    }
    Ok(root + "#[allow(missing_docs)]\nmod sabotage;\npub use sabotage::{Broken, Edit, Rule};\n")
}

/// `e5-length` as `E5Length`.
fn ident(name: &str) -> String {
    let words = name
        .split('-')
        .map(|word| word[..1].to_uppercase() + &word[1..]);
    words.collect()
}

/// The rules as code.
fn table(rules: &[Rule]) -> String {
    let rules: Vec<&Rule> = rules
        .iter()
        .filter(|rule| !rule.section.is_empty())
        .collect();
    let list =
        |part: &dyn Fn(&Rule) -> String| rules.iter().map(|rule| part(rule)).collect::<String>();
    let kinds = list(&|rule| {
        let (name, ident) = (&rule.name, ident(&rule.name));
        format!("#[cfg_attr(feature = \"serde\", serde(rename = {name:?}))] {ident},\n")
    });
    let all = list(&|rule| format!("Rule::{}, ", ident(&rule.name)));
    let names = list(&|rule| format!("{:?}, ", rule.name));
    let sections = list(&|rule| format!("{:?}, ", rule.section));
    let whats = list(&|rule| format!("{:?}, ", rule.what));
    let edits = list(&|rule| {
        let edit = |edit: &Edit| {
            format!(
                "Edit {{ file: {:?}, lines: &{:?} }}, ",
                edit.file, edit.lines
            )
        };
        format!("&[{}], ", rule.edits.iter().map(edit).collect::<String>())
    });
    format!(
        "
/// A rule that a node can break, by the id of its trap.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = \"serde\", derive(serde::Serialize, serde::Deserialize))]
pub enum Rule {{ {kinds} }}

/// A place in the source of the core; each line begins with ` `, `-` or `+`.
#[derive(Clone, Copy, Debug)]
pub struct Edit {{ pub file: &'static str, pub lines: &'static [&'static str] }}

impl Rule {{
    /// Every rule, in the order of the table.
    pub const ALL: &[Rule] = &[{all}];

    /// Its name, which never changes.
    #[must_use]
    pub const fn name(self) -> &'static str {{ [{names}][self as usize] }}

    /// Where it is written: \"P\" the extended Raft paper, \"T\" the thesis, or another paper by its name.
    #[must_use]
    pub const fn section(self) -> &'static str {{ [{sections}][self as usize] }}

    /// What happens without it, in one sentence.
    #[must_use]
    pub const fn what(self) -> &'static str {{ [{whats}][self as usize] }}

    /// What is another in the source without it.
    #[must_use]
    pub const fn edits(self) -> &'static [Edit] {{
        const EDITS: &[&[Edit]] = &[{edits}];
        EDITS[self as usize]
    }}
}}
"
    )
}
