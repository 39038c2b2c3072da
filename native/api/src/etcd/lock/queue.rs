//! Drives a [`Waiter`]: performs the reads, writes and watches that it asks for.

use super::cleanup::Guard;
use super::{next_change, unknown};
use crate::etcd::errors::{RequestError, is_timeout};
use crate::etcd::proto::v3electionpb::{CampaignRequest, LeaderKey};
use crate::etcd::{Call, lease, pb};
use bytes::Bytes;
use raftwerk_kv::Command;
use raftwerk_net::grpc::{Code, Status};
use raftwerk_net::limits::BUDGET_SMALL;
use raftwerk_node::locks::{Step, Waiter, revision_of};

/// The lease of a client that names none, in seconds.
const DEFAULT_TTL: i64 = 60;

const REPLACED: Status =
    Code::Unknown.says("election: another call with this lease has replaced the value");

/// Returns the key of a client when it is the first in its queue, behind the revision of the store.
pub async fn wait_for_turn(
    call: &Call,
    request: CampaignRequest,
) -> Result<(u64, LeaderKey), Status> {
    let (mut lease, is_long) = (request.lease, request.value.len() > BUDGET_SMALL);
    let owns_lease = lease == 0;
    if owns_lease {
        let (ttl, id) = (DEFAULT_TTL, 0);
        lease = lease::grant(call.clone(), pb::LeaseGrantRequest { ttl, id })
            .await?
            .id;
    }
    let mut guard = Guard::new(
        call,
        Waiter::new(&request.name, lease, &request.value, owns_lease),
    );
    let name = Bytes::copy_from_slice(&request.name);
    let mut request = Some(request);
    loop {
        match guard.waiter.step() {
            Step::Read(range) => match call.range(range, true).await {
                Ok((revision, found)) => guard.waiter.read(revision, &found.items),
                Err(status) if guard.waiter.is_queued() => return Err(status),
                Err(status) => return Err(unknown(status)),
            },
            // On a task of its own, so that a key that is put after the client has left is removed, too.
            Step::Write(command) => {
                guard = tokio::spawn(write(call.clone(), guard, command)).await??;
            }
            // Only this call would keep that value in memory, for any time.
            Step::Watch { .. } if is_long && guard.waiter.is_overwritten() => return Err(REPLACED),
            Step::Watch { own, ahead, after } => {
                // The store has the value now, so others may have the memory of the request.
                drop(request.take());
                let change = tokio::select! {
                    biased;
                    change = next_change(call, own, after) => change?,
                    change = next_change(call, ahead, after) => change?,
                };
                guard.waiter.woke(change.as_ref());
            }
            Step::Granted { revision, created } => {
                let own = LeaderKey {
                    name,
                    key: guard.waiter.key().to_vec().into(),
                    rev: created.cast_signed(),
                    lease,
                };
                return Ok((revision, own));
            }
            Step::Expired => return Err(Code::Unknown.says("mutex: session is expired")),
        }
    }
}

async fn write(call: Call, mut guard: Guard, command: Command) -> Result<Guard, Status> {
    match call.write(command).await {
        Ok(answer) => guard.waiter.wrote(revision_of(&answer)),
        Err(RequestError::Node(error)) if is_timeout(error.kind()) => guard.waiter.wrote(None),
        Err(error) => return Err(unknown(error)),
    }
    Ok(guard)
}
