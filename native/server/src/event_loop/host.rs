//! The server's side of the [`Host`] trait, through which a replica reaches peers, watches and
//! metrics.

use super::group::ReplicaParts;
use super::large_command::LargeCommand;
use crate::limits::KEYS_PER_ITERATION;
use raftwerk_channels::inbox::Inbox;
use raftwerk_channels::metrics::Metrics;
use raftwerk_channels::watches::Watches;
use raftwerk_core::{Payload, Raft, Ticket};
use raftwerk_kv::{CommandResult, DecodedEntry, Store};
use raftwerk_wire::ids::{GroupId, NodeId, ReplicaId};

use raftwerk_disk::wal::MAIN;
use raftwerk_node::apply_budget::{ApplyBudget, Execution};
use raftwerk_node::comparison::Capture;
use raftwerk_node::watches::OpenWatches;
use raftwerk_node::{Accepted, CompactionCause, Host};
use raftwerk_peers::Peers;
use std::ops::DerefMut;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::{Notify, oneshot};
use tracing::warn;

/// A leader warns at most this often that memory forces it to compact.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// The server's implementation of [`Host`], through which a replica executes commands, wakes
/// watchers and queries the state of its peers.
pub(super) struct ServerHost {
    group: GroupId,
    peers: Arc<Peers>,
    metrics: Arc<Metrics>,
    pub watches: Watches,
    inbox: Arc<Inbox>,
    /// Limits the keys that one loop iteration's commands may touch.
    pub budget: ApplyBudget,
    pub large_command: LargeCommand,
    /// A pending request for a copy of the store as of a given log index. Replicas use such copies
    /// to check that their stores are identical.
    pub store_request: Capture<oneshot::Sender<Box<Store>>>,
    pub disk_full: bool,
    /// The metrics have counted the store's changes up to this revision.
    pub counted_revision: u64,
    /// When the last warning about forced compaction was logged.
    last_warning_at: Option<Instant>,
}

impl ServerHost {
    pub fn new(parts: &ReplicaParts, peers: &Arc<Peers>) -> ServerHost {
        ServerHost {
            group: parts.group,
            peers: Arc::clone(peers),
            metrics: Arc::clone(&parts.metrics),
            watches: parts.inbox.progress().watches().clone(),
            inbox: Arc::clone(&parts.inbox),
            budget: ApplyBudget::new(KEYS_PER_ITERATION),
            large_command: LargeCommand::None,
            store_request: Capture::default(),
            disk_full: false,
            counted_revision: parts.booted.store.revision(),
            last_warning_at: None,
        }
    }

    /// Sends a copy of `store`, if there is a pending request for the store as of `applied_index`.
    pub fn send_requested_store(&mut self, store: &Store, applied_index: u64) {
        if let Some(reply) = self.store_request.poll(store, applied_index) {
            let _ = reply.send(Box::new(store.clone()));
        }
    }

    /// Reports that memory has run short, so the history was compacted earlier than configured.
    fn on_forced_compaction(&mut self) {
        self.metrics.forced_compactions.inc();
        if self
            .last_warning_at
            .is_none_or(|at| at.elapsed() >= WARNING_INTERVAL)
        {
            self.last_warning_at = Some(Instant::now());
            warn!(
                "the history has reached its memory limit, so revisions are compacted early. \
                 Clients that fall behind must list their keys again. To retain more, raise \
                 --history-bytes, add memory, or delete keys if the store is nearly full"
            );
        }
    }
}

impl Host for ServerHost {
    type Reader = Arc<Notify>;

    fn is_disk_full(&self) -> bool {
        self.disk_full
    }

    fn is_connected(&self, member: ReplicaId) -> bool {
        let node = self.peers.groups.node_of(self.group, member);
        let (is_connected, _) = self.peers.connection_state(node);
        is_connected
    }

    /// Whether a current or former member has had this node ID.
    fn is_used(&self, id: NodeId) -> bool {
        self.peers.roster.used_ids().contains(id.0)
    }

    /// Whether the entry can be applied now. If its command touches too many keys for the event
    /// loop, this starts the command on another thread, and returns false until it has finished.
    fn can_execute(
        &mut self,
        store: &Store,
        index: u64,
        command: &Payload,
        entry: &DecodedEntry,
    ) -> bool {
        if self.large_command.is_done(index) {
            return true;
        }
        let execution = self.budget.schedule(store, entry);
        if execution == Execution::Background {
            self.large_command.start(store, index, command, &self.inbox);
        }
        execution == Execution::Now
    }

    fn defer_applying(&mut self) {
        self.budget.exhaust();
    }

    fn execute(&mut self, store: &mut Store, index: u64, entry: DecodedEntry) -> CommandResult {
        // A consistency check may be waiting for a copy of the store as of the previous index. Send
        // that copy before this entry changes the store.
        self.send_requested_store(store, index - 1);
        // If this is a large command, it has already been executed on another thread.
        let background_result = self.large_command.finish(store, index);
        // The server does not timestamp commands.
        let timestamp = 0;
        background_result.unwrap_or_else(|| store.apply_decoded(index, timestamp, entry))
    }

    /// Updates the metrics after the Raft core has accepted a request.
    fn accepted(&mut self, _: &Raft, _: Ticket, accepted: Accepted) {
        if accepted == Accepted::Write {
            self.metrics.proposals.inc();
        } else if accepted == Accepted::Compaction(CompactionCause::Memory) {
            self.on_forced_compaction();
        }
    }

    fn watches(&mut self) -> Option<impl DerefMut<Target = OpenWatches<Arc<Notify>>>> {
        Some(self.watches.lock())
    }

    fn wake(&mut self, reader: Arc<Notify>) {
        reader.notify_one();
    }

    /// Drops the stores on another thread, because freeing a large store is slow.
    fn free(&mut self, stores: Vec<Arc<Store>>) {
        tokio::task::spawn_blocking(move || drop(stores));
    }

    fn applied(&mut self, store: &Store, command: &[u8], result: &CommandResult) {
        // Enabling authentication adds a notice to the log of each range, and a node that sees this
        // notice must stop serving anonymous requests. The WAL thread checks each entry that it
        // writes. But a follower may apply an entry before writing it, so check this command too.
        if self.group != MAIN {
            self.peers.levels.on_applied(command);
        }
        // Count the command's puts and deletes only if it created a revision, and so changed a key.
        if store.revision() > self.counted_revision {
            self.counted_revision = store.revision();
            self.metrics.count_changes(result);
        }
    }
}
