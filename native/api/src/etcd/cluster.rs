//! etcd's `Cluster` service. Raft decides the membership, and the settings hold names and URLs.
//!
//! Every new member starts as a learner, so adding one never costs the quorum. A member added as a
//! voter is listed as one, and is promoted once it is running (see `profile`).

use super::{EtcdCall, pb};
use crate::limits::MAX_NODE_ID;
use crate::service::Internal;
use crate::service::groups::Scope;
use crate::service::ranges::check_removal;
use raftwerk_net::grpc::Code::{
    FailedPrecondition, InvalidArgument, NotFound, Unavailable, Unknown,
};
use raftwerk_net::grpc::Status;
use raftwerk_net::problem::ApiError;
use raftwerk_node::settings::{Member, Settings};
use raftwerk_wire::client::{ChangeRequest, MemberChange, MemberStatus};
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::peer_url::PeerUrl;
use raftwerk_wire::problem::ErrorKind;
use ring::digest::{SHA256, digest};

const NOT_FOUND: Status = NotFound.with_static("etcdserver: member not found");
const URL_IN_USE: Status = FailedPrecondition.with_static("etcdserver: Peer URLs already exists");

/// The number of IDs that one call tries for a new member.
const MAX_ID_ATTEMPTS: usize = 8;

/// The maximum number of peer URLs for one member. Peers connect only to the first.
const MAX_URLS: usize = 8;

pub async fn list(
    call: EtcdCall,
    request: pb::MemberListRequest,
) -> Result<pb::MemberListResponse, Status> {
    let members = members(&call, request.linearizable).await?;
    Ok(pb::MemberListResponse {
        header: call.header_without_revision(),
        members,
    })
}

pub async fn add(
    call: EtcdCall,
    request: pb::MemberAddRequest,
) -> Result<pb::MemberAddResponse, Status> {
    let before = members(&call, /* linearizable */ true).await?;
    let peer_urls = unused_urls(&request.peer_ur_ls, &before, /* owner */ None)?;
    if request.is_learner && before.iter().any(|member| member.is_learner) {
        return Err(
            FailedPrecondition.with_static("etcdserver: too many learner members in cluster")
        );
    }
    let id = add_with_free_id(&call, &peer_urls[0], &before).await?;
    let record = |settings: &mut Settings| {
        let member = settings.members.entry(id).or_default();
        // Two concurrent calls with the same URL pick the same ID, so both succeed as one
        // membership change. Only the first to get here reports success.
        if !member.peer_urls.is_empty() {
            return Err(URL_IN_USE);
        }
        member.peer_urls.clone_from(&peer_urls);
        // Every member joins as a learner. If the client asked for a voter, the leader promotes the
        // member once it is running.
        member.promote = !request.is_learner;
        Ok::<_, Status>(())
    };
    call.change_settings(record).await?;
    let members = members(&call, /* linearizable */ true).await?;
    let member = Some(find(&members, id)?.clone());
    Ok(pb::MemberAddResponse {
        header: call.header_without_revision(),
        member,
        members,
    })
}

/// Adds a member under the first ID that was never used, and returns that ID. If a concurrent call
/// takes the ID first, this tries the next one.
///
/// IDs count up from 1, unless the members have long ones, as etcd's flags produce. The scripts of
/// such a cluster search for an ID as text, and `1` would match every member.
async fn add_with_free_id(
    call: &EtcdCall,
    url: &str,
    members: &[pb::Member],
) -> Result<NodeId, Status> {
    let node = &call.group.node;
    let used = node.peers.roster.used_ids();
    let has_long_ids = members.iter().any(|member| member.id > u32::MAX.into());
    let free = (1..)
        .map(|n| {
            if has_long_ids {
                long_id(&node.cluster, url, n)
            } else {
                NodeId(n)
            }
        })
        .filter(|id| !used.contains(id.0) && node.url(*id).is_none());
    for id in free.take(MAX_ID_ATTEMPTS) {
        let url = url.to_string();
        match submit(call, MemberChange::Add { id, url }).await {
            Err(err) if err.kind() == ErrorKind::IdInUse => {}
            result => return result.map(|_| id).map_err(rejection),
        }
    }
    Err(FailedPrecondition.with_static("etcdserver: member ID already exist"))
}

/// The `n`th candidate for the member at `url`. Every node derives the same one.
fn long_id(cluster: &str, url: &str, n: u64) -> NodeId {
    let hash = digest(&SHA256, format!("{cluster} {url} {n}").as_bytes());
    let bytes = hash.as_ref().first_chunk().expect("a hash has 32 bytes");
    let highest_bit = MAX_NODE_ID / 2 + 1;
    NodeId((u64::from_be_bytes(*bytes) & MAX_NODE_ID) | highest_bit)
}

pub async fn remove(
    call: EtcdCall,
    request: pb::MemberRemoveRequest,
) -> Result<pb::MemberRemoveResponse, Status> {
    let id = NodeId(request.id);
    find(&members(&call, /* linearizable */ true).await?, id)?;
    let removal = ChangeRequest {
        change: MemberChange::Remove { id },
        force: false,
    };
    // Check first, so that the client gets Raftwerk's error, which says what to do. `change` would
    // convert it to etcd's, which does not.
    check_removal(&call.group.node, &removal)?;
    let members = change(&call, removal.change).await?;
    Ok(pb::MemberRemoveResponse {
        header: call.header_without_revision(),
        members,
    })
}

/// Updates only the listed URLs. Peers learn a new address from the member itself when it restarts.
pub async fn update(
    call: EtcdCall,
    request: pb::MemberUpdateRequest,
) -> Result<pb::MemberUpdateResponse, Status> {
    let before = members(&call, /* linearizable */ true).await?;
    let id = NodeId(request.id);
    find(&before, id)?;
    let peer_urls = unused_urls(&request.peer_ur_ls, &before, Some(id))?;
    let record = |settings: &mut Settings| {
        let member = settings
            .members
            .entry(id)
            .or_insert_with(|| Member::unnamed(id));
        member.peer_urls.clone_from(&peer_urls);
        Ok::<_, Status>(())
    };
    call.change_settings(record).await?;
    let members = members(&call, /* linearizable */ true).await?;
    Ok(pb::MemberUpdateResponse {
        header: call.header_without_revision(),
        members,
    })
}

pub async fn promote(
    call: EtcdCall,
    request: pb::MemberPromoteRequest,
) -> Result<pb::MemberPromoteResponse, Status> {
    if !find(
        &members(&call, /* linearizable */ true).await?,
        NodeId(request.id),
    )?
    .is_learner
    {
        return Err(FailedPrecondition.with_static("etcdserver: can only promote a learner member"));
    }
    let members = change(
        &call,
        MemberChange::Promote {
            id: NodeId(request.id),
        },
    )
    .await?;
    Ok(pb::MemberPromoteResponse {
        header: call.header_without_revision(),
        members,
    })
}

/// The members known to this node. If `linearizable`, includes every change completed before this call.
async fn members(call: &EtcdCall, linearizable: bool) -> Result<Vec<pb::Member>, Status> {
    if linearizable {
        // The read waits until this node has applied all earlier membership changes.
        call.linearizable_store().await?;
    }
    Ok(to_proto_members(
        call,
        call.group.status_with_members().await?.members,
    ))
}

fn to_proto_members(call: &EtcdCall, members: Vec<MemberStatus>) -> Vec<pb::Member> {
    let settings = call.group.node.settings();
    let describe = |MemberStatus { id, kind, url, .. }| {
        let member = settings
            .members
            .get(&id)
            .cloned()
            .unwrap_or_else(|| Member::unnamed(id));
        // A node serves peers and clients on one port, so its URL is the default for both.
        let or_node_url = |urls: Vec<String>| {
            if urls.is_empty() && !url.is_empty() {
                vec![url.clone()]
            } else {
                urls
            }
        };
        pb::Member {
            id: id.0,
            // A member that was added as a voter is a Raft learner until the leader promotes it.
            // Clients see it as a voter from the start, as in etcd.
            is_learner: kind == "learner" && !member.promote,
            client_ur_ls: if member.has_started() {
                or_node_url(member.client_urls)
                    .into_iter()
                    .map(|url| call.client_url(url))
                    .collect()
            } else {
                Vec::new()
            },
            peer_ur_ls: or_node_url(member.peer_urls),
            name: member.name,
        }
    };
    members.into_iter().map(describe).collect()
}

fn find(members: &[pb::Member], id: NodeId) -> Result<&pb::Member, Status> {
    members
        .iter()
        .find(|member| member.id == id.0)
        .ok_or(NOT_FOUND)
}

/// Normalizes the URLs. Fails if they are invalid, or belong to a member other than `owner`.
fn unused_urls(
    urls: &[String],
    members: &[pb::Member],
    owner: Option<NodeId>,
) -> Result<Vec<String>, Status> {
    let parsed = urls
        .iter()
        .map(|url| Some(PeerUrl::parse(url).ok()?.to_string()));
    let urls = parsed
        .collect::<Option<Vec<_>>>()
        .filter(|urls| (1..=MAX_URLS).contains(&urls.len()))
        .ok_or(InvalidArgument.with_static("etcdserver: given member URLs are invalid"))?;
    let others = members
        .iter()
        .filter(|member| Some(member.id) != owner.map(|id| id.0));
    if others
        .flat_map(|member| &member.peer_ur_ls)
        .any(|url| urls.contains(url))
    {
        return Err(URL_IN_USE);
    }
    Ok(urls)
}

/// Applies a membership change, and returns the leader's new member list.
async fn change(call: &EtcdCall, change: MemberChange) -> Result<Vec<pb::Member>, Status> {
    let members = submit(call, change).await.map_err(rejection)?;
    Ok(to_proto_members(call, members))
}

async fn submit(call: &EtcdCall, change: MemberChange) -> Result<Vec<MemberStatus>, ApiError> {
    let request = ChangeRequest {
        change,
        force: false,
    };
    let changed = call
        .etcd
        .groups
        .request(&Internal(Scope::ByKeys), &request)
        .await;
    let (_group, served) = changed?;
    Ok(served.result.members)
}

/// Converts the error of a membership change to the status that etcd returns in that case.
fn rejection(error: ApiError) -> Status {
    match error.kind() {
        ErrorKind::UnknownMember => NOT_FOUND,
        ErrorKind::UrlInUse => URL_IN_USE,
        ErrorKind::SilentMember | ErrorKind::NotCaughtUp => FailedPrecondition.with_static(
            "etcdserver: can only promote a learner member which is in sync with leader",
        ),
        ErrorKind::NotPossible | ErrorKind::Inapplicable => Unknown
            .with_static("etcdserver: re-configuration failed due to not enough started members"),
        ErrorKind::NoLivingMajority => Unavailable.with_static("etcdserver: unhealthy cluster"),
        _ => error.into(),
    }
}
