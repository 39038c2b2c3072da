//! Recovers a range that has lost its majority, by replacing its Raft group.
//!
//! The new group has new replica IDs, so a lost node that returns cannot vote in it. That node
//! destroys its old replica once it has the new map, and until then the replica is paused. The new
//! group starts in the middle of an import, so it serves no client until a restore supplies its
//! keys and a revision far above the old ones.

use super::error::RangeChangeError;
use super::{Action, Decision, KeyRange, MigrationPhase, RangeMap, RangesView, Replica};
use crate::ids::{NodeId, ReplicaId};
use crate::reason;
use raftwerk_core::{Durable, Entry, EntryBody, LogId, Members};
use raftwerk_kv::{Command, ImportStep, MigrationStep, Request};
use std::fmt;

/// Each recovery skips this many terms. Nodes follow the leader with the highest term, which must
/// not be from the old group.
const TERMS_PER_RECOVERY: u64 = 10_000_000;

impl KeyRange {
    /// The log with which the replica with this ID starts. The group's initial members all start
    /// with the same entries. A replica that is added later starts empty, and catches up from the
    /// leader.
    #[must_use]
    pub fn initial_entries(&self, replica: ReplicaId) -> Vec<Entry> {
        if replica > self.last_initial_replica {
            return Vec::new();
        }
        // A recovery replaces a group that has lost its majority with a new, empty group. Replica
        // IDs are never reused, so the new group's IDs continue after `last_lost_replica`.
        let initial_members = Members::of_voters(
            (self.last_lost_replica.0 + 1..=self.last_initial_replica.0).map(ReplicaId),
        );
        let mut entries = Durable::bootstrap(&initial_members).entries;

        // A recovered group must serve no client until its keys are restored from a backup. So
        // entry 2, after the initial membership, begins an import with a placeholder ID. The
        // entry's high term makes the new group's leaders outrank those of the replaced group.
        if self.recoveries > 0 {
            let step = ImportStep::Begin;
            let begin = Request::from(Command::Import { id: u64::MAX, step });
            entries.push(Entry {
                id: LogId::new(self.recoveries * TERMS_PER_RECOVERY, 2),
                body: EntryBody::Command(begin.encode().into()),
            });
        }
        entries
    }

    /// The same range after a recovery: it has new replicas, with unused IDs, on these nodes. The
    /// zeros mean that it has no preferred leader, and no move in progress.
    fn with_new_group(&self, nodes: &[NodeId]) -> KeyRange {
        let replicas = (self.last_replica.0 + 1..).map(ReplicaId).zip(nodes);
        let replicas = replicas.map(|(id, node)| Replica {
            id,
            node: *node,
            arriving: false,
            leaving: false,
        });
        let last_id = ReplicaId(self.last_replica.0 + nodes.len() as u64);
        KeyRange {
            replicas: replicas.collect(),
            last_initial_replica: last_id,
            last_lost_replica: self.last_replica,
            recoveries: self.recoveries + 1,
            last_replica: last_id,
            preferred: ReplicaId(0),
            leader_pinned: false,
            moving: 0,
            pinned: false,
            ..self.clone()
        }
    }

    /// The error message for a recovered range that has no keys yet.
    #[must_use]
    pub fn awaiting_keys(name: &str) -> String {
        Outage::awaiting_keys(name).to_string()
    }
}

/// Why a range needs an operator.
pub(crate) struct Outage {
    /// A clause that starts with "range NAME".
    pub problem: String,
    pub remedy: String,
}

impl Outage {
    fn awaiting_keys(name: &str) -> Outage {
        Outage {
            problem: format!("range {name} is being recovered and has no data yet"),
            remedy: format!(
                "If no recovery command is running, run `raftwerk range recover {name} --from FILE`"
            ),
        }
    }
}

impl fmt::Display for Outage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}. {}", self.problem, self.remedy)
    }
}

impl RangeMap {
    /// The command that a recovered range must apply before its keys are restored.
    ///
    /// Recovery gives the range an empty store. The command tells that store the ID of the last key
    /// migration, and which keys to reject because they have migrated to other ranges. Returns
    /// `None` if the range was never recovered, or the cluster has had no migration.
    #[must_use]
    pub fn after_recovery(&self, range: &KeyRange) -> Option<Command> {
        // Migrations are numbered from 1, so their count is the ID of the last one.
        let id = self.migration_count;
        let moved_away = range.fenced_keys();
        let step = MigrationStep::Recover { moved_away };
        (range.recoveries > 0 && id > 0).then_some(Command::Migration { id, step })
    }

    /// Rewrites the map for a cluster that is recovered onto a single node: every range gets one
    /// new replica there, and the node attributes and decision history are cleared.
    pub fn recover_all_on(&mut self, node: NodeId) {
        // A key migration may have one more range, which owns no keys at the moment.
        let unrouted = self
            .migration
            .as_mut()
            .and_then(|migration| migration.unrouted_range.as_mut());
        for range in self.ranges.iter_mut().chain(unrouted) {
            *range = range.with_new_group(&[node]);
        }
        self.generation += 1;
        self.labels.clear();
        self.decisions.clear();
        self.reasons.clear();
        self.record_reason(&reason!("placement.cluster_recovered", node));
    }
}

impl RangesView {
    /// Whether a range has no leader and too few live voters to elect one. During a move, it may
    /// need a majority of both the old and the new voters.
    #[must_use]
    pub fn has_lost_majority(&self, range: &KeyRange) -> bool {
        let lacks_majority = |is_voter: fn(&Replica) -> bool| {
            let voters = range.replicas.iter().filter(|replica| is_voter(replica));
            !self.has_live_majority(&Vec::from_iter(voters.map(|replica| replica.node)))
        };
        let is_old_voter = |replica: &Replica| !replica.arriving;
        let is_new_voter = |replica: &Replica| !replica.leaving;
        let are_members_known = !self.nodes.is_empty();
        are_members_known
            && !self.has_leader(range)
            && (lacks_majority(is_old_voter) || lacks_majority(is_new_voter))
    }

    /// Whether a recovered range has no keys yet. An empty store is at revision 1.
    #[must_use]
    pub fn awaits_keys(&self, range: &KeyRange) -> bool {
        let report = self.report(range.group);
        range.recoveries > 0 && report.is_some_and(|report| report.revision == 1)
    }

    /// The problem and the remedy, if a range needs an operator.
    #[must_use]
    pub fn advice(&self, range: &KeyRange) -> Option<String> {
        self.outage(range).map(|outage| outage.to_string())
    }

    pub(crate) fn outage(&self, range: &KeyRange) -> Option<Outage> {
        let name = &range.name;
        if self.awaits_keys(range) {
            return Some(Outage::awaiting_keys(name));
        }
        // `self.leader` leads the default group, `main`. Without it, no range can be recovered.
        if self.leader.is_none() || !self.has_lost_majority(range) {
            return None;
        }
        let remedy = match (
            self.map.migration.as_ref(),
            self.target_still_needing(range),
        ) {
            // The range owns no keys, so there is nothing to recover. It is the new range of an
            // unfinished split, or the old range of a merge.
            (Some(state), _) if state.is_unrouted(range.group) => match state.phase {
                MigrationPhase::Copying => "`raftwerk range abort`".to_string(),
                // The migration can finish without this range.
                MigrationPhase::Switched | MigrationPhase::Aborting => return None,
            },
            (_, Some(target)) => format!(
                "`raftwerk range recover {name}` once {target} is \
                                          available"
            ),
            _ => format!("`raftwerk range recover {name}`"),
        };
        let nodes = range.replicas.iter().map(|replica| replica.node);
        let unreachable = nodes.filter(|node| !self.health(*node).is_alive());
        let unreachable = Vec::from_iter(unreachable.map(|node| format!("node {node}")));
        let unreachable = unreachable.join(" and ");
        Some(Outage {
            problem: format!("range {name} has lost its majority: no response from {unreachable}"),
            remedy: format!("Start the stopped nodes; if they are permanently lost, run {remedy}"),
        })
    }

    /// The advice for a group that blocks the migration in progress.
    #[must_use]
    pub fn migration_blocker(&self) -> Option<String> {
        let state = self.map.migration.as_ref()?;
        let mut groups = [state.target, state.source].into_iter();
        groups.find_map(|group| self.advice(self.map.group(group)?))
    }

    /// The name of the migration's target, if that target may still need keys from `source`.
    ///
    /// Once the phase is `Switched`, the target owns the keys. But if the target has no leader, or
    /// is still empty after its own recovery, `source` may have the only copy. Recovering `source`
    /// would erase that copy.
    fn target_still_needing(&self, source: &KeyRange) -> Option<&str> {
        let state = self.map.migration.as_ref()?;
        let target = self.map.group(state.target)?;
        let has_given_keys_away =
            state.phase == MigrationPhase::Switched && state.source == source.group;
        let may_lack_keys = !self.has_leader(target) || self.awaits_keys(target);
        (has_given_keys_away && may_lack_keys).then_some(&target.name)
    }

    /// The next map, in which a range has a new group on live nodes.
    ///
    /// # Errors
    ///
    /// There are no live nodes, or a migration still needs the range's surviving replicas.
    pub fn recover(&self, range: &KeyRange) -> Result<RangeMap, RangeChangeError> {
        if let Some(target) = self.target_still_needing(range) {
            return Err(RangeChangeError::OnlyCopy {
                name: range.name.clone(),
                target: target.into(),
            });
        }
        // Remove the range from a copy of the map and add it again, to get a fresh placement.
        let mut view = self.clone();
        view.map.ranges.retain(|other| other.group != range.group);
        let added = view.add(&range.name, &range.from, &range.to)?;
        let Some(Action::Add(placed)) = added.map(|decision| decision.action) else {
            unreachable!("a range that the map lacks is added")
        };
        // Take only the nodes from that placement. The range keeps its group ID.
        let nodes = Vec::from_iter(placed.replicas.iter().map(|replica| replica.node));
        let mut reason = reason!("placement.recovered", name = range.name);

        // The new group starts empty, so a migration that is still copying from or to this range
        // must abort.
        if let Some(state) = &mut view.map.migration
            && state.phase == MigrationPhase::Copying
            && [state.source, state.target].contains(&range.group)
        {
            state.phase = MigrationPhase::Aborting;
            reason = reason!("placement.recovered_migrating", name = range.name);
        }
        let action = Action::Add(range.with_new_group(&nodes));
        view.map.apply(&Decision { action, reason });
        Ok(view.map)
    }
}
