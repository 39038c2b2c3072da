//! Where each data directory runs, and where removed members ran.
//!
//! A copy has its original's disk ID, so it looks like a node that has moved. To tell them apart, a
//! directory counts its starts, and its peers remember the last one that they saw. A real move
//! continues that count:
//!
//! ```text
//! start:     1    2    3    4
//! moved:     A -- A -- A -- B     at B since start 4: accepted, and A is rejected from now on
//! copied:    A -- A -- A
//!                  \-- B          at B since start 3, which the peers saw at A: rejected
//! ```
//!
//! A copy of a running node also continues the count, and `copies` detects it.

use super::address::is_same_address;
use super::rivals::is_cluster_id;
use super::seniority::creation_time;
use super::{Admission, HandshakeError, Introduction};
use raftwerk_core::{LogId, Span};
use raftwerk_wire::frame::PeerHello;
use raftwerk_wire::ids::{GroupId, NodeId, ReplicaId};
use raftwerk_wire::peer_url::PeerUrl;
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// How often each member dials a removed member's address. A sole voter leaves time for two probes,
/// so that a wiped first node stops before it acknowledges a write.
pub const PROBE_INTERVAL: Span = Span::millis(250);

/// How long a former member's address is remembered: seven days.
const FORMER_MEMBER_SECONDS: u64 = 7 * 24 * 3_600;

/// The limit on former members. See [`Locations::evict_former`].
const MAX_FORMER_MEMBERS: usize = 16;

/// The limit on peers' locations. The lowest ID that is no longer needed is forgotten first.
pub const MAX_LOCATIONS: usize = 64;

/// Where a data directory runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Location {
    pub(super) disk: u64,
    pub(super) url: String,
    /// The number of its latest start.
    start: u64,
    /// The number of its first start at `url`.
    since: u64,
    /// The time of that start, in Unix milliseconds. Releases up to 0.7.0 recorded none.
    #[serde(default)]
    arrived_at: u64,
}

impl Location {
    /// The URL that it advertises.
    #[must_use]
    pub fn url(&self) -> &str {
        &self.url
    }

    pub(super) fn has_moved(&self) -> bool {
        self.since > 1
    }

    pub(super) fn has_just_moved(&self) -> bool {
        self.has_moved() && self.since == self.start
    }

    /// The record that `node` has moved away from here.
    fn vacated(self, node: NodeId, unix_seconds: u64) -> FormerMember {
        FormerMember {
            node,
            disk: self.disk,
            url: self.url,
            arrived_at: self.arrived_at,
            removed_at: unix_seconds,
            has_moved: true,
        }
    }

    /// Whether this directory cannot be a continuation of the one that was `seen`.
    fn conflicts_with(&self, seen: &Location) -> bool {
        self.disk == seen.disk && !is_same_address(&self.url, &seen.url) && self.since <= seen.start
    }
}

/// The last member that has left an address. A removed one may return there with a new disk. One
/// that has moved has released the address, which its peers pass on to those that were down.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FormerMember {
    pub(super) node: NodeId,
    pub(super) disk: u64,
    pub(super) url: String,
    /// As in its [`Location`].
    #[serde(default)]
    pub(super) arrived_at: u64,
    /// In Unix seconds.
    removed_at: u64,
    #[serde(default)]
    pub(super) has_moved: bool,
}

/// The addresses of the cluster from which `raftwerk recover` has created this one. That cluster may
/// still run there, because the recovered directory may have been a copy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Predecessor {
    /// In Unix milliseconds. Only a cluster that was created later yields.
    pub(super) recovered_at: u64,
    /// The recovered directory's own address comes first.
    pub(super) urls: Vec<String>,
    /// Its ID, and those of its own predecessors. Releases up to 0.7.0 recorded none.
    #[serde(default)]
    pub(super) clusters: Vec<String>,
}

impl Predecessor {
    pub(super) fn is_recent(&self, unix_seconds: u64) -> bool {
        (self.recovered_at / 1_000).abs_diff(unix_seconds) < FORMER_MEMBER_SECONDS
    }
}

/// Proof that a directory is an old copy of itself: a peer had a newer log than a replica that took
/// itself for the only voter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewerLog {
    pub(crate) group: GroupId,
    pub(crate) replica: ReplicaId,
    pub(crate) position: LogId,
}

/// The locations that a node knows. The driver persists them after each change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Locations {
    /// This directory's location.
    pub own: Option<Location>,
    /// This start could not be persisted, so peers must not learn of it.
    #[serde(skip)]
    pub is_unsaved: bool,
    /// Another directory has run as this node, so this one never uses its ID again.
    pub is_copy: bool,
    /// Where this directory ran before a move that no peer has accepted yet.
    unconfirmed_move_from: Option<String>,
    pub(super) peers: BTreeMap<NodeId, Location>,
    /// The peers that have not connected since this directory moved. They may be moving too.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    unseen_since_move: BTreeSet<NodeId>,
    pub(super) former: Vec<FormerMember>,
    pub(super) predecessor: Option<Predecessor>,
    /// At most one for each group.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub newer_logs: Vec<NewerLog>,
}

impl Locations {
    /// Carries out [`Output::NewerLog`](crate::node::Output::NewerLog).
    pub fn on_newer_log(&mut self, newer: NewerLog) {
        self.newer_logs.retain(|known| known.group != newer.group);
        self.newer_logs.push(newer);
    }

    /// What a directory keeps when it is recovered from `cluster`. `peers` are its stored addresses.
    #[must_use]
    pub fn after_recovery(self, cluster: &str, peers: Vec<String>, unix_millis: u64) -> Locations {
        let unix_seconds = unix_millis / 1_000;
        let former = Vec::from_iter(self.removed(unix_seconds).map(|member| member.url.clone()));
        let mut clusters = vec![cluster.to_string()];
        clusters.extend(
            self.predecessor
                .iter()
                .flat_map(|earlier| earlier.clusters.clone()),
        );
        clusters.truncate(MAX_FORMER_MEMBERS);
        let earlier = self
            .predecessor
            .filter(|earlier| earlier.is_recent(unix_seconds));
        let mut urls = Vec::from_iter(self.own.map(|own| own.url));
        urls.extend(peers);
        urls.extend(former);
        urls.extend(earlier.into_iter().flat_map(|earlier| earlier.urls));
        urls.truncate(MAX_FORMER_MEMBERS);
        // Even with a slow clock here, the old cluster must not count as created later.
        let created_at = creation_time(cluster).unwrap_or(0);
        Locations {
            predecessor: Some(Predecessor {
                recovered_at: unix_millis.max(created_at),
                urls,
                clusters,
            }),
            ..Locations::default()
        }
    }

    /// Whether the cluster from which this directory was recovered used TLS.
    #[must_use]
    pub fn predecessor_used_tls(&self) -> bool {
        let url = self.predecessor.as_ref().and_then(|old| old.urls.first());
        url.is_some_and(|url| url.starts_with("https://"))
    }

    /// Forgets the predecessor's other addresses, where no host has `--bootstrap`.
    pub fn release_old_peers(&mut self) {
        if let Some(old) = &mut self.predecessor {
            old.urls.truncate(1);
        }
    }

    /// The URL of the previous run, if it is not `url`.
    #[must_use]
    pub fn moved_from(&self, url: &str) -> Option<&str> {
        let previous = self.own.as_ref()?.url.as_str();
        (!is_same_address(previous, url)).then_some(previous)
    }

    /// Whether this directory ran at `url` when a peer last accepted it.
    #[must_use]
    pub fn is_original_address(&self, url: &str) -> bool {
        // Release 0.7.0 did not record where a rejected copy came from.
        let own = self
            .own
            .as_ref()
            .filter(|own| own.arrived_at != 0 || !own.has_just_moved());
        let original = self
            .unconfirmed_move_from
            .as_ref()
            .or(own.map(|own| &own.url));
        original.is_some_and(|original| is_same_address(original, url))
    }

    /// The addresses that a removed `node` releases if it rejoins at another one.
    #[must_use]
    pub fn into_own_addresses(mut self, node: NodeId) -> Vec<FormerMember> {
        self.former
            .retain(|member| member.node == node && member.has_moved);
        self.former.extend(self.own.map(|own| own.vacated(node, 0)));
        self.former
    }

    /// Counts a start. `earlier` are the node's addresses under its previous ID. Persist the result
    /// before dialing.
    pub fn on_start(&mut self, ours: &PeerHello, earlier: &[FormerMember], unix_millis: u64) {
        let unix_seconds = unix_millis / 1_000;
        if let Some(from) = self.moved_from(&ours.url).map(str::to_string) {
            self.unconfirmed_move_from.get_or_insert(from);
            self.unseen_since_move = self.peers.keys().copied().collect();
        }
        let previous = self.own.take();
        for member in earlier {
            if previous.is_none() && !is_same_address(&member.url, &ours.url) {
                self.remember(FormerMember {
                    removed_at: unix_seconds,
                    ..member.clone()
                });
            }
        }
        self.remember_move(ours.node, previous.clone(), &ours.url, unix_seconds);
        // The members are not known yet.
        self.evict_former(|_| true);
        let start = previous
            .as_ref()
            .map_or(1, |own| own.start.saturating_add(1));
        let unmoved = previous.filter(|own| is_same_address(&own.url, &ours.url));
        self.own = Some(Location {
            disk: ours.disk,
            url: ours.url.clone(),
            start,
            arrived_at: unmoved.as_ref().map_or(unix_millis, |own| own.arrived_at),
            since: unmoved.map_or(start, |own| own.since),
        });
    }

    /// Checks that both sides of an incoming connection are the directories that the other knows.
    pub(super) fn check(&self, theirs: &Introduction) -> Result<(), HandshakeError> {
        let conflicts = |location: Option<&Location>, seen| {
            location
                .zip(seen)
                .is_some_and(|(location, seen)| location.conflicts_with(seen))
        };
        let expected = theirs.expected.as_ref();
        let is_dialer_copy = conflicts(theirs.location.as_ref(), self.peers.get(&theirs.node));
        // A node that has itself moved may be the copy, and must not stop the originals.
        let has_moved = expected.is_some_and(|seen| self.moved_from(&seen.url).is_some());
        if conflicts(self.own.as_ref(), expected) || (is_dialer_copy && has_moved) {
            Err(HandshakeError::CopiedCluster)
        } else if is_dialer_copy {
            Err(HandshakeError::Superseded(theirs.node))
        } else {
            Ok(())
        }
    }

    /// Records the introduction of a peer whose connection was accepted. `needed` is as for
    /// [`Admission::check_peer`]: without a member's location, this node would accept an outdated
    /// copy of that member's directory as a voter.
    pub fn on_accepted(
        &mut self,
        theirs: &Introduction,
        unix_seconds: u64,
        needed: impl Fn(NodeId) -> bool,
    ) {
        self.unconfirmed_move_from = None;
        self.unseen_since_move.remove(&theirs.node);
        if let Some(location) = &theirs.location
            && PeerUrl::parse(&location.url).is_ok()
        {
            let previous = self.peers.insert(theirs.node, location.clone());
            self.remember_move(theirs.node, previous, &location.url, unix_seconds);
            self.evict_former(&needed);
        }
        while self.peers.len() > MAX_LOCATIONS
            && let Some(evicted) = self.peers.keys().copied().find(|id| !needed(*id))
        {
            self.peers.remove(&evicted);
        }
        // Members pass these on, because all that saw a removal may be replaced in turn.
        for member in &theirs.former {
            self.remember(member.clone());
            self.evict_former(&needed);
        }
        // Another member may have used the address while this peer was stopped. The peer is there
        // now, so that member's departure has not released it.
        if let Some(location) = &theirs.location
            && let Some(last) = self.former_at(&location.url)
            && last.node != theirs.node
        {
            let visited_at = last.arrived_at;
            if let Some(seen) = self.peers.get_mut(&theirs.node) {
                seen.arrived_at = seen.arrived_at.max(visited_at.saturating_add(1));
            }
        }
        if self.predecessor.is_none() {
            let offered = theirs.predecessor.clone();
            self.predecessor = offered.filter(|offered| {
                offered.urls.len().max(offered.clusters.len()) <= MAX_FORMER_MEMBERS
                    && offered
                        .clusters
                        .iter()
                        .all(|cluster| is_cluster_id(cluster))
            });
        }
    }

    /// Records that the node has stopped dialing a peer after [`Output::Peers`](crate::node::Output).
    pub fn on_peer_dropped(
        &mut self,
        admission: &Admission,
        node: NodeId,
        url: String,
        unix_seconds: u64,
        needed: impl Fn(NodeId) -> bool,
    ) {
        if let Some(disk) = admission.disk_of(node)
            && self.may_claim(node, &url)
        {
            self.remember(FormerMember {
                node,
                disk,
                arrived_at: self.arrival(node, &url),
                url,
                has_moved: false,
                removed_at: unix_seconds,
            });
            self.evict_former(needed);
        }
    }

    /// When `peer` arrived at `url`, or 0 if it has not been seen there.
    pub(super) fn arrival(&self, peer: NodeId, url: &str) -> u64 {
        let seen = self
            .peers
            .get(&peer)
            .filter(|seen| is_same_address(&seen.url, url));
        seen.map_or(0, |seen| seen.arrived_at)
    }

    pub(super) fn former_at(&self, url: &str) -> Option<&FormerMember> {
        self.former
            .iter()
            .find(|member| is_same_address(&member.url, url))
    }

    /// Whether `peer`, or a member that came after it, has moved away from `url`.
    pub(super) fn has_released(&self, peer: NodeId, url: &str) -> bool {
        self.former_at(url).is_some_and(|last| {
            let arrival = self.arrival(peer, url);
            last.has_moved
                && (last.arrived_at > arrival || (last.node, last.arrived_at) == (peer, arrival))
        })
    }

    /// Whether this node can still vouch that `url` belongs to `peer`.
    pub(super) fn may_claim(&self, peer: NodeId, url: &str) -> bool {
        !self.has_released(peer, url) && !self.unseen_since_move.contains(&peer)
    }

    /// The newest node whose directory was created at the address of `peer`, and still runs there.
    /// `local` is this node. One that has moved there may merely have exchanged addresses with `peer`.
    #[must_use]
    pub fn replacement_of(&self, peer: NodeId, local: NodeId) -> Option<NodeId> {
        let url = &self.peers.get(&peer)?.url;
        let nodes = self
            .peers
            .iter()
            .chain(self.own.iter().map(|own| (&local, own)));
        let newer = nodes
            .filter(|(id, new)| **id > peer && !new.has_moved() && is_same_address(&new.url, url));
        newer
            .map(|(id, _)| *id)
            .max()
            .filter(|_| !self.has_released(peer, url))
    }

    fn remember_move(&mut self, node: NodeId, from: Option<Location>, to: &str, unix_seconds: u64) {
        if let Some(from) = from.filter(|from| !is_same_address(&from.url, to)) {
            self.remember(from.vacated(node, unix_seconds));
        }
    }

    fn remember(&mut self, member: FormerMember) {
        let recency = |member: &FormerMember| (member.removed_at, member.node);
        // Members learn of a departure at different times, but agree on who arrived last.
        let order = |member: &FormerMember| {
            (
                member.arrived_at,
                member.has_moved && member.arrived_at != 0,
                recency(member),
            )
        };
        let has_address = |known: &FormerMember| is_same_address(&known.url, &member.url);
        self.former
            .retain(|known| !has_address(known) || order(known) >= order(&member));
        if PeerUrl::parse(&member.url).is_ok() && !self.former.iter().any(has_address) {
            self.former.push(member);
            self.former.sort_by_key(|member| Reverse(recency(member)));
        }
    }

    /// Forgets the earliest departures beyond the limit. A `needed` member's latest move stays for
    /// its seven days, because a peer that has missed it would go on claiming the old address. Such
    /// moves get at most half of the table, so that new removals are always probed.
    fn evict_former(&mut self, needed: impl Fn(NodeId) -> bool) {
        while self.former.len() > MAX_FORMER_MEMBERS {
            let former = &self.former;
            let must_stay = |index: usize| {
                let member = &former[index];
                member.has_moved
                    && needed(member.node)
                    && former[0].removed_at.abs_diff(member.removed_at) < FORMER_MEMBER_SECONDS
                    && former[..index]
                        .iter()
                        .all(|later| later.node != member.node)
            };
            let mut older_half = MAX_FORMER_MEMBERS / 2..former.len();
            let evicted = older_half.rfind(|index| !must_stay(*index));
            let evicted = evicted.unwrap_or(former.len() - 1);
            self.former.remove(evicted);
        }
    }

    fn recent(&self, unix_seconds: u64) -> impl Iterator<Item = &FormerMember> {
        self.former
            .iter()
            .filter(move |member| member.removed_at.abs_diff(unix_seconds) < FORMER_MEMBER_SECONDS)
    }

    /// The members that were removed recently, and have not turned up elsewhere.
    pub(super) fn removed(&self, unix_seconds: u64) -> impl Iterator<Item = &FormerMember> {
        self.recent(unix_seconds).filter(|member| !member.has_moved)
    }

    /// The addresses that members have left recently.
    #[must_use]
    pub fn former_urls(&self, unix_seconds: u64) -> Vec<String> {
        self.recent(unix_seconds)
            .map(|member| member.url.clone())
            .collect()
    }
}
