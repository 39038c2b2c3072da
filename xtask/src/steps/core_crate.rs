//! Checks `raftwerk-core` as a published crate: its package, its rustdoc and its API compatibility.

use super::Outcome;
use super::upgrade::LAST_RELEASE;
use crate::workspace::{Workspace, run_checked};
use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

/// Checks that the package has no mutation testing machinery, can be published, and has clean rustdoc.
pub fn package(workspace: &Workspace) -> Result<Outcome> {
    let cargo = |args: &str| {
        let mut cargo = workspace.cargo();
        cargo.args(args.split(' ')).args(["-p", "raftwerk-core"]);
        cargo
    };
    let list = cargo("package --list --allow-dirty").output()?;
    ensure!(list.status.success(), "`cargo package --list` failed");
    for file in String::from_utf8(list.stdout)?.lines() {
        let is_unwanted = file == "build.rs" || file.starts_with("mutants");
        ensure!(!is_unwanted, "the core's package must not contain {file}");
    }
    run_checked(&mut cargo("publish --dry-run --allow-dirty --all-features"))?;
    run_checked(
        cargo("doc --no-deps --features serde")
            .env("RUSTDOCFLAGS", super::rust::lint_level(workspace)?),
    )?;
    Ok(Outcome::Passed)
}

/// Checks that everything in the baseline's public API still exists unchanged.
///
/// It compares rustdoc's JSON output, as `cargo-semver-checks` does, but is stricter: any change to a
/// signature fails, even a compatible one.
pub fn semver(workspace: &Workspace) -> Result<Outcome> {
    let mut git = workspace.command("git");
    if !git
        .args(["cat-file", "-e", LAST_RELEASE])
        .status()?
        .success()
    {
        let reason =
            format!("commit {LAST_RELEASE} is not in this clone: run `git fetch --unshallow`");
        return Ok(Outcome::Skipped(reason));
    }
    let baseline = workspace.target.join("semver/baseline");
    workspace.export(LAST_RELEASE, &baseline)?;
    let released = public_api(&rustdoc_json(workspace, &baseline)?);
    let current = public_api(&rustdoc_json(workspace, &workspace.root)?);
    // An unknown JSON format must not pass as an empty API.
    for expected in [
        "::Raft::propose ",
        "::Body::Append::commit ",
        "::Raft: Send ",
    ] {
        let is_found = released.iter().any(|item| item.contains(expected));
        ensure!(
            is_found,
            "cannot find `{expected}` in rustdoc's JSON output"
        );
    }
    let broken = Vec::from_iter(released.difference(&current));
    ensure!(
        broken.is_empty(),
        "removed or changed since {LAST_RELEASE:.8}: {broken:#?}"
    );
    println!("all {} released API items are unchanged", released.len());
    Ok(Outcome::Passed)
}

/// Runs rustdoc on the core in the checkout at `root`, and returns its JSON output.
fn rustdoc_json(workspace: &Workspace, root: &Path) -> Result<Value> {
    // JSON output is unstable, and needs `RUSTC_BOOTSTRAP`. Setting that variable reruns build
    // scripts, so use a separate target directory to keep the main one valid.
    let target = workspace.target.join("semver/target");
    let output = target.join("doc/raftwerk_core.json");
    // The baseline and the current version both write this file. Remove it, so that Cargo does not
    // take the other version's output for up to date.
    if output.exists() {
        fs::remove_file(&output)?;
    }
    let args =
        "rustdoc -p raftwerk-core --lib --features serde -Z unstable-options --output-format json";
    let mut cargo = workspace.cargo();
    cargo.args(args.split(' ')).current_dir(root);
    run_checked(
        cargo
            .env("RUSTC_BOOTSTRAP", "1")
            .env("CARGO_TARGET_DIR", &target),
    )?;
    let json = fs::read(&output).context("rustdoc wrote no JSON")?;
    Ok(serde_json::from_slice(&json)?)
}

/// Describes the API with one line per public item and trait implementation.
fn public_api(doc: &Value) -> BTreeSet<String> {
    let mut api = BTreeSet::new();
    describe(&doc["index"], &doc["root"], "", &mut api);
    api
}

/// Adds the item `id` of rustdoc's `index` to `api`, followed by its children. `parent` is the path
/// of the enclosing item.
fn describe(index: &Value, id: &Value, parent: &str, api: &mut BTreeSet<String>) {
    let item = &index[id.to_string()];
    // `item["inner"]` has a single field, whose name is the item's kind: `{"struct": {...}}`.
    let Some((kind, inner)) = item["inner"].as_object().and_then(|map| map.iter().next()) else {
        return;
    };
    let mut path = format!("{parent}::{}", item["name"].as_str().unwrap_or_default());
    let mut children = Vec::new();
    match kind.as_str() {
        // A re-export is described as the item that it refers to.
        "use" => return describe(index, &inner["id"], parent, api),
        "module" => children.extend(ids(&inner["items"])),
        // The methods of an inherent impl are listed under their type.
        "impl" if inner["trait"].is_null() => {
            path = parent.to_string();
            children.extend(ids(&inner["items"]));
        }
        "impl" => {
            // A trait impl is one line. Blanket and negative impls are omitted.
            if inner["blanket_impl"].is_null() && inner["is_negative"] == false {
                let implemented = normalize(&inner["trait"]);
                let name = implemented["path"].as_str().unwrap_or_default();
                api.insert(format!("{parent}: {name} {}", implemented["args"]));
            }
        }
        "struct" | "enum" | "variant" => {
            // Only one of these lists exists: an enum's variants, a struct's named fields
            // (`plain`), a variant's named fields (`struct`), or the fields of a tuple.
            let shape = &inner["kind"];
            let lists = [
                &inner["variants"],
                &shape["plain"]["fields"],
                &shape["struct"]["fields"],
                &shape["tuple"],
            ];
            children.extend(lists.into_iter().flat_map(ids));
            // A new variant breaks exhaustive matches, and a new field breaks struct literals. So
            // the type's own line lists its members, and changes if one is added. A struct with
            // private fields allows no literals, so its list is left empty.
            let has_private_fields = shape["plain"]["has_stripped_fields"] == true;
            let members = children.iter().filter(|_| !has_private_fields);
            let names = Vec::from_iter(members.map(|id| &index[id.to_string()]["name"]));
            let is_non_exhaustive = item["attrs"].to_string().contains("non_exhaustive");
            let details = json!([names, is_non_exhaustive, normalize(&inner["generics"])]);
            api.insert(format!("{path} {kind} {details}"));
            children.extend(ids(&inner["impls"]));
        }
        "constant" | "assoc_const" => {
            api.insert(format!("{path} {kind} {}", normalize(&inner["type"])));
        }
        _ => {
            api.insert(format!("{path} {kind} {}", normalize(inner)));
        }
    }
    for child in children {
        describe(index, child, &path, api);
    }
}

fn ids(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// Removes what callers cannot observe from a signature: IDs, module paths and parameter names.
fn normalize(value: &Value) -> Value {
    match value {
        Value::Array(items) => items.iter().map(normalize).collect(),
        Value::Object(fields) => {
            let fields = fields.iter().filter(|(key, _)| *key != "id");
            Value::from_iter(fields.map(|(key, field)| {
                let field = match (key.as_str(), field) {
                    ("path", Value::String(path)) => path.rsplit("::").next().into(),
                    // A function's inputs are `[name, type]` pairs, and a closure's are plain types.
                    ("inputs", Value::Array(inputs)) => {
                        let types = inputs.iter().map(|input| input.get(1).unwrap_or(input));
                        types.map(normalize).collect()
                    }
                    _ => normalize(field),
                };
                (key.clone(), field)
            }))
        }
        _ => value.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ALL_PUBLIC: bool = false;
    const SOME_PRIVATE: bool = true;

    /// The API of a crate with one struct, whose public fields all have the type `primitive`.
    fn api(fields: &[&str], primitive: &str, has_private_fields: bool) -> BTreeSet<String> {
        // Item 0 is the crate, item 1 is the struct, and the fields follow.
        let ids = Vec::from_iter(2..2 + fields.len());
        let shape = json!({"plain": {"fields": ids, "has_stripped_fields": has_private_fields}});
        let mut index = json!({
            "0": {"name": "lib", "inner": {"module": {"items": [1]}}},
            "1": {"name": "Config", "inner": {"struct": {"kind": shape}}},
        });
        for (id, name) in ids.iter().zip(fields) {
            let inner = json!({"struct_field": {"primitive": primitive}});
            index[id.to_string()] = json!({"name": name, "inner": inner});
        }
        public_api(&json!({"root": 0, "index": index}))
    }

    #[test]
    fn detects_breaking_field_changes() {
        // A change is compatible if the released API is a subset of the new one.
        let released = api(&["id"], "u64", ALL_PUBLIC);
        assert!(released.is_subset(&api(&["id"], "u64", ALL_PUBLIC)));
        assert!(!released.is_subset(&api(&[], "u64", ALL_PUBLIC)));
        assert!(!released.is_subset(&api(&["id"], "u32", ALL_PUBLIC)));
        assert!(!released.is_subset(&api(&["id"], "u64", SOME_PRIVATE)));
        assert!(!released.is_subset(&api(&["id", "seed"], "u64", ALL_PUBLIC)));
        // A field may be added only to a struct that already has private fields.
        assert!(api(&["id"], "u64", SOME_PRIVATE).is_subset(&api(
            &["id", "seed"],
            "u64",
            SOME_PRIVATE
        )));
    }
}
