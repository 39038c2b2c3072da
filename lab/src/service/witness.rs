//! Watchers on a group whose keys are handed over. They look on from inside its world, and keep the
//! replies to the calls of other clients.

use super::model::Model;
use super::users::Users;
use super::watchers::Watchers;
use raftwerk_kv::Store;
use raftwerk_node::Reply;
use raftwerk_sim::{NodeEvent, Onlooker, Watch, World};
use std::any::Any;

/// See the module.
#[derive(Clone, Debug)]
pub(crate) struct Witness {
    /// Each with the number of its call, and the store of its node.
    pub replies: Vec<(u64, Reply, Store)>,
    pub(super) watchers: Watchers,
    users: Users,
    model: Model,
}

impl Witness {
    /// How many events were right, and how many watches had to begin again.
    pub fn watched(&self) -> (u64, u64) {
        (self.watchers.counts.events, self.watchers.counts.compacted)
    }
}

/// That of a world, which gets one if it has none.
pub(crate) fn witness_of(world: &mut World) -> &mut Witness {
    if world.onlooker().is_none() {
        let seed = world.setup().seed;
        world.watched_by(Some(Box::new(Witness {
            replies: Vec::new(),
            watchers: Watchers::new(seed),
            users: Users::new(seed),
            model: Model::default(),
        })));
    }
    let onlooker: &mut dyn Any = world.onlooker().expect("it has one");
    onlooker.downcast_mut().expect("it has no other")
}

impl Watch for Witness {
    fn look(&mut self, world: &mut World) {
        if world.violation().is_some() {
            return;
        }
        self.model.follow(world);
        for (node, event, store) in world.take_node_events() {
            match event {
                NodeEvent::Replied(call, reply) => self.replies.push((call, reply, store)),
                event => self.watchers.observe(node, &event),
            }
        }
        self.watchers.look(world, &self.model, &mut self.users);
    }
}

impl Onlooker for Witness {
    fn copy(&self) -> Box<dyn Onlooker> {
        Box::new(self.clone())
    }
}
