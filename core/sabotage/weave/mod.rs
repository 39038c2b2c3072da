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

pub mod branches;
mod core_crate;
pub mod diff;
mod syntax;

use branches::weave;
use core_crate::{core_switch, root, table};
use diff::{Edit, Mutant, read};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

/// The order determines the `Rule` discriminants, which links store. Add new mutants at the end.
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

const MARK: &str = r#"#[cfg(not(feature = "sabotage"))]"#;
const PATCH: &str = "raftwerk_kv::sabotage::Patch";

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
    for Mutant {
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
) -> Result<Vec<Mutant>, String> {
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

/// Reads a file and normalizes its line endings.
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
fn copy(from: &Path, to: &Path, prefix: &str, rules: &[Mutant]) -> Result<(), String> {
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
