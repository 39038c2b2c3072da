//! One computer: its power, its connections, and the `Placement` that runs on it.

use super::recovery::Confirmation;
use super::tasks::Waiting;
use super::{FLOOR, TICK};
use crate::node_events::LabOnly;
use crate::{MAX_NODES, Setup};
use raftwerk_core::Span;
use raftwerk_node::placement::{JobId, Options, Placement, Timing};
use raftwerk_wire::ranges::RangesView;
use raftwerk_wire::record::Replica;
use raftwerk_wire::view::NodeCondition::{self, Crashed, Up};

/// A sign of life or a report counts for this long, microseconds.
pub(super) const LATELY: u64 = 250_000;

/// Quicker than a server, so that a person can watch.
const TIMING: Timing = Timing {
    round: Span(TICK),
    report_lifetime: Span(LATELY),
    stable_after: Span::millis(750),
    dead_after: Span::millis(2_000),
    return_after: Span::millis(100),
    retry: Span::millis(2_000),
    // Longer than a check waits, which would otherwise miss a move that never ends.
    leave: Span::millis(120_000),
    leave_blocked: Span::millis(3_000),
};

#[derive(Clone)]
pub(super) struct Machine {
    pub id: u64,
    options: Options,
    pub node: Placement,
    /// The tasks of the node that have not ended.
    pub tasks: Vec<Waiting>,
    /// The job for whose reply the operator waits.
    pub request: Option<JobId>,
    /// What its disk says about the replicas of ranges, oldest first.
    pub log: Vec<(u32, Replica)>,
    pub confirmation: LabOnly<Confirmation>,
    /// Until when each machine counts as answering.
    pub contacts: [u64; MAX_NODES as usize],
    pub condition: NodeCondition,
    pub is_cut_off: bool,
    pub is_stopping: bool,
    /// It has been a member of `main`.
    pub has_joined: bool,
    /// It was removed from `main`, and never runs again.
    pub is_gone: bool,
    /// For how long it has run with this map while there was a newer one, microseconds.
    pub behind_for: u64,
    /// What the page shows while it is crashed.
    last_view: RangesView,
}

impl Machine {
    /// `zones`: how many there are; 0 if none are named.
    pub fn new(id: u64, zones: u64, _setup: &Setup, adds_over_keys: bool) -> Machine {
        let zone = id.checked_rem(zones).map(|zone| zone.to_string());
        let options = Options {
            id,
            zone: zone.unwrap_or_default(),
            floor: Some(FLOOR),
            ranges: Vec::new(),
            adds_over_keys,
            timing: TIMING,
            #[cfg(feature = "sabotage")]
            fault: _setup.planted,
        };
        Machine {
            id,
            node: Placement::new(options.clone()),
            options,
            tasks: Vec::new(),
            request: None,
            log: Vec::new(),
            confirmation: LabOnly::default(),
            contacts: [0; _],
            condition: Up,
            is_cut_off: false,
            is_stopping: false,
            has_joined: false,
            is_gone: false,
            behind_for: 0,
            last_view: RangesView::default(),
        }
    }

    pub fn is_up(&self) -> bool {
        self.condition == Up
    }

    pub fn reaches(&self, other: &Machine) -> bool {
        self.is_up() && other.is_up() && self.is_cut_off == other.is_cut_off
    }

    pub fn view(&self) -> &RangesView {
        match self.condition {
            Crashed => &self.last_view,
            _ => self.node.view(),
        }
    }

    /// Only its disk is left. Its map returns from its snapshot, so it may be older than before.
    pub fn crash(&mut self) {
        self.last_view.map = self.view().map.clone();
        self.node = Placement::new(self.options.clone());
        for (group, replica) in &self.log {
            self.node.restore(*group, *replica);
        }
        self.tasks.clear();
        self.request = None;
        self.confirmation = LabOnly::default();
        self.contacts = [0; _];
        (self.condition, self.is_stopping) = (Crashed, false);
    }
}
