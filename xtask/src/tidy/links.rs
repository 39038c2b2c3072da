//! Finds broken references: Markdown links, manual paths in any file, and source paths in the manual.
//!
//! External URLs are not fetched, so the check works offline.

use super::{Files, extension, markdown};

/// These contain paths that need not exist: the output of old releases, and this checker's test data.
const FIXTURES: [&str; 2] = ["native/tests/released/", "xtask/src/tidy/"];

/// In these guides, every relative path in backticks refers to the repository.
const GUIDES: [&str; 2] = ["ARCHITECTURE.md", "CONTRIBUTING.md"];

/// Returns one message per broken reference.
pub fn check(files: &Files) -> Vec<String> {
    let mut problems = Vec::new();
    for (path, text) in files {
        if FIXTURES.iter().any(|prefix| path.starts_with(prefix)) {
            continue;
        }
        let mentions = manual_paths(text).filter(|target| !exists(files, target));
        let mut broken: Vec<String> = mentions.map(String::from).collect();
        if extension(path) == "md" {
            // A link with a colon is a URL, and is not checked.
            broken.extend(markdown::links(text).into_iter().filter(|link| {
                !link.contains(':') && !resolve(path, link).is_some_and(|to| exists(files, &to))
            }));
            // A guide is a page for contributors, such as ARCHITECTURE.md.
            let is_guide = GUIDES.contains(&path.as_str());
            if is_guide || path.starts_with("docs/") {
                broken.extend(missing_sources(files, text, is_guide));
            }
        }
        broken.sort();
        broken.dedup();
        problems.extend(
            broken
                .iter()
                .map(|to| format!("{path}: broken reference to {to}")),
        );
    }
    problems
}

/// Makes a link relative to the repository root. Returns `None` if it leaves the repository.
fn resolve(page: &str, link: &str) -> Option<String> {
    if link.starts_with('#') {
        return Some(format!("{page}{link}"));
    }
    let mut parts: Vec<&str> = page.split('/').collect();
    parts.pop();
    for part in link.split('/').filter(|part| *part != ".") {
        if part == ".." {
            parts.pop()?;
        } else {
            parts.push(part);
        }
    }
    Some(parts.join("/"))
}

/// Whether the target is a file, a directory or a heading.
fn exists(files: &Files, target: &str) -> bool {
    if let Some((path, anchor)) = target.split_once('#') {
        return files
            .get(path)
            .is_some_and(|page| markdown::anchors(page).contains(anchor));
    }
    let directory = format!("{}/", target.trim_end_matches('/'));
    files.contains_key(target) || files.keys().any(|path| path.starts_with(&directory))
}

/// The files under `docs/` that a text mentions, with their anchors.
fn manual_paths(text: &str) -> impl Iterator<Item = &str> {
    let words = text.split(|c: char| !c.is_alphanumeric() && !"/.-_#".contains(c));
    // Skip URLs. The split removes their `https:`, so they start with two slashes.
    words
        .filter(|word| !word.starts_with("//"))
        .filter_map(|word| {
            let (before, _) = word.split_once("docs/")?;
            let path = word[before.len()..].trim_end_matches('.');
            // `docs` must be a whole path component, and the path must name a file.
            ((before.is_empty() || before.ends_with('/')) && path.contains('.')).then_some(path)
        })
}

/// Finds the source paths that a page mentions in backticks but that do not exist. A page may also
/// mention a function, as in "`src/a.rs`: `run`". The file must then define that function.
fn missing_sources(files: &Files, page: &str, is_guide: bool) -> Vec<String> {
    let prose = markdown::prose(page);
    let segments: Vec<&str> = prose.split('`').collect();
    let mut missing = Vec::new();
    // Every second segment is inside backticks.
    for (index, path) in segments.iter().enumerate().skip(1).step_by(2) {
        let Some((top_dir, _)) = path.split_once('/') else {
            continue;
        };
        // In a guide for contributors, every path is a source path. Other pages also show keys and
        // data files, so there a path counts only if its first directory exists in the repository.
        let is_source = is_guide || exists(files, top_dir);
        let is_command = path.contains(' ');
        let is_absolute_or_built = top_dir.is_empty() || top_dir == "target";
        if !is_source || is_command || is_absolute_or_built {
            continue;
        }
        if !exists(files, path) {
            missing.push(path.to_string());
        } else if let [between, name, ..] = segments[index + 1..]
            && between.trim() == ":"
            && !name.contains('/')
        {
            // The path is followed by a function name, as in "`src/a.rs`: `run`".
            let source = files.get(*path).map_or("", String::as_str);
            if !['(', '<']
                .iter()
                .any(|next| source.contains(&format!("fn {name}{next}")))
            {
                missing.push(format!("{name} in {path}"));
            }
        }
    }
    missing
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tidy::files;

    /// The broken references in a file with this path and text, in a repository with two other
    /// files.
    fn broken(path: &str, text: &str) -> Vec<String> {
        let files = files(&[
            ("docs/a.md", "# Title"),
            ("src/a.rs", "fn run() {}"),
            (path, text),
        ]);
        let prefix = format!("{path}: broken reference to ");
        check(&files)
            .iter()
            .map(|line| line.replace(&prefix, ""))
            .collect()
    }

    #[test]
    fn links_need_an_existing_file_and_heading() {
        // The links in the first line are valid, and those in the second are broken.
        let page = "# Here\n[](#here) [](../a.md#title) [](./b.md) [](../../src/) [](https://example.org/docs/x.md)\n\
                    [](#title) [](../../../src) [](../A.md) [](../a.md#here) [](a.md)";
        let expected = ["#title", "../../../src", "../A.md", "../a.md#here", "a.md"];
        assert_eq!(broken("docs/use/b.md", page), expected);
    }

    #[test]
    fn manual_paths_are_checked_in_any_file() {
        let text =
            "See docs/a.md. (docs/a.md#title) docs/ rustdocs/x.md \"../docs/b.md\" docs/a.md#gone.";
        assert_eq!(broken("alerts.yml", text), ["docs/a.md#gone", "docs/b.md"]);
    }

    #[test]
    fn source_paths_and_functions_must_exist() {
        let page = "`src/a.rs`: `run`, `src/gone.rs`, `src/a.rs`:\n`ru`, `/v1/kv`, `target/checks`, `src/`, `gone/`";
        // In a guide such as ARCHITECTURE.md, every path must exist. On other pages, `gone/` could
        // be a key, because no top-level directory has that name.
        let expected = ["gone/", "ru in src/a.rs", "src/gone.rs"];
        assert_eq!(broken("ARCHITECTURE.md", page), expected);
        assert_eq!(broken("docs/b.md", page), expected[1..]);
    }
}
