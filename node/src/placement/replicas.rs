//! Keeps the replicas of this node as the map wants them.
//!
//! After a start the map may be older than the log, so the log decides: a replica is never made
//! twice, since it would forget its vote, and one that the map does not know yet waits.

use super::{Options, Output, Placement, of_group};
use raftwerk_core::Time;
use raftwerk_wire::ranges::KeyRange;

/// What the driver does to the replica with this id of a range. If it cannot, the node has to stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReplicaStep {
    /// Give it a new log, durably. A founder begins with the first members, a later one with nothing.
    Create(u64),
    /// Run it from its log.
    Start(u64),
    /// Stop it if it runs, and replace its log by the durable note that it is gone.
    Destroy(u64),
}

/// The last replica that a range had on this node.
#[derive(Clone, Default)]
pub(super) struct Held {
    /// 0: there was none.
    pub id: u64,
    /// It is not destroyed.
    pub is_live: bool,
    runs: bool,
    campaign: Campaign,
}

/// In a new range, the replica that should lead only waits for the others to start.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Campaign {
    #[default]
    None,
    AfterStart,
    At(Time),
}

impl Held {
    fn destroy(&mut self) -> ReplicaStep {
        let id = self.id;
        *self = Held {
            id,
            ..Held::default()
        };
        ReplicaStep::Destroy(id)
    }

    pub fn campaign_due(&self) -> Option<Time> {
        match self.campaign {
            Campaign::At(due) => Some(due),
            _ => None,
        }
    }
}

impl Placement {
    /// The next step that makes the replicas of this node match its map. Ask again only when the step
    /// before is done.
    pub fn next_replica_step(&mut self, now: Time) -> Option<(KeyRange, ReplicaStep)> {
        for held in &mut self.held {
            if held.runs && held.campaign == Campaign::AfterStart {
                held.campaign = Campaign::At(now + self.options.timing.round);
            }
        }
        let (range, step) = self.retire().or_else(|| {
            self.view.map.groups().find_map(|range| {
                let held = of_group(&mut self.held, range.group);
                follow(range, held, &self.options).map(|step| (range.clone(), step))
            })
        })?;
        self.stop_reporting(range.group);
        Some((range, step))
    }

    /// Destroys the replica of a range that is gone, of which the map knows only the number.
    fn retire(&mut self) -> Option<(KeyRange, ReplicaStep)> {
        let map = &self.view.map;
        let is_gone = |group| map.is_retired(group);
        let mut all = (1..).zip(&mut self.held);
        let (group, held) = all.find(|(group, held)| held.is_live && is_gone(*group))?;
        let range = KeyRange {
            group,
            name: format!("number {group}"),
            ..KeyRange::default()
        };
        Some((range, held.destroy()))
    }

    pub(super) fn campaign(&mut self, now: Time) {
        for (group, held) in (1..).zip(&mut self.held) {
            if held.campaign_due().is_some_and(|due| due <= now) {
                held.campaign = Campaign::None;
                self.outputs.push(Output::Campaign(group));
            }
        }
    }
}

fn follow(range: &KeyRange, held: &mut Held, options: &Options) -> Option<ReplicaStep> {
    let own = range.on(options.id);
    let has_retired = range.has_retired(held.id);
    if held.is_live && has_retired {
        return Some(held.destroy());
    }
    let id = own?.id;
    if id > held.id {
        let leads = id <= range.founders && id == range.preferred;
        *held = Held {
            id,
            is_live: true,
            runs: false,
            campaign: if leads {
                Campaign::AfterStart
            } else {
                Campaign::None
            },
        };
        return Some(ReplicaStep::Create(id));
    }
    if held.is_live && held.id == id && !held.runs {
        held.runs = true;
        return Some(ReplicaStep::Start(id));
    }
    None
}
