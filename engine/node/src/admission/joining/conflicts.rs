//! Whether a new node's ID and URL are free.

use super::removal::was_used;
use crate::admission::is_same_address;
use raftwerk_wire::client::{MemberStatus, Status};
use raftwerk_wire::ids::NodeId;
use std::fmt;

/// Why a new node cannot use its `--id`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum IdTaken {
    /// The member at this URL has it.
    InUse(NodeId, String),
    /// A former member had it.
    Used(NodeId),
}

impl fmt::Display for IdTaken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            IdTaken::InUse(id, url) => write!(f, "id {id} belongs to the node at {url}")?,
            IdTaken::Used(id) => {
                write!(
                    f,
                    "id {id} belonged to a node that was removed from the cluster"
                )?;
            }
        }
        f.write_str("; a new node needs an --id that was never used")
    }
}

/// Checks a new node's `--id` against a member's status. A node that was added manually before it
/// started is already listed under its own URL.
///
/// # Errors
///
/// Another node has or had the ID.
pub fn check_id(id: NodeId, local_url: &str, status: &Status) -> Result<(), IdTaken> {
    let known = status.members.iter().find(|member| member.id == id);
    match known.map(|member| member.url.as_str()) {
        Some(url) if url.is_empty() || url == local_url.trim_end_matches('/') => Ok(()),
        Some(url) => Err(IdTaken::InUse(id, url.to_string())),
        None if was_used(id, status) => Err(IdTaken::Used(id)),
        None => Ok(()),
    }
}

/// A new node's URL belongs to another member, which has probably lost its data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UrlTaken {
    /// That member.
    pub owner: NodeId,
    /// Its URL.
    pub url: String,
}

impl fmt::Display for UrlTaken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let UrlTaken { owner, url } = self;
        write!(
            f,
            "{url} belongs to member {owner}. If that member's data still exists, start it with its \
             data directory. If the data is lost, run `raftwerk member remove {owner}`, start the \
             new node, and run `raftwerk member promote`. With etcdctl, run `member remove \
             {owner:x}` and `member add` before you start it. In a sharded cluster, first run \
             `raftwerk drain {owner}`"
        )
    }
}

/// Checks that no other member has the URL of a new node. `id` is `None` until the node has one.
///
/// Without this check, a member whose disk was wiped would join again as a learner with a new ID.
/// Its old ID would remain a voter that never responds, although its URL is reachable.
///
/// # Errors
/// Another member has it.
pub fn check_url(id: Option<NodeId>, url: &str, members: &[MemberStatus]) -> Result<(), UrlTaken> {
    let has_url = |member: &&MemberStatus| is_same_address(&member.url, url);
    let mut owners = members.iter().filter(has_url);
    // Earlier releases let two members have the same URL. If this node is one of them, it must
    // still be able to restart.
    if owners.clone().any(|member| Some(member.id) == id) {
        return Ok(());
    }
    owners.next().map_or(Ok(()), |member| {
        Err(UrlTaken {
            owner: member.id,
            url: member.url.clone(),
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_is_taken_in_any_spelling_except_by_its_owner() {
        let member = |(id, url): (u64, &str)| MemberStatus {
            id: NodeId(id),
            url: url.to_string(),
            ..MemberStatus::default()
        };
        let members = [(1, "http://a:1"), (2, ""), (3, "http://a:1")].map(member);
        // Each case has the new node's ID and URL, and the member that already has that URL.
        for (id, url, owner) in [
            (None, "http://a:1", Some(1)),
            (Some(4), "https://A:01/", Some(1)),
            (Some(2), "http://a:1", Some(1)),
            (Some(3), "http://a:1", None),
            (Some(4), "http://a:2", None),
            (None, "", None),
        ] {
            let taken = check_url(id.map(NodeId), url, &members).err();
            assert_eq!(
                taken.map(|taken| taken.owner),
                owner.map(NodeId),
                "{id:?} {url}"
            );
        }
    }
}
