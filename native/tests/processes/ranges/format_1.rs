//! A complete backup in format 1 does not record whether its keys required authentication.

use crate::common::Cluster;
use crate::released::fixture_dir;

const WARNING: &str = "warning: this backup does not record whether its keys required";

#[tokio::test(flavor = "multi_thread")]
async fn a_complete_format_1_backup_needs_consent_only_in_an_open_cluster() {
    let cluster = Cluster::with_commands(&[]).await;
    // The second release (e3c4c09) wrote format 1.
    let file = fixture_dir("e3c4c09").join("unsharded.backup");
    // Runs a restore that must succeed, and returns its standard error.
    let restore = |line: &str| {
        let output = cluster.command(1, line).arg(&file).output().unwrap();
        assert!(output.status.success(), "{line}: {output:?}");
        String::from_utf8(output.stderr).unwrap()
    };
    for line in ["restore", "restore --below copy/"] {
        let error = cluster
            .run(1, &format!("{line} {}", file.display()))
            .unwrap_err();
        assert!(error.contains("--allow-public"), "{line}: {error}");
    }
    assert_eq!(cluster.run(1, "list").unwrap(), "");
    for line in [
        "restore --allow-public",
        "restore --keys-only --json",
        "restore --below copy/ --allow-public",
    ] {
        let stderr = restore(line);
        assert!(stderr.starts_with(WARNING), "{line}: {stderr}");
        assert!(stderr.contains("stale locks"), "{line}: {stderr}");
    }
    cluster.add_users().await;
    let stderr = restore("restore --keys-only --user root:r");
    assert!(!stderr.contains(WARNING), "{stderr}");
}
