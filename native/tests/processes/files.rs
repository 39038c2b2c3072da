//! `raftwerk export` and `raftwerk import`, and the operations that they share with the web UI.

mod operations;
mod prune;

use crate::common::{Cluster, wait_for};
use crate::launcher::PROGRAM;
use serde_json::{Map, Value, json};
use std::process::Stdio;

/// Runs a command against node 1. Returns its stdout followed by its stderr.
#[track_caller]
fn run(cluster: &Cluster, status: i32, line: &str) -> String {
    let line = format!("{line} --endpoint @1 --timeout 60");
    let output = cluster.command_line(PROGRAM, &line).output().unwrap();
    assert_eq!(output.status.code(), Some(status), "{line}: {output:?}");
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

/// Writes the file `f`.
fn save(cluster: &Cluster, contents: impl AsRef<[u8]>) {
    std::fs::write(cluster.directory().join("f"), contents).unwrap();
}

/// A file with the keys `a/0000`, `a/0001` and so on.
fn numbered(count: usize) -> String {
    let keys = Map::from_iter((0..count).map(|index| (format!("{index:04}"), json!("v"))));
    json!({"prefix": "a/", "keys": keys}).to_string()
}

#[tokio::test]
async fn edited_export_is_imported_under_another_prefix() {
    let cluster = Cluster::start(1, &[]);
    cluster.leader().await;
    cluster.put_with_retry(1, "a/text", "1\n2\n3\n4\nold").await;
    cluster.put(1, "a/%FF", b"\0\xfe").await;
    cluster.put(1, "a/owner", b"nobody").await;
    let lease = run(&cluster, 0, "lease grant 600");
    for key in ["a/lock", "b/owner"] {
        run(&cluster, 0, &format!("put {key} me --lease {lease}"));
    }
    let output = run(&cluster, 0, "export a/");
    let file = output
        .strip_suffix("exported 3 keys; skipped 1 key with a lease\n")
        .unwrap();
    save(&cluster, file);
    assert!(run(&cluster, 1, "import f --prefix b").contains("--strip-prefix a/ --prefix b/"));
    assert!(run(&cluster, 1, "import f --prefix=").contains("is empty"));
    assert!(run(&cluster, 1, "import f --strip-prefix x").contains("does not start"));
    assert_eq!(
        run(&cluster, 0, "import f --prefix b/"),
        "created 2 keys and changed 0; 0 unchanged; skipped 1 key with a lease\n"
    );
    assert_eq!(cluster.get(1, "b/%FF").await.body, b"\0\xfe"[..]);
    assert_eq!(cluster.get(1, "b/owner").await.body, "me");

    let before = cluster.all_keys(1).await;
    save(&cluster, file.replace("old", "new"));
    assert_eq!(
        run(&cluster, 0, "import f --dry-run")
            .split_once("to apply")
            .unwrap()
            .0,
        "change a/text\n    ...\n    3\n    4\n  - old\n  + new\n\
         would create 0 keys and change 1; 2 unchanged\n"
    );
    let preview: Value = run(&cluster, 0, "import f --dry-run --json")
        .trim_suffix("would keep 1 key found only at the destination\n")
        .parse()
        .unwrap();
    assert_eq!(preview["changes"][0]["key"], "a/text");
    assert_eq!(preview["only_at_destination"], 1);
    save(&cluster, file.replace("owner", "text"));
    assert!(run(&cluster, 1, "import f").contains("f: line 5: duplicate key"));
    save(
        &cluster,
        json!({"keys": {"c": "", "d": "x".repeat(2 << 20)}}).to_string(),
    );
    assert!(run(&cluster, 1, "import f").contains("the value of \"d\" has 2097152 bytes"));
    assert_eq!(cluster.all_keys(1).await, before);

    let mut etcdctl = cluster.command_line("etcdctl", "--endpoints @1 get --prefix a/ -w json");
    save(&cluster, etcdctl.output().unwrap().stdout);
    assert!(run(&cluster, 1, "import f --prefix c/d").contains("--prefix c/d/"));
    run(&cluster, 0, "import f --strip-prefix a/ --prefix c/");
    assert_eq!(
        run(&cluster, 0, "export c/"),
        file.replace("a/", "c/") + "exported 3 keys\n"
    );
}

#[test]
fn import_of_a_preview_keeps_later_writes() {
    let cluster = Cluster::start(1, &[]);
    save(&cluster, numbered(2));
    let review = || {
        let preview = run(&cluster, 0, "import f --dry-run");
        format!(
            "import f {}",
            preview.rsplit_once(" with ").unwrap().1.trim()
        )
    };
    // In the preview, the key is first absent, then different, and then unchanged.
    for value in ["x", "v", "y"] {
        let import = review();
        run(&cluster, 0, &format!("put a/0000 {value}"));
        assert!(run(&cluster, 3, &import).contains("do not match"));
        assert_eq!(run(&cluster, 0, "list"), format!("a/0000\t{value}\n"));
    }
    assert!(run(&cluster, 0, &review()).contains("created 1 key and changed 1"));
}

#[test]
fn import_suggests_put_only_for_a_file_that_is_no_export() {
    let cluster = Cluster::reserve_addresses(1);
    for (contents, suggests_put) in [
        ("PORT=80\n", true),
        ("---\nport: 80\n", true),
        ("# app\napp.port = 80\n", true),
        ("\u{feff} {\"prefix\": \"a/\", \"keys\": {", false),
        ("\n", false),
    ] {
        save(&cluster, contents);
        let message = run(&cluster, 1, "import f");
        assert_eq!(
            message.contains("raftwerk put KEY - < FILE"),
            suggests_put,
            "{message}"
        );
    }
}

#[test]
fn etcd_file_without_values_erases_nothing() {
    let cluster = Cluster::start(1, &[]);
    run(&cluster, 0, "put a v");
    let mut etcdctl = cluster.command_line("etcdctl", "--endpoints @1 get a --keys-only -w json");
    save(&cluster, etcdctl.output().unwrap().stdout);
    assert!(run(&cluster, 1, "import f").contains("without --keys-only"));
    assert!(run(&cluster, 0, "import f --prefix b/").contains("values in the file are empty"));
    assert_eq!(run(&cluster, 0, "list"), "a\tv\nb/a\t\n");
}

#[test]
fn consul_folder_is_imported_at_the_top_level() {
    let cluster = Cluster::start(1, &[]);
    let entries = ["a/", "a/empty"].map(|key| json!({"key": key, "flags": 0, "value": ""}));
    save(&cluster, json!(entries).to_string());
    run(&cluster, 0, "import f --strip-prefix a/");
    assert_eq!(run(&cluster, 0, "list"), "empty\t\n");
}

#[test]
fn import_with_the_longest_keys_can_be_repeated() {
    let cluster = Cluster::start(1, &[]);
    save(
        &cluster,
        numbered(300).replace("a/", &"k".repeat(raftwerk_kv::MAX_KEY_BYTES - 4)),
    );
    run(&cluster, 0, "import f");
    assert!(run(&cluster, 0, "import f").contains("; 300 unchanged"));
}

#[test]
fn large_values_are_split_by_size() {
    let cluster = Cluster::start(1, &[]);
    let keys = Map::from_iter((0..5).map(|key| (key.to_string(), json!("x".repeat(1_000_000)))));
    save(&cluster, json!({"keys": keys}).to_string());
    assert!(run(&cluster, 0, "import f").contains("needs 3 transactions"));
    assert!(run(&cluster, 0, "import f").contains("; 5 unchanged"));
}

#[test]
fn import_changes_nothing_unless_the_user_may_write_every_changed_key() {
    let cluster = Cluster::start(1, &[]);
    for line in [
        "range add r a/0150..a/1",
        "access add-user root pw",
        "access grant root root",
        "access add-user ada pw",
        "access add-role half",
        "access grant ada half",
        "access permit half readwrite a/00 --prefix",
        "access permit half readwrite a/01 --prefix",
        "access permit half read a/02 --prefix",
        "access permit half read a/03 --prefix",
        "access enable",
    ] {
        run(&cluster, 0, line);
    }
    save(&cluster, numbered(400));
    assert!(run(&cluster, 1, "import f --user ada:pw").contains("a/0200"));
    assert!(run(&cluster, 1, "import f --user ada:pw --dry-run").contains("create a/0399"));
    save(&cluster, numbered(200));
    assert!(run(&cluster, 0, "import f --user ada:pw").contains("created 200 keys"));
    assert!(run(&cluster, 0, "export a/01 --user ada:pw").contains("exported 100 keys"));
    run(&cluster, 1, "export a/ --user ada:pw");
    assert!(run(&cluster, 1, "export --user ada:pw").contains("may not read all keys"));
}

#[tokio::test]
async fn import_survives_a_killed_leader() {
    const KEYS: usize = 10_000;
    let mut cluster = Cluster::start(3, &[]);
    cluster.leader().await;
    save(&cluster, numbered(KEYS));
    let mut import = cluster.command_line(PROGRAM, "import f --endpoint @1,@2,@3 --timeout 60");
    let import = import
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    wait_for("the first key", async || {
        cluster.get(1, "a/0000").await.status == 200
    })
    .await;
    let leader = cluster.leader().await;
    cluster.kill(leader);
    let output = import.wait_with_output().unwrap();
    assert!(output.status.success(), "{output:?}");
    let keys = cluster.all_keys(leader % 3 + 1).await;
    assert_eq!(keys.values().filter(|item| item.version == 1).count(), KEYS);
}

#[test]
fn prefix_without_its_slash_needs_a_confirmation() {
    let cluster = Cluster::start(1, &[]);
    for line in [
        "put a/x 1",
        "put a-eu/x 2",
        "export a --output f",
        "import f",
    ] {
        run(&cluster, 0, line);
    }
    assert!(run(&cluster, 1, "import f --prefix b").contains("would become \"b-eu/x\""));
    assert!(run(&cluster, 0, "import f --prefix b --literal-prefix").contains("created 2"));
    run(&cluster, 0, "put b/0000 old");
    run(&cluster, 0, "put user/other v");
    save(&cluster, numbered(1).replace("a/", "b"));
    assert!(run(&cluster, 1, "import f").contains("To write \"b/0000\""));
    save(&cluster, numbered(1).replace("a/", "user"));
    assert!(run(&cluster, 0, "import f").contains("such as \"user0000\""));
}

#[test]
fn saved_values_bring_back_an_overwritten_or_deleted_folder() {
    let cluster = Cluster::start(1, &[]);
    run(&cluster, 0, "put a/0000 old");
    save(&cluster, numbered(2));
    run(&cluster, 1, "import f --save-old missing/replaced");
    run(&cluster, 0, "import f --save-old replaced");
    assert!(run(&cluster, 1, "del a/ --prefix --save-old replaced").contains("already exists"));
    assert!(run(&cluster, 0, "del a/ --prefix --save-old deleted").contains("deleted 2 keys"));
    for line in ["compact", "import deleted", "import replaced"] {
        run(&cluster, 0, line);
    }
    assert_eq!(run(&cluster, 0, "list"), "a/0000\told\na/0001\tv\n");
}

#[test]
fn export_replaces_its_output_only_on_success() {
    let cluster = Cluster::start(1, &[]);
    let contents = || std::fs::read_to_string(cluster.directory().join("f")).unwrap();
    save(&cluster, "earlier");
    run(&cluster, 1, "export --range missing --output f");
    assert_eq!(contents(), "earlier");
    assert!(run(&cluster, 1, "export typo/ --output f").contains("f was not replaced"));
    assert_eq!(contents(), "earlier");
    // A job may export an empty prefix repeatedly.
    run(&cluster, 0, "export --output empty");
    run(&cluster, 0, "export --output empty");
    run(&cluster, 0, "put a 1");
    let note = run(&cluster, 0, "export --output f");
    assert_eq!(contents() + &note, run(&cluster, 0, "export"));
    run(&cluster, 0, "backup saved");
    for line in [
        "export --output saved",
        "export --from saved --output saved",
    ] {
        assert!(run(&cluster, 1, line).contains("saved is a backup"));
    }
    assert_eq!(contents() + &note, run(&cluster, 0, "export --from saved"));
    assert!(run(&cluster, 1, "import \x1b[2J").contains(r"cannot read \x1b[2J"));
}

#[test]
fn export_from_a_backup_equals_the_export_of_that_time() {
    let mut cluster = Cluster::start(1, &[]);
    for line in [
        "range add high a/m..a/t",
        "lease grant 600 --id 7",
        "put a/b 1",
        "put a/lock me --lease 7",
        "put a/n 2",
        "put x outside --range high",
        // No export has a key with a lease, so this one is no reason to fail.
        "lease grant 600 --id 8 --range high",
        "put a/y outside --lease 8 --range high",
        "put b 3",
        "backup saved",
    ] {
        run(&cluster, 0, line);
    }
    assert!(run(&cluster, 1, "export --from saved").contains("--range high"));
    let lines = ["export a/", "export --range high", "export --range main"];
    let exports = lines.map(|line| run(&cluster, 0, line));
    assert!(exports[0].ends_with("exported 2 keys; skipped 1 key with a lease\n"));
    run(&cluster, 0, "backup part --prefix a/b");
    cluster.kill(1);
    for (line, export) in lines.iter().zip(exports) {
        assert_eq!(run(&cluster, 0, &format!("{line} --from saved")), export);
    }
    assert!(
        run(&cluster, 0, "export a/ --from part").contains(r#"only keys with the prefix "a/b""#)
    );
    assert!(run(&cluster, 1, "export --from saved --range low").contains("has no range low"));
}

#[test]
fn import_beyond_the_quota_changes_nothing() {
    let cluster = Cluster::start(1, &["--quota-bytes", "100000"]);
    run(&cluster, 0, "range add r a..b");
    for (count, bytes) in [(600, 300), (1, 1_600_000)] {
        save(&cluster, numbered(count).replace('v', &"v".repeat(bytes)));
        for line in ["import f --dry-run", "import f"] {
            assert!(run(&cluster, 1, line).contains("the quota of r leaves"));
        }
    }
    run(&cluster, 0, "put a v");
    assert_eq!(run(&cluster, 0, "list"), "a\tv\n");
}
