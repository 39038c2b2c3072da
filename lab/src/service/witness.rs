//! Watchers on a group whose keys are handed over. They look on from inside its world, and keep the
//! replies to the calls of other clients.

use super::model::Model;
use super::users::Users;
use super::watchers::Watchers;
use crate::runner::{Context, Plugin};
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

/// Runs watchers on every group, and passes replies on to the context.
pub(crate) struct Watches;

impl Plugin for Watches {
    fn tick(&mut self, cx: &mut Context) -> Result<(), String> {
        if !cx.cluster.world(0).setup().as_server {
            return Ok(());
        }
        for group in cx.cluster.groups() {
            let take = |world: &mut World| std::mem::take(&mut witness_of(world).replies);
            for (call, reply, store) in cx.cluster.in_world(group, take) {
                cx.replies.insert(call, (reply, store));
            }
        }
        Ok(())
    }

    fn finish(&mut self, cx: &mut Context) -> Result<(), String> {
        if !cx.cluster.world(0).setup().as_server {
            return Ok(());
        }
        for group in cx.cluster.groups() {
            let counts = cx
                .cluster
                .in_world(group, |it| witness_of(it).watchers.counts);
            let (events, compacted) = match group {
                0 => ("watches.events_in_main", "watches.compacted_in_main"),
                _ => ("watches.events", "watches.compacted"),
            };
            cx.count(events, counts.events);
            cx.count(compacted, counts.compacted);
            cx.count("watches.resumed", counts.resumed);
        }
        Ok(())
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
