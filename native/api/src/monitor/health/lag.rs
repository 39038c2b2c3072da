//! Detects a disk, a store or a follower that has stopped keeping up, and a leader that cannot commit.
//!
//! Each is sampled once per second. It is overdue if it has not reached its target from [`OVERDUE_SECONDS`]
//! samples ago.
//! Nothing is sent to other nodes.

mod slowness;

use super::disk_probe::DiskProbe;
use super::{NOT_READY, files, local_groups, name_of};
use crate::limits::REQUEST_TIMEOUT;
use crate::service::group::GroupHandle;
use crate::service::groups::GroupRouter;
use crate::service::local_node::{DiskDemand, LocalNode};
use raftwerk_channels::inbox::PriorityEvent;
use raftwerk_wire::client::health::Severity::Degraded;
use raftwerk_wire::client::health::failing_writes::{self, Obstacle};
use raftwerk_wire::client::health::{Cause, DISK_STALLED, HealthProblem};
use raftwerk_wire::ids::{GroupId, NodeId, ReplicaId};
pub(super) use slowness::SLOW_FSYNC;
use slowness::Slowness;
use std::collections::BTreeMap;
use std::path::Path;
use std::pin::pin;
use std::time::Duration;
use tokio::time::sleep;

/// How long progress may be overdue before it is reported.
pub(super) const OVERDUE_SECONDS: usize = 3;

/// One sample per second of a counter that something else must catch up with, oldest first. For
/// example, the applied index must catch up with the commit index.
#[derive(Default)]
struct Targets([u64; OVERDUE_SECONDS]);

impl Targets {
    /// Adds a sample. Returns the one from [`OVERDUE_SECONDS`] ago, which should have been reached by now.
    fn sample(&mut self, target: u64) -> u64 {
        let due = std::mem::replace(&mut self.0[0], target);
        self.0.rotate_left(1);
        due
    }

    /// Whether the counter has stayed the same for all retained samples.
    fn is_unchanged(&self) -> bool {
        let [oldest, .., newest] = self.0;
        oldest == newest
    }

    /// Adds a sample of a counter that should have reached `due`. Returns whether it is below that,
    /// and has not risen for [`OVERDUE_SECONDS`].
    fn sample_is_stuck(&mut self, reached: u64, due: u64) -> bool {
        self.sample(reached) == reached && reached < due
    }
}

/// How much of its log a leader expects each follower to have stored.
#[derive(Default)]
struct FollowerTargets {
    due: Targets,
    /// The commit index from [`OVERDUE_SECONDS`] ago, and from twice as long ago.
    due_indexes: [u64; 2],
    matched: BTreeMap<ReplicaId, Targets>,
}

impl FollowerTargets {
    fn sample(&mut self, due_index: u64) {
        self.due_indexes = [due_index, self.due.sample(due_index)];
    }

    /// An entry may wait for two fsyncs, so a follower that makes progress gets twice as long.
    fn is_lagging(&mut self, follower: ReplicaId, match_index: u64) -> bool {
        let [due, long_due] = self.due_indexes;
        let matched = self.matched.entry(follower).or_default();
        matched.sample_is_stuck(match_index, due) || match_index < long_due
    }
}

/// For how long a leader has had uncommitted entries without committing any.
#[derive(Default)]
struct CommitWait {
    commit: u64,
    samples: u64,
    /// Whether the wait for the latest commit outlasted a request too.
    was_late: bool,
}

impl CommitWait {
    /// Adds a sample. Returns whether the wait has outlasted a request, which proves that writes fail.
    fn sample_is_failing(&mut self, commit: u64, last_index: u64) -> bool {
        let is_waiting = last_index > commit;
        if std::mem::replace(&mut self.commit, commit) != commit || !is_waiting {
            self.was_late = is_waiting && self.samples > REQUEST_TIMEOUT.as_secs();
            self.samples = 0;
        }
        self.samples += u64::from(is_waiting);
        self.was_late || self.samples > REQUEST_TIMEOUT.as_secs()
    }
}

/// The WAL writes that a replica must sync, and the commit index that it must apply.
#[derive(Default)]
struct ReplicaTargets {
    writes: Targets,
    synced: Targets,
    commit: Targets,
    commit_wait: CommitWait,
    followers: FollowerTargets,
    /// The term at the previous sample, if the replica was the leader.
    led_term: Option<u64>,
}

/// The work that is overdue on this node.
#[derive(Default)]
struct Overdue {
    fsync: bool,
    /// The names of the groups whose local replica is behind in applying its log.
    unapplied_groups: Vec<String>,
    /// For each node, the names of the groups in which it is a lagging follower of this node.
    followers: BTreeMap<NodeId, Vec<String>>,
    /// The names of the groups that this node leads without committing.
    failing_groups: Vec<String>,
    /// The voters of those groups that do not store their entries.
    obstacles: BTreeMap<NodeId, Obstacle>,
}

/// Samples all local replicas once per second, and publishes the problems. Never returns.
pub async fn run(groups: &GroupRouter, data_dir: &Path) {
    let mut replicas = BTreeMap::<(GroupId, ReplicaId), ReplicaTargets>::new();
    let mut probe = DiskProbe::default();
    let mut slowness = Slowness::default();
    let node = &groups.node;
    let mut demand = node.disk_demand.subscribe();
    loop {
        let mut next_sample = pin!(sleep(Duration::from_secs(1)));
        let is_test_awaited = tokio::select! {
            () = &mut next_sample => false,
            _ = demand.wait_for(DiskDemand::awaits_test) => true,
        };
        if is_test_awaited {
            probe.test_now(data_dir).await;
            let slow_disk = slowness.sample_disk_test(probe.latency);
            report_disk(node, probe.is_overdue(), &probe, slow_disk);
            node.disk_demand
                .send_modify(|demand| demand.is_outdated = false);
            next_sample.await;
        }
        let mut previous = std::mem::take(&mut replicas);
        let mut overdue = Overdue::default();
        for group in local_groups(groups) {
            let group_and_replica = (group.number(), group.local().id);
            let mut targets = previous.remove(&group_and_replica).unwrap_or_default();
            targets.sample(&group, &mut overdue).await;
            replicas.insert(group_and_replica, targets);
        }
        let is_wal_idle = replicas
            .values()
            .all(|targets| targets.writes.is_unchanged());
        probe.tick(data_dir, is_wal_idle).await;
        overdue.fsync |= probe.is_overdue();
        let mut problems = overdue.problems();
        problems.extend(overdue.failing_writes(node));
        let sync_totals = groups.main.local().metrics.sync_totals();
        let slow_disk = slowness.sample_disk(sync_totals, probe.latency);
        report_disk(node, overdue.fsync, &probe, slow_disk);
        let is_untested = is_wal_idle && !overdue.fsync;
        node.disk_demand
            .send_modify(|demand| probe.update_demand(demand, is_untested));
        let peers = &node.peers;
        let election_min = Duration::from_micros(peers.timing().election_min.0);
        let round_trips = peers.links.take_longest_round_trips();
        problems.extend(slowness.sample_links(round_trips, election_min));
        node.set_findings("lag", problems);
    }
}

fn report_disk(node: &LocalNode, is_hung: bool, probe: &DiskProbe, slow: Option<HealthProblem>) {
    let mut problems = Vec::from_iter(slow.filter(|_| !is_hung));
    if is_hung || probe.error.is_some() {
        let message = match &probe.error {
            Some(err) => format!("a test write to its data directory failed: {err}"),
            None => format!("an fsync has been pending for over {OVERDUE_SECONDS} seconds"),
        };
        let remedy = "Check its disk, and replace the node if the disk has failed.";
        problems.push(Degraded.problem(DISK_STALLED, &message, remedy));
    }
    node.set_findings("disk", problems);
}

impl ReplicaTargets {
    /// Takes one sample of the replica, and adds whatever is late to `overdue`.
    async fn sample(&mut self, group: &GroupHandle, overdue: &mut Overdue) {
        let peers = &group.node.peers;
        let progress = group.local().inbox.progress();
        // The last WAL write that was queued a few seconds ago. If it still waits, but earlier ones
        // were synced meanwhile, the disk is only slow.
        let due_write = self.writes.sample(progress.written());
        overdue.fsync |= self.synced.sample_is_stuck(progress.synced(), due_write);
        // The commit index from a few seconds ago. By now, this replica should have applied it, and
        // the followers should have stored it.
        let due_index = self.commit.sample(progress.commit());
        self.followers.sample(due_index);
        if progress.applied() < due_index {
            overdue.unapplied_groups.push(name_of(group).to_string());
        }
        let led_term = progress.is_leader().then(|| progress.term());
        // The followers' progress is known only to a leader, and not yet to a newly elected one.
        let previous_led_term = std::mem::replace(&mut self.led_term, led_term);
        if led_term.is_none() || led_term != previous_led_term {
            self.followers.matched.clear();
            self.commit_wait = CommitWait::default();
            return;
        }
        let commit = progress.commit();
        let is_failing = (self.commit_wait).sample_is_failing(commit, progress.last_index());
        if is_failing {
            overdue.failing_groups.push(name_of(group).to_string());
        }
        let cuts = peers.links.cuts();
        for member in group
            .query_event_loop(PriorityEvent::Members)
            .await
            .unwrap_or_default()
        {
            let host = peers.groups.node_of(group.number(), member.id);
            // A broken link is already a problem of its own. An injected cut leaves the connection open.
            let is_reachable = group.node.is_connected_to(host) && !cuts.contains(&host);
            let is_lagging = self.followers.is_lagging(member.id, member.match_index);
            if member.is_voter && is_lagging && is_reachable {
                let names = overdue.followers.entry(host).or_default();
                names.push(name_of(group).to_string());
            }
            if is_failing && member.is_voter && member.match_index <= commit {
                let obstacle = if is_reachable {
                    Obstacle::Unacknowledged
                } else {
                    Obstacle::Unreachable
                };
                overdue.obstacles.insert(host, obstacle);
            }
        }
    }
}

impl Overdue {
    fn failing_writes(&self, node: &LocalNode) -> Option<HealthProblem> {
        let mut causes = Vec::from_iter(self.obstacles.clone());
        // A node with missing files withholds its acknowledgments, although its disk may be fine.
        if self.fsync && files::lost_files(node).is_none() {
            causes.push((node.id, Obstacle::DiskStalled));
        }
        let has_ranges = !node.settings().ranges.ranges.is_empty();
        let groups: &[String] = if has_ranges {
            &self.failing_groups
        } else {
            &[]
        };
        (!self.failing_groups.is_empty()).then(|| failing_writes::problem(groups, &causes))
    }

    fn problems(&self) -> Vec<HealthProblem> {
        let mut problems = Vec::new();
        if !self.unapplied_groups.is_empty() {
            let message = format!(
                "it is over {OVERDUE_SECONDS} seconds behind in applying the log of {}",
                self.unapplied_groups.join(", ")
            );
            let remedy = "Let it catch up before you stop another node, or check its CPU load.";
            problems.push(Degraded.problem(NOT_READY, &message, remedy));
        }
        for (follower, names) in &self.followers {
            let cause = Cause::LaggingFollower {
                node: *follower,
                seconds: OVERDUE_SECONDS as u64,
                groups: names.clone(),
            };
            let remedy = "Let that node catch up before you stop another, or check its disk and \
                          network.";
            problems.push(cause.problem(Degraded, "follower_lagging", remedy));
        }
        problems
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn target_is_due_three_samples_later() {
        let mut targets = Targets::default();
        let due = [10, 20, 30, 40, 40, 40, 40].map(|target| targets.sample(target));
        assert_eq!(due, [0, 0, 0, 10, 20, 30, 40]);
    }

    /// The first second in which writes count as failing, given the commit index and the last index.
    fn first_failure(indexes: impl Fn(u64) -> (u64, u64)) -> Option<u64> {
        let mut wait = CommitWait::default();
        (1..60).find(|second| {
            let (commit, last_index) = indexes(*second);
            wait.sample_is_failing(commit, last_index)
        })
    }

    #[test]
    fn writes_fail_only_if_an_entry_waits_longer_than_a_request() {
        let idle = |_| (7, 7);
        assert_eq!(first_failure(idle), None);
        let commits_every_4_seconds = |second| (second / 4, second);
        assert_eq!(first_failure(commits_every_4_seconds), None);
        let stuck_from_second_20 = |second| (7, 7 + u64::from(second >= 20));
        assert_eq!(first_failure(stuck_from_second_20), Some(25));
    }

    #[test]
    fn writes_keep_failing_until_a_commit_comes_in_time() {
        let mut wait = CommitWait::default();
        let commit = |second: u64| if second < 30 { second / 7 } else { second - 1 };
        let is_failing = |second: &u64| wait.sample_is_failing(commit(*second), *second);
        assert_eq!(
            Vec::from_iter((1..60).filter(is_failing)),
            Vec::from_iter(6..30)
        );
    }

    /// The first second in which a follower is reported, while one entry is committed per second.
    fn first_lag(match_index: impl Fn(u64) -> u64) -> Option<u64> {
        let mut commit = Targets::default();
        let mut followers = FollowerTargets::default();
        (1..60).find(|second| {
            followers.sample(commit.sample(*second));
            followers.is_lagging(ReplicaId(2), match_index(*second))
        })
    }

    #[test]
    fn follower_lags_if_it_hangs_or_falls_behind_but_not_for_slow_fsyncs() {
        let fsyncs_of_3_seconds = |second: u64| ((second - 1) / 3 * 3).saturating_sub(2);
        assert_eq!(first_lag(fsyncs_of_3_seconds), None);
        assert_eq!(first_lag(|second| second.min(10)), Some(14));
        assert_eq!(first_lag(|second| second / 2), Some(13));
    }
}
