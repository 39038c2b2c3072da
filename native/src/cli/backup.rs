//! `backup`: the keys, leases and users of one moment in a file, while the cluster is running.

mod file;

pub use file::{BackupFile, Kind};

use super::ClientFlags;
use super::endpoints::{Endpoints, encode};
use super::output::{Failure, Output};
use super::progress::Progress;
use super::words::bytes;
use clap::Args;
use hyper::http::{HeaderValue, header};
use raftwerk_disk::backup::{Head, MEDIA_TYPE, Partial, SaveError};
use raftwerk_net::client::stream::ResponseStream;
use raftwerk_wire::client::HEADER_OMITTED;
use raftwerk_wire::figures::counted;
use serde_json::json;
use std::ffi::OsString;
use std::io::Write;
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
    pub reach: ClientFlags,
}

/// `backup FILE`.
pub async fn backup(to: &Endpoints, flags: &BackupFlags) -> Result<Output, Failure> {
    let to = accepting_all(to);
    let mut path = format!(
        "/v1/backup?read={}&prefix={}",
        flags.read,
        encode(&bytes(&flags.prefix, flags.base64)?)
    );
    // Only then, since older nodes refuse the parameter.
    if flags.uncommitted {
        path += "&uncommitted=true";
    }
    if flags.file == Path::new("-") {
        if flags.reach.json || flags.force {
            let why = "--json and --force cannot be used when writing the backup to standard \
                       output; omit them or specify a file";
            return Err(Failure::new("usage", why));
        }
        let mut answer = to.open(&path).await?;
        let taken = take(&mut answer, &mut std::io::stdout().lock()).await?;
        let warning = warning(omitted(&answer, flags));
        let warning = warning.map_or(String::new(), |warning| format!("\n{warning}"));
        return Ok(Output {
            json: json!({ "bytes": taken }),
            plain: Vec::new(),
            note: Some(format!("{taken} bytes{warning}")),
        });
    }
    let (head, bytes, answer) = save(&to, &path, &flags.file, flags.force).await?;
    let place = flags.file.display();
    let (keys, revision) = (head.all_keys(), head.revision);
    let of = match head.ranges.len() {
        0 => format!("of revision {revision}"),
        ranges => format!("in main and {}", counted(ranges, "range")),
    };
    let omitted = omitted(&answer, flags);
    let log = match (head.last_term, head.last_index) {
        (Some(term), Some(index)) if flags.uncommitted => {
            format!("; the log ends in term {term} at index {index}")
        }
        _ => String::new(),
    };
    let output = Output::line(
        json!({ "file": flags.file, "bytes": bytes, "keys": keys, "revision": revision,
            "cluster": head.cluster, "node": head.node, "omitted_entries": omitted,
            "last_term": head.last_term, "last_index": head.last_index, "ranges": head.ranges }),
        format!("{place}: {} {of}, {bytes} bytes{log}", counted(keys, "key")),
    );
    Ok(Output {
        note: warning(omitted),
        ..output
    })
}

/// The same endpoints, asking for the newest format.
pub fn accepting_all(to: &Endpoints) -> Endpoints {
    let mut to = to.clone();
    let format = HeaderValue::from_static(MEDIA_TYPE);
    to.credentials.insert(header::ACCEPT, format);
    to
}

/// Writes the backup at a path of the API to a file. Returns its head, its length and the answer.
pub async fn save(
    to: &Endpoints,
    path: &str,
    file: &Path,
    force: bool,
) -> Result<(Head, u64, ResponseStream), Failure> {
    let partial = begin(file, force)?;
    let mut answer = to.open(path).await?;
    let bytes = take(&mut answer, &mut &partial.file).await?;
    let saved = partial.finish(force).map_err(|why| Failure {
        unknown: matches!(why, SaveError::NotSynced(_)),
        ..Failure::new("backup", why.to_string())
    });
    Ok((saved?.head, bytes, answer))
}

/// The entries in the log of the node that a backup lacks; `None`: an older node does not count them.
fn omitted(answer: &ResponseStream, flags: &BackupFlags) -> Option<u64> {
    let header = answer.headers.get(HEADER_OMITTED);
    let counted = header.and_then(|value| value.to_str().ok()?.parse().ok());
    counted.or((flags.read != "stale").then_some(0))
}

fn warning(omitted: Option<u64>) -> Option<String> {
    let Some(omitted) = omitted else {
        let why = "warning: this backup may omit acknowledged writes in the node's log. The \
                   node's version does not report them; upgrade it to find out";
        return Some(why.to_string());
    };
    lacks(omitted).map(|what| {
        format!("{what}. If quorum is permanently lost, take another backup with --uncommitted")
    })
}

/// The warning about a backup that lacks so many entries, if it lacks any.
fn lacks(omitted: u64) -> Option<String> {
    let entries = match omitted {
        0 => return None,
        1 => "1 entry".to_string(),
        _ => format!("{omitted} entries"),
    };
    Some(format!(
        "warning: this backup omits {entries} at the end of the log that the node did not know to \
         be committed. Acknowledged writes may be missing"
    ))
}

/// Writes the whole answer, and returns its length.
async fn take(answer: &mut ResponseStream, to: &mut impl Write) -> Result<u64, Failure> {
    let mut progress = Progress::new("backup", "bytes", answer.length.unwrap_or_default());
    let mut taken = 0;
    let failed = |why: String| Failure::new("backup", format!("{why}. No new backup was made"));
    while let Some(piece) = answer.next().await.map_err(|why| failed(why.to_string()))? {
        let written = to.write_all(&piece);
        written.map_err(|why| failed(format!("cannot write the backup: {why}")))?;
        taken += piece.len() as u64;
        progress.at(taken);
    }
    let flushed = to.flush();
    flushed.map_err(|why| failed(format!("cannot write the backup: {why}")))?;
    Ok(taken)
}

pub fn begin(target: &Path, force: bool) -> Result<Partial, Failure> {
    let place = target.display();
    if target.exists() && !target.is_file() {
        let why = format!(
            "{place} exists and is not a file; choose another name, or use - for standard \
                     output"
        );
        return Err(Failure::new("file", why));
    }
    if !force && target.exists() {
        let why = format!("{place} exists; choose another name, or replace it with --force");
        return Err(Failure::new("exists", why));
    }
    Partial::begin(target).map_err(|err| Failure::new("file", err.to_string()))
}
