//! Checks the whole catalog against the source code that uses it.

use raftwerk_wire::text::Catalog;
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

fn files() -> Vec<&'static str> {
    [
        raftwerk_wire::text::FILES,
        raftwerk_sim::text::FILES,
        raftwerk_bulk::text::FILES,
        super::FILES,
    ]
    .concat()
}

/// The contents of a file, or of all files below a directory.
fn read(path: &Path) -> String {
    match fs::read_dir(path) {
        Ok(entries) => entries.map(|entry| read(&entry.unwrap().path())).collect(),
        Err(_) => fs::read_to_string(path).unwrap(),
    }
}

/// The source code, without comment lines and indentation.
fn source() -> String {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let all = [
        "engine/wire/src",
        "engine/node/src/placement",
        "engine/sim/src",
        "engine/bulk/src",
        "web/src",
    ]
    .map(|path| read(&root.join(path)))
    .concat();
    all.lines()
        .map(str::trim)
        .filter(|line| !line.starts_with("//"))
        .collect()
}

fn placeholders(message: &str) -> BTreeSet<&str> {
    message
        .split('{')
        .skip(1)
        .filter_map(|rest| rest.split(['|', '}']).next())
        .collect()
}

/// The argument names of a macro call, given the source that follows its key.
fn arguments(source: &str) -> BTreeSet<&str> {
    let mut names = BTreeSet::new();
    let mut depth = 0;
    for (at, ch) in source.char_indices() {
        match ch {
            '(' | '[' | '{' => depth += 1,
            ')' if depth == 0 => break,
            ')' | ']' | '}' => depth -= 1,
            ',' if depth == 0 => names.extend(
                source[at + 1..]
                    .split([',', '=', ')'])
                    .next()
                    .map(str::trim),
            ),
            _ => {}
        }
    }
    names.remove("");
    names
}

#[test]
fn keys_are_unique_and_translations_share_placeholders() {
    let mut seen = BTreeSet::new();
    for line in files().into_iter().flat_map(str::lines) {
        assert!(!line.starts_with('[') || seen.insert(line), "{line}");
    }
    for (key, [english, german]) in Catalog::parse(&files()).0 {
        assert!(!english.is_empty() && !german.is_empty(), "{key}");
        assert_eq!(placeholders(english), placeholders(german), "{key}");
    }
}

/// Every `t!` and `reason!` call in the source names a known message and passes exactly its
/// placeholders.
#[test]
fn calls_match_the_catalog() {
    let source = source();
    let catalog = Catalog::parse(&files());
    let calls = ["t!(\"", "reason!(\""].map(|call| source.match_indices(call));
    for (at, call) in calls.into_iter().flatten() {
        // Skip other macros whose name ends in `t`, such as `format!`.
        if !source[..at].ends_with(char::is_alphanumeric) {
            let (key, rest) = source[at + call.len()..].split_once('"').unwrap();
            assert_eq!(
                catalog.find(key).map(placeholders),
                Some(arguments(rest)),
                "{key}"
            );
        }
    }
}

#[test]
fn every_message_is_used() {
    let source = source();
    let literals = BTreeSet::from_iter(source.split('"'));
    let rules = Path::new(env!("CARGO_MANIFEST_DIR")).join("../static/rules");
    for key in Catalog::parse(&files()).0.into_keys() {
        // The keys of mutants and checks are built at run time, so they are not string literals.
        let used = match key.split_once('.') {
            Some(("mutant", name)) => rules.join(format!("{name}.json")).exists(),
            Some(("check", _)) => literals.contains(key.trim_end_matches(".title")),
            _ => literals.contains(key),
        };
        assert!(used, "{key}");
    }
}
