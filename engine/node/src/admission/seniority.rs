//! Which of two clusters yields when they meet at one address.
//!
//! `--bootstrap` on a new disk creates a second cluster, and wiped nodes may then join it. The first
//! cluster keeps dialing its current and former members, and each attempt claims that address. A
//! node stops serving if all of the following hold:
//!
//! 1. Its command could be that of the claimant's member: it has `--bootstrap`, or its `--join`
//!    names one of the claimant's addresses. A restart without these flags is the override.
//! 2. The claimant's cluster is older. At its predecessor's addresses, a recovered cluster is as old
//!    as the recovery, so a recovered copy never stops the original.
//! 3. The claimant leads, or this node's cluster has one voter or has just been created. So a
//!    leftover node cannot stop an established cluster.

use super::{Introduction, StartFlags, StartMode};
use raftwerk_core::ClusterId;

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
pub(super) fn creation_time(cluster: &str) -> Option<u128> {
    let id = u128::from_str_radix(cluster, 16).ok()?;
    (id >> DATED_BIT == 1).then_some(id % (1 << TIME_BITS))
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
    /// The `--join` addresses, both as given and resolved.
    pub join: Vec<String>,
}

/// What a node knows about its own cluster when a claim arrives.
#[derive(Clone, Copy, Debug)]
pub(super) struct Tenure {
    /// The node started this run with an empty log.
    pub started_empty: bool,
    /// That was less than a minute ago.
    pub is_new: bool,
    pub voters: usize,
}

impl Origin {
    /// Whether this node must stop serving because of another cluster's connection attempt.
    pub(super) fn yields_to(&self, claim: &Introduction, tenure: Tenure) -> bool {
        let is_creator = self.flags.mode == StartMode::Bootstrap && self.created_cluster;
        let may_be_wiped_member = is_creator || (self.flags.rejoins() && claim.lists(&self.join));
        if claim.cluster == self.cluster || !may_be_wiped_member {
            return false;
        }
        let is_unestablished = tenure.voters == 1 || (is_creator && tenure.is_new);
        if !claim.knew_member {
            let predecessor = claim.predecessor.as_ref().filter(|_| claim.is_probe);
            let is_younger = predecessor
                .zip(creation_time(&self.cluster))
                .is_some_and(|(theirs, ours)| u128::from(theirs.recovered_at) < ours);
            // A leftover test copy leads too, so that carries no weight here.
            return is_younger && is_unestablished;
        }
        // This process has held the address since it created its cluster, so the claimant's member
        // was here earlier, whatever the clocks say.
        let was_created_here = is_creator && tenure.started_empty;
        if !claim.is_bootstrapped {
            return was_created_here && claim.leads;
        }
        let theirs = creation_time(&claim.cluster);
        let Some(ours) = creation_time(&self.cluster) else {
            // Neither age may be known. Then only a quorum outweighs a sole voter.
            return is_creator && theirs.is_none() && claim.leads && tenure.voters <= 1;
        };
        let is_younger = was_created_here || theirs.is_none_or(|theirs| theirs < ours);
        is_younger && (claim.leads || is_unestablished)
    }
}
