//! Clients that watch keys on any node, and resume on another when theirs crashes.
//!
//! Each replica keeps its open watches up to date. A client reads from them at its own pace, as in
//! the server, and `model` checks what it receives.

use super::model::{Model, Position};
use crate::plugins::transactions::PREFIX;
use crate::plugins::users::{AccessHistory, is_allowed};
use crate::runner::{CheckError, Counters};
use raftwerk_kv::{Command, CommandResult, Compacted, Keys, MigrationStep, Request, Store, Watch};
use raftwerk_sim::{GroupMut, HostState, NodeEvent, Purpose, Stream};
use raftwerk_wire::access::PermissionType;
use std::collections::BTreeMap;

const CLIENTS: u64 = 4;
/// The index of the client that authenticates as a user, and may lose its permissions.
const USER_CLIENT: usize = 0;
/// The number of simulation events per client step.
const EVENTS_PER_STEP: u64 = 8;
/// An open watch must survive this many compactions of the store, even if its client is slow. The
/// server tolerates more.
const TOLERATED_COMPACTIONS: u64 = 32;
/// A `cancelable_at_compaction` that lets the node cancel a watch at any time.
const CANCELABLE_AT_ONCE: u64 = 0;

/// A node's server-side state, which holds its open watches.
fn host_of<'a>(group: &'a mut GroupMut, node: u64) -> &'a mut HostState {
    group.host_state(node).expect("the node has started")
}

/// The clients of one group. A watch's reader ID is the index of its client.
#[derive(Clone, Debug)]
pub(super) struct Watchers {
    pub counters: Counters,
    model: Model,
    clients: Vec<Client>,
    /// The number of compactions at each replica that has started. Installing a snapshot counts as
    /// [`TOLERATED_COMPACTIONS`].
    compaction_counts: BTreeMap<u64, u64>,
    /// The key intervals of each migration that this group takes part in, by migration ID.
    migrations: BTreeMap<u64, Vec<Keys>>,
    rng: Stream,
    next_step_at_event: u64,
}

#[derive(Clone, Debug)]
struct Client {
    position: Position,
    connection: Option<Connection>,
}

#[derive(Clone, Debug)]
struct Connection {
    node: u64,
    id: u64,
    watch: Watch,
    /// Whether the watch has caught up, and has not been woken since.
    is_idle: bool,
    /// The node may cancel this watch for being too slow only once the node's entry in
    /// `compaction_counts` has reached this number.
    cancelable_at_compaction: u64,
}

impl Watchers {
    pub fn new(seed: u64) -> Watchers {
        let mut rng = Stream::new(seed, Purpose::Watch, 0);
        let client = |_| Client {
            position: Position::new(request(&mut rng, 1)),
            connection: None,
        };
        Watchers {
            counters: Counters::default(),
            model: Model::default(),
            clients: (0..CLIENTS).map(client).collect(),
            compaction_counts: BTreeMap::new(),
            migrations: BTreeMap::new(),
            rng,
            next_step_at_event: 0,
        }
    }

    /// Updates the clients after an event at a node.
    pub fn observe(&mut self, node: u64, event: &NodeEvent) {
        let compaction_count = self.compaction_counts.entry(node).or_default();
        match event {
            // A restart closes all of the node's watches.
            NodeEvent::Started => {
                for client in &mut self.clients {
                    let lost = client
                        .connection
                        .take_if(|connection| connection.node == node);
                    self.counters
                        .add("watches.resumed", u64::from(lost.is_some()));
                }
            }
            // A snapshot may skip any number of events, so the node may cancel every open watch.
            // Use up each watch's whole allowance of compactions.
            NodeEvent::Installed => *compaction_count += TOLERATED_COMPACTIONS,
            NodeEvent::Applied(command, CommandResult::Compacted { .. }) => {
                *compaction_count += 1;
                // Every client request has a session. So a compaction without a session was
                // proposed by the leader itself.
                let is_automatic =
                    Request::decode(command).is_ok_and(|request| request.session.is_none());
                self.counters
                    .add("watches.auto_compactions", u64::from(is_automatic));
            }
            // An import replaces all keys, so the node may cancel every open watch.
            NodeEvent::Applied(_, CommandResult::Imported { replaced: true, .. }) => {
                let open = self
                    .clients
                    .iter_mut()
                    .flat_map(|client| &mut client.connection);
                open.filter(|connection| connection.node == node)
                    .for_each(|connection| {
                        connection.cancelable_at_compaction = CANCELABLE_AT_ONCE
                    });
            }
            NodeEvent::Applied(
                command,
                CommandResult::Staged { .. } | CommandResult::Imported { .. },
            ) => {
                self.observe_migration_step(node, command);
            }
            NodeEvent::KnowsLeader(_) | NodeEvent::Applied(..) | NodeEvent::Replied(..) => {}
        }
    }

    /// Handles a step of a key migration that a node has applied.
    ///
    /// The step `Seal` in the source group and the step `Activate` in the target group both compact
    /// the store. The node may then cancel any watch on the migrating keys at once. For all other
    /// watches, the step counts as one ordinary compaction.
    fn observe_migration_step(&mut self, node: u64, entry: &[u8]) -> Option<()> {
        let Command::Migration { id, step } = Request::decode(entry).ok()?.command else {
            return None;
        };
        // Remember which keys migrate. A source that retires, as in a merge, gives up all of them.
        match &step {
            MigrationStep::Seal {
                retires_source: true,
                ..
            } => self.migrations.insert(id, vec![Keys::all()]),
            MigrationStep::Seal { parts, .. } | MigrationStep::Receive { parts } => {
                self.migrations.insert(id, parts.clone())
            }
            _ => None,
        };
        let compacts = matches!(
            step,
            MigrationStep::Seal { .. } | MigrationStep::Activate { .. }
        );
        let migrating_intervals = self.migrations.get(&id).filter(|_| compacts)?;
        *self.compaction_counts.get_mut(&node)? += 1;
        let open = self
            .clients
            .iter_mut()
            .filter_map(|client| client.connection.as_mut());
        for connection in open.filter(|connection| connection.node == node) {
            if migrating_intervals
                .iter()
                .any(|interval| interval.overlap(&connection.watch.keys).is_some())
            {
                connection.cancelable_at_compaction = CANCELABLE_AT_ONCE;
            }
        }
        Some(())
    }

    /// Runs the client steps that are due for the simulation events since the last call.
    pub fn tick(&mut self, group: &mut GroupMut, access: &AccessHistory) -> Result<(), CheckError> {
        self.model.follow(group.as_view());
        while self.next_step_at_event <= group.events() {
            self.next_step_at_event += EVENTS_PER_STEP;
            self.step(group, access)?;
        }
        Ok(())
    }

    /// Marks the watches that the nodes have woken, and runs one random client.
    fn step(&mut self, group: &mut GroupMut, access: &AccessHistory) -> Result<(), CheckError> {
        for node in self.compaction_counts.keys() {
            for reader in host_of(group, *node).woken.drain(..) {
                let connection = self.clients[reader].connection.as_mut();
                connection.expect("only open watches are woken").is_idle = false;
            }
        }
        // The minimum of two draws favors low indexes, so the last clients run rarely and fall
        // behind.
        let index = self.rng.below(CLIENTS).min(self.rng.below(CLIENTS)) as usize;
        self.step_client(index, group, access)
            .map_err(|problem| format!("a watch {problem}; {:?}", self.clients[index]).into())
    }

    /// Performs one random client action: connect, disconnect, change the request, or read.
    fn step_client(
        &mut self,
        index: usize,
        group: &mut GroupMut,
        access: &AccessHistory,
    ) -> Result<(), CheckError> {
        let client = &mut self.clients[index];
        let Some(connection) = &client.connection else {
            return self.connect(index, group);
        };
        let store = group.as_view().store(connection.node);
        // Disconnect if the node is down, and at random in one of 64 steps.
        let Some(revision) = store
            .filter(|_| self.rng.below(64) > 0)
            .map(Store::revision)
        else {
            self.counters.add("watches.resumed", 1);
            self.disconnect(index, group);
            return Ok(());
        };
        // Occasionally switch to other keys. Otherwise read, unless the user has lost permission.
        if self.rng.below(128) == 0 {
            client.position = Position::new(request(&mut self.rng, revision));
            self.disconnect(index, group);
        } else if index == USER_CLIENT
            && !is_allowed(group.as_view(), connection.node, |permissions| {
                permissions.keys(PermissionType::Read, &connection.watch.keys)
            })
        {
            self.counters.add("watches.denied", 1);
            self.disconnect(index, group);
        } else if connection.is_idle && self.rng.below(4) > 0 {
            // The watch had read all its events, and the node has not woken it since. So instead
            // of reading, check that no event for it exists up to the node's current revision.
            client.position.progress(&self.model, revision)?;
        } else if let Some(compacted) = self.read(index, group, access)? {
            self.counters.add("watches.compacted", 1);
            self.clients[index]
                .position
                .request
                .skip_to(compacted.revision);
            self.disconnect(index, group);
        }
        Ok(())
    }

    /// Opens a watch at a random node, resuming after the last complete revision. Fragments of the
    /// next revision are discarded.
    fn connect(&mut self, index: usize, group: &mut GroupMut) -> Result<(), CheckError> {
        let node = 1 + self.rng.below(group.setup().nodes);
        let Some(store) = group.as_view().store(node).cloned() else {
            return Ok(());
        };
        let client = &mut self.clients[index];
        let host = host_of(group, node);
        let watch = client.position.request.clone();
        client.position = Position::new(watch.clone());
        match host.watches.open(&watch, &store, index) {
            Ok(id) => {
                // An open watch must survive some compactions. A store without MVCC history is
                // exempt, because it discards its earlier changes when it starts to keep history.
                let tolerated = if store.keeps_versions() {
                    TOLERATED_COMPACTIONS
                } else {
                    0
                };
                client.connection = Some(Connection {
                    node,
                    id,
                    watch,
                    is_idle: false,
                    cancelable_at_compaction: self.compaction_counts[&node] + tolerated,
                });
                // Give the node's watches the current store, and queue the clients that it wakes.
                host.woken.extend(host.watches.publish(&store).wake);
            }
            // The revision at which the watch should start has been compacted. Check that this is
            // true, and start after the compacted revision in the next attempt.
            Err(Compacted { revision }) => {
                client.position.compacted(revision, &store)?;
                client.position.request.skip_to(revision);
                self.counters.add("watches.compacted", 1);
            }
        }
        let open = host.watches.keys().len();
        if open > self.clients.len() {
            return Err(format!("finds {open} open watches, so closed ones leak").into());
        }
        Ok(())
    }

    fn disconnect(&mut self, index: usize, group: &mut GroupMut) {
        if let Some(mut connection) = self.clients[index].connection.take() {
            let watches = &mut host_of(group, connection.node).watches;
            watches.close(connection.id, &mut connection.watch);
        }
    }

    /// Reads a few updates, and checks them. Returns the compaction, if one has ended the watch.
    fn read(
        &mut self,
        index: usize,
        group: &mut GroupMut,
        access: &AccessHistory,
    ) -> Result<Option<Compacted>, CheckError> {
        let client = &mut self.clients[index];
        let rng = &mut self.rng;
        let connection = client.connection.as_mut().expect("the client is connected");
        let current_store = group
            .as_view()
            .store(connection.node)
            .expect("the client's node is running")
            .clone();
        let host = host_of(group, connection.node);
        let position = &mut client.position;
        connection.is_idle = false;
        // Each read has a small random size limit, so that some revisions arrive in fragments.
        for _ in 0..rng.within(1, 8) {
            // A watch that has fallen behind may read an older store, from before a compaction.
            let store = host.watches.source(connection.id, &mut connection.watch);
            match connection.watch.read(&store, rng.below(400) as usize) {
                Ok(Some(update)) => {
                    position.update(&self.model, &update, &store)?;
                    if index == USER_CLIENT
                        && access.forbids_events(update.revision, &current_store)
                    {
                        return Err(format!(
                            "returns revision {} by stale permissions",
                            update.revision
                        )
                        .into());
                    }
                    self.counters
                        .add("watches.events", update.events.len() as u64);
                    self.counters
                        .add("watches.fragments", u64::from(update.fragment));
                }
                // No more events. `wait` returns true if the watch has caught up with the node.
                Ok(None) if host.watches.wait(connection.id, &connection.watch) => {
                    connection.is_idle = true;
                    position.caught_up(&self.model, connection.watch.progress(), &current_store)?;
                    break;
                }
                Ok(None) => {}
                // A read fails only if the node has canceled the watch, because its next events
                // were compacted. That is a violation until the watch has survived its allowance of
                // compactions. A small table of migrated intervals may forget a migration that the
                // watch has yet to pass. A server's table outlasts any allowance.
                Err(_)
                    if self.compaction_counts[&connection.node]
                        < connection.cancelable_at_compaction
                        && !is_behind_forgotten_migration(&position.request, &store) =>
                {
                    return Err("is overtaken by a compaction".into());
                }
                Err(compacted) => {
                    position.compacted(compacted.revision, &store)?;
                    return Ok(Some(compacted));
                }
            }
        }
        Ok(None)
    }
}

/// A random watch that starts shortly before or after `revision`.
fn request(rng: &mut Stream, revision: u64) -> Watch {
    let keys = match rng.below(6) {
        0 => Keys::One(b"k1"[..].into()),
        1 => Keys::From(b"k3"[..].into()),
        2 => Keys::Between(b"k2"[..].into(), format!("{PREFIX}3").as_bytes().into()),
        _ => Keys::all(),
    };
    let mut watch = Watch::new(keys, rng.within(revision.saturating_sub(16), revision + 3));
    // One watch in six omits puts, and another one in six omits deletes.
    let filter = rng.below(6);
    watch.puts = filter != 0;
    watch.deletes = filter != 1;
    watch.previous = rng.below(2) == 0;
    watch
}

fn is_behind_forgotten_migration(watch: &Watch, store: &Store) -> bool {
    store.capacities().migrated_intervals < raftwerk_kv::MAX_MIGRATED_INTERVALS
        && watch.progress() < store.last_untracked_skip()
}
