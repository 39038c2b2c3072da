//! Groups the facts of the Ranges view into one row per request and per election.

use super::facts::Fact;
use super::surprises::Surprise;
use crate::model::narration::Line;
use raftwerk_sim::ranges::TICK;

#[derive(PartialEq)]
enum Topic<'a> {
    /// By label.
    Request(&'a str),
    /// By group.
    Election(&'a str),
}

/// A fact's topic, and whether more facts about it are expected.
fn topic(fact: &Fact) -> Option<(Topic<'_>, bool)> {
    Some(match fact {
        Fact::Routed { operation, .. }
        | Fact::Surprise(_, Surprise::Waits(operation, _) | Surprise::Retried(operation, _)) => {
            (Topic::Request(&operation.label), true)
        }
        Fact::Appended { label, .. } => (Topic::Request(label), true),
        Fact::Answered { operation, .. } | Fact::Surprise(_, Surprise::GivenUp(operation, _)) => {
            (Topic::Request(&operation.label), false)
        }
        Fact::Surprise(group, Surprise::NoWinner(..)) => (Topic::Election(group), true),
        Fact::Elected { group, .. } => (Topic::Election(group), false),
        _ => return None,
    })
}

/// The rows, newest first. `facts` come with their ticks, oldest first.
pub(super) fn rows(facts: &[(u64, Fact)]) -> Vec<Line> {
    let mut rows: Vec<(Option<Topic>, Line)> = Vec::new();
    for (tick, fact) in facts {
        let step = fact.line(*tick, tick * TICK);
        let (topic, continues) = topic(fact).unzip();
        let is_copy = matches!(fact, Fact::Appended { .. });
        let earlier = rows
            .iter()
            .rposition(|(other, row)| *other == topic && (row.is_running || is_copy));
        let mut steps = Vec::new();
        if let Some(at) = earlier {
            steps = rows[at].1.sentences().to_vec();
            steps.push(step.clone());
            // Another copy of the entry changes neither the row's sentence nor its place.
            if is_copy {
                rows[at].1.steps = steps;
                continue;
            }
            rows.remove(at);
        }
        rows.push((
            topic,
            Line {
                steps,
                is_running: continues == Some(true),
                ..step
            },
        ));
    }
    rows.into_iter().rev().map(|(_, row)| row).collect()
}
