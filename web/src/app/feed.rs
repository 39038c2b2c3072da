//! Snapshots of the cluster for rendering: the stage's after each event, the panels' a few times a second.

use crate::driver::real_now;
use crate::frame::Shared;
use crate::live::bar::Reel;
use crate::{hooks, replicas, timeline};
use raftwerk_sim::{BranchInfo, Landmark, Timeline};
use raftwerk_wire::explain::explain;
use raftwerk_wire::view::{ClusterView, EventView, NodeCard};
use std::rc::Rc;
use yew::AttrValue;

/// Minimum time between panel updates during playback. All intervals are in milliseconds.
const PANEL_INTERVAL: f64 = 160.0;
/// The same for reports: every second batch. Under load, each batch replaces every log cell.
const REPORT_INTERVAL: f64 = 340.0;
const TIMELINE_INTERVAL: f64 = 500.0;
const ANNOUNCE_INTERVAL: f64 = 1_000.0;
const LISTED_FAULTS: usize = 60;

/// Indexes into [`Feed::panes`].
pub const LEFT: usize = 0;
pub const LOGS: usize = 1;
pub const RIGHT: usize = 2;
const PANES: usize = 3;

/// The data of one panel. Lists are ordered newest last.
#[derive(Clone, Default)]
pub struct Pane {
    pub view: Rc<ClusterView>,
    pub events: Rc<Vec<EventView>>,
    pub faults: Rc<Vec<Landmark>>,
}

#[derive(Default)]
pub struct Feed {
    /// The stage's view as of the last event.
    pub view: Rc<ClusterView>,
    /// The latest complete snapshot.
    pub slow: Pane,
    /// Copies of `slow`, updated one per frame.
    pub panes: [Pane; PANES],
    pub timeline: Rc<Timeline>,
    pub reel: Rc<Reel>,
    pub branches: Rc<Vec<BranchInfo>>,
    pub hash: AttrValue,
    /// The numbers of the current and the last event.
    pub position: (u64, u64),
    /// The text for screen readers.
    pub announce: AttrValue,
    /// How many `panes` are up to date.
    caught_up: usize,
    slow_at: f64,
    timeline_at: f64,
    /// The last announced event, and when it was announced.
    announced: (u64, f64),
}

impl Feed {
    /// Makes the next refresh update everything.
    pub fn invalidate(&mut self) {
        (self.slow_at, self.timeline_at) = (f64::MIN, f64::MIN);
    }

    /// Updates the stage. During playback, updates at most one other part, to keep frames short.
    pub fn refresh(&mut self, shared: &mut Shared) {
        self.update(shared);
        let stale = shared
            .simulation()
            .is_some_and(|driver| self.position.0 != driver.status().position.0);
        // Finish the remaining work even if no further event arrives.
        shared.wake = match (self.caught_up < PANES, stale) {
            (true, _) => 0.0,
            (false, true) => self.slow_at + PANEL_INTERVAL,
            (false, false) => f64::INFINITY,
        };
    }

    fn update(&mut self, shared: &mut Shared) {
        let (replicas, cluster, now) = (replicas::shown(), shared.cluster(), real_now());
        self.view = replicas.view(cluster.stage_view());
        let reported = cluster.capabilities().reported;
        // The header must not contradict the stage after a fault.
        let is_outdated = reported && !same_health(&self.view, &self.slow.view);
        let all = !cluster.is_running() || self.slow_at < 0.0 || is_outdated;
        if !all && self.caught_up < PANES {
            self.panes[self.caught_up] = self.slow.clone();
            self.caught_up += 1;
            return;
        }
        let timeline_due = all || now - self.timeline_at >= TIMELINE_INTERVAL;
        if let Some(driver) = shared.simulation().filter(|_| timeline_due) {
            self.timeline_at = now;
            self.timeline = Rc::new(replicas.timeline(driver.timeline()));
            self.branches = Rc::new(driver.branches());
            shared.horizon = timeline::horizon(self.timeline.end_time);
            shared.touch();
            if !all {
                return;
            }
        }
        let interval = if reported {
            REPORT_INTERVAL
        } else {
            PANEL_INTERVAL
        };
        if !all && now - self.slow_at < interval {
            return;
        }
        if let Some(live) = &shared.live
            && (timeline_due || live.age() != self.reel.age)
        {
            self.timeline_at = now;
            self.reel = Rc::new(replicas.reel(live.reel()));
        }
        self.snapshot(shared, now);
        // The console has only one panel, so staggering would waste three renders.
        if all || reported {
            self.panes.fill(self.slow.clone());
            self.caught_up = PANES;
        }
    }

    fn snapshot(&mut self, shared: &Shared, now: f64) {
        let (cluster, replicas) = (shared.cluster(), replicas::shown());
        (self.slow_at, self.caught_up) = (now, 0);
        self.slow = Pane {
            view: replicas.view(Rc::new(cluster.full_view())),
            events: Rc::new(replicas.events(cluster.listed_events())),
            faults: Rc::new(replicas.marks(cluster.recent_faults(LISTED_FAULTS))),
        };
        if let Some(driver) = shared.simulation() {
            self.position = driver.status().position;
            self.hash = hooks::hex(driver.hash()).into();
        }
        let (id, at) = self.announced;
        if let Some(newest) = self
            .slow
            .events
            .iter()
            .rfind(|event| cluster.is_notable(event))
            && newest.id != id
            && now - at >= ANNOUNCE_INTERVAL
        {
            self.announced = (newest.id, now);
            self.announce = explain(&newest.event).what.into();
        }
    }
}

fn same_health(one: &ClusterView, other: &ClusterView) -> bool {
    let state = |card: &NodeCard| (card.condition, card.view.as_ref().map(|node| node.role));
    one.cuts.is_empty() == other.cuts.is_empty()
        && one
            .nodes
            .iter()
            .map(state)
            .eq(other.nodes.iter().map(state))
}
