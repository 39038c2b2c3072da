//! One computer: its power, its connections, and the options of the process that runs on it.

use super::{FLOOR, TICK};
use crate::{MAX_NODES, Setup};
use raftwerk_core::Span;
use raftwerk_node::node::Options;
use raftwerk_node::placement::Timing;
use raftwerk_wire::ranges::{RangeMap, RangesView};
use raftwerk_wire::record::Replica;
use raftwerk_wire::view::NodeCondition::{self, Crashed, Up};

/// A confirmation of the map counts for this long, microseconds.
pub(super) const CONFIRMED: u64 = 1_000_000;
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

/// The options of a node's process. Outside a cluster, it places nothing.
pub(crate) fn node_options(setup: &Setup, id: u64) -> Options {
    let mut options = Options::default();
    let placement = &mut options.placement;
    placement.id = id;
    if let Some(zones) = setup.zones {
        let zone = id.checked_rem(zones).map(|zone| zone.to_string());
        placement.zone = zone.unwrap_or_default();
        (placement.floor, placement.timing) = (Some(FLOOR), TIMING);
    }
    // Otherwise a hand-over copies one key at a time, so that a person can watch.
    if setup.pauses {
        placement.is_server = true;
        options.confirmed_for = Some(Span(CONFIRMED));
        options.piece_bytes = setup.snapshots.chunk_bytes;
    }
    options
}

#[derive(Clone)]
pub(super) struct Machine {
    pub id: u64,
    /// How often it has crashed.
    pub life: u64,
    /// What its disk says about the replicas of ranges, oldest first.
    pub log: Vec<(u32, Replica)>,
    /// Its process has yet to be told that.
    pub has_forgotten_log: bool,
    /// The number of the request for whose reply the operator waits.
    pub request: Option<u64>,
    /// A new machine waits for its reply.
    pub is_adding: bool,
    /// Until when each machine counts as answering.
    pub contacts: [u64; MAX_NODES as usize],
    pub condition: NodeCondition,
    pub is_cut_off: bool,
    pub is_stopping: bool,
    /// It has been a member of `main`.
    pub has_joined: bool,
    /// It was removed from `main`, and never runs again.
    pub is_gone: bool,
    /// What the page shows while it is crashed.
    pub last_view: RangesView,
}

impl Machine {
    pub fn new(id: u64) -> Machine {
        Machine {
            id,
            life: 0,
            log: Vec::new(),
            has_forgotten_log: false,
            request: None,
            is_adding: false,
            contacts: [0; _],
            condition: Up,
            is_cut_off: false,
            is_stopping: false,
            has_joined: false,
            is_gone: false,
            last_view: RangesView::default(),
        }
    }

    pub fn is_up(&self) -> bool {
        self.condition == Up
    }

    pub fn reaches(&self, other: &Machine) -> bool {
        self.is_up() && other.is_up() && self.is_cut_off == other.is_cut_off
    }

    /// It loses power while it has this map.
    pub fn crash(&mut self, map: RangeMap) {
        self.last_view.map = map;
        (self.life, self.has_forgotten_log) = (self.life + 1, true);
        (self.request, self.is_adding) = (None, false);
        self.contacts = [0; _];
        (self.condition, self.is_stopping) = (Crashed, false);
    }
}
