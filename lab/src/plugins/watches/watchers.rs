//! Clients that watch keys on any node, and resume on another when theirs crashes.
//!
//! Each replica keeps its open watches up to date. A client reads from them as in the server, at its own
//! pace, and `model` decides whether what it gets is right.

use super::model::{Model, Position};
use crate::plugins::transactions::PREFIX;
use crate::plugins::users::{AccessHistory, is_allowed};
use crate::runner::Counters;
use raftwerk_kv::{Answer, Command, Compacted, HandOverStep, Keys, Request, Store, Watch};
use raftwerk_node::watches::OpenWatchError;
use raftwerk_sim::{HostState, NodeEvent, Purpose, Stream, World};
use raftwerk_wire::access::Right;
use std::collections::BTreeMap;

const CLIENTS: u64 = 4;
/// The client that is a user, and may lose its permissions.
const USER: usize = 0;
/// The number of simulation events per client step.
const PAUSE: u64 = 8;
/// An open watch is not overtaken by this many compactions. The server's limit is higher.
const COMPACTIONS: u64 = 32;

fn host_of(world: &mut World, node: u64) -> &mut HostState {
    world.host_state(node).expect("the node has started")
}

/// The clients of one group. A watch's reader ID is the index of its client.
#[derive(Clone, Debug)]
pub(super) struct Watchers {
    pub counters: Counters,
    model: Model,
    clients: Vec<Client>,
    /// The compactions of each replica that has started. A snapshot counts as [`COMPACTIONS`].
    compactions: BTreeMap<u64, u64>,
    /// The keys of each migration that has begun here.
    migrations: BTreeMap<u64, Vec<Keys>>,
    rng: Stream,
    next_step: u64,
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
    /// It has caught up, and was not woken since.
    sleeps: bool,
    /// The compactions of the node up to which it must not be overtaken.
    safe_until: u64,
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
            compactions: BTreeMap::new(),
            migrations: BTreeMap::new(),
            rng,
            next_step: 0,
        }
    }

    /// Notes what a node has done.
    pub fn observe(&mut self, node: u64, event: &NodeEvent) {
        let compactions = self.compactions.entry(node).or_default();
        match event {
            NodeEvent::Started => {
                for client in &mut self.clients {
                    let lost = client.connection.take_if(|one| one.node == node);
                    self.counters
                        .add("watches.resumed", u64::from(lost.is_some()));
                }
            }
            NodeEvent::Installed => *compactions += COMPACTIONS,
            NodeEvent::Applied(command, Answer::Compacted { .. }) => {
                *compactions += 1;
                // Clients have sessions.
                let is_own = Request::decode(command).is_ok_and(|one| one.session.is_none());
                self.counters
                    .add("watches.auto_compactions", u64::from(is_own));
            }
            // An import replaces all keys.
            NodeEvent::Applied(_, Answer::Imported { replaced: true, .. }) => {
                let open = self.clients.iter_mut().flat_map(|it| &mut it.connection);
                open.filter(|it| it.node == node)
                    .for_each(|it| it.safe_until = 0);
            }
            NodeEvent::Applied(command, Answer::Staged { .. } | Answer::Imported { .. }) => {
                self.observe_step(node, command);
            }
            NodeEvent::KnowsLeader(_) | NodeEvent::Applied(..) | NodeEvent::Replied(..) => {}
        }
    }

    /// Two steps of a migration compact a store. That may end only the watches of its keys.
    fn observe_step(&mut self, node: u64, entry: &[u8]) -> Option<()> {
        let Command::HandOver { id, step } = Request::decode(entry).ok()?.command else {
            return None;
        };
        match &step {
            HandOverStep::Seal { whole: true, .. } => self.migrations.insert(id, vec![Keys::all()]),
            HandOverStep::Seal { parts, .. } | HandOverStep::Receive { parts } => {
                self.migrations.insert(id, parts.clone())
            }
            _ => None,
        };
        let compacts = matches!(step, HandOverStep::Seal { .. } | HandOverStep::Keep { .. });
        let parts = self.migrations.get(&id).filter(|_| compacts)?;
        *self.compactions.get_mut(&node)? += 1;
        let open = self
            .clients
            .iter_mut()
            .filter_map(|it| it.connection.as_mut());
        for own in open.filter(|it| it.node == node) {
            if parts
                .iter()
                .any(|part| part.overlap(&own.watch.keys).is_some())
            {
                own.safe_until = 0;
            }
        }
        Some(())
    }

    pub fn tick(&mut self, world: &mut World, access: &AccessHistory) -> Result<(), String> {
        self.model.follow(world);
        while self.next_step <= world.events() {
            self.next_step += PAUSE;
            self.step(world, access)?;
        }
        Ok(())
    }

    /// Wakes the readers, and runs one client.
    fn step(&mut self, world: &mut World, access: &AccessHistory) -> Result<(), String> {
        for node in self.compactions.keys() {
            for reader in host_of(world, *node).woken.drain(..) {
                let connection = self.clients[reader].connection.as_mut();
                connection.expect("only open watches are woken").sleeps = false;
            }
        }
        // The last clients are slow readers.
        let at = self.rng.below(CLIENTS).min(self.rng.below(CLIENTS)) as usize;
        self.step_client(at, world, access)
            .map_err(|wrong| format!("a watch {wrong}; {:?}", self.clients[at]))
    }

    fn step_client(
        &mut self,
        at: usize,
        world: &mut World,
        access: &AccessHistory,
    ) -> Result<(), String> {
        let client = &mut self.clients[at];
        let Some(connection) = &client.connection else {
            return self.connect(at, world);
        };
        let store = world.store(connection.node);
        let Some(revision) = store
            .filter(|_| self.rng.below(64) > 0)
            .map(Store::revision)
        else {
            self.counters.add("watches.resumed", 1);
            self.disconnect(at, world);
            return Ok(());
        };
        if self.rng.below(128) == 0 {
            client.position = Position::new(request(&mut self.rng, revision));
            self.disconnect(at, world);
        } else if at == USER
            && !is_allowed(world, connection.node, |it| {
                it.keys(Right::Read, &connection.watch.keys)
            })
        {
            self.counters.add("watches.denied", 1);
            self.disconnect(at, world);
        } else if connection.sleeps && self.rng.below(4) > 0 {
            // Nothing may be missing for a client that nobody wakes.
            client.position.progress(&self.model, revision)?;
        } else if let Some(compacted) = self.read(at, world, access)? {
            self.counters.add("watches.compacted", 1);
            self.clients[at]
                .position
                .request
                .skip_to(compacted.revision);
            self.disconnect(at, world);
        }
        Ok(())
    }

    /// Opens a watch at any node, after the last whole revision. Fragments of the next one are
    /// discarded.
    fn connect(&mut self, at: usize, world: &mut World) -> Result<(), String> {
        let node = 1 + self.rng.below(world.setup().nodes);
        let Some(store) = world.store(node).cloned() else {
            return Ok(());
        };
        let (client, host) = (&mut self.clients[at], host_of(world, node));
        let watch = client.position.request.clone();
        client.position = Position::new(watch.clone());
        match host.watches.open(&watch, &store, at) {
            Ok(id) => {
                // A store that begins to keep versions forgets the changes before.
                let survives = COMPACTIONS * u64::from(store.keeps_versions());
                client.connection = Some(Connection {
                    node,
                    id,
                    watch,
                    sleeps: false,
                    safe_until: self.compactions[&node] + survives,
                });
                host.woken.extend(host.watches.publish(&store).wake);
            }
            Err(OpenWatchError::Compacted(Compacted { revision })) => {
                client.position.compacted(revision, &store)?;
                client.position.request.skip_to(revision);
                self.counters.add("watches.compacted", 1);
            }
            Err(OpenWatchError::TooMany(limit)) => return Err(format!("finds {limit} others")),
        }
        Ok(())
    }

    fn disconnect(&mut self, at: usize, world: &mut World) {
        if let Some(mut connection) = self.clients[at].connection.take() {
            let watches = &mut host_of(world, connection.node).watches;
            watches.close(connection.id, &mut connection.watch);
        }
    }

    /// Reads a few updates, or a progress notification. Returns the compaction that ends the watch.
    fn read(
        &mut self,
        at: usize,
        world: &mut World,
        access: &AccessHistory,
    ) -> Result<Option<Compacted>, String> {
        let (client, rng) = (&mut self.clients[at], &mut self.rng);
        let own = client.connection.as_mut().expect("it is connected");
        let newest = world.store(own.node).expect("its node runs").clone();
        let (host, position) = (host_of(world, own.node), &mut client.position);
        own.sleeps = false;
        for _ in 0..rng.within(1, 8) {
            let store = host.watches.source(own.id, &mut own.watch);
            match own.watch.read(&store, rng.below(400) as usize) {
                Ok(Some(update)) => {
                    position.update(&self.model, &update, &store)?;
                    if at == USER && access.forbids_events(update.revision, &newest) {
                        return Err(format!(
                            "returns revision {} by stale permissions",
                            update.revision
                        ));
                    }
                    self.counters
                        .add("watches.events", update.events.len() as u64);
                    self.counters
                        .add("watches.fragments", u64::from(update.fragment));
                }
                Ok(None) if host.watches.wait(own.id, &own.watch) => {
                    own.sleeps = true;
                    position.caught_up(&self.model, own.watch.progress(), &newest)?;
                    break;
                }
                Ok(None) => {}
                Err(_) if self.compactions[&own.node] < own.safe_until => {
                    return Err("is overtaken by a compaction".to_string());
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

/// A random watch that begins before or soon after a revision.
fn request(rng: &mut Stream, revision: u64) -> Watch {
    let keys = match rng.below(6) {
        0 => Keys::One(b"k1"[..].into()),
        1 => Keys::From(b"k3"[..].into()),
        2 => Keys::Between(b"k2"[..].into(), format!("{PREFIX}3").as_bytes().into()),
        _ => Keys::all(),
    };
    let mut watch = Watch::new(keys, rng.within(revision.saturating_sub(16), revision + 3));
    let filter = rng.below(6);
    (watch.puts, watch.deletes) = (filter != 0, filter != 1);
    watch.previous = rng.below(2) == 0;
    watch
}
