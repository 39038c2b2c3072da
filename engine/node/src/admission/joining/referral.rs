//! Which addresses a member's status leads to.

use super::MAX_ADDRESSES;
use raftwerk_wire::client::Status;
use std::collections::BTreeSet;

pub(crate) fn leader_url(status: &Status) -> Option<String> {
    let mut members = status.members.iter();
    let leader = members.find(|member| Some(member.id) == status.leader)?;
    Some(leader.url.clone()).filter(|url| !url.is_empty())
}

/// Whether `status` lists its own node and that node's leader. A node that is still catching up may
/// list only former members, or none, and a new node could then get its key from nobody.
pub(crate) fn is_caught_up(status: &Status) -> bool {
    let lists = |id| status.members.iter().any(|member| member.id == id);
    lists(status.node) && status.leader.is_none_or(lists)
}

/// An address to query in the second half of a round.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Referral {
    /// The address.
    pub url: String,
    /// A response counts only if it is from this cluster.
    pub cluster: String,
}

/// Where these responses lead: to each leader, or to the members of a node that knows none. Even a
/// leader that has responded is included, because it may have been reached through a load balancer.
pub fn referrals<'a>(responses: impl IntoIterator<Item = &'a Status>) -> Vec<Referral> {
    let mut found = BTreeSet::new();
    for status in responses {
        let others = status
            .members
            .iter()
            .filter(|member| member.id != status.node);
        let urls = match leader_url(status) {
            Some(url) => vec![url],
            None => others.map(|member| member.url.clone()).collect(),
        };
        found.extend(
            urls.into_iter()
                .filter(|url| !url.is_empty())
                .map(|url| Referral {
                    url,
                    cluster: status.cluster.clone(),
                }),
        );
    }
    found.into_iter().take(MAX_ADDRESSES).collect()
}
