//! Real nodes, or a recording of them, as a [`Cluster`].

use super::changes::is_step;
use super::overview::last_faults;
use crate::model::action::{Action, FaultSupport};
use crate::model::cluster::{Capabilities, Cluster, SeekOutcome, Undo};
use crate::model::narration::is_narrated;
use crate::model::replicas::Replicas;
use crate::source::live::{Live, is_routine};
use raftwerk_core::trace::{Kind, Role};
use raftwerk_sim::{Action as SimAction, TimelineMarker};
use raftwerk_wire::recording::is_election;
use raftwerk_wire::view::{ClusterView, EventView};
use std::rc::Rc;

impl Cluster for Live {
    fn capabilities(&self) -> Capabilities {
        Capabilities {
            is_range: self.0.range.is_some(),
            ..Capabilities::LIVE
        }
    }

    fn supported_faults(&self) -> FaultSupport {
        let status = self.status();
        // Faults need `--enable-chaos` and only apply to the main Raft group. Freezing a process
        // also needs the supervisor of `raftwerk play`.
        if !status.chaos_allowed || self.range().is_some() || self.is_recording() {
            FaultSupport::None
        } else if status.supervisor {
            FaultSupport::All
        } else {
            FaultSupport::Unsupervised
        }
    }

    fn time(&self) -> f64 {
        self.now() as f64
    }

    fn is_running(&self) -> bool {
        self.is_playing()
    }

    fn is_past(&self) -> bool {
        !self.is_following()
    }

    fn is_recording(&self) -> bool {
        self.recorded_at().is_some()
    }

    fn link_time(&self) -> Option<u64> {
        self.wall_clock_ms()
    }

    fn seek_link_time(&self, time: u64) -> SeekOutcome {
        self.seek_wall_clock(time)
    }

    fn stage_view(&self) -> Rc<ClusterView> {
        Rc::new(self.stage_snapshot())
    }

    fn full_view(&self) -> ClusterView {
        self.complete_view()
    }

    fn listed_events(&self) -> Vec<EventView> {
        self.events()
    }

    fn recent_events(&self, limit: usize) -> Vec<EventView> {
        self.last_events(limit)
    }

    fn recent_faults(&self, limit: usize, replicas: &Replicas) -> Vec<TimelineMarker> {
        let aggregator = self.0.aggregator.borrow();
        last_faults(aggregator.history(), replicas, self.now(), limit)
    }

    fn find_event(&self, id: u64) -> Option<EventView> {
        self.event(id)
    }

    fn position_at(&self, time: u64) -> u64 {
        // A live cluster has no event numbers, so its positions are times.
        time
    }

    fn is_notable(&self, event: &EventView) -> bool {
        let kind = &event.event.kind;
        // The feed has one line for a won election, with a button that replays the election's steps.
        // Only the main Raft group has replays, so the feed of a range lists every step.
        let is_election_step = match kind {
            // These changes of leadership always keep their own line.
            Kind::BecameLeader { .. }
            | Kind::TransferStarted { .. }
            | Kind::BecameFollower {
                was: Role::Leader, ..
            } => false,
            Kind::ElectionPutOff { .. } | Kind::AppendedNoop { .. } => true,
            kind => is_election(kind),
        };
        let is_left_to_replay = is_election_step && self.range().is_none();
        is_narrated(kind) && !is_routine(kind) && !is_left_to_replay && !is_step(kind)
    }

    fn intervene(&mut self, action: &SimAction) -> Result<Option<Undo>, String> {
        self.act(action).map(|()| None)
    }

    fn navigate(&mut self, action: &Action) -> SeekOutcome {
        self.seek(action)
    }
}
