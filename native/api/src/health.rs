//! Detects this node's health problems, and reports them to the log, metrics and the readiness probe.

use crate::group::Group;
use crate::local_node::LocalNode;
use crate::ranges::{leaderless_ranges, range_advice};
use raftwerk_channels::progress::Progress;
use raftwerk_net::problem::ApiError;
use raftwerk_net::shutdown::ShutdownPhase;
use raftwerk_net::tls::Tls;
use raftwerk_node::settings::Alarm;
use raftwerk_wire::client::Status;
use raftwerk_wire::client::health::HealthProblem;
use raftwerk_wire::client::health::Severity::{Critical, Degraded, Warning};
use raftwerk_wire::newer::LEVEL;
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::MAIN;
use std::time::Duration;
use tracing::{info, warn};

const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// These are logged immediately, and in more detail, by the code that detects them.
#[rustfmt::skip]
const LOGGED_AT_SOURCE: [&str; 9] = [
    "backup_failing", "certificate_expiring", "data_directory_missing", "disk_full", "log_damaged",
    "memory_full", "no_leader", "not_participating", "range_no_leader",
];

/// The complete status of this node, including its problems.
pub async fn status(main: &Group) -> Result<Status, ApiError> {
    let mut status = main.status().await?;
    status.outside = main.node.peers.disks.outside().map(|why| why.to_string());
    status.disk_full = main.local().inbox.progress().is_disk_full();
    status.memory_full = main.node.is_memory_full();
    status.unguarded = main.node.unguarded();
    let tls = main.node.peers.client.certificates();
    status.expiring = tls.map(Tls::expiring).unwrap_or_default();
    status.leaderless_ranges = leaderless_ranges(&main.node);
    status.range_advice = range_advice(&main.node);
    status.used_ids = main.node.peers.roster.used().0;
    let levels = status.members.iter().map(|member| member.level);
    let known = levels.filter(|level| *level > 0);
    status.level = known.min().unwrap_or(LEVEL);
    status.problems = detect(main);
    status.problems = status.all_problems();
    Ok(status)
}

/// The problems that no other field of the status implies.
fn detect(main: &Group) -> Vec<HealthProblem> {
    let (node, settings) = (&main.node, main.node.settings());
    let mut all = Vec::from_iter(settings.alarms.iter().map(of_alarm));
    all.extend(of_store(node, MAIN, main.local().inbox.progress()));
    for range in &settings.ranges.ranges {
        if let Some(replica) = node.peers.groups.get(range.group).replica() {
            all.extend(of_store(node, &range.name, replica.inbox.progress()));
        }
    }
    if let Some(backups) = &node.backups
        && backups
            .is_unrestored
            .load(std::sync::atomic::Ordering::Relaxed)
    {
        let message = format!(
            "its backups go to {}, because --backup-dir holds those of an earlier cluster",
            backups.unrestored_dir().display()
        );
        let remedy = "Restore the earlier cluster's backup, or move its files elsewhere.";
        all.push(
            Warning
                .problem("backup_unrestored", &message, remedy)
                .on(node.id),
        );
    }
    if let Some(backups) = &node.backups
        && let Some(why) = &*backups.failure.borrow()
    {
        let message = format!("its scheduled backup failed: {why}");
        let remedy = "Check that --backup-dir is writable and has free space.";
        all.push(
            Warning
                .problem("backup_failing", &message, remedy)
                .on(node.id),
        );
    }
    all
}

fn of_alarm((node, alarm): &(u64, Alarm)) -> HealthProblem {
    match alarm {
        Alarm::NoSpace => HealthProblem::nospace_alarm(Some(*node)),
        Alarm::Corrupt => HealthProblem::corrupt_alarm(Some(*node)),
    }
}

fn of_store(node: &LocalNode, name: &str, store: &Progress) -> Option<HealthProblem> {
    // A follower may not have applied the end of the restore yet.
    let problem = if store.is_restoring() && store.leads() {
        HealthProblem::unfinished_restore(name)
    } else if node.quota_bytes.is_some_and(|quota| store.bytes() >= quota) {
        Critical.problem(
            "quota_exceeded",
            &format!("{name} has reached --quota-bytes, so new data is rejected"),
            &format!("Delete keys and run `raftwerk compact --range {name}`, or raise the quota."),
        )
    } else {
        return None;
    };
    Some(problem.on(node.id))
}

/// Only corruption makes a node unready. A full or restoring cluster must stay reachable through its load
/// balancer, because the remedy is a client request.
pub fn check_ready(node: &LocalNode) -> Result<(), ApiError> {
    match node
        .settings()
        .alarms
        .iter()
        .find(|(_, alarm)| *alarm == Alarm::Corrupt)
    {
        Some(alarm) => Err(ApiError::new(
            ErrorKind::Corrupt,
            of_alarm(alarm).to_string(),
        )),
        None => Ok(()),
    }
}

/// Problem counts from the last check, so that a scrape never waits for the event loop.
pub fn gauges(node: &LocalNode) -> [(&'static str, &'static str, usize); 3] {
    let problems = node.problems.borrow();
    let count = |severity| {
        problems
            .iter()
            .filter(|one| one.severity == severity)
            .count()
    };
    [
        (
            "problems_critical",
            "Health problems that make client requests fail",
            count(Critical),
        ),
        (
            "problems_degraded",
            "Health problems on this node that reduce fault tolerance",
            count(Degraded),
        ),
        (
            "problems_warning",
            "Health problems that need action soon",
            count(Warning),
        ),
    ]
}

/// Checks periodically, and logs each problem when it appears and when it is resolved. Never returns.
pub async fn monitor(main: &Group) {
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        let problems = match status(main).await {
            Ok(status) => status.problems,
            Err(_) if *main.node.phases.borrow() > ShutdownPhase::Serving => continue,
            Err(_) => HealthProblem::while_unresponsive(main.node.id, &main.node.problems.borrow()),
        };
        let before = main.node.problems.send_replace(problems.clone());
        let is_ours = |problem: &&HealthProblem| !LOGGED_AT_SOURCE.contains(&problem.kind.as_str());
        for problem in problems.iter().chain(&before).filter(is_ours) {
            if !before.contains(problem) {
                warn!("{problem}");
            } else if !problems.contains(problem) {
                info!("resolved: {}", problem.message);
            }
        }
    }
}
