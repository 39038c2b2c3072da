//! Reconciles this node's replicas with the range map.
//!
//! After a restart the map may be older than the WAL, so the WAL takes precedence. A replica is
//! never created twice, because it would forget its vote, and one that the map does not list yet is
//! left alone.

use super::{Placement, PlacementConfig, PlacementOutput, group_entry};
use raftwerk_core::Time;
use raftwerk_wire::ids::{GroupId, ReplicaId};
use raftwerk_wire::ranges::KeyRange;

/// An operation on the range replica with this ID. If it fails, the node must stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReplicaStep {
    /// Durably create its log. An initial member starts with the initial membership, and any other
    /// with an empty log.
    Create(ReplicaId),
    /// Run it from its log.
    Start(ReplicaId),
    /// Stop it, and replace its log with a durable tombstone.
    Destroy(ReplicaId),
}

/// The latest replica of a range on this node.
#[derive(Clone, Default)]
pub(super) struct ReplicaSlot {
    /// The replica ID, or 0 if this node never had a replica of the range.
    pub id: ReplicaId,
    /// Whether the replica has been created and not destroyed yet.
    pub exists: bool,
    is_running: bool,
    campaign: Campaign,
}

/// When a replica starts an election without waiting for its timeout. The preferred leader of a new
/// range does so one placement round after it starts, which gives the other replicas time to start.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Campaign {
    #[default]
    None,
    AfterStart,
    At(Time),
}

impl ReplicaSlot {
    fn destroy(&mut self) -> ReplicaStep {
        let id = self.id;
        *self = ReplicaSlot {
            id,
            ..ReplicaSlot::default()
        };
        ReplicaStep::Destroy(id)
    }

    fn campaign_due(&self) -> Option<Time> {
        match self.campaign {
            Campaign::At(due) => Some(due),
            _ => None,
        }
    }
}

impl Placement {
    /// The next step toward the replicas that the map assigns to this node. Call again only after
    /// that step is done.
    pub fn next_replica_step(&mut self, now: Time) -> Option<(KeyRange, ReplicaStep)> {
        for local in &mut self.local_replicas {
            if local.is_running && local.campaign == Campaign::AfterStart {
                local.campaign = Campaign::At(now + self.options.timing.round);
            }
        }
        let next = self.destroy_removed_range().or_else(|| {
            self.view.map.groups().find_map(|range| {
                let local = group_entry(&mut self.local_replicas, range.group);
                reconcile(range, local, &self.options).map(|step| (range.clone(), step))
            })
        });
        self.find_next_campaign();
        let (range, step) = next?;
        self.stop_reporting(range.group);
        Some((range, step))
    }

    fn find_next_campaign(&mut self) {
        let slots = self.local_replicas.iter();
        self.next_campaign = slots.filter_map(ReplicaSlot::campaign_due).min();
    }

    /// Finds a local replica of a range that was removed, and returns the step that destroys it.
    /// The map no longer describes that range, so the returned `KeyRange` is a placeholder with its
    /// group number.
    fn destroy_removed_range(&mut self) -> Option<(KeyRange, ReplicaStep)> {
        let map = &self.view.map;
        let is_gone = |group| map.is_retired(group);
        let mut all = (1..).zip(&mut self.local_replicas);
        let (group, local) = all.find(|(group, local)| local.exists && is_gone(GroupId(*group)))?;
        let range = KeyRange {
            group: GroupId(group),
            name: format!("number {group}"),
            ..KeyRange::default()
        };
        Some((range, local.destroy()))
    }

    pub(super) fn campaign(&mut self, now: Time) {
        if self.next_campaign.is_none_or(|due| now < due) {
            return;
        }
        for (group, local) in (1..).zip(&mut self.local_replicas) {
            if local.campaign_due().is_some_and(|due| due <= now) {
                local.campaign = Campaign::None;
                self.outputs.push(PlacementOutput::Campaign(GroupId(group)));
            }
        }
        self.find_next_campaign();
    }
}

/// The next step that makes this node's replica of a range match the map: destroy a replica that
/// the map has removed (retired), or create and then start the replica that the map assigns here.
fn reconcile(
    range: &KeyRange,
    local: &mut ReplicaSlot,
    options: &PlacementConfig,
) -> Option<ReplicaStep> {
    let assigned = range.replica_on(options.id);
    let has_retired = range.has_retired(local.id);
    if local.exists && has_retired {
        return Some(local.destroy());
    }
    let id = assigned?.id;
    // Replica IDs only grow, so a higher ID has never existed on this node.
    if id > local.id {
        // The preferred leader of a new range starts an election without waiting for a timeout. A
        // replica that is added later does not, because its range already has a leader.
        let is_preferred_leader = id <= range.last_initial_replica && id == range.preferred;
        *local = ReplicaSlot {
            id,
            exists: true,
            is_running: false,
            campaign: if is_preferred_leader {
                Campaign::AfterStart
            } else {
                Campaign::None
            },
        };
        return Some(ReplicaStep::Create(id));
    }
    if local.exists && local.id == id && !local.is_running {
        local.is_running = true;
        return Some(ReplicaStep::Start(id));
    }
    None
}
