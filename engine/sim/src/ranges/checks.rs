//! Invariants across groups, in addition to each group's own checks.
//!
//! Always: an acknowledged write is in the group that the latest map routes its key to, no voter is
//! destroyed before its range is retired, and no range is reconciled against a long-outdated map
//! (`world::process`).
//!
//! Once the cluster is idle: every key migration has ended, every replica has every acknowledged
//! write, retired ranges have no replicas, and placement has converged.

use super::writers::AckedWrite;
use super::{Cluster, ClusterError, Event, MIN_NODES, MachineState};
use crate::base::placement::autoscaling_minimum;
use crate::world::clients::OperationOutcome::{Failed, Unknown};
use crate::world::node::Stage;
use raftwerk_kv::Store;
use raftwerk_node::node::MAIN;
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::ranges::{Health, KeyRange, REPLICAS};

impl Cluster {
    /// Checks the invariants that must hold after every tick. The keys are split into ranges, each
    /// with its own Raft group, and `self.map()` is the routing table.
    pub(super) fn check(&self) -> Result<(), ClusterError> {
        self.check_replaced_groups()?;
        for group in &self.world.groups {
            let number = group.number;
            if let Some(violation) = group.violation() {
                return Err(ClusterError::InGroup(
                    number,
                    format!(
                        "{} in group {number}: {}",
                        violation.check, violation.detail
                    ),
                ));
            }
            // A voter's data must not be destroyed while its group is in use. That ends when a
            // forced recovery replaces the group, or its range is retired.
            if group.replaced_at.is_some() || self.map().is_retired(number) {
                continue;
            }
            let members = group.members();
            for id in members.voters.iter().chain(&members.outgoing) {
                if group.nodes[id.0 as usize - 1].stage == Stage::Destroyed {
                    return Err(ClusterError::InGroup(
                        number,
                        format!("{id} votes in group {number}, but was destroyed"),
                    ));
                }
            }
        }
        // Every acknowledged write must still be reachable through the routing table.
        for AckedWrite { key, group, .. } in &self.writers.acked_writes {
            let owner = self.map().group_of(key.as_bytes());
            if owner != *group {
                return Err(ClusterError::InGroup(
                    *group,
                    format!("{key} was written in group {group}, and is hidden by group {owner}"),
                ));
            }
        }
        Ok(())
    }

    /// Whether every Raft group has a leader, and the cluster has no work left: no request, key
    /// migration, replica move or membership change is pending.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.busy_reason().is_none()
    }

    /// The first unmet condition of [`is_idle`](Self::is_idle).
    fn busy_reason(&self) -> Option<&'static str> {
        let view = self.view();
        // The machine has no work left, and the failure detector reports its real state.
        let is_idle_with_correct_health = |machine: &MachineState| {
            let health = if self.is_up(machine.id) {
                Health::Steady
            } else {
                Health::Dead
            };
            let process = &self.world.machines[machine.id.index()].process;
            let is_idle = process.as_ref().is_none_or(|process| process.is_idle());
            let is_busy = machine.is_stopping || (self.is_up(machine.id) && !is_idle);
            view.health(machine.id) == health && !is_busy
        };
        // A range has converged if none of its replicas is moving to another node, and its leader
        // reports a committed membership (`settled`) that needs no further change.
        let is_converged = |range: &KeyRange| {
            let report = view.report(range.group).filter(|report| report.settled);
            let is_moving = range.moving != 0;
            !is_moving && report.is_some_and(|report| view.next_step(report).is_none())
        };
        // `main` is the Raft group whose leader edits the routing table and places replicas.
        Some(if view.leader.is_none() {
            "`main` has no leader"
        } else if !self.queued_changes.is_empty() {
            "a range change stays queued"
        } else if view.map.migration.is_some() {
            "a key migration does not end"
        } else if self.world.is_forwarding() {
            "a forwarded call does not end"
        } else if view.map.generation != self.map().generation {
            "the leader of `main` has a stale range map"
        } else if !view.map.ranges.iter().all(is_converged) {
            "the members of a range do not converge"
        } else if view
            .decide(autoscaling_minimum(self.world.main().setup()))
            .is_some()
        {
            "placement does not complete its next step"
        } else if !view
            .leader
            .is_some_and(|leader| self.is_idle_leader(leader))
        {
            "the leader of `main` stays busy"
        } else if !self.machines.iter().all(is_idle_with_correct_health) {
            "a node stays busy, or its reported health is wrong"
        } else {
            return None;
        })
    }

    /// Waits until the cluster is idle and has converged. The error names the unmet condition.
    fn wait_until_settled(&mut self) -> Result<(), ClusterError> {
        let unmet = |cluster: &Cluster| {
            if let Some(reason) = cluster.busy_reason() {
                Some(reason)
            } else if cluster.writers.waiting.iter().any(Option::is_some) {
                Some("a write gets no response")
            } else if !cluster.has_all_writes() {
                Some("an acknowledged write is lost")
            } else if !cluster.has_retired_all() {
                Some("a node misses a key migration, or keeps a retired replica")
            } else {
                None
            }
        };
        self.run_until(&|cluster| unmet(cluster).is_none());
        self.wait_result(unmet(self))
    }

    /// Heals the cluster, waits until it is idle, writes to every range, and checks everything.
    ///
    /// # Errors
    /// The violation.
    pub fn finish(&mut self) -> Result<(), ClusterError> {
        self.heal();
        let stopping_count = |cluster: &Cluster| {
            cluster
                .machines
                .iter()
                .filter(|machine| machine.is_stopping)
                .count()
        };
        // Wait for the nodes that have asked to leave the cluster, one at a time. A node whose
        // request is denied shuts down anyway, but stays a member. `heal` restarts that node,
        // because removing the next node may need its vote.
        while stopping_count(self) > 0 {
            let before = stopping_count(self);
            self.wait("a node neither leaves nor stops", &|cluster| {
                stopping_count(cluster) < before
            })?;
            self.heal();
        }
        self.wait_until_settled()?;
        // Every range must still accept a write.
        for range in self.map().ranges.clone() {
            let before = self.totals.written;
            let node = range.replicas[0].node;
            // A key just above the range's lower bound.
            let key = format!("{}0", range.from);
            let write = Event::Write { node, key };
            self.act(write.clone())?;
            self.wait_until_settled()?;
            // A writer whose session was evicted opens a new one with its next write.
            let first_writer = 1;
            let group = self.group(range.group);
            let last = group.last_operation(first_writer);
            if group.evicted_sessions() > 0
                && let Some(Failed("op.session_expired") | Unknown("op.session_expired")) =
                    last.map(|operation| &operation.outcome)
            {
                self.act(write)?;
                self.wait_until_settled()?;
            }
            if self.totals.written == before {
                return Err(ClusterError::Stalled(format!(
                    "range {} accepts no write",
                    range.name
                )));
            }
        }
        self.groups()
            .for_each(|group| self.group_mut(group).check_everything());
        self.check()?;
        self.check_placement()
    }

    /// Runs until a condition holds.
    ///
    /// # Errors
    /// The violation, or `timeout_message` if the condition does not hold within a simulated
    /// minute.
    pub fn wait(
        &mut self,
        timeout_message: &str,
        condition: &dyn Fn(&Cluster) -> bool,
    ) -> Result<(), ClusterError> {
        let is_met = self.run_until(condition);
        self.wait_result((!is_met).then_some(timeout_message))
    }

    /// Turns the end of a wait into a result. `unmet` describes the condition that did not come
    /// true in time, if any.
    fn wait_result(&self, unmet: Option<&str>) -> Result<(), ClusterError> {
        match (&self.violation, unmet) {
            (Some(violation), _) => Err(violation.clone()),
            (None, None) => Ok(()),
            _ if self.is_out_of_ids() => Err(ClusterError::OutOfReplicaIds),
            (None, Some(unmet)) => {
                Err(ClusterError::Stalled(format!("{unmet}: {:?}", self.view())))
            }
        }
    }

    /// Whether every node knows of all key migrations, and has destroyed its replicas of retired
    /// ranges.
    fn has_retired_all(&self) -> bool {
        let map = self.map();
        let knows_all_migrations = |node: NodeId| {
            let known = &self.view_of(node).map;
            known.migration_count == map.migration_count && known.migration.is_none()
        };
        self.nodes()
            .all(|(node, _)| knows_all_migrations(node) && !self.has_retired_replica(node))
    }

    /// Whether a node still has a replica of a range that no longer exists.
    #[must_use]
    pub fn has_retired_replica(&self, node: NodeId) -> bool {
        let groups = self.world.groups.iter();
        let retired = groups
            .filter(|group| group.replaced_at.is_none() && self.map().is_retired(group.number));
        let mut replicas = retired.flat_map(|group| &group.nodes);
        replicas.any(|replica| {
            replica.machine_id == node
                && !matches!(replica.stage, Stage::Planned | Stage::Destroyed)
        })
    }

    /// Whether every replica has every acknowledged write to its group.
    fn has_all_writes(&self) -> bool {
        self.writers.acked_writes.iter().all(|write| {
            let group = self.group(write.group);
            let has_write = |store: &Store| {
                let item = store.get(write.key.as_bytes());
                item.is_some_and(|item| item.mod_revision >= write.revision)
            };
            // A group that is not a range is `main`, which has a replica on every node.
            let Some(range) = self.map().group(write.group) else {
                return self
                    .nodes()
                    .all(|(id, _)| group.store(id.0).is_some_and(has_write));
            };
            let mut voters = range.target_voters().into_iter();
            voters.all(|id| group.store(id.0).is_some_and(has_write))
        })
    }

    /// Checks an idle cluster's placement: replica counts, balance, and an odd number of voters in
    /// `main`.
    fn check_placement(&self) -> Result<(), ClusterError> {
        let map = self.map();
        let node_count = self.nodes().count();
        let eligible_nodes: Vec<NodeId> = self
            .nodes()
            .map(|(id, _)| id)
            .filter(|id| map.label(*id).accepts_replicas())
            .collect();
        // A range has as many replicas as the eligible nodes allow, and its group's voters match
        // the routing table.
        let is_placed = |range: &KeyRange| {
            let replica_count = eligible_nodes
                .iter()
                .filter(|node| range.replica_on(**node).is_some())
                .count();
            let voters = self.group(range.group).members().voters;
            let is_fully_replicated = replica_count == REPLICAS.min(eligible_nodes.len());
            // With only two eligible nodes, a range may keep a single replica: two replicas would
            // not tolerate a failure either.
            let stays_single = replica_count == 1 && eligible_nodes.len() == 2;
            // No replica may remain on an ineligible node, unless it is the range's only replica.
            let has_no_extra_replica = range.replicas.len() == replica_count.max(1);
            (is_fully_replicated || stays_single)
                && has_no_extra_replica
                && voters.iter().copied().eq(range.target_voters())
        };
        // The nodes' replica counts must differ by at most one, unless zones or ranges that cannot
        // move restrict the placement.
        let replicas_per_node = || {
            eligible_nodes
                .iter()
                .map(|node| map.groups_on(*node).count())
        };
        let may_move = |range: &KeyRange| !range.pinned && range.replicas.len() > 1;
        let has_no_zones = self.world.main().initial_setup.zones == Some(0);
        let is_unconstrained = has_no_zones && map.ranges.iter().all(may_move);
        let fewest_replicas = replicas_per_node().min().unwrap_or(0);
        let is_unbalanced = replicas_per_node().any(|count| count > fewest_replicas + 1);
        // `main`, the Raft group with a replica on every node, must have the largest odd number of
        // voters that the nodes allow, up to seven. For example, six nodes need five voters.
        let voter_count = self.group(MAIN).members().voters.len();
        let has_wrong_voter_count =
            voter_count.is_multiple_of(2) || voter_count + 1 < node_count.min(7);
        let problem = if !map.ranges.iter().all(is_placed) {
            "a range has the wrong replicas"
        } else if is_unconstrained && is_unbalanced {
            "the replicas are not spread evenly"
        } else if !self.world.main().setup().keeps_voters
            && node_count >= MIN_NODES
            && has_wrong_voter_count
        {
            "the voters do not follow the nodes"
        } else if node_count < MIN_NODES.min(self.world.main().initial_setup.nodes as usize) {
            "too few nodes are left"
        } else {
            return Ok(());
        };
        Err(ClusterError::Violation(format!(
            "{problem}: {:?}",
            self.view()
        )))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::setup::Setup;

    /// The error that the final checks report after `corrupt` has tampered with a healthy cluster.
    fn failure_after(corrupt: impl Fn(&mut Cluster)) -> String {
        let zones = 0;
        let nodes = 3;
        let seed = 1;
        let mut cluster = Cluster::new(Setup::playground(nodes, seed), zones);
        // Create range "r", for the keys from "a" up to "b". `finish` writes one key to it.
        cluster.act(Event::add("r", "a", "b")).unwrap();
        cluster.finish().unwrap();
        corrupt(&mut cluster);
        cluster.finish().unwrap_err().to_string()
    }

    #[test]
    fn detects_hidden_write_lost_write_and_destroyed_voter() {
        // The checks expect the write in `main`, but the routing table sends its key elsewhere.
        assert!(
            failure_after(|cluster| cluster.writers.acked_writes[0].group = MAIN)
                .contains("is hidden")
        );
        // The checks expect a newer revision than any replica has.
        assert!(
            failure_after(|cluster| cluster.writers.acked_writes[0].revision += 1)
                .contains("is lost")
        );
        // The data of a voter of the first range is gone.
        assert!(
            failure_after(|cluster| cluster.world.groups[1].nodes[0].stage = Stage::Destroyed)
                .contains("was destroyed")
        );
    }
}
