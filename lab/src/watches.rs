//! Clients that watch keys during a storm, on any node, and resume on another when theirs crashes.
//!
//! They use [`Watch`] and [`Watchers`] on the store of their node as the server does, and `model`
//! decides whether what they get is right. They send no messages and have random numbers of their
//! own, so a seed gives the same run with and without them.

mod model;
#[cfg(test)]
mod tests;

use crate::linear::UNRECORDED;
use model::{Model, Position};
use raftwerk_kv::{Compacted, Keys, Store, Update, Watch, Watchers};
use raftwerk_sim::{Purpose, Stream, World};

const CLIENTS: u64 = 4;
/// Events of the world from the turn of one client to that of the next.
const PAUSE: u64 = 8;
/// The id of a client's only watch.
const ID: u64 = 1;

/// What the watches of a run went through.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WatchCounts {
    /// Events that were right.
    pub events: u64,
    /// Updates that ended inside a revision.
    pub fragments: u64,
    /// Watches that lost their node and were resumed.
    pub resumed: u64,
    /// Watches that compaction overtook.
    pub compacted: u64,
}

/// [`Watch::read`]; in tests, something wrong.
type Read = fn(&mut Watch, &Store, usize) -> Result<Option<Update>, Compacted>;

/// The clients and their model.
#[derive(Clone, Debug)]
pub(crate) struct WatchJudge {
    pub counts: WatchCounts,
    clients: Vec<Client>,
    model: Model,
    draw: Stream,
    next_turn: u64,
    read: Read,
}

#[derive(Clone, Debug)]
struct Client {
    position: Position,
    node: u64,
    /// What the node had applied at the last turn.
    applied: u64,
    watch: Watch,
    watchers: Watchers,
}

impl Client {
    /// Opens a watch after the last whole revision; fragments of the next one are discarded.
    fn connect(node: u64, request: Watch) -> Client {
        Client {
            position: Position::new(request.clone()),
            node,
            applied: 0,
            watch: request,
            watchers: Watchers::default(),
        }
    }
}

impl WatchJudge {
    pub fn new(seed: u64) -> WatchJudge {
        let mut draw = Stream::new(seed, Purpose::Watch, 0);
        let clients = (0..CLIENTS).map(|_| Client::connect(1, request(&mut draw, 1)));
        WatchJudge {
            counts: WatchCounts::default(),
            clients: clients.collect(),
            model: Model::default(),
            draw,
            next_turn: 0,
            read: Watch::read,
        }
    }

    /// To be called after every event.
    pub fn look(&mut self, world: &mut World) {
        if world.events() < self.next_turn || world.violation().is_some() {
            return;
        }
        self.next_turn = world.events() + PAUSE;
        self.model.follow(world);
        // The last clients are slow readers.
        let at = self.draw.below(CLIENTS).min(self.draw.below(CLIENTS)) as usize;
        if let Err(wrong) = self.turn(at, world) {
            let Client { node, position, .. } = &self.clients[at];
            world.report_watch(format!("a watch on S{node} {wrong}; {position:?}"));
        }
    }

    fn turn(&mut self, at: usize, world: &World) -> Result<(), String> {
        let (client, draw) = (&mut self.clients[at], &mut self.draw);
        let other = draw.within(1, world.setup().nodes);
        // The node is down, it has restarted, or the connection breaks.
        let lasts = |store: &&Store| store.applied() >= client.applied && draw.below(64) > 0;
        let Some(store) = world.store(client.node).filter(lasts) else {
            self.counts.resumed += u64::from(client.applied > 0);
            *client = Client::connect(other, client.position.request.clone());
            return Ok(());
        };
        if draw.below(128) == 0 {
            *client = Client::connect(other, request(draw, store.revision()));
            return Ok(());
        }
        client.applied = store.applied();
        client.watchers.note(store);
        if client.watchers.quiet() > 0 {
            return client.position.progress(&self.model, store.revision());
        }
        client.watchers.resume(ID, &mut client.watch);
        for _ in 0..draw.within(1, 8) {
            match (self.read)(&mut client.watch, store, draw.below(400) as usize) {
                Ok(Some(update)) => {
                    client.position.update(&self.model, &update, store)?;
                    self.counts.events += update.events.len() as u64;
                    self.counts.fragments += u64::from(update.fragment);
                }
                Ok(None) => {
                    client.watchers.wait(ID, &client.watch);
                    return client
                        .position
                        .caught_up(&self.model, client.watch.progress(), store);
                }
                Err(Compacted { revision }) => {
                    client.position.compacted(revision, store)?;
                    self.counts.compacted += 1;
                    *client = Client::connect(other, client.position.request.clone());
                    break;
                }
            }
        }
        Ok(())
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
