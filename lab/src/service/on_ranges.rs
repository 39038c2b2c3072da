//! Owners, lockers and watchers on every range of a cluster, while its replicas move.
//!
//! They ask any replica that their range has ever had, so they meet replicas that have just begun from
//! a snapshot, and others that are retired or destroyed. The cluster plays the worlds, so they look on
//! from inside.

use super::Clients;
use raftwerk_sim::ranges::Cluster;
use raftwerk_sim::{Onlooker, World};
use std::any::Any;

impl Onlooker for Clients {
    fn copy(&self) -> Box<dyn Onlooker> {
        Box::new(self.clone())
    }
}

/// Gives each new range its clients, if its replicas run as servers.
pub(crate) fn begin(cluster: &mut Cluster) {
    for group in groups(cluster) {
        if cluster.world(group).setup().as_server {
            cluster.in_world(group, |world| {
                if world.onlooker().is_none() {
                    let clients = Clients {
                        commands: None,
                        ..Clients::new(world)
                    };
                    world.watched_by(Some(Box::new(clients)));
                }
            });
        }
    }
}

/// The clients abandon their leases and calls. Only the watchers go on.
pub(crate) fn rest(cluster: &mut Cluster) {
    for group in groups(cluster) {
        cluster.in_world(group, |world| {
            if let Some(mut onlooker) = world.watched_by(None) {
                clients(&mut *onlooker).rest(world);
                world.watched_by(Some(onlooker));
            }
        });
    }
}

/// In a healed cluster: plays until the abandoned leases have ended.
pub(crate) fn finish(cluster: &mut Cluster) -> Result<(), String> {
    let has_leases = |world: &World| {
        let stores = world.leaders().filter_map(|leader| world.store(leader.0));
        stores.flat_map(|store| store.leases()).next().is_some()
    };
    let have_ended = |it: &Cluster| groups(it).all(|group| !has_leases(it.world(group)));
    if have_ended(cluster) {
        return Ok(());
    }
    cluster.wait("an abandoned lease does not end", &have_ended)
}

pub(super) fn clients(onlooker: &mut dyn Onlooker) -> &mut Clients {
    let onlooker: &mut dyn Any = onlooker;
    onlooker
        .downcast_mut()
        .expect("ranges have no other onlooker")
}

pub(super) fn groups(cluster: &Cluster) -> impl Iterator<Item = u32> + use<> {
    let groups: Vec<u32> = cluster.map().ranges.iter().map(|it| it.group).collect();
    groups.into_iter()
}
