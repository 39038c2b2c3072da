//! What a dialing node says about itself and its cluster, in addition to its hello.

use super::address::is_same_address;
use super::seniority::creation_time;
use super::{Admission, FormerMember, Location, Locations, Predecessor};
use crate::settings::Settings;
use raftwerk_wire::frame::{PeerHello, initial_members_checksum};
use raftwerk_wire::ids::NodeId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The limit on the peers' URLs in an introduction, which has to fit in an HTTP header.
const MAX_LISTED_PEERS: usize = 8;

/// Sent with each connection request. Releases up to 0.6.0 ignore it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Introduction {
    /// The sender's cluster, in hexadecimal.
    pub cluster: String,
    /// The sender.
    pub node: NodeId,
    /// Its URL.
    pub url: String,
    /// Whether it is the leader.
    pub leads: bool,
    /// Whether its cluster was created with `--bootstrap`.
    pub is_bootstrapped: bool,
    /// A member has run at the dialed address. It is not a guess, or only given to `member add`.
    pub knew_member: bool,
    /// That member was removed, or the address is a [`Predecessor`]'s. No hello follows.
    pub is_probe: bool,
    /// The URLs of the sender's oldest peers.
    pub peers: Vec<String>,
    /// The members that were removed recently.
    pub former: Vec<FormerMember>,
    /// The cluster from which the sender's was recovered.
    pub predecessor: Option<Predecessor>,
    /// Where the sender's directory runs.
    pub location: Option<Location>,
    /// Where the sender last saw the receiver's directory.
    pub expected: Option<Location>,
}

impl Introduction {
    /// Whether one of `urls` belongs to a current or former member of the sender's cluster.
    #[must_use]
    pub fn lists(&self, urls: &[String]) -> bool {
        let former = self.former.iter().map(|member| &member.url);
        let mut listed = self.peers.iter().chain(former).chain([&self.url]);
        listed.any(|listed| urls.iter().any(|url| is_same_address(url, listed)))
    }

    /// Whether the sender removed a member with the receiver's ID, but another disk. The driver
    /// then reports a data loss to the node.
    #[must_use]
    pub fn reports_data_loss(&self, ours: &PeerHello) -> bool {
        let mut former = self.former.iter();
        self.is_probe
            && self.cluster == ours.cluster.to_string()
            && former.any(|member| member.node == ours.node && member.disk != ours.disk)
    }

    /// Whether the receiver may look for its cluster at the sender's address. If the sender has seen
    /// a member move away from the receiver's address, it may belong to a copy of the cluster.
    #[must_use]
    pub fn invites(&self, ours: &PeerHello) -> bool {
        let mut removed = self.former.iter().filter(|member| !member.has_moved);
        self.is_probe && removed.any(|member| is_same_address(&member.url, &ours.url))
    }

    /// Whether to claim the address from a release up to 0.6.0 too. Such a node does not compare
    /// ages, and its cluster is presumably older than a dated one.
    #[must_use]
    pub fn claims_from_older_versions(&self) -> bool {
        self.knew_member && self.is_bootstrapped && creation_time(&self.cluster).is_none()
    }
}

/// The state from which a node introduces itself.
pub struct Dialer<'a> {
    /// Its hello.
    pub hello: &'a PeerHello,
    /// Its admission state.
    pub admission: &'a Admission,
    /// Its stored locations.
    pub locations: &'a Locations,
    /// Its copy of the settings.
    pub settings: &'a Settings,
    /// The published URL of each other member.
    pub peers: &'a BTreeMap<NodeId, String>,
    /// Whether it is the leader.
    pub leads: bool,
}

impl Dialer<'_> {
    /// The introduction for an attempt to reach `peer` at `url`.
    #[must_use]
    pub fn introduce(&self, peer: NodeId, url: &str) -> Introduction {
        Introduction {
            knew_member: self.admission.disk_of(peer).is_some()
                && self.peers.get(&peer).is_some_and(|known| known == url)
                && !self.admission.has_lost_data(),
            location: self
                .locations
                .own
                .clone()
                .filter(|_| !self.locations.is_unsaved),
            expected: self.locations.peers.get(&peer).cloned(),
            ..self.common()
        }
    }

    /// The addresses to probe every [`PROBE_INTERVAL`](super::PROBE_INTERVAL), each with the
    /// introduction to send there.
    #[must_use]
    pub fn probes(&self, unix_seconds: u64) -> Vec<(String, Introduction)> {
        let is_vacant = |url: &&String| {
            let mut in_use = self.peers.values().chain([&self.hello.url]);
            self.admission.is_participating() && !in_use.any(|member| is_same_address(member, url))
        };
        let mut probes = Vec::new();
        for url in self
            .locations
            .former_urls(unix_seconds)
            .iter()
            .filter(is_vacant)
        {
            let probe = Introduction {
                knew_member: true,
                is_probe: true,
                ..self.common()
            };
            // With several initial members, a wiped one waits for the others instead of serving.
            if probe.is_bootstrapped || self.began_with_one_node() {
                probes.push((url.clone(), probe));
            }
        }
        if let Some(predecessor) = &self.locations.predecessor
            && predecessor.is_recent(unix_seconds)
        {
            // Without `knew_member`, this does not lure the old cluster's wiped nodes into a copy.
            let probe = Introduction {
                is_probe: true,
                peers: predecessor.urls.clone(),
                ..self.common()
            };
            let urls = predecessor.urls.iter().filter(is_vacant);
            probes.extend(urls.map(|url| (url.clone(), probe.clone())));
        }
        probes
    }

    fn began_with_one_node(&self) -> bool {
        let former = self.locations.former.iter().map(|member| member.node);
        let mut ids = former.chain([NodeId(1)]);
        ids.any(|id| initial_members_checksum([id]) == self.hello.initial_members_checksum)
    }

    fn common(&self) -> Introduction {
        let cluster = self.hello.cluster.to_string();
        // A node that restarts without a quorum may have applied no settings.
        let may_lack_setting = self.settings.revision == 0 || creation_time(&cluster).is_some();
        Introduction {
            cluster,
            node: self.hello.node,
            url: self.hello.url.clone(),
            leads: self.leads,
            is_bootstrapped: self.settings.ranges.self_healing
                || (may_lack_setting && self.began_with_one_node()),
            peers: Vec::from_iter(self.peers.values().take(MAX_LISTED_PEERS).cloned()),
            former: self.locations.former.clone(),
            predecessor: self.locations.predecessor.clone(),
            ..Introduction::default()
        }
    }
}
