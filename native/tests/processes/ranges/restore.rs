//! A restore keeps users and leases, whichever ranges the empty cluster has.

use crate::common::backup::stores;
use crate::common::{Cluster, wait_for};
use axum::http::Method;
use raftwerk_disk::backup::Writer;
use serde_json::json;
use std::fs::File;

const ROOT: &str = "--user root:r";

fn backup(cluster: &Cluster, name: &str, flags: &str) -> String {
    let file = cluster.directory().join(name).display().to_string();
    cluster.run_all(&[format!("backup {file} {flags}").trim_end()]);
    file
}

async fn range_names(cluster: &Cluster) -> Vec<String> {
    let ranges = cluster.ranges_view(1).await.map.ranges;
    ranges.into_iter().map(|range| range.name).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn additional_ranges_get_their_keys_and_share_their_leases() {
    let old = Cluster::with_commands(&[
        "lease grant 3600 --id 7",
        "put a leased --lease 7",
        "put c leased --lease 7",
        "put n leased --lease 7",
        "put x leased --lease 7",
        "put d plain",
        "range add last x..",
    ])
    .await;
    let restore = format!("restore {}", backup(&old, "all", ""));
    let new = Cluster::with_commands(&[
        "range add low b..f",
        "range add high m..t",
        "range add overlapping w..y",
        &restore,
    ])
    .await;
    // `low` and `high` remain and get the backup's keys in their bounds. `overlapping` gives way to
    // the backup's own range `last`.
    assert_eq!(range_names(&new).await, ["low", "high", "last"]);
    assert_eq!(new.all_keys(1).await, old.all_keys(1).await);
    new.assert_renewal_reaches("main", "high").await;
    new.json_in("low", Method::POST, "/v3/lease/revoke", json!({"ID": 7}))
        .await;
    let is_revoked = async || new.all_keys(1).await.keys().eq(["d"]);
    wait_for("the lease's keys are deleted in every group", is_revoked).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn restore_merges_only_on_request() {
    let old = Cluster::with_commands(&["range add high m..", "put a 1", "put n 1"]).await;
    let file = backup(&old, "all", "");
    let new = Cluster::with_commands(&["range add high m..", "put stray 1"]).await;
    for (flags, obstacle) in [
        ("", r#"range high already has keys, such as "stray""#),
        (" --range high", r#"such as "stray""#),
        (" --allow-public", r#"such as "stray""#),
        (" --range main", "only with its whole cluster"),
    ] {
        let error = new.run(1, &format!("restore {file}{flags}")).unwrap_err();
        for expected in [obstacle, "For a full restore", "--keys-only"] {
            assert!(error.contains(expected), "{flags}: {error}");
        }
        assert!(new.all_keys(1).await.keys().eq(["stray"]), "{flags}");
    }
    new.run_all(&[&format!("restore {file} --range high --keys-only")]);
    assert!(new.all_keys(1).await.keys().eq(["n", "stray"]));
    // In an empty cluster, `--overwrite` has nothing to merge with.
    let empty = Cluster::with_commands(&[]).await;
    let printed = empty.run(1, &format!("restore {file} --overwrite --json"));
    let printed: serde_json::Value = serde_json::from_str(&printed.unwrap()).unwrap();
    assert_eq!(printed["whole"], true);
}

/// The backup has no ranges, so its one store is compared with each of the cluster's groups.
#[tokio::test(flavor = "multi_thread")]
async fn overwrite_compares_every_range_and_makes_no_lock_permanent() {
    let cluster = Cluster::with_commands(&[
        "lease grant 3600 --id 7",
        "put a old",
        "put b old",
        "put n old",
        "put o old",
        "put p old",
        "put q lock --lease 7",
    ])
    .await;
    let restore = format!("restore {} --overwrite", backup(&cluster, "all", ""));
    cluster.run_all(&[
        "del p",
        "del q",
        "put a new",
        "put b lock --lease 7",
        "range add high m..",
        "put n new",
    ]);
    let printed = cluster.run(1, &restore).unwrap();
    let counts = "1 were there already, 2 had another value; skipped 2 keys with a lease";
    assert!(
        printed.starts_with("wrote 3 of 6 keys") && printed.contains(counts),
        "{printed}"
    );
    let listed = cluster.run(1, "list").unwrap();
    assert_eq!(listed, "a\told\nb\tlock\nn\told\no\told\np\told\n");
    assert_eq!(cluster.all_keys(1).await["b"].lease, Some(7));
}

#[tokio::test(flavor = "multi_thread")]
async fn protected_keys_become_public_only_on_request() {
    let old = Cluster::with_commands(&["put a secret", "put n secret", "range add high m.."]).await;
    old.add_users().await;
    let full_backup = backup(&old, "whole", ROOT);
    let prefix = backup(&old, "prefix", &format!("--prefix a {ROOT}"));
    let range = backup(&old, "range", &format!("--range high {ROOT}"));

    // This cluster has no authentication. Every restore that brings no users is rejected.
    let public_cluster = Cluster::with_commands(&["range add high m.."]).await;
    let assert_rejected = async |arguments: &str, existing_keys| {
        let error = public_cluster
            .run(1, &format!("restore {arguments}"))
            .unwrap_err();
        assert!(error.contains("--keys-only"), "{arguments}: {error}");
        assert_eq!(public_cluster.all_keys(1).await.len(), existing_keys);
    };
    assert_rejected(&prefix, 0).await;
    assert_rejected(&range, 0).await;
    assert_rejected(&format!("{full_backup} --range high"), 0).await;
    assert_rejected(&format!("{full_backup} --range main"), 0).await;
    let recover = format!("range recover high --from {full_backup} --yes");
    let error = public_cluster.run(1, &recover).unwrap_err();
    assert!(error.contains("--allow-public"), "{error}");
    public_cluster.run_all(&["put stray 1"]);
    assert_rejected(&full_backup, 1).await;
    // The advice to merge says what `--keys-only` would accept.
    let error = public_cluster.run(1, &format!("restore {full_backup}"));
    assert!(error.unwrap_err().contains("become public"));
    assert_rejected(&format!("{full_backup} --overwrite"), 1).await;
    assert_rejected(&format!("{full_backup} --below new/"), 1).await;
    // The warning about public keys comes first, so it appears even if the restore then fails.
    public_cluster.run_all(&["put old/a other"]);
    let error = public_cluster
        .run(
            1,
            &format!("restore {full_backup} --below old/ --keys-only"),
        )
        .unwrap_err();
    assert!(error.starts_with("warning: these keys required"), "{error}");
    public_cluster.run_all(&[&format!(
        "restore {full_backup} --below new/ --allow-public"
    )]);
    public_cluster.run_all(&[&format!("restore {full_backup} --keys-only")]);
    assert_eq!(public_cluster.run(1, "get n").unwrap(), "secret");
    // No consent is needed if the cluster has authentication, or gets the backup's users.
    public_cluster.add_users().await;
    public_cluster.run_all(&[&format!("restore {full_backup} --overwrite {ROOT}")]);

    let empty =
        Cluster::with_commands(&["range add low a..f", &format!("restore {full_backup}")]).await;
    assert_eq!(empty.get(1, "a").await.status, 401);
    assert_eq!(empty.run(1, "get a --user app:a").unwrap(), "secret");
}

/// A partial backup from 0.4.0 does not record whether its keys required authentication. To restore
/// it into a cluster without authentication, the operator must consent with a flag.
#[tokio::test(flavor = "multi_thread")]
async fn an_old_partial_backup_needs_consent_in_an_open_cluster() {
    let cluster = Cluster::with_commands(&["put a 1", "put n 1", "range add high m.."]).await;
    // Rewrites a backup as if `version` had made it, and returns whether restoring it needs
    // consent.
    let is_rejected = |flags: &str, version: &str| {
        let file = backup(
            &cluster,
            &format!("{version}{}", flags.replace(' ', "")),
            flags,
        );
        let (mut preamble, items) = stores(file.as_ref()).remove(0);
        preamble.header.version = version.to_string();
        let mut writer = Writer::new(File::create(&file).unwrap(), &preamble).unwrap();
        items.iter().for_each(|item| writer.push(item).unwrap());
        writer.finish().unwrap();
        let result = cluster.run(1, &format!("restore {file} --overwrite"));
        for consent in ["--keys-only", "--overwrite --allow-public"] {
            cluster.run_all(&[&format!("restore {file} {consent}")]);
        }
        if let Err(error) = &result {
            assert!(error.contains("does not record"), "{error}");
        }
        result.is_err()
    };
    for flags in ["--prefix a", "--range high"] {
        assert!(is_rejected(flags, "0.4.0"), "{flags}");
        assert!(!is_rejected(flags, "0.5.0"), "{flags}");
    }
    // A backup of `main` includes the users, which show whether authentication was enabled.
    assert!(!is_rejected("--range main", "0.4.0"));
}
