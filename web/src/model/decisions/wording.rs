//! Words the claims about S3 in the second person, because the student is that node.

use super::YOU;
use crate::base::text::t;
use crate::model::narration::{Claim, client_name, node_list};
use raftwerk_core::trace::{Kind, VoteRefusal};
use raftwerk_sim::{Action, Obstacle};

/// `None` if the playground's sentence serves. This covers only what the situations can lead to.
pub fn second_person(claim: &Claim, has_one_client: bool) -> Option<String> {
    Some(match claim {
        Claim::Elected {
            node: YOU,
            term,
            voters,
        } => t!(
            "round.you.win",
            term,
            voters = node_list(voters),
            count = voters.len()
        ),
        Claim::Elected { node, term, voters } if voters.contains(&YOU) => {
            t!(
                "round.elected",
                node,
                term,
                others = node_list(&others(voters.clone()))
            )
        }
        Claim::Deposed {
            node: YOU,
            term,
            from,
        } => t!("round.you.step_down", term, from),
        Claim::Accepted { nodes, entries, .. } if nodes.contains(&YOU) => {
            t!("round.you.add", entries = entries.text())
        }
        Claim::Learned { nodes, entry } if nodes.contains(&YOU) => {
            t!("round.you.learn", entry = entry.text())
        }
        Claim::Committed {
            node,
            entries,
            acknowledged,
            all,
        } if acknowledged.contains(&YOU) => {
            let entries = entries.text();
            let count = acknowledged.len();
            match *node {
                YOU => t!("round.you.commit", entries, count, all),
                _ => t!("round.you.acknowledged", node, entries, count, all),
            }
        }
        Claim::Truncated { node: YOU, deleted } => {
            deleted.with_commit_status(t!("round.you.delete", entries = deleted.text()))
        }
        Claim::Fault(marker) if marker.action == Some(Action::Crash(YOU)) => {
            t!("round.you.crash").into()
        }
        Claim::Lost {
            node: YOU, entries, ..
        } => t!("round.crash_loses", entries = entries.text()),
        Claim::Forgot {
            node: YOU,
            term,
            vote: Some(to),
            kept_term,
            was_never_counted,
            ..
        } => {
            let mut sentences = vec![t!("round.you.forget", to, term)];
            if kept_term != term {
                sentences.push(t!("round.you.back_in_term", term = kept_term));
            }
            if *was_never_counted {
                sentences.push(t!("round.you.never_sent").into());
            }
            sentences.join(" ")
        }
        Claim::Traced(event) if event.node.0 == YOU => match &event.kind {
            Kind::RefusedVote { to, reason, .. } => denial(to.0, reason)?,
            _ => return None,
        },
        Claim::Waiting { client, .. } | Claim::Result { client, .. } => {
            request(claim, &client_name(*client, has_one_client))?
        }
        _ => return None,
    })
}

/// The nodes without S3.
pub fn others(nodes: impl IntoIterator<Item = u64>) -> Vec<u64> {
    nodes.into_iter().filter(|node| *node != YOU).collect()
}

fn denial(to: u64, reason: &VoteRefusal) -> Option<String> {
    match reason {
        VoteRefusal::VotedFor(other) => Some(t!("round.you.deny_second", to, other = other.0)),
        VoteRefusal::LogBehind { .. } => Some(t!("round.you.deny_behind", to)),
        _ => None,
    }
}

fn request(claim: &Claim, client: &str) -> Option<String> {
    Some(match claim {
        Claim::Waiting {
            request,
            cause: (YOU, obstacle),
            ..
        } => {
            let reason = match obstacle {
                Obstacle::Down => t!("round.you.are_down").into(),
                Obstacle::NoMajority { reached, all } => t!("round.you.reach", reached, all),
                Obstacle::NewLeader => t!("round.you.are_new").into(),
                Obstacle::Behind => t!("round.you.are_behind").into(),
                _ => return None,
            };
            t!(
                "narration.waiting",
                client,
                request = request.text(),
                reason
            )
        }
        Claim::Result { op, .. } if op.node == YOU && op.outcome.as_deref() == Some("ok") => {
            match &op.read {
                Some(result) => t!("round.you.served", client, result),
                None => t!("round.you.confirmed", client, label = op.label),
            }
        }
        _ => return None,
    })
}
