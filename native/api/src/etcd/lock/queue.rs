//! A call that waits for a lock. The node tracks it, and this module runs its reads and writes with the
//! client's permissions.

use super::with_unknown_code;
use crate::etcd::errors::{BUSY, EtcdError, STOPPED, is_timeout};
use crate::etcd::proto::v3electionpb::{CampaignRequest, LeaderKey};
use crate::etcd::{EtcdCall, lease, pb};
use crate::service::Requester;
use bytes::Bytes;
use raftwerk_channels::node::{LockCaller, NodeHandle, NodeInput, ReplyChannel};
use raftwerk_kv::Command;
use raftwerk_net::grpc::{Code, Status};
use raftwerk_net::limits::BUDGET_SMALL;
use raftwerk_net::rejections::Limit;
use raftwerk_node::locks::{Waiter, queue_head, revision_of};
use raftwerk_node::node::LockStep;
use raftwerk_wire::access::PermissionType;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use tokio::sync::{Notify, mpsc};

/// The TTL in seconds of the lease granted to a client that supplies none.
const DEFAULT_TTL: i64 = 60;

const REPLACED: Status =
    Code::Unknown.with_static("election: another call with this lease has replaced the value");

/// Tells the node, when dropped, that a lock call has ended or was cancelled.
struct QueueGuard {
    node: Arc<NodeHandle>,
    /// Identifies the call to the node.
    number: u64,
    /// Whether the call has written its key, and so has joined the lock's queue.
    is_queued: bool,
}

impl Drop for QueueGuard {
    fn drop(&mut self) {
        self.node.send(NodeInput::LeaveLock(self.number));
    }
}

/// Writes the client's key to the lock's queue, and waits until that key is the first. Returns the
/// store revision and the key.
pub async fn acquire(
    call: &EtcdCall,
    request: CampaignRequest,
) -> Result<(u64, LeaderKey), Status> {
    let permit = Arc::clone(&call.etcd.lock_calls).try_acquire_owned();
    let _permit = permit.map_err(|_| Limit::Locks.reject(BUSY))?;
    let mut lease = request.lease;
    let is_large = request.value.len() > BUDGET_SMALL;
    // If the client names no lease, grant one for this call.
    let owns_lease = lease == 0;
    if owns_lease {
        let ttl = DEFAULT_TTL;
        // An ID of 0 lets the server choose one.
        let id = 0;
        lease = lease::grant(call.clone(), pb::LeaseGrantRequest { ttl, id })
            .await?
            .id;
    }
    let waiter = Waiter::new(&request.name, lease, &request.value, owns_lease);
    let name = Bytes::copy_from_slice(&request.name);
    let key = waiter.key().to_vec().into();
    let node = &call.group.node.handle;
    // The node decides which reads and writes the call needs, and sends them over this channel.
    // This task executes each with the client's permissions and reports back, until the lock is
    // granted.
    let (steps, mut next) = mpsc::unbounded_channel();
    let number = call.etcd.next_lock_call.fetch_add(1, Relaxed);
    node.send(NodeInput::WaitForLock {
        number,
        replica: (call.group.number(), call.group.local().id),
        waiter: waiter.into(),
        caller: ReplyChannel::Lock(LockCaller { steps, _permit }),
    });
    let mut guard = QueueGuard {
        node: Arc::clone(node),
        number,
        is_queued: false,
    };
    // The request is kept only for the memory reservation of its value.
    let mut request = Some(request);
    // Once it waits, the call counts as a watch of the queue, and ends when it may no longer read it.
    let queue = queue_head(&name).keys;
    let access_changed = Arc::new(Notify::new());
    let mut watch_entry = None;
    let local = &call.group.node;
    loop {
        let step = tokio::select! {
            biased;
            step = next.recv() => step.ok_or(STOPPED)?,
            () = access_changed.notified() => {
                local
                    .authorize(&call.caller, |user| user.keys(PermissionType::Read, &queue))
                    .map_err(|error| call.status(error.into()))?;
                continue;
            }
        };
        match step {
            LockStep::Read(range) => match call.range(range, /* linearizable */ true).await {
                Ok((revision, found)) => {
                    node.send(NodeInput::LockReadDone(number, revision, found.items))
                }
                // Until the call has written its key, errors use the code `Unknown`, like those of
                // etcd's lock service. Afterwards they keep their own code.
                Err(status) if guard.is_queued => return Err(status),
                Err(status) => return Err(with_unknown_code(status)),
            },
            // Write on a separate task, which takes the guard along. If the client leaves
            // meanwhile, the node then learns of the write before the cancellation, and removes the
            // key.
            LockStep::Write(command) => {
                let writing = tokio::spawn(write(call.clone(), guard, command));
                guard = writing.await.map_err(|_| STOPPED)??;
            }
            // Another call with the same lease uses the same key, and has overwritten the value.
            // The store then no longer holds this call's value, so the call would have to keep it
            // in memory for as long as it waits. That is allowed only for a small value.
            LockStep::Waiting {
                is_overwritten: true,
            } if is_large => return Err(REPLACED),
            LockStep::Waiting { .. } => {
                // The store has the value now, so release the request's memory.
                drop(request.take());
                if watch_entry.is_none() {
                    let limits = &local.settings().access;
                    let waker = Arc::clone(&access_changed);
                    let added = local.clients.add_watch(
                        Some(limits),
                        &call.caller,
                        call.address(),
                        &queue,
                        waker,
                    );
                    watch_entry =
                        Some(added.map_err(|error| with_unknown_code(call.status(error)))?);
                    // The permissions may have changed since the last read.
                    access_changed.notify_one();
                }
            }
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
            LockStep::Expired => return Err(Code::Unknown.with_static("mutex: session is expired")),
        }
    }
}

/// Executes a write for the lock state machine, and reports its revision back. The revision is
/// `None` if the write timed out.
async fn write(
    call: EtcdCall,
    mut guard: QueueGuard,
    command: Command,
) -> Result<QueueGuard, Status> {
    let revision = match call.write(command).await {
        Ok(result) => revision_of(&result),
        Err(EtcdError::Node(error)) if is_timeout(error.kind()) => None,
        Err(error) => return Err(with_unknown_code(error)),
    };
    guard.is_queued |= revision.is_some();
    guard
        .node
        .send(NodeInput::LockWriteDone(guard.number, revision));
    Ok(guard)
}
