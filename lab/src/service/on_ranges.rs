//! Owners, lockers and watchers on every range of a cluster, while its replicas move.
//!
//! They ask any replica that their range has ever had, so they meet replicas that have just begun from
//! a snapshot, and others that are retired or destroyed. The cluster plays the worlds, so they look on
//! from inside.

use super::Clients;
use crate::runner::{Context, Phase, Plugin};
use raftwerk_sim::ranges::Cluster;
use raftwerk_sim::{GroupView, Onlooker};
use std::any::Any;

impl Onlooker for Clients {
    fn copy(&self) -> Box<dyn Onlooker> {
        Box::new(self.clone())
    }
}

/// Runs the clients of the `service` profile on each range.
pub(crate) struct RangeClients;

impl Plugin for RangeClients {
    fn tick(&mut self, cx: &mut Context) -> Result<(), String> {
        if cx.phase == Phase::Faults {
            begin(&mut cx.cluster);
        }
        Ok(())
    }

    fn stop(&mut self, cx: &mut Context) {
        rest(&mut cx.cluster);
    }

    fn finish(&mut self, cx: &mut Context) -> Result<(), String> {
        await_expiry(&mut cx.cluster)?;
        for group in groups(&cx.cluster) {
            let counts = cx.cluster.in_world(group, |world| {
                let clients = clients(world.onlooker()?);
                Some([
                    ("leases.renewed", clients.leases.counts.promises),
                    ("leases.ended", clients.leases.counts.expired),
                    ("locks.granted", clients.lockers.granted),
                    ("watches.events", clients.watchers.counts.events),
                    ("watches.resumed", clients.watchers.counts.resumed),
                ])
            });
            for (name, count) in counts.into_iter().flatten() {
                cx.count(name, count);
            }
        }
        Ok(())
    }
}

/// Gives each new range its clients, if its replicas run as servers.
fn begin(cluster: &mut Cluster) {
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
fn rest(cluster: &mut Cluster) {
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
pub(crate) fn await_expiry(cluster: &mut Cluster) -> Result<(), String> {
    let has_leases = |world: GroupView| {
        let stores = world.leaders().filter_map(|leader| world.store(leader.0));
        stores.flat_map(|store| store.leases()).next().is_some()
    };
    let have_ended = |it: &Cluster| groups(it).all(|group| !has_leases(it.world(group)));
    if have_ended(cluster) {
        return Ok(());
    }
    cluster.wait("an abandoned lease does not end", &have_ended)
}

fn clients(onlooker: &mut dyn Onlooker) -> &mut Clients {
    let onlooker: &mut dyn Any = onlooker;
    onlooker
        .downcast_mut()
        .expect("ranges have no other onlooker")
}

fn groups(cluster: &Cluster) -> impl Iterator<Item = u32> + use<> {
    let groups: Vec<u32> = cluster.map().ranges.iter().map(|it| it.group).collect();
    groups.into_iter()
}
