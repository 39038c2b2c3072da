//! The event loop's per-replica state: inbox, disk threads and observers.

use super::host::ServerHost;
use super::log_buffer::LogBuffer;
use crate::disk::Booted;
use crate::publisher::Publisher;
use raftwerk_channels::clock;
use raftwerk_channels::error::NodeError;
use raftwerk_channels::inbox::Inbox;
use raftwerk_channels::metrics::Metrics;
use raftwerk_channels::node::{NodeInput, ReplyChannel};
use raftwerk_channels::observe::Observer;
use raftwerk_core::{LogId, Members, SnapshotMeta, Time};
use raftwerk_disk::identity::applied;
use raftwerk_disk::snapshots::Snapshots;
use raftwerk_kv::Store;
use raftwerk_node::node::MAIN;
use raftwerk_node::{Node, Replica, ReplicaOptions, Retention};
use raftwerk_peers::Peers;
use raftwerk_peers::groups::LocalReplica;
use raftwerk_wire::client::Status;
use raftwerk_wire::ids::{GroupId, ReplicaId};
use std::sync::Arc;
use tokio::sync::watch;
use tracing::Span;

/// A replica that is ready to run.
pub struct ReplicaParts {
    /// The number of the replica's Raft group: 0 for the cluster-wide group `main`, and otherwise
    /// that of a range.
    pub group: GroupId,
    /// The Raft core, the store and their disk threads.
    pub booted: Booted,
    /// How many old revisions of the keys to keep. The leader compacts the rest.
    pub retention: Retention,
    /// The replica's input queue.
    pub inbox: Arc<Inbox>,
    /// Collects the replica's events for the web UI and other subscribers.
    pub observer: Arc<Observer>,
    /// The replica's metrics.
    pub metrics: Arc<Metrics>,
    /// The fields of the replica's status that do not come from Raft, such as the node ID.
    pub status: Status,
    /// The tracing span for the replica's log lines.
    pub span: Span,
}

/// A replica's I/O state. [`ReplicaParts`] documents the shared fields. Dropping it waits for the disk.
pub struct GroupDriver {
    pub(super) group: GroupId,
    pub(super) host: ServerHost,
    pub(super) inbox: Arc<Inbox>,
    /// Queues this group's writes for the WAL thread.
    pub(super) log: LogBuffer,
    pub(super) snapshots: Snapshots,
    pub(super) publisher: Publisher,
    /// Persists the applied index.
    pub(super) applied_tracker: applied::AppliedTracker,
    pub(super) metrics: Arc<Metrics>,
    pub(super) status: Status,
    pub(super) span: Span,
    /// When the replica must next run, even without input.
    pub(super) due: Time,
    /// The last iteration has not woken all watches that have events.
    pub(super) has_watches_to_wake: bool,
    /// The total of the process's pauses when the replica last ran.
    pub(super) reported_pauses: Option<raftwerk_core::Span>,
    /// A log is suspect if corruption has destroyed entries that it may have acknowledged.
    pub(super) was_suspect_at_boot: bool,
    /// Received snapshots that the core has neither installed nor discarded yet.
    pub(super) staged_snapshots: Vec<(SnapshotMeta, Store)>,
    /// The snapshot that the core has asked to install: its last entry and its store. That store
    /// replaces the current one once the core's pending outputs are handled.
    pub(super) installing: Option<(LogId, Store)>,
    /// The last term whose leader this node has seen.
    pub(super) last_leader_term: u64,
    /// The members as of the last log line about them.
    pub(super) logged_members: Option<Members>,
    /// Members that lost entries that they had acknowledged to this leader.
    pub(super) members_with_data_loss: Vec<ReplicaId>,
    /// The disk failure to report when the node stops.
    pub(super) disk_error: Option<String>,
    /// Set when the node must stop.
    pub(super) exit: Option<Result<(), NodeError>>,
    /// Dropping this tells handlers that a range replica has stopped.
    _running: watch::Sender<()>,
}

impl GroupDriver {
    /// Adds a replica to the node, and makes it reachable by peers and handlers.
    pub(super) fn start(
        parts: ReplicaParts,
        node: &mut Node<ReplyChannel>,
        peers: &Arc<Peers>,
    ) -> GroupDriver {
        let group = parts.group;
        let host = ServerHost::new(&parts, peers);
        let Booted {
            mut raft,
            store,
            log,
            snapshots,
            applied,
        } = parts.booted;
        let mut publisher = Publisher::new(Arc::clone(&parts.observer));
        publisher.on_boot(&mut raft);
        // Nothing is sent on this channel. It closes when the driver is dropped.
        let (running, stopped) = watch::channel(());
        let id = raft.view().id().0;
        let was_suspect_at_boot = raft.view().suspect().is_some();
        let options = ReplicaOptions {
            node: parts.status.node,
            group,
            // A range replica pauses unless `main` has recently confirmed that this node's map of
            // the ranges is current.
            needs_confirmed_map: group != MAIN,
            // A `starting` replica rejects stale reads until it has caught up with a leader. That
            // is needed if its own log cannot bring the store back to its state before the restart.
            starting: !applied.can_catch_up,
            retention: Some(parts.retention),
            ..ReplicaOptions::server()
        };
        let mut replica = Replica::new(raft, store, options);
        if group == MAIN {
            replica.track_settings();
        } else {
            // Register the replica, so that messages and requests for its group reach it.
            peers
                .groups
                .get(group)
                .set_replica(Some(Arc::new(LocalReplica {
                    id: ReplicaId(id),
                    inbox: Arc::clone(&parts.inbox),
                    observer: parts.observer,
                    metrics: Arc::clone(&parts.metrics),
                    chunks: snapshots.chunks(),
                    stopped,
                })));
        }
        node.handle(clock::now(), NodeInput::Start(group, replica.into()));
        GroupDriver {
            group,
            host,
            inbox: parts.inbox,
            log: LogBuffer::new(log),
            snapshots,
            publisher,
            applied_tracker: applied,
            metrics: parts.metrics,
            status: parts.status,
            span: parts.span,
            // The first iteration publishes the initial state, and handles the boot outputs.
            due: super::IMMEDIATELY,
            has_watches_to_wake: false,
            reported_pauses: None,
            was_suspect_at_boot,
            staged_snapshots: Vec::new(),
            installing: None,
            last_leader_term: 0,
            logged_members: None,
            members_with_data_loss: Vec::new(),
            disk_error: None,
            exit: None,
            _running: running,
        }
    }

    /// Disconnects the replica from all further input.
    pub(super) fn close(&self, peers: &Peers) {
        if self.group != MAIN {
            peers.groups.get(self.group).set_replica(None);
            peers.transfers.abort_group(self.group);
        }
        self.inbox.close();
    }
}
