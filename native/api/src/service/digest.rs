//! Hashes a replica's store at a log index, for the leader's comparison.

use super::group::GroupHandle;
use raftwerk_channels::inbox::PriorityEvent;
use raftwerk_net::background;
use raftwerk_net::problem::ApiError;
use raftwerk_node::node::MAIN;
use raftwerk_wire::ids::{GroupId, ReplicaId};
use raftwerk_wire::problem::ErrorKind;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::oneshot;
use tokio::time::timeout;

/// How long a replica waits to reach the index. Writes may stop before it does.
const CAPTURE_TIMEOUT: Duration = Duration::from_secs(5);

/// Requests the digest of a replica's store at a log index.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub struct DigestRequest {
    pub group: GroupId,
    pub replica: ReplicaId,
    pub index: u64,
}

/// The response to a [`DigestRequest`].
#[derive(Serialize, Deserialize)]
pub struct Digest {
    pub digest: u64,
    pub hashing_time: Duration,
}

/// Serves a [`DigestRequest`].
pub async fn digest(main: &GroupHandle, request: DigestRequest) -> Result<Digest, ApiError> {
    let unavailable = || {
        let detail = "this node has no such replica, or it is not at the requested log index";
        ApiError::new(ErrorKind::NotReady, detail)
    };
    let node = &main.node;
    let inbox = if request.group == MAIN {
        (request.replica == node.id.main_replica()).then(|| Arc::clone(&main.local().inbox))
    } else {
        let settings = node.settings();
        let range = settings.ranges.group(request.group);
        let replica = range.and_then(|range| node.peers.groups.get(range.group).replica());
        let replica = replica.filter(|replica| replica.id == request.replica);
        replica.map(|replica| Arc::clone(&replica.inbox))
    };
    let (reply, captured) = oneshot::channel();
    let inbox = inbox.ok_or_else(unavailable)?;
    inbox.push_event(PriorityEvent::StoreAt(request.index, reply));
    let Ok(Ok(store)) = timeout(CAPTURE_TIMEOUT, captured).await else {
        return Err(unavailable());
    };
    let permit = Arc::clone(&node.permits.digests).acquire_owned().await;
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
