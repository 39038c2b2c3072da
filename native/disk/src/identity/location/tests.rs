//! Which folders a node takes for its data, and which it refuses.

use super::*;
use tempfile::TempDir;

const NODE: &str = r#"{"format":1,"cluster":"1","node":2,"disk":"1","founders":[2]}"#;

/// A folder with these files, each of which reads as the identity of node 2.
fn with(files: &str) -> TempDir {
    let place = tempfile::tempdir().expect("a folder");
    for name in files.split_whitespace() {
        let path = place.path().join(name);
        fs::create_dir_all(path.parent().expect("a folder")).expect("writable");
        fs::write(path, NODE).expect("writable");
    }
    place
}

#[test]
fn no_cluster_begins_in_a_directory_that_was_not_meant() {
    let (etcd, node) = ("e/member/snap/db e/member/wal/0.wal", "d/n/identity.json");
    for (files, data, part) in [
        (etcd, "e", "is an etcd data directory"),
        (etcd, "e/member", "is an etcd data directory"),
        (etcd, "e/member/wal", "is inside"),
        (etcd, "", "contains e, which is an etcd data directory"),
        (
            node,
            "d",
            "contains n, which is the data directory of node 2",
        ),
        (node, "", "contains d, which does not belong to Raftwerk"),
        (node, "d/n/log", "of node 2"),
        (node, "d/n/in/ner", "of node 2"),
        (".n/identity.json", "", "of node 2"),
        ("p/cluster.json p/lock", "", "`raftwerk play`"),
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
            let why = check(&with(files).path().join(data), owner, &[]).expect_err(files);
            assert!(why.contains(part), "{files}, {data}: {why}");
        }
    }
}

#[test]
fn a_node_and_play_do_not_take_the_directory_of_the_other() {
    let place = with("p/cluster.json p/lock p/node-1/identity.json p/node-2/log.txt");
    let result = |data, owner| check(&place.path().join(data), owner, &[]);
    assert!(result("p", Owner::Node).is_err_and(|why| why.contains("play")));
    assert!(result("p/node-1", Owner::Play).is_err_and(|why| why.contains("node 2")));
    assert_eq!(result("p", Owner::Play), Ok(()));
    for data in ["p/node-1", "p/node-2"] {
        assert_eq!(result(data, Owner::Node), Ok(()));
    }
}

#[test]
fn a_link_does_not_hide_the_outer_directory() {
    let place = with("outer/identity.json");
    let [outer, link] = ["outer", "link"].map(|name| place.path().join(name));
    std::os::unix::fs::symlink(outer, &link).expect("writable");
    assert!(check(&link.join("inner"), Owner::Node, &[]).is_err());
}

#[test]
fn a_prepared_directory_and_one_in_use_are_accepted() {
    for (files, data) in [
        ("", "new/n1"),
        (
            "lost+found/1 tls/ca.pem certs/a.crt node.toml n1.log .keep settings",
            "",
        ),
        ("lock log/a.rwl joining.json identity.json.new", ""),
        ("before-removal/identity.json joining.json", ""),
        ("outer/identity.json", "outer-2/inner"),
        ("e/member/snap/db", "e/raftwerk"),
        ("CORP$ada/a", "CORP$ada/n1"),
        // Earlier versions made these.
        ("~/raft/identity.json", "~/raft"),
        ("identity.json member/snap/db photo.jpg", ""),
        ("identity.json inner/identity.json", "inner"),
    ] {
        let place = with(files);
        let named = place.path().join("settings");
        let result = check(&place.path().join(data), Owner::Node, &[&named]);
        assert_eq!(result, Ok(()), "{files}");
    }
}
