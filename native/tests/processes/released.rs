//! Data that a release stored must open in every later version. `contract` covers the APIs.
//!
//! `tests/released/RELEASE` holds what each release's binary wrote, with the preallocated zeros cut off
//! the WAL. For the first release (698b3da), that is a node with a snapshot, a session, deleted keys
//! and binary data, and a second node that joined it. `stores`, `bootstrap` and `files` describe the others.
//!
//! For a new release, add its version to [`RELEASES`] and `KILLED_RELEASES`, and run:
//!
//! ```sh
//! RELEASE=VERSION RAFTWERK_RELEASED=BINARY \
//!   cargo test -p raftwerk-native --test processes -- --ignored record_fixtures
//! ```
//!
//! Also add a file of its `raftwerk record` to `files`, and a link to `engine/sim/tests/released_links.rs`.

mod bootstrap;
mod files;
mod stores;

use crate::common::Cluster;
use raftwerk_wire::client::{
    HEADER_REVISION, HEADER_SEQUENCE, HEADER_SESSION, ListPage, WriteResult,
};
use serde::Deserialize;
use std::path::{Path, PathBuf};

/// The releases, oldest first. The first three all report version 0.1.0, so their commits name them.
pub const RELEASES: [&str; 11] = [
    "698b3da", "e3c4c09", "d4c2f89d", "0.4.0", "0.5.0", "0.6.0", "0.7.0", "0.8.0", "0.9.0",
    "0.10.0", "0.11.0",
];

/// The release whose fixtures are being recorded, and its binary.
pub fn recording() -> (String, String) {
    let [release, binary] =
        ["RELEASE", "RAFTWERK_RELEASED"].map(|name| std::env::var(name).expect(name));
    assert!(RELEASES.contains(&release.as_str()), "unknown release");
    std::fs::create_dir_all(fixture_dir(&release)).unwrap();
    (release, binary)
}

/// The directory with the fixtures of a release.
pub fn fixture_dir(release: &str) -> PathBuf {
    let tests = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests");
    tests.join("released").join(release)
}

/// The cluster's contents when the fixture was recorded.
#[derive(Deserialize)]
struct Expected {
    revision: u64,
    /// This session's last request wrote the key `counted` and returned `answer`.
    session: u64,
    sequence: u64,
    answer: WriteResult,
    keys: Vec<Key>,
}

#[derive(Deserialize)]
struct Key {
    path: String,
    status: u16,
    revision: Option<u64>,
    /// The value in hexadecimal.
    hex: Option<String>,
}

fn copy(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).unwrap();
    for entry in std::fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let to = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            copy(&entry.path(), &to);
        } else {
            std::fs::copy(entry.path(), to).unwrap();
        }
    }
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Data directories from the first release (698b3da) keep their keys, revisions and sessions.
#[tokio::test]
async fn first_release_data_is_readable_and_writable() {
    let released = fixture_dir("698b3da");
    let expected = std::fs::read(released.join("expected.json")).unwrap();
    let expected: Expected = serde_json::from_slice(&expected).unwrap();
    let mut cluster = Cluster::new(2, &["--disk-reserve", "0"]);
    cluster.initial_members = 1;
    cluster.join_urls = cluster.url(1);
    cluster.cluster = "5eed".to_string();
    for id in cluster.ids() {
        copy(&released.join(format!("n{id}")), &cluster.data(id));
        cluster.restart(id);
        assert_eq!(cluster.disk_status(id).await, "clean");
    }
    cluster.leader().await;
    for node in cluster.ids() {
        for key in &expected.keys {
            let path = format!("{}?read=follower", key.path);
            let response = cluster.client(node).get(&path).await;
            assert_eq!(response.status, key.status, "{path} at node {node}");
            if let (Some(value), Some(revision)) = (&key.hex, key.revision) {
                assert_eq!(hex(&response.body), *value, "{path} at node {node}");
                assert_eq!(response.headers[HEADER_REVISION], revision.to_string());
            }
        }
    }

    let headers = [
        (HEADER_SESSION, expected.session.to_string()),
        (HEADER_SEQUENCE, expected.sequence.to_string()),
    ];
    let path = "/v1/kv/counted?prev";
    let retried = cluster
        .client(1)
        .with_headers(&headers)
        .put(path, "again")
        .await;
    let retried: WriteResult = serde_json::from_slice(&retried.body).unwrap();
    assert_eq!(
        retried, expected.answer,
        "a retry should return the cached result"
    );
    let list = cluster.client(1).get("/v1/kv?limit=1").await;
    let list: ListPage = serde_json::from_slice(&list.body).unwrap();
    assert_eq!(list.revision, expected.revision);
    let written = cluster.client(2).put("/v1/kv/new", "1").await;
    let written: WriteResult = serde_json::from_slice(&written.body).unwrap();
    assert_eq!(written.revision, expected.revision + 1);
}
