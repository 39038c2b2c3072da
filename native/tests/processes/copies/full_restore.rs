//! A full restore into an empty cluster, and how clients detect that the cluster was replaced.

use super::{
    PROGRAM, exit_code, items, path_str, put_ready_key_once_writable, raftwerk, run_captured,
    run_ok,
};
use crate::common::{Cluster, problem, wait_blocking, wait_for};
use base64::prelude::{BASE64_STANDARD, Engine};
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
    // The command may reject invalid input and close the pipe early.
    let _ = child.stdin.take().unwrap().write_all(input);
    child.wait_with_output().unwrap()
}

async fn post(cluster: &Cluster, path: &str, body: &str) {
    let response = cluster.client(1).post(path, body).await;
    assert!(response.status.is_success(), "{path}: {response:?}");
}

/// Starts a node with key versions, a maximum-length key, several chunks' worth of values, a lease
/// and users.
async fn original() -> Cluster {
    let cluster = Cluster::start(1, &[]);
    let url = cluster.url(1);
    // Each call writes the key `ready`, which gives that key two versions.
    put_ready_key_once_writable(&url);
    put_ready_key_once_writable(&url);
    run_ok(&[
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
    run_ok(&["put", "lock", "held", "--lease", "7", "--endpoint", &url]);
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
async fn interrupted_full_restore_can_be_rerun() {
    let temp_dir = tempfile::tempdir().unwrap();
    let before = temp_dir.path().join("before");
    let after = temp_dir.path().join("after");
    let old = original().await;
    run_ok(
        &[
            &["backup", path_str(&before), "--endpoint", &old.url(1)],
            &ROOT[..],
        ]
        .concat(),
    );
    let found = json(&["inspect", path_str(&before)]);
    assert_eq!(
        [&found["keys"], &found["leases"], &found["users"]],
        [6, 1, 1]
    );

    let mut new = Cluster::start(3, &["--snapshot-entries", "4"]);
    let leader = new.leader_of(&[1, 2, 3]).await;
    let url = new.url(leader % 3 + 1);
    // Leave an unfinished restore behind, as an interrupted command would.
    let begin = async || {
        let response = new.client(1).try_post("/v1/restore?do=begin&id=5", "");
        response.await.is_ok_and(|response| response.status == 204)
    };
    wait_for("a restore begins", begin).await;
    for id in new.ids() {
        let rejected = async || {
            let response = new.client(id).put("/v1/kv/a", "mine").await;
            problem(&response).kind == "restoring"
        };
        wait_for("writes are refused", rejected).await;
    }
    let bytes = std::fs::read(&before).unwrap();
    let restore = ["restore", "-", "--endpoint", &url, "--timeout", "60"];
    let truncated = piped(&restore, &bytes[..bytes.len() - 1]);
    assert_eq!(truncated.status.code(), Some(1), "{truncated:?}");
    let restored = piped(&restore, &bytes);
    assert!(restored.status.success(), "{restored:?}");

    // The restored data is replicated: keys, users and the lease survive the leader's loss.
    new.kill(leader);
    let client_flags = [&["--endpoint", &url, "--timeout", "60"], &ROOT[..]].concat();
    let again = json(&[&["backup", path_str(&after)], &client_flags[..]].concat());
    assert!(items(&after) == items(&before));
    // The revision has jumped to a value derived from the clock, which stays below 10^14.
    assert!(again["revision"].as_u64() > Some(1_000_000_000));
    assert!(again["revision"].as_u64() < Some(10_u64.pow(14)));
    let anonymous = new.client(leader % 3 + 1).get("/v1/kv/a?read=stale");
    assert_eq!(anonymous.await.status, 401);
    let (status, reason) =
        run_captured(&[&["watch", "a", "--from", "9"], &client_flags[..]].concat());
    assert!(status == 1 && reason.contains("compacted"), "{reason}");
    // Revoking the restored lease deletes the key `lock`, so `get` exits with 1.
    run_ok(&[&["lease", "revoke", "7"], &client_flags[..]].concat());
    assert_eq!(
        exit_code(&[&["get", "lock"], &client_flags[..]].concat()),
        1
    );
}

/// The backup is at revision 50 and has a key under a one-second lease. With
/// `--continue-revisions`, a watch from revision 51 sees that key expire.
#[tokio::test(flavor = "multi_thread")]
async fn restored_lease_expires_and_revisions_can_continue() {
    use raftwerk_kv::{KeyValue, Lease};
    let mut backup = Preamble::default();
    backup.header.revision = 50;
    let lease_id = 7;
    let ttl_seconds = 1;
    backup.leases.push(Lease::new(lease_id, ttl_seconds));
    let backup = backup.with_keys(&[KeyValue {
        key: b"lock"[..].into(),
        value: [].into(),
        create_revision: 9,
        mod_revision: 9,
        version: 1,
        lease: lease_id,
    }]);
    let cluster = Cluster::start(1, &[]);
    cluster.leader_of(&[1]).await;
    let url = cluster.url(1);
    // An unfinished restore blocks backups and range changes until it is aborted.
    post(&cluster, "/v1/restore?do=begin&id=5", "").await;
    let blocked = cluster.client(1).get("/v1/backup").await;
    assert_eq!(problem(&blocked).kind, "restoring");
    let (status, reason) = run_captured(&["range", "add", "users", "u..v", "--endpoint", &url]);
    assert!(status == 1 && reason.contains("being restored"), "{reason}");
    run_ok(&["restore", "--abort", "--endpoint", &url]);
    put_ready_key_once_writable(&url);
    let restore = ["restore", "-", "--continue-revisions", "--endpoint", &url];
    assert_eq!(
        piped(&restore, &backup).status.code(),
        Some(1),
        "the restore should fail while the key `ready` exists"
    );
    run_ok(&["del", "ready", "--endpoint", &url]);
    assert!(piped(&restore, &backup).status.success());
    let seen = run_ok(&[
        "watch",
        "lock",
        "--from",
        "51",
        "--count",
        "1",
        "--endpoint",
        &url,
    ]);
    // The backup was at revision 50, the restore created 51, and the lease's expiry created 52.
    assert_eq!(seen, "52\tdelete\tlock\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn plain_download_has_users_leases_and_ranges() {
    let cluster = Cluster::start(1, &[]);
    let run_all = |lines: &[&str]| {
        for line in lines {
            cluster.run(1, line).unwrap();
        }
    };
    run_all(&[
        "lease grant 3600 --id 7",
        "put lock held --lease 7",
        "access add-user ada",
    ]);
    let download = async || {
        let response = cluster.client(1).get("/v1/backup").await;
        assert_eq!(response.status, 200, "{response:?}");
        let preamble = Reader::open(&response.body[..]).unwrap().preamble;
        assert!(preamble.has_lease(7) && !preamble.users.is_empty());
        preamble.header
    };
    assert_eq!(download().await.total_keys(), 1);
    run_all(&["range add high m..", "put n 1"]);
    assert_eq!(download().await.total_keys(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn password_that_etcd_cannot_check_is_refused_or_named() {
    let cluster = Cluster::start(1, &[]);
    cluster.leader().await;
    let client = cluster.client(1);
    let add = |user: &str, password: &str| {
        serde_json::json!({"do": "add_user", "user": user, "password": password}).to_string()
    };
    let too_long = "x".repeat(73);
    let etcd_add = serde_json::json!({"name": "ada", "password": too_long}).to_string();
    for (path, body) in [
        ("/v1/access", add("ada", &too_long)),
        ("/v3/auth/user/add", etcd_add),
    ] {
        let response = client.post(path, &body).await;
        let text = String::from_utf8_lossy(&response.body);
        assert!(text.contains("more than 72 bytes"), "{path}: {text}");
    }
    post(&cluster, "/v1/access", &add("ada", &"x".repeat(72))).await;
    // A NUL byte is the only way left to get the PBKDF2 hash that earlier releases stored.
    post(&cluster, "/v1/access", &add("bob", "a\0b")).await;

    let chunks = client.post("/v3/maintenance/snapshot", "{}").await.body;
    let chunks = serde_json::Deserializer::from_slice(&chunks).into_iter::<Value>();
    let blobs = chunks.flat_map(|chunk| {
        let blob = &chunk.unwrap()["result"]["blob"];
        BASE64_STANDARD.decode(blob.as_str().unwrap()).unwrap()
    });
    let file = cluster.scratch_file();
    std::fs::write(&file, Vec::from_iter(blobs)).unwrap();
    let inspected = json(&["inspect", path_str(&file)]);
    assert_eq!(
        inspected["users_unusable_in_etcd"],
        serde_json::json!(["bob"])
    );
    let text = run_ok(&["inspect", path_str(&file)]);
    assert!(text.contains("password of user \"bob\""), "{text}");
}

#[test]
fn watch_and_lease_end_when_cluster_is_replaced() {
    let mut cluster = Cluster::start(1, &[]);
    let url = cluster.url(1);
    put_ready_key_once_writable(&url);
    let client_flags = ["--endpoint", &url, "--timeout", "60"];
    let start = |args: &[&str]| {
        let mut command = Command::new(PROGRAM);
        command.args(args).args(client_flags).stdout(Stdio::piped());
        let mut child = command.stderr(Stdio::piped()).spawn().unwrap();
        let mut output = BufReader::new(child.stdout.take().unwrap());
        // The first line of output shows that the command has reached the cluster.
        output.read_line(&mut String::new()).unwrap();
        (child, output)
    };
    let watch = start(&["watch", "ready", "--from", "1"]);
    // The TTL must be long enough for `lease keep` to start on a busy machine.
    let lease = json(&[&["lease", "grant", "15"], &client_flags[..]].concat())["lease"].to_string();
    let clients = [watch, start(&["lease", "keep", &lease])];
    cluster.kill(1);
    std::fs::remove_dir_all(cluster.data(1)).unwrap();
    // The node returns as a new cluster, with another cluster ID.
    cluster.cluster = "abc2".to_string();
    cluster.restart(1);
    for (mut client, _output) in clients {
        wait_blocking("the client ends", || client.try_wait().unwrap());
        let message = String::from_utf8(client.wait_with_output().unwrap().stderr).unwrap();
        assert!(message.contains("the cluster was replaced"), "{message}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn scheduled_backups_rotate_but_keep_those_of_lost_data() {
    let temp_dir = tempfile::tempdir().unwrap();
    let flags = [
        "--backup-dir",
        path_str(temp_dir.path()),
        "--backup-interval",
        "1",
        "--backup-keep",
        "1",
    ];
    let mut cluster = Cluster::new(1, &flags);
    let file = |rest: &str| {
        temp_dir
            .path()
            .join(format!("{}-node1-{rest}", cluster.cluster))
    };
    // The name of a scheduled backup ends with its revision. The first two files have higher
    // revisions than the empty node, so they look like backups of data that it has lost. The third
    // is not a scheduled backup. Rotation must keep all three.
    let kept = [
        file("1-r2.backup"),
        file("3-r99.backup"),
        temp_dir.path().join("monday.backup"),
    ];
    for path in &kept {
        std::fs::write(path, "").unwrap();
    }
    // While backups of lost data exist, the node writes new backups to this subdirectory.
    let unrestored = temp_dir
        .path()
        .join(format!("unrestored-{}", cluster.cluster));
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
        run_ok(&["put", "a", "1", "--endpoint", &cluster.url(1)]);
        let ending = format!("-r{revision}.backup");
        wait_blocking("only the newest backup is kept", || {
            matches!(&written()[..], [only] if path_str(only).ends_with(&ending)).then_some(())
        });
    }
    assert!(cluster.metric(1, "backup_age_seconds").await < 3_600);
    cluster.kill(1);
    assert!(kept.iter().all(|path| path.exists()));
    // The only other entry is the subdirectory with the new backup.
    assert_eq!(temp_dir.path().read_dir().unwrap().count(), kept.len() + 1);
    let new = written()
        .into_iter()
        .find(|path| path_str(path).ends_with(".backup"));
    assert_eq!(json(&["inspect", path_str(&new.unwrap())])["revision"], 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn restore_revision_is_explicit_or_above_later_backups() {
    let old = Cluster::start(1, &[]);
    let new = Cluster::start(1, &[]);
    old.leader_of(&[1]).await;
    new.leader_of(&[1]).await;
    let file = old.data(1).with_extension("backup");
    let url = new.url(1);
    run_ok(&["put", "a", "1", "--endpoint", &old.url(1)]);
    run_ok(&["backup", path_str(&file), "--endpoint", &old.url(1)]);
    let restore = |revision| {
        [
            "restore",
            path_str(&file),
            "--endpoint",
            &url,
            "--revision",
            revision,
        ]
    };
    let too_low = std::process::Command::new(new.program(1))
        .args(restore("2"))
        .output();
    // Revision 2 is rejected, because it is not above the backup's own revision.
    assert_eq!(too_low.unwrap().status.code(), Some(1));
    assert_eq!(json(&restore("5000"))["new_revision"], 5_000);

    // The name of a scheduled backup ends with its revision. Such a file next to the restored one
    // proves that clients saw that revision, so the restore must continue above it. Each case is
    // the revision in the name, and the warning that so high a revision causes.
    for (seen, warning) in [
        (5 * 10_u64.pow(13), "ahead of this host's clock"),
        (10_u64.pow(15), "above 10^14"),
    ] {
        std::fs::write(file.with_file_name(format!("c-node1-1-r{seen}.backup")), "").unwrap();
        let (_, revision, warnings) = restored(&[path_str(&file)]).await;
        assert!(
            revision > seen && warnings.contains(warning),
            "{revision}: {warnings}"
        );
    }
}

/// Restores into a new cluster with these arguments. Returns the cluster, its revision and the
/// command's warnings.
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

/// A restore normally derives the new revision from the wall clock. A cluster that was restored ahead
/// of the clock records that distance in its backups as `lead`, so that later restores add it.
#[tokio::test(flavor = "multi_thread")]
async fn revision_lead_is_inherited_by_later_backups() {
    let dir = tempfile::tempdir().unwrap();
    let original = Cluster::start(1, &[]);
    let [original_backup, ahead_backup, latest_backup] =
        ["1", "2", "3"].map(|name| dir.path().join(name));
    let back_up_and_read_lead = |cluster: &Cluster, file: &std::path::Path| {
        run_ok(&["backup", path_str(file), "--endpoint", &cluster.url(1)]);
        Reader::open(std::fs::File::open(file).unwrap())
            .unwrap()
            .preamble
            .header
            .lead
    };
    original.leader_of(&[1]).await;
    assert_eq!(back_up_and_read_lead(&original, &original_backup), 0);
    // An explicit revision far ahead of the clock gives the restored cluster a lead.
    let (ahead_cluster, mut previous_revision, _) =
        restored(&[path_str(&original_backup), "--revision", "90000000000000"]).await;
    let lead = back_up_and_read_lead(&ahead_cluster, &ahead_backup);
    assert!(lead > 0);
    // Restore that cluster's backup, then a backup of the result, and then the first backup again.
    // Each new cluster must continue above the previous one, and record the same lead.
    for file in [&ahead_backup, &latest_backup, &ahead_backup] {
        let (cluster, revision, warnings) = restored(&[path_str(file)]).await;
        assert!(
            revision > previous_revision && !warnings.contains("warning"),
            "{revision}: {warnings}"
        );
        let _ = std::fs::remove_file(&latest_backup);
        assert_eq!(back_up_and_read_lead(&cluster, &latest_backup), lead);
        previous_revision = revision;
    }
}

/// A backup's `lead` is how far its revisions are ahead of the wall clock. It must not shift a
/// revision that was requested explicitly.
#[tokio::test(flavor = "multi_thread")]
async fn revision_lead_applies_only_to_clock_derived_revisions() {
    const LEAD: u64 = 50_000_000_000_000;
    let dir = tempfile::tempdir().unwrap();
    let write_empty_backup = |name: &str, range: &str, lead| {
        let mut backup = Preamble::default();
        let file = dir.path().join(name);
        let head = &mut backup.header;
        head.revision = 50;
        head.range = range.into();
        head.lead = lead;
        std::fs::write(&file, backup.with_keys(&[])).unwrap();
        file
    };
    // A cluster backup that is far ahead of the clock, and a range backup that is not.
    let cluster_backup = write_empty_backup("ahead", "", LEAD);
    let range_backup = write_empty_backup("older", "high", 0);
    let cluster = Cluster::start(1, &[]);
    cluster.leader_of(&[1]).await;
    let url = cluster.url(1);
    let restore = |args: &[&str]| {
        let output = json(&[&["restore", "--endpoint", &url], args].concat());
        output["new_revision"].as_u64().unwrap()
    };
    // The lead has no effect if the revision continues from the backup's (50), or is given.
    assert_eq!(
        restore(&[path_str(&cluster_backup), "--continue-revisions"]),
        51
    );
    assert_eq!(
        restore(&[path_str(&range_backup), "--revision", "5000"]),
        5_000
    );

    // An explicit revision is also exact when a single range is restored through the HTTP API.
    run_ok(&["range", "add", "high", "m..", "--endpoint", &url]);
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

    // Without a requested revision, the lead that the cluster inherited does apply.
    assert!(restore(&[path_str(&range_backup), "--range", "high"]) > LEAD);
}
