//! Measures this node's memory ([`raftwerk_channels::memory`]), and carries out its [`MemoryAlarm`].

use crate::group::Group;
use crate::limits::MEMORY_PAUSE;
use raftwerk_channels::memory::{MemoryGauge, resident_memory};
use raftwerk_net::problem::ApiError;
use raftwerk_node::alarms::{Change, MemoryAlarm};
use raftwerk_node::settings::Alarm;
use std::sync::atomic::Ordering::Relaxed;
use tokio::time::sleep;
use tracing::{info, warn};

/// Never returns.
pub async fn keep(main: &Group) {
    // Apart, so that a cluster without a leader does not delay the measurements.
    tokio::join!(measure(main), follow(main));
}

async fn measure(main: &Group) {
    let node = &main.node;
    let Some(limit) = node.memory_bytes else {
        return;
    };
    let mut gauge = MemoryGauge::new(limit);
    while let Some(resident) = resident_memory() {
        let ranges = node.peers.groups.replicas();
        let ranges: u64 = ranges.map(|own| own.inbox.progress().bytes()).sum();
        let is_full = gauge.update(resident, main.local().inbox.progress().bytes() + ranges);
        match (node.memory_full.swap(is_full, Relaxed), is_full) {
            (false, true) => warn!(
                "uses {} MiB of its {} MiB memory limit, so the cluster rejects new data. Delete \
                 keys and run `raftwerk compact`, or add memory",
                resident >> 20,
                limit >> 20
            ),
            (true, false) => info!("memory usage is back below the alarm threshold"),
            _ => {}
        }
        sleep(MEMORY_PAUSE).await;
    }
}

async fn follow(main: &Group) {
    let (node, mut alarm) = (&main.node, MemoryAlarm::default());
    loop {
        sleep(MEMORY_PAUSE).await;
        // A failure is retried in the next round.
        let _ = disarm_for_removed(main).await;
        let is_raised = node.settings().alarms.contains(&(node.id, Alarm::NoSpace));
        let Some(change) = alarm.due(node.is_memory_full(), is_raised) else {
            continue;
        };
        let is_done = main.set_no_space(change == Change::Raise).await.is_ok();
        if is_done && change == Change::Disarm {
            alarm.disarmed();
        }
    }
}

/// A removed member cannot disarm its own NOSPACE alarm, so the leader does. If the cause was the quota,
/// the next write raises the alarm again.
async fn disarm_for_removed(main: &Group) -> Result<(), ApiError> {
    let roster = &main.node.peers.roster;
    let is_orphaned = |(id, alarm): &(u64, Alarm)| {
        *alarm == Alarm::NoSpace
            && roster.used().contains(*id)
            && roster
                .members()
                .is_some_and(|members| !members.contains(id))
    };
    if !main.local().inbox.progress().leads()
        || !main.node.settings().alarms.iter().any(is_orphaned)
    {
        return Ok(());
    }
    main.change_settings(|settings| {
        settings.alarms.retain(|alarm| !is_orphaned(alarm));
        Ok(())
    })
    .await
}
