//! A call that waits for a lock. The node tracks it, and this module runs its reads and writes with the
//! client's permissions.

use super::unknown;
use crate::etcd::errors::{BUSY, RequestError, STOPPED, is_timeout};
use crate::etcd::proto::v3electionpb::{CampaignRequest, LeaderKey};
use crate::etcd::{Call, lease, pb};
use bytes::Bytes;
use raftwerk_channels::node::{Caller, LockCaller, NodeHandle, NodeInput};
use raftwerk_kv::Command;
use raftwerk_net::grpc::{Code, Status};
use raftwerk_net::limits::BUDGET_SMALL;
use raftwerk_node::locks::{Waiter, revision_of};
use raftwerk_node::node::LockStep;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use tokio::sync::mpsc;

/// The lease of a client that names none, in seconds.
const DEFAULT_TTL: i64 = 60;

const REPLACED: Status =
    Code::Unknown.says("election: another call with this lease has replaced the value");

/// Ends a call in the node when it is dropped, however that happens.
struct Entered {
    node: Arc<NodeHandle>,
    number: u64,
    /// It has written its key.
    is_queued: bool,
}

impl Drop for Entered {
    fn drop(&mut self) {
        self.node.send(NodeInput::LeaveLock(self.number));
    }
}

/// Returns the key of a client when it is the first in its queue, behind the revision of the store.
pub async fn acquire(call: &Call, request: CampaignRequest) -> Result<(u64, LeaderKey), Status> {
    let permit = Arc::clone(&call.etcd.lock_calls).try_acquire_owned();
    let _permit = permit.map_err(|_| BUSY)?;
    let (mut lease, is_large) = (request.lease, request.value.len() > BUDGET_SMALL);
    let owns_lease = lease == 0;
    if owns_lease {
        let (ttl, id) = (DEFAULT_TTL, 0);
        lease = lease::grant(call.clone(), pb::LeaseGrantRequest { ttl, id })
            .await?
            .id;
    }
    let waiter = Waiter::new(&request.name, lease, &request.value, owns_lease);
    let (name, key) = (
        Bytes::copy_from_slice(&request.name),
        waiter.key().to_vec().into(),
    );
    let (node, (steps, mut next)) = (&call.group.node.machine, mpsc::unbounded_channel());
    let number = call.etcd.last_lock_call.fetch_add(1, Relaxed);
    node.send(NodeInput::WaitForLock {
        number,
        replica: (call.group.number(), call.group.local().id),
        waiter: waiter.into(),
        caller: Caller::Lock(LockCaller { steps, _permit }),
    });
    let mut entered = Entered {
        node: Arc::clone(node),
        number,
        is_queued: false,
    };
    let mut request = Some(request);
    loop {
        match next.recv().await.ok_or(STOPPED)? {
            LockStep::Read(range) => match call.range(range, true).await {
                Ok((revision, found)) => {
                    node.send(NodeInput::LockRead(number, revision, found.items))
                }
                Err(status) if entered.is_queued => return Err(status),
                Err(status) => return Err(unknown(status)),
            },
            // On a task of its own, so that a key that is put after the client has left is removed, too.
            LockStep::Write(command) => {
                entered = tokio::spawn(write(call.clone(), entered, command)).await??;
            }
            // Only this call would keep that value in memory, for any time.
            LockStep::Sleeps {
                is_overwritten: true,
            } if is_large => return Err(REPLACED),
            // The store has the value now, so others may have the memory of the request.
            LockStep::Sleeps { .. } => drop(request.take()),
            LockStep::Granted { revision, created } => {
                let rev = created.cast_signed();
                return Ok((
                    revision,
                    LeaderKey {
                        name,
                        key,
                        rev,
                        lease,
                    },
                ));
            }
            LockStep::Expired => return Err(Code::Unknown.says("mutex: session is expired")),
        }
    }
}

async fn write(call: Call, mut entered: Entered, command: Command) -> Result<Entered, Status> {
    let revision = match call.write(command).await {
        Ok(answer) => revision_of(&answer),
        Err(RequestError::Node(error)) if is_timeout(error.kind()) => None,
        Err(error) => return Err(unknown(error)),
    };
    entered.is_queued |= revision.is_some();
    entered
        .node
        .send(NodeInput::LockWrote(entered.number, revision));
    Ok(entered)
}
