//! Takes a sample of the node each second, and sends it to two other nodes if it has requests of
//! clients: those are known to no other node. An idle cluster sends nothing.

use super::BETWEEN_NODES;
use super::part::Part;
use crate::checks::Users;
use crate::groups::Groups;
use crate::limits::JSON_BODY_BYTES;
use crate::local_node::LocalNode;
use crate::{Answer, ApiCall, chosen};
use axum::body::{Body, Bytes};
use axum::extract::State;
use axum::http::{HeaderMap, Method, Request, StatusCode};
use axum::response::IntoResponse;
use futures_util::future::join3;
use raftwerk_channels::figures::machine::Usage;
use raftwerk_channels::figures::{GroupSample, History, Sample};
use raftwerk_channels::past::End;
use raftwerk_net::problem::ApiError;
use raftwerk_wire::client::HEADER_FORWARDED;
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::MAX_RANGES;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

/// So many other nodes get a sample, of so many that are tried.
const COPIES: (usize, usize) = (2, 4);
/// So many samples wait to be sent; more are dropped.
const UNSENT: usize = 8;
/// Time between two measurements of disk and memory.
const MEASURE: Duration = Duration::from_secs(5);

/// What a node has measured.
pub(crate) struct Sampler {
    pub(super) node: Arc<LocalNode>,
    pub(super) groups: Arc<Groups>,
    pub(super) users: Arc<Users>,
    data: PathBuf,
    history: Mutex<History>,
    usage: Mutex<Usage>,
}

impl Sampler {
    /// For a node with this data directory.
    pub fn new(groups: Arc<Groups>, users: Arc<Users>, data: PathBuf) -> Sampler {
        Sampler {
            node: Arc::clone(&groups.node),
            groups,
            users,
            data,
            history: Mutex::default(),
            usage: Mutex::default(),
        }
    }

    pub(super) fn history(&self) -> MutexGuard<'_, History> {
        self.history.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn usage(&self) -> Usage {
        *self.usage.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Apart from the samples, since a disk may hang.
    async fn keep_measuring(&self) {
        loop {
            let data = self.data.clone();
            if let Ok(usage) = spawn_blocking(move || Usage::of(&data)).await {
                *self.usage.lock().unwrap_or_else(PoisonError::into_inner) = usage;
            }
            sleep(MEASURE).await;
        }
    }
}

/// Whether a request counts in the curves of this node: it is about keys or leases, and no other node
/// counts it.
pub fn is_request_of_client(node: &LocalNode, request: &Request<Body>) -> bool {
    let path = request.uri().path();
    let routes = ["/v1/kv", "/v1/txn", "/v1/leases"];
    routes.iter().any(|route| path.starts_with(route))
        && !request.headers().contains_key(HEADER_FORWARDED)
        && !matches!(chosen::other_node(node, request), Ok(Some(_)))
}

/// `POST /v1/cluster/figures`, which only nodes send.
pub async fn keep_copy(State(sampler): State<Arc<Sampler>>, request: Request<Body>) -> Answer {
    let call = ApiCall::read(request, JSON_BODY_BYTES).await?;
    let mut part: Part = serde_json::from_slice(&call.body).map_err(|error| {
        ApiError::new(ErrorKind::BadParameter, format!("invalid samples: {error}"))
    })?;
    part.set_to_own_clock();
    let is_of_peer = |sample: &Sample| sampler.node.peers.links.ids().any(|id| id == sample.node);
    for mut sample in part.samples.into_iter().filter(is_of_peer) {
        sample.groups.truncate(MAX_RANGES + 1);
        sampler.history().keep(sample);
    }
    Ok(StatusCode::NO_CONTENT.into_response())
}

impl Sampler {
    /// Runs as long as the node does.
    pub(crate) async fn keep_figures(&self) {
        let (unsent, mut to_send) = mpsc::channel(UNSENT);
        let take = async {
            let mut counters = BTreeMap::new();
            loop {
                sleep(Duration::from_millis(1_000 - End::now().date % 1_000)).await;
                let sample = self.sample(&mut counters);
                if sample.requests.count + sample.failed > 0 {
                    let _ = unsent.try_send(sample.clone());
                }
                let mut history = self.history();
                history.forget(sample.at);
                history.keep(sample);
            }
        };
        let send = async {
            while let Some(sample) = to_send.recv().await {
                self.send_copies(sample).await;
            }
        };
        join3(take, send, self.keep_measuring()).await;
    }

    /// The second that has just ended. `counters` has the revision, the applied index and the reads of each
    /// group before it.
    fn sample(&self, counters: &mut BTreeMap<u32, [u64; 3]>) -> Sample {
        let (settings, before) = (self.node.settings(), std::mem::take(counters));
        let replicas = settings.ranges.ranges.iter().filter_map(|range| {
            let replica = self.node.peers.groups.get(range.group).replica()?;
            Some((
                range.group,
                Arc::clone(&replica.inbox),
                Arc::clone(&replica.metrics),
            ))
        });
        let main = self.groups.main.local();
        let all = [(0, Arc::clone(&main.inbox), Arc::clone(&main.metrics))]
            .into_iter()
            .chain(replicas);
        let groups = all.map(|(group, inbox, metrics)| {
            let progress = inbox.progress();
            let (revision, applied) = (progress.revision(), progress.applied());
            let reads = metrics
                .reads
                .get()
                .saturating_sub(metrics.console_reads.get());
            let [old_revision, old_applied, old_reads] = before
                .get(&group)
                .map_or([revision, applied, reads], |old| *old);
            counters.insert(group, [revision, applied, reads.max(old_reads)]);
            // After a restore or a recovery, one entry skips many revisions.
            let entries = applied.saturating_sub(old_applied);
            GroupSample {
                group,
                keys: progress.keys(),
                bytes: progress.bytes(),
                writes: revision.saturating_sub(old_revision).min(entries),
                reads: reads.saturating_sub(old_reads),
            }
        });
        Sample {
            node: self.node.id,
            at: ((End::now().date + 100) / 1_000).saturating_sub(1),
            requests: self.node.activity.requests.take(),
            failed: self.node.activity.failed.swap(0, Relaxed),
            syncs: self.node.activity.syncs.take(),
            groups: groups.collect(),
        }
    }

    /// Sends a sample to the next nodes in the order of ids that take it.
    async fn send_copies(&self, sample: Sample) {
        let mut others = Vec::from_iter(
            self.node
                .peers
                .links
                .ids()
                .filter(|id| self.node.peers.state(*id).0),
        );
        others.sort_by_key(|id| id.wrapping_sub(self.node.id));
        let part = Part {
            sent: End::now().date,
            samples: vec![sample],
            ..Part::default()
        };
        let body = Bytes::from(serde_json::to_vec(&part).unwrap_or_default());
        let mut copies = 0;
        for id in others.into_iter().take(COPIES.1) {
            let headers = HeaderMap::new();
            let sent = self.ask_member(id, Method::POST, BETWEEN_NODES, headers, body.clone());
            copies += usize::from(matches!(sent.await, Some((StatusCode::NO_CONTENT, _))));
            if copies == COPIES.0 {
                return;
            }
        }
    }
}
