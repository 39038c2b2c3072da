//! Confirms that a leader has removed this node, before the node gives up its data.

use super::driver::{Directory, Network, Running};
use crate::admission::Monitor;
use crate::admission::joining::{has_removed, is_committed, leader_url};
use crate::admission::node_key::Keyring;
use raftwerk_core::Span;
use raftwerk_wire::client::Status;
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::peer_url::PeerUrl;

/// What a leader must show for its status to count.
pub(super) enum Evidence {
    /// Nothing.
    Status,
    /// A certificate, or one of these keys. An impostor may have a dead member's address.
    Proof(Option<Keyring>),
}

impl Evidence {
    /// `keyring` is `None` if the file is missing or corrupt.
    pub fn for_starting(needs_proof: bool, keyring: Option<Keyring>) -> Evidence {
        // A node that still awaits its first key can check no proof.
        let awaits_key = keyring.as_ref().is_some_and(|keyring| !keyring.has_key());
        match needs_proof && !awaits_key {
            true => Evidence::Proof(keyring),
            false => Evidence::Status,
        }
    }

    pub fn for_running(node: &impl Running) -> Evidence {
        match node.believes_removal() {
            true => Evidence::Status,
            false => Evidence::Proof(node.keyring()),
        }
    }
}

/// Returns the status of the leader at `address` once it has committed what `status` shows.
pub(super) async fn confirm<N: Network>(
    network: &N,
    id: NodeId,
    (address, status): (&N::Address, &Status),
    evidence: &Evidence,
) -> Option<Status> {
    let Evidence::Proof(keyring) = evidence else {
        let is_committed = is_removal_committed(network, address, status).await;
        return is_committed.then(|| status.clone());
    };
    let url = leader_url(status)?;
    let parsed = PeerUrl::parse(&url).ok()?;
    if !parsed.tls {
        let exchange = network.request_challenge(&parsed, id).await?;
        if !keyring.as_ref()?.recognizes(&exchange, status.node, &url) {
            return None;
        }
    }
    // The first status may have come from another address.
    let leader = network.survey(&[url]).await;
    let mut responses = leader.addresses.iter().zip(leader.round.members);
    let (address, proven) = responses.find(|(_, proven)| {
        (&proven.cluster, proven.node) == (&status.cluster, status.node)
            && proven.leader == Some(proven.node)
            // A rejected copy rejoins even while its ID is a member's.
            && has_removed(proven, id) == has_removed(status, id)
    })?;
    let is_committed = is_removal_committed(network, address, &proven).await;
    is_committed.then_some(proven)
}

/// Whether `leader` still has a quorum, and has committed a removal. Its status `before` shows the
/// removal but not the index of that entry, so the whole log as of `before` must be committed.
async fn is_removal_committed<N: Network>(
    network: &N,
    leader: &N::Address,
    before: &Status,
) -> bool {
    if !network.is_ready(leader).await {
        return false;
    }
    // Under load, the commit index always trails the last index. So give the leader time to commit,
    // and compare its new commit index with the earlier last index.
    network.sleep(Span(Monitor::INTERVAL.0 / 4)).await;
    let now = network.status(leader).await;
    now.is_ok_and(|now| is_committed(before, &now))
}

/// Stores where to rejoin, and makes the next start archive the data.
pub(super) fn prepare_rejoin<D: Directory>(
    dir: &D,
    known: Vec<String>,
    leader: Status,
) -> Result<(), D::Error> {
    let mut state = dir.join_state()?.unwrap_or_default();
    state.remember(known);
    state.remember(Vec::from_iter(
        leader.members.into_iter().map(|member| member.url),
    ));
    dir.store_join_state(&state)?;
    dir.schedule_archive()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_node_that_awaits_its_key_needs_no_proof() {
        let needs_proof =
            |keyring| matches!(Evidence::for_starting(true, keyring), Evidence::Proof(_));
        let empty = r#"{"cluster":"7","keys":[],"holders":[],"partners":[]}"#;
        assert!(!needs_proof(Some(serde_json::from_str(empty).unwrap())));
        assert!(needs_proof(None));
    }
}
