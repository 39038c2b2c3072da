//! Backup and restore of a cluster with ranges.

use super::non_replica_node;
use crate::common::backup::stores;
use crate::common::{Cluster, problem, wait_blocking};
use raftwerk_disk::backup::Preamble;
use raftwerk_kv::KeyValue;

impl Cluster {
    /// Saves a backup to `scratch_file`, and returns the preamble and keys of each Raft group.
    fn backup_to_scratch_file(&self, node: u64) -> Vec<(Preamble, Vec<KeyValue>)> {
        let file = self.scratch_file();
        self.run(node, &format!("backup {} --force", file.display()))
            .unwrap();
        stores(&file)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn one_restore_brings_back_ranges_keys_and_leases() {
    let (old, view) = Cluster::sharded().await;
    let lease = old.run(1, "lease grant 3600 --range low").unwrap();
    let leased = format!("put lock held --range low --lease {}", lease.trim());
    for line in ["put a 1", "put c 1", "put c 2", "put n 1", &leased] {
        old.run(1, line).unwrap();
    }
    for key in ["/v1/kv/d", "/v1/kv/e"] {
        let value = "v".repeat(400_000);
        let put = old.client(1).put(key, &value).await;
        assert_eq!(put.status, 200);
    }
    let before = old.backup_to_scratch_file(non_replica_node(&view, "low"));
    let file = old.scratch_file().display().to_string();
    let inspected = std::process::Command::new(old.program(1))
        .args(["inspect", &file])
        .output();
    let inspected = String::from_utf8(inspected.unwrap().stdout).unwrap();
    assert!(inspected.contains("range low, b..f, revision 8: 4 keys, 1 lease\n"));

    // The target cluster already has one of the ranges, with an interrupted restore in it.
    let new = Cluster::start(4, &[]);
    new.leader().await;
    new.run(1, "range add high m..t").unwrap();
    let range_header = [("raftwerk-range", "high".to_string())];
    let started = new
        .client(1)
        .with_headers(&range_header)
        .post("/v1/restore?do=begin&id=5", "");
    assert_eq!(started.await.status, 204);
    let rejected = new.client(1).put("/v1/kv/n", "mine").await;
    assert_eq!(problem(&rejected).kind, "restoring");
    let printed = new.run(4, &format!("restore {file}")).unwrap();
    assert!(printed.starts_with("wrote 6 of 6 keys"), "{printed}");
    let after = new.backup_to_scratch_file(2);
    assert_eq!((before.len(), after.len()), (3, 3));
    // Each group has the same keys and leases, and its revision has jumped to a value derived from
    // the clock.
    for ((old, old_keys), (new, new_keys)) in before.iter().zip(&after) {
        assert!(old_keys == new_keys && old.leases == new.leases);
        assert!(new.header.range == old.header.range && new.header.revision > 1_000_000_000);
    }

    // A merge writes only the differences, and no key that had a lease.
    new.run(1, "del lock --range low").unwrap();
    new.run(1, "del c").unwrap();
    new.run(1, "put n 2").unwrap();
    let rejected = new
        .run(1, &format!("restore {file} --keys-only"))
        .unwrap_err();
    assert!(rejected.contains("1 of 6 keys exist"), "{rejected}");
    let printed = new.run(1, &format!("restore {file} --overwrite")).unwrap();
    assert!(printed.starts_with("wrote 2 of 6 keys"), "{printed}");
    assert!(new.run(1, "get lock --range low").is_err());
}

#[tokio::test(flavor = "multi_thread")]
async fn partial_restore_resumes_only_with_the_same_backup() {
    let old = Cluster::start(1, &[]);
    let new = Cluster::start(1, &[]);
    for line in ["range add low b..f", "range add high m..t"] {
        old.run(1, line).unwrap();
        new.run(1, line).unwrap();
    }
    // Take two different backups: one before the keys are written, and one after.
    let keyless_backup = old.other_scratch_file().display().to_string();
    for line in [
        &format!("backup {keyless_backup}"),
        "put a 1",
        "put c 1",
        "put n 1",
    ] {
        old.run(1, line).unwrap();
    }
    // One `(preamble, keys)` pair per Raft group: `main`, `low` and `high`.
    let stores = old.backup_to_scratch_file(1);
    let (main_preamble, _) = &stores[0];
    let (_, low_keys) = &stores[1];
    // Send the first requests of a restore by hand, as if the command had been interrupted after it
    // finished the range `low`. The restore's ID includes a hash of the backup's header, which ties
    // the unfinished restore to its file.
    let nonce = 7;
    let id = main_preamble.header.restore_id(nonce);
    // A request body has the format of a backup file, and `with_keys` encodes one.
    let mut range_list = Preamble::default();
    range_list.header.ranges = main_preamble.header.ranges.clone();
    let empty_chunk = Preamble::default().with_keys(&[]);
    for (range, step_and_params, chunk) in [
        // `main` needs the list of ranges, so that it can create any that are missing. A range
        // needs no body to begin.
        ("main", "begin", range_list.with_keys(&[])),
        ("low", "begin", Vec::new()),
        ("low", "add", Preamble::default().with_keys(low_keys)),
        // `finish` requires a body, the number of keys added, and the store's new revision, which
        // is arbitrary here.
        ("low", "finish&keys=1&revision=9", empty_chunk),
    ] {
        let client = new.client(1).with_headers(&[("raftwerk-range", range)]);
        let response = client.post(&format!("/v1/restore?id={id}&do={step_and_params}"), &chunk);
        assert_eq!(response.await.status, 204, "{range} {step_and_params}");
    }
    // A different backup cannot finish that restore, but the original one can.
    let rejected = new
        .run(1, &format!("restore {keyless_backup}"))
        .unwrap_err();
    assert!(rejected.contains("with the original backup"), "{rejected}");
    new.run(1, &format!("restore {}", old.scratch_file().display()))
        .unwrap();
    for ((_, saved_keys), (_, restored_keys)) in stores.iter().zip(new.backup_to_scratch_file(1)) {
        assert_eq!(*saved_keys, restored_keys);
    }
}

#[test]
fn range_backup_and_recovery_work_with_auth_and_tls() {
    let cluster = Cluster::reserve_addresses(4);
    let ca = "--cacert n1/tls/ca.pem";
    let flags = |id| {
        let backups = format!("--backup-dir saved{id} --backup-interval 1");
        let initial_members = "--initial-cluster 1=@1,2=@2,3=@3";
        format!("--listen https://@{id} --tls-dir n1/tls {initial_members} {backups}")
    };
    let [_survivor, lost @ ..] = [1, 2, 3].map(|id| cluster.launch_node(id, &flags(id)));
    let root = |id| format!("{ca} --endpoint https://@{id} --user root:secret");
    for line in ["range add users u..v", "put user/1 Ada"] {
        cluster.expect_change(&format!("{line} {ca} --endpoint https://@1"), "status: 0");
    }
    for change in [
        r#"{"do":"add_user","user":"root","password":"secret"}"#,
        r#"{"do":"grant","user":"root","role":"root"}"#,
        r#"{"do":"enable"}"#,
    ] {
        cluster.expect_curl(
            &format!("{ca} --http1.1 -m 60 -d {change} https://@1/v1/access"),
            "HTTP/1.1 204",
        );
    }
    for id in [1, 2] {
        cluster.expect_cli(
            &format!("backup copy{id} {}", root(id)),
            "1 key in main and 1 range",
        );
        wait_blocking("a scheduled backup has the users and the range", || {
            let files = std::fs::read_dir(cluster.directory().join(format!("saved{id}"))).ok()?;
            let files = files.map(|file| file.unwrap().path());
            let newest = files
                .filter(|path| path.extension().unwrap() == "backup")
                .max()?;
            let stores = stores(&newest);
            let (main_preamble, _) = &stores[0];
            let has_users = !main_preamble.users.is_empty();
            let keys_in_range = || stores[1].1.len();
            (has_users && keys_in_range() == 1).then_some(())
        });
    }
    for (id, line) in [(1, "range split users user/"), (2, "range remove users-2")] {
        cluster.expect_change(&format!("{line} {}", root(id)), "status: 0");
    }
    cluster.expect_cli(&format!("get user/1 --range main {}", root(1)), "Ada");

    // With a single voter, `main` survives the loss of two nodes, but the range does not.
    for line in [
        "put u kept",
        "get u --read follower",
        "transfer 1",
        "member demote 2",
        "member demote 3",
    ] {
        cluster.expect_change(&format!("{line} {}", root(1)), "status: 0");
    }
    // Dropping the processes kills nodes 2 and 3.
    drop(lost);
    cluster.expect_cli(&format!("range list {}", root(1)), "range recover users");
    cluster.expect_cli(
        &format!("range recover users --yes {ca} --endpoint https://@1"),
        "authentication is enabled",
    );
    cluster.expect_change(
        &format!("range recover users --yes {}", root(1)),
        "status: 0",
    );
    cluster.expect_cli(&format!("get u {}", root(1)), "kept");

    // A new cluster gets the users together with the keys.
    let _new = cluster.launch_node(
        4,
        "--listen https://@4 --tls-dir n1/tls --initial-cluster 4=@4",
    );
    let anonymous = format!("{ca} --endpoint https://@4");
    cluster.expect_change(
        &format!("restore copy2 {anonymous}"),
        "authentication is now enabled, with the backup's users and passwords",
    );
    cluster.expect_curl(
        &format!("{ca} --http1.1 https://@4/v1/kv/user/1"),
        "401 Unauthorized",
    );
    cluster.expect_cli(&format!("get user/1 {}", root(4)), "Ada");
}
