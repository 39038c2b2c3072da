//! Rejects project jargon in Rust sources. `xtask/terms.txt` lists the words, the standard terms to
//! use instead, and the released names that are exempt.

use std::process::Command;

use anyhow::{Context, Result, ensure};

use crate::workspace::Workspace;

const LIST: &str = include_str!("../../terms.txt");

/// Returns one message per listed word on each line.
pub fn check(workspace: &Workspace) -> Result<Vec<String>> {
    // git finds the few candidate lines much faster than an unoptimized xtask would.
    let mut grep = Command::new("git");
    grep.args("grep --no-color --no-column --line-number --ignore-case".split(' '));
    for (word, _) in rejected_words(LIST) {
        grep.args(["-e", word]);
    }
    let output = grep
        .args(["--", "*.rs", ":!*/generated/*"])
        .current_dir(&workspace.root)
        .output()
        .context("cannot start git")?;
    // Status 1 means that no line matches.
    ensure!(
        matches!(output.status.code(), Some(0 | 1)),
        "`git grep` failed"
    );
    Ok(problems(LIST, &String::from_utf8_lossy(&output.stdout)))
}

/// Each rejected word, with the term to use instead.
fn rejected_words(list: &str) -> impl Iterator<Item = (&str, &str)> {
    list.lines()
        .filter(|line| !line.starts_with('#'))
        .filter_map(|line| line.split_once(" -> "))
}

/// Checks candidate lines in the format `PATH:NUMBER:TEXT`.
fn problems(list: &str, candidates: &str) -> Vec<String> {
    let mut problems = Vec::new();
    for candidate in candidates.lines() {
        let fields: Vec<&str> = candidate.splitn(3, ':').collect();
        let [path, number, text] = fields[..] else {
            continue;
        };
        let mut text = text.to_string();
        for released_name in list.lines().filter_map(|line| line.strip_prefix("allow ")) {
            text = text.replace(released_name, " ");
        }
        let words = lowercase_words(&text);
        for (word, advice) in rejected_words(list) {
            if words.split(' ').any(|found| found == word) {
                problems.push(format!(
                    "{path}:{number}: write \"{advice}\" instead of \"{word}\"; see xtask/terms.txt"
                ));
            }
        }
    }
    problems
}

/// Separates the words of prose and identifiers with spaces: `MAX_TERM` and `MaxTerm` both become
/// `max term`.
fn lowercase_words(text: &str) -> String {
    let mut words = String::new();
    let mut follows_lowercase = false;
    for c in text.chars() {
        if !c.is_ascii_alphabetic() || (follows_lowercase && c.is_ascii_uppercase()) {
            words.push(' ');
        }
        if c.is_ascii_alphabetic() {
            words.push(c.to_ascii_lowercase());
        }
        follows_lowercase = c.is_ascii_lowercase();
    }
    words
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check_line(text: &str) -> Vec<String> {
        let list = "# comment -> ignored\nnap -> sleep\nallow \"nap\"";
        problems(list, &format!("a.rs:7:{text}"))
    }

    #[test]
    fn jargon_is_found_in_prose_and_identifiers() {
        let expected = ["a.rs:7: write \"sleep\" instead of \"nap\"; see xtask/terms.txt"];
        for text in ["// Nap first.", "time::nap()", "MAX_NAP", "ShortNapTimer"] {
            assert_eq!(check_line(text), expected, "{text}");
        }
    }

    #[test]
    fn longer_words_and_released_names_pass() {
        for text in ["let snapshot = 1;", "#[serde(rename = \"nap\")]"] {
            assert!(check_line(text).is_empty(), "{text}");
        }
        // A released name does not exempt the rest of its line.
        assert_eq!(check_line("#[serde(rename = \"nap\")] nap: u64").len(), 1);
    }
}
