//! Measures this node's memory ([`raftwerk_channels::memory`]), compacts its replicas to fit, and
//! raises its [`MemoryAlarm`] if that is not enough.

use crate::limits::MEMORY_LIMIT_INTERVAL;
use crate::monitor::health::MEMORY_HIGH;
use crate::service::group::GroupHandle;
use crate::service::group::RequestContext;
use crate::service::groups::GroupRouter;
use raftwerk_channels::memory::{HIGH_PERCENT, MemoryGauge, memory_limit, resident_memory};
use raftwerk_channels::node::NodeInput;
use raftwerk_channels::progress::Progress;
use raftwerk_kv::{COMPACTION_STEP, Command};
use raftwerk_net::budget::OUTBOUND;
use raftwerk_net::pace::Memory;
use raftwerk_net::problem::ApiError;
use raftwerk_node::MemoryUsage;
use raftwerk_node::alarms::{AlarmChange, MemoryAlarm};
use raftwerk_node::settings::Alarm;
use raftwerk_wire::client::health::{HealthProblem, Severity};
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::ranges::MAIN;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use tracing::{info, warn};

/// Measurements that fail for this long become a health problem.
const UNMEASURED_GRACE: Duration = Duration::from_secs(3);

/// A node with this much headroom is measured once per [`MEMORY_LIMIT_INTERVAL`], which is too short
/// to fill it. One with less is measured proportionally more often, up to [`MAX_MEASUREMENTS`] times.
const AMPLE_HEADROOM: u64 = 2 << 30;
const MAX_MEASUREMENTS: u64 = 10;

/// Runs the memory monitor. Never returns.
pub async fn run(groups: &GroupRouter) {
    let main = &groups.main;
    let usage = main.node.memory_usage.subscribe();
    // Separate loops, so that waiting for a leader never delays the measurements.
    tokio::join!(
        measure(main),
        compact_as_follower(groups, usage),
        sync_alarm(main)
    );
}

/// Samples memory usage, and publishes it to the node, the compaction loop and the health report.
async fn measure(main: &GroupHandle) {
    let node = &main.node;
    let mut gauge = node.memory_limit.borrow().map(MemoryGauge::new);
    let mut limit_read_at = Instant::now();
    let mut measured_at = Instant::now();
    let mut pause = Duration::ZERO;
    loop {
        sleep(pause).await;
        // This applies unless the headroom is measured below.
        pause = MEMORY_LIMIT_INTERVAL;
        let refusal = node
            .permits
            .watches
            .has_refused_recently()
            .then(watches_refused);
        node.set_findings("watches", Vec::from_iter(refusal));
        let mut limit = *node.memory_limit.borrow();
        // The limit can change while the node runs, for example when its container is resized.
        if limit_read_at.elapsed() >= MEMORY_LIMIT_INTERVAL {
            limit_read_at = Instant::now();
            if let Some(new) = memory_limit(node.memory_bytes).filter(|new| Some(*new) != limit) {
                info!("the memory limit is now {} MiB", new >> 20);
                limit = Some(new);
                gauge = Some(MemoryGauge::new(new));
                node.memory_limit.send_replace(limit);
            }
        }
        // What slow readers hold counts as data, so that the alarm clears when they let go of it.
        // The allocator may keep that memory resident.
        let held_by = |replica: &Progress| replica.bytes() + replica.watch_bytes();
        let mut data_bytes = held_by(main.local().inbox.progress());
        data_bytes += OUTBOUND.reserved_bytes() as u64;
        let mut usage = MemoryUsage {
            headroom: u64::MAX,
            replicas: 1,
            history: main.local().inbox.progress().history_bytes(),
            watch_bytes: main.local().inbox.progress().watch_bytes(),
        };
        for range in node.peers.groups.replicas() {
            data_bytes += held_by(range.inbox.progress());
            usage.history += range.inbox.progress().history_bytes();
            usage.watch_bytes += range.inbox.progress().watch_bytes();
            usage.replicas += 1;
        }
        let (Some(limit), Some(gauge)) = (limit, &mut gauge) else {
            // Even without a limit, the replicas share one allowance for expired history.
            node.handle.send(NodeInput::Memory(usage));
            continue;
        };
        // This fails while the process is out of file descriptors, for example.
        let Some(resident) = resident_memory() else {
            if measured_at.elapsed() >= UNMEASURED_GRACE {
                node.set_findings("memory", vec![unmeasured()]);
            }
            pause = measurement_interval(0);
            continue;
        };
        measured_at = Instant::now();
        usage.headroom = gauge.headroom(resident);
        // A full node's headroom is only a reserve.
        let free = if gauge.is_high(resident) {
            0
        } else {
            usage.headroom
        };
        pause = measurement_interval(free);
        // Stalled readers go first: the history is shortened only at half of the headroom, and the
        // alarm is raised well above `is_high`.
        let memory = Memory {
            headroom: usage.headroom,
            is_high: gauge.is_high(resident),
            is_history_at_risk: usage.history > usage.headroom / 4,
        };
        memory.publish();
        node.permits.watches.on_measured(resident, limit);
        node.handle.send(NodeInput::Memory(usage));
        node.memory_usage.send_replace(Some(usage));
        let is_full = gauge.update(resident, data_bytes);
        let was_full = node.memory_full.swap(is_full, Relaxed);
        match (was_full, is_full) {
            (false, true) => warn!(
                "uses {} MiB of its {} MiB memory limit, so the cluster rejects new data. Delete \
                 keys and run `raftwerk compact`, or add memory",
                resident >> 20,
                limit >> 20
            ),
            (true, false) => info!("memory usage is back below the alarm threshold"),
            _ => {}
        }
        let warning = (gauge.is_high(resident) && !is_full).then(|| high_memory_problem(limit));
        node.set_findings("memory", Vec::from_iter(warning));
    }
}

fn measurement_interval(headroom: u64) -> Duration {
    let count = AMPLE_HEADROOM.div_ceil(headroom.max(1));
    MEMORY_LIMIT_INTERVAL / count.min(MAX_MEASUREMENTS) as u32
}

fn high_memory_problem(limit: u64) -> HealthProblem {
    let mebibytes = limit >> 20;
    let message = format!("it uses over {HIGH_PERCENT}% of its {mebibytes} MiB memory limit");
    let remedy =
        "Delete keys and run `raftwerk compact`, or add memory, before writes are rejected.";
    Severity::Warning.problem(MEMORY_HIGH, &message, remedy)
}

fn watches_refused() -> HealthProblem {
    let message = "it has refused watches in the last minute, because it is at its limit";
    let remedy = "Add memory or close unused watches. Until then, do not stop another node.";
    Severity::Degraded.problem("watches_refused", message, remedy)
}

fn unmeasured() -> HealthProblem {
    let message = "it cannot read /proc/self/statm, so its memory limit is not enforced";
    let remedy = "Check its open file limit, and that /proc is mounted.";
    Severity::Warning.problem("memory_unmeasured", message, remedy)
}

/// Proposes compactions when this node's history uses too much of its memory. A leader limits the
/// history only by its own free memory, which may be more than a follower has.
async fn compact_as_follower(
    groups: &GroupRouter,
    mut usage: watch::Receiver<Option<MemoryUsage>>,
) {
    while usage.changed().await.is_ok() {
        // A leader limits the history to half of its free memory (`headroom`). A follower acts only
        // once the history exceeds all of its own free memory, so a follower with as much memory as
        // the leader never has to.
        let Some(usage) = usage
            .borrow()
            .filter(|latest| latest.history > latest.headroom)
        else {
            continue;
        };
        let settings = groups.node.settings();
        // Failures are retried after the next measurement.
        let _ = compact(groups, MAIN, usage).await;
        for range in &settings.ranges.ranges {
            let _ = compact(groups, &range.name, usage).await;
        }
    }
}

/// Proposes one compaction step for the group `name`, if its history exceeds this node's limit.
/// Does nothing unless this node is a follower in that group.
async fn compact(groups: &GroupRouter, name: &str, usage: MemoryUsage) -> Result<(), ApiError> {
    let group = groups.named(name.as_bytes(), /* forwarded */ false).await?;
    let group = groups.without_bypass(group);
    let leader = group.leader.borrow().leader;
    if !group.has_local_replica() || leader.is_none_or(|id| id == groups.node.id) {
        return Ok(());
    }
    let origin = RequestContext {
        returns_no_data: true,
        ..RequestContext::NODE
    };
    let store = group
        .copy(origin, group.local_path(/* linearizable */ false).await)
        .await?
        .result;
    // Find the revision at which a compaction frees the `excess` bytes. `max_changes` limits the
    // work of one step, so a large excess takes several calls.
    let oldest = store.oldest_revision();
    let history_bytes = store.history_bytes();
    let excess = history_bytes.saturating_sub(usage.history_limit(history_bytes));
    let max_changes = 8 * COMPACTION_STEP;
    let revision = store.compaction_step(oldest..store.revision(), excess, max_changes);
    // A store below request format 6 trims its own history to fixed limits, and needs no
    // compaction command.
    if revision > oldest && !store.compacts_itself() {
        // This copy of the store would keep the compacted history in memory.
        drop(store);
        group.execute(Command::Compact { revision }).await?;
        group.local().metrics.forced_compactions.inc();
    }
    Ok(())
}

/// Raises or disarms this node's NOSPACE alarm to match its memory state.
async fn sync_alarm(main: &GroupHandle) {
    let node = &main.node;
    let mut alarm = MemoryAlarm::default();
    let mut usage = node.memory_usage.subscribe();
    loop {
        // Follow the measurements. A node without a limit publishes none.
        let _ = timeout(MEMORY_LIMIT_INTERVAL, usage.changed()).await;
        // A failure is retried in the next round.
        let _ = disarm_for_removed(main).await;
        let is_raised = node.settings().alarms.contains(&(node.id, Alarm::NoSpace));
        let Some(change) = alarm.next_action(node.is_memory_full(), is_raised) else {
            continue;
        };
        let is_done = main
            .set_no_space(change == AlarmChange::Raise)
            .await
            .is_ok();
        if is_done && change == AlarmChange::Disarm {
            alarm.disarmed();
        }
    }
}

/// A removed member cannot disarm its own NOSPACE alarm, so the leader does. If the cause was the quota,
/// the next write raises the alarm again.
async fn disarm_for_removed(main: &GroupHandle) -> Result<(), ApiError> {
    let roster = &main.node.peers.roster;
    let is_orphaned = |(id, alarm): &(NodeId, Alarm)| {
        *alarm == Alarm::NoSpace
            && roster.used_ids().contains(id.0)
            && roster
                .members()
                .is_some_and(|members| !members.contains(id))
    };
    if !main.local().inbox.progress().is_leader()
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_is_measured_more_often_as_it_runs_out() {
        let millis = |mebibytes: u64| measurement_interval(mebibytes << 20).as_millis();
        assert_eq!(
            [0, 200, 512, 2_048, 99_999].map(millis),
            [100, 100, 250, 1_000, 1_000]
        );
    }
}
