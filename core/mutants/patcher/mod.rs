//! Applies mutants: copies a crate's `src`, with a run-time branch for each change in its `mutants/*.diff`.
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
//! A crate's `lib.rs` marks each patched module with a `cfg` that disables it, and includes the generated
//! `mutated.rs`, which declares the patched copies. The core selects its mutant per node, and the other
//! crates per thread (`kv/mutants/switch.rs`).

pub mod branches;
mod core_crate;
pub mod diff;
mod syntax;

use branches::apply;
use core_crate::{core_switch, rule_enum};
use diff::{Edit, Mutant, read};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

/// The core's diff files. Their order determines the `Rule` discriminants, which are stored in the
/// simulator's shared links, so add new mutants at the end.
const FILES: [&str; 8] = [
    "build",
    "elections",
    "replication",
    "reads",
    "snapshots",
    "members",
    "disks",
    "availability",
];

/// The attribute that marks a patched module in the core, and in the other crates.
const CORE_MARK: &str = "#[cfg(not(mutants))]";
const MARK: &str = r#"#[cfg(not(feature = "mutants"))]"#;
const PATCH: &str = "raftwerk_kv::mutants::Patch";

/// Writes the patched core into `out`, with the `mutants` module that selects a mutant.
pub fn patch_core(core: &Path, out: &Path) -> Result<(), String> {
    let diffs = FILES.map(|name| core.join("mutants").join(name).with_extension("diff"));
    let mutants = read_diffs(core, &diffs, core_switch)?;
    let mut root = patch_modules(core, out, &mutants, CORE_MARK)?;
    root += "#[allow(missing_docs)]\nmod mutants;\npub use mutants::{Broken, Edit, Rule};\n";
    let switches = text(&core.join("mutants/switches.rs"))? + &rule_enum(&mutants);
    write(&out.join("mutants.rs"), &switches)?;
    write(&out.join("mutated.rs"), &root)
}

/// Writes any other patched crate into `out`, with a `MUTANTS` constant that lists its mutants.
pub fn patch_crate(package: &Path, out: &Path) -> Result<(), String> {
    let mut diffs = list(&package.join("mutants"))?;
    diffs.retain(|path| path.extension().is_some_and(|ext| ext == "diff"));
    let mutants = read_diffs(package, &diffs, |name| {
        format!("raftwerk_kv::mutants::is_active({name:?})")
    })?;
    let mut root = patch_modules(package, out, &mutants, MARK)?;
    let directory = package.file_name().unwrap_or_default().display();
    let mut patches = String::new();
    // The edits named `always` are unconditional, so they are not listed as a mutant.
    for mutant in mutants.iter().filter(|mutant| mutant.name != "always") {
        let mut diff = String::new();
        for Edit { file, lines } in &mutant.edits {
            diff += &format!("--- {directory}/src/{file}\n{}\n", lines.join("\n"));
        }
        patches += &format!(
            "{PATCH} {{ name: {:?}, section: {:?}, behavior: {:?}, diff: {diff:?} }},\n",
            mutant.name, mutant.section, mutant.behavior
        );
    }
    root +=
        &format!("/// This crate's mutants.\npub const MUTANTS: &[{PATCH}] = &[\n{patches}];\n");
    write(&out.join("mutated.rs"), &root)
}

/// Parses the diff files, and checks that the source files they name exist.
fn read_diffs(
    package: &Path,
    diffs: &[PathBuf],
    switch: fn(&str) -> String,
) -> Result<Vec<Mutant>, String> {
    let mut mutants = Vec::new();
    for path in diffs {
        let parsed = read(&text(path)?, switch);
        mutants.extend(parsed.map_err(|err| format!("{}: {err}", path.display()))?);
    }
    for edit in mutants.iter().flat_map(|mutant| &mutant.edits) {
        if !package.join("src").join(&edit.file).is_file() {
            return Err(format!("there is no file src/{}", edit.file));
        }
    }
    Ok(mutants)
}

/// Writes the patched copy of `src`, and returns the declarations of the modules that carry `mark`.
fn patch_modules(
    package: &Path,
    out: &Path,
    mutants: &[Mutant],
    mark: &str,
) -> Result<String, String> {
    let lib = text(&package.join("src/lib.rs"))?;
    let mut root = String::new();
    for (attribute, module) in lib.lines().zip(lib.lines().skip(1)) {
        if attribute == mark {
            root += &format!("#[allow(warnings, clippy::all)]\n{module}\n");
        }
    }
    // An unmarked module would be compiled from the original source, and its mutants would do
    // nothing.
    for file in copy(&package.join("src"), out, "", mutants)? {
        let module = file.split(['/', '.']).next().unwrap_or(&file);
        if !root.contains(&format!("mod {module};")) {
            return Err(format!("mark `mod {module};` in src/lib.rs with {mark}"));
        }
    }
    Ok(root)
}

/// Reads a file and normalizes its line endings.
fn text(path: &Path) -> Result<String, String> {
    let text = fs::read_to_string(path).map(|text| text.replace("\r\n", "\n"));
    text.map_err(|err| format!("cannot read {}: {err}", path.display()))
}

fn write(path: &Path, text: &str) -> Result<(), String> {
    fs::write(path, text).map_err(|err| format!("cannot write {}: {err}", path.display()))
}

/// The sorted entries of a directory.
fn list(directory: &Path) -> Result<Vec<PathBuf>, String> {
    let paths: io::Result<BTreeSet<_>> =
        fs::read_dir(directory).and_then(|all| all.map(|item| Ok(item?.path())).collect());
    paths
        .map(Vec::from_iter)
        .map_err(|err| format!("cannot list {}: {err}", directory.display()))
}

/// Copies and patches the Rust files below `prefix`. Returns the names of those that changed.
fn copy(from: &Path, to: &Path, prefix: &str, mutants: &[Mutant]) -> Result<Vec<String>, String> {
    fs::create_dir_all(to.join(prefix))
        .map_err(|err| format!("cannot write {}: {err}", to.display()))?;
    let mut changed = Vec::new();
    for path in list(&from.join(prefix))? {
        let name = format!("{prefix}{}", path.file_name().unwrap_or_default().display());
        if path.is_dir() {
            changed.extend(copy(from, to, &(name + "/"), mutants)?);
        } else if name.ends_with(".rs") {
            let original = text(&path)?;
            let patched = apply(&name, &original, mutants)?;
            write(&to.join(&name), &patched)?;
            if patched.trim_end() != original.trim_end() {
                changed.push(name);
            }
        }
    }
    Ok(changed)
}
