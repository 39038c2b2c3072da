//! Commands that list, delete or recover all keys with a prefix.

use crate::commands::lock::{output_of, started};
use crate::commands::running::Running;
use crate::commands::{PROGRAM, code, stdout_of};
use crate::common::Cluster;
use raftwerk_wire::client::ListPage;
use serde_json::{Map, Value, json};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use tokio::net::{TcpListener, TcpStream};

/// Writes the keys `PREFIX000`, `PREFIX001` and so on.
pub fn import_keys(cluster: &Cluster, prefix: &str, count: usize, value: &str) {
    let keys = Map::from_iter((0..count).map(|key| (format!("{key:03}"), Value::from(value))));
    let file = cluster.scratch_file();
    std::fs::write(&file, json!({"prefix": prefix, "keys": keys}).to_string()).unwrap();
    stdout_of(
        cluster,
        &["import", file.to_str().unwrap(), "--timeout", "60"],
    );
}

fn revision(cluster: &Cluster, prefix: &str) -> u64 {
    let page = output_of(cluster, &format!("list {prefix} --json"));
    serde_json::from_str::<ListPage>(&page).unwrap().revision
}

#[tokio::test(flavor = "multi_thread")]
async fn listing_and_deleting_keys_downloads_no_values() {
    let cluster = started(1);
    output_of(&cluster, "range add upper p/010..q");
    import_keys(&cluster, "p/", 20, &"v".repeat(100_000));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let relay = listener.local_addr().unwrap().to_string();
    let node = cluster.url(1).replace("http://", "");
    let received = Arc::new(AtomicU64::new(0));
    let counter = Arc::clone(&received);
    tokio::spawn(async move {
        loop {
            let (mut from_client, mut to_client) = listener.accept().await.unwrap().0.into_split();
            let (mut from_node, mut to_node) =
                TcpStream::connect(&node).await.unwrap().into_split();
            let counter = Arc::clone(&counter);
            tokio::spawn(async move { tokio::io::copy(&mut from_client, &mut to_node).await });
            tokio::spawn(async move {
                use tokio::io::{AsyncReadExt, AsyncWriteExt};
                let mut chunk = [0; 4_096];
                while let Ok(length @ 1..) = from_node.read(&mut chunk).await {
                    counter.fetch_add(length as u64, SeqCst);
                    let _ = to_client.write_all(&chunk[..length]).await;
                }
            });
        }
    });
    for (line, last_line) in [
        ("list p/ --keys --all", "p/019"),
        ("list p/00 --keys", "p/009"),
        ("del p/ --prefix --dry-run", "20 keys would be deleted"),
        ("del p/ --prefix", "deleted 20 keys"),
    ] {
        let mut command = Command::new(PROGRAM);
        let output = command
            .args(line.split(' '))
            .args(["--endpoint", &relay])
            .output()
            .unwrap();
        let printed = String::from_utf8_lossy(&output.stdout);
        assert_eq!(printed.lines().last(), Some(last_line), "{output:?}");
        assert!(received.load(SeqCst) < 100_000, "{line}");
    }
}

#[test]
fn prefix_delete_writes_batches_even_in_a_full_store() {
    let cluster = Cluster::start(1, &["--quota-bytes", "1MiB"]);
    import_keys(&cluster, "p/", 1_100, "v");
    let large = "v".repeat(100_000);
    let is_full = |key| {
        !super::run(&cluster, &["put", &format!("q/{key}"), &large])
            .status
            .success()
    };
    assert!((0..20).any(is_full));
    let before = revision(&cluster, "p/");
    // A full store keeps almost no history.
    assert_eq!(code(&super::run(&cluster, &["del", "p/", "--prefix"])), 1);
    assert_eq!(
        output_of(&cluster, "del p/ --prefix --yes"),
        "deleted 1100 keys\n"
    );
    // The first page of 1,000 keys takes eight transactions.
    assert_eq!(revision(&cluster, "p/"), before + 9);
}

#[test]
fn printed_exports_undo_a_delete_until_it_is_compacted() {
    let cluster = started(1);
    output_of(&cluster, "range add upper p/200..q");
    import_keys(&cluster, "p/", 300, "v");
    let original = output_of(&cluster, "list --all");
    let dir = tempfile::tempdir().unwrap();
    // `script` runs the command on a pseudo-terminal.
    let on_terminal = |line: &str| {
        let line = line.replacen("raftwerk", &format!("'{PROGRAM}'"), 1);
        let mut script = Command::new("script");
        let output = script
            .args(["-qec", &line, "/dev/null"])
            .current_dir(&dir)
            .output()
            .unwrap();
        (
            output.status.success(),
            String::from_utf8(output.stdout).unwrap(),
        )
    };
    let flags = format!("--endpoint {}", cluster.url(1));
    let (_, printed) = on_terminal(&format!(
        "raftwerk del p/ --prefix {flags} --user ada:hunter2"
    ));
    assert!(
        printed.contains("RAFTWERK_USER=ada:PASSWORD raftwerk") && !printed.contains("hunter2"),
        "{printed}"
    );
    let exports = Vec::from_iter(
        printed
            .lines()
            .filter(|line| line.contains("raftwerk export")),
    );
    assert_eq!(exports.len(), 2, "{printed}");
    for export in &exports {
        assert!(on_terminal(export).0, "{export}");
    }
    for file in std::fs::read_dir(&dir).unwrap() {
        output_of(
            &cluster,
            &format!("import {}", file.unwrap().path().display()),
        );
    }
    assert_eq!(output_of(&cluster, "list --all"), original);

    let (succeeded, error) = on_terminal(&format!("raftwerk export p/ --revision 2 {flags}"));
    assert!(!succeeded && error.contains("with --range"), "{error}");
    output_of(&cluster, "compact");
    let (succeeded, error) = on_terminal(exports[0]);
    assert!(!succeeded && error.contains("is compacted"), "{error}");
}

/// Relays connections to `node`, but holds back every transaction.
async fn relay_only_reads(listener: TcpListener, node: String) {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    loop {
        let (mut from_client, mut to_client) = listener.accept().await.unwrap().0.into_split();
        let (mut from_node, mut to_node) = TcpStream::connect(&node).await.unwrap().into_split();
        tokio::spawn(async move { tokio::io::copy(&mut from_node, &mut to_client).await });
        tokio::spawn(async move {
            let mut chunk = [0; 4_096];
            while let Ok(length @ 1..) = from_client.read(&mut chunk).await {
                if chunk.starts_with(b"POST /v1/txn") {
                    std::future::pending::<()>().await;
                }
                let _ = to_node.write_all(&chunk[..length]).await;
            }
        });
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn export_is_printed_before_the_first_batch_without_a_terminal() {
    let cluster = started(1);
    import_keys(&cluster, "p/", 300, "v");
    let before = revision(&cluster, "p/");
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let relay = listener.local_addr().unwrap();
    let node = cluster.url(1).replace("http://", "");
    tokio::spawn(relay_only_reads(listener, node));
    let line = format!("exec '{PROGRAM}' del p/ --prefix --endpoint {relay} --timeout 600 2>&1");
    let mut shell = Command::new("sh");
    shell.args(["-c", &line]);
    let delete = Running::start(shell);
    assert!(delete.line().contains("to undo this"));
    let export = delete.line();
    assert!(
        export.contains(&format!("raftwerk export p/ --revision {before} ")),
        "{export}"
    );
    let left = output_of(&cluster, "list p/ --keys --all");
    assert_eq!(left.lines().count(), 300);
}

#[test]
fn delete_needs_a_flag_if_the_history_lasts_only_seconds() {
    for (flag, status) in [("--history-seconds=59", 1), ("--history-seconds=60", 0)] {
        let cluster = Cluster::start(1, &[flag]);
        import_keys(&cluster, "p/", 1, "v");
        let output = super::run(&cluster, &["del", "p/", "--prefix"]);
        assert_eq!(code(&output), status, "{output:?}");
        let message = String::from_utf8(output.stderr).unwrap();
        assert_eq!(message.contains("only 59 seconds"), status == 1);
        assert_eq!(
            output_of(&cluster, "del none/ --prefix"),
            "deleted 0 keys\n"
        );
    }
}

#[test]
fn delete_is_judged_by_the_running_replica_with_the_least_history() {
    let mut cluster = Cluster::new(3, &[]);
    cluster.start_node(1);
    cluster.start_node(2);
    cluster.flags.push("--history-seconds=59".into());
    cluster.start_node(3);
    output_of(&cluster, "range add upper q..r");
    let del = |cluster: &Cluster, prefix| {
        output_of(cluster, &format!("put {prefix}1 v"));
        let args = ["del", prefix, "--prefix", "--timeout", "60"];
        super::command(cluster, &[1], &args).output().unwrap()
    };
    for prefix in ["p/", "q/"] {
        // Only a replica that can serve a read counts.
        let read = ["list", prefix, "--read", "follower", "--timeout", "60"];
        assert_eq!(
            code(&super::command(&cluster, &[3], &read).output().unwrap()),
            0
        );
        let message = String::from_utf8(del(&cluster, prefix).stderr).unwrap();
        assert!(message.contains("only 59 seconds"), "{prefix}: {message}");
    }
    cluster.kill(3);
    for prefix in ["p/", "q/"] {
        let output = del(&cluster, prefix);
        assert_eq!(code(&output), 0, "{output:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn delete_needs_a_flag_if_short_lines_would_overfill_the_export() {
    let cluster = started(1);
    for (prefix, byte, status) in [("long/", "v", 0), ("short/", "\n", 1)] {
        let value = byte.repeat(1_000_000) + "end";
        for n in 0..7 {
            let key = format!("{prefix}{n}");
            cluster.put_with_retry(1, &key, &value).await;
        }
        let output = super::run(&cluster, &["del", prefix, "--prefix"]);
        assert_eq!(code(&output), status, "{output:?}");
        let message = String::from_utf8(output.stderr).unwrap();
        assert_eq!(message.contains("one export holds only"), status == 1);
    }
}

#[test]
fn delete_that_the_history_cannot_keep_needs_a_flag() {
    let cluster = Cluster::start(1, &["--history-bytes", "1MiB"]);
    import_keys(&cluster, "p/", 20, &"v".repeat(100_000));
    import_keys(&cluster, "q/", 20, &"v".repeat(100_000));
    import_keys(&cluster, "small/", 20, "v");
    let setup = "range add upper p/002..q,access add-user root pw,access grant root root,\
                 access add-user ada pw,access add-role app,access grant ada app,\
                 access permit app readwrite p/ --prefix,access permit app readwrite q/ --prefix,\
                 access permit app readwrite small/ --prefix,access enable";
    setup
        .split(',')
        .for_each(|line| drop(output_of(&cluster, line)));
    let del = |flags: &str| {
        let line = format!("del --prefix --user ada:pw {flags}");
        let output = super::run(&cluster, &Vec::from_iter(line.split(' ')));
        (code(&output), String::from_utf8(output.stderr).unwrap())
    };
    let keys = || {
        output_of(&cluster, "list --keys --user root:pw")
            .lines()
            .count()
    };

    let (status, message) = del("p/");
    for part in ["20 keys", "Nothing was deleted", "--save-old", "--yes"] {
        assert!(message.contains(part), "{message}");
    }
    assert_eq!((status, keys()), (1, 60));
    let (status, undo) = del("small/");
    assert!(
        status == 0 && undo.contains("raftwerk export small/"),
        "{undo}"
    );
    assert_eq!(del("p/ --yes"), (0, String::new()));
    let file = cluster.other_scratch_file();
    assert_eq!(del(&format!("q/ --save-old {}", file.display())).0, 0);
    assert_eq!(keys(), 0);
}

#[test]
fn denied_prefix_delete_does_not_advise_a_rerun() {
    let cluster = started(1);
    import_keys(&cluster, "p/", 4, "v");
    for line in [
        "add-user root secret",
        "grant root root",
        "add-user ada secret",
        "add-role some",
        "permit some read p/ --prefix",
        "permit some readwrite p/000",
        "grant ada some",
        "enable",
    ] {
        output_of(&cluster, &format!("access {line}"));
    }
    for count in ["1 key with", "0 keys with"] {
        let output = super::run(&cluster, &["del", "p/", "--prefix", "--user", "ada:secret"]);
        let error = String::from_utf8(output.stderr).unwrap();
        assert!(
            error.contains("permission denied") && !error.contains("again"),
            "{error}"
        );
        assert!(error.contains(count), "{error}");
    }
}

#[test]
fn wildcards_and_backup_files_get_a_hint() {
    let cluster = started(1);
    let file = cluster.scratch_file().display().to_string();
    stdout_of(&cluster, &["backup", &file]);
    for (args, hint) in [
        (&["del", "ci*", "--prefix"][..], "no wildcards"),
        (&["del", "ci*", "--prefix", "--dry-run"], "no wildcards"),
        (&["import", &file], "raftwerk restore"),
    ] {
        let printed = String::from_utf8(super::run(&cluster, args).stderr).unwrap();
        assert!(printed.contains(hint), "{args:?}: {printed}");
    }
}
