//! What a node persists about joining its cluster.

use super::MAX_ADDRESSES;
use crate::admission::{BootstrapPlan, FormerMember};
use raftwerk_core::ClusterId;
use raftwerk_wire::client::Status;
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::peer_url::PeerUrl;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The limit on a node's earlier IDs. The oldest is forgotten first.
const MAX_EARLIER_IDS: usize = 1_024;

/// A token is exact as a JSON number.
const TOKEN_BITS: u32 = 53;

/// The persistent join state. A node with `--id` uses only the last field.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct JoinState {
    /// A random number that identifies the node until it has an ID.
    pub token: u64,
    /// The node was removed from an existing cluster, so it must not bootstrap another.
    pub was_member: bool,
    /// The plan that it has proposed or accepted.
    pub plan: Option<BootstrapPlan>,
    /// The result, once discovery is complete.
    pub assignment: Option<Assignment>,
    /// The node created the cluster in `assignment` by itself, with `--bootstrap`.
    #[serde(default)]
    pub created_cluster: bool,
    /// Where a removed node looks for its cluster, in addition to `--join`.
    #[serde(default)]
    pub former_peers: Vec<String>,
    /// The cluster that removed the node, in hexadecimal. It joins no other.
    #[serde(default)]
    pub cluster: Option<String>,
    /// Where the node ran before its removal.
    #[serde(default)]
    pub own_addresses: Vec<FormerMember>,
    /// The IDs that this directory had in `cluster`, newest first. It rotates their backups.
    #[serde(default)]
    pub earlier_ids: Vec<NodeId>,
    /// Its cluster demands a [node key](crate::admission::node_key).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_protected: bool,
}

impl JoinState {
    /// The state of a new node that advertises `url`. `random` has at least [`TOKEN_BITS`] bits.
    ///
    /// Initial members get their IDs in the order of their tokens. So the number in a host name such as
    /// `node2` goes into the token's highest bits, which makes that node the second.
    pub(crate) fn new(url: &str, random: u64) -> JoinState {
        let mut token = random % (1 << TOKEN_BITS);
        if let Some(number) = number_in_host_name(url) {
            token = (u64::from(number) << (TOKEN_BITS - u8::BITS)) | (token >> u8::BITS);
        }
        JoinState {
            token,
            ..JoinState::default()
        }
    }

    /// The state of the node that creates `cluster` with `--bootstrap`.
    #[must_use]
    pub fn first_node(cluster: ClusterId) -> JoinState {
        JoinState {
            created_cluster: true,
            assignment: Some(Assignment {
                id: NodeId(1),
                cluster: cluster.to_string(),
                initial_members: vec![NodeId(1)],
                urls: Vec::new(),
                absent: Vec::new(),
            }),
            ..JoinState::default()
        }
    }

    /// Whether this node created `cluster` with `--bootstrap`, even if it no longer has the flag.
    #[must_use]
    pub fn has_created(&self, cluster: ClusterId) -> bool {
        let assigned = self.assignment.as_ref();
        self.created_cluster && assigned.is_some_and(|own| own.cluster == cluster.to_string())
    }

    /// Adds addresses at which to rejoin. The oldest are forgotten first.
    pub fn remember(&mut self, mut urls: Vec<String>) {
        urls.append(&mut self.former_peers);
        let mut seen = BTreeSet::new();
        urls.retain(|url| !url.is_empty() && seen.insert(url.clone()));
        urls.truncate(MAX_ADDRESSES);
        self.former_peers = urls;
    }

    /// Adds the ID that the node had until its latest removal.
    pub fn remember_id(&mut self, id: NodeId) {
        if !self.earlier_ids.contains(&id) {
            self.earlier_ids.insert(0, id);
            self.earlier_ids.truncate(MAX_EARLIER_IDS);
        }
    }

    /// The IDs that this directory had in `cluster`.
    #[must_use]
    pub fn earlier_ids_in(self, cluster: ClusterId) -> Vec<NodeId> {
        match self.cluster == Some(cluster.to_string()) {
            true => self.earlier_ids,
            false => Vec::new(),
        }
    }

    /// The state with which a node starts over after `cluster` has removed it. `peers` are its
    /// stored addresses, and `token` is random.
    #[must_use]
    pub fn after_removal(
        mut self,
        token: u64,
        cluster: Option<String>,
        peers: Vec<String>,
    ) -> JoinState {
        self.remember(peers);
        // After `raftwerk recover`, the same IDs name other nodes.
        if cluster.is_some() && cluster != self.cluster {
            self.earlier_ids.clear();
        }
        JoinState {
            earlier_ids: self.earlier_ids,
            is_protected: self.is_protected,
            token,
            was_member: true,
            former_peers: self.former_peers,
            cluster: cluster.or(self.cluster),
            ..JoinState::default()
        }
    }

    /// The addresses that the node has from its assignment and from before a removal.
    #[must_use]
    pub fn addresses(&self) -> Vec<String> {
        let assigned = self
            .assignment
            .iter()
            .flat_map(|assignment| &assignment.urls);
        let former = self.former_peers.iter().filter(|_| self.was_member);
        assigned
            .map(|(_, url)| url)
            .chain(former)
            .cloned()
            .collect()
    }
}

fn number_in_host_name(url: &str) -> Option<u8> {
    let url = PeerUrl::parse(url).ok().filter(PeerUrl::has_host_name)?;
    let label = url.host().split('.').next()?;
    label
        .rsplit(|ch: char| !ch.is_ascii_digit())
        .next()?
        .parse()
        .ok()
}

/// The identity that a new node would otherwise get from flags.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Assignment {
    /// Its ID.
    pub id: NodeId,
    /// Its cluster, in hexadecimal.
    pub cluster: String,
    /// The cluster's initial members.
    #[serde(rename = "founders")]
    pub initial_members: Vec<NodeId>,
    /// The URLs of other members.
    pub urls: Vec<(NodeId, String)>,
    /// The members that were disconnected. An impostor may have their addresses, so the node takes no
    /// [key](crate::admission::node_key) from there.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub absent: Vec<NodeId>,
}

impl Assignment {
    /// Whether this still applies to a directory of `cluster`. `raftwerk recover` may have created a
    /// new cluster from its data.
    #[must_use]
    pub fn applies_to(&self, cluster: ClusterId) -> bool {
        self.cluster == cluster.to_string()
    }

    /// An initial member need not ask to be added.
    #[must_use]
    pub fn must_join(&self) -> bool {
        !self.initial_members.contains(&self.id)
    }

    /// Assigns `id` in the cluster that `status` describes.
    #[must_use]
    pub fn new(id: NodeId, status: &Status) -> Assignment {
        let known = status
            .members
            .iter()
            .filter(|member| !member.url.is_empty());
        let absent = status.members.iter().filter(|member| !member.connected);
        Assignment {
            id,
            absent: absent.map(|member| member.id).collect(),
            cluster: status.cluster.clone(),
            initial_members: status.initial_members.clone(),
            urls: known
                .map(|member| (member.id, member.url.clone()))
                .collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tokens_follow_the_numbers_in_host_names() {
        let token =
            |host: &str, random| JoinState::new(&format!("http://{host}:7878"), random).token;
        for pattern in ["node#", "node#.localhost", "k8s-#.rack7.internal"] {
            let host = |number: u64| pattern.replace('#', &number.to_string());
            let tokens = (0..20).map(|number| token(&host(number), u64::MAX >> number));
            assert!(tokens.is_sorted(), "{pattern}");
        }
        assert_ne!(token("node1", 1 << 20), token("node1", 2 << 20));
    }
}
