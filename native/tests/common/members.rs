//! Reads and waits for a cluster's membership.

use super::{Cluster, wait_until};
use raftwerk_wire::client::MemberList;

/// Short election timeouts, for tests that wait for several elections.
pub const TIMING: [&str; 6] = [
    "--heartbeat-ms",
    "50",
    "--election-ms-min",
    "300",
    "--election-ms-max",
    "600",
];

/// Long election timeouts keep the leader in place on a busy host. A test needs them if it expects a
/// request to succeed at once, because a leader change makes the outcome unknown.
pub const STABLE_TIMING: [&str; 2] = ["--election-ms-min=1500", "--election-ms-max=2000"];

pub async fn members(cluster: &Cluster, id: u64) -> Option<MemberList> {
    cluster.client(id).try_json("/v1/cluster/members").await
}

pub fn of_kind(list: &MemberList, kind: &str) -> Vec<u64> {
    let matching = list.members.iter().filter(|member| member.kind == kind);
    matching.map(|member| member.id.0).collect()
}

#[derive(Clone, Copy)]
pub struct Voters<'a>(pub &'a [u64]);

#[derive(Clone, Copy)]
pub struct Learners<'a>(pub &'a [u64]);

/// Waits until a node lists exactly these voters and learners.
pub async fn wait_for_members(
    cluster: &Cluster,
    id: u64,
    Voters(voters): Voters<'_>,
    Learners(learners): Learners<'_>,
) -> MemberList {
    let probe = async || members(cluster, id).await.unwrap_or_default();
    wait_until(probe, |list| {
        of_kind(list, "voter") == voters && of_kind(list, "learner") == learners
    })
    .await
}
