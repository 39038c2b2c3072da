//! Finds what a mistake has destroyed. It reads only the run, and knows nothing about the question.

use super::YOU;
use super::facts::{entry_at, your_node};
use crate::base::text::t;
use crate::model::entry::{is_write, label};
use crate::model::narration::join;
use raftwerk_core::trace::Role;
use raftwerk_sim::History;
use raftwerk_wire::view::{ClusterView, EntryView, NodeView, OperationView};
use std::collections::BTreeSet;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Harm {
    TwoLeaders {
        first: u64,
        second: u64,
        term: u64,
    },
    /// The latest leader lacks a committed write.
    LostWrite {
        write: String,
        leader: u64,
        was_acknowledged: bool,
    },
    /// S3 has applied another entry in place of a committed one.
    Diverged {
        index: u64,
        yours: String,
        committed: String,
    },
    StaleRead {
        read: String,
        write: String,
    },
}

impl Harm {
    /// The harm that is visible at the history's position.
    pub fn find(history: &History) -> Option<Harm> {
        let view = history.view(history.now());
        let group = history.world().main();
        let is_committed =
            |entry: &&EntryView| group.committed_term(entry.index) == Some(entry.term);
        let entries = nodes(&view).flat_map(|node| &node.log.entries);
        let committed = Vec::from_iter(entries.filter(is_committed));
        two_leaders(&view)
            .or_else(|| lost_write(&view, &committed))
            .or_else(|| diverged(your_node(&view), &committed))
            .or_else(|| stale_read(&view))
    }

    pub fn into_write(self) -> Option<String> {
        match self {
            Harm::TwoLeaders { .. } => None,
            Harm::LostWrite { write, .. } | Harm::StaleRead { write, .. } => Some(write),
            Harm::Diverged { yours, .. } => Some(yours),
        }
    }

    /// A headline, and the line below it.
    pub fn describe(&self) -> (String, String) {
        match self {
            Harm::TwoLeaders {
                first,
                second,
                term,
            } => (
                match (*first, *second) {
                    (YOU, other) | (other, YOU) => t!("round.you.both_lead", other, term),
                    _ => t!("round.harm.leaders", first, second, term),
                },
                t!("round.harm.leaders.detail").to_string(),
            ),
            Harm::LostWrite {
                write,
                leader,
                was_acknowledged,
            } => (
                if *leader == YOU {
                    t!("round.harm.lost_by_you", write)
                } else {
                    t!("round.harm.lost", write, leader)
                },
                if *was_acknowledged {
                    t!("round.harm.lost.acknowledged", write)
                } else {
                    t!("round.harm.lost.committed", write)
                },
            ),
            Harm::Diverged {
                index,
                yours,
                committed,
            } => (
                t!("round.harm.diverged", yours),
                t!("round.harm.diverged.detail", index, committed),
            ),
            Harm::StaleRead { read, write } => (
                t!("round.harm.stale", read),
                t!("round.harm.stale.detail", write),
            ),
        }
    }
}

/// Says why it is harmless that uncommitted writes have left a log after position `start`.
pub fn harmless_loss(history: &History, start: u64) -> Option<String> {
    let group = history.world().main();
    let observations = history.recent_observations(usize::MAX);
    let later = observations.iter().filter(|seen| seen.position > start);
    let lost = later
        .flat_map(|seen| seen.kind.lost_entries())
        .filter(|entry| is_write(entry) && group.committed_term(entry.index) != Some(entry.term));
    let writes = BTreeSet::from_iter(lost.map(|entry| label(&entry).to_string()));
    let count = writes.len();
    (count > 0).then(|| {
        t!(
            "round.harmless",
            writes = join(Vec::from_iter(writes)),
            count
        )
    })
}

fn nodes(view: &ClusterView) -> impl Iterator<Item = &NodeView> {
    view.nodes.iter().filter_map(|card| card.view.as_ref())
}

fn leaders(view: &ClusterView) -> impl Iterator<Item = &NodeView> {
    nodes(view).filter(|node| node.role == Role::Leader)
}

fn successes(view: &ClusterView) -> impl Iterator<Item = &OperationView> {
    let finished = view.clients.iter().flat_map(|client| &client.done);
    finished.filter(|operation| operation.outcome.as_deref() == Some("ok"))
}

fn two_leaders(view: &ClusterView) -> Option<Harm> {
    leaders(view).find_map(|first| {
        let second = leaders(view).find(|other| other.id > first.id && other.term == first.term)?;
        Some(Harm::TwoLeaders {
            first: first.id,
            second: second.id,
            term: first.term,
        })
    })
}

fn lost_write(view: &ClusterView, committed: &[&EntryView]) -> Option<Harm> {
    let leader = leaders(view).max_by_key(|node| node.term)?;
    let lost = committed.iter().find(|entry| {
        is_write(entry) && entry.term < leader.term && !leader.log.entries.contains(entry)
    })?;
    Some(Harm::LostWrite {
        write: label(lost).to_string(),
        leader: leader.id,
        was_acknowledged: successes(view).any(|operation| operation.label == label(lost)),
    })
}

fn diverged(you: &NodeView, committed: &[&EntryView]) -> Option<Harm> {
    (1..=you.applied).rev().find_map(|index| {
        let yours = entry_at(you, index)?;
        let theirs = committed.iter().find(|entry| entry.index == index)?;
        (yours.term != theirs.term).then(|| Harm::Diverged {
            index,
            yours: label(yours).to_string(),
            committed: label(theirs).to_string(),
        })
    })
}

/// Scripts write each value once, and one write at a time.
fn stale_read(view: &ClusterView) -> Option<Harm> {
    successes(view).find_map(|get| {
        let read = get.read.clone()?;
        let mut newer = successes(view).skip_while(|put| put.label != read).skip(1);
        let put = newer.find(|put| put.mode.is_none() && put.ended <= Some(get.started))?;
        Some(Harm::StaleRead {
            read,
            write: put.label.clone(),
        })
    })
}
