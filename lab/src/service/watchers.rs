//! Clients that watch keys on any node, and resume on another when theirs crashes.
//!
//! Each node has [`OpenWatches`], which are fed and read as in the server. A client reads at its own
//! pace, and `model` decides whether what it gets is right.

use super::model::{Model, Position};
use crate::linear::UNRECORDED;
use raftwerk_kv::{Answer, Compacted, Keys, Request, Store, Watch};
use raftwerk_node::watches::{OpenWatches, WatchRefusal};
use raftwerk_sim::{NodeEvent, Purpose, Setup, Stream, World};

const CLIENTS: u64 = 4;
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

/// The clients, and the watches of the nodes.
#[derive(Debug)]
pub(super) struct Watchers {
    pub counts: WatchCounts,
    clients: Vec<Client>,
    nodes: Vec<Node>,
    draw: Stream,
    next_turn: u64,
}

#[derive(Debug)]
struct Node {
    /// A reader is the place of its client.
    watches: OpenWatches<usize>,
    store: Store,
    /// The store has changed since it was published.
    changed: bool,
    /// Counts compactions. A snapshot counts for more than a watch has to survive.
    compactions: u64,
    /// What its replica has said last. Without a leader the server ends quiet watches.
    knows_leader: bool,
}

#[derive(Debug)]
struct Client {
    position: Position,
    connection: Option<Connection>,
}

#[derive(Debug)]
struct Connection {
    /// The place of the node.
    node: usize,
    id: u64,
    watch: Watch,
    /// It has caught up, and was not woken since.
    sleeps: bool,
    /// The compactions of the node up to which it must not be overtaken.
    safe_until: u64,
}

impl Watchers {
    pub fn new(setup: &Setup) -> Watchers {
        let mut draw = Stream::new(setup.seed, Purpose::Watch, 0);
        let client = |_| Client {
            position: Position::new(request(&mut draw, 1)),
            connection: None,
        };
        let node = |_| Node {
            watches: no_watches(setup),
            store: Store::new(),
            changed: false,
            compactions: 0,
            knows_leader: false,
        };
        Watchers {
            counts: WatchCounts::default(),
            clients: (0..CLIENTS).map(client).collect(),
            nodes: (0..setup.nodes).map(node).collect(),
            draw,
            next_turn: 0,
        }
    }

    /// Does to the watches of a node what its host does.
    pub fn observe(&mut self, setup: &Setup, node: u64, event: &NodeEvent, store: Store) {
        let at = node as usize - 1;
        let node = &mut self.nodes[at];
        match event {
            NodeEvent::Started => {
                (node.watches, node.knows_leader) = (no_watches(setup), false);
                for client in &mut self.clients {
                    let lost = client.connection.take_if(|one| one.node == at);
                    self.counts.resumed += u64::from(lost.is_some());
                }
            }
            NodeEvent::Installed => node.compactions += COMPACTIONS,
            NodeEvent::Applied(command, answer) => {
                node.watches.prepare(&node.store, store.applied(), command);
                node.watches.note(&store);
                if matches!(answer, Answer::Compacted { .. }) {
                    node.compactions += 1;
                    // Clients have sessions.
                    let is_own = Request::decode(command).is_ok_and(|one| one.session.is_none());
                    self.counts.by_leaders += u64::from(is_own);
                }
            }
            NodeEvent::KnowsLeader(knows) => {
                node.knows_leader = *knows;
                return;
            }
            NodeEvent::Replied(..) => return,
        }
        (node.store, node.changed) = (store, true);
    }

    pub fn knows_leader(&self, node: u64) -> bool {
        self.nodes[node as usize - 1].knows_leader
    }

    /// Ends the turn of the nodes.
    pub fn publish(&mut self) {
        for node in self.nodes.iter_mut().filter(|node| node.changed) {
            node.changed = false;
            for reader in node.watches.publish(&node.store).wake {
                let connection = self.clients[reader].connection.as_mut();
                connection.expect("only open watches are woken").sleeps = false;
            }
        }
    }

    /// To be called after every event.
    pub fn look(&mut self, world: &mut World, model: &Model) {
        if world.events() < self.next_turn {
            return;
        }
        self.next_turn = world.events() + PAUSE;
        // The last clients are slow readers.
        let at = self.draw.below(CLIENTS).min(self.draw.below(CLIENTS)) as usize;
        if let Err(wrong) = self.turn(at, world, model) {
            let client = &self.clients[at];
            world.report_watch(format!("a watch {wrong}; {client:?}"));
        }
    }

    fn turn(&mut self, at: usize, world: &World, model: &Model) -> Result<(), String> {
        let client = &mut self.clients[at];
        let Some(connection) = &client.connection else {
            return self.connect(at, world);
        };
        let store = &self.nodes[connection.node].store;
        if world.store(connection.node as u64 + 1).is_none() || self.draw.below(64) == 0 {
            self.counts.resumed += 1;
            self.disconnect(at);
        } else if self.draw.below(128) == 0 {
            client.position = Position::new(request(&mut self.draw, store.revision()));
            self.disconnect(at);
        } else if connection.sleeps && self.draw.below(4) > 0 {
            // Nothing may be missing for a client that nobody wakes.
            client.position.progress(model, store.revision())?;
        } else if let Some(compacted) = self.read(at, model)? {
            self.counts.compacted += 1;
            self.clients[at]
                .position
                .request
                .skip_to(compacted.revision);
            self.disconnect(at);
        }
        Ok(())
    }

    /// Opens a watch at any node, after the last whole revision. Fragments of the next one are
    /// discarded.
    fn connect(&mut self, at: usize, world: &World) -> Result<(), String> {
        let place = self.draw.below(self.nodes.len() as u64) as usize;
        if world.store(place as u64 + 1).is_none() {
            return Ok(());
        }
        let (client, node) = (&mut self.clients[at], &mut self.nodes[place]);
        let watch = client.position.request.clone();
        client.position = Position::new(watch.clone());
        match node.watches.open(&watch, &node.store, at) {
            Ok(id) => {
                // A store that begins to keep versions forgets the changes before.
                let survives = COMPACTIONS * u64::from(node.store.keeps_versions());
                client.connection = Some(Connection {
                    node: place,
                    id,
                    watch,
                    sleeps: false,
                    safe_until: node.compactions + survives,
                });
                node.changed = true;
                self.publish();
            }
            Err(WatchRefusal::Compacted(Compacted { revision })) => {
                client.position.compacted(revision, &node.store)?;
                client.position.request.skip_to(revision);
                self.counts.compacted += 1;
            }
            Err(WatchRefusal::TooMany(limit)) => return Err(format!("finds {limit} others")),
        }
        Ok(())
    }

    fn disconnect(&mut self, at: usize) {
        if let Some(mut connection) = self.clients[at].connection.take() {
            let watches = &mut self.nodes[connection.node].watches;
            watches.close(connection.id, &mut connection.watch);
        }
    }

    /// Reads a few updates, or a report of progress. Returns the compaction that ends the watch.
    fn read(&mut self, at: usize, model: &Model) -> Result<Option<Compacted>, String> {
        let (client, draw) = (&mut self.clients[at], &mut self.draw);
        let own = client.connection.as_mut().expect("it is connected");
        let (node, position) = (&mut self.nodes[own.node], &mut client.position);
        own.sleeps = false;
        for _ in 0..draw.within(1, 8) {
            let store = node.watches.source(own.id, &mut own.watch);
            match own.watch.read(&store, draw.below(400) as usize) {
                Ok(Some(update)) => {
                    position.update(model, &update, &store)?;
                    self.counts.events += update.events.len() as u64;
                    self.counts.fragments += u64::from(update.fragment);
                }
                Ok(None) if node.watches.wait(own.id, &own.watch) => {
                    own.sleeps = true;
                    position.caught_up(model, own.watch.progress(), &node.store)?;
                    break;
                }
                Ok(None) => {}
                Err(_) if node.compactions < own.safe_until => {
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

/// The watches of a node that has just started.
fn no_watches(_setup: &Setup) -> OpenWatches<usize> {
    let watches = OpenWatches::new(CLIENTS as usize);
    #[cfg(feature = "sabotage")]
    let watches = watches.with_fault(_setup.planted);
    watches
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
