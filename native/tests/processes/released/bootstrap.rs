//! The data directories of a five-node `--bootstrap` cluster, which exists since 0.6.0.
//!
//! The fourth node was removed and has rejoined. The fifth was removed, and does not know it yet.

use super::stores::trim_preallocation;
use super::{RELEASES, copy, fixture_dir, recording};
use crate::common::Cluster;
use crate::common::members::{Learners, STABLE_TIMING, Voters, wait_for_members};
use rustix::process::Signal;
use std::path::PathBuf;

/// The directories store their peers' addresses, so every run uses the same ports.
const FIRST_PORT: u16 = 30_001;

fn stopped_cluster() -> Cluster {
    let mut cluster = Cluster::new(5, &STABLE_TIMING);
    cluster.flags.push("--disk-reserve=0".to_string());
    cluster.use_ports_from(FIRST_PORT);
    cluster.use_bootstrap();
    cluster
}

fn fixture(release: &str, host: u64) -> PathBuf {
    fixture_dir(release).join(format!("bootstrap/n{host}"))
}

#[tokio::test]
async fn released_cluster_restarts_with_its_usual_commands() {
    for release in RELEASES.iter().skip_while(|name| **name != "0.6.0") {
        let mut cluster = stopped_cluster();
        for host in cluster.ids() {
            copy(&fixture(release, host), &cluster.data(host));
            cluster.restart(host);
        }
        for host in cluster.ids() {
            wait_for_members(&cluster, host, Voters(&[1, 2, 3, 6, 7]), Learners(&[])).await;
            assert_eq!(cluster.all_keys(host).await["city"].value, "Basel");
            cluster.put_with_retry(host, "new", "1").await;
        }
    }
}

#[tokio::test]
#[ignore = "records the fixtures of a release"]
async fn record_fixtures() {
    let (release, binary) = recording();
    let mut cluster = stopped_cluster();
    cluster.flags.push("--autopilot-dead-ms=10s".to_string());
    for host in cluster.ids() {
        cluster.programs.insert(host, binary.clone());
    }
    cluster.start_in_order().await;
    cluster.put_with_retry(1, "city", "Basel").await;
    cluster.kill(4);
    cluster.kill(5);
    wait_for_members(&cluster, 1, Voters(&[1, 2, 3]), Learners(&[])).await;
    cluster.restart(4);
    wait_for_members(&cluster, 4, Voters(&[1, 2, 3]), Learners(&[6])).await;
    for host in [4, 3, 2, 1] {
        cluster.signal(host, Signal::TERM);
        assert_eq!(cluster.wait_for_exit(host).await.0, Some(0));
    }
    for host in cluster.ids() {
        copy(&cluster.data(host), &fixture(&release, host));
        trim_preallocation(&fixture(&release, host));
    }
}
