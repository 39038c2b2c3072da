//! `import --prune`.

use super::{numbered, run, save};
use crate::common::Cluster;
use serde_json::{Value, json};

fn start(lines: &[&str]) -> Cluster {
    let cluster = Cluster::start(1, &[]);
    for line in lines {
        run(&cluster, 0, line);
    }
    cluster
}

fn json_of(cluster: &Cluster, line: &str) -> Value {
    run(cluster, 0, &format!("{line} --json")).parse().unwrap()
}

#[test]
fn folder_matches_the_file_after_one_revision() {
    let cluster = start(&[
        "lease grant 600 --id 7",
        "put a/lock me --lease 7",
        "put a/gone/x old",
        "put a/port 80",
        "put a/same 1",
        "put a own",
        "put ab/x other",
    ]);
    let before = run(&cluster, 0, "list");
    let revision = || json_of(&cluster, "list")["revision"].as_u64().unwrap();
    let start = revision();
    let keys = json!({"new": "n", "port": "81", "same": "1"});
    save(&cluster, json!({"prefix": "a/", "keys": keys}).to_string());
    let preview = run(&cluster, 0, "import f --prune --dry-run");
    assert_eq!(
        preview.split_once("to apply").unwrap().0,
        "delete a/gone/x\n  - old\ncreate a/new\n  + n\nchange a/port\n  - 80\n  + 81\n\
         would create 1 key, change 1 and delete 1; 1 unchanged; skipped 1 key with a lease\n"
    );
    let preview = json_of(&cluster, "import f --prune --dry-run");
    assert_eq!(preview["deleted"], 1);
    assert_eq!(
        preview["changes"][0],
        json!({"key": "a/gone/x", "before": "old", "after": null})
    );
    assert_eq!(run(&cluster, 0, "list"), before);

    assert_eq!(
        run(&cluster, 0, "import f --prune --save-old old"),
        "created 1 key, changed 1 and deleted 1; 1 unchanged; skipped 1 key with a lease\n\
         saved the old values of 2 keys to old\n"
    );
    assert_eq!(revision(), start + 1);
    assert_eq!(
        run(&cluster, 0, "list"),
        "a\town\na/lock\tme\na/new\tn\na/port\t81\na/same\t1\nab/x\tother\n"
    );
    assert!(run(&cluster, 0, "import f --prune").contains("deleted 0; 3 unchanged"));
    assert_eq!(revision(), start + 1);
    // The saved file lacks `a/same`.
    assert!(run(&cluster, 1, "import old --prune").contains("--save-old"));
    run(&cluster, 0, "import old");
    run(&cluster, 0, "del a/new");
    assert_eq!(run(&cluster, 0, "list"), before);
}

#[test]
fn preview_covers_the_deletions() {
    let cluster = start(&["put a/0000 v", "put a/x 1"]);
    let review = || {
        let preview = json_of(&cluster, "import f --prune --dry-run");
        let id = preview["preview"].as_str().unwrap();
        format!("import f --prune --if-preview {id}")
    };
    let emptied = json!({"prefix": "a/", "keys": {"0000": "v", "x": ""}});
    save(&cluster, emptied.to_string());
    let import = review();
    save(&cluster, numbered(1));
    run(&cluster, 3, &import);
    let import = review();
    run(&cluster, 0, "put a/y 1");
    run(&cluster, 3, &import);
    assert!(run(&cluster, 0, &review()).contains("deleted 2"));
}

#[test]
fn empty_file_or_doubtful_prefix_deletes_nothing() {
    let cluster = start(&["put a/x 1", "put a/y 2", "put ab 3"]);
    let before = run(&cluster, 0, "list");
    let consul = r#"[{"key": "a/x", "flags": 0, "value": "MQ=="}]"#;
    for (file, flags, reason) in [
        ("", "", "the file is empty"),
        (r#"{"prefix": "a/", "keys": {}}"#, "", "has no keys"),
        (r#"{"prefix": "a", "keys": {"/x": "1"}}"#, "", "separator"),
        (r#"{"keys": {"a/x": "1"}}"#, "", "needs a prefix"),
        (consul, "", "needs a prefix"),
        (
            r#"{"keys": {"a/x": "1", "ab": "3"}}"#,
            " --prefix a/",
            "a/a/x",
        ),
        (&consul.replace("a/x", "s/x"), " --prefix a/", "a/s/"),
        (consul, " --prefix a/", "--strip-prefix"),
    ] {
        save(&cluster, file);
        let message = run(&cluster, 1, &format!("import f --prune{flags}"));
        assert!(message.contains(reason), "{file}: {message}");
    }
    assert_eq!(run(&cluster, 0, "list"), before);
    run(
        &cluster,
        0,
        "import f --prune --strip-prefix a/ --prefix a/",
    );
    assert_eq!(run(&cluster, 0, "list"), "a/x\t1\nab\t3\n");
}

#[test]
fn pruning_spans_ranges_and_needs_every_permission() {
    let cluster = start(&[
        "range add r a/0150..a/0250",
        "access add-user root pw",
        "access grant root root",
        "access add-user ada pw",
        "access add-role app",
        "access grant ada app",
        "access permit app readwrite a/00 --prefix",
        "access enable",
    ]);
    let as_root = |line: &str| run(&cluster, 0, &format!("{line} --user root:pw"));
    save(&cluster, numbered(400));
    as_root("import f");
    save(&cluster, numbered(100));
    let prune = "import f --prune --user ada:pw";
    assert!(run(&cluster, 1, prune).contains("read permission on all or part of \"a/\""));
    as_root("access permit app read a/ --prefix");
    assert!(run(&cluster, 1, prune).contains("write permission on \"a/0100\""));
    assert_eq!(as_root("list").lines().count(), 400);
    as_root("access permit app readwrite a/ --prefix");
    assert!(run(&cluster, 1, prune).contains("no key in range \"r\""));
    save(&cluster, numbered(151));
    let printed = run(&cluster, 0, prune);
    assert!(
        printed.contains("deleted 249") && printed.contains("not atomic"),
        "{printed}"
    );
    assert!(!printed.contains("WARNING"), "{printed}");
    assert_eq!(as_root("list").lines().count(), 151);
}

#[test]
fn export_of_one_range_does_not_empty_the_others() {
    let cluster = start(&[
        "range add r a/m..a/n",
        "put a/a 1",
        "put a/m 2",
        "put a/z 3",
    ]);
    let before = run(&cluster, 0, "list");
    for (range, other) in [("r", "\"main\""), ("main", "\"r\"")] {
        run(
            &cluster,
            0,
            &format!("export a/ --range {range} --output f"),
        );
        run(&cluster, 0, "put a/m2 new");
        let message = run(&cluster, 1, "import f --prune");
        assert!(message.contains(other), "{message}");
        if range == "r" {
            assert!(run(&cluster, 0, "import f --prune --range r").contains("deleted 1"));
            assert_eq!(run(&cluster, 0, "list"), before);
        }
    }
    // The owner of a file that has lost a range's last key follows the advice.
    run(&cluster, 0, "del a/ --prefix --range r");
    run(&cluster, 0, "put a/y 4");
    run(&cluster, 0, "import f --prune");
    assert_eq!(run(&cluster, 0, "list"), "a/a\t1\na/z\t3\n");
}

#[test]
fn partial_files_are_moved_but_not_pruned() {
    let cluster = start(&["put a/db/x 1", "put a/db/same 2", "put a/y 3"]);
    save(&cluster, json!({"keys": {"a/db/x": "new"}}).to_string());
    for line in [
        "backup db.backup --prefix a/db/",
        "export a/ --from db.backup --output part",
        "export a/db/ --from db.backup --output whole",
        "import f --save-old old",
    ] {
        run(&cluster, 0, line);
    }
    for file in ["part", "old"] {
        for flags in ["", " --prefix b/", " --strip-prefix a/ --prefix a/"] {
            let message = run(&cluster, 1, &format!("import {file} --prune{flags}"));
            assert!(message.contains("one whole folder"), "{message}");
        }
        run(&cluster, 0, &format!("import {file} --prefix {file}/"));
    }
    run(&cluster, 0, "import whole --prune");
    assert_eq!(
        run(&cluster, 0, "list"),
        "a/db/same\t2\na/db/x\t1\na/y\t3\nold/x\t1\npart/db/same\t2\npart/db/x\t1\n"
    );
}

#[test]
fn etcd_file_keeps_its_leased_and_empty_keys() {
    let cluster = start(&["put b/x mine", "put b/gone 1"]);
    // `a/x` has a lease, and `a/y` is empty.
    save(
        &cluster,
        r#"{"kvs": [{"key": "YS94", "lease": 7}, {"key": "YS95"}]}"#,
    );
    let printed = run(
        &cluster,
        0,
        "import f --prune --strip-prefix a/ --prefix b/",
    );
    assert!(
        printed.contains("deleted 1; 0 unchanged; skipped 1 key"),
        "{printed}"
    );
    assert_eq!(run(&cluster, 0, "list"), "b/x\tmine\nb/y\t\n");
}
