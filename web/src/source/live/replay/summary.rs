//! Describes a replay: its title, its phases, its gaps and its timeline.

use super::Replay;
use super::gaps::GapKind;
use super::order::{RecordedStep, StepKind};
use super::scope::{Leader, PhaseKind, RefusedReconnect};
use crate::base::text::t;
use crate::base::units::{format_duration, format_millis, grouped};
use crate::model::narration::node_list;
use crate::model::periods::{Bracket, Measurement, Period, Phase, ReplayPhases};
use raftwerk_core::trace::{CommitReason, Kind};
use raftwerk_sim::{Timeline, TimelineMarker, TimelineMarkerKind};
use raftwerk_wire::recording::ReplaySubject;
use raftwerk_wire::view::NodeCondition;

impl Replay {
    pub fn title(&self) -> String {
        let time = format_millis(self.phases().map(|(_, micros)| micros).sum());
        match self.scope.subject {
            ReplaySubject::Election { .. } if self.is_failover() => {
                if self.scope.is_lower_bound {
                    t!("replay.failover_took_at_least", time)
                } else {
                    t!("replay.failover_took", time)
                }
            }
            ReplaySubject::Election { .. } if self.scope.is_truncated => {
                t!(
                    "replay.leaderless_for",
                    time = format_duration(self.scope.duration())
                )
            }
            ReplaySubject::Election { term } if self.scope.is_lower_bound => {
                t!("replay.election_took_at_least", term, time)
            }
            ReplaySubject::Election { term } => t!("replay.election_took", term, time),
            ReplaySubject::Write { .. } if self.scope.is_followers_only() => {
                t!("replay.write_on_followers").to_string()
            }
            ReplaySubject::Write { .. } => t!("replay.write_took", time),
            ReplaySubject::Read { node } => t!("replay.read_took", node, time),
            ReplaySubject::Fault => match &self.steps[0].kind {
                StepKind::Cuts(_) => t!("replay.links_changed").to_string(),
                _ => fault_text(&self.steps[0]),
            },
        }
    }

    /// The name and the measured time of each phase, rounded for display.
    pub fn phases(&self) -> impl Iterator<Item = (&'static str, u64)> {
        let phases = self.scope.phases.iter();
        let names = phases.clone().map(|phase| match phase.kind {
            PhaseKind::Detection if self.scope.is_lower_bound => t!("replay.detection_at_least"),
            kind => phase_name(kind),
        });
        let durations = phases.map(|phase| phase.time.end.abs_diff(phase.time.start));
        names.zip(round_consecutive(&Vec::from_iter(durations)))
    }

    /// The voters whose copies committed the replayed write.
    pub fn write_quorum(&self) -> Option<Vec<u64>> {
        let ReplaySubject::Write { index } = self.scope.subject else {
            return None;
        };
        self.events.iter().find_map(|view| match &view.event.kind {
            Kind::Committed {
                to,
                reason: CommitReason::Quorum { matched },
                ..
            } if to.0 >= index => {
                let holders = matched.iter().filter(|(_, last)| last.0 >= index);
                Some(holders.map(|(id, _)| id.0).collect())
            }
            _ => None,
        })
    }

    /// How much slower than real time it plays on average.
    pub fn speed(&self) -> String {
        let measured = self.steps.last().map_or(0, |last| self.elapsed(last));
        let played = self.positions.last().unwrap_or(&0) - super::pacing::LEAD_IN;
        match played / measured.max(1) {
            ..2 => t!("time.real").to_string(),
            factor => {
                // Round down to two significant digits.
                let unit = 10_u64.pow(factor.ilog10().saturating_sub(1));
                t!("time.times_slower", factor = grouped(factor / unit * unit))
            }
        }
    }

    /// One sentence for each kind of gap.
    pub fn gap_notes(&self) -> Vec<String> {
        let kinds = [
            GapKind::NoRecording,
            GapKind::NoMessages,
            GapKind::Incomplete,
        ];
        let note = |kind| {
            let gaps = self.gaps.iter().filter(|gap| gap.kind == kind);
            let nodes = Vec::from_iter(gaps.map(|gap| gap.node));
            (!nodes.is_empty()).then(|| gap_text(kind, &nodes))
        };
        kinds.into_iter().filter_map(note).collect()
    }

    /// The faults, the refused reconnect and the gaps, in order. Their times count from the start.
    pub(super) fn timeline_markers(&self) -> Vec<TimelineMarker> {
        let marker = |position, time, text| TimelineMarker {
            time,
            position,
            kind: TimelineMarkerKind::Fault,
            text,
            action: None,
            nodes: Vec::new(),
        };
        let faults = self.faults();
        let faults = faults.map(|(at, step)| TimelineMarker {
            nodes: match step.kind {
                StepKind::Cuts(_) => Vec::new(),
                _ => vec![step.node],
            },
            ..marker(at, self.elapsed(step), fault_text(step))
        });
        let mut marks = Vec::from_iter(faults);
        if let Some(RefusedReconnect { time, node, leader }) = self.scope.refused_reconnect {
            marks.push(marker(
                self.position_of(time),
                time.abs_diff(self.scope.start),
                t!("replay.reconnect_refused", node, leader),
            ));
        }
        for gap in &self.gaps {
            let position = self.position_of(gap.time);
            let time = gap.time.abs_diff(self.scope.start);
            let text = gap_text(gap.kind, &[gap.node]);
            marks.push(marker(
                position,
                time,
                text.trim_end_matches('.').to_string(),
            ));
        }
        marks.sort_by_key(|mark| mark.position);
        marks
    }

    /// The timeline and its phases, in timeline offsets.
    pub fn timeline(&self) -> (Timeline, ReplayPhases) {
        let leader_phase = |leader: Option<Leader>| {
            leader.map_or(Phase::Unknown, |Leader { node, term }| Phase::Led {
                term,
                leader: node,
            })
        };
        let period = |from, phase| Period { from, phase };
        let mut periods = vec![period(0, leader_phase(self.scope.old_leader))];
        let mut bracket = None;
        let phases = self.scope.phases.iter().zip(&self.axis.phases);
        for ((phase, extent), (_, micros)) in phases.zip(self.phases()) {
            let offsets = extent.offsets.clone();
            let measurement = Measurement {
                name: phase_name(phase.kind),
                micros,
                is_lower_bound: self.scope.is_lower_bound && phase.kind == PhaseKind::Detection,
                is_shortened: extent.is_shortened,
            };
            // Detection and election have no leader, so each is a period of its own. Any other phase
            // lies within a leader's term, and is drawn as a bracket on that term's period.
            if !matches!(phase.kind, PhaseKind::Detection | PhaseKind::Election) {
                bracket = Some(Bracket {
                    offsets,
                    term: self.scope.new_leader.map_or(0, |leader| leader.term),
                    measurement,
                });
                continue;
            }
            periods.push(period(offsets.start, Phase::Measured(measurement)));
            if phase.kind == PhaseKind::Election {
                periods.push(period(offsets.end, leader_phase(self.scope.new_leader)));
            }
        }
        // The timeline places a marker by its `time`, so set that to the marker's offset.
        let mut marks = self.timeline_markers();
        for mark in &mut marks {
            mark.time = self.axis.offset(mark.position);
        }
        let timeline = Timeline {
            end_time: self.length(),
            lanes: Vec::new(),
            marks,
        };
        (timeline, ReplayPhases { periods, bracket })
    }
}

/// Rounds consecutive durations (microseconds) down to milliseconds, or to tenths if they are short.
/// It rounds the boundaries between them, so that the results add up to the rounded total.
fn round_consecutive(durations: &[u64]) -> Vec<u64> {
    let is_short =
        durations.iter().sum::<u64>() < 10_000 || durations.iter().any(|micros| *micros < 1_000);
    let unit = if is_short { 100 } else { 1_000 };
    let mut end = 0;
    let round = |duration: &u64| {
        let start = end;
        end += duration;
        (end / unit - start / unit) * unit
    };
    durations.iter().map(round).collect()
}

fn phase_name(kind: PhaseKind) -> &'static str {
    match kind {
        PhaseKind::Detection => t!("replay.detection"),
        PhaseKind::Election => t!("timeline.election"),
        PhaseKind::FirstCommit => t!("replay.first_commit"),
        PhaseKind::Replication => t!("replay.replication"),
        PhaseKind::Confirmation => t!("replay.confirmation"),
    }
}

fn gap_text(kind: GapKind, nodes: &[u64]) -> String {
    let nodes = node_list(nodes);
    match kind {
        GapKind::NoRecording => t!("replay.no_recording", nodes),
        GapKind::NoMessages => t!("replay.no_messages", nodes),
        GapKind::Incomplete => t!("replay.incomplete", nodes),
    }
}

fn fault_text(step: &RecordedStep) -> String {
    let node = step.node;
    match &step.kind {
        StepKind::Condition(NodeCondition::Crashed) => t!("live.crashed", node),
        StepKind::Condition(NodeCondition::Frozen) => t!("live.frozen", node),
        StepKind::Cuts(peers) if peers.is_empty() => t!("live.links_restored", node),
        StepKind::Cuts(peers) => t!("live.links_cut", node, peers = node_list(peers)),
        _ => t!("live.resumed", node),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rounded_phases_add_up_to_the_total() {
        let printed = |durations: &[u64]| {
            let parts = round_consecutive(durations);
            let total: u64 = parts.iter().sum();
            let parts = Vec::from_iter(parts.into_iter().map(format_millis));
            format!("{} = {}", parts.join(" + "), format_millis(total))
        };
        assert_eq!(
            printed(&[93_700, 49_800, 12_900]),
            "93 ms + 50 ms + 13 ms = 156 ms"
        );
        assert_eq!(
            printed(&[150_060, 2_070, 480]),
            "150 ms + 2.1 ms + 0.5 ms = 152.6 ms"
        );
        assert_eq!(printed(&[4_270]), "4.2 ms = 4.2 ms");
    }
}
