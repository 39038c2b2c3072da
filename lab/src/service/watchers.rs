//! Clients that watch keys on any node, and resume on another when theirs crashes.
//!
//! Each replica keeps its open watches up to date. A client reads from them as in the server, at its own
//! pace, and `model` decides whether what it gets is right.

use super::model::{Model, Position};
use super::users::Users;
use crate::linear::UNRECORDED;
use raftwerk_kv::{Answer, Command, Compacted, HandOverStep, Keys, Request, Store, Watch};
use raftwerk_node::watches::OpenWatchError;
use raftwerk_sim::{HostState, NodeEvent, Purpose, Stream, World};
use std::collections::BTreeMap;

const CLIENTS: u64 = 4;
/// The client that is a user, and may lose its rights.
const USER: usize = 0;
/// Events of the world from the turn of one client to that of the next.
const PAUSE: u64 = 8;
/// An open watch is not overtaken by this many compactions. The server's limit is higher.
const COMPACTIONS: u64 = 32;

/// What the watches of a run went through.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct WatchCounts {
    /// Events that were right.
    pub events: u64,
    /// Updates that ended inside a revision.
    pub fragments: u64,
    /// Watches that lost their connection.
    pub resumed: u64,
    /// Watches that compaction overtook.
    pub compacted: u64,
    /// Compactions that a leader has proposed by itself, counted at each node.
    pub by_leaders: u64,
}

fn host_of(world: &mut World, node: u64) -> &mut HostState {
    world.host_state(node).expect("the node has started")
}

/// The clients. The reader of a watch is the place of its client.
#[derive(Clone, Debug)]
pub(super) struct Watchers {
    pub counts: WatchCounts,
    clients: Vec<Client>,
    /// The nodes that have started.
    nodes: BTreeMap<u64, Node>,
    /// The keys of each hand-over that has begun here.
    hand_overs: BTreeMap<u64, Vec<Keys>>,
    draw: Stream,
    next_turn: u64,
}

#[derive(Clone, Debug, Default)]
struct Node {
    /// Counts compactions. A snapshot counts for more than a watch has to survive.
    compactions: u64,
    /// What its replica has said last. Without a leader the server ends quiet watches.
    knows_leader: bool,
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
        let mut draw = Stream::new(seed, Purpose::Watch, 0);
        let client = |_| Client {
            position: Position::new(request(&mut draw, 1)),
            connection: None,
        };
        Watchers {
            counts: WatchCounts::default(),
            clients: (0..CLIENTS).map(client).collect(),
            nodes: BTreeMap::new(),
            hand_overs: BTreeMap::new(),
            draw,
            next_turn: 0,
        }
    }

    /// Notes what a node has done.
    pub fn observe(&mut self, node: u64, event: &NodeEvent) {
        let state = self.nodes.entry(node).or_default();
        match event {
            NodeEvent::Started => {
                state.knows_leader = false;
                for client in &mut self.clients {
                    let lost = client.connection.take_if(|one| one.node == node);
                    self.counts.resumed += u64::from(lost.is_some());
                }
            }
            NodeEvent::Installed => state.compactions += COMPACTIONS,
            NodeEvent::Applied(command, Answer::Compacted { .. }) => {
                state.compactions += 1;
                // Clients have sessions.
                let is_own = Request::decode(command).is_ok_and(|one| one.session.is_none());
                self.counts.by_leaders += u64::from(is_own);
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
            NodeEvent::KnowsLeader(knows) => state.knows_leader = *knows,
            NodeEvent::Applied(..) | NodeEvent::Replied(..) => {}
        }
    }

    /// Two steps of a hand-over compact a store. That may end only the watches of its keys.
    fn observe_step(&mut self, node: u64, entry: &[u8]) -> Option<()> {
        let Command::HandOver { id, step } = Request::decode(entry).ok()?.command else {
            return None;
        };
        match &step {
            HandOverStep::Seal { whole: true, .. } => self.hand_overs.insert(id, vec![Keys::all()]),
            HandOverStep::Seal { parts, .. } | HandOverStep::Receive { parts } => {
                self.hand_overs.insert(id, parts.clone())
            }
            _ => None,
        };
        let compacts = matches!(step, HandOverStep::Seal { .. } | HandOverStep::Keep { .. });
        let parts = self.hand_overs.get(&id).filter(|_| compacts)?;
        self.nodes.get_mut(&node)?.compactions += 1;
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

    pub fn knows_leader(&self, node: u64) -> bool {
        self.nodes.get(&node).is_some_and(|node| node.knows_leader)
    }

    /// To be called after every event.
    pub fn look(&mut self, world: &mut World, model: &Model, users: &mut Users) {
        if world.events() < self.next_turn {
            return;
        }
        self.next_turn = world.events() + PAUSE;
        if let Err(wrong) = self.take_turn(world, model, users) {
            world.report_watch(wrong);
        }
    }

    /// Wakes the readers, and gives one client its turn.
    fn take_turn(
        &mut self,
        world: &mut World,
        model: &Model,
        users: &mut Users,
    ) -> Result<(), String> {
        for node in self.nodes.keys() {
            for reader in host_of(world, *node).woken.drain(..) {
                let connection = self.clients[reader].connection.as_mut();
                connection.expect("only open watches are woken").sleeps = false;
            }
        }
        // The last clients are slow readers.
        let at = self.draw.below(CLIENTS).min(self.draw.below(CLIENTS)) as usize;
        self.turn(at, world, model, users)
            .map_err(|wrong| format!("a watch {wrong}; {:?}", self.clients[at]))
    }

    fn turn(
        &mut self,
        at: usize,
        world: &mut World,
        model: &Model,
        users: &mut Users,
    ) -> Result<(), String> {
        let client = &mut self.clients[at];
        let Some(connection) = &client.connection else {
            return self.connect(at, world);
        };
        let store = world.store(connection.node);
        let Some(revision) = store
            .filter(|_| self.draw.below(64) > 0)
            .map(Store::revision)
        else {
            self.counts.resumed += 1;
            self.disconnect(at, world);
            return Ok(());
        };
        if self.draw.below(128) == 0 {
            client.position = Position::new(request(&mut self.draw, revision));
            self.disconnect(at, world);
        } else if at == USER && !users.may_watch(world, connection.node, &connection.watch.keys) {
            self.disconnect(at, world);
        } else if connection.sleeps && self.draw.below(4) > 0 {
            // Nothing may be missing for a client that nobody wakes.
            client.position.progress(model, revision)?;
        } else if let Some(compacted) = self.read(at, world, model, users)? {
            self.counts.compacted += 1;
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
        let node = 1 + self.draw.below(world.setup().nodes);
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
                    safe_until: self.nodes[&node].compactions + survives,
                });
                host.woken.extend(host.watches.publish(&store).wake);
            }
            Err(OpenWatchError::Compacted(Compacted { revision })) => {
                client.position.compacted(revision, &store)?;
                client.position.request.skip_to(revision);
                self.counts.compacted += 1;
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

    /// Reads a few updates, or a report of progress. Returns the compaction that ends the watch.
    fn read(
        &mut self,
        at: usize,
        world: &mut World,
        model: &Model,
        users: &Users,
    ) -> Result<Option<Compacted>, String> {
        let (client, draw) = (&mut self.clients[at], &mut self.draw);
        let own = client.connection.as_mut().expect("it is connected");
        let newest = world.store(own.node).expect("its node runs").clone();
        let (host, position) = (host_of(world, own.node), &mut client.position);
        own.sleeps = false;
        for _ in 0..draw.within(1, 8) {
            let store = host.watches.source(own.id, &mut own.watch);
            match own.watch.read(&store, draw.below(400) as usize) {
                Ok(Some(update)) => {
                    position.update(model, &update, &store)?;
                    if at == USER {
                        users.check_events(update.revision, &newest)?;
                    }
                    self.counts.events += update.events.len() as u64;
                    self.counts.fragments += u64::from(update.fragment);
                }
                Ok(None) if host.watches.wait(own.id, &own.watch) => {
                    own.sleeps = true;
                    position.caught_up(model, own.watch.progress(), &newest)?;
                    break;
                }
                Ok(None) => {}
                Err(_) if self.nodes[&own.node].compactions < own.safe_until => {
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
fn request(draw: &mut Stream, revision: u64) -> Watch {
    let keys = match draw.below(6) {
        0 => Keys::One(b"k1"[..].into()),
        1 => Keys::From(b"k3"[..].into()),
        2 => Keys::Between(b"k2"[..].into(), format!("{UNRECORDED}3").as_bytes().into()),
        _ => Keys::all(),
    };
    let mut watch = Watch::new(keys, draw.within(revision.saturating_sub(16), revision + 3));
    let filter = draw.below(6);
    (watch.puts, watch.deletes) = (filter != 0, filter != 1);
    watch.previous = draw.below(2) == 0;
    watch
}
