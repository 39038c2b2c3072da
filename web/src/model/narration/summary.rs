//! The row of an episode: one sentence with its outcome so far, and its steps.

use super::episodes::{Episode, Topic, campaign};
use super::{Claim, Line, Sources, Statement, client_name, node_list};
use crate::base::text::t;
use crate::model::display::truncate;
use raftwerk_core::trace::{Event, Kind};
use raftwerk_sim::{Action, Obstacle};
use raftwerk_wire::view::{CommandView, EventView};
use std::collections::BTreeSet;

const MAX_LABEL_CHARS: usize = 40;

impl Episode {
    #[must_use]
    pub fn row(&self, sources: &Sources) -> Line {
        let mut steps = Vec::from_iter(self.steps.iter().map(|step| step_line(step, sources)));
        let mut row = steps[self.key_step].clone();
        row.kind = row.kind.with(std::mem::discriminant(&self.topic));
        if let Some(text) = self.outcome(sources) {
            row.text = text;
            // The step of a split vote gives the reason that its row leaves out.
            let is_tie = matches!(self.steps[self.key_step].claim, Claim::SplitVote(_));
            steps[self.key_step].restates_row = !is_tie;
        }
        if let Some(node) = self.redirecting_node() {
            row.text = format!("{} {}", row.text, t!("episode.redirected", node));
            steps[self.key_step].restates_row = true;
        }
        // Figure 2 has no no-op, and the following steps name it.
        let win = steps
            .iter()
            .enumerate()
            .find_map(|(at, step)| Some((at, no_op_step(step, sources)?)));
        if let Some((at, no_op)) = win.filter(|_| sources.simulation.is_some()) {
            steps.insert(at + 1, no_op);
        }
        if matches!(self.topic, Topic::Fault(_)) && !self.restarts_all_nodes()
            || steps.len() == 1 && !self.is_running
            || steps == [row.clone()]
        {
            steps.clear();
        }
        Line {
            steps,
            is_running: self.is_running,
            ..row
        }
    }

    /// The steps that the row's sentence reports.
    #[must_use]
    pub fn reported(&self) -> &[Statement] {
        match self.topic {
            Topic::Fault(_) | Topic::Overwrite(_) if !self.restarts_all_nodes() => &self.steps,
            _ => &self.steps[self.key_step..=self.key_step],
        }
    }

    /// What every node loses in such a restart is too much for one row.
    fn restarts_all_nodes(&self) -> bool {
        matches!(&self.steps[0].claim, Claim::Fault(marker) if marker.action == Some(Action::AdaptTimeouts))
    }

    /// The node that last redirected a request that has since succeeded.
    fn redirecting_node(&self) -> Option<u64> {
        let has_succeeded =
            self.commit_step == Some(self.key_step) || self.claims().any(is_success);
        let mut earlier = self.steps[..self.key_step]
            .iter()
            .rev()
            .filter(|_| has_succeeded);
        earlier.find_map(|step| match step.claim {
            Claim::Redirected { node, .. } => Some(node),
            _ => None,
        })
    }

    /// The nodes that the steps since the last fault name, as a list and its length.
    fn nodes<I: IntoIterator<Item = u64>>(&self, named: impl Fn(&Claim) -> I) -> (String, usize) {
        let steps = self.steps[..=self.key_step]
            .iter()
            .filter(|step| step.position >= self.last_fault);
        let nodes = Vec::from_iter(BTreeSet::from_iter(
            steps.flat_map(|step| named(&step.claim)),
        ));
        (node_list(&nodes), nodes.len())
    }

    /// `None` if the key step's own sentence serves.
    fn outcome(&self, sources: &Sources) -> Option<String> {
        let followers = |claim: &Claim| match claim {
            Claim::Accepted { nodes, .. } => nodes.clone(),
            Claim::Overwritten { node, .. } => vec![*node],
            _ => Vec::new(),
        };
        Some(match (&self.topic, &self.steps[self.key_step].claim) {
            (Topic::Fault(_), _) => {
                let sentences = self
                    .reported()
                    .iter()
                    .map(|step| step.claim.text(sources.has_one_client()));
                Vec::from_iter(sentences).join(" ")
            }
            (Topic::Request(_), claim) => self.request_outcome(claim, sources)?,
            (Topic::Repeat(_), claim) if sources.keeps_rules() && !sources.is_sessionless() => {
                let repeat = claim.text(sources.has_one_client());
                format!("{repeat} {}", t!("episode.executed_once"))
            }
            (Topic::Overwrite(deleted), Claim::Overwritten { leader, .. }) => {
                let (nodes, count) = self.nodes(followers);
                deleted.with_commit_status(t!(
                    "episode.overwritten",
                    nodes,
                    count,
                    entries = deleted.text(),
                    leader
                ))
            }
            (Topic::CatchUp, Claim::Accepted { .. }) => {
                let (nodes, count) = self.nodes(followers);
                t!("episode.catches_up", nodes, count)
            }
            (Topic::Membership, Claim::Traced(event)) => {
                new_members(event, self.steps[self.key_step].position, sources)?
            }
            (_, Claim::Election { term, .. }) => {
                let (nodes, count) = self.nodes(|claim| campaign(claim).map(|(node, _)| node));
                t!("episode.campaign", nodes, count, term)
            }
            (_, Claim::Elected { node, term, .. }) => t!("episode.elected", node, term),
            (_, Claim::SplitVote(split)) => t!(
                "episode.tie",
                nodes = node_list(&split.candidates),
                term = split.term
            ),
            _ => return None,
        })
    }

    fn request_outcome(&self, claim: &Claim, sources: &Sources) -> Option<String> {
        let (client, request) = self.request().filter(|_| sources.simulation.is_some())?;
        let client = client_name(client, sources.has_one_client());
        let entry = truncate(&request.label(), MAX_LABEL_CHARS);
        let keeps_rules = sources.keeps_rules();
        match claim {
            Claim::Confirmed { node } => self.claims().find_map(|claim| match claim {
                Claim::Result { op, .. } => {
                    let result = truncate(op.read.as_ref()?, MAX_LABEL_CHARS);
                    Some(t!("episode.read", client, result, node))
                }
                _ => None,
            }),
            Claim::Committed { node, .. } => {
                let has_trouble = |claim: &Claim| {
                    matches!(
                        claim,
                        Claim::Waiting { .. } | Claim::Result { cause: Some(_), .. }
                    )
                };
                let earlier = &self.steps[..self.key_step];
                if earlier.iter().any(|step| has_trouble(&step.claim))
                    && !self.claims().any(is_success)
                {
                    Some(t!("episode.unacknowledged", entry, node))
                } else {
                    keeps_rules.then(|| t!("episode.written", entry))
                }
            }
            Claim::Waiting {
                request,
                cause: (node, Obstacle::Down),
                ..
            } if sources.is_sessionless() && !request.is_read => {
                Some(t!("episode.request_lost", client, entry, node))
            }
            Claim::Waiting {
                request,
                cause: (node, Obstacle::NoMajority { reached, all }),
                ..
            } => Some(if request.is_read {
                t!("episode.unconfirmed", entry, node)
            } else {
                t!("episode.no_majority", client, entry, node, reached, all)
            }),
            _ => None,
        }
    }
}

fn is_success(claim: &Claim) -> bool {
    matches!(claim, Claim::Result { op, .. } if op.outcome.as_deref() == Some("ok"))
}

/// The step that follows `step` if that is the win of an election.
fn no_op_step(step: &Line, sources: &Sources) -> Option<Line> {
    let is_win = |view: &&EventView| matches!(view.event.kind, Kind::BecameLeader { .. });
    let win = step.event.as_ref().filter(is_win)?;
    let mut siblings = sources.events.iter().filter(|view| view.step == win.step);
    let append = siblings.find(|view| matches!(view.event.kind, Kind::AppendedNoop { .. }))?;
    let text = t!("narration.appends_no_op", node = win.event.node.0);
    Some(Line {
        event: Some(append.clone()),
        kind: step.kind.with("no-op"),
        focus: step.focus.clone(),
        ..Line::new(step.position, step.time, text)
    })
}

fn step_line(step: &Statement, sources: &Sources) -> Line {
    let mut line = step.line(sources);
    let is_unanswered_write = match &step.claim {
        Claim::Waiting { request, .. } => !request.is_read,
        Claim::Result { op, .. } => op.mode.is_none() && op.outcome.as_deref() == Some("unknown"),
        _ => false,
    };
    if is_unanswered_write && sources.is_sessionless() {
        line.reason = Some(t!("narration.why_no_retry").to_string());
    }
    line
}

/// Names the voters, learners and non-members, if the event at `position` ends a membership change.
fn new_members(event: &Event, position: u64, sources: &Sources) -> Option<String> {
    let Kind::MembershipCommitted { id } = event.kind else {
        return None;
    };
    let cards = sources.view.nodes.iter();
    let nodes = cards.filter_map(|card| card.view.as_ref());
    let entry = nodes
        .flat_map(|node| &node.log.entries)
        .find(|entry| (entry.index, entry.term) == (id.index.0, id.term.0))?;
    let members = match &entry.command {
        Some(CommandView::Configuration(members)) if !members.is_joint() => members,
        _ => return None,
    };
    let voters = Vec::from_iter(members.voters.iter().map(|id| id.0));
    let mut sentences = vec![t!(
        "episode.new_members",
        nodes = node_list(&voters),
        count = voters.len()
    )];
    let learners = Vec::from_iter(members.learners.iter().map(|id| id.0));
    if !learners.is_empty() {
        let nodes = node_list(&learners);
        sentences.push(t!("episode.learners", nodes, count = learners.len()));
    }
    let ids = sources.nodes_at(position);
    let others = Vec::from_iter(ids.filter(|id| !members.contains(raftwerk_core::NodeId(*id))));
    if !others.is_empty() {
        let nodes = node_list(&others);
        sentences.push(t!("episode.non_members", nodes, count = others.len()));
    }
    Some(sentences.join(" "))
}
