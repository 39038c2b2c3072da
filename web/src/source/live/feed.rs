//! The rows of a real cluster's feed.

use super::overview::{MarkKind, is_shutdown, main_changes, notes};
use super::{Live, endpoint};
use crate::base::text::t;
use crate::model::action::ReplayAction;
use crate::model::live::Journal;
use crate::model::live::episodes::{Change, Episode};
use crate::model::narration::{Line, with_summaries};
use crate::model::replicas::Replicas;
use raftwerk_core::trace::Kind;
use raftwerk_wire::view::EventView;

/// An event or a move that is this close to an episode is part of it (microseconds).
const MAX_DISTANCE: u64 = 4_000_000;

impl Live {
    /// The rows up to `moment`, newest first. `narrated` describes the nodes' events.
    #[must_use]
    pub fn feed(
        &self,
        mut narrated: Vec<Line>,
        journal: &Journal,
        replicas: &Replicas,
        moment: u64,
    ) -> Vec<Line> {
        let aggregator = self.0.aggregator.borrow();
        let history = aggregator.history();
        let lost = self.lost_elections();
        narrated.retain(|line| line.event.is_some());
        for line in &mut narrated {
            // Nodes record only `main`.
            let recorded =
                win(line).filter(|win| self.0.range.is_none() && !lost.contains(&win.step));
            line.replay = recorded.map(|win| ReplayAction::Election(win.step));
        }
        let changes = main_changes(history, replicas, moment);
        let mut episodes = journal.episodes(moment);
        episodes.retain(|episode| match episode.change {
            Change::Elected => narrated.iter().all(|line| won_term(line) != episode.term()),
            _ => !is_shutdown(episode, &changes, history),
        });
        let mut rows = Vec::from_iter(episodes.iter().map(|episode| {
            let failover = episode
                .term()
                .and_then(|term| self.0.failover_times.borrow().get(&term).copied());
            let text = episode.sentence(
                &history.health.names,
                &self.0.requested_faults.borrow(),
                failover,
            );
            Line {
                is_fault: episode.is_fault(),
                ..Line::new(episode.at, episode.at, text)
            }
        }));
        let mut others = Vec::new();
        for line in narrated.into_iter().rev() {
            let term = won_term(&line);
            let Some(index) = nearest(&episodes, line.position, |episode| {
                term.is_none() || episode.term() == term
            }) else {
                others.push(line);
                continue;
            };
            let row = &mut rows[index];
            row.replay = row.replay.or(line.replay);
            if line.steps.is_empty() {
                row.steps.push(Line {
                    replay: None,
                    ..line
                });
            } else {
                row.steps.extend(line.steps);
            }
        }
        let moves = endpoint::moves()
            .into_iter()
            .rev()
            .filter(|moved| moved.at <= moment && self.0.recorded.is_none());
        // Only the last move says where the page is now.
        for endpoint::Move { at, node, url } in moves.take(1) {
            let text = t!("connection.moved", node) + ".";
            match nearest(&episodes, at, Episode::is_fault) {
                Some(index) => {
                    rows[index].text += &format!(" {text}");
                    rows[index].link = url;
                }
                None => others.push(Line {
                    link: url,
                    ..Line::new(at, at, text)
                }),
            }
        }
        rows.extend(
            notes::marks(history, replicas, journal, moment)
                .into_iter()
                .map(|mark| Line {
                    is_fault: mark.kind == MarkKind::Fault,
                    ..Line::new(mark.at, mark.at, mark.sentence.unwrap_or(mark.text) + ".")
                }),
        );
        rows.extend(self.request_lines(journal, moment));
        rows.extend(self.change_lines(replicas));
        with_summaries(others, rows)
    }
}

/// The won election that a row describes.
fn win(line: &Line) -> Option<&EventView> {
    let mut events = line
        .steps
        .iter()
        .chain([line])
        .filter_map(|line| line.event.as_ref());
    events.rfind(|view| matches!(view.event.kind, Kind::BecameLeader { .. }))
}

fn won_term(line: &Line) -> Option<u64> {
    Some(win(line)?.event.term.0)
}

/// The index of the episode to which something at the time `at` belongs.
fn nearest(episodes: &[Episode], at: u64, is_eligible: impl Fn(&Episode) -> bool) -> Option<usize> {
    let eligible = episodes
        .iter()
        .enumerate()
        .filter(|(_, episode)| is_eligible(episode));
    let distances =
        eligible.map(|(index, episode)| (at.abs_diff(at.clamp(episode.at, episode.until)), index));
    let (distance, index) = distances.min()?;
    (distance <= MAX_DISTANCE).then_some(index)
}
