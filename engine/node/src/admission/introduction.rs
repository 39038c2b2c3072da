//! What a node says about itself and its cluster, in addition to its hello.

use super::address::is_same_address;
use super::seniority::creation_time;
use super::{Admission, FormerMember, Location, Locations, Predecessor, Verdicts};
use crate::settings::Settings;
use raftwerk_core::Index;
use raftwerk_wire::frame::{PeerHello, initial_members_checksum};
use raftwerk_wire::ids::NodeId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The limit on the peers' URLs in an introduction, which has to fit in an HTTP header.
const MAX_LISTED_PEERS: usize = 8;

/// Sent with each connection request, and with the response to another cluster.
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
    /// Whether it has had a leader in this run.
    pub has_seen_leader: bool,
    /// Its `commitIndex` in `main`, or 0 if it runs release 0.11.0.
    pub commit: u64,
    /// Whether its cluster was created with `--bootstrap`.
    pub is_bootstrapped: bool,
    /// A member has run at the dialed address, and is not known to have moved. The address is not a
    /// guess, or only given to `member add`.
    pub knew_member: bool,
    /// When that member arrived there, in Unix milliseconds, or 0 if that is unknown.
    pub member_since: u64,
    /// No hello follows: see [`Dialer::probes`].
    pub is_probe: bool,
    /// The URLs of the sender's oldest peers.
    pub peers: Vec<String>,
    /// When each of them arrived there, as in `member_since`.
    pub arrivals: Vec<u64>,
    /// The members that were removed or have moved recently.
    pub former: Vec<FormerMember>,
    /// The cluster from which the sender's was recovered.
    pub predecessor: Option<Predecessor>,
    /// Where the sender's directory runs.
    pub location: Option<Location>,
    /// Where the sender last saw the receiver's directory.
    pub expected: Option<Location>,
    /// What the sender has decided about other clusters.
    pub verdicts: Verdicts,
    /// Where the sender last saw its cluster's first node, if that is a member. It is not sent.
    #[serde(skip)]
    pub first_url: Option<String>,
    /// The sender or that node has ever changed its address. It is not sent.
    #[serde(skip)]
    pub has_moved: bool,
}

impl Introduction {
    /// Whether one of `urls` belongs to a current or removed member of the sender's cluster.
    #[must_use]
    pub fn lists(&self, urls: &[String]) -> bool {
        let removed = self.former.iter().filter(|member| !member.has_moved);
        let former = removed.map(|member| &member.url);
        let mut listed = self.peers.iter().chain(former).chain([&self.url]);
        listed.any(|listed| urls.iter().any(|url| is_same_address(url, listed)))
    }

    /// Whether the receiver's node has to evaluate this as a [`Meeting`](super::Meeting).
    #[must_use]
    pub fn concerns_rival(&self, ours: &PeerHello) -> bool {
        self.cluster != ours.cluster.to_string() || self.verdicts != Verdicts::default()
    }

    /// Whether the sender's cluster was recovered from that of `other`.
    pub(super) fn succeeds(&self, other: &Introduction) -> bool {
        let predecessor = self.predecessor.as_ref();
        predecessor.is_some_and(|old| old.clusters.contains(&other.cluster))
    }

    /// Whether the sender's directory was recovered at the address where it runs.
    pub(super) fn was_recovered_here(&self) -> bool {
        let own = self.predecessor.as_ref().and_then(|old| old.urls.first());
        own.is_some_and(|own| is_same_address(own, &self.url))
    }

    /// Whether a current or removed peer of the sender has had `url` since before `unix_millis`.
    pub(super) fn held_before(&self, url: &str, unix_millis: u64) -> bool {
        let removed = self.former.iter().filter(|member| !member.has_moved);
        let mut held = self
            .peers
            .iter()
            .zip(&self.arrivals)
            .chain(removed.map(|member| (&member.url, &member.arrived_at)));
        held.any(|(held, since)| is_same_address(held, url) && *since < unix_millis)
    }

    /// Whether the sender's clients may mistake the cluster that has sent `response` for their own.
    pub(super) fn contests(&self, response: &Introduction) -> bool {
        let predecessor = self.predecessor.as_ref().filter(|_| self.is_probe);
        self.knew_member
            || predecessor
                .is_some_and(|old| Some(old.recovered_at) < creation_time(&response.cluster))
    }

    /// Since when the sender's cluster has held the dialed address, in Unix milliseconds. Returns
    /// `None` if the sender cannot know that it still does.
    pub(super) fn held_since(&self) -> Option<u64> {
        if !self.knew_member {
            // At any other address, the sender may be a test copy, which misses the original's moves.
            let old = self.predecessor.as_ref()?;
            let is_in_place = old.urls.iter().any(|url| is_same_address(url, &self.url));
            return is_in_place.then_some(old.recovered_at);
        }
        // Its peers may be moving too, and have yet to start.
        let is_moving = !self.leads
            && !self.has_seen_leader
            && self.location.as_ref().is_some_and(Location::has_just_moved);
        let created_at = creation_time(&self.cluster).unwrap_or(0);
        (!is_moving).then_some(self.member_since.max(created_at))
    }

    /// Whether other members may know of a move that happened while the sender was down. With only
    /// one peer, there is no other member to wait for.
    pub(super) fn may_have_missed_move(&self) -> bool {
        !self.has_seen_leader && self.peers.len() > 1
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

    /// The sender's `commitIndex`, if it counts entries of the receiver's own log. The driver then
    /// reports it to the node.
    #[must_use]
    pub fn commit_for(&self, ours: &PeerHello) -> Option<Index> {
        // An operator can give a new cluster the `--cluster` of an earlier one, whose members may
        // still run. They have never seen this disk.
        let former = self.former.iter().map(|member| member.disk);
        let mut disks = former.chain(self.expected.iter().map(|location| location.disk));
        let is_same_log = self.cluster == ours.cluster.to_string()
            && (creation_time(&self.cluster).is_some() || disks.any(|disk| disk == ours.disk));
        is_same_log.then_some(Index(self.commit))
    }

    /// Whether the receiver may look for its cluster at the sender's address. If the sender has seen
    /// a member move away from the receiver's address, it may belong to a copy of the cluster.
    #[must_use]
    pub fn invites(&self, ours: &PeerHello) -> bool {
        let mut removed = self.former.iter().filter(|member| !member.has_moved);
        self.is_probe
            && self.cluster == ours.cluster.to_string()
            && removed.any(|member| is_same_address(&member.url, &ours.url))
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
    /// Whether it has had a leader in this run.
    pub has_seen_leader: bool,
    /// Its `commitIndex` in `main`.
    pub commit: Index,
}

impl Dialer<'_> {
    /// The introduction for an attempt to reach `peer` at `url`.
    #[must_use]
    pub fn introduce(&self, peer: NodeId, url: &str) -> Introduction {
        Introduction {
            knew_member: self.admission.disk_of(peer).is_some()
                && self.peers.get(&peer).is_some_and(|known| known == url)
                && !self.admission.has_lost_data()
                && self.locations.may_claim(peer, url),
            member_since: self.locations.arrival(peer, url),
            location: self
                .locations
                .own
                .clone()
                .filter(|_| !self.locations.is_unsaved),
            expected: self.locations.peers.get(&peer).cloned(),
            ..self.common()
        }
    }

    /// The response to a dialer that may belong to another cluster.
    #[must_use]
    pub fn respond(&self) -> Introduction {
        let own = self.locations.own.as_ref();
        let first = match self.hello.node {
            NodeId(1) => own,
            _ => self.locations.peers.get(&NodeId(1)),
        };
        Introduction {
            peers: Vec::new(),
            former: Vec::new(),
            arrivals: Vec::new(),
            first_url: first
                .filter(|_| self.peers.contains_key(&NodeId(1)))
                .map(|first| first.url.clone()),
            has_moved: own.into_iter().chain(first).any(Location::has_moved),
            ..self.common()
        }
    }

    /// The addresses to probe every [`PROBE_INTERVAL`](super::PROBE_INTERVAL), each with the
    /// introduction to send there: those of removed members and of the [`Predecessor`]. A node of
    /// an accidental cluster tells its peers instead.
    #[must_use]
    pub fn probes(&self, unix_seconds: u64) -> Vec<(String, Introduction)> {
        let rival = self.admission.verdicts().yielded_to.as_ref();
        if rival.is_some_and(|rival| !rival.is_successor) {
            let notice = Introduction {
                is_probe: true,
                ..self.respond()
            };
            return Vec::from_iter(self.peers.values().map(|url| (url.clone(), notice.clone())));
        }
        let is_vacant = |url: &&String| {
            let mut in_use = self.peers.values().chain([&self.hello.url]);
            self.admission.is_participating() && !in_use.any(|member| is_same_address(member, url))
        };
        let mut probes = Vec::new();
        let removed = self.locations.removed(unix_seconds);
        for member in removed.filter(|member| is_vacant(&&member.url)) {
            let probe = Introduction {
                knew_member: true,
                member_since: member.arrived_at,
                is_probe: true,
                ..self.common()
            };
            // With several initial members, a wiped one waits for the others instead of serving.
            if probe.is_bootstrapped || self.began_with_one_node() {
                probes.push((member.url.clone(), probe));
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
            // What this cluster's own members have done at an address takes precedence.
            let urls = predecessor
                .urls
                .iter()
                .filter(is_vacant)
                .filter(|url| self.locations.former_at(url).is_none());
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
        let peers = self
            .peers
            .iter()
            .filter(|(peer, url)| !self.locations.has_released(**peer, url))
            .take(MAX_LISTED_PEERS);
        Introduction {
            cluster,
            node: self.hello.node,
            url: self.hello.url.clone(),
            leads: self.leads,
            has_seen_leader: self.has_seen_leader,
            commit: self.commit.0,
            is_bootstrapped: self.settings.ranges.self_healing
                || (may_lack_setting && self.began_with_one_node()),
            arrivals: Vec::from_iter(
                peers
                    .clone()
                    .map(|(peer, url)| self.locations.arrival(*peer, url)),
            ),
            peers: Vec::from_iter(peers.map(|(_, url)| url.clone())),
            verdicts: self.admission.verdicts().clone(),
            former: self.locations.former.clone(),
            predecessor: self.locations.predecessor.clone(),
            ..Introduction::default()
        }
    }
}
