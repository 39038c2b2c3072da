//! etcd's `Maintenance` service. Except for alarms and `MoveLeader`, each method concerns only the
//! contacted node.

use super::errors::{COMPACTED, EtcdError, NO_LEADER, STOPPED, TIMED_OUT};
use super::pb::alarm_request::AlarmAction;
use super::pb::{self};
use super::snapshot::{CHECKSUM_BYTES, STORAGE_VERSION, Snapshot};
use super::{EtcdCall, responses};
use crate::etcd::errors::rejected;
use crate::service::group::RangeCheck;
use crate::service::groups::Scope;
use crate::service::members::Transfer;
use crate::service::ranges::Ranges;
use crate::service::{Internal, backup, divergence};
use futures_util::{Stream, StreamExt, TryStreamExt, stream};
use prost::Message;
use raftwerk_kv::{Change, Keys, Store, StoreError};
use raftwerk_net::background;
use raftwerk_net::grpc::Code::{DataLoss, FailedPrecondition, InvalidArgument};
use raftwerk_net::grpc::Status;
use raftwerk_node::settings::{Alarm, Settings};
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::problem::ErrorKind;

pub async fn status(call: EtcdCall, _: pb::StatusRequest) -> Result<pb::StatusResponse, Status> {
    let status = call.group.status().await?;
    let settings = call.group.node.settings();
    let no_leader = status
        .leader
        .is_none()
        .then(|| NO_LEADER.message.into_owned());
    let alarms = settings
        .alarms
        .iter()
        .copied()
        .chain(divergence_alarm(&call))
        .map(|(id, alarm)| format!("memberID:{id} alarm:{} ", alarm_type(alarm).as_str_name()));
    // Never report a size of 0, because clients divide by it.
    let size = call
        .group
        .local()
        .inbox
        .progress()
        .bytes()
        .max(1)
        .cast_signed();
    Ok(pb::StatusResponse {
        header: call.header(status.revision),
        version: call.etcd.version.clone(),
        db_size: size,
        db_size_in_use: size,
        leader: status.leader.map_or(0, |node| node.0),
        raft_index: status.commit,
        raft_term: status.term,
        raft_applied_index: status.applied,
        errors: no_leader.into_iter().chain(alarms).collect(),
        is_learner: call.reports_as_learner(),
        // The data directory is in none of etcd's storage formats.
        storage_version: String::new(),
        db_size_quota: call
            .group
            .node
            .quota_bytes
            .map_or(0, |bytes| bytes.try_into().unwrap_or(i64::MAX)),
        // `Downgrade` is not supported, so none is ever in progress.
        downgrade_info: Some(pb::DowngradeInfo::default()),
    })
}

/// Shows a diverged local replica to etcd's tools. Other nodes do not list this alarm, because
/// `etcdctl endpoint health` would then report them as unhealthy too.
fn divergence_alarm(call: &EtcdCall) -> Option<(NodeId, Alarm)> {
    let node = &call.group.node;
    divergence::local_problem(node).map(|_| (node.id, Alarm::Corrupt))
}

pub fn alarm_type(alarm: Alarm) -> pb::AlarmType {
    match alarm {
        Alarm::NoSpace => pb::AlarmType::Nospace,
        Alarm::Corrupt => pb::AlarmType::Corrupt,
    }
}

/// Lists, raises or disarms alarms, which are stored in the replicated cluster settings.
pub async fn alarm(call: EtcdCall, request: pb::AlarmRequest) -> Result<pb::AlarmResponse, Status> {
    let unknown = |error| InvalidArgument.with_message(error);
    let action = AlarmAction::try_from(request.action).map_err(unknown)?;
    let alarm_filter = match pb::AlarmType::try_from(request.alarm).map_err(unknown)? {
        pb::AlarmType::None => None,
        pb::AlarmType::Nospace => Some(Alarm::NoSpace),
        pb::AlarmType::Corrupt => Some(Alarm::Corrupt),
    };
    // The alarm to raise or disarm. With the type `None`, those actions do nothing.
    let entry = alarm_filter.map(|alarm| (NodeId(request.member_id), alarm));
    let apply = |Settings { alarms, access, .. }: &mut Settings| {
        let permissions = access.permissions(&call.caller)?;
        if action != AlarmAction::Get {
            permissions.root()?;
        }
        Ok::<_, Status>(match action {
            AlarmAction::Get => {
                let wanted = |(_, alarm): &(NodeId, Alarm)| {
                    alarm_filter.is_none_or(|filter| filter == *alarm)
                };
                let local = divergence_alarm(&call).filter(|alarm| !alarms.contains(alarm));
                alarms.iter().copied().chain(local).filter(wanted).collect()
            }
            AlarmAction::Activate => {
                alarms.extend(entry);
                Vec::from_iter(entry)
            }
            AlarmAction::Deactivate => Vec::from_iter(entry.filter(|entry| alarms.remove(entry))),
        })
    };
    let alarms = call.change_settings(apply).await?.into_iter();
    let alarms = alarms.map(|(NodeId(member_id), alarm)| pb::AlarmMember {
        member_id,
        alarm: alarm_type(alarm).into(),
    });
    Ok(pb::AlarmResponse {
        header: call.header(call.revision()),
        alarms: alarms.collect(),
    })
}

/// There is nothing to do: a compaction frees memory at once, and each snapshot is a new file.
pub async fn defragment(
    _: EtcdCall,
    _: pb::DefragmentRequest,
) -> Result<pb::DefragmentResponse, Status> {
    Ok(pb::DefragmentResponse::default())
}

/// A hash of the whole state, which is equal at nodes that have applied the same entries.
pub async fn hash(call: EtcdCall, _: pb::HashRequest) -> Result<pb::HashResponse, Status> {
    let header = call.header(call.revision());
    let digest = hash_in_background(&call, Store::state_digest).await?;
    Ok(pb::HashResponse {
        header,
        hash: crc32c::crc32c(&digest.to_le_bytes()),
    })
}

/// Hashes the key history up to a revision, in the same way as etcd.
pub async fn hash_kv(
    call: EtcdCall,
    request: pb::HashKvRequest,
) -> Result<pb::HashKvResponse, Status> {
    hash_in_background(&call.clone(), move |store| {
        let newest = store.revision();
        // A store that has never been written (revision 1, no history) reports no compaction, as in
        // etcd.
        let is_unwritten = newest == 1 && !store.keeps_versions();
        // The oldest readable revision counts as that of the last compaction. 0 means none.
        let oldest = store.oldest_revision_of(&Keys::all());
        let compacted = (oldest > 0 && !is_unwritten).then_some(oldest);
        let revision = match u64::try_from(request.revision) {
            // 0 means the latest revision. Any other must lie after the last compaction.
            Ok(0) => newest,
            Ok(requested) if requested > newest => {
                return Err(rejected(StoreError::Future { revision: newest }));
            }
            Ok(requested) if compacted.is_none_or(|compacted| requested > compacted) => requested,
            _ => return Err(COMPACTED),
        };
        Ok(pb::HashKvResponse {
            header: call.header(newest),
            // etcd's hash starts with the name of its bucket, `key`.
            hash: store
                .records(revision)
                .fold(crc32c::crc32c(b"key"), |hash, (position, change)| {
                    add_record(hash, position, change)
                }),
            // etcd reports -1 if nothing has been compacted.
            compact_revision: compacted.map_or(-1, u64::cast_signed),
            hash_revision: revision.cast_signed(),
        })
    })
    .await?
}

/// Runs a hash function on a copy of the store, in the background.
async fn hash_in_background<T: Send + 'static>(
    call: &EtcdCall,
    work: impl FnOnce(&Store) -> T + Send + 'static,
) -> Result<T, Status> {
    let permits = &call.group.node.permits;
    let permit = permits.etcd_hashes.clone().acquire_owned().await;
    let store = call.stale_store().await?;
    let done = background::run(move || {
        let _permit = permit;
        work(&store)
    });
    Ok(done.await?)
}

/// Continues a hash with the bytes that etcd stores for a change. `position` numbers the changes
/// within one revision.
fn add_record(hash: u32, position: u64, change: Change) -> u32 {
    let revision = change.revision().to_be_bytes();
    let position = position.to_be_bytes();
    // etcd's record key is `REVISION_POSITION`, followed by `t` for a deletion.
    let tombstone = match change {
        Change::Put(_) => "",
        Change::Deleted { .. } => "t",
    };
    let item = responses::record(change).encode_to_vec();
    let parts = [&revision[..], b"_", &position, tombstone.as_bytes(), &item];
    parts.into_iter().fold(hash, crc32c::crc32c_append)
}

/// Streams a snapshot for etcd's tools and `raftwerk restore`. As in etcd, it needs no leader, and
/// the last chunk is its SHA-256.
pub fn snapshot(
    call: EtcdCall,
    _: pb::SnapshotRequest,
) -> impl Stream<Item = Result<pb::SnapshotResponse, Status>> {
    let node = call.group.node.clone();
    let start = move |permit: backup::Permit| async move {
        // A client that names no range expects the snapshot to have all keys, so fail if ranges own
        // some. A client that names a group gets that group's keys.
        let range_check = if call.head.range.is_empty() {
            RangeCheck::Always
        } else {
            RangeCheck::None
        };
        let copy = call.submit(&backup::Export { range_check }).await;
        let copy = copy.map_err(|error| match error {
            // A snapshot client has a single endpoint, and would keep retrying `Unavailable` there.
            EtcdError::Node(error) if error.kind() == ErrorKind::Diverged => {
                DataLoss.with_message(&error.problem().detail)
            }
            error => error.into(),
        })?;
        let snapshot =
            background::run(move || Snapshot::from_backup(&copy, Snapshot::PAGE_SIZE)).await?;
        let length = snapshot.length();
        let chunks = backup::stream(Some(permit), move |writer| {
            snapshot.write(backup::UntilDiverged(&call.group, writer))
        })
        .boxed();
        Ok::<_, Status>(stream::try_unfold(
            (chunks, length),
            |(mut chunks, left)| async move {
                if left == 0 {
                    return Ok(None);
                }
                // The stream ends early if the client reads too slowly.
                let Ok(blob) = chunks.next().await.ok_or(TIMED_OUT)?;
                let left = left - blob.len() as u64;
                // etcd does not count the trailing checksum among the remaining bytes.
                let remaining_bytes = left.saturating_sub(CHECKSUM_BYTES);
                let response = pb::SnapshotResponse {
                    header: None,
                    remaining_bytes,
                    blob,
                    version: STORAGE_VERSION.into(),
                };
                Ok::<_, Status>(Some((response, (chunks, left))))
            },
        ))
    };
    // The permit limits concurrent backups. Building the snapshot cannot be interrupted, so run it
    // on a separate task, which keeps the permit even if the client cancels the call.
    stream::once(async move {
        let permit = backup::queued_permit(&node.permits).await?;
        tokio::spawn(start(permit)).await.unwrap_or(Err(STOPPED))
    })
    .try_flatten()
}

pub async fn move_leader(
    call: EtcdCall,
    request: pb::MoveLeaderRequest,
) -> Result<pb::MoveLeaderResponse, Status> {
    let groups = &call.etcd.groups;
    let ranges = Ranges::new(&call.etcd.groups);
    let transfer = Transfer(&ranges, Some(NodeId(request.target_id)));
    // In a range, this node need not be the leader. In `main` it must be, as in etcd.
    if call.names_range() {
        // The transfer runs with the node's own permissions. The caller had to be root if this node
        // knew that authentication was enabled when the call arrived. If authentication was enabled
        // only just now, this linearizable read finds that out, and rejects an anonymous caller.
        call.linearizable_store().await?;
        groups
            .request(&Internal(Scope::Named(&call.head.range)), &transfer)
            .await?;
        return Ok(pb::MoveLeaderResponse::default());
    }
    let status = call.group.status().await?;
    let target = NodeId(request.target_id);
    if status.leader != Some(status.node) {
        return Err(FailedPrecondition.with_static("etcdserver: not leader"));
    }
    if !status
        .members
        .iter()
        .any(|member| member.id == target && member.kind == "voter")
    {
        return Err(FailedPrecondition.with_static("etcdserver: bad leader transferee"));
    }
    if target != status.node {
        groups.request(&Internal(Scope::ByKeys), &transfer).await?;
    }
    Ok(pb::MoveLeaderResponse::default())
}
