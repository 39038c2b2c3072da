//! `record`: what happened in the last minutes, as a file that the page opens.

use super::ClientFlags;
use super::endpoints::{Endpoints, not_understood};
use super::output::{Failure, Output};
use clap::Args;
use raftwerk_wire::observe::FromSupervisor;
use raftwerk_wire::past::ClusterPast;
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
    /// Overwrite the file if it exists.
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    pub reach: ClientFlags,
}

/// `record FILE`.
pub async fn record(to: &Endpoints, flags: &RecordFlags) -> Result<Output, Failure> {
    let (place, mut text) = (flags.file.display(), Vec::new());
    let mut answer = to.open("/v1/past").await?;
    let lost = |why| Failure::new("unreachable", format!("{why}. No file was written"));
    while let Some(piece) = answer.next().await.map_err(lost)? {
        text.extend_from_slice(&piece);
    }
    let past: ClusterPast = serde_json::from_slice(&text).map_err(not_understood)?;
    // It holds keys and values of the cluster: other users must not read it.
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
    written.map_err(|why| match why.kind() {
        ErrorKind::AlreadyExists => {
            let why = format!("{place} exists; choose another name, or replace it with --force");
            Failure::new("exists", why)
        }
        _ => Failure::new("file", format!("cannot write {place}: {why}")),
    })?;
    let node = |item: &_| match item {
        FromSupervisor::Node(report) => Some(report.node),
        _ => None,
    };
    let nodes: BTreeSet<u64> = past
        .items
        .iter()
        .filter_map(|one| node(&one.item))
        .collect();
    let names: Vec<String> = nodes.iter().map(ToString::to_string).collect();
    let names = names.join(", ");
    Ok(Output::line(
        json!({ "file": flags.file, "bytes": text.len(), "cluster": past.cluster, "nodes": nodes }),
        format!(
            "{place}: the last minutes of nodes {names}; open it from the Share menu of the \
                 web UI"
        ),
    ))
}
