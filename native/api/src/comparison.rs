//! Runs the replica comparisons of [`raftwerk_node::comparison`] for the groups that this node leads.
//!
//! Results are kept in the settings, so they survive restarts and elections, and every node reports them.

use crate::forwarding::{Forwarder, Operation};
use crate::group::{Group, Origin};
use crate::groups::Groups;
use crate::health::{REPLICA_DIVERGED, local_groups};
use crate::local_node::LocalNode;
use futures_util::future::join_all;
use raftwerk_channels::inbox::Urgent;
use raftwerk_core::NodeId;
use raftwerk_net::background;
use raftwerk_net::problem::ApiError;
use raftwerk_node::comparison::{COMPARISON_LEVEL, Divergence, GroupMember};
use raftwerk_node::settings::Settings;
use raftwerk_wire::client::health::HealthProblem;
use raftwerk_wire::client::health::Severity::Critical;
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::MAIN;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::{Semaphore, oneshot};
use tokio::time::{sleep, timeout};

/// The pause after a round is this multiple of its hashing time, so hashing uses about 1% of a core.
const PAUSE_FACTOR: u32 = 100;
const MIN_PAUSE: Duration = Duration::from_secs(10);
const MAX_PAUSE: Duration = Duration::from_secs(3_600);

/// For each attempt, how far ahead of the leader the index is chosen, at the current write rate.
const LEAD_TIMES: [Duration; 3] = [
    Duration::from_millis(100),
    Duration::from_millis(500),
    Duration::from_secs(2),
];

/// How long a replica waits to reach the index. Writes may stop before it does.
const CAPTURE_TIMEOUT: Duration = Duration::from_secs(5);

/// How long the leader waits for a connected replica's digest.
const DIGEST_TIMEOUT: Duration = Duration::from_secs(600);

/// A node hashes one store at a time.
static HASHING: Semaphore = Semaphore::const_new(1);

/// Requests the digest of a replica's store at a log index.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub struct DigestRequest {
    group: u32,
    replica: u64,
    index: u64,
}

/// The response to a [`DigestRequest`].
#[derive(Serialize, Deserialize)]
pub struct Digest {
    digest: u64,
    hashing_time: Duration,
}

/// Serves a [`DigestRequest`].
pub async fn digest(main: &Group, request: DigestRequest) -> Result<Digest, ApiError> {
    let unavailable = || {
        let detail = "this node has no such replica, or it is not at the requested log index";
        ApiError::new(ErrorKind::NotReady, detail)
    };
    let node = &main.node;
    let inbox = if request.group == 0 {
        (request.replica == node.id).then(|| Arc::clone(&main.local().inbox))
    } else {
        let settings = node.settings();
        let range = settings.ranges.group(request.group);
        let replica = range.and_then(|range| node.peers.groups.get(range.group).replica());
        let replica = replica.filter(|replica| replica.id == request.replica);
        replica.map(|replica| Arc::clone(&replica.inbox))
    };
    let (reply, captured) = oneshot::channel();
    let inbox = inbox.ok_or_else(unavailable)?;
    inbox.urgent(Urgent::StoreAt(request.index, reply));
    let Ok(Ok(store)) = timeout(CAPTURE_TIMEOUT, captured).await else {
        return Err(unavailable());
    };
    let permit = HASHING.acquire().await;
    let hashed = background::run(move || {
        let _permit = permit;
        let started = Instant::now();
        Digest {
            digest: store.content_digest(),
            hashing_time: started.elapsed(),
        }
    });
    hashed.await.map_err(|_| ApiError::stopping())
}

/// Compares replicas periodically. Never returns.
pub async fn run(groups: &Groups) {
    let (main, node) = (&*groups.main, &*groups.node);
    let mut pause = MIN_PAUSE;
    loop {
        sleep(pause).await;
        let mut round = Round {
            main,
            forwarder: Forwarder::new(&node.peers, &main.local().inbox),
            hashing_time: Duration::ZERO,
        };
        let mut unrecorded = Vec::new();
        for group in local_groups(groups) {
            if group.local().inbox.progress().leads() {
                unrecorded.extend(round.compare(&group).await);
            }
        }
        node.set_findings("comparison", unrecorded);
        pause = (round.hashing_time * PAUSE_FACTOR).clamp(MIN_PAUSE, MAX_PAUSE);
    }
}

/// One comparison of every group that this node leads.
struct Round<'a> {
    main: &'a Group,
    forwarder: Forwarder,
    hashing_time: Duration,
}

impl Round<'_> {
    /// Returns the problems that could not be recorded in the settings.
    async fn compare(&mut self, group: &Group) -> Vec<HealthProblem> {
        let (node, number) = (&*self.main.node, group.number());
        let members = group.ask(Urgent::Members).await.unwrap_or_default();
        let digests = match &members[..] {
            [] => return Vec::new(),
            // The only replica is its own majority, whatever its digest is.
            [only] => BTreeMap::from([(only.id, 0)]),
            members => self.collect(group, members).await,
        };
        let updated = |settings: &Settings| {
            let mut divergence = settings.diverged.get(&number).cloned().unwrap_or_default();
            divergence.update(&members, &digests);
            Some(divergence).filter(|divergence| !divergence.replicas.is_empty())
        };
        let record = |settings: &mut Settings| {
            match updated(settings) {
                Some(divergence) => settings.diverged.insert(number, divergence),
                None => settings.diverged.remove(&number),
            };
            let exists = |group: u32| group == 0 || settings.ranges.group(group).is_some();
            settings.diverged.retain(|group, _| exists(*group));
            Ok(())
        };
        let settings = node.settings();
        let found = updated(&settings);
        let mut unrecorded = Vec::new();
        if found.as_ref() != settings.diverged.get(&number)
            && self.main.change_settings(record).await.is_err()
            && let Some(found) = found
        {
            unrecorded = describe(node, number, &found);
        }
        if digests.len() > 1 {
            group.local().metrics.comparisons.inc();
        }
        unrecorded
    }

    /// The digests of one log index, from the attempt that got the most.
    async fn collect(&mut self, group: &Group, members: &[GroupMember]) -> BTreeMap<u64, u64> {
        let (main, number) = (self.main, group.number());
        let (node, progress) = (&*main.node, group.local().inbox.progress());
        let located = members.iter().map(|member| {
            let host = node.peers.groups.node_of(number, NodeId(member.id));
            (member.id, host)
        });
        let replicas = Vec::from_iter(located.filter(|(_, host)| {
            let is_upgraded = node.peers.levels.of(*host) >= Some(COMPARISON_LEVEL);
            *host == node.id || (is_upgraded && node.peers.state(*host).0)
        }));
        let mut best = BTreeMap::new();
        for lead_time in LEAD_TIMES {
            if replicas.len() < 2 || best.len() == replicas.len() || !progress.leads() {
                break;
            }
            let before = progress.commit();
            sleep(lead_time).await;
            let commit = progress.commit();
            let index = commit + commit.saturating_sub(before);
            let responses = Vec::from_iter(replicas.iter().map(|&(replica, host)| {
                let request = DigestRequest {
                    group: number,
                    replica,
                    index,
                };
                let remote = (host != node.id).then(|| {
                    let envelope = main.envelope(Origin::NODE, Operation::Digest(request));
                    self.forwarder.ask(host, envelope)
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
            let times = responses.iter().map(|(_, digest)| digest.hashing_time);
            self.hashing_time += times.max().unwrap_or_default().min(MAX_PAUSE);
            if responses.len() > best.len() {
                best = BTreeMap::from_iter(responses.iter().map(|(id, it)| (*id, it.digest)));
            }
        }
        best
    }
}

/// Waits for a peer's digest for as long as the peer is connected.
async fn receive(
    node: &LocalNode,
    peer: u64,
    response: impl Future<Output = Result<bytes::Bytes, ApiError>>,
) -> Option<Digest> {
    let (mut response, started) = (pin!(response), Instant::now());
    while node.peers.state(peer).0 && started.elapsed() < DIGEST_TIMEOUT {
        if let Ok(response) = timeout(Duration::from_secs(1), &mut response).await {
            return serde_json::from_slice(&response.ok()?).ok();
        }
    }
    None
}

/// The recorded divergences, each attributed to the node that hosts the replica.
pub fn problems(node: &LocalNode) -> Vec<HealthProblem> {
    let settings = node.settings();
    let all = settings.diverged.iter();
    all.flat_map(|(group, divergence)| describe(node, *group, divergence))
        .collect()
}

/// A problem of this node, if one of its replicas is known to hold wrong data.
pub fn own_problem(node: &LocalNode) -> Option<HealthProblem> {
    let settings = node.settings();
    let decided = settings.diverged.iter().filter(|(_, it)| !it.is_undecided);
    let mut all = decided.flat_map(|(group, divergence)| describe(node, *group, divergence));
    all.find(|problem| problem.node == Some(node.id))
}

/// Omits the replicas that have been removed since the comparison.
fn describe(node: &LocalNode, group: u32, divergence: &Divergence) -> Vec<HealthProblem> {
    let settings = node.settings();
    let range = settings.ranges.group(group);
    let name = range.map_or(MAIN, |range| &range.name);
    let members = node.peers.roster.members().unwrap_or_default();
    let hosts = divergence.replicas.iter().filter_map(|id| match group {
        0 => Some(*id),
        _ => range?.node_of(*id),
    });
    let problem = |host: u64| {
        let (finding, remedy) = if divergence.is_undecided {
            (
                "another replica, and no majority shows which one is right",
                "Start or upgrade any missing voters, so that the next comparison can decide. \
                 Otherwise, back up each replica and compare the data.",
            )
        } else {
            (
                "the majority, so it may return wrong data",
                "Stop the node, and replace it with a new ID and an empty data directory. Test its \
                 RAM, and keep the old directory for a bug report.",
            )
        };
        let message = format!("the replica of {name} on node {host} differs from {finding}");
        Critical
            .problem(REPLICA_DIVERGED, &message, remedy)
            .on(host)
    };
    let hosts = hosts.filter(|host| members.contains(host));
    hosts.map(problem).collect()
}
