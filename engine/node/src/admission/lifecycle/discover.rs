//! Runs a [`Discovery`] in rounds, until a node without `--id` has an ID and a cluster.

use super::driver::{Network, Starting};
use super::{Exit, JOIN_TIMEOUT, Lifecycle, follow};
use crate::admission::joining::{Assignment, Discovery, JoinDecision, JoinState};
use raftwerk_core::{ClusterId, Span};
use raftwerk_wire::ids::NodeId;

/// The delay between rounds.
const ROUND_INTERVAL: Span = Span::millis(200);

/// A cluster that had a member at this address dials it within this time.
const QUIET_PERIOD: Span = Span(3 * ROUND_INTERVAL.0);

enum Round {
    Assigned(Assignment),
    /// The text is a log line that says what the node awaits.
    Waiting(String),
}

impl Lifecycle {
    /// Resumes from the `state` of an earlier attempt, if there is one. The result is stored.
    pub(super) async fn discover<H: Starting>(
        &self,
        state: Option<JoinState>,
        host: &H,
    ) -> Result<Assignment, H::Error> {
        let mut discovery = Discovery {
            state: match state {
                Some(state) => state,
                None => JoinState::new(&self.url, host.random()?),
            },
            url: self.url.clone(),
            expect: self.expect,
            cluster: self.flags.cluster,
            join: self.join.clone(),
            resolved_join: self.resolved_join.clone(),
            is_protected: self.is_protected,
            ..Discovery::default()
        };
        host.search(async |network| {
            host.store_join_state(&discovery.state)?;
            host.publish(&discovery);
            // If the wait has a deadline, missing it must count as a failed start.
            if discovery.waits_indefinitely() {
                host.notify_ready();
            }
            if self.stands_by {
                network.info(
                    "standing by: this node is not a member, and --keep-size keeps it from joining",
                );
                return std::future::pending().await;
            }
            let started_at = network.now();
            let mut last_logged = String::new();
            loop {
                let reason = match round(&mut discovery, network, host).await? {
                    Round::Assigned(assignment) => {
                        discovery.state.assignment = Some(assignment.clone());
                        host.store_join_state(&discovery.state)?;
                        return Ok(assignment);
                    }
                    Round::Waiting(reason) => reason,
                };
                let waited = network.now().since(started_at);
                if waited >= JOIN_TIMEOUT && !discovery.waits_indefinitely() {
                    return Err(Exit::Timeout(format!("cannot join: this node {reason}")).into());
                }
                if reason != last_logged && (self.expect.is_some() || waited >= QUIET_PERIOD) {
                    network.info(&reason);
                    if discovery.waits_indefinitely() {
                        host.notify_waiting(&reason);
                    }
                    last_logged = reason;
                }
                network.sleep(ROUND_INTERVAL).await;
            }
        })
        .await
    }
}

/// Polls the known addresses once, and acts on the result.
async fn round<H: Starting>(
    discovery: &mut Discovery,
    network: &H::Network,
    host: &H,
) -> Result<Round, H::Error> {
    let mut survey = network.survey(&discovery.addresses()).await;
    discovery.claim = host.claim();
    let referrals = discovery.referrals(&survey.round);
    follow(network, &mut survey, &referrals).await;
    let new_cluster_id = ClusterId(host.random()?.into());
    Ok(match discovery.decide(&survey.round, new_cluster_id) {
        JoinDecision::Wait(reason) => Round::Waiting(reason),
        JoinDecision::Start(assignment) => Round::Assigned(assignment),
        JoinDecision::Refuse(err) => return Err(Exit::Flags(format!("cannot join: {err}")).into()),
        // Other nodes will rely on the plan, so store it first.
        JoinDecision::Plan(plan, message) => {
            discovery.state.plan = plan;
            host.store_join_state(&discovery.state)?;
            host.publish(discovery);
            Round::Waiting(message.to_string())
        }
        JoinDecision::RequestId(indexes) => {
            let mut failure = String::new();
            for index in indexes {
                let address = &survey.addresses[index];
                let status = &survey.round.members[index];
                match reserve_id(network, address, &status.cluster).await {
                    Ok(id) => return Ok(Round::Assigned(Assignment::new(id, status))),
                    Err(err) => {
                        let cluster = &status.cluster;
                        failure =
                            format!("waits for an id from cluster {cluster}: {address}: {err}");
                    }
                }
            }
            Round::Waiting(failure)
        }
    })
}

/// Another cluster may have taken over the address since the survey, and its IDs are not free here.
async fn reserve_id<N: Network>(
    network: &N,
    member: &N::Address,
    cluster: &str,
) -> Result<NodeId, String> {
    let id = network.reserve_id(member).await?;
    let responder = network.status(member).await?.cluster;
    if responder != cluster {
        return Err(format!("it now belongs to cluster {responder}"));
    }
    Ok(id)
}
