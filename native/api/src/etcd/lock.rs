//! The services `Lock` and `Election`, by the recipe that the clients of etcd also follow themselves:
//! each client puts the key `name/lease`, and the oldest key under `name/` holds the lock, or leads.
//!
//! A write may reach the log long after its client has given up and asked another node. So every
//! write here has the condition that the key is as the call has just read it, and a late one misses.

mod cleanup;
mod queue;

use super::proto::v3electionpb::{
    CampaignRequest, CampaignResponse, LeaderKey, LeaderRequest, LeaderResponse, ProclaimRequest,
    ProclaimResponse, ResignRequest, ResignResponse,
};
use super::proto::v3lockpb::{LockRequest, LockResponse, UnlockRequest, UnlockResponse};
use super::{Call, kv, pb, responses};
use bytes::Bytes;
use futures_util::{Stream, stream};
use raftwerk_kv::{Change, Command, Compare, KeyValue, Keys, Operation, Order, Put, Range};
use raftwerk_kv::{Relation, Target, Transaction, Watch};
use raftwerk_net::grpc::{Code, Status};

const NO_KEY: Status = Code::Unknown.says("\"leader\" field must be provided");

pub async fn lock(call: Call, request: LockRequest) -> Result<LockResponse, Status> {
    let (name, lease, value) = (request.name, request.lease, Bytes::new());
    let won = campaign(call, CampaignRequest { name, lease, value }).await?;
    let (header, key) = (won.header, won.leader.unwrap_or_default().key);
    Ok(LockResponse { header, key })
}

pub async fn unlock(
    call: Call,
    UnlockRequest { key }: UnlockRequest,
) -> Result<UnlockResponse, Status> {
    let header = if call.may_read(&one(&key)).is_ok() {
        change(&call, &key, None, delete(&key)).await?.header
    } else {
        // A condition needs the right to read.
        transact(&call, Vec::new(), delete(&key)).await?.header
    };
    Ok(UnlockResponse { header })
}

pub async fn campaign(call: Call, request: CampaignRequest) -> Result<CampaignResponse, Status> {
    let (revision, leader) = queue::wait_for_turn(&call, request).await?;
    let (header, leader) = (call.header(revision), Some(leader));
    Ok(CampaignResponse { header, leader })
}

pub async fn proclaim(call: Call, request: ProclaimRequest) -> Result<ProclaimResponse, Status> {
    let own = request.leader.ok_or(NO_KEY)?;
    let response = change(&call, &own.key, Some(own.rev), put(&own, &request.value)).await?;
    if !response.succeeded {
        return Err(Code::Unknown.says("election: not leader"));
    }
    let header = response.header;
    Ok(ProclaimResponse { header })
}

pub async fn resign(call: Call, request: ResignRequest) -> Result<ResignResponse, Status> {
    let own = request.leader.ok_or(NO_KEY)?;
    let response = change(&call, &own.key, Some(own.rev), delete(&own.key)).await?;
    let header = response.header;
    Ok(ResignResponse { header })
}

pub async fn leader(call: Call, request: LeaderRequest) -> Result<LeaderResponse, Status> {
    let (revision, mut found) = call.range(oldest(&request.name), true).await?;
    let leader = found
        .items
        .pop()
        .ok_or(Code::Unknown.says("election: no leader"))?;
    Ok(leader_response(&call, revision, leader))
}

/// Every leader, and every value that it proclaims.
pub fn observe(
    call: Call,
    request: LeaderRequest,
) -> impl Stream<Item = Result<LeaderResponse, Status>> {
    stream::try_unfold(None, move |mut watched: Option<(Keys, u64)>| {
        let (call, oldest) = (call.clone(), oldest(&request.name));
        async move {
            let (revision, leader) = loop {
                if let Some((keys, after)) = watched
                    && let Some(Change::Put(item)) = next_change(&call, keys, after).await?
                {
                    break (item.mod_revision, item);
                }
                let (revision, mut found) = call.range(oldest.clone(), true).await?;
                match found.items.pop() {
                    Some(leader) => break (revision, leader),
                    None => watched = Some((oldest.keys.clone(), revision)),
                }
            };
            let watched = Some((Keys::One(leader.key.clone()), revision));
            Ok(Some((leader_response(&call, revision, leader), watched)))
        }
    })
}

fn leader_response(call: &Call, revision: u64, leader: KeyValue) -> LeaderResponse {
    LeaderResponse {
        header: call.header(revision),
        kv: Some(responses::key_value(leader)),
    }
}

/// Reads the first key of a queue.
fn oldest(name: &[u8]) -> Range {
    Range {
        order: Order::CreateRevision,
        limit: 1,
        ..Range::of(Keys::prefix(&[name, b"/"].concat()))
    }
}

fn put(key: &LeaderKey, value: &[u8]) -> Operation {
    Operation::Put(Put {
        lease: Some(key.lease),
        ..Put::new(&key.key, value)
    })
}

fn delete(key: &[u8]) -> Operation {
    let (keys, previous) = (one(key), false);
    Operation::Delete { keys, previous }
}

fn one(key: &[u8]) -> Keys {
    Keys::One(key.into())
}

/// The condition that a key has this target.
fn has(key: &[u8], target: Target) -> Compare {
    Compare {
        keys: one(key),
        relation: Relation::Equal,
        target,
    }
}

/// The condition that the last write of a key has this revision; 0: that it does not exist.
fn written_at(key: &[u8], revision: u64) -> Compare {
    has(key, Target::ModRevision(revision.cast_signed()))
}

/// The revisions at which a key was created and last written; both are 0 if it does not exist.
async fn revisions(call: &Call, key: &[u8]) -> Result<(u64, u64), Status> {
    let read = call.range(Range::of(one(key)), true).await;
    let item = read.map_err(unknown)?.1.items.pop();
    Ok(item.map_or((0, 0), |item| (item.create_revision, item.mod_revision)))
}

/// Executes an operation if the key was created at this revision; `None`: if it is still the key
/// that is found first.
async fn change(
    call: &Call,
    key: &[u8],
    mut created: Option<i64>,
    operation: Operation,
) -> Result<pb::TxnResponse, Status> {
    loop {
        let (found, written) = revisions(call, key).await?;
        let wanted = *created.get_or_insert(found.cast_signed());
        let compares = vec![
            has(key, Target::CreateRevision(wanted)),
            written_at(key, written),
        ];
        let response = transact(call, compares, operation.clone()).await?;
        if response.succeeded || found.cast_signed() != wanted {
            return Ok(response);
        }
    }
}

/// Executes an operation if all conditions hold.
async fn transact(
    call: &Call,
    compares: Vec<Compare>,
    operation: Operation,
) -> Result<pb::TxnResponse, Status> {
    let answer = call.write(only_if(compares, operation)).await;
    kv::txn_response(call, answer.map_err(unknown)?)
}

fn only_if(compares: Vec<Compare>, operation: Operation) -> Command {
    Command::Transaction(Transaction {
        compares,
        success: vec![operation],
        failure: Vec::new(),
    })
}

/// Waits for the first change after a revision. `None`: it is compacted.
async fn next_change(call: &Call, keys: Keys, after: u64) -> Result<Option<Change>, Status> {
    let (_, Ok(mut watcher)) = call.watch(Watch::new(keys, after), false).await? else {
        return Ok(None);
    };
    let update = watcher.next().await.ok();
    call.may_read(watcher.keys())?;
    Ok(update.map(|mut update| update.events.swap_remove(0).change))
}

/// In these services, etcd keeps only the text of an error.
fn unknown(status: Status) -> Status {
    Status {
        code: Code::Unknown,
        ..status
    }
}
