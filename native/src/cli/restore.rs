//! `restore`: writes the keys of a backup to a running cluster, as ordinary writes.
//!
//! Guarantees: nothing is written before the whole file was checked, and compared with the keys of
//! the cluster. A key that another client changes meanwhile is left as it is, and reported. Each
//! write depends on the state that was compared, so the command may be repeated at any time.

use super::ClientFlags;
use super::endpoints::{Endpoints, encode, read};
use super::output::{Failure, Output};
use super::progress::Progress;
use super::words;
use base64::prelude::{BASE64_STANDARD, Engine};
use clap::Args;
use hyper::body::Bytes;
use hyper::http::Method;
use raftwerk_disk::backup::{Bad, Head, Reader};
use raftwerk_kv::{KeyValue, MAX_KEY_BYTES, MAX_VALUE_BYTES};
use raftwerk_net::client::stream::ResponseStream;
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::{HEADER_RANGE, MAIN};
use raftwerk_wire::transaction::TxnResult;
use serde_json::json;
use std::ffi::OsString;
use std::fs::File;
use std::io::{self, BufReader, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::{Mutex, mpsc};
use tokio::task::{JoinSet, spawn_blocking};

/// Writes in progress at a time.
const WRITES: usize = 16;

/// Keys named in a message.
const NAMED: usize = 5;

/// Pause before a failed write is repeated.
const PAUSE: Duration = Duration::from_millis(200);

pub const HELP: &str = "\
The whole file is checked, and compared with the keys of the cluster, before anything is written.
Keys get new revisions. If the command ends early, run it again: it continues from there.";

/// How long to wait for the node that accepted the last write, before all others are asked.
const NEAR: Duration = Duration::from_secs(2);

/// Flags of `raftwerk restore`.
#[derive(Debug, Args)]
pub struct RestoreFlags {
    /// The file that `raftwerk backup` wrote.
    file: PathBuf,
    /// Put this prefix in front of every key, to restore next to the existing keys.
    #[arg(long, value_name = "PREFIX", allow_hyphen_values = true)]
    below: Option<OsString>,
    /// --below is in base64.
    #[arg(long, requires = "below")]
    base64: bool,
    /// Also replace keys that exist with another value.
    #[arg(long)]
    overwrite: bool,
    #[command(flatten)]
    pub reach: ClientFlags,
}

/// What to do with one key of the backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    /// Nothing: the cluster already has this value.
    Keep,
    /// Write it, if the key still has this revision; 0: it does not exist.
    Write(u64),
}

/// The result of the comparison, before anything is written.
#[derive(Debug, Default)]
struct Plan {
    head: Head,
    /// One for each key, in the order of the file.
    steps: Vec<Step>,
    /// How many exist with another value, and the first of them.
    others: u64,
    named: Vec<String>,
}

/// `restore FILE`.
pub async fn restore(to: &Endpoints, flags: &RestoreFlags) -> Result<Output, Failure> {
    let place = flags.file.display();
    let below = flags.below.as_deref().unwrap_or_default();
    if flags.overwrite && flags.below.is_some() && below.is_empty() {
        let why = "--below is empty, so --overwrite would replace the keys themselves. Nothing was \
                   changed; leave --below out if that is meant";
        return Err(Failure::new("usage", why));
    }
    let below: Arc<[u8]> = words::bytes(below, flags.base64)?.into();
    // Before the cluster is contacted, so that a damaged file is reported at once.
    let (file, front) = (flags.file.clone(), Arc::clone(&below));
    let checked = spawn_blocking(move || check(&file, &front)).await;
    let refused =
        |why: String| Failure::new("backup", format!("{place}: {why}. Nothing was changed"));
    checked.map_err(stopped)?.map_err(refused)?;
    let plan = compare_all(to, &flags.file, &below).await?;
    let (total, named) = (plan.steps.len(), plan.named.join(", "));
    if plan.others > 0 && !flags.overwrite {
        let more = if plan.others > NAMED as u64 {
            ", ..."
        } else {
            ""
        };
        let why = format!(
            "{} of {total} keys exist with another value: {named}{more}. Nothing was changed. \
             Replace them with --overwrite, or restore next to them with --below PREFIX",
            plan.others
        );
        return Err(Failure::new("exists", why));
    }
    let write = plan
        .steps
        .iter()
        .filter(|step| **step != Step::Keep)
        .count();
    let (head, others) = (plan.head.clone(), plan.others);
    let changed = carry_out(to, &flags.file, &below, plan.steps, write).await?;
    let (kept, written) = (total - write, write - changed.len());
    let line = format!(
        "wrote {written} of {total} keys (revision {}): {kept} were there already, {others} had \
         another value",
        head.revision
    );
    if !changed.is_empty() {
        let named: Vec<&str> = changed.iter().take(NAMED).map(String::as_str).collect();
        let why = format!(
            "{line}. {} keys were changed by other clients meanwhile and stay as they are: {}",
            changed.len(),
            named.join(", ")
        );
        return Err(Failure {
            unknown: true,
            ..Failure::new("changed_meanwhile", why)
        });
    }
    let output = Output::line(
        json!({ "written": write, "kept": kept, "replaced": others, "revision": head.revision,
            "cluster": head.cluster, "omitted_entries": head.omitted_entries }),
        line,
    );
    Ok(Output {
        note: super::backup::lacks(head.omitted_entries),
        ..output
    })
}

fn stopped(why: tokio::task::JoinError) -> Failure {
    Failure::new("runtime", why.to_string())
}

fn open(file: &Path) -> Result<Reader<BufReader<File>>, Bad> {
    Reader::open(BufReader::new(File::open(file)?))
}

/// Whether the whole file can be restored.
fn check(file: &Path, below: &[u8]) -> Result<(), String> {
    let mut backup = open(file).map_err(|why| why.to_string())?;
    while let Some(item) = backup.next_key().map_err(|why| why.to_string())? {
        if below.len() + item.key.len() > MAX_KEY_BYTES {
            let (below, key) = (words::shown(below), words::shown(&item.key));
            return Err(format!(
                "with the prefix \"{below}\", the key {key} has more than {MAX_KEY_BYTES} bytes"
            ));
        }
    }
    Ok(())
}

/// Compares the file with the cluster; with each of its ranges, if it has to.
async fn compare_all(to: &Endpoints, file: &Path, below: &Arc<[u8]>) -> Result<Plan, Failure> {
    let path = format!("/v1/backup?prefix={}", encode(below));
    match to.open(&path).await {
        Err(refusal) if refusal.answer == Some(ErrorKind::AcrossRanges) => {}
        there => return compare(there?, file, below, |_| true).await,
    }
    let (map, mut all) = (super::range::look(to).await?.map, Plan::default());
    for name in map.owners(&raftwerk_kv::Keys::prefix(below)) {
        let (map, name, mut to) = (map.clone(), name.to_string(), to.clone());
        to.credentials.insert(
            HEADER_RANGE,
            name.parse().map_err(super::endpoints::not_understood)?,
        );
        let owns = move |key: &[u8]| map.range_of(key).map_or(MAIN, |range| &range.name) == name;
        let mut part = compare(to.open(&path).await?, file, below, owns).await?;
        for (step, earlier) in part.steps.iter_mut().zip(all.steps) {
            if *step == Step::Keep {
                *step = earlier;
            }
        }
        part.others += all.others;
        part.named = all
            .named
            .into_iter()
            .chain(part.named)
            .take(NAMED)
            .collect();
        all = part;
    }
    Ok(all)
}

/// Compares the file with a backup of the cluster's current keys: both are sorted by key.
async fn compare(
    mut there: ResponseStream,
    file: &Path,
    below: &Arc<[u8]>,
    owns: impl Fn(&[u8]) -> bool + Send + 'static,
) -> Result<Plan, Failure> {
    let (give, pieces) = mpsc::channel(4);
    let (file, below) = (file.to_path_buf(), Arc::clone(below));
    let work = spawn_blocking(move || {
        let there = Reader::open(Pieces {
            from: pieces,
            piece: Bytes::new(),
        })?;
        plan(open(&file)?, there, &below, owns)
    });
    let broken = loop {
        let piece = match there.next().await {
            Ok(Some(piece)) => piece,
            Ok(None) => break None,
            Err(why) => break Some(why),
        };
        // The comparison ends early only with an error, which is reported below.
        if give.send(piece).await.is_err() {
            break None;
        }
    };
    drop(give);
    let planned = work.await.map_err(stopped)?;
    let why = match (planned, broken) {
        (Ok(plan), None) => return Ok(plan),
        (_, Some(why)) => why.to_string(),
        (Err(why), None) => why.to_string(),
    };
    let why = format!("cannot compare the backup with the cluster: {why}. Nothing was changed");
    Err(Failure::new("compare", why))
}

fn plan(
    mut file: Reader<impl Read>,
    mut there: Reader<impl Read>,
    below: &[u8],
    owns: impl Fn(&[u8]) -> bool,
) -> Result<Plan, Bad> {
    let mut plan = Plan {
        head: file.head().clone(),
        ..Plan::default()
    };
    let mut present = there.next_key()?;
    while let Some(item) = file.next_key()? {
        let key = [below, &item.key].concat();
        while present
            .as_ref()
            .is_some_and(|found| found.key[..] < key[..])
        {
            present = there.next_key()?;
        }
        let found = present.as_ref().filter(|found| found.key[..] == key[..]);
        plan.steps.push(match found {
            _ if !owns(&key) => Step::Keep,
            None => Step::Write(0),
            Some(found) if found.value == item.value => Step::Keep,
            Some(found) => {
                plan.others += 1;
                if plan.named.len() < NAMED {
                    plan.named.push(words::shown(&key));
                }
                Step::Write(found.mod_revision)
            }
        });
    }
    // To its end, which proves that it is complete.
    while present.is_some() {
        present = there.next_key()?;
    }
    Ok(plan)
}

/// Makes the writes. Returns the keys that other clients changed meanwhile.
async fn carry_out(
    to: &Endpoints,
    file: &Path,
    below: &Arc<[u8]>,
    steps: Vec<Step>,
    total: usize,
) -> Result<Vec<String>, Failure> {
    let (give, items) = mpsc::channel::<(KeyValue, u64)>(WRITES);
    let path = file.to_path_buf();
    let reading = spawn_blocking(move || -> Result<(), Bad> {
        let mut backup = open(&path)?;
        for step in steps {
            let Some(item) = backup.next_key()? else {
                break;
            };
            if let Step::Write(over) = step
                && give.blocking_send((item, over)).is_err()
            {
                break;
            }
        }
        Ok(())
    });
    let items = Arc::new(Mutex::new(items));
    let (mut writers, (results, mut finished)) = (JoinSet::new(), mpsc::channel(WRITES));
    for _ in 0..WRITES {
        let (items, results) = (Arc::clone(&items), results.clone());
        let below = Arc::clone(below);
        let mut writer = Writer {
            to: to.clone(),
            near: None,
            patience: to.patience(),
        };
        writers.spawn(async move {
            loop {
                let next = items.lock().await.recv().await;
                let Some((item, over)) = next else { return };
                let key = [&below[..], &item.key[..]].concat();
                let written = writer.write(&key, &item.value, over).await;
                let skipped = written.map(|done| (!done).then(|| words::shown(&key)));
                if results.send(skipped).await.is_err() {
                    return;
                }
            }
        });
    }
    drop(results);
    let (mut progress, mut done, mut changed) = (
        Progress::new("restore", "keys", total as u64),
        0,
        Vec::new(),
    );
    let part = |done: usize, why: &str| {
        let why = format!(
            "{why}\n{done} of {total} keys were restored, and up to {WRITES} more may have been. \
             Run the command again: it continues from there"
        );
        Failure {
            unknown: true,
            ..Failure::new("partly_restored", why)
        }
    };
    while let Some(written) = finished.recv().await {
        match written {
            Ok(skipped) => changed.extend(skipped),
            Err(failure) => return Err(part(done, &failure.detail)),
        }
        done += 1;
        progress.at(done as u64);
    }
    let read = reading.await.map_err(|why| part(done, &why.to_string()))?;
    read.map_err(|why| part(done, &format!("{}: {why}", file.display())))?;
    if done == total {
        Ok(changed)
    } else {
        Err(part(done, "the file changed during the restore"))
    }
}

/// One of several tasks that write at the same time.
struct Writer {
    to: Endpoints,
    /// The node that accepted the last write. It is asked alone, without a probe of all endpoints.
    near: Option<Endpoints>,
    patience: Duration,
}

impl Writer {
    /// Writes one key; `false`: another client has changed it since the comparison. A write with an
    /// unknown outcome is repeated, since its condition prevents it from being executed twice.
    async fn write(&mut self, key: &[u8], value: &[u8], over: u64) -> Result<bool, Failure> {
        let path = format!("/v1/kv/{}", encode(key));
        let (method, target, body) = conditional_write(key, value, over);
        let since = Instant::now();
        loop {
            let through = self.near.as_ref().unwrap_or(&self.to);
            let put = through.ask(method.clone(), &target, body.clone());
            let failure = match put.await {
                Ok((_, answer))
                    if method == Method::POST && !read::<TxnResult>(&answer)?.succeeded =>
                {
                    break;
                }
                Ok((url, _)) => {
                    if self.near.is_none() {
                        self.near = Some(self.to.only(url, NEAR));
                    }
                    return Ok(true);
                }
                Err(failure) if failure.answer == Some(ErrorKind::PreconditionFailed) => break,
                Err(failure) => failure,
            };
            if self.near.take().is_some() {
                continue;
            }
            let passes = failure.unknown || failure.answer.is_none_or(|kind| kind.status() == 503);
            if !passes || since.elapsed() > self.patience {
                return Err(failure);
            }
            tokio::time::sleep(PAUSE).await;
        }
        // The change may come from an earlier attempt whose answer was lost.
        match self.to.ask(Method::GET, &path, Bytes::new()).await {
            Ok((_, found)) => Ok(found.body == value),
            Err(failure) if failure.answer == Some(ErrorKind::NotFound) => Ok(false),
            Err(failure) => Err(failure),
        }
    }
}

/// The request that writes a key if it has the revision `over`. Only a transaction takes the longest
/// values, and only `PUT` is known to all versions.
fn conditional_write(key: &[u8], value: &[u8], over: u64) -> (Method, String, Bytes) {
    if value.len() <= MAX_VALUE_BYTES {
        let target = format!("/v1/kv/{}?if_revision={over}", encode(key));
        return (Method::PUT, target, Bytes::copy_from_slice(value));
    }
    let (key, value) = (BASE64_STANDARD.encode(key), BASE64_STANDARD.encode(value));
    let txn = json!({
        "if": [{ "key_base64": key, "mod_revision": over }],
        "then": [{ "do": "put", "key_base64": key, "value_base64": value }],
    });
    (Method::POST, "/v1/txn".into(), txn.to_string().into())
}

/// Bytes that arrive in pieces, as a reader.
struct Pieces {
    from: mpsc::Receiver<Bytes>,
    piece: Bytes,
}

impl Read for Pieces {
    fn read(&mut self, to: &mut [u8]) -> io::Result<usize> {
        while self.piece.is_empty() {
            match self.from.blocking_recv() {
                Some(piece) => self.piece = piece,
                None => return Ok(0),
            }
        }
        let taken = self.piece.split_to(to.len().min(self.piece.len()));
        to[..taken.len()].copy_from_slice(&taken);
        Ok(taken.len())
    }
}
