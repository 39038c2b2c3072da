//! `cargo test -p CRATE` must reuse what `cargo test` has built. See `tests/features`.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

fn cargo(args: &[&str]) -> String {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.current_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join(".."));
    let output = cargo.args(args).output().expect("cargo starts");
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).expect("cargo prints text")
}

/// Returns one line per dependency of the selected packages, with its enabled features.
fn resolved_features(selection: &[&str]) -> BTreeSet<String> {
    let tree = ["tree", "--prefix=none", "--format={p} [{f}]"];
    let lines = cargo(&[&tree, selection].concat());
    let lines = lines.lines().map(|line| line.trim_end_matches(" (*)"));
    lines.map(String::from).collect()
}

#[test]
fn each_default_crate_resolves_the_same_features_alone() {
    check_target("host-tuple");
}

/// CI also runs the test above on macOS, where some crates have other dependencies.
#[test]
fn each_default_crate_resolves_the_same_features_alone_on_macos() {
    check_target("aarch64-apple-darwin");
}

fn check_target(target: &str) {
    let together = resolved_features(&["--target", target]);
    let members = cargo(&["tree", "--depth=0", "--prefix=none"]);
    let members = Vec::from_iter(members.lines().filter_map(|line| line.split_once(' ')));
    assert!(!members.is_empty());
    for (name, _) in members {
        let alone = resolved_features(&["--target", target, "-p", name]);
        let differing = Vec::from_iter(alone.difference(&together));
        assert!(
            differing.is_empty(),
            "{name} alone builds these with fewer features than `cargo tree --format '{{p}} {{f}}'` \
             shows. Add the missing ones to tests/features/Cargo.toml: {differing:#?}"
        );
    }
}
