//! Files that users saved: exports, and recordings of live clusters.

use super::fixture_dir;
use crate::common::Cluster;
use flate2::read::GzDecoder;
use raftwerk_wire::recording::ClusterRecording;
use serde_json::Value;
use std::fs::{self, File};
use std::io::read_to_string;

#[tokio::test]
async fn released_export_imports_and_is_reproduced() {
    let file = fixture_dir("0.6.0").join("export.json");
    let mut cluster = Cluster::new(1, &["--disk-reserve=0"]);
    cluster.restart(1);
    cluster.leader().await;
    cluster
        .run(1, &format!("import {}", file.display()))
        .unwrap();
    let exported = cluster.run(1, "export config/").unwrap();
    assert_eq!(exported.trim(), fs::read_to_string(file).unwrap().trim());
}

/// Whether `read` has every field of `stored`, with the same value. An event's sentence, `says`, is
/// worded anew from its other fields.
fn contains(read: &Value, stored: &Value) -> bool {
    match (read, stored) {
        (Value::Object(_), Value::Object(fields)) => fields
            .iter()
            .all(|(name, value)| name == "says" || contains(&read[name], value)),
        (Value::Array(read), Value::Array(stored)) => {
            read.len() == stored.len() && read.iter().zip(stored).all(|(a, b)| contains(a, b))
        }
        _ => read == stored,
    }
}

#[test]
fn released_recordings_are_read_whole() {
    for (release, name) in [
        ("e3c4c09", "recording.json.gz"),
        ("0.5.0", "replay.json.gz"),
        ("0.10.0", "recording.json.gz"),
        ("0.11.0", "recording.json.gz"),
    ] {
        let file = File::open(fixture_dir(release).join(name)).unwrap();
        let text = read_to_string(GzDecoder::new(file)).unwrap();
        let stored: Value = serde_json::from_str(&text).unwrap();
        let recording: ClusterRecording = serde_json::from_str(&text).unwrap();
        assert!(!recording.items.is_empty());
        let read = serde_json::to_value(&recording).unwrap();
        for (index, item) in stored["items"].as_array().unwrap().iter().enumerate() {
            let read = &read["items"][index];
            assert!(contains(read, item), "{release}: {item} is read as {read}");
        }
        assert!(contains(&read, &stored), "{release}");
    }
}
