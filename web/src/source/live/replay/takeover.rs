//! Measures the failover of a live cluster whose previous leader is still down. Its time is that of
//! the election's replay, which is loaded in the background.

use super::Replay;
use super::capture::{AFTER_ELECTION, SETTLE_TIME, is_win};
use super::scope::PhaseKind;
use crate::model::live::text::Takeover;
use crate::model::nodes::{condition, newest_leader};
use crate::source::live::Live;
use raftwerk_wire::view::{ClusterView, NodeCondition};
use yew::platform::time::sleep;

/// A leader that still reported this long after the election did not cause it by stopping (microseconds).
const MAX_REPORT_DELAY: u64 = 2_000_000;

/// A busy cluster may fail to return its recording, or return one that lacks the first commit.
const LOAD_ATTEMPTS: u32 = 4;

/// The feed keeps the times of this many failovers.
const MAX_TIMES: usize = 40;

impl Live {
    /// Describes the failover that led to `view`. The first call for a term starts loading its replay.
    #[must_use]
    pub fn poll_takeover(&self, view: &ClusterView) -> Option<Takeover> {
        let is_present = self.is_following() && self.0.open.get() && self.0.recorded.is_none();
        let is_degraded = view
            .nodes
            .iter()
            .any(|card| card.condition != NodeCondition::Up);
        let leader =
            newest_leader(view).filter(|_| is_present && is_degraded && self.0.range.is_none())?;
        let mut wins = self.notable_events(is_win).into_iter();
        let position = wins.find(|win| win.event.term.0 == leader.term)?.step;
        // The replay must include the new leader's first commit.
        let is_complete = leader.commit == leader.log.last || view.now > position + AFTER_ELECTION;
        if is_complete && self.0.failover_term.replace(leader.term) != leader.term {
            let live = self.clone();
            let term = leader.term;
            wasm_bindgen_futures::spawn_local(async move {
                for attempt in 0..LOAD_ATTEMPTS {
                    sleep(SETTLE_TIME * 2_u32.pow(attempt)).await;
                    let replay = live.replay_election(position).await.ok();
                    let replay = replay.filter(|replay| replay.is_failover());
                    if live.0.failover_term.get() != term {
                        return;
                    }
                    live.0.failover_replay.replace(replay.clone());
                    if replay.is_some() {
                        return;
                    }
                }
            });
        }
        let replay = self.0.failover_replay.borrow().clone()?;
        let aggregator = self.0.aggregator.borrow();
        let old = aggregator
            .history()
            .state_at(replay.scope.old_leader?.node, view.now);
        if old.and_then(|node| node.last_seen) > Some(position + MAX_REPORT_DELAY) {
            return None;
        }
        let takeover = replay.takeover(view, position)?;
        let mut times = self.0.failover_times.borrow_mut();
        times.insert(leader.term, takeover.micros);
        if times.len() > MAX_TIMES {
            times.pop_first();
        }
        Some(takeover)
    }
}

impl Replay {
    /// Whether it covers the time from a leader's failure to its successor's first commit.
    pub(super) fn is_failover(&self) -> bool {
        let has_phase = |kind| self.scope.phases.iter().any(|phase| phase.kind == kind);
        has_phase(PhaseKind::Detection) && has_phase(PhaseKind::FirstCommit)
    }

    /// `None` unless the old leader is down in `view`, and the winner still leads a majority.
    pub(super) fn takeover(&self, view: &ClusterView, position: u64) -> Option<Takeover> {
        let leader = newest_leader(view)?;
        let is_up = |id: &&u64| condition(view, **id) == NodeCondition::Up;
        let count = leader.voters.iter().filter(is_up).count();
        let all = leader.voters.len();
        let has_quorum = count > all / 2 && leader.outgoing.is_empty() && view.cuts.is_empty();
        let old = self.scope.old_leader?.node;
        if !has_quorum
            || leader.term != self.scope.new_leader?.term
            || !leader.voters.contains(&old)
        {
            return None;
        }
        (condition(view, old) != NodeCondition::Up).then(|| Takeover {
            old_leader: old,
            micros: self.phases().map(|(_, micros)| micros).sum(),
            position,
        })
    }
}
