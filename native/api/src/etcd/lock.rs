//! etcd's `Lock` and `Election` services. `raftwerk_node::locks` decides what they read and write,
//! and waiting calls are tracked by the node.

mod queue;

use super::proto::v3electionpb::{
    CampaignRequest, CampaignResponse, LeaderRequest, LeaderResponse, ProclaimRequest,
    ProclaimResponse, ResignRequest, ResignResponse,
};
use super::proto::v3lockpb::{LockRequest, LockResponse, UnlockRequest, UnlockResponse};
use super::{EtcdCall, kv, pb, responses};
use crate::service::WatchError;
use crate::service::clients::WatchEntry;
use crate::service::watch_memory::STREAM_BYTES;
use bytes::Bytes;
use futures_util::{Stream, stream};
use raftwerk_kv::{Change, Command, KeyValue, Keys, Watch};
use raftwerk_net::grpc::{Code, Status};
use raftwerk_node::locks::{KeyUpdate, queue_head};
use raftwerk_wire::access::PermissionType;

const MISSING_LEADER_FIELD: Status = Code::Unknown.with_static("\"leader\" field must be provided");

pub async fn lock(call: EtcdCall, request: LockRequest) -> Result<LockResponse, Status> {
    // A lock is an election whose candidates have no value.
    let name = request.name;
    let lease = request.lease;
    let value = Bytes::new();
    let campaign_response = campaign(call, CampaignRequest { name, lease, value }).await?;
    let header = campaign_response.header;
    let key = campaign_response.leader.unwrap_or_default().key;
    Ok(LockResponse { header, key })
}

pub async fn unlock(
    call: EtcdCall,
    UnlockRequest { key }: UnlockRequest,
) -> Result<UnlockResponse, Status> {
    let update = KeyUpdate::unlock(&key);
    let may_read = call.group.node.authorize(&call.caller, |permissions| {
        permissions.keys(PermissionType::Read, &update.range().keys)
    });
    let header = if may_read.is_ok() {
        change(&call, update).await?.header
    } else {
        // A conditional delete would need read permission, so delete the key unconditionally.
        transact(&call, update.unconditional()).await?.header
    };
    Ok(UnlockResponse { header })
}

pub async fn campaign(
    call: EtcdCall,
    request: CampaignRequest,
) -> Result<CampaignResponse, Status> {
    let (revision, leader) = queue::acquire(&call, request).await?;
    let header = call.header(revision);
    let leader = Some(leader);
    Ok(CampaignResponse { header, leader })
}

pub async fn proclaim(
    call: EtcdCall,
    request: ProclaimRequest,
) -> Result<ProclaimResponse, Status> {
    let leader = request.leader.ok_or(MISSING_LEADER_FIELD)?;
    let update = KeyUpdate::proclaim(
        &leader.key,
        leader.rev.cast_unsigned(),
        leader.lease,
        &request.value,
    );
    let response = change(&call, update).await?;
    if !response.succeeded {
        return Err(Code::Unknown.with_static("election: not leader"));
    }
    let header = response.header;
    Ok(ProclaimResponse { header })
}

pub async fn resign(call: EtcdCall, request: ResignRequest) -> Result<ResignResponse, Status> {
    let leader = request.leader.ok_or(MISSING_LEADER_FIELD)?;
    let update = KeyUpdate::resign(&leader.key, leader.rev.cast_unsigned());
    let header = change(&call, update).await?.header;
    Ok(ResignResponse { header })
}

pub async fn leader(call: EtcdCall, request: LeaderRequest) -> Result<LeaderResponse, Status> {
    let (revision, mut found) = call
        .range(queue_head(&request.name), /* linearizable */ true)
        .await?;
    let leader = found
        .items
        .pop()
        .ok_or(Code::Unknown.with_static("election: no leader"))?;
    Ok(leader_response(&call, revision, leader))
}

/// Streams each new leader, and each value that it proclaims.
pub fn observe(
    call: EtcdCall,
    request: LeaderRequest,
) -> impl Stream<Item = Result<LeaderResponse, Status>> {
    let first_in_queue = queue_head(&request.name);
    // Candidates queue as keys, and the first key is the leader. `watched` holds the keys to watch
    // next, and the revision after which to watch them: the leader's key, or the whole queue while
    // it is empty. `watched` is `None` until the queue has been read once.
    stream::try_unfold((None, None), move |(mut watched, mut entry)| {
        let call = call.clone();
        let first_in_queue = first_in_queue.clone();
        async move {
            let (revision, leader) = loop {
                // A put is either the leader's new value or the first candidate in an empty queue,
                // so it can be reported directly. After a delete or a compaction, read the queue
                // again.
                if let Some((keys, after)) = watched
                    && let Some(Change::Put(item)) =
                        next_change(&call, keys, after, &mut entry).await?
                {
                    break (item.mod_revision, item);
                }
                let (revision, mut found) = call
                    .range(first_in_queue.clone(), /* linearizable */ true)
                    .await?;
                match found.items.pop() {
                    Some(leader) => break (revision, leader),
                    None => watched = Some((first_in_queue.keys.clone(), revision)),
                }
            };
            let watched = Some((Keys::One(leader.key.clone()), revision));
            Ok(Some((
                leader_response(&call, revision, leader),
                (watched, entry),
            )))
        }
    })
}

fn leader_response(call: &EtcdCall, revision: u64, leader: KeyValue) -> LeaderResponse {
    LeaderResponse {
        header: call.header(revision),
        kv: Some(responses::key_value(leader)),
    }
}

/// Reads a lock's key, and then updates it in a transaction that fails if the key has changed.
/// Retries after such a conflict, unless the key was deleted or now belongs to a later acquisition
/// of the lock.
async fn change(call: &EtcdCall, mut update: KeyUpdate) -> Result<pb::TxnResponse, Status> {
    loop {
        let (_, found) = call
            .range(update.range(), /* linearizable */ true)
            .await
            .map_err(with_unknown_code)?;
        let response = transact(call, update.command(found.items.first())).await?;
        if response.succeeded || !update.is_same_acquisition() {
            return Ok(response);
        }
    }
}

async fn transact(call: &EtcdCall, command: Command) -> Result<pb::TxnResponse, Status> {
    kv::txn_response(call, call.write(command).await.map_err(with_unknown_code)?)
}

/// Waits for the first change after a revision. Returns `None` if that revision is compacted.
/// `entry` keeps the observer's place in its user's watch limit from one call to the next.
async fn next_change(
    call: &EtcdCall,
    keys: Keys,
    after: u64,
    entry: &mut Option<WatchEntry>,
) -> Result<Option<Change>, Status> {
    let (_, Ok(mut subscription)) = call
        .watch(
            Watch::new(keys, after),
            /* from_now */ false,
            STREAM_BYTES,
            /* is_reopened */ entry.is_some(),
        )
        .await?
    else {
        return Ok(None);
    };
    *entry = None;
    let next = subscription.next().await;
    *entry = Some(subscription.into_entry());
    match next {
        // An update has at least one event.
        Ok(mut update) => Ok(Some(update.events.swap_remove(0).change)),
        Err(WatchError::Compacted(_)) => Ok(None),
        Err(WatchError::Rejected(error)) => Err(call.status(error)),
    }
}

/// Changes an error's code to `Unknown`, as etcd's lock and election services do, and keeps its
/// message.
fn with_unknown_code(error: impl Into<Status>) -> Status {
    Status {
        code: Code::Unknown,
        ..error.into()
    }
}
