//! The one account of a real cluster. Every part of Live words the same [`State`], so none can
//! contradict another.
//!
//! ```text
//! reports, probes --> Journal --> State at a time --> header, headline, stage
//!                        +------> episodes ---------> feed, timeline marks
//!                        +------> periods ----------> timeline
//! ```

pub mod episodes;
pub mod headline;
pub mod text;

use crate::model::periods::{Period, Phase};
use raftwerk_wire::partitions::find_partitions;
use raftwerk_wire::view::{ClusterView, NodeCondition};

/// How late one node's report may be, compared to another's (microseconds).
const MAX_REORDERING: u64 = 1_000_000;

/// What the page knows of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Condition {
    /// It reports to the page.
    Up,
    /// Its process is known to have ended.
    Down,
    /// It responds neither to the page nor to the node in use. It may be down, or beyond a network fault.
    Unreachable,
    /// A supervisor has suspended its process.
    Frozen,
    /// It does not report to the page, but may be working.
    NoContact,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Member {
    pub id: u64,
    pub condition: Condition,
    /// It was already down or unreachable when the evidence begins.
    pub is_undated: bool,
    /// The term and the leader that it last reported. The term is 0 without a report.
    pub term: u64,
    pub leader: Option<u64>,
}

/// Whether the cluster can commit writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    Led {
        leader: u64,
        term: u64,
    },
    /// A majority is up, and knows no working leader.
    NoLeader,
    NoMajority,
    /// The nodes that report reach no majority, but the unreachable ones may have one.
    NoMajorityHere,
    /// It depends on nodes that do not report.
    Unknown,
    /// No node reports.
    NoContact,
}

/// A cluster at one moment. All IDs are node IDs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct State {
    pub members: Vec<Member>,
    /// The voters, and during joint consensus also the outgoing voters. Empty if unknown.
    pub voter_sets: Vec<Vec<u64>>,
    /// The directions that are known to be cut.
    pub cuts: Vec<(u64, u64)>,
}

impl State {
    #[must_use]
    pub fn condition(&self, id: u64) -> Option<Condition> {
        let member = self.members.iter().find(|member| member.id == id)?;
        Some(member.condition)
    }

    #[must_use]
    pub fn nodes(&self, condition: Condition) -> Vec<u64> {
        let members = self
            .members
            .iter()
            .filter(|member| member.condition == condition);
        members.map(|member| member.id).collect()
    }

    fn is_up(&self, id: u64) -> bool {
        self.condition(id) == Some(Condition::Up)
    }

    /// Whether a node may be working with those that report.
    fn may_run(&self, id: u64) -> bool {
        !matches!(
            self.condition(id),
            Some(Condition::Down | Condition::Frozen | Condition::Unreachable)
        )
    }

    /// Whether a node has failed or is unreachable, or a link is cut.
    #[must_use]
    pub fn has_fault(&self) -> bool {
        !self.cuts.is_empty() || self.members.iter().any(|member| !self.may_run(member.id))
    }

    fn is_linked(&self, a: u64, b: u64) -> bool {
        !self.cuts.contains(&(a, b)) && !self.cuts.contains(&(b, a))
    }

    /// By how many the voters that `counts` accepts exceed a majority. Negative if they are too few.
    fn margin(&self, counts: impl Fn(u64) -> bool) -> i64 {
        let margin = |voters: &Vec<u64>| {
            voters.iter().filter(|id| counts(**id)).count() as i64 - (voters.len() / 2 + 1) as i64
        };
        self.voter_sets.iter().map(margin).min().unwrap_or(0)
    }

    fn may_have_majority(&self, node: u64) -> bool {
        self.may_run(node) && self.margin(|id| self.may_run(id) && self.is_linked(node, id)) >= 0
    }

    /// Whether a majority could exist if the unreachable nodes were running.
    fn may_have_majority_elsewhere(&self) -> bool {
        let may_live = |id| self.may_run(id) || self.condition(id) == Some(Condition::Unreachable);
        let mut ids = self.members.iter().map(|member| member.id);
        ids.any(|node| {
            may_live(node) && self.margin(|id| may_live(id) && self.is_linked(node, id)) >= 0
        })
    }

    /// The nodes that cut links separate from a majority.
    #[must_use]
    pub fn cut_off(&self) -> Vec<u64> {
        let ids = self.members.iter().map(|member| member.id);
        ids.filter(|node| self.may_run(*node) && self.margin(|id| self.is_linked(*node, id)) < 0)
            .collect()
    }

    #[must_use]
    pub fn status(&self) -> Status {
        let able = Vec::from_iter(
            self.members
                .iter()
                .filter(|member| self.may_have_majority(member.id)),
        );
        let lacks_majority = able.is_empty() && self.has_fault();
        if lacks_majority && !self.may_have_majority_elsewhere() {
            return Status::NoMajority;
        }
        if self.nodes(Condition::Up).is_empty() {
            return Status::NoContact;
        }
        if lacks_majority {
            return Status::NoMajorityHere;
        }
        // Reports arrive at different times, so only those of the newest term count.
        let witnesses = Vec::from_iter(
            able.iter()
                .filter(|member| member.condition == Condition::Up),
        );
        let term = witnesses
            .iter()
            .map(|member| member.term)
            .max()
            .unwrap_or(0);
        let is_leader = |node: &&&Member| {
            // A leader that reports speaks for itself.
            witnesses.iter().any(|witness| {
                (witness.term, witness.leader) == (term, Some(node.id))
                    && (witness.id == node.id || node.condition != Condition::Up || node.term == 0)
            })
        };
        match able.iter().find(is_leader) {
            Some(leader) => Status::Led {
                leader: leader.id,
                term,
            },
            None if witnesses.is_empty() || self.margin(|id| self.is_up(id)) < 0 => Status::Unknown,
            None => Status::NoLeader,
        }
    }

    #[must_use]
    pub fn leader(&self) -> Option<u64> {
        match self.status() {
            Status::Led { leader, .. } => Some(leader),
            _ => None,
        }
    }

    /// Gives a view the conditions and links of this state.
    pub fn apply(&self, view: &mut ClusterView) {
        for card in &mut view.nodes {
            card.condition = match self.condition(card.id) {
                Some(Condition::Up) => NodeCondition::Up,
                Some(Condition::Down) => NodeCondition::Crashed,
                Some(Condition::Frozen) => NodeCondition::Frozen,
                Some(Condition::Unreachable | Condition::NoContact) => NodeCondition::Unknown,
                None => card.condition,
            };
        }
        let ids = Vec::from_iter(view.nodes.iter().map(|card| card.id));
        let voters = self.voter_sets.first().map_or(&[][..], Vec::as_slice);
        view.groups = find_partitions(&ids, &self.cuts, voters, &self.nodes(Condition::Up));
        view.cuts.clone_from(&self.cuts);
    }
}

/// A cluster's states, each with the time at which it began (microseconds), oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Journal(pub Vec<(u64, State)>);

impl Journal {
    fn until(&self, moment: u64) -> &[(u64, State)] {
        &self.0[..self.0.partition_point(|(at, _)| *at <= moment)]
    }

    /// The state at `moment`, and when it began.
    #[must_use]
    pub fn at(&self, moment: u64) -> (u64, State) {
        self.until(moment).last().cloned().unwrap_or_default()
    }

    /// When the first state began. It shows no change, only what was already so.
    fn start(&self) -> Option<u64> {
        self.0.first().map(|(at, _)| *at)
    }

    /// For how long a node had been down, unreachable or frozen at `moment`. `None` if the journal
    /// does not show when that began.
    fn downtime(&self, id: u64, moment: u64) -> Option<u64> {
        let states = self.until(moment);
        let start = match states.iter().rposition(|(_, state)| state.is_up(id)) {
            Some(last_up) => last_up + 1,
            // A node's own history ends with its process.
            None => states
                .iter()
                .position(|(_, state)| !state.may_run(id))
                .filter(|first| {
                    let (at, state) = &states[*first];
                    let mut members = state.members.iter();
                    Some(*at) > self.start()
                        && !members.any(|member| member.id == id && member.is_undated)
                })?,
        };
        Some(moment - states.get(start)?.0)
    }

    /// The timeline's periods, counted from `origin`.
    #[must_use]
    pub fn periods(&self, origin: u64) -> Vec<Period> {
        let period = |(at, state): &(u64, State)| Period {
            from: at.saturating_sub(origin),
            phase: match state.status() {
                Status::Led { leader, term } => Phase::Led { term, leader },
                Status::NoLeader => Phase::NoLeader,
                Status::NoMajority => Phase::NoMajority,
                Status::NoMajorityHere => Phase::NoMajorityHere,
                Status::Unknown | Status::NoContact => Phase::Unknown,
            },
        };
        let mut periods: Vec<Period> = Vec::new();
        for next in self.0.iter().map(period) {
            // Reports that overtake each other can interrupt a term for a moment.
            let is_brief = |old: &&Period| {
                matches!(next.phase, Phase::Led { .. })
                    && old.phase != next.phase
                    && next.from - old.from < MAX_REORDERING
            };
            let kept = periods.len() - periods.iter().rev().take_while(is_brief).count();
            if periods[..kept]
                .last()
                .is_some_and(|old| old.phase == next.phase)
            {
                periods.truncate(kept);
            } else {
                periods.push(next);
            }
        }
        periods
    }
}
