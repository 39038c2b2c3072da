//! Sends snapshots to peers (paper 7, thesis 5.1; traps S7, C8).
//!
//! Chunks share the connection with messages and yield to them: a chunk goes out only when no
//! message waits, and only a few are in flight (`window`). The task of a stream asks the peer how
//! much it has, and sends the rest. It continues over broken connections until the peer has
//! everything, or has made no progress for [`SNAPSHOT_PATIENCE`]. The queue for a connection is
//! bounded.

mod window;

use crate::groups::Groups;
use crate::limits::{SNAPSHOT_PATIENCE, SNAPSHOT_RESTARTS};
use crate::tasks::Tasks;
use crate::{Links, lock};
use raftwerk_channels::inbox::Urgent;
use raftwerk_channels::settings::LocalSettings;
use raftwerk_core::{Lane, NodeId, SnapshotMeta, Streamed};
use raftwerk_disk::wal::open_shared;
use raftwerk_wire::frame::{Chunk, Got};
use raftwerk_wire::snapshot::{Bad, Hash, Head, MAX_HEAD_BYTES};
use std::collections::BTreeMap;
use std::fmt::Display;
use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tokio::sync::mpsc::{Receiver, Sender, channel};
use tokio::task::{JoinHandle, spawn_blocking};
use tracing::{Span, info, warn};
use window::{Progress, Window};

/// Answers that may wait for a stream: one for each chunk, and a few more after a break.
const ANSWERS: usize = 16;

/// The snapshots that this node is sending.
pub struct Streams {
    /// By group and peer.
    under_way: Mutex<BTreeMap<(u32, u64), Stream>>,
    links: Arc<Links>,
    groups: Arc<Groups>,
    /// Has the names of the ranges.
    settings: Arc<LocalSettings>,
    tasks: Arc<Tasks>,
    span: Span,
}

/// A stream under way. When this is dropped, the stream ends without a report.
struct Stream {
    lane: Lane,
    answers: Sender<Got>,
    task: JoinHandle<()>,
}

impl Drop for Stream {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// A snapshot that is being sent, and its receiver.
#[derive(Clone)]
struct Transfer {
    group: u32,
    member: NodeId,
    /// The node of that member.
    to: u64,
    lane: Lane,
    meta: SnapshotMeta,
}

/// The file of a snapshot, verified.
struct Source {
    file: File,
    /// Where the state begins.
    start: u64,
}

/// Why the file of a snapshot cannot be sent.
enum SourceError {
    /// It is gone: it was removed when a newer snapshot was taken.
    Gone,
    /// It cannot be used.
    Damaged(String),
}

impl Streams {
    pub(crate) fn new(
        links: Arc<Links>,
        groups: Arc<Groups>,
        settings: Arc<LocalSettings>,
        tasks: Arc<Tasks>,
    ) -> Streams {
        Streams {
            under_way: Mutex::default(),
            links,
            groups,
            settings,
            tasks,
            span: Span::current(),
        }
    }

    /// Sends a snapshot to a peer, and ends an earlier stream to it. Its file has one of these
    /// paths. The loop receives a report at the end.
    pub fn start(
        self: &Arc<Self>,
        group: u32,
        member: NodeId,
        lane: Lane,
        meta: SnapshotMeta,
        paths: [PathBuf; 2],
    ) {
        let Some(runtime) = self.tasks.runtime() else {
            return;
        };
        let (answers, received) = channel(ANSWERS);
        let (this, to) = (Arc::clone(self), self.groups.node_of(group, member));
        let transfer = Transfer {
            group,
            member,
            to,
            lane,
            meta,
        };
        let task = runtime.spawn(async move { this.send_all(transfer, paths, received).await });
        let stream = Stream {
            lane,
            answers,
            task,
        };
        lock(&self.under_way).insert((group, to), stream);
    }

    /// Ends the streams of a group that this node no longer leads.
    pub fn end(&self, group: u32) {
        lock(&self.under_way).retain(|(of, _), _| *of != group);
    }

    pub(crate) fn end_all(&self) {
        lock(&self.under_way).clear();
    }

    /// Passes the answer of a peer, which says how much it has, to the stream.
    pub(crate) fn got(&self, from: u64, got: Got) {
        if let Some(stream) = lock(&self.under_way).get(&(got.group, from))
            && stream.lane == got.lane
        {
            // If the queue of the stream is full, the peer will repeat this.
            let _ = stream.answers.try_send(got);
        }
    }

    async fn send_all(
        self: Arc<Self>,
        transfer: Transfer,
        paths: [PathBuf; 2],
        received: Receiver<Got>,
    ) {
        let (to, lane, last) = (transfer.to, transfer.lane, transfer.meta.last);
        let (group, member, meta) = (transfer.group, transfer.member, transfer.meta.clone());
        let range = self.settings.get().ranges.group(group).cloned();
        let of = range.map_or_else(String::new, |range| format!(" of range {}", range.name));
        let link = self.links.find(to);
        let _turn = match &link {
            Some(link) => Some(link.sending.lock().await),
            None => None,
        };
        let opened = spawn_blocking(move || Source::open(&paths, &meta)).await;
        let opened = opened.unwrap_or_else(|error| Err(SourceError::Damaged(error.to_string())));
        let damaged = matches!(opened, Err(SourceError::Damaged(_)));
        let ended = match opened {
            Ok(source) => {
                info!(parent: &self.span, "sending node {to} the snapshot{of} up to {last}");
                self.send_missing(transfer, source, received).await
            }
            Err(SourceError::Gone) => Err("a newer snapshot has replaced it".to_string()),
            Err(SourceError::Damaged(why)) => Err(format!("it cannot be read: {why}")),
        };
        let outcome = match ended {
            Ok(()) => Streamed::Delivered,
            Err(why) => {
                warn!(parent: &self.span, "failed to send node {to} the snapshot{of} up to \
                                           {last}: {why}");
                Streamed::Failed
            }
        };
        let report = Urgent::Streamed {
            to: member,
            lane,
            outcome,
            damaged,
        };
        self.groups.report(group, report);
    }

    /// Sends what the peer lacks, chunk by chunk.
    async fn send_missing(
        &self,
        transfer: Transfer,
        source: Source,
        mut received: Receiver<Got>,
    ) -> Result<(), String> {
        let (total, source) = (transfer.meta.bytes, Arc::new(source));
        let (mut window, mut restarts) = (Window::new(), 0);
        let mut progress = Instant::now();
        while progress.elapsed() <= SNAPSHOT_PATIENCE {
            while let Some((offset, length)) = window.chunk(total) {
                let chunk = Source::chunk(&source, &transfer, offset, length).await?;
                window.sent(chunk.bytes.len(), Instant::now());
                self.links.send_bulk(transfer.to, chunk.encode());
            }
            let Some(got) = next_answer(&mut received, &transfer, window.patience()).await else {
                window.lost();
                continue;
            };
            if got.staged {
                return Ok(());
            }
            if got.upto > total {
                return Err("it reported an offset beyond the end of the snapshot".to_string());
            }
            match window.answered(got.upto, Instant::now()) {
                Progress::Unchanged => continue,
                Progress::Forward => {}
                Progress::Back => restarts += 1,
            }
            if restarts > SNAPSHOT_RESTARTS {
                return Err("it restarted the transfer too many times".to_string());
            }
            progress = Instant::now();
        }
        Err("it does not respond".to_string())
    }
}

/// The next answer about this snapshot; `None` if there is none in time.
async fn next_answer(
    received: &mut Receiver<Got>,
    transfer: &Transfer,
    patience: Duration,
) -> Option<Got> {
    let end = tokio::time::Instant::now() + patience;
    loop {
        let got = tokio::time::timeout_at(end, received.recv()).await.ok()??;
        if got.last == transfer.meta.last {
            return Some(got);
        }
    }
}

/// Opens the first of these files that exists.
fn open_one(paths: &[PathBuf; 2]) -> io::Result<Option<File>> {
    for path in paths {
        match open_shared(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            opened => return opened.map(Some),
        }
    }
    Ok(None)
}

impl Source {
    /// Opens the file and verifies every byte, so that damage is not passed on to peers.
    fn open(paths: &[PathBuf; 2], meta: &SnapshotMeta) -> Result<Source, SourceError> {
        let damaged = |why: &dyn Display| SourceError::Damaged(why.to_string());
        let failed = |error: io::Error| damaged(&error);
        let mut file = open_one(paths).map_err(failed)?.ok_or(SourceError::Gone)?;
        let mut head = Vec::new();
        let most = MAX_HEAD_BYTES as u64 + 64;
        file.by_ref()
            .take(most)
            .read_to_end(&mut head)
            .map_err(failed)?;
        let bad = |bad: Bad| damaged(&bad);
        let (found, start) = Head::read(&head).map_err(bad)?;
        if found.meta != *meta {
            return Err(damaged(&"its file contains another snapshot"));
        }
        let source = Source {
            file,
            start: start as u64,
        };
        let (mut hash, mut offset) = (Hash::default(), 0);
        while offset < meta.bytes {
            let block = source
                .read(offset, Hash::BLOCK, meta.bytes)
                .map_err(failed)?;
            hash.block(&block);
            offset += block.len() as u64;
        }
        if hash.finish() != meta.hash {
            return Err(bad(Bad::Hash));
        }
        Ok(source)
    }

    /// Up to `length` bytes of the state.
    fn read(&self, offset: u64, length: usize, total: u64) -> io::Result<Vec<u8>> {
        let left = usize::try_from(total - offset).unwrap_or(usize::MAX);
        let mut bytes = vec![0; length.min(left)];
        self.file.read_exact_at(&mut bytes, self.start + offset)?;
        Ok(bytes)
    }

    async fn chunk(
        source: &Arc<Source>,
        transfer: &Transfer,
        offset: u64,
        length: usize,
    ) -> Result<Chunk, String> {
        let (source, total) = (Arc::clone(source), transfer.meta.bytes);
        let read = spawn_blocking(move || source.read(offset, length, total)).await;
        let read = read.map_err(|error| error.to_string())?;
        Ok(Chunk {
            group: transfer.group,
            lane: transfer.lane,
            meta: transfer.meta.clone(),
            offset,
            bytes: read.map_err(|error| error.to_string())?,
        })
    }
}

#[cfg(test)]
pub(super) mod tests;
