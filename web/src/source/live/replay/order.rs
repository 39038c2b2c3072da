//! Merges the nodes' recordings into one sequence in which every effect follows its cause.

use super::ReplayError;
use super::clocks::{self, Process, Transits};
use raftwerk_core::trace::{Event, Kind};
use raftwerk_wire::observe::{Report, ReportKind, SupervisorEvent};
use raftwerk_wire::recording::RecordingItem;
use raftwerk_wire::view::NodeCondition;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// The most processes in a recording. A node that restarts counts again.
const MAX_PROCESSES: usize = 128;

/// A message's sender, and the serial number that it gave the message.
pub type MessageId = (Process, u64);

/// Something that one node does before another can react to it. The steps of an election also order the
/// nodes that record no messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Dependency {
    Message(MessageId),
    Campaign { candidate: u64, term: u64 },
    Vote { voter: u64, term: u64 },
    Win { term: u64 },
}

/// One recorded occurrence on a node: a report, a link change or a process state change.
#[derive(Clone, Debug)]
pub struct RecordedStep {
    /// The time on the common clock, on which the recording ends at about 0.
    pub time: i64,
    /// The age of its item in the recording.
    pub age: u64,
    pub node: u64,
    pub boot: u64,
    pub kind: StepKind,
}

#[derive(Clone, Debug)]
pub enum StepKind {
    /// The supervisor stopped or started the node's process.
    Condition(NodeCondition),
    /// The set of peers that the node cannot send to has changed.
    Cuts(Vec<u64>),
    /// An event, a message or a state.
    Report(ReportKind),
}

impl RecordedStep {
    pub fn process(&self) -> Process {
        (self.node, self.boot)
    }

    pub fn report(&self) -> Option<&ReportKind> {
        match &self.kind {
            StepKind::Report(report) => Some(report),
            _ => None,
        }
    }

    pub fn event(&self) -> Option<&Event> {
        match self.report()? {
            ReportKind::Event(view) => Some(&view.event),
            _ => None,
        }
    }

    /// The message sent in this step, if any.
    pub fn sent(&self) -> Option<MessageId> {
        match self.report()? {
            ReportKind::Sent { serial, .. } => Some((self.process(), *serial)),
            _ => None,
        }
    }

    /// The message received in this step, if any.
    pub fn received(&self) -> Option<MessageId> {
        match self.report()? {
            ReportKind::Received { serial, from, boot } => Some(((*from, *boot), *serial)),
            _ => None,
        }
    }

    /// The dependency that this step satisfies for steps on other nodes.
    fn provides(&self) -> Option<Dependency> {
        let Some(event) = self.event() else {
            return self.sent().map(Dependency::Message);
        };
        let node = self.node;
        let term = event.term.0;
        match event.kind {
            Kind::StartedElection { .. } => Some(Dependency::Campaign {
                candidate: node,
                term,
            }),
            Kind::GrantedVote { pre: false, .. } => Some(Dependency::Vote { voter: node, term }),
            Kind::BecameLeader { .. } => Some(Dependency::Win { term }),
            _ => None,
        }
    }

    /// The dependency that must be satisfied before this step.
    fn requires(&self) -> Option<Dependency> {
        let Some(event) = self.event() else {
            return self.received().map(Dependency::Message);
        };
        let term = event.term.0;
        match event.kind {
            Kind::GrantedVote { pre: false, to, .. } => Some(Dependency::Campaign {
                candidate: to.0,
                term,
            }),
            Kind::CountedVote {
                pre: false,
                granted: true,
                from,
                ..
            } => Some(Dependency::Vote {
                voter: from.0,
                term,
            }),
            Kind::FoundLeader { .. } => Some(Dependency::Win { term }),
            _ => None,
        }
    }
}

/// Converts microseconds to `i64`. A file can hold any value, so it is capped low enough that sums
/// cannot overflow.
pub fn signed(micros: u64) -> i64 {
    micros.min(1 << 52).cast_signed()
}

/// The steps of a recording. Times never decrease, each process keeps its own order, and no message
/// arrives before it is sent.
pub fn causal_order(items: &[RecordingItem]) -> Result<Vec<RecordedStep>, ReplayError> {
    let mut reports: BTreeMap<Process, Vec<(u64, &Report)>> = BTreeMap::new();
    for item in items {
        if let SupervisorEvent::Node(report) = &item.item {
            let process = reports.entry((report.node, report.boot)).or_default();
            process.push((item.age, report));
        }
    }
    if reports.len() > MAX_PROCESSES {
        return Err(ReplayError::TooLarge);
    }
    let mut queues = BTreeMap::new();
    for (process, reports) in reports {
        queues.insert(process, local_steps(reports));
    }
    queues.retain(|_, steps| !steps.is_empty());

    // Convert each process's clock to the common clock.
    let estimates = queues
        .iter()
        .map(|(id, steps)| (*id, estimate_offset(steps)));
    let offsets = clocks::offsets(&estimates.collect(), &transits(&queues));
    for step in queues.values_mut().flatten() {
        step.time = step.time.saturating_add(offsets[&step.process()]);
    }
    Ok(merge(
        queues
            .into_values()
            .chain([process_state_steps(items)])
            .collect(),
    ))
}

/// The steps of one process, timed by its own clock.
fn local_steps(mut reports: Vec<(u64, &Report)>) -> VecDeque<RecordedStep> {
    reports.sort_by_key(|(_, report)| (report.clock, report.number));
    let mut previous_cuts = &Vec::new();
    let steps = reports.into_iter().filter_map(|(age, report)| {
        let kind = match &report.kind {
            // Keep a report of cut links only if it differs from the previous report.
            ReportKind::Cuts { to } if std::mem::replace(&mut previous_cuts, to) != to => {
                StepKind::Cuts(to.clone())
            }
            ReportKind::Cuts { .. }
            | ReportKind::Hello { .. }
            | ReportKind::Gap { .. }
            | ReportKind::Dropped { .. } => return None,
            kind => StepKind::Report(kind.clone()),
        };
        Some(RecordedStep {
            time: signed(report.clock),
            age,
            node: report.node,
            boot: report.boot,
            kind,
        })
    });
    steps.collect()
}

/// The process state changes that the supervisor recorded.
fn process_state_steps(items: &[RecordingItem]) -> VecDeque<RecordedStep> {
    let mut known = BTreeMap::new();
    let mut steps = VecDeque::new();
    for item in items {
        let SupervisorEvent::Processes { nodes, .. } = &item.item else {
            continue;
        };
        for process in nodes {
            let before = known.insert(process.node, process.condition);
            if before.unwrap_or(NodeCondition::Up) != process.condition {
                steps.push_back(RecordedStep {
                    // The recording ends at time 0, so an item's time is its negated age.
                    time: -signed(item.age),
                    age: item.age,
                    node: process.node,
                    // The supervisor's report has no boot ID.
                    boot: 0,
                    kind: StepKind::Condition(process.condition),
                });
            }
        }
    }
    steps
}

/// Estimates what to add to a process's clock to get the common time. Each step gives one estimate,
/// since its negated age is roughly its common time. The median ignores steps that were delayed.
fn estimate_offset(steps: &VecDeque<RecordedStep>) -> i64 {
    let mut offsets = Vec::from_iter(steps.iter().map(|step| -signed(step.age) - step.time));
    offsets.sort_unstable();
    offsets[offsets.len() / 2]
}

/// For each pair of processes, the smallest difference between a cause's and its effect's
/// timestamps.
fn transits(queues: &BTreeMap<Process, VecDeque<RecordedStep>>) -> Transits {
    let steps = || queues.values().flatten();
    let mut causes = BTreeMap::new();
    for step in steps() {
        if let Some(dependency) = step.provides() {
            // A vote can be granted again if the request is repeated.
            causes.entry(dependency).or_insert(step);
        }
    }
    let mut transits = Transits::new();
    for step in steps() {
        if let Some(cause) = step
            .requires()
            .and_then(|dependency| causes.get(&dependency))
        {
            let shortest = transits
                .entry((cause.process(), step.process()))
                .or_insert(i64::MAX);
            *shortest = (step.time - cause.time).min(*shortest);
        }
    }
    transits
}

/// Merges the queues by repeatedly taking the earliest step whose cause is already merged. Offsets
/// are only estimates, so a step that would go back in time is delayed.
fn merge(mut queues: Vec<VecDeque<RecordedStep>>) -> Vec<RecordedStep> {
    let mut unmerged_causes =
        BTreeSet::from_iter(queues.iter().flatten().filter_map(RecordedStep::provides));
    let mut merged: Vec<RecordedStep> = Vec::new();
    loop {
        // Only a corrupt recording has every queue waiting. The earliest step then goes first anyway.
        let priority = |step: &RecordedStep| {
            let is_blocked = step
                .requires()
                .is_some_and(|dependency| unmerged_causes.contains(&dependency));
            (is_blocked, step.time)
        };
        let nonempty = queues.iter_mut().filter(|queue| !queue.is_empty());
        let next = nonempty.min_by_key(|queue| priority(&queue[0]));
        let Some(mut step) = next.and_then(VecDeque::pop_front) else {
            return merged;
        };
        if let Some(dependency) = step.provides() {
            unmerged_causes.remove(&dependency);
        }
        step.time = merged
            .last()
            .map_or(step.time, |last| step.time.max(last.time));
        merged.push(step);
    }
}

/// The index at which each message arrives, by the index at which it is sent.
pub fn arrivals(steps: &[RecordedStep]) -> BTreeMap<usize, usize> {
    let mut in_flight = BTreeMap::new();
    let mut arrivals = BTreeMap::new();
    for (index, step) in steps.iter().enumerate() {
        in_flight.extend(step.sent().map(|message| (message, index)));
        let sent = step
            .received()
            .and_then(|message| in_flight.remove(&message));
        arrivals.extend(sent.map(|sent| (sent, index)));
    }
    arrivals
}

/// The events that directly follow the step at `index` on its node.
pub fn effects(steps: &[RecordedStep], index: usize) -> impl Iterator<Item = &Event> {
    let node = steps[index].node;
    let later = steps[index + 1..].iter();
    later
        .filter(move |step| step.node == node)
        .map_while(RecordedStep::event)
}
