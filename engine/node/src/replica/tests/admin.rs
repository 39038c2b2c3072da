//! Membership changes and leadership transfers.

use super::*;
use crate::admission::PeerSet;
use crate::members::MembershipError;
use raftwerk_wire::client::MemberChange;
use raftwerk_wire::ids::NodeId;
use std::assert_matches;
use std::collections::BTreeSet;

#[test]
fn transfer_does_not_overtake_batched_writes() {
    let mut harness = Harness::leading(ReplicaOptions {
        batch_writes: true,
        ..ReplicaOptions::default()
    });
    // The first put is proposed at once. The second stays in the batcher for up to 2 ms, because
    // the first is not committed yet. `waiting_count` counts only proposed requests.
    for _ in 0..2 {
        harness.request(put());
        harness.drain();
        assert_eq!(harness.replica.waiting_count(), 1, "one round is in flight");
    }
    assert_eq!(harness.replica.deadline(), harness.now + Span::millis(2));
    // The transfer makes the batcher propose the second put. The transfer itself then fails,
    // because there is no other voter.
    harness.request(ReplicaRequest::Admin(AdminRequest::Transfer(None)));
    harness.drain();
    assert_eq!(harness.replica.waiting_count(), 2);
    let rejected = AdminOutcome::Rejected(Refusal::NoTarget);
    assert_eq!(harness.serve(), Some(Reply::Admin(rejected)));
}

#[test]
fn only_leader_validates_membership_change() {
    let remove =
        || ReplicaRequest::Admin(AdminRequest::Change(MemberChange::Remove { id: NodeId(1) }));
    let mut harness = Harness::new(ReplicaOptions::default());
    assert_matches!(
        harness.call(remove()),
        Some(Reply::Admin(AdminOutcome::Rejected(
            Refusal::NotLeader { .. }
        )))
    );
    harness.elect();
    let impossible = AdminOutcome::Invalid(MembershipError::LastVoter(NodeId(1)));
    assert_eq!(harness.call(remove()), Some(Reply::Admin(impossible)));
}

/// A removed node disconnects after two election timeouts, unless a new leader's membership lists
/// it again first. `observe` returns the removal flag to persist, and `update` the new peers.
#[test]
fn removed_node_leaves_unless_removal_is_lost() {
    let harness = Harness::leading(ReplicaOptions::default());
    let now = harness.now;
    let view = harness.replica.raft().view();
    let timeout = view.config().timing.election_max;
    let mut peers = PeerSet::new(false);
    assert_eq!(peers.update(now, view), Some(BTreeSet::from([NodeId(1)])));
    assert_eq!(peers.observe(now, view, &Output::Removed), Some(true));
    assert_eq!(peers.update(now + timeout, view), None);
    let late = now + timeout + timeout;
    assert_eq!(peers.clone().update(late, view), Some(BTreeSet::new()));
    let members = Output::Members {
        membership: view.membership().unwrap().clone().into(),
        committed: false,
    };
    assert_eq!(peers.observe(now, view, &members), Some(false));
    assert_eq!(peers.update(late, view), None);
}
