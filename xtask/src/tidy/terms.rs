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
        // Without a final "y", the pattern also matches a plural in "ies".
        grep.args(["-e", word.trim_suffix('y')]);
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
        // `allow` lines exempt names that users rely on, and that therefore cannot change.
        for allowed in list.lines().filter_map(|line| line.strip_prefix("allow ")) {
            text = text.replace(allowed, " ");
        }
        let words = lowercase_words(&text);
        for (word, advice) in rejected_words(list) {
            if words.split(' ').any(|found| is_form_of(found, word)) {
                problems.push(format!(
                    "{path}:{number}: write \"{advice}\" instead of \"{word}\"; see xtask/terms.txt"
                ));
            }
        }
    }
    problems
}

/// Whether `found` is `word` or its regular plural.
fn is_form_of(found: &str, word: &str) -> bool {
    if let Some(suffix) = found.strip_prefix(word) {
        let takes_es = ["s", "x", "z", "ch", "sh"]
            .iter()
            .any(|end| word.ends_with(end));
        return suffix.is_empty() || suffix == if takes_es { "es" } else { "s" };
    }
    word.strip_suffix('y')
        .is_some_and(|stem| found.strip_prefix(stem) == Some("ies"))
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
    fn plurals_are_found() {
        for text in ["// Two naps.", "MAX_NAPS", "NapsTaken"] {
            assert_eq!(check_line(text).len(), 1, "{text}");
        }
        for (plural, word) in [("boxes", "box"), ("copies", "copy"), ("keys", "key")] {
            assert!(is_form_of(plural, word), "{plural}");
        }
        for (other, word) in [("napes", "nap"), ("napkins", "nap"), ("cop", "copy")] {
            assert!(!is_form_of(other, word), "{other}");
        }
    }

    #[test]
    fn longer_words_and_allowed_names_pass() {
        for text in ["let snapshot = 1;", "#[serde(rename = \"nap\")]"] {
            assert!(check_line(text).is_empty(), "{text}");
        }
        // An allowed name does not exempt the rest of its line.
        assert_eq!(check_line("#[serde(rename = \"nap\")] nap: u64").len(), 1);
    }
}
