//! Which directories are accepted as new data directories.

use super::*;
use tempfile::TempDir;

const NODE: &str = r#"{"format":1,"cluster":"1","node":2,"disk":"1","founders":[2]}"#;

/// A temporary directory with these space-separated files. Each contains the identity of node 2.
fn dir_with(files: &str) -> TempDir {
    let temp = tempfile::tempdir().unwrap();
    for name in files.split_whitespace() {
        let path = temp.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, NODE).unwrap();
    }
    temp
}

#[test]
fn unintended_directories_are_rejected() {
    let etcd = "etcd/member/snap/db etcd/member/wal/0.wal";
    let node = "data/n2/identity.json";
    // Each case has the existing files, the value of `--data`, and a part of the expected error.
    // Every `identity.json` is that of node 2.
    for (files, data, expected) in [
        (etcd, "etcd", "is an etcd data directory"),
        (etcd, "etcd/member", "is an etcd data directory"),
        (etcd, "etcd/member/wal", "is inside"),
        (etcd, "", "contains etcd, which is an etcd data directory"),
        (
            node,
            "data",
            "contains n2, which is the data directory of node 2",
        ),
        (node, "", "contains data, which does not belong to Raftwerk"),
        (node, "data/n2/log", "of node 2"),
        (node, "data/n2/in/ner", "of node 2"),
        (".hidden/identity.json", "", "of node 2"),
        ("play/cluster.json play/lock", "", "`raftwerk play`"),
        ("snapshots/9-1.snap", "", "identity.json is missing"),
        ("ranges/log/a.rwl", "", "identity.json is missing"),
        ("members.json", "", "identity.json is missing"),
        ("PG_VERSION", "", "contains PG_VERSION"),
        ("raft/raft.db", "", "contains raft,"),
        ("~/a.toml", "~", "unexpanded"),
        ("~/n1/identity.json", "~/n2", "unexpanded"),
        ("", "$HOME/raft", "unexpanded"),
        ("", "node-${ID}", "unexpanded"),
        ("", "node-$(ID)", "unexpanded"),
        ("", "%APPDATA%/raft", "unexpanded"),
        ("", " ", "unexpanded"),
    ] {
        for owner in [Owner::Node, Owner::Play] {
            let err = check(&dir_with(files).path().join(data), owner, &[])
                .expect_err(files)
                .to_string();
            assert!(err.contains(expected), "{files}, {data}: {err}");
        }
    }
}

#[test]
fn node_and_play_reject_each_others_directories() {
    // `raftwerk play` runs a local cluster. Node 2 has started, and node 3 has no identity yet.
    let temp =
        dir_with("demo/cluster.json demo/lock demo/node-2/identity.json demo/node-3/log.txt");
    let result = |data, owner| check(&temp.path().join(data), owner, &[]);
    assert!(result("demo", Owner::Node).is_err_and(|err| err.to_string().contains("play")));
    assert!(
        result("demo/node-2", Owner::Play).is_err_and(|err| err.to_string().contains("node 2"))
    );
    assert_eq!(result("demo", Owner::Play), Ok(()));
    for data in ["demo/node-2", "demo/node-3"] {
        assert_eq!(result(data, Owner::Node), Ok(()));
    }
}

#[test]
fn symlink_does_not_hide_enclosing_directory() {
    let temp = dir_with("outer/identity.json");
    let [outer, link] = ["outer", "link"].map(|name| temp.path().join(name));
    std::os::unix::fs::symlink(outer, &link).unwrap();
    assert!(check(&link.join("inner"), Owner::Node, &[]).is_err());
}

#[test]
fn prepared_and_existing_directories_are_accepted() {
    // Each case has the existing files, separated by spaces, and the value of `--data`.
    for (files, data) in [
        ("", "new/n1"),
        (
            "lost+found/1 tls/ca.pem certs/a.crt node.toml n1.log .keep settings",
            "",
        ),
        ("lock log/a.rwl joining.json identity.json.new", ""),
        ("before-removal/identity.json joining.json", ""),
        ("outer/identity.json", "outer-2/inner"),
        ("etcd/member/snap/db", "etcd/raftwerk"),
        ("CORP$ada/a", "CORP$ada/n1"),
        // A new node could not use these locations, but an older version has already put one there.
        ("~/raft/identity.json", "~/raft"),
        ("identity.json member/snap/db photo.jpg", ""),
        ("identity.json inner/identity.json", "inner"),
    ] {
        let temp = dir_with(files);
        // The file `settings` is allowed only because a command-line flag refers to it.
        let flag_file = temp.path().join("settings");
        let result = check(&temp.path().join(data), Owner::Node, &[&flag_file]);
        assert_eq!(result, Ok(()), "{files}");
    }
}
