//! One sentence for each meaningful event, in the reader's language. `episodes` groups the sentences
//! into the rows of the feed, and `summary` words each row.
//!
//! Each sentence is a typed [`Claim`], which `claim_tests` checks against the simulator. Claims come
//! from trace events, faults, client requests, their results and the simulator's observations. Entries
//! are named by their label (`x=1`) where it is known. Consecutive events that differ only in their
//! node, such as three followers storing one entry, share a sentence.

mod actions;
mod claim;
mod deviation;
mod elections;
mod entries;
mod episodes;
mod events;
mod line;
mod losses;
mod messages;
mod requests;
mod sources;
mod statements;
mod summary;

pub use actions::join_link_markers;
pub use claim::{Claim, Entries, NamedEntry, client_name};
pub use deviation::Deviation;
pub use elections::text as failed_election_text;
pub use episodes::episodes;
pub use line::{Line, current_line, newest_step};
pub use losses::Removed;
pub use messages::name_messages;
pub use requests::{Request, Setback, failure_text, obstacle_text};
#[cfg(test)]
pub use sources::LISTED_EVENTS;
pub use sources::{MAX_OBSERVATIONS, Simulation, Sources, is_narrated};
pub use statements::{Statement, statements};

use crate::base::text::t;
use raftwerk_core::trace::Kind;
use raftwerk_sim::Observation;
use raftwerk_wire::view::{EntryView, NodeView};
use std::collections::BTreeSet;

const MAX_LINES: usize = 40;

/// The latest episodes, newest first.
#[must_use]
pub fn narrate(sources: &Sources) -> Vec<Line> {
    let episodes = episodes(sources).into_iter().take(MAX_LINES);
    episodes.map(|episode| episode.row(sources)).collect()
}

/// Adds lines that summarize several events, oldest first, to the result of [`narrate`]. They replace
/// the lines of those events.
#[must_use]
pub fn with_summaries(mut lines: Vec<Line>, summaries: Vec<Line>) -> Vec<Line> {
    let steps = summaries.iter().flat_map(|line| &line.steps);
    let covered = BTreeSet::from_iter(steps.filter_map(|step| Some(step.event.as_ref()?.id)));
    lines.retain(|line| {
        line.event
            .as_ref()
            .is_none_or(|event| !covered.contains(&event.id))
    });
    lines.extend(summaries.into_iter().rev());
    lines.sort_by_key(|line| std::cmp::Reverse(line.position));
    lines.truncate(MAX_LINES);
    lines
}

/// "S1", "S1 and S2", or "S1, S2 and S3".
#[must_use]
pub fn node_list(nodes: &[u64]) -> String {
    join(nodes.iter().map(|node| format!("S{node}")).collect())
}

/// "a", "a and b", or "a, b and c".
#[must_use]
pub fn join(mut names: Vec<String>) -> String {
    match names.pop() {
        Some(last) if !names.is_empty() => t!("common.and", first = names.join(", "), last),
        only => only.unwrap_or_default(),
    }
}

/// Turns items into claims. An `event_index` is an index into [`Sources::events`].
struct Narrator<'a> {
    sources: &'a Sources<'a>,
    observations: &'a [Observation],
    /// The name of the broken rule, if any.
    broken_rule: Option<&'static str>,
    /// The entries that are known from the events and observations, and may be in no log.
    seen_entries: Vec<EntryView>,
}

impl<'a> Narrator<'a> {
    fn new(sources: &'a Sources<'a>) -> Narrator<'a> {
        let simulation = sources.simulation.as_ref();
        let observations = simulation.map_or(&[][..], |run| &run.observations);
        let no_ops = sources
            .events
            .iter()
            .filter_map(|view| match view.event.kind {
                Kind::AppendedNoop { id } => Some(EntryView {
                    index: id.index.0,
                    term: id.term.0,
                    kind: "noop".to_string(),
                    ..EntryView::default()
                }),
                _ => None,
            });
        let lost = observations
            .iter()
            .flat_map(|seen| seen.kind.lost_entries());
        Narrator {
            sources,
            observations,
            broken_rule: simulation.and_then(|run| run.setup.mutant_name()),
            seen_entries: no_ops.chain(lost).collect(),
        }
    }

    /// A node as it is now.
    fn node(&self, id: u64) -> Option<&'a NodeView> {
        let mut cards = self.sources.view.nodes.iter();
        cards.find(|card| card.id == id)?.view.as_ref()
    }
}

#[cfg(test)]
mod tests;
