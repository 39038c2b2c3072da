//! etcd's `Lease` service. Lease TTLs are tracked in `engine/node/src/leases.rs`.

use super::errors::{EtcdError, NO_LEADER, STOPPED, UNEXPECTED_RESULT};
use super::methods::Requests;
use super::{EtcdCall, pb};
use crate::etcd::errors::rejected;
use crate::limits::{MAX_RENEWALS_PER_STREAM, RENEWALS_PER_STREAM};
use crate::service::group::{GroupHandle, Served};
use crate::service::{LeaseIds, LeaseKeys, Lookup, RenewLease, RevokeLease, random_id, run_read};
use bytes::Bytes;
use futures_util::{FutureExt, Stream, StreamExt};
use raftwerk_kv::{Command, CommandResult, Lease, Store, StoreError};
use raftwerk_net::background;
use raftwerk_net::grpc::Status;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The minimum TTL in seconds, as in etcd. It outlasts an election.
const MIN_TTL: i64 = 2;

pub async fn grant(
    call: EtcdCall,
    request: pb::LeaseGrantRequest,
) -> Result<pb::LeaseGrantResponse, Status> {
    let ttl = request.ttl.max(MIN_TTL);
    // If the client leaves the ID to the server, pick a random one. The store would assign a small
    // ID, which another client may want to choose explicitly.
    let command = Command::GrantLease {
        lease: if request.id == 0 {
            random_id()
        } else {
            request.id
        },
        seconds: ttl.cast_unsigned(),
    };
    let CommandResult::LeaseGranted { lease, revision } = call.write(command).await? else {
        return Err(UNEXPECTED_RESULT);
    };
    Ok(pb::LeaseGrantResponse {
        header: call.header(revision),
        id: lease,
        ttl,
        error: String::new(),
    })
}

pub async fn revoke(
    call: EtcdCall,
    request: pb::LeaseRevokeRequest,
) -> Result<pb::LeaseRevokeResponse, Status> {
    let revoked = call.submit(&RevokeLease(request.id)).await?;
    let revoked = revoked.ok_or_else(|| rejected(StoreError::NoSuchLease))?;
    Ok(pb::LeaseRevokeResponse {
        header: call.header(revoked.revision),
    })
}

pub fn keep_alive(
    call: EtcdCall,
    requests: Requests<pb::LeaseKeepAliveRequest>,
) -> impl Stream<Item = Result<pb::LeaseKeepAliveResponse, Status>> {
    let own = Arc::new(Semaphore::new(RENEWALS_PER_STREAM));
    let shared = Arc::clone(&call.group.node.permits.renewals);
    let admit = move |request| {
        let permit = renewal_permit(Arc::clone(&own), Arc::clone(&shared));
        permit.map(|permit| (request, permit))
    };
    let start = move |(request, permit)| {
        let is_shared = matches!(permit, RenewalPermit::Shared { .. });
        let renewal = renew(call.clone(), request).inspect(|_| drop(permit));
        if !is_shared {
            return renewal.left_future();
        }
        // A stream is not polled while its client pauses. It must not keep shared permits
        // meanwhile, so a task runs the renewal.
        tokio::spawn(renewal)
            .map(|result| result.unwrap_or(Err(STOPPED)))
            .right_future()
    };
    let renewals = requests.then(admit).map(start);
    renewals.buffered(MAX_RENEWALS_PER_STREAM)
}

enum RenewalPermit {
    Own { _held: OwnedSemaphorePermit },
    Shared { _held: OwnedSemaphorePermit },
}

/// Takes one of a stream's own permits, or else a shared one. If neither is free, waits for its own.
async fn renewal_permit(own: Arc<Semaphore>, shared: Arc<Semaphore>) -> RenewalPermit {
    if own.available_permits() == 0
        && let Ok(_held) = shared.try_acquire_owned()
    {
        return RenewalPermit::Shared { _held };
    }
    let _held = own
        .acquire_owned()
        .await
        .expect("nothing closes the semaphore");
    RenewalPermit::Own { _held }
}

async fn renew(
    mut call: EtcdCall,
    request: Result<pb::LeaseKeepAliveRequest, Status>,
) -> Result<pb::LeaseKeepAliveResponse, Status> {
    let id = request?.id;
    let mut result = route_renewal(&mut call, id).await;
    // The local replica may have left, diverged or lost its leader while the renewal was using it.
    if result.is_err() && !Arc::ptr_eq(&call.group, &current_group(&call).await?) {
        result = route_renewal(&mut call, id).await;
    }
    let renewed = result?;
    let header = call.header(renewed.revision);
    // etcd reports a TTL of 0 for a lease that has ended.
    let ttl = renewed
        .result
        .map_or(0, |lease| lease.seconds.cast_signed());
    Ok(pb::LeaseKeepAliveResponse { header, id, ttl })
}

/// Renews a lease wherever its range's replicas are now, because a stream outlives their moves.
async fn route_renewal(call: &mut EtcdCall, id: i64) -> Result<Served<Option<Lease>>, Status> {
    call.group = current_group(call).await?;
    let renewed = call.submit(&RenewLease(id)).await;
    renewed.map_err(|error| lease_error(call, error))
}

async fn current_group(call: &EtcdCall) -> Result<Arc<GroupHandle>, Status> {
    let groups = &call.etcd.groups;
    if !call.names_range() {
        return Ok(Arc::clone(&groups.main));
    }
    Ok(groups
        .named(&call.head.range, /* forwarded */ false)
        .await?)
}

pub async fn time_to_live(
    call: EtcdCall,
    request: pb::LeaseTimeToLiveRequest,
) -> Result<pb::LeaseTimeToLiveResponse, Status> {
    let id = request.id;
    let left = remaining_ttl(&call, id).await?;
    // Listing the keys needs permission to read them, which `LeaseKeys` checks.
    let store = match request.keys {
        true => {
            let (store, _list_bytes) = call.submit(&LeaseKeys(id)).await?;
            store
        }
        false => call.linearizable_store().await?,
    };
    call.group.check_not_diverged()?;
    // The lease may have ended between the two reads. It counts only if both found it.
    let lease = store.lease(id).zip(left);
    let keys = match request.keys {
        true => keys_of(store.clone(), id).await?,
        false => Vec::new(),
    };
    let response = pb::LeaseTimeToLiveResponse {
        header: call.header(store.revision()),
        id,
        // etcd reports a TTL of -1 for a lease that does not exist.
        ttl: lease.as_ref().map_or(-1, |(_, left)| left.cast_signed()),
        granted_ttl: lease.map_or(0, |(lease, _)| lease.seconds.cast_signed()),
        keys,
    };
    Ok(response)
}

/// The keys attached to a lease. Large lists are collected off the event loop's threads.
async fn keys_of(store: Store, id: i64) -> Result<Vec<Bytes>, Status> {
    let keys = move || {
        store
            .keys_of_lease(id)
            .cloned()
            .map(Bytes::from_owner)
            .collect()
    };
    Ok(background::run_if_large(keys).await?)
}

pub async fn list(
    call: EtcdCall,
    _: pb::LeaseLeasesRequest,
) -> Result<pb::LeaseLeasesResponse, Status> {
    let store = call.submit(&LeaseIds).await?;
    let rows = store.lease_rows();
    let header = call.header(store.revision());
    let list = move || Vec::from_iter(store.leases().map(|lease| pb::LeaseStatus { id: lease.id }));
    let leases = run_read(rows, list).await?;
    Ok(pb::LeaseLeasesResponse { header, leases })
}

/// The remaining TTL of a lease, if it exists.
pub async fn remaining_ttl(call: &EtcdCall, id: i64) -> Result<Option<u64>, Status> {
    let found = call.submit(&Lookup::time_to_live(id)).await;
    Ok(found
        .map_err(|error| lease_error(call, error))?
        .result
        .seconds)
}

/// Converts the error of a lease request. Like etcd, this reports "no leader" in place of a timeout
/// or another server error, if there is no leader.
fn lease_error(call: &EtcdCall, error: EtcdError) -> Status {
    match error {
        EtcdError::Node(err) if err.kind().status() >= 500 && !call.has_leader() => NO_LEADER,
        error => error.into(),
    }
}
