//! `backup`: saves a point-in-time copy of a running cluster's keys, leases and users.

use crate::base::encoding::bytes;
use crate::base::output::{Failure, Output};
use crate::base::progress::Progress;
use crate::client::ClientFlags;
use crate::client::backup_download::BackupDownload;
use crate::client::backup_file::omission_warning;
use crate::client::endpoints::{Endpoints, invalid_response};
use clap::Args;
use raftwerk_disk::backup::{BackupHeader, PartialBackup, SaveError};
use raftwerk_net::client::stream::ResponseStream;
use raftwerk_wire::client::HEADER_OMITTED;
use raftwerk_wire::encoding::percent_encode;
use raftwerk_wire::metrics::pluralize;
use serde_json::json;
use std::ffi::OsString;
use std::io::{IsTerminal, Write};
use std::path::{Path, PathBuf};

/// Flags of `raftwerk backup`.
#[derive(Debug, Args)]
pub struct BackupFlags {
    /// Output file, or `-` for standard output.
    file: PathBuf,
    /// Back up only keys with this prefix and their leases. Users are omitted.
    #[arg(
        long,
        value_name = "PREFIX",
        default_value = "",
        allow_hyphen_values = true
    )]
    prefix: OsString,
    /// Decode PREFIX as base64.
    #[arg(long, requires = "prefix")]
    base64: bool,
    /// Overwrite the file if it exists.
    #[arg(long)]
    force: bool,
    /// Read consistency. `follower` and `quorum` include every acknowledged write; `stale` may be
    /// out of date but works without a leader.
    #[arg(long, value_name = "MODE", default_value = "follower", value_parser = ["follower", "quorum", "stale"])]
    read: String,
    /// With `--read stale`, include log entries that are not known to be committed. Use this after
    /// permanent quorum loss, because those writes may have been acknowledged.
    #[arg(long)]
    uncommitted: bool,
    #[command(flatten)]
    pub client_flags: ClientFlags,
}

/// Streams a backup to a file or to standard output, and summarizes what it contains.
pub async fn backup(endpoints: &Endpoints, flags: &BackupFlags) -> Result<Output, Failure> {
    let path = format!(
        "/v1/backup?read={}&uncommitted={}&prefix={}",
        flags.read,
        flags.uncommitted,
        percent_encode(&bytes(&flags.prefix, flags.base64)?)
    );
    if flags.file == Path::new("-") {
        if flags.client_flags.json || flags.force {
            let message = "--json and --force cannot be used when writing the backup to standard \
                       output; omit them or specify a file";
            return Err(Failure::new("usage", message));
        }
        if std::io::stdout().is_terminal() {
            let message = "a backup is binary, so it is not written to a terminal; redirect \
                           standard output, or specify a file";
            return Err(Failure::new("usage", message));
        }
        let backup = BackupDownload::open(endpoints, &path).await?;
        let warning = warning(omitted(&backup.response)?);
        let written_bytes = download(backup, &mut std::io::stdout().lock()).await?;
        let warning = warning.map_or(String::new(), |warning| format!("\n{warning}"));
        return Ok(Output {
            json: json!({ "bytes": written_bytes }),
            plain: Vec::new(),
            note: Some(format!("{written_bytes} bytes{warning}")),
        });
    }
    let (header, bytes) = save(endpoints, &path, &flags.file, flags.force).await?;
    let file_name = flags.file.display();
    let keys = header.total_keys();
    let revision = header.revision;
    let scope = match header.ranges.len() {
        0 => format!("of revision {revision}"),
        ranges => format!("in main and {}", pluralize(ranges, "range")),
    };
    let omitted = header.omitted_entries;
    let log = match (header.last_term, header.last_index) {
        (Some(term), Some(index)) if flags.uncommitted => {
            format!("; the log ends in term {term} at index {index}")
        }
        _ => String::new(),
    };
    let output = Output::line(
        json!({ "file": flags.file, "bytes": bytes, "keys": keys, "revision": revision,
            "cluster": header.cluster, "node": header.node, "omitted_entries": omitted,
            "last_term": header.last_term, "last_index": header.last_index, "ranges": header.ranges }),
        format!(
            "{file_name}: {} {scope}, {bytes} bytes{log}",
            pluralize(keys, "key")
        ),
    );
    Ok(Output {
        note: warning(omitted),
        ..output
    })
}

/// Downloads the backup at the API `path` to a file. Returns its header and its size.
pub async fn save(
    endpoints: &Endpoints,
    path: &str,
    file: &Path,
    force: bool,
) -> Result<(BackupHeader, u64), Failure> {
    let partial = create_partial_file(file, force)?;
    let backup = BackupDownload::open(endpoints, path).await?;
    let bytes = download(backup, &mut &partial.file).await?;
    let saved = partial.finish(force).map_err(|err| Failure {
        // After `NotSynced`, the file is complete and in place, but a crash may still lose it.
        outcome_unknown: matches!(err, SaveError::NotSynced(_)),
        ..Failure::new("backup", err.to_string())
    });
    Ok((saved?.header, bytes))
}

/// The number of log entries on the node that the backup omits.
fn omitted(response: &ResponseStream) -> Result<u64, Failure> {
    let header = response.headers.get(HEADER_OMITTED);
    let count = header.and_then(|value| value.to_str().ok()?.parse().ok());
    count.ok_or_else(|| invalid_response("it does not count the omitted entries"))
}

/// The warning for a new backup that omits entries at the end of the log.
fn warning(omitted: u64) -> Option<String> {
    omission_warning(omitted).map(|omission| {
        format!("{omission}. If quorum is permanently lost, take another backup with --uncommitted")
    })
}

/// Copies the backup to `writer` and returns its size.
async fn download(mut backup: BackupDownload, writer: &mut impl Write) -> Result<u64, Failure> {
    let mut progress = Progress::new(
        "backup",
        "bytes",
        backup.response.length.unwrap_or_default(),
    );
    let mut written_bytes = 0;
    let failed = |failure: Failure| Failure {
        detail: format!("{}. No new backup was made", failure.detail),
        ..failure
    };
    let not_written = |err| {
        failed(Failure::new(
            "backup",
            format!("cannot write the backup: {err}"),
        ))
    };
    while let Some(chunk) = backup.next().await.map_err(failed)? {
        writer.write_all(&chunk).map_err(not_written)?;
        written_bytes += chunk.len() as u64;
        progress.update(written_bytes);
    }
    writer.flush().map_err(not_written)?;
    Ok(written_bytes)
}

/// Creates the temporary file for a backup, unless `target` must not be overwritten.
pub fn create_partial_file(target: &Path, force: bool) -> Result<PartialBackup, Failure> {
    let file_name = target.display();
    if target.exists() && !target.is_file() {
        let message = format!(
            "{file_name} exists and is not a file; choose another name, or use - for standard \
                     output"
        );
        return Err(Failure::new("file", message));
    }
    if !force && target.exists() {
        let message =
            format!("{file_name} exists; choose another name, or replace it with --force");
        return Err(Failure::new("exists", message));
    }
    PartialBackup::create(target).map_err(|err| Failure::new("file", err.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::backup_download::mock::{FORMAT_1, FORMAT_2, node_with};

    #[tokio::test]
    async fn backup_without_users_and_leases_is_not_saved() {
        let dir = tempfile::tempdir().unwrap();
        let target = dir.path().join("backup");
        let save_from = async |file| {
            let (_, endpoints) = node_with(file).await;
            save(&endpoints, "/v1/backup", &target, /* force */ false).await
        };
        let failure = save_from(FORMAT_1).await.unwrap_err();
        assert!(failure.detail.contains("older than 0.11.0"), "{failure:?}");
        assert!(!target.exists());
        let (_, bytes) = save_from(FORMAT_2).await.unwrap();
        assert_eq!(bytes, FORMAT_2.len() as u64);
    }
}
