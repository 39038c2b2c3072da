//! What replicas do and what their hosts keep for them, for a laboratory. Its clients have leases,
//! watches and rights, which the page has no room for.

use crate::node::Turns;
use crate::setup::Setup;
use raftwerk_kv::{Answer, Payload, Store};
use raftwerk_node::Reply;

use raftwerk_node::watches::OpenWatches;

/// The page has no laboratory, so it need not contain what only that uses.
pub(crate) const LABORATORY: bool = cfg!(not(target_family = "wasm"));

/// Most open watches of a node.
const MAX_WATCHES: usize = 8;

/// Something that a replica has done.
#[derive(Clone, Debug)]
pub enum NodeEvent {
    /// It has started from its disk.
    Started,
    /// It has replaced its store by that of a snapshot.
    Installed,
    /// It has applied this command, with this answer.
    Applied(Payload, Answer),
    /// It has told its driver whether it knows a leader.
    KnowsLeader(bool),
    /// It has replied to the [`World::call`](crate::World::call) with this number.
    Replied(u64, Reply),
}

/// What the host of a replica keeps for it.
#[derive(Clone, Debug)]
pub struct HostState {
    /// The open watches. A reader is a number that the laboratory chooses.
    pub watches: OpenWatches<usize>,
    /// The readers that the replica has woken, until the laboratory takes them.
    pub woken: Vec<usize>,
    pub(crate) turns: Option<Turns>,
}

impl HostState {
    /// That of a node that starts.
    #[must_use]
    pub fn new(setup: &Setup) -> HostState {
        let watches = OpenWatches::new(MAX_WATCHES);
        #[cfg(feature = "sabotage")]
        let watches = watches.with_fault(setup.planted);
        HostState {
            watches,
            woken: Vec::new(),
            turns: Turns::of(setup),
        }
    }
}

/// A value that only a laboratory may have. In the page it has no size, so the page does not contain
/// the code that makes, copies or drops it.
#[derive(Clone, Debug)]
pub(crate) struct LabOnly<T>([Option<T>; LABORATORY as usize]);

impl<T> Default for LabOnly<T> {
    fn default() -> LabOnly<T> {
        LabOnly::new(|| None)
    }
}

impl<T> LabOnly<T> {
    pub fn new(make: impl Fn() -> Option<T>) -> LabOnly<T> {
        LabOnly(std::array::from_fn(
            |_| if LABORATORY { make() } else { None },
        ))
    }

    /// Always inlined, so that the page also lacks the code that would use the value.
    #[inline(always)]
    pub fn get(&mut self) -> Option<&mut T> {
        if !LABORATORY {
            return None;
        }
        self.0.first_mut()?.as_mut()
    }

    pub fn peek(&self) -> Option<&T> {
        self.0.first()?.as_ref()
    }

    /// The value, which is made if there is none. Only for code that the page does not run.
    #[inline(always)]
    pub fn or_default(&mut self) -> &mut T
    where
        T: Default,
    {
        let slot = self.0.first_mut().expect("this is a laboratory");
        slot.get_or_insert_default()
    }
}

/// The events that nobody has taken yet.
#[derive(Clone, Debug, Default)]
pub(crate) struct NodeEvents(LabOnly<Vec<(u64, NodeEvent, Store)>>);

impl NodeEvents {
    /// A record that stays empty unless it is on.
    pub fn new(on: bool) -> NodeEvents {
        NodeEvents(LabOnly::new(|| on.then(Vec::new)))
    }

    pub fn add(&mut self, node: u64, store: &Store, event: impl FnOnce() -> NodeEvent) {
        if let Some(events) = self.0.get() {
            events.push((node, event(), store.clone()));
        }
    }

    pub fn take(&mut self) -> Vec<(u64, NodeEvent, Store)> {
        self.0.get().map(std::mem::take).unwrap_or_default()
    }
}
