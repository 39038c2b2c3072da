//! Writes the keys and values of a backup to a cluster, in batched transactions.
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
use raftwerk_kv::{MAX_KEY_BYTES, Payload};
use raftwerk_net::client::stream::ResponseStream;
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::MAIN;
use raftwerk_wire::transaction::{StepResult, TxnResult};
use serde_json::json;
use std::io::{self, Read};
use std::sync::Arc;
use tokio::sync::mpsc;
use tokio::task::spawn_blocking;

/// The limits of one transaction. A larger key and value get a transaction of their own.
const BATCH_KEYS: usize = 100;
const BATCH_BYTES: usize = 256 << 10;

/// Keys named in a message.
const NAMED: usize = 5;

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
    let steps = plans.iter().flat_map(|plan| &plan.steps);
    let write = steps.filter(|step| **step != Step::Keep).count();
    let mut writer = Writer {
        progress: Progress::new("restore", "keys", write as u64),
        done: 0,
        changed: Vec::new(),
    };
    for ((to, file), plan) in stores.iter().zip(plans) {
        if let Err(Failure { detail, .. }) = writer.write_store(to, file, below, plan.steps).await {
            let why = format!(
                "{detail}\n{} of {write} keys were restored, and up to {BATCH_KEYS} more may have \
                 been. Run the command again to resume",
                writer.done - writer.changed.len()
            );
            return Err(Failure {
                unknown: true,
                ..Failure::new("partly_restored", why)
            });
        }
    }
    let changed = writer.changed;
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
             permanent and {users} users were skipped. A full restore requires an empty cluster"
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

/// A put that applies only if the key still has the revision that was compared, so it is safe to retry.
struct Put {
    key: Vec<u8>,
    value: Payload,
    revision: u64,
}

struct Writer {
    progress: Progress,
    done: usize,
    /// The keys that other clients changed meanwhile.
    changed: Vec<String>,
}

impl Writer {
    async fn write_store(
        &mut self,
        to: &Endpoints,
        file: &BackupFile,
        below: &[u8],
        steps: Vec<Step>,
    ) -> Result<(), Failure> {
        let unreadable = |why: Bad| Failure::new("backup", format!("{}: {why}", file.name));
        let (mut to, mut reader) = (to.repeating(), file.read().map_err(unreadable)?);
        let (mut batch, mut bytes) = (Vec::new(), 0);
        for step in steps {
            let item = reader.next_key().and_then(|item| item.ok_or(Bad::Short));
            let (item, Step::Write(revision)) = (item.map_err(unreadable)?, step) else {
                continue;
            };
            let (key, value) = ([below, &item.key].concat(), item.value);
            let size = 2 * key.len() + value.len();
            if batch.len() == BATCH_KEYS || bytes + size > BATCH_BYTES {
                self.write_batch(&mut to, &std::mem::take(&mut batch))
                    .await?;
                bytes = 0;
            }
            batch.push(Put {
                key,
                value,
                revision,
            });
            bytes += size;
        }
        self.write_batch(&mut to, &batch).await
    }

    /// A batch that spans ranges is halved until it fits, which also follows a concurrent split.
    async fn write_batch(&mut self, to: &mut Endpoints, mut puts: &[Put]) -> Result<(), Failure> {
        let mut count = puts.len();
        while count > 0 {
            let (batch, rest) = puts.split_at(count);
            let (url, response) = match to.ask(Method::POST, "/v1/txn", transaction(batch)).await {
                Err(failure) if failure.answer == Some(ErrorKind::AcrossRanges) && count > 1 => {
                    count /= 2;
                    continue;
                }
                result => result?,
            };
            *to = to.first(url);
            let mut results = read::<TxnResult>(&response)?.results.into_iter();
            for put in batch {
                let succeeded = matches!(
                    results.next(),
                    Some(StepResult::Txn {
                        succeeded: true,
                        ..
                    })
                );
                // An earlier attempt may have written it, and lost its response.
                if !succeeded && !has_value(to, put).await? {
                    self.changed.push(words::shown(&put.key));
                }
                self.done += 1;
            }
            self.progress.at(self.done as u64);
            (puts, count) = (rest, rest.len());
        }
        Ok(())
    }
}

/// Each put is a nested transaction, so that a conflict does not affect the other keys.
fn transaction(puts: &[Put]) -> Bytes {
    let steps = puts.iter().map(|put| {
        let (key, value) = (
            BASE64_STANDARD.encode(&put.key),
            BASE64_STANDARD.encode(&put.value[..]),
        );
        json!({
            "do": "txn",
            "if": [{ "key_base64": key, "mod_revision": put.revision }],
            "then": [{ "do": "put", "key_base64": key, "value_base64": value }],
        })
    });
    json!({ "then": Vec::from_iter(steps) }).to_string().into()
}

async fn has_value(to: &Endpoints, put: &Put) -> Result<bool, Failure> {
    let path = format!("/v1/kv/{}", encode(&put.key));
    match to.ask(Method::GET, &path, Bytes::new()).await {
        Ok((_, found)) => Ok(found.body == put.value[..]),
        Err(failure) if failure.answer == Some(ErrorKind::NotFound) => Ok(false),
        Err(failure) => Err(failure),
    }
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
