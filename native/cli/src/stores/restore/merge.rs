//! Merges a backup's keys and values into a cluster, in batched transactions.
//!
//! Nothing is written until the whole file has been compared with the cluster's keys. Each write is
//! conditional on the compared revision, so a key that another client changes concurrently is left
//! alone and reported, and the command is always safe to rerun.
//!
//! A merge restores no leases. It skips a key that has one in the file or in the cluster, because
//! the write would make a lock or a service's record permanent.

use crate::base::encoding;
use crate::base::output::{Failure, Output};
use crate::base::progress::Progress;
use crate::client::backup_download::BackupDownload;
use crate::client::backup_file::BackupFile;
use crate::client::endpoints::{Endpoints, parse_json};
use crate::client::ranges::{fetch_ranges, with_range};
use base64::prelude::{BASE64_STANDARD, Engine};
use hyper::body::Bytes;
use hyper::http::Method;
use raftwerk_disk::backup::{BackupError, Reader};
use raftwerk_kv::{MAX_KEY_BYTES, Payload};
use raftwerk_wire::encoding::percent_encode;
use raftwerk_wire::metrics::pluralize;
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

/// The maximum number of keys listed in an error message.
const MAX_EXAMPLES: usize = 5;

/// What to do with one key of the backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum KeyAction {
    /// Leave the key alone: the cluster already has this value, or the key has a lease.
    Skip,
    /// Write it if the key is still at this revision. 0 means that the key must not exist.
    Write(u64),
}

/// The result of the comparison, before anything is written.
#[derive(Debug, Default)]
struct Plan {
    /// One action per key, in file order.
    actions: Vec<KeyAction>,
    /// The number of keys that are skipped because of a lease.
    leased: usize,
    /// The number of keys that exist with a different value. `examples` holds the first few.
    conflicts: u64,
    examples: Vec<String>,
}

/// Restores the keys of these stores, prefixing each with `key_prefix`.
pub async fn merge(
    stores: &[(Endpoints, &BackupFile)],
    key_prefix: &Arc<[u8]>,
    overwrite: bool,
) -> Result<Output, Failure> {
    let mut plans = Vec::new();
    for (endpoints, file) in stores {
        if key_prefix.len() + file.longest_key_bytes > MAX_KEY_BYTES {
            let message = format!(
                "{}: with the prefix \"{}\", a key has more than {MAX_KEY_BYTES} bytes. Nothing was \
                 changed",
                file.name,
                encoding::escape_bytes(key_prefix)
            );
            return Err(Failure::new("backup", message));
        }
        plans.push(compare_all(endpoints, file, key_prefix).await?);
    }
    let total: usize = plans.iter().map(|plan| plan.actions.len()).sum();
    let leased: usize = plans.iter().map(|plan| plan.leased).sum();
    let conflicts: u64 = plans.iter().map(|plan| plan.conflicts).sum();
    if conflicts > 0 && !overwrite {
        let examples = plans
            .iter()
            .flat_map(|plan| &plan.examples)
            .take(MAX_EXAMPLES);
        let examples = Vec::from_iter(examples.map(String::as_str)).join(", ");
        let more = if conflicts > MAX_EXAMPLES as u64 {
            ", ..."
        } else {
            ""
        };
        let message = format!(
            "{conflicts} of {total} keys exist with a different value: {examples}{more}. Nothing was \
             changed. Replace them with --overwrite, or restore alongside them with --below \
             PREFIX"
        );
        return Err(Failure::new("exists", message));
    }
    // This request only adds a line to the audit log, so its failure must not stop a restore.
    let (endpoints, _) = &stores[0];
    let _ = endpoints
        .request(Method::POST, "/v1/restore?do=merge", Bytes::new())
        .await;
    let actions = plans.iter().flat_map(|plan| &plan.actions);
    let to_write = actions.filter(|action| **action != KeyAction::Skip).count();
    let mut writer = Writer {
        progress: Progress::new("restore", "keys", to_write as u64),
        processed_count: 0,
        concurrently_changed: Vec::new(),
    };
    for ((endpoints, file), plan) in stores.iter().zip(plans) {
        if let Err(Failure { detail, .. }) = writer
            .write_store(endpoints, file, key_prefix, plan.actions)
            .await
        {
            let message = format!(
                "{detail}\n{} of {to_write} keys were restored, and up to {BATCH_KEYS} more may have \
                 been. Run the command again to resume",
                writer.processed_count - writer.concurrently_changed.len()
            );
            return Err(Failure {
                outcome_unknown: true,
                ..Failure::new("partly_restored", message)
            });
        }
    }
    let concurrently_changed = writer.concurrently_changed;
    let kept = total - to_write - leased;
    let written = to_write - concurrently_changed.len();
    let (_, first_store) = &stores[0];
    let mut line = format!(
        "wrote {written} of {total} keys (revision {}): {kept} were there already, {conflicts} had \
         another value",
        first_store.preamble.header.revision
    );
    if leased > 0 {
        line += &format!("; skipped {} with a lease", pluralize(leased, "key"));
    }
    if !concurrently_changed.is_empty() {
        let examples: Vec<&str> = concurrently_changed
            .iter()
            .take(MAX_EXAMPLES)
            .map(String::as_str)
            .collect();
        let message = format!(
            "{line}. {} keys were changed by other clients meanwhile and stay as they are: {}",
            concurrently_changed.len(),
            examples.join(", ")
        );
        return Err(Failure {
            outcome_unknown: true,
            ..Failure::new("changed_meanwhile", message)
        });
    }
    let output = Output::line(
        json!({ "written": to_write, "kept": kept, "replaced": conflicts, "leased": leased,
            "whole": false }),
        line,
    );
    Ok(Output {
        note: skipped_users_warning(first_store),
        ..output
    })
}

fn join_failure(err: tokio::task::JoinError) -> Failure {
    Failure::new("runtime", err.to_string())
}

/// Warns about the users in the backup, which a merge does not restore.
fn skipped_users_warning(file: &BackupFile) -> Option<String> {
    let users = file.users.as_ref().map_or(0, |access| access.users.len());
    (users > 0).then(|| {
        format!(
            "warning: skipped {}, because only a full restore into an empty cluster brings them back",
            pluralize(users, "user")
        )
    })
}

/// Plans the writes by comparing the file with the cluster's keys under `key_prefix`. Unless the
/// endpoints select a range, the file is compared with each group that owns such keys, and the plans
/// are combined.
async fn compare_all(
    endpoints: &Endpoints,
    file: &BackupFile,
    key_prefix: &Arc<[u8]>,
) -> Result<Plan, Failure> {
    let path = format!("/v1/backup?prefix={}", percent_encode(key_prefix));
    if endpoints.range().is_some() {
        let current = BackupDownload::open(endpoints, &path).await?;
        return compare(current, file, key_prefix, /* owns */ |_| true).await;
    }
    let map = fetch_ranges(endpoints).await?.map;
    let mut combined = Plan::default();
    for name in map.owners(&raftwerk_kv::Keys::prefix(key_prefix)) {
        let endpoints = with_range(endpoints, name)?;
        let map = map.clone();
        let name = name.to_string();
        let owns = move |key: &[u8]| map.range_of(key).map_or(MAIN, |range| &range.name) == name;
        let current = BackupDownload::open(&endpoints, &path).await?;
        let mut range_plan = compare(current, file, key_prefix, owns).await?;
        // This range's plan skips the keys of other ranges, so take their actions from the earlier
        // plans.
        for (action, earlier) in range_plan.actions.iter_mut().zip(combined.actions) {
            if *action == KeyAction::Skip {
                *action = earlier;
            }
        }
        range_plan.leased += combined.leased;
        range_plan.conflicts += combined.conflicts;
        range_plan.examples = combined
            .examples
            .into_iter()
            .chain(range_plan.examples)
            .take(MAX_EXAMPLES)
            .collect();
        combined = range_plan;
    }
    Ok(combined)
}

/// Compares the file with a streamed backup of one group's current keys. `owns` says which keys
/// belong to that group.
async fn compare(
    mut current: BackupDownload,
    file: &BackupFile,
    key_prefix: &Arc<[u8]>,
    owns: impl Fn(&[u8]) -> bool + Send + 'static,
) -> Result<Plan, Failure> {
    // The backup reader blocks, so it runs on another thread and gets the chunks through a channel.
    let (sender, receiver) = mpsc::channel(4);
    let file = file.read();
    let key_prefix = Arc::clone(key_prefix);
    let work = spawn_blocking(move || {
        let current = Reader::open(ChunkReader {
            from: receiver,
            chunk: Bytes::new(),
        })?;
        plan(file?, current, &key_prefix, owns)
    });
    let stream_error = loop {
        let chunk = match current.next().await {
            Ok(Some(chunk)) => chunk,
            Ok(None) => break None,
            Err(failure) => break Some(failure.detail),
        };
        // The comparison ends early only with an error, which is reported below.
        if sender.send(chunk).await.is_err() {
            break None;
        }
    };
    drop(sender);
    let planned = work.await.map_err(join_failure)?;
    let message = match (planned, stream_error) {
        (Ok(plan), None) => return Ok(plan),
        (_, Some(message)) => message,
        (Err(message), None) => message.to_string(),
    };
    let message =
        format!("cannot compare the backup with the cluster: {message}. Nothing was changed");
    Err(Failure::new("compare", message))
}

/// Decides what to do with each key of `file`, by walking through it and the cluster's `current`
/// keys together. Both are sorted by key. `current` may cover only one range (shard), so a key for
/// which `owns` is false is skipped.
fn plan(
    mut file: Reader<impl Read>,
    mut current: Reader<impl Read>,
    key_prefix: &[u8],
    owns: impl Fn(&[u8]) -> bool,
) -> Result<Plan, BackupError> {
    let mut plan = Plan::default();
    let mut existing = current.next_key()?;
    while let Some(item) = file.next_key()? {
        let key = [key_prefix, &item.key].concat();
        while existing
            .as_ref()
            .is_some_and(|found| found.key[..] < key[..])
        {
            existing = current.next_key()?;
        }
        let found = existing.as_ref().filter(|found| found.key[..] == key[..]);
        plan.actions.push(match found {
            _ if !owns(&key) => KeyAction::Skip,
            _ if item.lease != 0 || found.is_some_and(|found| found.lease != 0) => {
                plan.leased += 1;
                KeyAction::Skip
            }
            // Revision 0 makes the write conditional on the key still not existing.
            None => KeyAction::Write(0),
            Some(found) if found.value == item.value => KeyAction::Skip,
            Some(found) => {
                plan.conflicts += 1;
                if plan.examples.len() < MAX_EXAMPLES {
                    plan.examples.push(encoding::escape_bytes(&key));
                }
                KeyAction::Write(found.mod_revision)
            }
        });
    }
    // Read to the end to verify that the stream is complete.
    while existing.is_some() {
        existing = current.next_key()?;
    }
    Ok(plan)
}

/// A put that applies only if the key still has the revision that was compared, so it is safe to retry.
struct Put {
    key: Vec<u8>,
    value: Payload,
    /// The key's `mod_revision` at the time of the comparison, or 0 if the key did not exist.
    expected_revision: u64,
}

/// Writes the planned keys, and tracks progress and conflicts.
struct Writer {
    progress: Progress,
    /// The number of planned writes that were either applied or lost to a concurrent change.
    processed_count: usize,
    /// The keys that other clients changed meanwhile.
    concurrently_changed: Vec<String>,
}

impl Writer {
    /// Applies one store's planned writes in batches. `actions` has one action per key of `file`.
    async fn write_store(
        &mut self,
        endpoints: &Endpoints,
        file: &BackupFile,
        key_prefix: &[u8],
        actions: Vec<KeyAction>,
    ) -> Result<(), Failure> {
        let unreadable = |err: BackupError| Failure::new("backup", format!("{}: {err}", file.name));
        let mut endpoints = endpoints.idempotent();
        let mut reader = file.read().map_err(unreadable)?;
        let mut batch = Vec::new();
        let mut batch_bytes = 0;
        for action in actions {
            let item = reader
                .next_key()
                .and_then(|item| item.ok_or(BackupError::Truncated));
            let (item, KeyAction::Write(expected_revision)) = (item.map_err(unreadable)?, action)
            else {
                continue;
            };
            let key = [key_prefix, &item.key].concat();
            let value = item.value;
            // The key appears twice, in the condition and in the put.
            let size = 2 * key.len() + value.len();
            if batch.len() == BATCH_KEYS || batch_bytes + size > BATCH_BYTES {
                self.write_batch(&mut endpoints, &std::mem::take(&mut batch))
                    .await?;
                batch_bytes = 0;
            }
            batch.push(Put {
                key,
                value,
                expected_revision,
            });
            batch_bytes += size;
        }
        self.write_batch(&mut endpoints, &batch).await
    }

    /// Writes the puts in one transaction if possible. A transaction must stay within one range
    /// (shard), so a batch that the cluster rejects for spanning ranges is halved until it is
    /// accepted. The remaining puts are then written in the same way.
    async fn write_batch(
        &mut self,
        endpoints: &mut Endpoints,
        mut puts: &[Put],
    ) -> Result<(), Failure> {
        let mut batch_size = puts.len();
        while batch_size > 0 {
            let (batch, rest) = puts.split_at(batch_size);
            let (url, response) = match endpoints
                .request(Method::POST, "/v1/txn", transaction(batch))
                .await
            {
                Err(failure)
                    if failure.server_error == Some(ErrorKind::AcrossRanges) && batch_size > 1 =>
                {
                    batch_size /= 2;
                    continue;
                }
                result => result?,
            };
            *endpoints = endpoints.preferring(url);
            let mut results = parse_json::<TxnResult>(&response)?.results.into_iter();
            for put in batch {
                let succeeded = matches!(
                    results.next(),
                    Some(StepResult::Txn {
                        succeeded: true,
                        ..
                    })
                );
                // The condition also fails if an earlier attempt wrote the key and its response
                // was lost. So it is a conflict only if the key has a different value.
                if !succeeded && !has_value(endpoints, put).await? {
                    self.concurrently_changed
                        .push(encoding::escape_bytes(&put.key));
                }
                self.processed_count += 1;
            }
            self.progress.update(self.processed_count as u64);
            puts = rest;
            batch_size = rest.len();
        }
        Ok(())
    }
}

/// Each put is a nested transaction, so that a conflict does not affect the other keys.
fn transaction(puts: &[Put]) -> Bytes {
    let steps = puts.iter().map(|put| {
        let key = BASE64_STANDARD.encode(&put.key);
        let value = BASE64_STANDARD.encode(&put.value[..]);
        json!({
            "do": "txn",
            "if": [{ "key_base64": key, "mod_revision": put.expected_revision }],
            "then": [{ "do": "put", "key_base64": key, "value_base64": value }],
        })
    });
    json!({ "then": Vec::from_iter(steps) }).to_string().into()
}

async fn has_value(endpoints: &Endpoints, put: &Put) -> Result<bool, Failure> {
    let path = format!("/v1/kv/{}", percent_encode(&put.key));
    match endpoints.request(Method::GET, &path, Bytes::new()).await {
        Ok((_, found)) => Ok(found.body == put.value[..]),
        Err(failure) if failure.server_error == Some(ErrorKind::NotFound) => Ok(false),
        Err(failure) => Err(failure),
    }
}

/// Adapts a channel of chunks to a blocking reader.
struct ChunkReader {
    from: mpsc::Receiver<Bytes>,
    chunk: Bytes,
}

impl Read for ChunkReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.chunk.is_empty() {
            match self.from.blocking_recv() {
                Some(chunk) => self.chunk = chunk,
                None => return Ok(0),
            }
        }
        let taken = self.chunk.split_to(buffer.len().min(self.chunk.len()));
        buffer[..taken.len()].copy_from_slice(&taken);
        Ok(taken.len())
    }
}
