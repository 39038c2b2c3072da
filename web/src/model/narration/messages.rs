//! Names the message that the user has dropped, held or otherwise handled.

use super::{Claim, Narrator};
use crate::base::text::t;
use raftwerk_sim::{Action, MessageKind, Observation, Observed, TimelineMarker};

impl Narrator<'_> {
    pub(super) fn message_fault(&self, marker: &TimelineMarker) -> Option<Claim> {
        let (kind, from, to) = message_at(marker.position, self.observations)?;
        Some(Claim::Message {
            action: marker.action.clone()?,
            kind,
            from,
            to,
        })
    }
}

/// Replaces the message numbers in the markers' texts, because the stage shows no numbers.
pub fn name_messages(markers: &mut [TimelineMarker], observations: &[Observation]) {
    use Action::{Deliver, Drop, Duplicate, Hold, Release};
    for marker in markers {
        if let Some(action @ (Deliver(_) | Drop(_) | Duplicate(_) | Hold(_) | Release(_))) =
            &marker.action
        {
            marker.text = match message_at(marker.position, observations) {
                Some((kind, from, to)) => text(action, kind, from, to),
                // The observations cover only the recent past.
                None => outcome(action, t!("handled.unknown")),
            };
        }
    }
}

/// The kind, sender and receiver of the message that was handled at a position.
fn message_at(position: u64, observations: &[Observation]) -> Option<(MessageKind, u64, u64)> {
    observations.iter().find_map(|seen| match seen.kind {
        Observed::Message { kind, to } if seen.position == position => Some((kind, seen.node, to)),
        _ => None,
    })
}

pub(super) fn text(action: &Action, kind: MessageKind, from: u64, to: u64) -> String {
    let message = match kind {
        MessageKind::VoteRequest => t!("handled.vote_request", from, to),
        MessageKind::Vote => t!("handled.vote", from, to),
        MessageKind::Heartbeat => t!("handled.heartbeat", from, to),
        MessageKind::Entries => t!("handled.entries", from, to),
        MessageKind::Reply => t!("handled.reply", from, to),
        MessageKind::Other => t!("handled.other", from, to),
        MessageKind::ClientRequest => t!("handled.client_request", to),
        MessageKind::ClientResponse => t!("handled.client_response", from),
    };
    outcome(action, &message)
}

fn outcome(action: &Action, message: &str) -> String {
    match action {
        Action::Drop(_) => t!("handled.dropped", message),
        Action::Hold(_) => t!("handled.held", message),
        Action::Release(_) => t!("handled.released", message),
        Action::Duplicate(_) => t!("handled.duplicated", message),
        _ => t!("handled.delivered", message),
    }
}
