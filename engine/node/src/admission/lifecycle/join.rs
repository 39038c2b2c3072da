//! A running node asks to be added as a learner, which the autopilot or an operator may promote.

use super::driver::{AddError, Network, Running};
use super::{Exit, Lifecycle, RETRY_DELAY};
use crate::admission::{AfterRejection, JoinRequest};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use raftwerk_core::{ClusterId, Span};
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::problem::ErrorKind;
use std::collections::{BTreeMap, BTreeSet};

/// A new member logs a warning if no leader has contacted it within this time.
const LEADER_CONTACT_WARNING: Span = Span::millis(10_000);

impl Lifecycle {
    /// Requests to be added, and retries until this node is a member.
    ///
    /// # Errors
    /// Its ID or URL belongs to another member, or it has lost its data.
    pub async fn join<N: Network>(
        &self,
        identity: (NodeId, ClusterId),
        request: JoinRequest,
        network: &N,
        node: &impl Running,
    ) -> Result<(), Exit> {
        let (id, _) = identity;
        // A repeated failure is logged only once.
        let mut logged_resolve_errors = BTreeSet::new();
        let mut last_error_by_url = BTreeMap::new();
        'retry: loop {
            let is_member = node.members().is_some_and(|members| members.contains(&id));
            if request == JoinRequest::Unconfirmed && is_member {
                return Ok(());
            }
            let (addresses, failures) = network.resolve(&node.known_addresses()).await;
            for reason in failures {
                if logged_resolve_errors.insert(reason.clone()) {
                    network.info(&reason);
                }
            }
            // Send concurrently, so that a hung node delays nothing. The request is idempotent.
            let mut requests = FuturesUnordered::new();
            for address in addresses {
                // A host name may also resolve to this node's own address.
                if address.to_string() != self.url {
                    requests.push(self.request_addition(identity, address, network));
                }
            }
            let mut errors = Vec::new();
            while let Some((url, result)) = requests.next().await {
                let (kind, reason) = match result {
                    Ok(()) => break 'retry,
                    Err(AddError::Rejected(kind, reason)) => (kind, reason),
                    Err(AddError::Temporary(reason)) => {
                        errors.push((url, reason));
                        continue;
                    }
                };
                match self.applicant(id).on_rejected(request, kind) {
                    AfterRejection::Retry => errors.push((url, reason)),
                    AfterRejection::Done => return Ok(()),
                    AfterRejection::Fail if kind == ErrorKind::UrlInUse => {
                        return Err(Exit::Flags(format!("cannot join: {reason}")));
                    }
                    AfterRejection::Fail => {
                        return Err(Exit::Data(format!("cannot join: {reason}")));
                    }
                }
            }
            for (url, reason) in errors {
                if last_error_by_url.get(&url) != Some(&reason) {
                    network.info(&format!("asked {url} to add this node: {reason}"));
                    last_error_by_url.insert(url, reason);
                }
            }
            network.sleep(RETRY_DELAY).await;
        }
        network.info("joined the cluster");
        self.wait_for_leader(network, node).await
    }

    /// Asks the node at one address. Returns that address too.
    async fn request_addition<N: Network>(
        &self,
        (id, cluster): (NodeId, ClusterId),
        address: N::Address,
        network: &N,
    ) -> (String, Result<(), AddError>) {
        let result = async {
            // Another cluster may have taken over the address.
            let status = network
                .status(&address)
                .await
                .map_err(AddError::Temporary)?;
            if status.cluster != cluster.to_string() {
                return Err(AddError::Temporary(format!(
                    "it belongs to cluster {}, and this node to {cluster}",
                    status.cluster
                )));
            }
            let result = network.add_member(&address, id, &self.url).await;
            let Err(AddError::Rejected(ErrorKind::Unauthenticated, _)) = result else {
                return result;
            };
            let status = network
                .status(&address)
                .await
                .map_err(AddError::Temporary)?;
            match self.applicant(id).on_unauthenticated(&self.url, &status) {
                Some(advice) => Err(AddError::Temporary(advice)),
                None => Ok(()),
            }
        };
        let result = result.await;
        (address.to_string(), result)
    }

    /// Waits until a leader has sent the membership to this newly added node.
    async fn wait_for_leader(
        &self,
        network: &impl Network,
        node: &impl Running,
    ) -> Result<(), Exit> {
        let warn_at = network.now() + LEADER_CONTACT_WARNING;
        let mut has_warned = false;
        while node.members().is_none() {
            if !has_warned && network.now() >= warn_at {
                has_warned = true;
                if node.has_seen_leader() {
                    network.info("still waiting for the leader's snapshot or log");
                } else {
                    network.warn(&format!(
                        "no leader has reached this node yet. Peers connect to {}; check \
                         --advertise and --listen",
                        self.url
                    ));
                }
            }
            // A peer has seen this ID with another disk, so the node can never take part under it.
            if node.has_lost_data()
                && let Some(reason) = node.exclusion()
            {
                return Err(Exit::Data(reason));
            }
            network.sleep(RETRY_DELAY).await;
        }
        Ok(())
    }
}
