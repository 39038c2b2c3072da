//! Selects the facts that get a sentence, and puts them in the order of the run.

use super::actions::both_directions;
use super::{Claim, Line, MAX_LINES, Narrator, Sources};
use crate::model::fired_rules;
use raftwerk_core::trace::{CommitReason, Event, IgnoreReason, Kind};
use raftwerk_sim::{Observed, TimelineMarker};
use raftwerk_wire::view::EventView;
use std::collections::BTreeSet;

/// The steps of all rows together.
const MAX_STATEMENTS: usize = 120;

/// A claim, and the moment of the run at which it holds.
pub struct Statement {
    pub position: u64,
    pub time: u64,
    pub claim: Claim,
    /// The trace event behind it, as an index into [`Sources::events`].
    pub(super) event_index: Option<usize>,
}

impl Statement {
    #[must_use]
    pub fn line(&self, sources: &Sources) -> Line {
        let events = sources.events;
        Line {
            event: self.event_index.map(|index| events[index].clone()),
            focus: self.claim.focus(),
            rule: self
                .event_index
                .and_then(|index| fired_rules::rule_of(&events[index], &events[..index])),
            is_fault: self.claim.is_fault(),
            kind: self.claim.kind(),
            ..Line::new(
                self.position,
                self.time,
                self.claim.text(sources.has_one_client()),
            )
        }
    }
}

/// The claims behind [`narrate`](super::narrate), newest first.
#[must_use]
pub fn statements(sources: &Sources) -> Vec<Statement> {
    let narrator = Narrator::new(sources);
    // Collect the items with their positions in the run. Within a position, they keep this order.
    let actions = sources.actions.iter();
    let mut items = Vec::from_iter(actions.map(|action| (action.position, Item::Action(action))));
    for (seen, election) in narrator.failed_elections() {
        let claim = Claim::FailedElection {
            node: seen.node,
            election: election.clone(),
        };
        items.push((seen.position, Item::Claim(seen.time, claim)));
    }
    for seen in narrator.observations {
        if let Observed::FutileElection(election) = &seen.kind
            && narrator.is_futile(seen, election)
        {
            let claim = Claim::FutileElection {
                node: seen.node,
                election: election.clone(),
            };
            items.push((seen.position, Item::Claim(seen.time, claim)));
        }
    }
    for (index, event) in sources.events.iter().enumerate() {
        if narrator.has_own_sentence(index) {
            items.push((event.step, Item::Event(index)));
        }
        let deviation = narrator.deviation(index);
        items.extend(deviation.map(|found| {
            (
                event.step,
                Item::Claim(event.event.at.0, Claim::Deviation(found)),
            )
        }));
    }
    for seen in narrator.observations {
        if let Observed::SplitVote(split) = &seen.kind
            && !narrator.has_winner(split.term)
        {
            items.push((
                seen.position,
                Item::Claim(seen.time, Claim::SplitVote(split.clone())),
            ));
        }
        let Some(claim) = narrator.loss(seen) else {
            continue;
        };
        items.push((seen.position, Item::Claim(seen.time, claim)));
        let deviation = narrator.lost_acknowledged_entry(seen);
        items.extend(deviation.map(|found| {
            (
                seen.position,
                Item::Claim(seen.time, Claim::Deviation(found)),
            )
        }));
    }
    for client in &sources.view.clients {
        let claims = narrator.operations(client).into_iter();
        items.extend(claims.map(|(position, time, claim)| (position, Item::Claim(time, claim))));
    }
    // `events` holds only recent events, so an oldest ID above 1 means that earlier ones are
    // missing. An action or result from that period would appear without its events. Drop those
    // items, unless there are too few events to fill the feed.
    if let Some(oldest) = sources.events.first()
        && !sources.is_sampled
        && oldest.id > 1
        && sources.events.len() >= MAX_LINES
    {
        items.retain(|(position, _)| *position >= oldest.step);
    }
    items.sort_by_key(|(position, _)| *position);
    // Every follower learns of every commit, so keep those events only at the end of the feed.
    let is_commit_item = |item: &Item| match item {
        Item::Event(index) => is_follower_commit(&sources.events[*index].event.kind),
        _ => false,
    };
    let last_other_item = items.iter().rposition(|(_, item)| !is_commit_item(item));
    let trailing_commits = items.split_off(last_other_item.map_or(0, |index| index + 1));
    items.retain(|(_, item)| !is_commit_item(item));
    items.extend(trailing_commits);
    // Merge adjacent events that share a sentence.
    let is_same = |(_, a): &(u64, Item), (_, b): &(u64, Item)| match (a, b) {
        (Item::Event(a), Item::Event(b)) => {
            shares_sentence(&sources.events[*a].event, &sources.events[*b].event)
        }
        (Item::Action(a), Item::Action(b)) => both_directions(a, b).is_some(),
        _ => false,
    };
    items
        .chunk_by(is_same)
        .rev()
        .take(MAX_STATEMENTS)
        .map(|group| narrator.statement(group))
        .collect()
}

/// What one line of the feed describes.
enum Item<'a> {
    Action(&'a TimelineMarker),
    /// An index into [`Sources::events`].
    Event(usize),

    /// A claim with its time.
    Claim(u64, Claim),
}

fn is_follower_commit(kind: &Kind) -> bool {
    matches!(
        kind,
        Kind::Committed {
            reason: CommitReason::Leader(_),
            ..
        }
    )
}

/// Whether two events report the same fact about different nodes, and so can be merged.
fn shares_sentence(a: &Event, b: &Event) -> bool {
    use Kind::{AcceptedAppend, Committed, GrantedVote};
    let is_same_fact = match (&a.kind, &b.kind) {
        (
            AcceptedAppend { last, new, .. },
            AcceptedAppend {
                last: other_last,
                new: other_new,
                ..
            },
        ) => (last, new) == (other_last, other_new),
        (
            GrantedVote { to, pre: false, .. },
            GrantedVote {
                to: other,
                pre: false,
                ..
            },
        ) => to == other,
        (
            Kind::Ignored {
                reason: IgnoreReason::StaleTerm { .. },
                ..
            },
            Kind::Ignored { .. },
        ) => a.kind == b.kind,
        (Committed { to, .. }, Committed { to: other, .. }) => {
            to == other && is_follower_commit(&a.kind) && is_follower_commit(&b.kind)
        }
        _ => false,
    };
    is_same_fact && a.term == b.term && a.node != b.node
}

impl Narrator<'_> {
    /// False for an event that is routine, or that a sibling's sentence covers.
    fn has_own_sentence(&self, event_index: usize) -> bool {
        let event = &self.sources.events[event_index];
        // For example, "starts an election" already mentions the timeout that caused it.
        let is_covered = |sibling: &Kind| {
            matches!(
                (&event.event.kind, sibling),
                (Kind::ElectionTimedOut { .. }, Kind::StartedElection { .. })
                    | (Kind::AcceptedAppend { .. }, Kind::CutLog { .. })
                    // A pre-vote from an older term is traced as stale, but it counts.
                    | (Kind::Ignored { .. }, Kind::CountedVote { .. })
                    | (
                        Kind::Committed { .. },
                        Kind::CutLog { .. } | Kind::AcceptedAppend { new: 1.., .. }
                    )
            )
        };
        let is_timeout = matches!(event.event.kind, Kind::ElectionTimedOut { .. });
        (self.sources.is_notable)(event)
            && !self.sibling_events(event_index).any(is_covered)
            && !(is_timeout && self.is_forced_timeout(event_index))
    }

    /// The statement for a non-empty group of items that share a sentence. Each item comes with its
    /// position in the run.
    fn statement(&self, group: &[(u64, Item)]) -> Statement {
        let (position, last) = &group[group.len() - 1];
        let events = self.sources.events;
        let (time, claim, event_index) = match last {
            Item::Action(action) => {
                let link = match group {
                    [.., (_, Item::Action(first)), _] => both_directions(first, action),
                    _ => None,
                };
                let claim = link.unwrap_or_else(|| self.action(action));
                let is_boot = |view: &EventView| {
                    view.step == *position && matches!(view.event.kind, Kind::Booted { .. })
                };
                let boot = matches!(claim, Claim::Restarted { .. })
                    .then(|| events.iter().position(is_boot));
                (action.time, claim, boot.flatten())
            }

            Item::Claim(time, claim) => (*time, claim.clone(), None),
            Item::Event(index) => {
                let node = |(_, item): &(u64, Item)| match item {
                    Item::Event(index) => Some(events[*index].event.node.0),
                    _ => None,
                };
                let nodes = Vec::from_iter(BTreeSet::from_iter(group.iter().filter_map(node)));
                let event = &events[*index].event;
                let claim = self
                    .event(*index, nodes)
                    .unwrap_or_else(|| Claim::Traced(Box::new(event.clone())));
                // "Why?" would justify these with the rule that is broken.
                let has_reason =
                    !matches!(claim, Claim::ReadIndex { .. } | Claim::Truncated { .. });
                (event.at.0, claim, has_reason.then_some(*index))
            }
        };
        Statement {
            position: *position,
            time,
            claim,
            event_index,
        }
    }
}
