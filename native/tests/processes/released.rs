//! Data that a release stored must open in every later version. `contract` covers the APIs.
//!
//! `tests/released/COMMIT` holds what each release's binary wrote, with the preallocated zeros cut off
//! the WAL. For 698b3da that is a node with a snapshot, a session, deleted keys and binary data, and a
//! second node that joined it. `stores` describes the later fixtures.
//!
//! For a new release, add its commit to [`RELEASES`] and run:
//!
//! ```sh
//! RELEASE_COMMIT=COMMIT RAFTWERK_RELEASED=BINARY \
//!   cargo test -p raftwerk-native --test processes -- --ignored record_fixtures
//! ```

mod stores;

use super::rig::Fleet;
use hyper::http::Method;
use raftwerk_wire::client::{
    HEADER_REVISION, HEADER_SEQUENCE, HEADER_SESSION, ListPage, WriteResult,
};
use serde::Deserialize;
use std::path::{Path, PathBuf};

/// The released commits, oldest first.
pub const RELEASES: [&str; 3] = ["698b3da", "e3c4c09", "d4c2f89d"];

/// The release whose fixtures are being recorded, and its binary.
pub fn recording() -> (String, String) {
    let [release, binary] =
        ["RELEASE_COMMIT", "RAFTWERK_RELEASED"].map(|name| std::env::var(name).expect(name));
    assert!(RELEASES.contains(&release.as_str()), "unknown release");
    std::fs::create_dir_all(folder(&release)).unwrap();
    (release, binary)
}

/// The folder of a released commit.
pub fn folder(commit: &str) -> PathBuf {
    let tests = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests");
    tests.join("released").join(commit)
}

/// What a cluster held when it was stopped.
#[derive(Deserialize)]
struct Expected {
    revision: u64,
    /// The last request of this session wrote the key `counted`, and got this answer.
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

#[tokio::test]
async fn what_a_released_version_stored_is_read_and_goes_on() {
    let released = folder("698b3da");
    let expected = std::fs::read(released.join("expected.json")).unwrap();
    let expected: Expected = serde_json::from_slice(&expected).unwrap();
    let mut fleet = Fleet::down(2, &["--disk-reserve", "0"]);
    (fleet.first, fleet.through) = (1, fleet.url(1));
    fleet.cluster = "5eed".to_string();
    for id in fleet.ids() {
        copy(&released.join(format!("n{id}")), &fleet.data(id));
        fleet.restart(id);
        assert_eq!(fleet.condition_of(id).await, "clean");
    }
    fleet.leader_of(&fleet.ids()).await;
    for node in fleet.ids() {
        for key in &expected.keys {
            let path = format!("{}?read=follower", key.path);
            let answer = fleet.send(node, Method::GET, &path, &[], "").await.unwrap();
            assert_eq!(answer.status, key.status, "{path} at node {node}");
            if let (Some(value), Some(revision)) = (&key.hex, key.revision) {
                assert_eq!(hex(&answer.body), *value, "{path} at node {node}");
                assert_eq!(answer.headers[HEADER_REVISION], revision.to_string());
            }
        }
    }

    let headers = [
        (HEADER_SESSION, expected.session.to_string()),
        (HEADER_SEQUENCE, expected.sequence.to_string()),
    ];
    let path = "/v1/kv/counted?prev";
    let retried = fleet.send(1, Method::PUT, path, &headers, "again").await;
    let retried: WriteResult = serde_json::from_slice(&retried.unwrap().body).unwrap();
    assert_eq!(retried, expected.answer, "a retry is not done again");
    let list = fleet.send(1, Method::GET, "/v1/kv?limit=1", &[], "").await;
    let list: ListPage = serde_json::from_slice(&list.unwrap().body).unwrap();
    assert_eq!(list.revision, expected.revision);
    let written = fleet.send(2, Method::PUT, "/v1/kv/new", &[], "1").await;
    let written: WriteResult = serde_json::from_slice(&written.unwrap().body).unwrap();
    assert_eq!(written.revision, expected.revision + 1);
}
