//! The services `Lock` and `Election`, by the recipe that the clients of etcd also follow themselves:
//! each client puts the key `name/lease`, and the oldest key under `name/` holds the lock, or leads.

use super::errors::WRONG_ANSWER;
use super::pb::{self, response_op::Response};
use super::proto::v3electionpb::{
    CampaignRequest, CampaignResponse, LeaderKey, LeaderRequest, LeaderResponse, ProclaimRequest,
    ProclaimResponse, ResignRequest, ResignResponse,
};
use super::proto::v3lockpb::{LockRequest, LockResponse, UnlockRequest, UnlockResponse};
use super::{Call, kv, lease, responses};
use crate::grpc::{Code, Status};
use bytes::Bytes;
use futures_util::{Stream, stream};
use raftwerk_kv::{Change, Compare, KeyValue, Keys, Operation, Order, Put, Range};
use raftwerk_kv::{Relation, Target, Transaction, Watch};

/// The lease of a client that names none, in seconds.
const DEFAULT_TTL: i64 = 60;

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
    let request = pb::DeleteRangeRequest {
        key,
        ..Default::default()
    };
    let header = kv::delete(call, request).await.map_err(unknown)?.header;
    Ok(UnlockResponse { header })
}

pub async fn campaign(call: Call, request: CampaignRequest) -> Result<CampaignResponse, Status> {
    // On a task of its own, so that a key that is put after the client has left is removed, too.
    let mut waiter = tokio::spawn(enter(call.clone(), request)).await??;
    let own = waiter.key.clone();
    let mine_and_next = Range {
        created: 0..=own.rev.cast_unsigned(),
        descending: true,
        limit: 2,
        ..oldest(&own.name)
    };
    loop {
        let (revision, found) = call.range(mine_and_next.clone(), true).await?;
        match &found.items[..] {
            [mine] if *mine.key == own.key => {
                waiter.leaves = false;
                let (header, leader) = (call.header(revision), Some(own));
                return Ok(CampaignResponse { header, leader });
            }
            [mine, ahead] if *mine.key == own.key => {
                next_change(&call, Keys::One(ahead.key.clone()), revision).await?;
            }
            _ => return Err(Code::Unknown.says("mutex: session is expired")),
        }
    }
}

/// A client in the queue. If its call is cancelled, its key must not block the others.
struct Waiter {
    call: Call,
    key: LeaderKey,
    leaves: bool,
}

impl Drop for Waiter {
    fn drop(&mut self) {
        if self.leaves {
            let leader = Some(self.key.clone());
            tokio::spawn(resign(self.call.clone(), ResignRequest { leader }));
        }
    }
}

/// Puts the key of a client, which keeps its place if it has one.
async fn enter(call: Call, request: CampaignRequest) -> Result<Waiter, Status> {
    let CampaignRequest {
        name,
        mut lease,
        value,
    } = request;
    if lease == 0 {
        let (ttl, id) = (DEFAULT_TTL, 0);
        lease = lease::grant(call.clone(), pb::LeaseGrantRequest { ttl, id })
            .await?
            .id;
    }
    let sign = if lease < 0 { "-" } else { "" };
    let suffix = format!("/{sign}{:x}", lease.unsigned_abs());
    let key = [&name, suffix.as_bytes()].concat().into();
    let mut key = LeaderKey {
        name,
        key,
        rev: 0,
        lease,
    };
    let mut response = if_unchanged(&call, &key, put(&key, &value)).await?;
    match response.responses.pop().and_then(|only| only.response) {
        Some(Response::ResponseRange(mut found)) => {
            let present = found.kvs.pop().ok_or(WRONG_ANSWER)?;
            key.rev = present.create_revision;
            if present.value != value {
                if_unchanged(&call, &key, put(&key, &value)).await?;
            }
        }
        _ => key.rev = response.header.unwrap_or_default().revision,
    }
    let leaves = response.succeeded;
    Ok(Waiter { call, key, leaves })
}

pub async fn proclaim(call: Call, request: ProclaimRequest) -> Result<ProclaimResponse, Status> {
    let key = request.leader.ok_or(NO_KEY)?;
    let response = if_unchanged(&call, &key, put(&key, &request.value)).await?;
    if !response.succeeded {
        return Err(Code::Unknown.says("election: not leader"));
    }
    let header = response.header;
    Ok(ProclaimResponse { header })
}

pub async fn resign(call: Call, request: ResignRequest) -> Result<ResignResponse, Status> {
    let key = request.leader.ok_or(NO_KEY)?;
    let (keys, previous) = (Keys::One(key.key[..].into()), false);
    let header = if_unchanged(&call, &key, Operation::Delete { keys, previous })
        .await?
        .header;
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

/// Executes an operation if the key was created at its `rev`, and reads the key otherwise.
async fn if_unchanged(
    call: &Call,
    key: &LeaderKey,
    operation: Operation,
) -> Result<pb::TxnResponse, Status> {
    let keys = Keys::One(key.key[..].into());
    let transaction = Transaction {
        failure: vec![Operation::Range(Range::of(keys.clone()))],
        success: vec![operation],
        compares: vec![Compare {
            keys,
            relation: Relation::Equal,
            target: Target::CreateRevision(key.rev),
        }],
    };
    let answer = call.transact(transaction, true).await;
    kv::txn_response(call, answer.map_err(unknown)?)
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
