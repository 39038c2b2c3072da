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
use super::seniority::creation_time;
use super::{Admission, HandshakeError, Introduction};
use raftwerk_core::Span;
use raftwerk_wire::frame::PeerHello;
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::peer_url::PeerUrl;
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// How often each member dials a former member's address. This is below the default election
/// timeout, so that a wiped first node stops before it acknowledges a write.
pub const PROBE_INTERVAL: Span = Span::millis(250);

/// How long a former member's address is remembered: seven days.
const FORMER_MEMBER_SECONDS: u64 = 7 * 24 * 3_600;

/// The limit on former members. The earliest removal is forgotten first.
const MAX_FORMER_MEMBERS: usize = 16;

/// The limit on peers' locations. The lowest ID is forgotten first.
const MAX_LOCATIONS: usize = 64;

/// Where a data directory runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Location {
    disk: u64,
    url: String,
    /// The number of its latest start.
    start: u64,
    /// The number of its first start at `url`.
    since: u64,
}

impl Location {
    /// Whether this directory cannot be a continuation of the one that was `seen`.
    fn conflicts_with(&self, seen: &Location) -> bool {
        self.disk == seen.disk && !is_same_address(&self.url, &seen.url) && self.since <= seen.start
    }
}

/// A member that was removed or has moved away. Its address may return with a new disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FormerMember {
    pub(super) node: NodeId,
    pub(super) disk: u64,
    pub(super) url: String,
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
    pub(super) urls: Vec<String>,
}

impl Predecessor {
    pub(super) fn is_recent(&self, unix_seconds: u64) -> bool {
        (self.recovered_at / 1_000).abs_diff(unix_seconds) < FORMER_MEMBER_SECONDS
    }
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
    /// Another directory runs as this node, so this one never starts again.
    pub is_copy: bool,
    pub(super) peers: BTreeMap<NodeId, Location>,
    pub(super) former: Vec<FormerMember>,
    pub(super) predecessor: Option<Predecessor>,
}

impl Locations {
    /// What a directory keeps when it is recovered from `cluster`. `peers` are its stored addresses.
    #[must_use]
    pub fn after_recovery(self, cluster: &str, peers: Vec<String>, unix_millis: u64) -> Locations {
        let unix_seconds = unix_millis / 1_000;
        let former = self.former_urls(unix_seconds);
        let earlier = self
            .predecessor
            .filter(|earlier| earlier.is_recent(unix_seconds));
        let mut urls = peers;
        urls.extend(self.own.map(|own| own.url));
        urls.extend(former);
        urls.extend(earlier.into_iter().flat_map(|earlier| earlier.urls));
        urls.truncate(MAX_FORMER_MEMBERS);
        // Even with a slow clock here, the old cluster must not count as created later.
        let created_at = creation_time(cluster).unwrap_or(0) as u64;
        Locations {
            predecessor: Some(Predecessor {
                recovered_at: unix_millis.max(created_at),
                urls,
            }),
            ..Locations::default()
        }
    }

    /// The URL of the previous run, if it is not `url`.
    pub(super) fn moved_from(&self, url: &str) -> Option<&str> {
        let previous = self.own.as_ref()?.url.as_str();
        (!is_same_address(previous, url)).then_some(previous)
    }

    /// Counts a start. Persist the result before dialing.
    pub fn on_start(&mut self, ours: &PeerHello, unix_seconds: u64) {
        let previous = self.own.take();
        self.remember_move(ours.node, previous.clone(), &ours.url, unix_seconds);
        let start = previous
            .as_ref()
            .map_or(1, |own| own.start.saturating_add(1));
        let unmoved = previous.filter(|own| is_same_address(&own.url, &ours.url));
        self.own = Some(Location {
            disk: ours.disk,
            url: ours.url.clone(),
            start,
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

    /// Records the introduction of a peer whose connection was accepted.
    pub fn on_accepted(&mut self, theirs: &Introduction, unix_seconds: u64) {
        if let Some(location) = &theirs.location
            && PeerUrl::parse(&location.url).is_ok()
        {
            let previous = self.peers.insert(theirs.node, location.clone());
            self.remember_move(theirs.node, previous, &location.url, unix_seconds);
        }
        if self.peers.len() > MAX_LOCATIONS {
            self.peers.pop_first();
        }
        // Members pass these on, because all that saw a removal may be replaced in turn.
        for member in &theirs.former {
            self.remember(member.clone());
        }
        if self.predecessor.is_none() {
            let offered = theirs.predecessor.clone();
            self.predecessor = offered.filter(|offered| offered.urls.len() <= MAX_FORMER_MEMBERS);
        }
    }

    /// Records that the node has stopped dialing a peer after [`Output::Peers`](crate::node::Output).
    pub fn on_peer_dropped(
        &mut self,
        admission: &Admission,
        node: NodeId,
        url: String,
        unix_seconds: u64,
    ) {
        if let Some(disk) = admission.disk_of(node) {
            self.remember(FormerMember {
                node,
                disk,
                url,
                has_moved: false,
                removed_at: unix_seconds,
            });
        }
    }

    /// Hosts may exchange addresses, so the one that a member has left may now be a wiped host's.
    fn remember_move(&mut self, node: NodeId, from: Option<Location>, to: &str, unix_seconds: u64) {
        if let Some(from) = from.filter(|from| !is_same_address(&from.url, to)) {
            self.remember(FormerMember {
                node,
                disk: from.disk,
                url: from.url,
                has_moved: true,
                removed_at: unix_seconds,
            });
        }
    }

    fn remember(&mut self, member: FormerMember) {
        let recency = |member: &FormerMember| (member.removed_at, member.node);
        let has_address = |known: &FormerMember| is_same_address(&known.url, &member.url);
        self.former
            .retain(|known| !has_address(known) || recency(known) >= recency(&member));
        if PeerUrl::parse(&member.url).is_ok() && !self.former.iter().any(has_address) {
            self.former.push(member);
            self.former.sort_by_key(|member| Reverse(recency(member)));
            self.former.truncate(MAX_FORMER_MEMBERS);
        }
    }

    /// The addresses of the members that were removed recently.
    #[must_use]
    pub fn former_urls(&self, unix_seconds: u64) -> Vec<String> {
        let former = self.former.iter();
        former
            .filter(|member| member.removed_at.abs_diff(unix_seconds) < FORMER_MEMBER_SECONDS)
            .map(|member| member.url.clone())
            .collect()
    }
}
