//! Whether `--bootstrap` has created a cluster by accident.
//!
//! `--bootstrap` on a new disk creates a second cluster. The first one keeps dialing its current and
//! removed members, and each attempt *claims* that address. A cluster is accidental if its first
//! node still runs where it was created, and an older cluster has held that address since before.
//! A member that moves releases its address, and claims no other until it has met that peer again.
//!
//! These rules are frozen. A case that they miss gets a warning or a line in the manual, not a rule.

use super::{Introduction, PROBE_INTERVAL, StartFlags, Tenure};
use raftwerk_core::{ClusterId, Span};
use raftwerk_wire::peer_url::{LOOKUP_REUSE, PeerUrl};

/// A dated cluster ID consists of this bit, 35 random bits, and the creation time.
const DATED_BIT: u32 = 79;
const TIME_BITS: u32 = 44;

/// The ID of a cluster that `--bootstrap` creates. Like a ULID it includes the time, so any two
/// nodes can compare their clusters' ages without a quorum.
#[must_use]
pub fn dated_cluster_id(unix_millis: u64, random: u64) -> ClusterId {
    let random = (u128::from(random) << TIME_BITS) % (1 << DATED_BIT);
    let time = u128::from(unix_millis) % (1 << TIME_BITS);
    ClusterId((1 << DATED_BIT) | random | time)
}

/// The creation time in a hexadecimal cluster ID. Releases up to 0.6.0 recorded none.
pub(super) fn creation_time(cluster: &str) -> Option<u64> {
    let id = u128::from_str_radix(cluster, 16).ok()?;
    (id >> DATED_BIT == 1).then_some((id % (1 << TIME_BITS)) as u64)
}

/// How a running node came to be in its cluster.
#[derive(Clone, Debug, Default)]
pub struct Origin {
    /// The flags of this run.
    pub flags: StartFlags,
    /// Its cluster, in hexadecimal.
    pub cluster: String,
    /// See [`JoinState::has_created`](super::joining::JoinState::has_created).
    pub created_cluster: bool,
    /// The URL that it advertises.
    pub url: String,
}

impl Origin {
    /// How long after this node's start its former peers have reached it, if they can.
    pub(crate) fn contact_time(&self) -> Span {
        Span(2 * PROBE_INTERVAL.0 + self.lookup_time().0)
    }

    /// How long they may keep dialing its name's previous address.
    pub(super) fn lookup_time(&self) -> Span {
        match PeerUrl::parse(&self.url) {
            Ok(url) if url.has_host_name() && url.host() != "localhost" => {
                Span(LOOKUP_REUSE.as_micros() as u64)
            }
            _ => Span(0),
        }
    }

    /// Whether `claim` shows that this node's cluster was created in place of the claimant's member.
    /// `ours` is this node's response.
    pub(super) fn is_accidental(
        &self,
        claim: &Introduction,
        ours: &Introduction,
        tenure: &Tenure,
    ) -> bool {
        let Some(held_since) = claim.held_since() else {
            return false;
        };
        let created_at = creation_time(&self.cluster);
        let is_younger = created_at.is_some_and(|created_at| held_since < created_at);
        // A recovered node leads by itself, so that says nothing about the old members.
        let has_quorum = claim.leads && claim.knew_member;
        if !self.created_cluster {
            // The first node may be gone. A learner may not know of a restore yet, and cannot serve alone.
            return tenure.is_voter
                && has_quorum
                && claim.is_bootstrapped
                && is_younger
                && ours
                    .first_url
                    .as_ref()
                    .zip(created_at)
                    .is_some_and(|(url, created_at)| claim.held_before(url, created_at));
        }
        // This process has held the address since it created its cluster, so the claimant's member
        // was here earlier, whatever the clocks say.
        let was_created_here = claim.knew_member && tenure.age.is_some();
        if claim.knew_member && !claim.is_bootstrapped {
            return was_created_here && has_quorum;
        }
        if created_at.is_none() {
            // Neither age may be known. Then only a quorum outweighs a sole voter.
            return creation_time(&claim.cluster).is_none() && has_quorum && tenure.voters <= 1;
        }
        // A leftover node cannot stop a cluster that has grown.
        (was_created_here || is_younger) && (has_quorum || tenure.voters == 1)
    }
}
