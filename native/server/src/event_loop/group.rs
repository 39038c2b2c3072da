//! What the event loop keeps for each replica: its inbox, its threads on the disk, and its observers.

use super::host::ServerHost;
use crate::disk::Booted;
use crate::publisher::Publisher;
use raftwerk_channels::clock;
use raftwerk_channels::error::NodeError;
use raftwerk_channels::inbox::Inbox;
use raftwerk_channels::metrics::Metrics;
use raftwerk_channels::node::{Caller, NodeInput};
use raftwerk_channels::observe::Observer;
use raftwerk_core::{LogId, NodeId, SnapshotMeta, Time};
use raftwerk_disk::flusher::LogQueue;
use raftwerk_disk::identity::applied;
use raftwerk_disk::snapshots::Snapshots;
use raftwerk_kv::Store;
use raftwerk_node::node::MAIN;
use raftwerk_node::{Node, Options, Replica, Retention};
use raftwerk_peers::Peers;
use raftwerk_peers::groups::LocalReplica;
use raftwerk_wire::client::Status;
use std::sync::Arc;
use tokio::sync::watch;
use tracing::Span;

/// A replica that is ready to run.
pub struct Parts {
    /// The group number, which is 0 for `main`.
    pub group: u32,
    /// Its core and its store, with their threads on the disk.
    pub booted: Booted,
    /// How much history it keeps when it leads.
    pub retention: Retention,
    /// All its input.
    pub inbox: Arc<Inbox>,
    /// Its observe stream.
    pub observer: Arc<Observer>,
    /// Its metrics.
    pub metrics: Arc<Metrics>,
    /// The constant part of every status.
    pub status: Status,
    /// It logs in this span.
    pub span: Span,
}

/// A replica's I/O state. [`Parts`] documents the shared fields. Dropping it waits for the disk.
pub struct GroupDriver {
    pub(super) group: u32,
    pub(super) host: ServerHost,
    pub(super) inbox: Arc<Inbox>,
    pub(super) flusher: Box<dyn LogQueue>,
    pub(super) snapshots: Snapshots,
    pub(super) publisher: Publisher,
    /// Records on disk how far the store has got.
    pub(super) applied: applied::Keeper,
    pub(super) metrics: Arc<Metrics>,
    pub(super) status: Status,
    pub(super) span: Span,
    /// When it must run even without input.
    pub(super) due: Time,
    /// Whether the log had lost something at the start.
    pub(super) was_suspect: bool,
    /// Received snapshots that the core has neither installed nor discarded yet.
    pub(super) staged: Vec<(SnapshotMeta, Store)>,
    /// The one that replaces the store at the end of this drain, with its last entry.
    pub(super) installing: Option<(LogId, Store)>,
    /// The last term whose leader this node has seen.
    pub(super) led_term: u64,
    /// Members that lost entries that they had acknowledged to this leader.
    pub(super) broken: Vec<NodeId>,
    /// Why the disk failed, for the error at the end.
    pub(super) disk_error: Option<String>,
    /// The node has to stop.
    pub(super) ended: Option<Result<(), NodeError>>,
    /// Handlers learn of the end of a range's replica when this is dropped.
    _running: watch::Sender<()>,
}

impl GroupDriver {
    /// Gives the node a replica, and lets peers and handlers reach it.
    pub(super) fn start(parts: Parts, node: &mut Node<Caller>, peers: &Arc<Peers>) -> GroupDriver {
        let (group, host) = (parts.group, ServerHost::new(&parts, peers));
        let Booted {
            mut raft,
            store,
            log,
            snapshots,
            applied,
        } = parts.booted;
        let mut publisher = Publisher::new(Arc::clone(&parts.observer));
        publisher.booted(&mut raft);
        let (running, ended) = watch::channel(());
        let (id, was_suspect) = (raft.view().id().0, raft.view().suspect().is_some());
        let options = Options {
            node: parts.status.node,
            group,
            needs_confirmed_map: group != MAIN,
            starting: !applied.complete,
            retention: Some(parts.retention),
            ..Options::server()
        };
        let mut replica = Replica::new(raft, store, options);
        if group == MAIN {
            replica.keep_settings();
            peers.levels.note_store(replica.store());
        } else {
            peers
                .groups
                .get(group)
                .set_replica(Some(Arc::new(LocalReplica {
                    id,
                    inbox: Arc::clone(&parts.inbox),
                    observer: parts.observer,
                    metrics: Arc::clone(&parts.metrics),
                    chunks: snapshots.chunks(),
                    ended,
                })));
        }
        node.handle(clock::now(), NodeInput::Start(group, replica.into()));
        GroupDriver {
            group,
            host,
            inbox: parts.inbox,
            flusher: log,
            snapshots,
            publisher,
            applied,
            metrics: parts.metrics,
            status: parts.status,
            span: parts.span,
            // The first iteration publishes the initial state, and handles the boot outputs.
            due: Time(0),
            was_suspect,
            staged: Vec::new(),
            installing: None,
            led_term: 0,
            broken: Vec::new(),
            disk_error: None,
            ended: None,
            _running: running,
        }
    }

    /// Lets no further input reach the replica.
    pub(super) fn close(&self, peers: &Peers) {
        if self.group != MAIN {
            peers.groups.get(self.group).set_replica(None);
            peers.streams.end(self.group);
        }
        self.inbox.close();
    }
}
