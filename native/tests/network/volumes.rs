//! A volume that is mounted inside a data directory.

use crate::namespaces::{Network, sh, try_sh};

#[test]
fn wal_on_its_own_volume_is_recovered_from_a_copy() {
    let Some(mut net) = Network::enter() else {
        return;
    };
    sh("mkdir -p d1/log volume/lost+found; mount --bind volume d1/log");
    net.start(1, "--bootstrap");
    net.wait_for_cluster();
    sh("raftwerk put city Basel");
    net.kill(1);
    let error = try_sh("raftwerk recover d1 --yes").unwrap_err();
    assert!(error.contains("d1/log is a mounted volume"), "{error}");
    sh("cp -a d1 d2; raftwerk recover d2 --yes");
    net.start_with_data(1, 2, "--bootstrap");
    net.wait_for_cluster();
    assert_eq!(sh("raftwerk get city"), "Basel");
}
