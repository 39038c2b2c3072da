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

/// The server's implementation of [`Host`].
pub(super) struct ServerHost {
    group: u32,
    peers: Arc<Peers>,
    metrics: Arc<Metrics>,
    pub watches: Watches,
    inbox: Arc<Inbox>,
    /// Limits the keys that one loop iteration's commands may touch.
    pub budget: ApplyBudget,
    pub large_command: LargeCommand,
    /// A handler's request for a copy of the store at a given log index.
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

    /// Sends a copy of the store to a handler that waits for one at a given log index, once that is
    /// possible. `applied` is the last applied log index.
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

    /// Encodes a command in a format that every node that may apply it can read.
    fn negotiate_format(
        &mut self,
        command: Payload,
        members: &Members,
        store: &Store,
    ) -> Result<Payload, u64> {
        let store_format = store.request_version();
        // A range's replicas can move to any node, so its commands must be readable by all nodes,
        // not only by its current members. The other nodes are left out only if the command stays
        // within the formats that ranges require anyway, because every node supports those.
        let may_need_newer_format = store_format < IMPORT_VERSION
            || Request::version_of(&command) > SETTINGS_VERSION
            || Request::is_compaction(&command);
        if self.group != MAIN && may_need_newer_format {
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

    /// Whether the entry can be applied now. A large command is started on another thread instead.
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
        // A handler may be waiting for the store as it is just before this entry.
        self.offer_store(store, index - 1);
        // If this is a large command, it has already been executed on another thread.
        let background_result = self.large_command.finish(store, index);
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

    fn free(&mut self, stores: Vec<Arc<Store>>) {
        tokio::task::spawn_blocking(move || drop(stores));
    }

    fn applied(&mut self, store: &Store, command: &[u8], result: &CommandResult) {
        // A range's command may show that authentication is enabled. Commands are examined when
        // they are written to the WAL, but a follower may apply one before that, so examine it here
        // too.
        if self.group != MAIN {
            self.peers.levels.on_applied(command);
        }
        if store.revision() > self.revision {
            self.revision = store.revision();
            self.metrics.count_changes(result);
        }
    }
}
