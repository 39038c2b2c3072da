//! A prefix without its slash does not reach the neighbors of its folder.

use super::lock::{output_of, started};
use super::{code, command};
use crate::common::Cluster;

/// Runs a command that must fail, and returns its error.
#[track_caller]
fn rejection(cluster: &Cluster, line: &str) -> String {
    let mut command = command(cluster, &[1], &Vec::from_iter(line.split(' ')));
    let output = command.current_dir(cluster.directory()).output().unwrap();
    assert_eq!(code(&output), 1, "{line}: {output:?}");
    String::from_utf8(output.stderr).unwrap()
}

fn put(cluster: &Cluster, keys: &str) {
    for key in keys.split(' ') {
        output_of(cluster, &format!("put {key} v"));
    }
}

#[test]
fn missing_slash_is_rejected_in_every_form_and_across_ranges() {
    let cluster = started(1);
    put(&cluster, "data data/host database/dsn");
    // Here the folder sorts after several neighbors.
    put(&cluster, "web web-a/x web-b web.c/x web/x");
    output_of(&cluster, "access add-role team");
    let state = || output_of(&cluster, "list") + &output_of(&cluster, "access");
    let before = state();
    for change in [
        "range list",
        "range add own --prefix data/",
        "range add other --prefix database/",
    ] {
        output_of(&cluster, change);
        for (prefix, neighbor) in [("data", "database/"), ("web", "web-a/")] {
            for line in [
                "del --prefix",
                "del --prefix --dry-run",
                "del --prefix --yes",
                "del --prefix --save-old old",
                "access permit team read --prefix",
            ] {
                let error = rejection(&cluster, &format!("{line} {prefix}"));
                let names_both = error.contains(neighbor) && error.contains("--literal-prefix");
                assert!(names_both, "{line} {prefix}: {error}");
            }
        }
        assert_eq!(state(), before);
    }
    assert!(!cluster.directory().join("old").exists());
    output_of(
        &cluster,
        "access permit team read data --prefix --literal-prefix",
    );
    assert!(output_of(&cluster, "access").ends_with("with the prefix data\n"));
    assert_eq!(
        output_of(&cluster, "del data --prefix --literal-prefix"),
        "deleted 3 keys\n"
    );
}

#[test]
fn prefix_without_a_neighbor_needs_no_flag() {
    let cluster = started(1);
    put(&cluster, "data data/host dat date/x");
    put(&cluster, "user1 user2/x user-3");
    put(&cluster, "web/x website/x");
    for (prefix, keys) in [("data", 2), ("user", 3), ("web/", 1), ("none", 0)] {
        output_of(&cluster, &format!("access add-role {prefix}"));
        output_of(
            &cluster,
            &format!("access permit {prefix} read {prefix} --prefix"),
        );
        let printed = output_of(&cluster, &format!("del {prefix} --prefix"));
        assert!(
            printed.starts_with(&format!("deleted {keys} ")),
            "{printed}"
        );
    }
    // One key is no prefix.
    put(&cluster, "web web/x");
    output_of(&cluster, "access permit none read web");
    output_of(&cluster, "del web");
    assert_eq!(
        output_of(&cluster, "list --keys"),
        "dat\ndate/x\nweb/x\nwebsite/x\n"
    );
}

#[test]
fn permissions_reserve_folders_that_have_no_keys_yet() {
    let cluster = started(1);
    for line in [
        "add-role data",
        "add-role database",
        "permit data read data/ --prefix",
        "permit data read data-old/ --prefix",
        // The role's own neighbor gives it nothing new.
        "permit data read data --prefix",
        "forbid data data --prefix",
        "permit database readwrite database/ --prefix",
    ] {
        output_of(&cluster, &format!("access {line}"));
    }
    let error = rejection(&cluster, "access permit data readwrite data --prefix");
    assert!(error.contains("also database/"), "{error}");
}

#[test]
fn neighbor_that_the_user_cannot_read_is_neither_named_nor_deleted() {
    let cluster = started(1);
    put(&cluster, "data/host database/dsn own/x");
    for line in [
        "add-user root pw",
        "grant root root",
        "add-user ada pw",
        "add-role team",
        "grant ada team",
        "permit team readwrite data/ --prefix",
        "permit team write database/ --prefix",
        "permit team readwrite own --prefix",
        "enable",
    ] {
        output_of(&cluster, &format!("access {line}"));
    }
    for (line, expected) in [
        ("del data --prefix", "use data/"),
        ("del data --prefix --save-old old", "use data/"),
        ("del data --prefix --literal-prefix", "permission denied"),
        ("access permit team read data --prefix", "the root role"),
    ] {
        let error = rejection(&cluster, &format!("{line} --user ada:pw"));
        assert!(
            error.contains(expected) && !error.contains("database"),
            "{line}: {error}"
        );
    }
    for prefix in ["data/", "own"] {
        let line = format!("del {prefix} --prefix --user ada:pw");
        assert_eq!(output_of(&cluster, &line), "deleted 1 key\n");
    }
    assert_eq!(
        output_of(&cluster, "list --keys --user root:pw"),
        "database/dsn\n"
    );
}
