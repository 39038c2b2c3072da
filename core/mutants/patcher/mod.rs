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
//! crates per thread (`engine/kv/mutants/switch.rs`).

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
const FILES: [&str; 9] = [
    "build",
    "elections",
    "replication",
    "reads",
    "snapshots",
    "members",
    "disks",
    "availability",
    "adaptive",
];

/// The attribute in `lib.rs` that disables the original of a patched module. The core and the other
/// crates use different ones.
const CORE_MODULE_ATTRIBUTE: &str = "#[cfg(not(mutants))]";
const MODULE_ATTRIBUTE: &str = r#"#[cfg(not(feature = "mutants"))]"#;
/// The type with which the generated code describes a mutant.
const PATCH_TYPE: &str = "raftwerk_kv::mutants::Patch";

/// Writes the patched core into `out`, with the `mutants` module that selects a mutant.
pub fn patch_core(core: &Path, out: &Path) -> Result<(), String> {
    let diffs = FILES.map(|name| core.join("mutants").join(name).with_extension("diff"));
    let mutants = read_diffs(core, &diffs, core_switch)?;
    let mut root_source = patch_modules(core, out, &mutants, CORE_MODULE_ATTRIBUTE)?;
    root_source += "#[allow(missing_docs)]\nmod mutants;\npub use mutants::{Broken, Edit, Rule};\n";
    let switches = read_text(&core.join("mutants/switches.rs"))? + &rule_enum(&mutants);
    write(&out.join("mutants.rs"), &switches)?;
    write(&out.join("mutated.rs"), &root_source)
}

/// Writes any other patched crate into `out`, with a `MUTANTS` constant that lists its mutants.
pub fn patch_crate(package: &Path, out: &Path) -> Result<(), String> {
    let mut diffs = list_sorted(&package.join("mutants"))?;
    diffs.retain(|path| path.extension().is_some_and(|ext| ext == "diff"));
    let mutants = read_diffs(package, &diffs, |name| {
        format!("raftwerk_kv::mutants::is_active({name:?})")
    })?;
    let mut root_source = patch_modules(package, out, &mutants, MODULE_ATTRIBUTE)?;
    let directory = package.file_name().unwrap_or_default().display();
    let mut patches = String::new();
    // The edits of the pseudo-mutant `always` cannot be switched off, so they are not listed.
    for mutant in mutants.iter().filter(|mutant| mutant.name != "always") {
        let mut diff = String::new();
        for Edit { file, lines } in &mutant.edits {
            diff += &format!("--- {directory}/src/{file}\n{}\n", lines.join("\n"));
        }
        patches += &format!(
            "{PATCH_TYPE} {{ name: {:?}, section: {:?}, behavior: {:?}, diff: {diff:?} }},\n",
            mutant.name, mutant.section, mutant.behavior
        );
    }
    root_source += &format!(
        "/// This crate's mutants.\npub const MUTANTS: &[{PATCH_TYPE}] = &[\n{patches}];\n"
    );
    write(&out.join("mutated.rs"), &root_source)
}

/// Parses the diff files, and checks that the source files they name exist.
fn read_diffs(
    package: &Path,
    diffs: &[PathBuf],
    switch: fn(&str) -> String,
) -> Result<Vec<Mutant>, String> {
    let mut mutants = Vec::new();
    for path in diffs {
        let parsed = read(&read_text(path)?, switch);
        mutants.extend(parsed.map_err(|err| format!("{}: {err}", path.display()))?);
    }
    for edit in mutants.iter().flat_map(|mutant| &mutant.edits) {
        if !package.join("src").join(&edit.file).is_file() {
            return Err(format!("there is no file src/{}", edit.file));
        }
    }
    Ok(mutants)
}

/// Writes the patched copy of `src` into `out`, and returns the `mod` declarations for that copy:
/// one for each module that has the attribute `marker` in `lib.rs`.
fn patch_modules(
    package: &Path,
    out: &Path,
    mutants: &[Mutant],
    marker: &str,
) -> Result<String, String> {
    let lib = read_text(&package.join("src/lib.rs"))?;
    let mut root_source = String::new();
    for (attribute, module) in lib.lines().zip(lib.lines().skip(1)) {
        if attribute == marker {
            root_source += &format!("#[allow(warnings, clippy::all)]\n{module}\n");
        }
    }
    // An unmarked module would be compiled from the original source, and its mutants would do
    // nothing.
    for file in copy_patched(&package.join("src"), out, "", mutants)? {
        let module = file.split(['/', '.']).next().unwrap_or(&file);
        if !root_source.contains(&format!("mod {module};")) {
            return Err(format!("mark `mod {module};` in src/lib.rs with {marker}"));
        }
    }
    Ok(root_source)
}

/// Reads a file and normalizes its line endings.
fn read_text(path: &Path) -> Result<String, String> {
    let text = fs::read_to_string(path).map(|text| text.replace("\r\n", "\n"));
    text.map_err(|err| format!("cannot read {}: {err}", path.display()))
}

fn write(path: &Path, text: &str) -> Result<(), String> {
    fs::write(path, text).map_err(|err| format!("cannot write {}: {err}", path.display()))
}

/// The sorted entries of a directory.
fn list_sorted(directory: &Path) -> Result<Vec<PathBuf>, String> {
    let paths: io::Result<BTreeSet<_>> =
        fs::read_dir(directory).and_then(|all| all.map(|item| Ok(item?.path())).collect());
    paths
        .map(Vec::from_iter)
        .map_err(|err| format!("cannot list {}: {err}", directory.display()))
}

/// Copies the Rust files in the subdirectory `prefix` of `from` to `to`, recursively, and applies
/// the mutants to them. Returns the relative paths of the files that were changed.
fn copy_patched(
    from: &Path,
    to: &Path,
    prefix: &str,
    mutants: &[Mutant],
) -> Result<Vec<String>, String> {
    fs::create_dir_all(to.join(prefix))
        .map_err(|err| format!("cannot write {}: {err}", to.display()))?;
    let mut changed = Vec::new();
    for path in list_sorted(&from.join(prefix))? {
        let name = format!("{prefix}{}", path.file_name().unwrap_or_default().display());
        if path.is_dir() {
            changed.extend(copy_patched(from, to, &(name + "/"), mutants)?);
        } else if name.ends_with(".rs") {
            let original = read_text(&path)?;
            let patched = apply(&name, &original, mutants)?;
            write(&to.join(&name), &patched)?;
            if patched.trim_end() != original.trim_end() {
                changed.push(name);
            }
        }
    }
    Ok(changed)
}
