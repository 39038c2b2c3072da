//! Checks `TRAPS.md`: each pitfall has one row, the listed tests exist, and every test named after
//! a pitfall is listed.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

/// A pitfall's ID, and the cell that lists its tests.
struct Row {
    id: String,
    coverage: String,
}

impl Row {
    /// The tests it names.
    fn tests(&self) -> BTreeSet<String> {
        let quoted = self.coverage.split('`').skip(1).step_by(2);
        quoted.map(str::to_string).collect()
    }
}

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// Parses the table in `TRAPS.md`, which lists each known Raft pitfall and the tests that cover it.
fn rows() -> Vec<Row> {
    let table =
        fs::read_to_string(root().join("core/tests/traps/TRAPS.md")).expect("the file exists");
    let lines = table.lines().filter_map(|line| line.strip_prefix("| "));
    let cells = lines.map(|line| line.trim_end_matches(" |").split(" | ").collect::<Vec<_>>());
    let rows = cells.filter(|cells| cells[0] != "id");
    let row = |cells: Vec<&str>| {
        let [id, _trap, coverage] = cells[..] else {
            panic!("three columns: {cells:?}");
        };
        Row {
            id: id.to_string(),
            coverage: coverage.to_string(),
        }
    };
    rows.map(row).collect()
}

/// Adds every Rust file below `directory` to `found`.
fn sources(directory: &Path, found: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(directory).expect("the directory exists") {
        let path = entry.expect("readable").path();
        if path.is_dir() {
            sources(&path, found);
        } else if path.extension().is_some_and(|end| end == "rs") {
            found.push(path);
        }
    }
}

/// The directories that contain tests.
const TEST_DIRECTORIES: &[&str] = &["core", "engine", "native", "tests"];

/// The names of all test functions in these directories.
fn tests_of(directories: &[&str]) -> BTreeSet<String> {
    let mut files = Vec::new();
    for directory in directories {
        sources(&root().join(directory), &mut files);
    }
    let mut tests = BTreeSet::new();
    for file in files {
        let text = fs::read_to_string(&file).expect("readable");
        let attributes = text.split("#[");
        let is_test = |part: &&str| part.starts_with("test]") || part.starts_with("tokio::test");
        for part in attributes.filter(is_test) {
            let name = part
                .split_once("fn ")
                .and_then(|(_, rest)| rest.split_once('('));
            tests.extend(name.map(|(name, _)| name.to_string()));
        }
    }
    tests
}

/// The pitfall that a test is named after, such as `E10a` for `e10a_...`.
fn id_in_name(test: &str) -> Option<String> {
    // An ID is a category letter (one of "erldsmcx"), a number and an optional lowercase suffix.
    let (first, _) = test.split_once('_')?;
    let letter = first
        .chars()
        .next()
        .filter(|letter| "erldsmcx".contains(*letter))?;
    let number = first[1..].trim_end_matches(char::is_lowercase);
    let is_id = !number.is_empty() && number.chars().all(|digit| digit.is_ascii_digit());
    is_id.then(|| format!("{}{}", letter.to_uppercase(), &first[1..]))
}

/// All IDs in the table, with ranges expanded.
fn ids(rows: &[Row]) -> Vec<String> {
    let mut ids = Vec::new();
    for row in rows {
        match row.id.split_once(" to ") {
            None => ids.push(row.id.clone()),
            Some((from, to)) => {
                let number = |id: &str| id[1..].parse::<u32>().expect("a number");
                let all = number(from)..=number(to);
                ids.extend(all.map(|n| format!("{}{n}", &from[..1])));
            }
        }
    }
    ids
}

#[test]
fn each_id_has_one_row() {
    let rows = rows();
    let mut expect = Vec::new();
    // Each category's letter and its highest pitfall number.
    for (letter, last) in [
        ("E", 20),
        ("R", 23),
        ("L", 14),
        ("D", 11),
        ("S", 12),
        ("M", 13),
        ("C", 10),
        ("X", 7),
    ] {
        for number in 1..=last {
            match (letter, number) {
                ("E", 10) => expect.extend("abcde".chars().map(|part| format!("E10{part}"))),
                _ => expect.push(format!("{letter}{number}")),
            }
        }
    }
    assert_eq!(ids(&rows), expect);
}

#[test]
fn each_row_lists_a_test_or_a_reason() {
    for row in rows() {
        // A row without tests must say why, with one of these prefixes.
        let reason_prefixes = ["comes with ", "not built: "];
        let has_reason = reason_prefixes
            .iter()
            .any(|start| row.coverage.starts_with(start));
        assert!(
            has_reason || !row.tests().is_empty(),
            "{}: {}",
            row.id,
            row.coverage
        );
    }
}

#[test]
fn listed_tests_exist() {
    let tests = tests_of(TEST_DIRECTORIES);
    for row in rows() {
        for test in row.tests() {
            assert!(tests.contains(&test), "{}: there is no test {test}", row.id);
        }
    }
}

/// Every test whose name starts with a pitfall's ID, such as `e16_`, is listed in that pitfall's
/// row of `TRAPS.md`.
#[test]
fn tests_named_after_an_id_are_listed() {
    let rows = rows();
    let tests_by_id: BTreeMap<&str, BTreeSet<String>> = rows
        .iter()
        .map(|row| (row.id.as_str(), row.tests()))
        .collect();
    let core_tests = tests_of(&["core"]);
    let all = tests_of(TEST_DIRECTORIES);
    // The tests for client (C) and testing (X) pitfalls are outside the core.
    let elsewhere = all
        .iter()
        .filter(|test| id_in_name(test).is_some_and(|id| id.starts_with(['C', 'X'])));
    let pitfall_tests: Vec<(String, &String)> = core_tests
        .iter()
        .chain(elsewhere)
        .filter_map(|test| Some((id_in_name(test)?, test)))
        .collect();
    assert!(
        pitfall_tests.len() > 80,
        "too few pitfall tests were found: {}",
        pitfall_tests.len()
    );
    for (id, test) in pitfall_tests {
        let listed = tests_by_id.get(id.as_str());
        let listed = listed.unwrap_or_else(|| panic!("{test}: there is no line {id}"));
        assert!(
            listed.contains(test),
            "{test} is missing in the line of {id}"
        );
    }
}
