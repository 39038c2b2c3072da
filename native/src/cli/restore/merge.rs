//! Writes the keys and values of a backup to a cluster, as ordinary writes.
//!
//! Guarantees: nothing is written before the whole file was compared with the keys of the cluster. A
//! key that another client changes meanwhile is left as it is, and reported. Each write depends on
//! the state that was compared, so the command may be repeated at any time.

use crate::cli::backup::BackupFile;
use crate::cli::endpoints::{Endpoints, encode, read};
use crate::cli::output::{Failure, Output};
use crate::cli::progress::Progress;
use crate::cli::{range, words};
use base64::prelude::{BASE64_STANDARD, Engine};
use hyper::body::Bytes;
use hyper::http::Method;
use raftwerk_disk::backup::{Bad, Reader};
use raftwerk_kv::{KeyValue, MAX_KEY_BYTES, MAX_VALUE_BYTES};
use raftwerk_net::client::stream::ResponseStream;
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::MAIN;
use raftwerk_wire::transaction::TxnResult;
use serde_json::json;
use std::io::{self, Read};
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

/// How long to wait for the node that accepted the last write, before all others are asked.
const NEAR: Duration = Duration::from_secs(2);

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
    /// One for each key, in the order of the file.
    steps: Vec<Step>,
    /// How many exist with another value, and the first of them.
    others: u64,
    named: Vec<String>,
}

/// Writes the keys of these stores with `below` in front of each.
pub async fn merge(
    stores: &[(Endpoints, &BackupFile)],
    below: &Arc<[u8]>,
    overwrite: bool,
) -> Result<Output, Failure> {
    let mut plans = Vec::new();
    for (to, file) in stores {
        if below.len() + file.longest_key > MAX_KEY_BYTES {
            let why = format!(
                "{}: with the prefix \"{}\", a key has more than {MAX_KEY_BYTES} bytes. Nothing was \
                 changed",
                file.name,
                words::shown(below)
            );
            return Err(Failure::new("backup", why));
        }
        plans.push(compare_all(to, file, below).await?);
    }
    let total: usize = plans.iter().map(|plan| plan.steps.len()).sum();
    let others: u64 = plans.iter().map(|plan| plan.others).sum();
    if others > 0 && !overwrite {
        let named = plans.iter().flat_map(|plan| &plan.named).take(NAMED);
        let named = Vec::from_iter(named.map(String::as_str)).join(", ");
        let more = if others > NAMED as u64 { ", ..." } else { "" };
        let why = format!(
            "{others} of {total} keys exist with a different value: {named}{more}. Nothing was \
             changed. Replace them with --overwrite, or restore alongside them with --below \
             PREFIX"
        );
        return Err(Failure::new("exists", why));
    }
    let (mut write, mut changed) = (0, Vec::new());
    for ((to, file), Plan { steps, .. }) in stores.iter().zip(plans) {
        let writes = steps.iter().filter(|step| **step != Step::Keep).count();
        changed.extend(carry_out(to, file, below, steps, writes).await?);
        write += writes;
    }
    let (kept, written) = (total - write, write - changed.len());
    let line = format!(
        "wrote {written} of {total} keys (revision {}): {kept} were there already, {others} had \
         another value",
        stores[0].1.preamble.head.revision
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
        json!({ "written": write, "kept": kept, "replaced": others, "whole": false }),
        line,
    );
    Ok(Output {
        note: left_out(stores),
        ..output
    })
}

fn stopped(why: tokio::task::JoinError) -> Failure {
    Failure::new("runtime", why.to_string())
}

/// The warning about what a backup has beside its keys and values.
fn left_out(stores: &[(Endpoints, &BackupFile)]) -> Option<String> {
    let leased: u64 = stores.iter().map(|(_, file)| file.leased).sum();
    let users = stores[0].1.users.as_ref();
    let users = users.map_or(0, |access| access.users.len());
    (leased > 0 || users > 0).then(|| {
        format!(
            "warning: only keys and values were restored, so {leased} leased keys are now \
             permanent and {users} users were skipped. A full restore requires an empty cluster \
             with no additional ranges"
        )
    })
}

/// Compares the file with the cluster; with each of its ranges, if it has to.
async fn compare_all(
    to: &Endpoints,
    file: &BackupFile,
    below: &Arc<[u8]>,
) -> Result<Plan, Failure> {
    let path = format!("/v1/backup?prefix={}", encode(below));
    match to.open(&path).await {
        Err(refusal) if refusal.answer == Some(ErrorKind::AcrossRanges) => {}
        there => return compare(there?, file, below, |_| true).await,
    }
    let (map, mut all) = (range::look(to).await?.map, Plan::default());
    for name in map.owners(&raftwerk_kv::Keys::prefix(below)) {
        let (map, name, to) = (map.clone(), name.to_string(), range::naming(to, name)?);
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
    file: &BackupFile,
    below: &Arc<[u8]>,
    owns: impl Fn(&[u8]) -> bool + Send + 'static,
) -> Result<Plan, Failure> {
    let (give, pieces) = mpsc::channel(4);
    let (file, below) = (file.read(), Arc::clone(below));
    let work = spawn_blocking(move || {
        let there = Reader::open(Pieces {
            from: pieces,
            piece: Bytes::new(),
        })?;
        plan(file?, there, &below, owns)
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
    let mut plan = Plan::default();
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
    file: &BackupFile,
    below: &Arc<[u8]>,
    steps: Vec<Step>,
    total: usize,
) -> Result<Vec<String>, Failure> {
    let (give, items) = mpsc::channel::<(KeyValue, u64)>(WRITES);
    let backup = file.read();
    let reading = spawn_blocking(move || -> Result<(), Bad> {
        let mut backup = backup?;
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
             Run the command again to resume"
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
    read.map_err(|why| part(done, &format!("{}: {why}", file.name)))?;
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
