//! The server's side of the [`Host`] trait, through which a replica reaches peers, watches and
//! metrics.

use super::group::ReplicaParts;
use super::large_command::LargeCommand;
use crate::limits::KEYS_PER_ITERATION;
use raftwerk_channels::inbox::Inbox;
use raftwerk_channels::metrics::Metrics;
use raftwerk_channels::watches::Watches;
use raftwerk_core::{Members, NodeId, Payload, Raft, Ticket};
use raftwerk_kv::{CommandResult, DecodedEntry, IMPORT_VERSION, Request, SETTINGS_VERSION, Store};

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
    group: u32,
    peers: Arc<Peers>,
    metrics: Arc<Metrics>,
    pub watches: Watches,
    inbox: Arc<Inbox>,
    /// Limits the keys that one loop iteration's commands may touch.
    pub budget: ApplyBudget,
    pub large_command: LargeCommand,
    /// A pending request for a copy of the store as of a given log index. Replicas use such copies
    /// to check that their stores are identical.
    pub capture: Capture<oneshot::Sender<Box<Store>>>,
    pub disk_full: bool,

    /// The store revision before the current command.
    pub revision: u64,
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
            capture: Capture::default(),
            disk_full: false,

            revision: parts.booted.store.revision(),
            last_warning_at: None,
        }
    }

    /// Replies to the request in `capture` with a copy of `store`, if the store has reached the
    /// requested log index. `applied` is the last applied log index.
    pub fn offer_store(&mut self, store: &Store, applied: u64) {
        if let Some(reply) = self.capture.poll(store, applied) {
            let _ = reply.send(Box::new(store.clone()));
        }
    }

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

    fn is_connected(&self, member: NodeId) -> bool {
        let node = self.peers.groups.node_of(self.group, member);
        let (is_connected, _) = self.peers.connection_state(node);
        is_connected
    }

    fn is_used(&self, id: u64) -> bool {
        self.peers.roster.used_ids().contains(id)
    }

    fn is_too_old(&self, node: NodeId) -> bool {
        self.peers.levels.is_too_old(node)
    }

    /// Encodes a command in a format that every node that may apply it can read. During a rolling
    /// upgrade there may be no such format, and then the error is the ID of the oldest member.
    fn negotiate_format(
        &mut self,
        command: Payload,
        members: &Members,
        store: &Store,
    ) -> Result<Payload, u64> {
        let store_format = store.request_version();
        // Every node of a cluster with ranges can read the formats up to `SETTINGS_VERSION`.
        let uses_newer_format = Request::version_of(&command) > SETTINGS_VERSION;
        // `encode_for_members` may also re-encode a command in a newer format, to upgrade the
        // store. Any command can upgrade it to `IMPORT_VERSION`, and a compaction can upgrade it
        // further.
        let may_upgrade_store = store_format < IMPORT_VERSION || Request::is_compaction(&command);
        // A range's replicas can move to any node. So all nodes must support a newer format, not
        // only the range's current members.
        if self.group != MAIN && (uses_newer_format || may_upgrade_store) {
            let nodes = self.peers.nodes();
            return self
                .peers
                .levels
                .encode_for_members(command, &nodes, store_format);
        }
        self.peers
            .levels
            .encode_for_members(command, members, store_format)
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

    fn execute(&mut self, store: &mut Store, index: u64, entry: DecodedEntry) -> CommandResult {
        // A copy of the store may have been requested as of the previous index. This is the last
        // chance to make it.
        self.offer_store(store, index - 1);
        // If this is a large command, it has already been executed on another thread.
        let background_result = self.large_command.finish(store, index);
        // The server does not timestamp commands.
        let timestamp = 0;
        background_result.unwrap_or_else(|| store.apply_decoded(index, timestamp, entry))
    }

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
        // When authentication is enabled, a notice is written to the log of each range, and a node
        // that sees the notice must stop serving anonymous requests. The WAL thread looks for the
        // notice in each write. But a follower may apply a command before it is written, so
        // `on_applied` looks for the notice too.
        if self.group != MAIN {
            self.peers.levels.on_applied(command);
        }
        if store.revision() > self.revision {
            self.revision = store.revision();
            self.metrics.count_changes(result);
        }
    }
}
