//! The interface between the UI and a cluster, whether simulated or live.
//!
//! The app reads and changes a cluster through [`Cluster`]. Components only get its [`Capabilities`].

use crate::base::text::t;
use crate::base::units::{ago, format_duration, format_time};
use crate::model::action::{Action, FaultSupport};
use crate::model::replicas::Replicas;
use raftwerk_sim::{Action as SimAction, TimelineMarker};
use raftwerk_wire::view::{ClusterView, EventView};
use std::rc::Rc;

/// A cluster at the moment shown, which may be in its past.
pub trait Cluster {
    fn capabilities(&self) -> Capabilities;

    fn supported_faults(&self) -> FaultSupport;

    /// The moment shown, in microseconds.
    fn time(&self) -> f64;

    /// Whether the moment shown advances by itself.
    fn is_running(&self) -> bool;

    /// Whether a real cluster is shown at an earlier time, and so is read-only. Always false for a
    /// simulation, where an action at an earlier time starts a new branch of the run.
    fn is_past(&self) -> bool;

    /// Whether this is a saved recording of real nodes.
    fn is_recording(&self) -> bool;

    /// The wall-clock time that a link needs in order to show this moment.
    fn link_time(&self) -> Option<u64>;

    /// Shows the moment of a [`Cluster::link_time`].
    fn seek_link_time(&self, time: u64) -> SeekOutcome;

    /// The state that the stage needs. Cheap enough to call after every event.
    fn stage_view(&self) -> Rc<ClusterView>;

    /// The complete state, including logs and keys.
    fn full_view(&self) -> ClusterView;

    /// The events for the panels, newest last. Routine events may be left out.
    fn listed_events(&self) -> Vec<EventView>;

    /// Up to `limit` events, newest last.
    fn recent_events(&self, limit: usize) -> Vec<EventView>;

    /// Up to `limit` faults, newest last, with replica IDs translated to node IDs.
    fn recent_faults(&self, limit: usize, replicas: &Replicas) -> Vec<TimelineMarker>;

    fn find_event(&self, id: u64) -> Option<EventView>;

    /// The argument for [`Action::Seek`] that shows the last event at or before `time`.
    fn position_at(&self, time: u64) -> u64;

    /// Whether the narration feed has a line for the event.
    fn is_notable(&self, event: &EventView) -> bool;

    /// Injects a fault or sends a request. Returns how to undo it if it started a branch.
    fn intervene(&mut self, action: &SimAction) -> Result<Option<Undo>, String>;

    /// Performs a playback action: play, pause, step or seek.
    fn navigate(&mut self, action: &Action) -> SeekOutcome;
}

/// What a kind of cluster supports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Capabilities {
    /// Runs are deterministic, so they can be replayed, branched and shared.
    pub simulated: bool,
    /// Individual messages can be held, dropped, duplicated or delivered.
    pub message_faults: bool,
    /// The UI can change membership, link quality and timeouts.
    pub reconfigure: bool,
    /// Invariants are checked across all nodes.
    pub invariants: bool,
    /// State comes from reports, which can be stale and use each node's own clock.
    pub reported: bool,
    /// It is a slow-motion replay, whose times count from its start.
    pub slow_motion: bool,
    /// Changes must be unlocked first.
    pub requires_unlock: bool,
    /// It is one range's Raft group. Its replicas are placed automatically, and it has no replays.
    pub is_range: bool,
    /// The key that the Write and Read buttons use.
    pub demo_key: &'static str,
}

impl Capabilities {
    pub const SIMULATED: Capabilities = Capabilities {
        simulated: true,
        message_faults: true,
        reconfigure: true,
        invariants: true,
        reported: false,
        slow_motion: false,
        requires_unlock: false,
        is_range: false,
        demo_key: "x",
    };

    pub const LIVE: Capabilities = Capabilities {
        simulated: false,
        message_faults: false,
        reconfigure: false,
        invariants: false,
        reported: true,
        slow_motion: false,
        requires_unlock: true,
        is_range: false,
        demo_key: "demo/x",
    };

    pub const SLOW_MOTION: Capabilities = Capabilities {
        slow_motion: true,
        ..Capabilities::LIVE
    };

    /// Whether the cluster runs in the simulator.
    #[must_use]
    pub fn is_simulated(self) -> bool {
        self.simulated
    }

    /// Whether the state was reported by real nodes, now or in a recording.
    #[must_use]
    pub fn is_live(self) -> bool {
        self.reported
    }

    /// Formats a time: relative to `now` for reports, and from the start of the run otherwise.
    #[must_use]
    pub fn timestamp(self, now: u64, time: u64) -> String {
        if self.slow_motion {
            format!("+{}", format_duration(time))
        } else if self.reported {
            ago(now, time)
        } else {
            format_time(time)
        }
    }

    /// Why changes are currently rejected, if they are.
    #[must_use]
    pub fn lock_reason(self, unlocked: bool, past: bool) -> Option<&'static str> {
        if past {
            Some(t!("live.read_only"))
        } else {
            (self.requires_unlock && !unlocked).then_some(t!("lock.locked"))
        }
    }
}

/// The result of a seek.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SeekOutcome {
    /// The cursor is at the requested time, or follows the present again.
    Moved,
    /// There is nothing to seek to, for this reason.
    Failed(&'static str),
    /// The action is not a playback action.
    NotHandled,
}

/// The position at which an action started a new branch. Undo returns to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Undo {
    /// The original branch.
    pub branch: usize,
    /// The event number on that branch.
    pub position: u64,
    /// The playhead, in microseconds.
    pub time: u64,
}

/// A position in a simulated run, as event numbers.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct EventPosition {
    /// The event that is shown.
    pub current: u64,
    /// The last recorded event. It is ahead of `current` after a rewind.
    pub last: u64,
}
