//! Runs a [`Monitor`] in rounds, until a running node has lost its ID.

use super::driver::{Directory, Network, Running};
use super::removal::{self, Evidence};
use super::{Lifecycle, follow};
use crate::admission::joining::referrals;
use crate::admission::{Monitor, REMOVED};
use futures_util::future::{Either, join, select};
use raftwerk_core::ClusterId;
use raftwerk_wire::client::Status;
use raftwerk_wire::client::health::Severity;
use raftwerk_wire::ids::NodeId;
use std::pin::pin;

impl Lifecycle {
    /// Returns once the process must restart, to join as a new node.
    ///
    /// # Errors
    /// The data directory is a copy, or cannot be written.
    pub async fn monitor<R: Running>(
        &self,
        identity: (NodeId, ClusterId),
        network: &impl Network,
        node: &R,
    ) -> Result<(), R::Error> {
        let copy = pin!(node.copy_detected());
        let removal = pin!(self.wait_for_removal(network, node));
        let leader = match select(copy, removal).await {
            Either::Left((is_at_original_address, _)) => {
                // The next start looks for a leader.
                if self.rejoins_as_copy(is_at_original_address) {
                    return Ok(());
                }
                return Err(self.exit_as_copy(identity, node).into());
            }
            Either::Right((leader, _)) => leader,
        };
        if self.flags.rejoins() {
            return removal::prepare_rejoin(node, node.known_addresses(), leader);
        }
        if node.exclusion().is_none() {
            network.warn(REMOVED);
        }
        let problem = Severity::Degraded.problem("not_participating", REMOVED, "");
        node.report(Some(problem.on(identity.0)));
        std::future::pending().await
    }

    /// Waits until the leader confirms that this node's removal is committed, and returns its status.
    async fn wait_for_removal(&self, network: &impl Network, node: &impl Running) -> Status {
        let mut monitor = Monitor::default();
        let mut recorded = None;
        loop {
            network.sleep(Monitor::INTERVAL).await;
            let is_protected = !node.believes_removal();
            if recorded != Some(is_protected) && record_protection(node, is_protected).is_ok() {
                recorded = Some(is_protected);
            }
            let Some(local) = node.status().await else {
                continue;
            };
            // Such a node already says what to do.
            if node.has_lost_data() || (local.removed && !self.flags.rejoins()) {
                node.report(None);
                continue;
            }
            let known = node.known_addresses();
            if let Some((join_urls, mut others)) =
                monitor.addresses(network.now(), &local, &self.join, known)
            {
                others.retain(|url| !join_urls.contains(url));
                let (at_join, mut all) =
                    join(network.survey(&join_urls), network.survey(&others)).await;
                all.addresses.extend(at_join.addresses);
                all.round.members.extend_from_slice(&at_join.round.members);
                let responses = all.round.members.iter();
                let next = referrals(responses.filter(|status| status.cluster == local.cluster));
                follow(network, &mut all, &next).await;
                let statuses = all.round.members;
                if let Some(index) = monitor.on_round(&local, &at_join.round.members, &statuses)
                    && let report = (&all.addresses[index], &statuses[index])
                    && let evidence = Evidence::for_running(node)
                    && let Some(leader) =
                        removal::confirm(network, local.node, report, &evidence).await
                {
                    return leader;
                }
            }
            node.report(monitor.problem(network.now(), &local));
        }
    }
}

/// Stores [`JoinState::is_protected`](crate::admission::joining::JoinState::is_protected). A removed
/// node needs it after it has archived its settings.
fn record_protection<D: Directory>(dir: &D, is_protected: bool) -> Result<(), D::Error> {
    let mut state = dir.join_state()?.unwrap_or_default();
    if state.is_protected == is_protected {
        return Ok(());
    }
    state.is_protected = is_protected;
    dir.store_join_state(&state)
}
