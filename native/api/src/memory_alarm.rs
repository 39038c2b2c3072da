//! Raises the alarm NOSPACE while this node's memory is full (see [`raftwerk_channels::memory`]).
//!
//! Every replica has to apply what its leader commits, so it is not enough that this node refuses
//! data. The alarm makes all nodes refuse them, for all ranges.

use crate::group::Group;
use crate::limits::MEMORY_PAUSE;
use raftwerk_channels::memory::{MemoryGauge, resident_memory};
use raftwerk_net::problem::ApiError;
use raftwerk_node::settings::{Alarm, Settings};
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
                "uses {} MiB of the {} MiB of memory that it may use, so the cluster takes no more \
                 data. Delete keys and run `etcdctl compaction REVISION`, or give it more memory",
                resident >> 20,
                limit >> 20
            ),
            (true, false) => info!("has memory for more data again"),
            _ => {}
        }
        sleep(MEMORY_PAUSE).await;
    }
}

/// Raises the alarm while the memory is full, and disarms it afterwards. An alarm that has another
/// cause, or that an earlier run has raised, is left to the operator.
async fn follow(main: &Group) {
    let node = &main.node;
    let (alarm, mut is_ours) = ((node.id, Alarm::NoSpace), false);
    loop {
        sleep(MEMORY_PAUSE).await;
        let is_full = node.is_memory_full();
        let is_raised = node.settings().alarms.contains(&alarm);
        if is_full && !is_raised {
            // Even if the change fails, since it may have happened.
            is_ours = true;
            let raise = |settings: &mut Settings| Ok::<_, ApiError>(settings.alarms.insert(alarm));
            let _ = main.change_settings(raise).await;
        } else if !is_full && is_ours {
            let disarm =
                |settings: &mut Settings| Ok::<_, ApiError>(settings.alarms.remove(&alarm));
            is_ours = main.change_settings(disarm).await.is_err();
        }
    }
}
