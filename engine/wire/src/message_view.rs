//! Builds a [`MessageView`]: an outline that is enough to draw a message, and its field list.

use crate::text::t;
use crate::view::{AppendRejection, EntryView, MessageView, NodeField, RedactedSummary};
use raftwerk_core::{AppendResult, Body, Entry, EntryBody, Members, Message};

/// The number of an append's entries that are listed individually.
const MAX_LISTED_ENTRIES: usize = 8;

impl MessageView {
    /// A view without the field list, which is enough to draw a message in flight.
    #[must_use]
    pub fn outline(message: &Message) -> MessageView {
        let mut accepted = None;
        let mut entries = 0;
        let mut match_index = None;
        let mut received_index = None;
        let mut rejection = None;
        match &message.body {
            Body::PreVoteReply { granted, .. } | Body::VoteReply { granted } => {
                accepted = Some(*granted);
            }
            Body::Append { entries: list, .. } => entries = list.len(),
            Body::AppendReply { result, .. } => {
                accepted = Some(matches!(result, AppendResult::Accepted { .. }));
                match result {
                    AppendResult::Accepted { durable, received } => {
                        match_index = Some(durable.0);
                        received_index = Some(received.0);
                    }
                    AppendResult::Outdated => rejection = Some(AppendRejection::StaleTerm),
                    AppendResult::Refused { .. } => rejection = Some(AppendRejection::LogMismatch),
                    _ => {}
                }
            }
            Body::ReadIndexReply { index, .. } => accepted = Some(index.is_some()),
            _ => {}
        }
        MessageView {
            kind: message.body.name().to_string(),
            term: message.term.0,
            reply: message.body.is_reply(),
            accepted,
            entries,
            match_index,
            received_index,
            rejection,
            ..MessageView::default()
        }
    }

    /// Adds the message's last entry, which requires decoding it.
    #[must_use]
    pub fn with_last_entry(mut self, message: &Message) -> MessageView {
        if let Body::Append { entries, .. } = &message.body {
            self.last_entry = entries
                .last()
                .map(|entry| Box::new(EntryView::abbreviated(entry)));
        }
        self
    }

    /// Adds [`MessageView::redacted_fields`].
    #[must_use]
    pub fn with_redacted_fields(mut self, message: &Message) -> MessageView {
        if let Body::Append { entries, .. } = &message.body {
            let field = |entry| (entry_field_name(entry), RedactedSummary::from(entry).text);
            self.redacted_fields = entries.iter().take(MAX_LISTED_ENTRIES).map(field).collect();
        }
        self
    }
}

impl From<&Message> for MessageView {
    fn from(message: &Message) -> MessageView {
        MessageView {
            fields: fields(&message.body),
            node_fields: node_fields(&message.body),
            ..MessageView::outline(message)
        }
    }
}

fn entry_field_name(entry: &Entry) -> String {
    format!("log[{}]", entry.id.index)
}

/// The fields that name nodes, in structured form so that the web UI can label the nodes.
fn node_fields(body: &Body) -> Vec<(String, NodeField)> {
    let mut fields = Vec::new();
    if let Body::Append { entries, .. } = body {
        for entry in entries.iter().take(MAX_LISTED_ENTRIES) {
            if let EntryBody::Membership(members) = &entry.body {
                let value = NodeField::Configuration(Members::clone(members));
                fields.push((entry_field_name(entry), value));
            }
        }
    }
    fields
}

/// The message's fields as (label, value), labelled as in Figure 2 of the Raft paper where
/// possible.
fn fields(body: &Body) -> Vec<(String, String)> {
    let mut fields: Vec<(String, String)> = Vec::new();
    let mut field = |name: &str, value: String| fields.push((name.to_string(), value));
    match body {
        Body::PreVote { proposed, last } => {
            field(t!("field.proposed_term"), proposed.to_string());
            field("lastLogIndex", last.index.to_string());
            field("lastLogTerm", last.term.to_string());
        }
        Body::PreVoteReply { proposed, granted } => {
            field(t!("field.proposed_term"), proposed.to_string());
            field("voteGranted", granted.to_string());
        }
        Body::Vote { last, transfer } => {
            field("lastLogIndex", last.index.to_string());
            field("lastLogTerm", last.term.to_string());
            if *transfer {
                field(t!("field.leadership_transfer"), transfer.to_string());
            }
        }
        Body::VoteReply { granted } => field("voteGranted", granted.to_string()),
        // The replication session (`lane`) and the data for staleness bounds (`standing`, `token`)
        // are not shown.
        Body::Append {
            lane: _,
            round,
            prev,
            entries,
            commit,
            standing: _,
        } => {
            field("prevLogIndex", prev.index.to_string());
            field("prevLogTerm", prev.term.to_string());
            field("entries[]", entries.len().to_string());
            for entry in entries.iter().take(MAX_LISTED_ENTRIES) {
                field(&entry_field_name(entry), EntryView::from(entry).text);
            }
            field("leaderCommit", commit.to_string());
            field(t!("field.round"), round.to_string());
        }
        Body::AppendReply {
            lane: _,
            round,
            result,
            token: _,
        } => {
            field(
                "success",
                matches!(result, AppendResult::Accepted { .. }).to_string(),
            );
            field(t!("field.round"), round.to_string());
            match result {
                AppendResult::Accepted { durable, received } => {
                    field("matchIndex", durable.to_string());
                    field(t!("field.received"), received.to_string());
                }
                AppendResult::Refused { probe, hint } => {
                    field(t!("field.rejected_prevlogindex"), probe.index.to_string());
                    field(t!("field.suggested_index"), hint.index.to_string());
                }

                // `Regaining` and `Lacking` are the results of a follower that is recovering from
                // log corruption.
                AppendResult::Regaining { durable, received } => {
                    field(t!("field.recovered_up"), durable.to_string());
                    field(t!("field.received"), received.to_string());
                }
                AppendResult::Lacking { probe, hint } => {
                    field(t!("field.recovering_lacks_index"), probe.index.to_string());
                    field(t!("field.suggested_index"), hint.index.to_string());
                }
                AppendResult::Outdated => {
                    field(t!("field.rejected"), t!("field.stale_term").to_string())
                }
            }
        }
        Body::ReadIndex { request } => field(t!("field.request"), request.to_string()),
        Body::ReadIndexReply { request, index } => {
            field(t!("field.request"), request.to_string());
            let index = index.map_or(t!("field.not_confirmed").to_string(), |index| {
                index.to_string()
            });
            field(t!("field.read_index"), index);
        }
        Body::SnapshotOffer {
            lane: _,
            round,
            meta,
        } => {
            field(t!("field.round"), round.to_string());
            field("lastIncludedIndex", meta.last.index.to_string());
            field("lastIncludedTerm", meta.last.term.to_string());
            field(t!("field.bytes"), meta.bytes.to_string());
        }
        Body::SnapshotReply {
            lane: _,
            round,
            matched,
        } => {
            field(t!("field.round"), round.to_string());
            field("matchIndex", matched.to_string());
        }
        other => field(t!("field.content"), format!("{other:?}")),
    }
    fields
}
