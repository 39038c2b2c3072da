//! A backup gives a cluster without keys the whole store, and clients notice that it is another one.

use super::{PROGRAM, done, items, raftwerk, ready, said, text};
use crate::common::{Cluster, problem, wait_blocking, wait_for};
use raftwerk_disk::backup::{Preamble, Reader};
use raftwerk_kv::MAX_KEY_BYTES;
use serde_json::Value;
use std::io::{BufRead, BufReader, Write};
use std::process::{Command, Output, Stdio};

const ROOT: [&str; 2] = ["--user", "root:secret"];

fn json(args: &[&str]) -> Value {
    let output = raftwerk(&[args, &["--json"]].concat());
    assert!(output.status.success(), "{output:?}");
    serde_json::from_slice(&output.stdout).unwrap()
}

fn piped(args: &[&str], input: &[u8]) -> Output {
    let mut command = Command::new(PROGRAM);
    command.args(args).stdin(Stdio::piped());
    let mut child = command
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    // It stops reading what is no backup.
    let _ = child.stdin.take().unwrap().write_all(input);
    child.wait_with_output().unwrap()
}

async fn post(cluster: &Cluster, path: &str, body: &str) {
    let answer = cluster.client(1).post(path, body).await;
    assert!(answer.status.is_success(), "{path}: {answer:?}");
}

/// One node with versions, the longest key, several pieces of values, leases and users.
async fn original() -> Cluster {
    let cluster = Cluster::start(1, &[]);
    let url = cluster.url(1);
    ready(&url);
    ready(&url);
    done(&[
        "put",
        &"é".repeat(MAX_KEY_BYTES / 2),
        "long",
        "--endpoint",
        &url,
    ]);
    for key in ["/v1/kv/a", "/v1/kv/b", "/v1/kv/c"] {
        let value = "v".repeat(300_000);
        let put = cluster.client(1).put(key, &value).await;
        assert_eq!(put.status, 200);
    }
    post(&cluster, "/v1/leases", r#"{"id":7,"seconds":3600}"#).await;
    done(&["put", "lock", "held", "--lease", "7", "--endpoint", &url]);
    for change in [
        r#"{"do":"add_user","user":"root","password":"secret"}"#,
        r#"{"do":"grant","user":"root","role":"root"}"#,
        r#"{"do":"enable"}"#,
    ] {
        post(&cluster, "/v1/access", change).await;
    }
    cluster
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_that_was_interrupted_is_run_again_and_gives_the_whole_store() {
    let place = tempfile::tempdir().unwrap();
    let (before, after) = (place.path().join("before"), place.path().join("after"));
    let old = original().await;
    done(
        &[
            &["backup", text(&before), "--endpoint", &old.url(1)],
            &ROOT[..],
        ]
        .concat(),
    );
    let found = json(&["inspect", text(&before)]);
    assert_eq!(
        [&found["keys"], &found["leases"], &found["users"]],
        [6, 1, 1]
    );

    let mut new = Cluster::start(3, &["--snapshot-entries", "4"]);
    let leader = new.leader_of(&[1, 2, 3]).await;
    let url = new.url(leader % 3 + 1);
    let begin = async || {
        let answer = new.client(1).try_post("/v1/restore?do=begin&id=5", "");
        answer.await.is_ok_and(|answer| answer.status == 204)
    };
    wait_for("a restore begins", begin).await;
    for id in new.ids() {
        let refused = async || {
            let answer = new.client(id).put("/v1/kv/a", "mine").await;
            problem(&answer).kind == "restoring"
        };
        wait_for("writes are refused", refused).await;
    }
    let bytes = std::fs::read(&before).unwrap();
    let restore = ["restore", "-", "--endpoint", &url, "--timeout", "60"];
    let cut = piped(&restore, &bytes[..bytes.len() - 1]);
    assert_eq!(cut.status.code(), Some(1), "{cut:?}");
    let restored = piped(&restore, &bytes);
    assert!(restored.status.success(), "{restored:?}");

    new.kill(leader);
    let reach = [&["--endpoint", &url, "--timeout", "60"], &ROOT[..]].concat();
    let again = json(&[&["backup", text(&after)], &reach[..]].concat());
    assert!(items(&after) == items(&before));
    assert!(again["revision"].as_u64() > Some(1_000_000_000));
    assert!(again["revision"].as_u64() < Some(10_u64.pow(14)));
    let anonymous = new.client(leader % 3 + 1).get("/v1/kv/a?read=stale");
    assert_eq!(anonymous.await.status, 401);
    let (status, why) = said(&[&["watch", "a", "--from", "9"], &reach[..]].concat());
    assert!(status == 1 && why.contains("compacted"), "{why}");
    done(&[&["lease", "revoke", "7"], &reach[..]].concat());
    assert_eq!(said(&[&["get", "lock"], &reach[..]].concat()).0, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restored_lease_ends_and_revisions_continue_on_request() {
    use raftwerk_kv::{KeyValue, Lease};
    let mut backup = Preamble::default();
    backup.head.revision = 50;
    backup.leases.push(Lease::new(7, 1));
    let backup = backup.with_keys(&[KeyValue {
        key: b"lock"[..].into(),
        value: [].into(),
        create_revision: 9,
        mod_revision: 9,
        version: 1,
        lease: 7,
    }]);
    let cluster = Cluster::start(1, &[]);
    cluster.leader_of(&[1]).await;
    let url = cluster.url(1);
    post(&cluster, "/v1/restore?do=begin&id=5", "").await;
    let empty = cluster.client(1).get("/v1/backup").await;
    assert_eq!(problem(&empty).kind, "restoring");
    let (status, why) = said(&["range", "add", "users", "u..v", "--endpoint", &url]);
    assert!(status == 1 && why.contains("being restored"), "{why}");
    done(&["restore", "--abort", "--endpoint", &url]);
    ready(&url);
    let restore = ["restore", "-", "--continue-revisions", "--endpoint", &url];
    assert_eq!(
        piped(&restore, &backup).status.code(),
        Some(1),
        "it has keys"
    );
    done(&["del", "ready", "--endpoint", &url]);
    assert!(piped(&restore, &backup).status.success());
    let seen = done(&[
        "watch",
        "lock",
        "--from",
        "51",
        "--count",
        "1",
        "--endpoint",
        &url,
    ]);
    assert_eq!(seen, "52\tdelete\tlock\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_that_does_not_ask_for_more_gets_format_1() {
    use raftwerk_disk::backup::{MEDIA_TYPE, Reader};
    let cluster = Cluster::start(1, &[]);
    ready(&cluster.url(1));
    post(&cluster, "/v1/leases", r#"{"id":7,"seconds":3600}"#).await;
    let accept = |types: &str| vec![("accept", types.to_string())];
    for (headers, format, leases) in [
        (Vec::new(), 1, 0),
        (accept("*/*"), 1, 0),
        (accept(&format!("*/*;q=0.1, {MEDIA_TYPE}")), 2, 1),
    ] {
        let answer = cluster.client(1).with_headers(&headers).get("/v1/backup");
        let body = answer.await.body;
        let mut backup = Reader::open(&body[..]).unwrap();
        assert_eq!(
            (backup.format, backup.preamble.leases.len()),
            (format, leases)
        );
        assert_eq!(*backup.next_key().unwrap().unwrap().key, *b"ready");
        assert!(backup.next_key().unwrap().is_none());
    }
}

#[test]
fn a_watch_and_a_lease_end_when_another_cluster_answers() {
    let mut cluster = Cluster::start(1, &[]);
    let url = cluster.url(1);
    ready(&url);
    let reach = ["--endpoint", &url, "--timeout", "60"];
    let start = |args: &[&str]| {
        let mut command = Command::new(PROGRAM);
        command.args(args).args(reach).stdout(Stdio::piped());
        let mut child = command.stderr(Stdio::piped()).spawn().unwrap();
        let mut output = BufReader::new(child.stdout.take().unwrap());
        output.read_line(&mut String::new()).unwrap();
        (child, output)
    };
    let watch = start(&["watch", "ready", "--from", "1"]);
    // The lease must outlive the start of its keeper, also on a busy machine.
    let lease = json(&[&["lease", "grant", "15"], &reach[..]].concat())["lease"].to_string();
    let clients = [watch, start(&["lease", "keep", &lease])];
    cluster.kill(1);
    std::fs::remove_dir_all(cluster.data(1)).unwrap();
    cluster.cluster = "abc2".to_string();
    cluster.restart(1);
    for (mut client, _output) in clients {
        wait_blocking("the client ends", || client.try_wait().unwrap());
        let why = String::from_utf8(client.wait_with_output().unwrap().stderr).unwrap();
        assert!(why.contains("the cluster was replaced"), "{why}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_keeps_its_last_backups_and_those_of_data_that_is_lost() {
    let place = tempfile::tempdir().unwrap();
    let flags = [
        "--backup-dir",
        text(place.path()),
        "--backup-interval",
        "1",
        "--backup-keep",
        "1",
    ];
    let mut cluster = Cluster::new(1, &flags);
    let file = |rest: &str| {
        place
            .path()
            .join(format!("{}-node1-{rest}", cluster.cluster))
    };
    let kept = [
        file("1-r2.backup"),
        file("3-r99.backup"),
        place.path().join("monday.backup"),
    ];
    for path in &kept {
        std::fs::write(path, "").unwrap();
    }
    let unrestored = place.path().join(format!("unrestored-{}", cluster.cluster));
    let written = || {
        let files = std::fs::read_dir(&unrestored).into_iter().flatten();
        Vec::from_iter(files.map(|file| file.unwrap().path()))
    };
    cluster.restart(1);
    // Each scheduled attempt reads the store once.
    wait_for("two attempts", async || {
        cluster.try_metric(1, "reads_total").await >= Some(2)
    })
    .await;
    assert!(written().is_empty(), "an unused cluster is not backed up");
    for revision in [2, 3] {
        done(&["put", "a", "1", "--endpoint", &cluster.url(1)]);
        let ending = format!("-r{revision}.backup");
        wait_blocking("only the newest backup is kept", || {
            matches!(&written()[..], [only] if text(only).ends_with(&ending)).then_some(())
        });
    }
    assert!(cluster.metric(1, "backup_age_seconds").await < 3_600);
    cluster.kill(1);
    assert!(kept.iter().all(|path| path.exists()));
    assert_eq!(place.path().read_dir().unwrap().count(), kept.len() + 1);
    let new = written()
        .into_iter()
        .find(|path| text(path).ends_with(".backup"));
    assert_eq!(json(&["inspect", text(&new.unwrap())])["revision"], 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_continues_at_the_chosen_revision_or_above_later_backups() {
    let (old, new) = (Cluster::start(1, &[]), Cluster::start(1, &[]));
    old.leader_of(&[1]).await;
    new.leader_of(&[1]).await;
    let (file, url) = (old.data(1).with_extension("backup"), new.url(1));
    done(&["put", "a", "1", "--endpoint", &old.url(1)]);
    done(&["backup", text(&file), "--endpoint", &old.url(1)]);
    let restore = |revision| {
        [
            "restore",
            text(&file),
            "--endpoint",
            &url,
            "--revision",
            revision,
        ]
    };
    let too_low = std::process::Command::new(new.program(1))
        .args(restore("2"))
        .output();
    assert_eq!(too_low.unwrap().status.code(), Some(1));
    assert_eq!(json(&restore("5000"))["new_revision"], 5_000);

    for (seen, warning) in [
        (5 * 10_u64.pow(13), "ahead of this host's clock"),
        (10_u64.pow(15), "above 10^14"),
    ] {
        std::fs::write(file.with_file_name(format!("c-node1-1-r{seen}.backup")), "").unwrap();
        let (_, revision, warnings) = restored(&[text(&file)]).await;
        assert!(
            revision > seen && warnings.contains(warning),
            "{revision}: {warnings}"
        );
    }
}

/// A new cluster after a restore with these arguments, its revision, and the command's warnings.
async fn restored(args: &[&str]) -> (Cluster, u64, String) {
    let cluster = Cluster::start(1, &[]);
    cluster.leader_of(&[1]).await;
    let url = cluster.url(1);
    let output = raftwerk(&[&["restore", "--endpoint", &url], args].concat());
    assert!(output.status.success(), "{output:?}");
    let revision = json(&["put", "b", "1", "--endpoint", &url])["revision"].as_u64();
    (
        cluster,
        revision.unwrap(),
        String::from_utf8(output.stderr).unwrap(),
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn all_backups_of_a_cluster_that_is_ahead_of_the_clock_share_its_lead() {
    let (dir, original) = (tempfile::tempdir().unwrap(), Cluster::start(1, &[]));
    let [first, second, third] = ["1", "2", "3"].map(|name| dir.path().join(name));
    let save = |cluster: &Cluster, file: &std::path::Path| {
        done(&["backup", text(file), "--endpoint", &cluster.url(1)]);
        Reader::open(std::fs::File::open(file).unwrap())
            .unwrap()
            .preamble
            .head
            .lead
    };
    original.leader_of(&[1]).await;
    assert_eq!(save(&original, &first), 0);
    let (ahead, mut last, _) = restored(&[text(&first), "--revision", "90000000000000"]).await;
    let lead = save(&ahead, &second);
    assert!(lead > 0);
    for file in [&second, &third, &second] {
        let (cluster, revision, warnings) = restored(&[text(file)]).await;
        assert!(
            revision > last && !warnings.contains("warning"),
            "{revision}: {warnings}"
        );
        let _ = std::fs::remove_file(&third);
        assert_eq!(save(&cluster, &third), lead);
        last = revision;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lead_raises_only_revisions_that_come_from_the_clock() {
    const LEAD: u64 = 50_000_000_000_000;
    let dir = tempfile::tempdir().unwrap();
    let save = |name: &str, range: &str, lead| {
        let (mut backup, file) = (Preamble::default(), dir.path().join(name));
        let head = &mut backup.head;
        (head.revision, head.range, head.lead) = (50, range.into(), lead);
        std::fs::write(&file, backup.with_keys(&[])).unwrap();
        file
    };
    let (ahead, older) = (save("ahead", "", LEAD), save("older", "high", 0));
    let cluster = Cluster::start(1, &[]);
    cluster.leader_of(&[1]).await;
    let url = cluster.url(1);
    let restore = |args: &[&str]| {
        let output = json(&[&["restore", "--endpoint", &url], args].concat());
        output["new_revision"].as_u64().unwrap()
    };
    assert_eq!(restore(&[text(&ahead), "--continue-revisions"]), 51);
    assert_eq!(restore(&[text(&older), "--revision", "5000"]), 5_000);

    done(&["range", "add", "high", "m..", "--endpoint", &url]);
    let client = cluster
        .client(1)
        .with_headers(&[("raftwerk-range", "high")]);
    assert_eq!(
        client.post("/v1/restore?id=5&do=begin", "").await.status,
        204
    );
    let finish = "/v1/restore?id=5&do=finish&keys=0&revision=9000";
    let finished = client
        .post(finish, &Preamble::default().with_keys(&[]))
        .await;
    assert_eq!(finished.headers["raftwerk-revision"], "9000");

    assert!(restore(&[text(&older), "--range", "high"]) > LEAD);
}
