//! Checks that the tests listed in `FIGURE-2.md` exist, and that it lists every `figure_2_` test.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

fn core() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// The text of every source file below a directory.
fn sources(directory: PathBuf) -> String {
    let entries = fs::read_dir(directory).expect("the directory exists");
    let text = |entry: std::io::Result<fs::DirEntry>| {
        let path = entry.expect("readable").path();
        if path.is_dir() {
            sources(path)
        } else {
            fs::read_to_string(path).unwrap_or_default()
        }
    };
    entries.map(text).collect()
}

#[test]
fn listed_tests_exist_and_are_complete() {
    let table =
        fs::read_to_string(core().join("tests/paper/FIGURE-2.md")).expect("the file exists");
    let rows = table.lines().filter(|line| line.starts_with("| "));
    // The table lists test names in backticks, so every second part of a row is a name.
    let listed: BTreeSet<&str> = rows
        .flat_map(|row| row.split('`').skip(1).step_by(2))
        .collect();
    let source = sources(core().join("tests")) + &sources(core().join("src"));
    let tests: BTreeSet<&str> = source
        .split("#[test]")
        .skip(1)
        .filter_map(|part| part.split_once("fn ")?.1.split_once('('))
        .map(|(name, _)| name)
        .collect();
    let unknown: Vec<_> = listed.difference(&tests).collect();
    assert!(unknown.is_empty(), "no such test: {unknown:?}");
    let figure_2_tests = tests.iter().filter(|test| test.starts_with("figure_2_"));
    let missing: Vec<_> = figure_2_tests
        .filter(|test| !listed.contains(*test))
        .collect();
    assert!(missing.is_empty(), "not in FIGURE-2.md: {missing:?}");
}
