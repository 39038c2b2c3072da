//! Membership changes (paper 6, thesis 4).

mod change_steps;
mod leaving;
mod lost_promotion;
mod outsiders;
mod rules;

use crate::kit::*;
use raftwerk_core::trace::{FollowerReason, IgnoreReason, Kind, Role, Step, VoteRefusal};
use raftwerk_core::*;

fn voters(ids: &[u64]) -> Members {
    Members::of_voters(ids.iter().map(|id| NodeId(*id)))
}

fn with_learners(ids: &[u64], learners: &[u64]) -> Members {
    Members {
        learners: learners.iter().map(|id| NodeId(*id)).collect(),
        ..voters(ids)
    }
}

/// S1 leads, and all nodes know that the whole log is committed.
fn stable_cluster(size: u64) -> Cluster {
    let mut cluster = Cluster::new(size);
    cluster.elect(S1);
    cluster.fire_heartbeat_timer(S1);
    cluster.deliver_all();
    cluster
}

/// S1 leads voters 1 to 3; S4 and S5 are learners that have everything.
fn cluster_with_learners() -> Cluster {
    let mut cluster = stable_cluster(3);
    cluster.join(S4);
    cluster.join(S5);
    cluster
        .reconfigure(S1, Ticket(900), &with_learners(&[S1, S2, S3], &[S4, S5]))
        .expect("accepted");
    cluster.run_for(Span::millis(120));
    assert!(
        cluster
            .outcomes(S1)
            .iter()
            .any(|(ticket, _)| *ticket == 900)
    );
    // Forget the outcome of this setup request, so that tests see only their own.
    cluster
        .nodes
        .get_mut(&S1)
        .expect("present")
        .completed
        .clear();
    cluster
}

/// Whether the request with this ticket has committed.
fn committed(cluster: &Cluster, id: u64, ticket: Ticket) -> bool {
    let outcomes = cluster.outcomes(id);
    outcomes
        .iter()
        .any(|(settled, outcome)| *settled == ticket.0 && matches!(outcome, Outcome::Committed(_)))
}

fn addressed_to(ids: &'static [u64]) -> impl Fn(&Message) -> bool {
    move |message| ids.contains(&message.to.0)
}

/// The kind of each membership entry that this node appended as leader, in order.
fn steps(cluster: &Cluster, id: u64) -> Vec<Step> {
    let step = |kind: &Kind| match kind {
        Kind::AppendedMembership { step, .. } => Some(*step),
        _ => None,
    };
    cluster
        .node(id)
        .events
        .iter()
        .filter_map(|event| step(&event.kind))
        .collect()
}

/// No two nodes applied different entries at one index.
fn state_machines_agree(cluster: &Cluster) -> bool {
    let ids: Vec<u64> = cluster.nodes.keys().copied().collect();
    ids.iter().all(|a| {
        ids.iter().all(|b| {
            let a = &cluster.node(*a).applied;
            let b = &cluster.node(*b).applied;
            a.iter().zip(b).all(|(left, right)| left == right)
        })
    })
}

/// S1 is changing the voters from {1, 2, 3} to {1, 4, 5}. Returns the index of the joint entry,
/// which is still in flight.
fn joint_cluster() -> (Cluster, Index) {
    let mut cluster = cluster_with_learners();
    cluster
        .reconfigure(S1, Ticket(1), &voters(&[S1, S4, S5]))
        .expect("accepted");
    assert!(cluster.members(S1).is_joint());
    let entry = cluster.view(S1).last().index;
    (cluster, entry)
}
