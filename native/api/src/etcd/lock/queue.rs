//! Waits for a lock, or for the lead in an election.
//!
//! All calls with the same name and lease share one key, at any nodes: a client may ask again before
//! its first call has noticed that it was given up. The key belongs to the call that wrote it last.
//!
//! - Each call writes the key. If it exists, it keeps its place.
//! - A call that ends without its turn removes the key only if its own write is still the last one
//!   ([`Cleanup`]). And it does not if it found the key first in the queue: an earlier call may have
//!   been granted the lock then.
//! - A call returns its turn only if the last write is its own, and otherwise writes once more. So
//!   no other call can remove the key afterwards.

use super::cleanup::Cleanup;
use super::{has, next_change, oldest, one, only_if, put, revisions, unknown, written_at};
use crate::etcd::errors::TIMED_OUT;
use crate::etcd::proto::v3electionpb::{CampaignRequest, LeaderKey};
use crate::etcd::{Call, lease, pb};
use raftwerk_kv::{Answer, Change, Command, KeyValue, Operation, Put, Range, Target};
use raftwerk_net::grpc::{Code, Status};

/// The lease of a client that names none, in seconds.
const DEFAULT_TTL: i64 = 60;

/// Returns the key of a client when it is the first in its queue, behind the revision of the store.
pub async fn wait_for_turn(
    call: &Call,
    request: CampaignRequest,
) -> Result<(u64, LeaderKey), Status> {
    let CampaignRequest {
        name,
        mut lease,
        value,
    } = request;
    let has_own_lease = lease == 0;
    if has_own_lease {
        let (ttl, id) = (DEFAULT_TTL, 0);
        lease = lease::grant(call.clone(), pb::LeaseGrantRequest { ttl, id })
            .await?
            .id;
    }
    let sign = if lease < 0 { "-" } else { "" };
    let suffix = format!("/{sign}{:x}", lease.unsigned_abs());
    let key = [&name, suffix.as_bytes()].concat().into();
    let mut own = LeaderKey {
        name,
        key,
        rev: 0,
        lease,
    };
    loop {
        let Some(entry) = enter(call, &own, &value, has_own_lease).await? else {
            continue;
        };
        own.rev = entry.created.cast_signed();
        if let Some(revision) = wait(call, &own, entry.written).await? {
            if let Some(cleanup) = entry.cleanup {
                cleanup.cancel();
            }
            return Ok((revision, own));
        }
    }
}

/// The key in the queue, as a call has written it.
struct Entry {
    created: u64,
    written: u64,
    cleanup: Option<Cleanup>,
}

/// Writes the key of a client. `None`: that has to be tried again.
async fn enter(
    call: &Call,
    own: &LeaderKey,
    value: &[u8],
    has_own_lease: bool,
) -> Result<Option<Entry>, Status> {
    let (created, written) = revisions(call, &own.key).await?;
    let mut compares = vec![written_at(&own.key, written)];
    let mut may_be_held = false;
    if created > 0 {
        let (_, before) = up_to(call, own, created - 1).await?;
        // While a key is ahead, no call can have been granted the lock.
        compares.extend(before.first().map(|ahead| {
            let created = ahead.create_revision.cast_signed();
            has(&ahead.key, Target::CreateRevision(created))
        }));
        may_be_held = before.is_empty();
    }
    let (call, key) = (call.clone(), own.key.clone());
    let (command, lease) = (only_if(compares, put(own, value)), own.lease);
    // On a task of its own, so that a key that is put after the client has left is removed, too.
    let entered = tokio::spawn(async move {
        let lease = has_own_lease.then_some(lease);
        Ok(write(&call, command).await?.map(|written| Entry {
            created: if created > 0 { created } else { written },
            written,
            cleanup: (!may_be_held).then(|| Cleanup::new(&call, &key, written, lease)),
        }))
    });
    entered.await?
}

/// Waits until a key is the first, and returns the revision of the store. `None`: another call has
/// taken the key along, and this one has to enter again.
async fn wait(call: &Call, own: &LeaderKey, written: u64) -> Result<Option<u64>, Status> {
    let mut is_shared = false;
    loop {
        let (revision, found) = up_to(call, own, own.rev.cast_unsigned()).await?;
        match &found[..] {
            [mine] if *mine.key == own.key && mine.mod_revision == written => {
                return Ok(Some(revision));
            }
            [mine] if *mine.key == own.key => {
                // The value stays: it is that of a later campaign, or was proclaimed.
                let again = Operation::Put(Put {
                    value: None,
                    lease: Some(own.lease),
                    ..Put::new(&own.key, [])
                });
                let command = only_if(vec![written_at(&own.key, mine.mod_revision)], again);
                if let Some(revision) = write(call, command).await? {
                    return Ok(Some(revision));
                }
            }
            [mine, ahead] if *mine.key == own.key => {
                let own_change = tokio::select! {
                    biased;
                    change = next_change(call, one(&own.key), revision) => change?,
                    change = next_change(call, one(&ahead.key), revision) => change.map(|_| None)?,
                };
                is_shared |=
                    mine.mod_revision != written || matches!(own_change, Some(Change::Put(_)));
            }
            // Not if the queue ahead is empty: the client may have had its turn through the other
            // call, and would not know that it holds the lock again.
            [_, ..] if is_shared => return Ok(None),
            _ => return Err(Code::Unknown.says("mutex: session is expired")),
        }
    }
}

/// The last two keys of the queue that were created up to a revision, the later one first. Returns
/// them behind the revision of the store.
async fn up_to(call: &Call, own: &LeaderKey, created: u64) -> Result<(u64, Vec<KeyValue>), Status> {
    let range = Range {
        created: 0..=created,
        descending: true,
        limit: 2,
        ..oldest(&own.name)
    };
    let (revision, found) = call.range(range, true).await?;
    Ok((revision, found.items))
}

/// Returns the revision of a conditional write. `None`: the condition did not hold, or the outcome
/// is unknown. An error would leave a key in the queue then, of which the client knows nothing.
async fn write(call: &Call, command: Command) -> Result<Option<u64>, Status> {
    match call.write(command).await {
        Ok(Answer::Transaction {
            succeeded: true,
            revision,
            ..
        }) => Ok(Some(revision)),
        Err(status) if status != TIMED_OUT => Err(unknown(status)),
        _ => Ok(None),
    }
}
