//! Names the message that the user has dropped, held or otherwise handled.

use super::{Claim, Narrator};
use crate::base::text::t;
use raftwerk_sim::{Action, MessageKind, Observed, TimelineMarker};

impl Narrator<'_> {
    pub(super) fn message_fault(&self, marker: &TimelineMarker) -> Option<Claim> {
        self.observations.iter().find_map(|seen| match seen.kind {
            Observed::Message { kind, to } if seen.position == marker.position => {
                Some(Claim::Message {
                    action: marker.action.clone()?,
                    kind,
                    from: seen.node,
                    to,
                })
            }
            _ => None,
        })
    }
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
    match action {
        Action::Drop(_) => t!("handled.dropped", message),
        Action::Hold(_) => t!("handled.held", message),
        Action::Release(_) => t!("handled.released", message),
        Action::Duplicate(_) => t!("handled.duplicated", message),
        _ => t!("handled.delivered", message),
    }
}
