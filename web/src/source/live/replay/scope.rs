//! Finds a replay's subject among the steps, and measures its phases.

use super::order::{RecordedStep, StepKind, signed};
use crate::source::live::overview::PARTITION_MERGE_WINDOW;
use raftwerk_core::trace::{Cause, CommitReason, Event, Kind};
use raftwerk_wire::observe::ReportKind;
use raftwerk_wire::recording::{EventPriority, ReplaySubject, ReplayTarget, priority};
use raftwerk_wire::view::NodeCondition;
use std::ops::Range;

/// How long, and for how many steps, a replay waits for the followers to learn of a commit.
const FOLLOWER_WAIT: i64 = 150_000;
const FOLLOWER_STEPS: usize = 100;
/// The shortest and the longest time that is shown after a fault without an election.
const FAULT_TIME: Range<i64> = 150_000..1_500_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PhaseKind {
    /// From the fault, or else the refused reconnect or the last heartbeat, to the first campaign.
    Detection,
    /// From the first campaign to the win.
    Election,
    /// From the win to the commit of the new leader's no-op.
    FirstCommit,
    /// From the leader's append to its commit.
    Replication,
    /// From queuing a read to serving it.
    Confirmation,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Phase {
    pub kind: PhaseKind,
    pub time: Range<i64>,
}

/// The part of a recording that is replayed.
#[derive(Clone, Debug)]
pub struct Scope {
    /// What the replay is about. If the requested fault caused an election, this is that election.
    pub subject: ReplaySubject,
    /// The indexes of its steps. There is at least one.
    pub steps: Range<usize>,
    /// The time that the UI displays as zero.
    pub start: i64,
    /// Consecutive phases. One that was not recorded is left out.
    pub phases: Vec<Phase>,
    /// Whether the nodes were already without a leader when the recording starts.
    pub is_truncated: bool,
    /// Whether detection starts at the refused reconnect, which is some time after the failure.
    pub is_lower_bound: bool,
    /// When the first candidate found that the old leader had stopped, if that was recorded.
    pub refused_reconnect: Option<RefusedReconnect>,
    /// The latest known leader before the first step.
    pub old_leader: Option<Leader>,
    /// The latest known leader after the last step.
    pub new_leader: Option<Leader>,
}

/// A follower's failed attempt to reconnect to its leader.
#[derive(Clone, Copy, Debug)]
pub struct RefusedReconnect {
    pub time: i64,
    pub node: u64,
    pub leader: u64,
}

/// A node and the term that it leads.
#[derive(Clone, Copy, Debug)]
pub struct Leader {
    pub node: u64,
    pub term: u64,
}

impl Scope {
    pub fn find(steps: &[RecordedStep], target: ReplayTarget) -> Option<Scope> {
        // The recording ends at time 0, so an age is a negative time.
        let first = steps.partition_point(|step| step.time < -signed(target.age));
        let search = Search { steps, first };
        match target.subject {
            ReplaySubject::Election { term } => search.election(term),
            ReplaySubject::Fault => search.fault(),
            ReplaySubject::Write { index } => search
                .write(index)
                .or_else(|| search.write_on_followers(index)),
            ReplaySubject::Read { node } => search.read(node),
        }
    }

    /// Whether it is a write whose leader's recording is missing, so that nothing could be measured.
    pub fn is_followers_only(&self) -> bool {
        matches!(self.subject, ReplaySubject::Write { .. }) && self.phases.is_empty()
    }

    /// The total time of the phases.
    pub fn duration(&self) -> u64 {
        let end = self
            .phases
            .last()
            .map_or(self.start, |phase| phase.time.end);
        end.abs_diff(self.start)
    }
}

/// Searches causally ordered steps (recorded events, messages and faults). Its methods take and
/// return steps as indexes into `steps`.
struct Search<'a> {
    steps: &'a [RecordedStep],
    /// Earlier steps only describe the initial state.
    first: usize,
}

impl Search<'_> {
    /// The index of the first matching event at or after `from`.
    fn find_event(&self, from: usize, matches: impl Fn(&Event) -> bool) -> Option<usize> {
        (from..self.steps.len()).find(|index| self.steps[*index].event().is_some_and(&matches))
    }

    fn time(&self, index: usize) -> i64 {
        self.steps[index].time
    }

    fn phase(&self, kind: PhaseKind, from: usize, to: usize) -> Phase {
        let time = self.time(from)..self.time(to);
        Phase { kind, time }
    }

    fn scope(
        &self,
        subject: ReplaySubject,
        first: usize,
        last: usize,
        phases: Vec<Phase>,
    ) -> Scope {
        Scope {
            subject,
            steps: first..last + 1,
            start: phases
                .first()
                .map_or(self.time(first), |phase| phase.time.start),
            phases,
            is_truncated: false,
            is_lower_bound: false,
            refused_reconnect: None,
            old_leader: self.leader_before(first),
            new_leader: self.leader_before(last + 1),
        }
    }

    /// The leader of the highest term that any node knew before the step at `index`.
    fn leader_before(&self, index: usize) -> Option<Leader> {
        let known = self.steps[..index]
            .iter()
            .filter_map(|step| match step.report()? {
                ReportKind::View(view) => Some((view.leader?, view.term)),
                ReportKind::Event(view) => match view.event.kind {
                    Kind::BecameLeader { .. } => Some((step.node, view.event.term.0)),
                    Kind::FoundLeader { leader } => Some((leader.0, view.event.term.0)),
                    _ => None,
                },
                _ => None,
            });
        let (node, term) = known.max_by_key(|(_, term)| *term)?;
        Some(Leader { node, term })
    }

    /// The election of `term`, from the first sign of the old leader's failure to the new leader's first commit.
    fn election(&self, term: u64) -> Option<Scope> {
        let won = self.find_event(self.first, |event| is_win(event) && event.term.0 == term)?;
        let Kind::BecameLeader { votes } = &self.steps[won].event()?.kind else {
            return None;
        };
        let previous_win =
            (self.first..won).rfind(|index| self.steps[*index].event().is_some_and(is_win));
        let search_start = previous_win.map_or(self.first, |index| index + 1);
        // Only count campaigns by the nodes that voted for the winner. A node that is cut off
        // campaigns all the time, and has no part in this election.
        let is_campaign = |event: &Event| match event.kind {
            Kind::ElectionTimedOut { .. }
            | Kind::StartedPreVote { .. }
            | Kind::StartedElection { .. } => votes.contains(&event.node),
            Kind::TransferStarted { .. } => true,
            _ => false,
        };
        let first_campaign_from = |from| {
            let mut campaigns =
                (from..won).filter(|index| self.steps[*index].event().is_some_and(is_campaign));
            campaigns.find(|index| !self.is_abandoned(*index, won))
        };
        // The election starts with the first campaign after the leader's fault. A fault that no
        // campaign follows did not cause this election, and is ignored.
        let fault = self.leader_fault(search_start..won);
        let fault = fault.filter(|fault| first_campaign_from(*fault).is_some());
        let campaign = first_campaign_from(fault.unwrap_or(search_start)).unwrap_or(won);

        // A follower whose reconnect to the leader is refused sends a probe before it campaigns.
        let probe = self.leader_probe(fault.unwrap_or(search_start), campaign);
        // The step that first shows that the old leader has failed.
        let first_sign = fault.or(probe);

        // Without a recorded sign of the failure, work back from the election timeout that expired.
        let mut phases = Vec::new();
        let failed_at = match (first_sign, &self.steps[campaign].event()?.kind) {
            (Some(index), _) => Some(self.time(index)),
            (
                None,
                Kind::ElectionTimedOut {
                    waited,
                    leader: Some(_),
                },
            ) => Some(self.time(campaign) - signed(waited.0)),
            _ => None,
        };
        phases.extend(failed_at.map(|failed_at| Phase {
            kind: PhaseKind::Detection,
            time: failed_at..self.time(campaign),
        }));
        phases.push(self.phase(PhaseKind::Election, campaign, won));
        let commit = self
            .no_op_index(won)
            .and_then(|log_index| self.commit(won, log_index));
        phases.extend(commit.map(|commit| self.phase(PhaseKind::FirstCommit, won, commit)));

        let last = self.last_catch_up(commit.unwrap_or(won));
        let subject = ReplaySubject::Election { term };
        // If the campaigning node knew no leader, the failure precedes the recording. The exception
        // is term 0, in which a new cluster has never had a leader.
        let campaign_event = self.steps[campaign].event()?;
        let was_leaderless = matches!(
            campaign_event.kind,
            Kind::ElectionTimedOut { leader: None, .. }
        );
        let refused_reconnect = match (probe, campaign_event.cause) {
            (Some(probe), Cause::Link(leader)) => Some(RefusedReconnect {
                time: self.time(probe),
                node: self.steps[probe].node,
                leader: leader.0,
            }),
            _ => None,
        };
        Some(Scope {
            is_truncated: fault.is_none() && was_leaderless && campaign_event.term.0 > 0,
            is_lower_bound: fault.is_none() && probe.is_some(),
            refused_reconnect,
            ..self.scope(subject, first_sign.unwrap_or(campaign), last, phases)
        })
    }

    /// The step at which the node that started `campaign` concluded that the leader had stopped, because
    /// its connections had closed and a reconnect was refused.
    ///
    /// The Raft core emits no event for this. However, the node then sends the
    /// leader a ReadIndex request as a probe, and no other request until its pre-vote, so the last
    /// such request marks the time.
    fn leader_probe(&self, search_start: usize, campaign: usize) -> Option<usize> {
        let Cause::Link(leader) = self.steps[campaign].event()?.cause else {
            return None;
        };
        let process = self.steps[campaign].process();
        (search_start..campaign).rfind(|index| {
            let step = &self.steps[*index];
            let is_probe = matches!(
                step.report(),
                Some(ReportKind::Sent { to, content, .. }) if *to == leader.0 && content.kind == "ReadIndex"
            );
            is_probe && step.process() == process
        })
    }

    /// Whether the node that started a campaign returned to the old leader before the step `won`.
    fn is_abandoned(&self, campaign: usize, won: usize) -> bool {
        let node = self.steps[campaign].node;
        let node_steps = self.steps[campaign..won]
            .iter()
            .filter(|step| step.node == node);
        node_steps.filter_map(RecordedStep::event).any(|event| {
            matches!(
                event.kind,
                Kind::FoundLeader { .. }
                    | Kind::AcceptedAppend { .. }
                    | Kind::TransferAborted { .. }
            )
        })
    }

    /// The log index of the no-op that the winner appends after step `won`. It follows the last
    /// entry that the winner had when it started the election.
    fn no_op_index(&self, won: usize) -> Option<u64> {
        let node_steps = self.steps[..won]
            .iter()
            .filter(|step| step.node == self.steps[won].node);
        node_steps.rev().find_map(|step| match step.event()?.kind {
            Kind::StartedElection { last, .. } => Some(last.index.0.saturating_add(1)),
            _ => None,
        })
    }

    /// Finds the last fault in `within` that stopped the leader or cut one of its links. Returns
    /// the index of that fault's first step.
    fn leader_fault(&self, within: Range<usize>) -> Option<usize> {
        let leader = self.leader_before(within.end).map(|leader| leader.node);
        let mut faults = within.rev().filter(|index| {
            let step = &self.steps[*index];
            match &step.kind {
                StepKind::Condition(condition) => {
                    *condition != NodeCondition::Up && Some(step.node) == leader
                }
                StepKind::Cuts(peers) => peers
                    .iter()
                    .any(|peer| leader.is_some_and(|leader| [step.node, *peer].contains(&leader))),
                StepKind::Report(_) => false,
            }
        });
        let last = faults.next()?;
        // A partition is reported link by link, so go back to its first cut.
        let earlier = faults.take_while(|index| {
            self.time(last).abs_diff(self.time(*index)) < PARTITION_MERGE_WINDOW
        });
        Some(earlier.last().unwrap_or(last))
    }

    /// Finds the step at which a leader commits `log_index`. `leader_step` is an earlier event of
    /// that leader in the same term.
    fn commit(&self, leader_step: usize, log_index: u64) -> Option<usize> {
        let leader = self.steps[leader_step].event()?;
        self.find_event(leader_step, |event| {
            let commits = matches!(
                event.kind,
                Kind::Committed { from, to, reason: CommitReason::Quorum { .. } } if from.0 < log_index && log_index <= to.0
            );
            commits && (event.node, event.term) == (leader.node, leader.term)
        })
    }

    /// A replay continues briefly after the commit or election win at step `index`, to show the
    /// followers learning of it. Returns the last step in which one does, or else `index`.
    fn last_catch_up(&self, index: usize) -> usize {
        // The leader's new commitIndex, or 0 if the step is not a commit.
        let commit_index = match self.steps[index].event().map(|event| &event.kind) {
            Some(Kind::Committed { to, .. }) => to.0,
            _ => 0,
        };
        // `Committed` holds the previous commitIndex in `from`, and `Applying` the first index that
        // is applied.
        let catches_up = |event: &Event| match event.kind {
            Kind::Committed { from, .. } => from.0 < commit_index,
            Kind::Applying { from, .. } => from.0 <= commit_index,
            Kind::FoundLeader { .. } => true,
            _ => false,
        };
        let soon = (index..self.steps.len()).take(FOLLOWER_STEPS);
        let soon = soon.take_while(|later| self.time(*later) - self.time(index) <= FOLLOWER_WAIT);
        let last = soon.filter(|index| self.steps[*index].event().is_some_and(catches_up));
        last.last().unwrap_or(index)
    }

    /// The first fault and its consequences, or the election that followed it.
    fn fault(&self) -> Option<Scope> {
        // Every step other than a node's report is a change to a process or a link.
        let is_fault = |index: &usize| self.steps[*index].report().is_none();
        let fault = (self.first..self.steps.len()).find(is_fault)?;
        if let Some(won) = self.find_event(fault, is_win) {
            return self.election(self.steps[won].event()?.term.0);
        }
        // Without an election, the replay ends with the last notable consequence of the fault,
        // within the limits of `FAULT_TIME`.
        let elapsed = |index: &usize| self.time(*index) - self.time(fault);
        let is_shown = |index: &usize| {
            let kind = self.steps[*index].event().map(|event| &event.kind);
            let is_consequence = kind.is_some_and(|kind| priority(kind) != EventPriority::Routine);
            elapsed(index) < FAULT_TIME.start || is_fault(index) || is_consequence
        };
        let later = (fault..self.steps.len()).take_while(|index| elapsed(index) < FAULT_TIME.end);
        let last = self.last_catch_up(later.filter(is_shown).last()?);
        Some(self.scope(ReplaySubject::Fault, fault, last, Vec::new()))
    }

    /// The write at log index `index`, from its append to its commit.
    fn write(&self, index: u64) -> Option<Scope> {
        let appends = |event: &Event| matches!(event.kind, Kind::AppendedCommand { id, .. } if id.index.0 == index);
        // A deposed leader may have appended another entry at this index, which it never commits.
        let (appended, commit) = (self.first..self.steps.len())
            .filter(|step| self.steps[*step].event().is_some_and(appends))
            .find_map(|step| Some((step, self.commit(step, index)?)))?;
        let phases = vec![self.phase(PhaseKind::Replication, appended, commit)];
        let subject = ReplaySubject::Write { index };
        Some(self.scope(subject, appended, self.last_catch_up(commit), phases))
    }

    /// The write at `index` as the followers saw it, from its first arrival until they apply it.
    fn write_on_followers(&self, index: u64) -> Option<Scope> {
        let commit = self.find_event(self.first, |event| matches!(event.kind, Kind::Committed { from, to, .. } if from.0 < index && index <= to.0))?;
        let term = self.steps[commit].event()?.term;
        let stored = self.find_event(self.first, |event| match event.kind {
            Kind::AcceptedAppend { last, new, .. } => {
                event.term == term && index <= last.0 && last.0 - index < new as u64
            }
            _ => false,
        })?;
        let arrival = (self.first..stored).rfind(|earlier| {
            let step = &self.steps[*earlier];
            step.node == self.steps[stored].node && step.received().is_some()
        });
        let last = self.last_catch_up(commit).max(stored);
        Some(self.scope(
            ReplaySubject::Write { index },
            arrival.unwrap_or(stored),
            last,
            Vec::new(),
        ))
    }

    /// The first read on `node`, from being queued to being served.
    fn read(&self, node: u64) -> Option<Scope> {
        let queued = self.find_event(self.first, |event| {
            event.node.0 == node && matches!(event.kind, Kind::ReadQueued { .. })
        })?;
        let Kind::ReadQueued { ticket: read, .. } = self.steps[queued].event()?.kind else {
            return None;
        };
        let served = self.find_event(queued, |event| {
            let is_served = matches!(event.kind, Kind::ReadServed { ticket, .. } if ticket == read);
            event.node.0 == node && is_served
        })?;
        let phases = vec![self.phase(PhaseKind::Confirmation, queued, served)];
        Some(self.scope(ReplaySubject::Read { node }, queued, served, phases))
    }
}

fn is_win(event: &Event) -> bool {
    matches!(event.kind, Kind::BecameLeader { .. })
}
