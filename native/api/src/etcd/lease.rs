//! The service `Lease`. The time of leases is counted in `node/src/leases.rs`.

use super::encode::Counted;
use super::errors::{NO_LEADER, RequestError, WRONG_ANSWER};
use super::memory::{self, KEY_BYTES};
use super::methods::Requests;
use super::{Call, pb};
use crate::etcd::errors::refused;
use crate::group::Rerouting;
use crate::leases::random_id;
use bytes::Bytes;
use futures_util::{Stream, StreamExt};
use raftwerk_kv::{Answer, Command, Store, StoreError};
use raftwerk_net::background;
use raftwerk_net::budget::Part;
use raftwerk_net::grpc::Status;
use raftwerk_net::problem::ApiError;
use raftwerk_node::access::Rights;
use raftwerk_wire::access::Right;
use raftwerk_wire::problem::ErrorKind;

/// The shortest lease in seconds, as in etcd: it outlasts an election.
const SHORTEST: i64 = 2;

/// The memory of a lease in a list: its id, and that id encoded.
const LEASE_BYTES: usize = 24;

/// Requests of one stream that are in progress together, and so share a round to the followers.
const TOGETHER: usize = 64;

pub async fn grant(
    call: Call,
    request: pb::LeaseGrantRequest,
) -> Result<pb::LeaseGrantResponse, Status> {
    let ttl = request.ttl.max(SHORTEST);
    // The store would choose a small number, which another client may want to choose itself.
    let command = Command::GrantLease {
        lease: if request.id == 0 {
            random_id()
        } else {
            request.id
        },
        seconds: ttl.cast_unsigned(),
    };
    let Answer::LeaseGranted { lease, revision } = call.write(command).await? else {
        return Err(WRONG_ANSWER);
    };
    Ok(pb::LeaseGrantResponse {
        header: call.header(revision),
        id: lease,
        ttl,
        error: String::new(),
    })
}

pub async fn revoke(
    call: Call,
    request: pb::LeaseRevokeRequest,
) -> Result<pb::LeaseRevokeResponse, Status> {
    let (groups, id) = (&call.etcd.groups, request.id);
    let command = Command::RevokeLeases { leases: vec![id] };
    call.group
        .check_command::<RequestError>(&call.caller, &command)
        .await?;
    let group = groups.serving_lease(&call.group, id).await;
    let revoked = rerouted(&call, || groups.revoke_lease(&group, call.origin(), id)).await;
    let revoked = revoked.map_err(|error| call.error(error))?;
    let revoked = revoked.ok_or_else(|| refused(StoreError::NoSuchLease))?;
    Ok(pb::LeaseRevokeResponse {
        header: call.header(revoked.revision),
    })
}

pub fn keep_alive(
    call: Call,
    requests: Requests<pb::LeaseKeepAliveRequest>,
) -> impl Stream<Item = Result<pb::LeaseKeepAliveResponse, Status>> {
    let renew = move |request| renew(call.clone(), request);
    requests.map(renew).buffered(TOGETHER)
}

async fn renew(
    call: Call,
    request: Result<pb::LeaseKeepAliveRequest, Status>,
) -> Result<pb::LeaseKeepAliveResponse, Status> {
    let id = request?.id;
    let may = |rights: Rights, store: &Store| rights.lease(Right::Write, id, store);
    call.group
        .check_with_store::<Status>(&call.caller, may)
        .await?;
    let groups = &call.etcd.groups;
    let attempt = || async {
        let group = groups.serving_lease(&call.group, id).await;
        // Only a replica can check the permissions for a lease that is not shared.
        if group.number() == call.group.number() && !group.has_store() {
            return Err(ApiError::no_leader());
        }
        let mut time = group.renew_lease(call.origin(), id).await?;
        if time.has_copies && !Box::pin(groups.renew_copies(&group, &call.caller, id)).await? {
            time.seconds = None;
        }
        Ok(time)
    };
    let time = past_hand_over(&call, attempt).await?;
    if time.seconds.is_none() {
        // The store was read for this answer.
        call.check_again()?;
    }
    let header = call.header(time.revision);
    let ttl = time.seconds.unwrap_or(0).cast_signed();
    Ok(pb::LeaseKeepAliveResponse { header, id, ttl })
}

/// Makes an attempt again while a hand-over is in its way.
pub async fn past_hand_over<T, F>(call: &Call, attempt: impl Fn() -> F) -> Result<T, RequestError>
where
    F: Future<Output = Result<T, ApiError>>,
{
    rerouted(call, attempt)
        .await
        .map_err(|error| failed(call, error))
}

async fn rerouted<T, F>(call: &Call, attempt: impl Fn() -> F) -> Result<T, ApiError>
where
    F: Future<Output = Result<T, ApiError>>,
{
    let mut rerouting = Rerouting::until(call.head.deadline);
    loop {
        match attempt().await {
            Err(why)
                if why.kind() == ErrorKind::OldMap
                    && Box::pin(rerouting.wait(&call.group)).await => {}
            done => return done,
        }
    }
}

pub async fn time_to_live(
    call: Call,
    request: pb::LeaseTimeToLiveRequest,
) -> Result<Counted<pb::LeaseTimeToLiveResponse>, Status> {
    let id = request.id;
    let (_, left) = seconds(&call, id).await?;
    let store = call.store(true).await?;
    if request.keys {
        call.group
            .node
            .authorize(&call.caller, |rights| rights.lease(Right::Read, id, &store))?;
    }
    let lease = store.lease(id).zip(left);
    let (keys, part) = match request.keys {
        true => keys_of(store.clone(), id).await?,
        false => (Vec::new(), Part::default()),
    };
    let response = pb::LeaseTimeToLiveResponse {
        header: call.header(store.revision()),
        id,
        ttl: lease.as_ref().map_or(-1, |(_, left)| left.cast_signed()),
        granted_ttl: lease.map_or(0, |(lease, _)| lease.seconds.cast_signed()),
        keys,
    };
    Ok(Counted(response, part))
}

/// The keys of a lease, with their memory. There may be too many for the thread of the event loop.
async fn keys_of(store: Store, id: i64) -> Result<(Vec<Bytes>, Part), Status> {
    let counted = store.clone();
    let bytes = move || {
        counted
            .keys_of_lease(id)
            .map(|key| KEY_BYTES + key.len())
            .sum()
    };
    let part = memory::for_bytes(background::run(bytes).await?).await?;
    let keys = move || {
        store
            .keys_of_lease(id)
            .cloned()
            .map(Bytes::from_owner)
            .collect()
    };
    memory::apart_if_counted(part, keys).await
}

pub async fn list(
    call: Call,
    _: pb::LeaseLeasesRequest,
) -> Result<Counted<pb::LeaseLeasesResponse>, Status> {
    let store = call.store(true).await?;
    let bytes = LEASE_BYTES * store.leases().count();
    let part = memory::for_bytes(bytes).await?;
    let leases = store.leases().map(|lease| pb::LeaseStatus { id: lease.id });
    let response = pb::LeaseLeasesResponse {
        header: call.header(store.revision()),
        leases: leases.collect(),
    };
    Ok(Counted(response, part))
}

/// The revision of the leader, and the time that it still gives a lease.
pub async fn seconds(call: &Call, id: i64) -> Result<(u64, Option<u64>), Status> {
    let time = past_hand_over(call, || call.group.lease_time(call.origin(), id)).await?;
    Ok((time.revision, time.seconds))
}

/// The error of a question to the leader.
fn failed(call: &Call, error: ApiError) -> RequestError {
    if call.has_leader() {
        error.into()
    } else {
        NO_LEADER.into()
    }
}
