//! Detects this node's health problems, and reports them to the log, metrics and the readiness probe.

mod disk_probe;
mod files;
mod lag;
mod settling;

pub use disk_probe::{refresh_disk, watch_disk};

use crate::auth::audit;
use crate::monitor::tasks::{self, TASK_FAILED};
use crate::service::divergence::{self, REPLICA_DIVERGED};
use crate::service::group::GroupHandle;
use crate::service::groups::GroupRouter;
use crate::service::local_node::LocalNode;
use crate::service::ranges::{leaderless_ranges, range_advice};
use raftwerk_channels::clock;
use raftwerk_channels::clock::shared_ticks;
use raftwerk_channels::progress::Progress;
use raftwerk_net::problem::ApiError;
use raftwerk_net::shutdown::ShutdownPhase;
use raftwerk_net::tls::Tls;
use raftwerk_node::settings::Alarm;
use raftwerk_wire::client::Status;
use raftwerk_wire::client::health::Severity::{Critical, Degraded, Warning};
use raftwerk_wire::client::health::{
    DISK_STALLED, HealthProblem, PEER_CONFLICT, PEER_UNREACHABLE, WRITES_FAILING,
};
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::newer::LEVEL;
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::{MAIN, REPLICAS};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tracing::{info, warn};

const CHECK_INTERVAL: Duration = Duration::from_secs(1);

pub const DNS_RECORD_INVALID: &str = "dns_record_invalid";
pub const MEMORY_HIGH: &str = "memory_high";
const AUDIT_LINES_LOST: &str = "audit_lines_lost";
const CERTIFICATE_REJECTED: &str = "certificate_rejected";
const NOT_READY: &str = "not_ready";

/// These are logged immediately, and in more detail, by the code that detects them.
#[rustfmt::skip]
const LOGGED_AT_SOURCE: [&str; 12] = [
    AUDIT_LINES_LOST, "backup_failing", "certificate_expiring", CERTIFICATE_REJECTED, "disk_full",
    "log_damaged", "memory_full", "no_leader", "not_participating", PEER_CONFLICT, PEER_UNREACHABLE,
    "range_no_leader",
];

/// The problems that have an alert of their own. Each has a gauge that is named after its kind.
#[rustfmt::skip]
const KIND_GAUGES: [(&str, &str); 6] = [
    (CERTIFICATE_REJECTED, "1 while the node rejects its changed certificate files"),
    (DISK_STALLED, "1 while an fsync is overdue or has failed"),
    (DNS_RECORD_INVALID, "1 while the node's DNS server skips invalid records"),
    (MEMORY_HIGH, "1 while the node uses over 70% of its memory limit, but is not full"),
    (REPLICA_DIVERGED, "Number of replicas in the cluster whose stores differ from the others"),
    (TASK_FAILED, "1 if a task has panicked or stopped since the node started"),
];

/// The complete status of this node, including its problems.
pub async fn status(main: &GroupHandle) -> Result<Status, ApiError> {
    let mut status = main.status().await?;
    status.exclusion = main
        .node
        .peers
        .records
        .not_admitted()
        .map(|reason| reason.to_string());
    status.disk_full = main.local().inbox.progress().is_disk_full();
    status.memory_full = main.node.is_memory_full();
    status.insecure_warning = main.node.exposure_warning();
    let tls = main.node.peers.client.certificates();
    status.expiring = tls.map_or_default(Tls::expiring);
    status.leaderless_ranges = leaderless_ranges(&main.node);
    status.range_advice = range_advice(&main.node);
    status.used_ids = main.node.peers.roster.used_ids().0;
    status.self_healing = main.node.settings().ranges.self_healing;
    let map = &main.node.settings().ranges;
    status.shrunk_from = (map.shrunk_from > status.voter_count()).then_some(map.shrunk_from);
    let levels = status.members.iter().map(|member| member.level);
    // A member's feature level is 0 while it is unknown.
    let known = levels.filter(|level| *level > 0);
    status.level = known.min().unwrap_or(LEVEL);
    let cuts = main.node.peers.links.cuts();
    for member in status
        .members
        .iter_mut()
        .filter(|member| cuts.contains(&member.id))
    {
        member.connected = false;
        member.last_error = Some("the link was cut through /v1/chaos".to_string());
    }
    let mut problems = status.all_problems();
    problems.extend(other_problems(main));
    problems.extend(voter_problems(&main.node, &status));
    problems.extend(map.zone_problem(&status.members));
    problems.extend(map.preemptible_problem(&status.members));
    problems.extend(lifecycle_problem(&main.node));
    problems.extend(main.node.peers.problem.borrow().clone());
    problems.extend(main.node.peers.proof_problem());
    report_other_clusters(&main.node, &mut problems);
    files::report(&main.node, &mut status, &mut problems);
    problems.sort();
    problems.dedup();
    status.problems = problems;
    Ok(status)
}

/// The groups that have a replica on this node.
pub fn local_groups(groups: &GroupRouter) -> Vec<Arc<GroupHandle>> {
    let settings = groups.node.settings();
    let ranges = settings.ranges.groups();
    let ranges = ranges.filter_map(|range| groups.with_replica(range.group));
    [Arc::clone(&groups.main)]
        .into_iter()
        .chain(ranges)
        .collect()
}

fn name_of(group: &GroupHandle) -> &str {
    group.range.as_ref().map_or(MAIN, |range| &range.name)
}

fn report_other_clusters(node: &LocalNode, problems: &mut Vec<HealthProblem>) {
    let admission = node.peers.records.admission();
    problems.extend(admission.problem(clock::now(), node.id));
    // The exclusion has the only remedy. Starting the other members could revive a second store.
    if admission.has_yielded() {
        problems
            .iter_mut()
            .for_each(|problem| problem.remedy.clear());
    }
}

fn lifecycle_problem(node: &LocalNode) -> Option<HealthProblem> {
    let map = &node.settings().ranges;
    let is_stopping = *node.phases.borrow() > ShutdownPhase::Serving;
    let message = if is_stopping {
        "it is shutting down"
    } else if node.startup.is_behind(node.id, map, &node.reports()) {
        "its range replicas have not caught up since it started"
    } else {
        return None;
    };
    let remedy = "Wait until it is ready before you stop another node.";
    Some(Degraded.problem(NOT_READY, message, remedy).on(node.id))
}

/// Groups that would not survive one failure, although the cluster is meant to.
fn voter_problems(node: &LocalNode, status: &Status) -> Vec<HealthProblem> {
    const KIND: &str = "too_few_voters";
    let voters = status.voter_count();
    // IDs are never reused, so the number of used IDs includes the members that were removed.
    // `used_ids` holds them as inclusive intervals.
    let used = status
        .used_ids
        .iter()
        .map(|[first, last]| last.saturating_sub(*first).saturating_add(1));
    let ids_ever_used = used.fold(0, u64::saturating_add);
    let had_three =
        ids_ever_used >= 3 || status.members.len().max(status.initial_members.len()) >= 3;
    // Report one or two voters only in a cluster that once had three members. A cluster with a
    // single member is exempt, because only an operator can have made it that small.
    if (1..3).contains(&voters) && status.members.len() > 1 && had_three {
        let count = if voters == 1 {
            "one voter"
        } else {
            "two voters"
        };
        let message = format!("The cluster has only {count}, so it would not survive a failure");
        let remedy = if node.autoscales() {
            "It promotes learners by itself once three nodes are reachable. Start or add nodes, \
             each with a --listen address that the others can reach."
        } else {
            "Promote a reachable learner with `raftwerk member promote`, or add a node first."
        };
        return vec![Degraded.problem(KIND, &message, remedy)];
    }
    // Each range (shard) should have `REPLICAS` voters, if the cluster has enough nodes for that.
    let view = node.handle.view();
    let small = view.map.ranges.iter().filter(|range| {
        let report = view.report(range.group);
        voters >= REPLICAS && report.is_some_and(|report| report.voters.len() < REPLICAS)
    });
    let names = Vec::from_iter(small.map(|range| range.name.as_str())).join(", ");
    let message = format!("These ranges have too few voters to survive a failure: {names}");
    let remedy = "Wait for their replicas to be added, or see `raftwerk range list`.";
    Vec::from_iter((!names.is_empty()).then(|| Degraded.problem(KIND, &message, remedy)))
}

/// The problems that cannot be derived from the fields of [`Status`].
fn other_problems(main: &GroupHandle) -> Vec<HealthProblem> {
    let node = &main.node;
    let settings = main.node.settings();
    let mut problems = Vec::from_iter(settings.alarms.iter().map(alarm_problem));
    problems.extend(store_problem(node, MAIN, main.local().inbox.progress()));
    for range in &settings.ranges.ranges {
        if let Some(replica) = node.peers.groups.get(range.group).replica() {
            problems.extend(store_problem(node, &range.name, replica.inbox.progress()));
            if replica.inbox.progress().is_suspect() {
                let message = format!("its replica of {} has lost log entries", range.name);
                let remedy = "Check its disk. It recovers the entries from the leader.";
                problems.push(
                    Degraded
                        .problem("log_damaged", &message, remedy)
                        .on(node.id),
                );
            }
        }
    }
    problems.extend(node.findings());
    problems.extend(divergence::problems(node));
    problems.extend(tasks::problem().map(|problem| problem.on(node.id)));
    if let lost @ 1.. = audit::lost_lines() {
        let message = format!("it has lost {lost} audit lines since it started");
        let remedy = "Make sure that its standard error is read promptly, or narrow --audit-prefixes. \
                      A restart clears this warning.";
        problems.push(
            Warning
                .problem(AUDIT_LINES_LOST, &message, remedy)
                .on(node.id),
        );
    }
    if let Some(err) = node.peers.client.certificates().and_then(Tls::reload_error) {
        let message = format!("it rejected its changed certificate files: {err}");
        let remedy = "It still uses the previous ones. Correct the files before you restart it.";
        problems.push(
            Warning
                .problem(CERTIFICATE_REJECTED, &message, remedy)
                .on(node.id),
        );
    }
    if let Some(backups) = &node.backups
        && backups
            .uses_dir_until_restore
            .load(std::sync::atomic::Ordering::Relaxed)
    {
        let message = format!(
            "its backups go to {}, because --backup-dir holds those of an earlier cluster",
            backups.dir_until_restore().display()
        );
        let remedy = "Restore the earlier cluster's backup, or move its files elsewhere.";
        problems.push(
            Warning
                .problem("backup_unrestored", &message, remedy)
                .on(node.id),
        );
    }
    if let Some(backups) = &node.backups
        && let Some(reason) = &*backups.failure.borrow()
    {
        let message = format!("its scheduled backup failed: {reason}");
        let remedy = "Check that --backup-dir is writable and has free space.";
        problems.push(
            Warning
                .problem("backup_failing", &message, remedy)
                .on(node.id),
        );
    }
    problems
}

fn alarm_problem((node, alarm): &(NodeId, Alarm)) -> HealthProblem {
    match alarm {
        Alarm::NoSpace => HealthProblem::nospace_alarm(Some(*node)),
        Alarm::Corrupt => HealthProblem::corrupt_alarm(Some(*node)),
    }
}

fn store_problem(node: &LocalNode, name: &str, store: &Progress) -> Option<HealthProblem> {
    // Only the leader reports an unfinished restore, because a follower may simply not have applied
    // its last step yet.
    let problem = if store.is_restoring() && store.is_leader() {
        HealthProblem::unfinished_restore(name)
    } else if node.quota_bytes.is_some_and(|quota| store.bytes() >= quota)
        || store.has_rejected_for_quota()
    {
        Critical
            .problem(
                "quota_exceeded",
                &format!("{name} has reached --quota-bytes, so new data is rejected"),
                &format!(
                    "Find its largest folders with `raftwerk top`. Delete keys and run \
                     `raftwerk compact --range {name}`, or raise the quota."
                ),
            )
            .in_range(name)
    } else {
        return None;
    };
    Some(problem.on(node.id))
}

/// The remaining checks of `/readyz`, once a linearizable read on this node has succeeded.
///
/// A cluster that is out of space or being restored still counts as ready. The remedy for both is a
/// client request, so the cluster must stay reachable through its load balancer.
pub async fn check_ready(main: &GroupHandle) -> Result<(), ApiError> {
    let node = &*main.node;
    let settings = node.settings();
    if let Some(alarm) = settings
        .alarms
        .iter()
        .find(|alarm| alarm.1 == Alarm::Corrupt)
    {
        let detail = alarm_problem(alarm).to_string();
        return Err(ApiError::new(ErrorKind::Corrupt, detail));
    }
    let not_ready = |detail: String| Err(ApiError::new(ErrorKind::NotReady, detail));
    if let Some(problem) = hardware_problem(node) {
        return not_ready(problem.to_string());
    }
    let startup = &node.startup;
    let map = &settings.ranges;
    if !startup.are_replicas_ready(Instant::now(), node.id, map, &node.reports()) {
        return not_ready("this node's range replicas have not caught up; try another node".into());
    }
    // In a cluster that manages its own members, a learner may be about to replace a dead voter.
    if node.autoscales()
        && let Some(voter) = startup.voter_to_replace(node.id, &main.status().await?.members)
    {
        return not_ready(format!(
            "this node is still a learner, and voter {voter} is unreachable; try another node"
        ));
    }
    Ok(())
}

/// Explains why the read of `/readyz` has failed. A node whose disk hangs only seems to lack a leader.
pub fn explain_failed_read(node: &LocalNode, err: ApiError) -> ApiError {
    match hardware_problem(node) {
        Some(problem) if err.kind() != ErrorKind::Diverged => {
            ApiError::new(ErrorKind::NotReady, problem.to_string())
        }
        _ => err,
    }
}

/// A diverged replica or a stalled disk on this node. Load balancers must send clients elsewhere.
pub fn hardware_problem(node: &LocalNode) -> Option<HealthProblem> {
    let mut findings = node.findings().into_iter();
    divergence::local_problem(node)
        .or_else(|| files::lost_files(node))
        .or_else(|| findings.find(|problem| problem.kind == DISK_STALLED))
}

/// Problem counts from the last check, so that a scrape never waits for the event loop.
pub fn gauges(node: &LocalNode) -> Vec<(&'static str, &'static str, usize)> {
    let mut problems = node.problems.borrow().clone();
    // Check for failed tasks afresh, because the task that updates `node.problems` may be one of
    // them.
    problems.retain(|problem| problem.kind != TASK_FAILED);
    problems.extend(tasks::problem());
    let count = |severity| {
        problems
            .iter()
            .filter(|problem| problem.severity == severity)
            .count()
    };
    let mut gauges = vec![
        (
            "problems_critical",
            "Health problems that make client requests fail or return wrong data",
            count(Critical),
        ),
        (
            "problems_degraded",
            "Health problems known to this node that reduce fault tolerance",
            count(Degraded),
        ),
        (
            "problems_warning",
            "Health problems that need action soon",
            count(Warning),
        ),
    ];
    for (kind, help) in KIND_GAUGES {
        gauges.push((
            kind,
            help,
            problems
                .iter()
                .filter(|problem| problem.kind == kind)
                .count(),
        ));
    }
    gauges
}

/// Runs the periodic checks. Never returns.
pub async fn monitor(groups: &GroupRouter) {
    tokio::join!(lag::run(groups, &groups.node.data), publish(&groups.main));
}

/// Updates the gauges, and logs each problem when it appears and when it is resolved.
async fn publish(main: &GroupHandle) {
    let mut settling = settling::Settling::default();
    let mut logged = Vec::new();
    let mut ticks = shared_ticks(CHECK_INTERVAL);
    // The first tick is immediate.
    ticks.tick().await;
    loop {
        ticks.tick().await;
        let problems = match status(main).await {
            // Report no changes during a shutdown.
            _ if *main.node.phases.borrow() > ShutdownPhase::Serving => continue,
            Ok(status) => status.problems,
            Err(_) => HealthProblem::while_unresponsive(main.node.id, &main.node.problems.borrow()),
        };
        main.node.problems.send_replace(problems.clone());
        let problems = settling.filter(Instant::now(), problems);
        let before = std::mem::replace(&mut logged, problems.clone());
        let should_log =
            |problem: &&HealthProblem| !LOGGED_AT_SOURCE.contains(&problem.kind.as_str());
        for problem in problems.iter().chain(&before).filter(should_log) {
            if !is_listed(problem, &before) {
                warn!("{problem}");
            } else if !is_listed(problem, &problems) {
                info!("resolved: {}", problem.message);
            }
        }
    }
}

/// A problem stays the same while its measurement or its causes change.
fn is_listed(problem: &HealthProblem, list: &[HealthProblem]) -> bool {
    let varies = problem.latency_ms.is_some() || problem.kind == WRITES_FAILING;
    list.iter().any(|other| {
        other == problem || varies && (&other.kind, other.peer) == (&problem.kind, problem.peer)
    })
}
