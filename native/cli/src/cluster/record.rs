//! `record`: saves the cluster's recent events to a file that the web UI can replay.

use crate::base::output::{Failure, Output};
use crate::client::ClientFlags;
use crate::client::endpoints::{Endpoints, invalid_response};
use clap::Args;
use raftwerk_wire::observe::SupervisorEvent;
use raftwerk_wire::recording::ClusterRecording;
use serde_json::json;
use std::collections::BTreeSet;
use std::fs::OpenOptions;
use std::io::{ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::PathBuf;

/// Flags of `raftwerk record`.
#[derive(Debug, Args)]
pub struct RecordFlags {
    /// Output file.
    file: PathBuf,
    /// Include the first bytes of keys and values, and user names.
    #[arg(long)]
    include_data: bool,
    /// Overwrite the file if it exists.
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    pub client_flags: ClientFlags,
}

/// `record FILE`.
pub async fn record(endpoints: &Endpoints, flags: &RecordFlags) -> Result<Output, Failure> {
    let file_name = flags.file.display();
    let mut text = Vec::new();
    let mut response = endpoints.open("/v1/past").await?;
    let connection_lost =
        |message| Failure::new("unreachable", format!("{message}. No file was written"));
    while let Some(chunk) = response.next().await.map_err(connection_lost)? {
        text.extend_from_slice(&chunk);
    }
    let mut recording: ClusterRecording =
        serde_json::from_slice(&text).map_err(invalid_response)?;
    if !flags.include_data {
        recording.remove_data();
        text = serde_json::to_vec(&recording).expect("all map keys are strings");
    }
    // The recording may contain keys and values, so only the owner may read it.
    let mut options = OpenOptions::new();
    options.write(true).mode(0o600);
    if flags.force {
        options.create(true).truncate(true);
    } else {
        options.create_new(true);
    }
    let written = options
        .open(&flags.file)
        .and_then(|mut file| file.write_all(&text));
    written.map_err(|err| match err.kind() {
        ErrorKind::AlreadyExists => {
            let message =
                format!("{file_name} exists; choose another name, or replace it with --force");
            Failure::new("exists", message)
        }
        _ => Failure::new("file", format!("cannot write {file_name}: {err}")),
    })?;
    let node = |item: &_| match item {
        SupervisorEvent::Node(report) => Some(report.node),
        _ => None,
    };
    let nodes: BTreeSet<u64> = recording
        .items
        .iter()
        .filter_map(|event| node(&event.item))
        .collect();
    let names: Vec<String> = nodes.iter().map(ToString::to_string).collect();
    let names = names.join(", ");
    let contents = if flags.include_data {
        "with keys and values"
    } else {
        "without keys and values (--include-data adds them)"
    };
    Ok(Output::line(
        json!({ "file": flags.file, "bytes": text.len(), "cluster": recording.cluster, "nodes": nodes }),
        format!(
            "{file_name}: the last minutes of nodes {names}, {contents}; open it from the Share \
             menu of the web UI"
        ),
    ))
}
