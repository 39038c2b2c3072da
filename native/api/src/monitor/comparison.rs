//! Runs the replica comparisons of [`raftwerk_node::comparison`] for the groups that this node leads.
//!
//! Results are kept in the settings, so they survive restarts and elections, and every node reports them.

use crate::forwarding::Forwarder;
use crate::monitor::health::local_groups;
use crate::service::digest::{Digest, DigestRequest, digest};
use crate::service::divergence::{Misses, describe, problems};
use crate::service::group::{GroupHandle, RequestContext};
use crate::service::groups::GroupRouter;
use crate::service::local_node::LocalNode;
use crate::service::members::transfer_leadership;
use crate::service::messages::ForwardedOperation;
use crate::service::ranges::Ranges;
use futures_util::future::join_all;
use raftwerk_channels::inbox::PriorityEvent;
use raftwerk_net::problem::ApiError;
use raftwerk_node::comparison::GroupMember;
use raftwerk_node::settings::Settings;
use raftwerk_wire::client::health::HealthProblem;
use raftwerk_wire::ids::{GroupId, NodeId, ReplicaId};
use std::collections::BTreeMap;
use std::pin::pin;
use std::time::{Duration, Instant};
use tokio::time::{sleep, timeout};
use tracing::warn;

/// The pause after a round is this multiple of its hashing time, so hashing uses about 1% of a core.
const PAUSE_FACTOR: u32 = 100;
/// The multiple while a problem is reported, so that a repair is noticed soon.
const RECHECK_FACTOR: u32 = 5;
const MIN_PAUSE: Duration = Duration::from_secs(10);
const MAX_PAUSE: Duration = Duration::from_hours(1);

/// All replicas must hash the same log index, so the leader picks one that the log will reach after
/// this long at the current write rate. Each retry uses the next, longer time.
const LEAD_TIMES: [Duration; 3] = [
    Duration::from_millis(100),
    Duration::from_millis(500),
    Duration::from_secs(2),
];

/// How long the leader waits for a connected replica's digest.
const DIGEST_TIMEOUT: Duration = Duration::from_mins(10);

/// How often a leader checks whether its own replica has diverged.
const STEP_DOWN_INTERVAL: Duration = Duration::from_secs(1);

/// Compares replicas periodically, and moves leadership away from diverged ones. Never returns.
pub async fn run(groups: &GroupRouter, ranges: &Ranges) {
    tokio::join!(compare_periodically(groups), step_down(groups, ranges));
}

async fn compare_periodically(groups: &GroupRouter) {
    let main = &*groups.main;
    let node = &*groups.node;
    // For each replica, the consecutive rounds in which it has sent no digest.
    let mut misses = Misses::default();
    let mut delay = MIN_PAUSE;
    loop {
        sleep(delay).await;
        let mut round = Round {
            main,
            forwarder: Forwarder::new(&node.peers, &main.local().inbox),
            hashing_time: Duration::ZERO,
            missed: Vec::new(),
        };
        let mut findings = Vec::new();
        for group in local_groups(groups) {
            if group.local().inbox.progress().is_leader() {
                findings.extend(round.compare(&group).await);
            }
        }
        misses.end_round(&round.missed);
        findings.extend(misses.problems(&node.settings().ranges));
        let has_problem = !findings.is_empty() || !problems(node).is_empty();
        node.set_findings("comparison", findings);
        delay = pause(round.hashing_time, has_problem);
    }
}

/// The delay before the next round of comparisons. It is a multiple of the last round's hashing
/// time, so that hashing takes only a small share of the CPU.
fn pause(hashing_time: Duration, has_problem: bool) -> Duration {
    let factor = if has_problem {
        RECHECK_FACTOR
    } else {
        PAUSE_FACTOR
    };
    (hashing_time * factor).clamp(MIN_PAUSE, MAX_PAUSE)
}

/// Transfers leadership away from local replicas that have diverged. Such a leader serves no
/// requests and sends no snapshots, so its group is unavailable until then.
async fn step_down(groups: &GroupRouter, ranges: &Ranges) {
    let node = &*groups.node;
    loop {
        sleep(STEP_DOWN_INTERVAL).await;
        let settings = node.settings();
        for group in local_groups(groups) {
            let Some(diverged_ids) = settings
                .diverged
                .get(&group.number())
                .map(|record| &record.replicas)
            else {
                continue;
            };
            if !diverged_ids.contains(&group.local().id)
                || !group.local().inbox.progress().is_leader()
            {
                continue;
            }
            let members = group
                .query_event_loop(PriorityEvent::Members)
                .await
                .unwrap_or_default();
            let host = |id| node.peers.groups.node_of(group.number(), id);
            // Prefer the most up-to-date connected voter that has not diverged.
            let successor = members
                .iter()
                .filter(|member| member.is_voter && !diverged_ids.contains(&member.id))
                .filter(|member| node.is_connected_to(host(member.id)))
                .max_by_key(|member| member.match_index);
            let Some(to) = successor.map(|member| host(member.id)) else {
                continue;
            };
            let transferred = match group.range {
                // For a range, also record the new leader in the range map. Otherwise automatic
                // placement would move the leadership back.
                Some(_) => {
                    ranges
                        .transfer(&group, RequestContext::NODE, Some(to))
                        .await
                }
                None => transfer_leadership(&group, RequestContext::NODE, Some(to)).await,
            };
            if let Err(err) = transferred {
                let detail = &err.problem().detail;
                warn!("cannot transfer leadership from a diverged replica to node {to}: {detail}");
                // Each attempt pauses writes, so do not retry at once.
                sleep(MIN_PAUSE).await;
            }
        }
    }
}

/// One comparison of every group that this node leads.
struct Round<'a> {
    main: &'a GroupHandle,
    forwarder: Forwarder,
    hashing_time: Duration,
    /// The group and node of each replica that did not return a digest.
    missed: Vec<(GroupId, NodeId)>,
}

impl Round<'_> {
    /// Compares the replicas of one group, and records any divergence in the settings. Returns the
    /// problems that could not be recorded there.
    async fn compare(&mut self, group: &GroupHandle) -> Vec<HealthProblem> {
        let node = &*self.main.node;
        let number = group.number();
        let members = group
            .query_event_loop(PriorityEvent::Members)
            .await
            .unwrap_or_default();
        let digests = match &members[..] {
            [] => return Vec::new(),
            // The only replica is its own majority, whatever its digest is.
            [only] => BTreeMap::from([(only.id, 0)]),
            members => self.collect(group, members).await,
        };
        // The group's stored divergence record.
        let recorded =
            |settings: &Settings| settings.diverged.get(&number).cloned().unwrap_or_default();
        let updated = |settings: &Settings| {
            let mut divergence = recorded(settings);
            divergence.update(&members, &digests);
            divergence
        };
        let record = |settings: &mut Settings| {
            settings.record_divergence(number, updated(settings));
            Ok(())
        };
        let settings = node.settings();
        let divergence = updated(&settings);
        let mut unrecorded = Vec::new();
        let has_changed = divergence != recorded(&settings);
        if has_changed && self.main.change_settings(record).await.is_err() {
            unrecorded = describe(node, number, &divergence);
        }
        // Count the comparison as completed only if every replica that was asked has responded.
        if digests.len() > 1 && self.missed.iter().all(|(missed, _)| *missed != number) {
            group.local().metrics.comparisons.inc();
        }
        unrecorded
    }

    /// Collects the replicas' digests at one log index. Returns the attempt with the most
    /// responses.
    async fn collect(
        &mut self,
        group: &GroupHandle,
        members: &[GroupMember],
    ) -> BTreeMap<ReplicaId, u64> {
        let main = self.main;
        let number = group.number();
        let node = &*main.node;
        let progress = group.local().inbox.progress();
        let located = members.iter().map(|member| {
            let host = node.peers.groups.node_of(number, member.id);
            (member.id, host)
        });
        let replicas = Vec::from_iter(
            located.filter(|(_, host)| *host == node.id || node.is_connected_to(*host)),
        );
        // The digests, by replica ID, of the attempt that got the most responses.
        let mut best_digests = BTreeMap::new();
        for lead_time in LEAD_TIMES {
            if replicas.len() < 2 || best_digests.len() == replicas.len() || !progress.is_leader() {
                break;
            }
            // Pick an index that no replica has passed yet: measure how far the commit index
            // advances in `lead_time`, and aim that far ahead.
            let earlier_commit = progress.commit();
            sleep(lead_time).await;
            let commit = progress.commit();
            let index = commit + commit.saturating_sub(earlier_commit);
            let responses = Vec::from_iter(replicas.iter().map(|&(replica, host)| {
                let request = DigestRequest {
                    group: number,
                    replica,
                    index,
                };
                let remote = (host != node.id).then(|| {
                    let envelope =
                        main.envelope(RequestContext::NODE, ForwardedOperation::Digest(request));
                    self.forwarder.send_to_node(host, envelope)
                });
                async move {
                    let response = match remote {
                        Some(response) => receive(node, host, response).await,
                        None => digest(main, request).await.ok(),
                    };
                    Some((replica, response?))
                }
            }));
            let responses = Vec::from_iter(join_all(responses).await.into_iter().flatten());
            // The replicas hash concurrently, so the slowest one determines the time spent.
            let times = responses.iter().map(|(_, digest)| digest.hashing_time);
            self.hashing_time += times.max().unwrap_or_default().min(MAX_PAUSE);
            if responses.len() > best_digests.len() {
                best_digests = BTreeMap::from_iter(
                    responses
                        .iter()
                        .map(|(id, response)| (*id, response.digest)),
                );
            }
        }
        if replicas.len() > 1 && progress.is_leader() {
            let missed = replicas
                .iter()
                .filter(|(id, _)| !best_digests.contains_key(id));
            self.missed.extend(missed.map(|(_, host)| (number, *host)));
        }
        best_digests
    }
}

/// Waits for a peer's digest for as long as the peer is connected.
async fn receive(
    node: &LocalNode,
    peer: NodeId,
    response: impl Future<Output = Result<bytes::Bytes, ApiError>>,
) -> Option<Digest> {
    let mut response = pin!(response);
    let started = Instant::now();
    while node.is_connected_to(peer) && started.elapsed() < DIGEST_TIMEOUT {
        if let Ok(response) = timeout(Duration::from_secs(1), &mut response).await {
            return serde_json::from_slice(&response.ok()?).ok();
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reported_replica_is_rechecked_sooner() {
        let hashing_time = Duration::from_secs(10);
        let pause_seconds = |has_problem| pause(hashing_time, has_problem).as_secs();
        assert_eq!(pause_seconds(/* has_problem */ false), 1_000);
        assert_eq!(pause_seconds(/* has_problem */ true), 50);
    }
}
