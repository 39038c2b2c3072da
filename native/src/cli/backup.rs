//! `backup`: all keys and values of one revision in a file, while the cluster is running.

use super::ClientFlags;
use super::endpoints::{Endpoints, encode};
use super::output::{Failure, Output};
use super::progress::Progress;
use super::words::bytes;
use clap::Args;
use raftwerk_disk::backup::{Head, Reader};
use raftwerk_net::client::stream::ResponseStream;
use raftwerk_wire::client::HEADER_OMITTED;
use serde_json::json;
use std::ffi::OsString;
use std::fs::{File, OpenOptions, rename};
use std::io::{BufReader, Seek, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

/// Flags of `raftwerk backup`.
#[derive(Debug, Args)]
pub struct BackupFlags {
    /// The file to write; `-` is standard output.
    file: PathBuf,
    /// Only keys with this prefix.
    #[arg(
        long,
        value_name = "PREFIX",
        default_value = "",
        allow_hyphen_values = true
    )]
    prefix: OsString,
    /// PREFIX is in base64.
    #[arg(long, requires = "prefix")]
    base64: bool,
    /// Replace the file if it exists.
    #[arg(long)]
    force: bool,
    /// Consistency: `follower` and `quorum` include every acknowledged write; `stale` may be old,
    /// but also works without a leader.
    #[arg(long, value_name = "MODE", default_value = "follower", value_parser = ["follower", "quorum", "stale"])]
    read: String,
    /// With `--read stale`, when the majority is lost for good: include the entries that the node does
    /// not know to be committed. They may have been acknowledged, or not.
    #[arg(long)]
    uncommitted: bool,
    #[command(flatten)]
    pub reach: ClientFlags,
}

/// `backup FILE`.
pub async fn backup(to: &Endpoints, flags: &BackupFlags) -> Result<Output, Failure> {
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
            let why = "--json and --force cannot be used when the backup itself goes to standard \
                       output; leave them out, or name a file";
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
    let partial = Partial::begin(&flags.file, flags.force)?;
    let mut answer = to.open(&path).await?;
    let bytes = take(&mut answer, &mut &partial.file).await?;
    let head = partial.finish()?;
    let place = flags.file.display();
    let (keys, revision) = (head.keys, head.revision);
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
            "last_term": head.last_term, "last_index": head.last_index }),
        format!("{place}: {keys} keys of revision {revision}, {bytes} bytes{log}"),
    );
    Ok(Output {
        note: warning(omitted),
        ..output
    })
}

/// The entries in the log of the node that a backup lacks; `None`: an older node does not count them.
fn omitted(answer: &ResponseStream, flags: &BackupFlags) -> Option<u64> {
    let header = answer.headers.get(HEADER_OMITTED);
    let counted = header.and_then(|value| value.to_str().ok()?.parse().ok());
    counted.or((flags.read != "stale").then_some(0))
}

fn warning(omitted: Option<u64>) -> Option<String> {
    let Some(omitted) = omitted else {
        let why = "warning: this backup may lack acknowledged writes that the node holds in its log. \
                   Its version does not count them; upgrade the node to find out";
        return Some(why.to_string());
    };
    lacks(omitted).map(|what| {
        format!("{what}. If the majority is lost for good, take it again with --uncommitted")
    })
}

/// The warning about a backup that lacks so many entries, if it lacks any.
pub(super) fn lacks(omitted: u64) -> Option<String> {
    let entries = match omitted {
        0 => return None,
        1 => "1 entry".to_string(),
        _ => format!("{omitted} entries"),
    };
    Some(format!(
        "warning: this backup lacks {entries} from the end of the log, which the node did not know \
         to be committed. Acknowledged writes may be missing"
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

/// The file under its temporary name, `FILE.partial`. It gets its final name when it is complete
/// and on disk.
struct Partial {
    file: File,
    path: PathBuf,
    target: PathBuf,
    force: bool,
    done: bool,
}

impl Partial {
    fn begin(target: &Path, force: bool) -> Result<Partial, Failure> {
        let place = target.display();
        let failed = |why: String| Failure::new("file", why);
        if target.exists() && !target.is_file() {
            let why =
                format!("{place} exists and is not a file; choose another name, or - to print it");
            return Err(failed(why));
        }
        if !force && target.exists() {
            let why = format!("{place} exists; choose another name, or replace it with --force");
            return Err(Failure::new("exists", why));
        }
        let mut name = target.as_os_str().to_owned();
        name.push(".partial");
        let path = PathBuf::from(name);
        // It holds the data of the cluster: other users must not read it.
        let mut options = OpenOptions::new();
        options.read(true).write(true).create(true).mode(0o600);
        let file = options.open(&path);
        let file =
            file.map_err(|why| failed(format!("cannot create {}: {why}", path.display())))?;
        if file.try_lock().is_err() {
            return Err(failed(format!(
                "another backup is being written to {place}"
            )));
        }
        let emptied = file.set_len(0);
        emptied.map_err(|why| failed(format!("cannot write to {}: {why}", path.display())))?;
        Ok(Partial {
            file,
            path,
            target: target.to_path_buf(),
            force,
            done: false,
        })
    }

    /// Reads the file again to check that it is complete, then gives it its final name.
    fn finish(mut self) -> Result<Head, Failure> {
        let place = self.target.display();
        let failed =
            |why: String| Failure::new("backup", format!("{place}: {why}. No new backup was made"));
        self.file
            .sync_all()
            .map_err(|why| failed(why.to_string()))?;
        self.file.rewind().map_err(|why| failed(why.to_string()))?;
        let whole = Reader::open(BufReader::new(&self.file)).and_then(|mut reader| {
            while reader.next_key()?.is_some() {}
            Ok(reader.head().clone())
        });
        let head = whole.map_err(|why| failed(why.to_string()))?;
        if !self.force && self.target.exists() {
            return Err(failed(
                "another process created this file meanwhile".to_string(),
            ));
        }
        let folder = match self.target.parent() {
            Some(folder) if !folder.as_os_str().is_empty() => folder,
            _ => Path::new("."),
        };
        rename(&self.path, &self.target).map_err(|why| failed(why.to_string()))?;
        self.done = true;
        let synced = File::open(folder).and_then(|folder| folder.sync_all());
        synced.map_err(|why| Failure {
            unknown: true,
            ..Failure::new(
                "backup",
                format!("{place} is complete, but a power failure may still destroy it: {why}"),
            )
        })?;
        Ok(head)
    }
}

impl Drop for Partial {
    fn drop(&mut self) {
        if !self.done {
            let _ = std::fs::remove_file(&self.path);
        }
    }
}
