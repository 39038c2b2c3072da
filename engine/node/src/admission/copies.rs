//! How a node learns that its data directory is a copy of one that is in use.
//!
//! The driver then persists [`Locations::is_copy`] and stops the node. A copy that merely kept
//! retrying would take the original's place at its next restart. At its original address, the
//! directory rejoins, always under a new ID, because nobody can know that the other copy is gone.

use super::joining::{has_removed, is_former_member, leader_url, referrals};
use super::{Locations, Rejection, is_same_address};
use raftwerk_core::{ClusterId, Span, Time};
use raftwerk_wire::client::Status;
use raftwerk_wire::ids::NodeId;

/// How long a peer must keep hearing from another process. Its last messages may arrive late.
const DUPLICATE_PERIOD: Span = Span::millis(3_000);

/// How long a moved node waits for its peers to drop their connections to its old address.
const MOVE_TIMEOUT: Span = Span::millis(5_000);

/// Looks for the original before a node starts at a new address. Otherwise the copies of several
/// members would form a quorum of their own. For a rejected copy, it looks for a leader instead.
#[derive(Clone, Debug)]
pub struct MoveCheck {
    id: NodeId,
    cluster: String,
    deadline: Time,
    /// The node's URL, if it was rejected as a copy.
    rejoins_at: Option<String>,
    /// The addresses whose status to request in the next round.
    pub addresses: Vec<String>,
}

/// The result of one round of a [`MoveCheck`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MoveVerdict {
    /// Start the node.
    Moved,
    /// Run another round.
    Wait,
    /// The original is running.
    Copy,
    /// The node has lost its ID. If the leader at this index confirms its status, as for the
    /// [`Monitor`](super::Monitor), the node must not run with its outdated membership.
    /// Otherwise run another round.
    Removed(usize),
}

impl MoveCheck {
    /// Returns `None` if the node can start at `url` at once. `peers` are its stored addresses.
    #[must_use]
    pub fn new(
        now: Time,
        (id, cluster): (NodeId, ClusterId),
        url: &str,
        locations: &Locations,
        mut peers: Vec<String>,
    ) -> Option<MoveCheck> {
        // A node without peers cannot take another's place.
        if peers.is_empty() && !locations.is_copy {
            return None;
        }
        // Releases up to 0.6.0 recorded no location, so only the peers can lead to the original.
        if locations.own.is_some() && !locations.is_copy {
            peers.push(locations.moved_from(url)?.to_string());
        }
        Some(MoveCheck {
            id,
            cluster: cluster.to_string(),
            deadline: now + MOVE_TIMEOUT,
            rejoins_at: locations.is_copy.then(|| url.to_string()),
            addresses: peers,
        })
    }

    /// A rejected copy keeps its data until a leader can replace it.
    fn find_leader(&mut self, now: Time, url: &str, responses: &[Status]) -> MoveVerdict {
        let is_ours = |status: &Status| status.cluster == self.cluster;
        for referral in referrals(responses.iter().filter(|status| is_ours(status))) {
            if !self.addresses.contains(&referral.url) {
                self.addresses.push(referral.url);
            }
        }
        let leads = |status: &Status| is_ours(status) && status.leader == Some(status.node);
        let Some(index) = responses.iter().position(leads) else {
            return MoveVerdict::Wait;
        };
        // A cloned host may advertise its original's URL.
        let mut members = responses[index].members.iter();
        match members.any(|member| member.connected && is_same_address(&member.url, url)) {
            true if now >= self.deadline => MoveVerdict::Copy,
            true => MoveVerdict::Wait,
            false => MoveVerdict::Removed(index),
        }
    }

    /// Evaluates the responses of one round.
    pub fn on_round(&mut self, now: Time, responses: &[Status]) -> MoveVerdict {
        if let Some(url) = self.rejoins_at.clone() {
            return self.find_leader(now, &url, responses);
        }
        let is_ours = |status: &Status| status.cluster == self.cluster;
        let ours = responses.iter().filter(|status| is_ours(status));
        // An excluded process may merely have been started with the wrong directory.
        if ours
            .clone()
            .any(|status| status.node == self.id && status.exclusion.is_none())
        {
            return MoveVerdict::Copy;
        }
        if now >= self.deadline {
            return MoveVerdict::Moved;
        }
        let is_remover = |status: &Status| is_ours(status) && has_removed(status, self.id);
        if let Some(index) = responses.iter().position(is_remover) {
            return MoveVerdict::Removed(index);
        }
        let mut verdict = MoveVerdict::Moved;
        for status in ours.filter(|status| status.node != self.id) {
            let next = match status.members.iter().find(|member| member.id == self.id) {
                // The original may have moved too, or the connection may be about to time out.
                Some(member) if member.connected => Some(member.url.clone()),
                None if is_former_member(status, self.id) => leader_url(status),
                // The respondent may have just started, while its leader reaches the original.
                _ if status.leader != Some(status.node)
                    && leader_url(status).is_some_and(|url| !self.addresses.contains(&url)) =>
                {
                    leader_url(status)
                }
                _ => continue,
            };
            verdict = MoveVerdict::Wait;
            let next = next.filter(|url| !self.addresses.contains(url));
            self.addresses.extend(next);
        }
        verdict
    }
}

/// Tracks one peer's rejections. The driver resets it when that peer accepts a connection.
#[derive(Clone, Debug, Default)]
pub struct DuplicateCheck {
    first_rejection: Option<Time>,
}

impl DuplicateCheck {
    /// Returns whether the rejection proves that this node is a copy.
    pub fn on_rejected(&mut self, now: Time, rejection: Rejection) -> bool {
        match rejection {
            Rejection::Superseded => true,
            Rejection::Duplicate => {
                now.since(*self.first_rejection.get_or_insert(now)) >= DUPLICATE_PERIOD
            }
            Rejection::DataLost | Rejection::Other => false,
        }
    }
}
