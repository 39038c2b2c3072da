//! Reduces each node's history to the cluster's: who led in which term, and the elections in between.

use raftwerk_core::trace::Role;
use raftwerk_sim::Lane;
use raftwerk_wire::view::NodeCondition;
use std::ops::Range;

/// The priority of a phase that any leader's term overrides.
const LOWEST_PRIORITY: u64 = 0;

/// The cluster's leadership during one period of the timeline.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Phase {
    /// Real nodes did not report.
    Unknown,
    NoLeader,
    NoMajority,
    /// The real nodes that reported reached no majority.
    NoMajorityHere,
    Election,
    Led {
        term: u64,
        leader: u64,
    },
    /// A phase of a replay in which no node leads.
    Measured(Measurement),
}

/// A phase of a replay, and how long it really took.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Measurement {
    pub name: &'static str,
    pub micros: u64,
    /// Whether the phase began before the measurement did.
    pub is_lower_bound: bool,
    /// Whether it is drawn narrower than its duration.
    pub is_shortened: bool,
}

/// A phase of a replay in which a node leads. It is drawn above that node's term.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Bracket {
    /// Its start and end on the timeline's axis.
    pub offsets: Range<u64>,
    pub term: u64,
    pub measurement: Measurement,
}

/// What the timeline shows of a replay.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplayPhases {
    pub periods: Vec<Period>,
    pub bracket: Option<Bracket>,
}

/// A phase that lasts until the next period starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Period {
    /// The start in microseconds.
    pub from: u64,
    pub phase: Phase,
}

/// The periods in time order. A leader's period ends when its successor's campaign starts, even if
/// the old leader has not noticed yet.
#[must_use]
pub fn periods(lanes: &[Lane]) -> Vec<Period> {
    let mut times = Vec::from_iter(
        lanes
            .iter()
            .flat_map(|lane| &lane.spans)
            .map(|span| span.from),
    );
    times.sort_unstable();
    times.dedup();
    let mut periods: Vec<Period> = Vec::new();
    for from in times {
        let implied = lanes.iter().filter_map(|lane| implied_phase(lane, from));
        let phase = implied.max().map_or(Phase::NoLeader, |(_, phase)| phase);
        if periods.last().is_none_or(|last| last.phase != phase) {
            periods.push(Period { from, phase });
        }
    }
    periods
}

/// A priority, and the phase that one node's role implies at `time`. The timeline shows the phase
/// with the highest priority among all nodes. A leader, or a candidate that goes on to win, has its
/// term as the priority. A campaign that fails has priority 0, so it does not interrupt a leader's
/// period.
fn implied_phase(lane: &Lane, time: u64) -> Option<(u64, Phase)> {
    let index = lane
        .spans
        .partition_point(|span| span.from <= time)
        .checked_sub(1)?;
    let span = lane.spans[index];
    match span.condition {
        NodeCondition::Up => {}
        NodeCondition::Unknown => return Some((LOWEST_PRIORITY, Phase::Unknown)),
        NodeCondition::Crashed | NodeCondition::Frozen => return None,
    }
    let term = span.term;
    let leader = lane.node;
    // A span is a period in one role, so a candidate wins if its next span is as the leader.
    let wins = lane
        .spans
        .get(index + 1)
        .is_some_and(|next| next.role == Role::Leader);
    match span.role {
        Role::Leader => Some((term, Phase::Led { term, leader })),
        Role::Candidate if wins => Some((term, Phase::Election)),
        Role::Candidate | Role::PreCandidate => Some((LOWEST_PRIORITY, Phase::Election)),
        Role::Follower => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_sim::Span;

    /// One node's history. Each span is its start time, term and role.
    fn lane(node: u64, spans: &[(u64, u64, Role)]) -> Lane {
        let span = |&(from, term, role): &(u64, u64, Role)| Span {
            from,
            to: from,
            position: from,
            term,
            role,
            condition: NodeCondition::Up,
        };
        let spans = spans.iter().map(span).collect();
        Lane { node, spans }
    }

    #[test]
    fn only_a_winning_campaign_interrupts_a_term() {
        use Role::{Candidate, Follower, Leader};
        // S1 wins term 1 and S2 wins term 2. S3 campaigns in between, but never wins.
        let lanes = [
            lane(1, &[(0, 0, Follower), (1, 1, Candidate), (2, 1, Leader)]),
            lane(2, &[(0, 0, Follower), (5, 2, Candidate), (6, 2, Leader)]),
            lane(3, &[(0, 0, Follower), (3, 9, Candidate)]),
        ];
        let led = |term, leader| Phase::Led { term, leader };
        let phases = Vec::from_iter(
            periods(&lanes)
                .iter()
                .map(|period| (period.from, period.phase)),
        );
        assert_eq!(
            phases,
            [
                (0, Phase::NoLeader),
                (1, Phase::Election),
                (2, led(1, 1)),
                (5, Phase::Election),
                (6, led(2, 2))
            ]
        );
    }
}
