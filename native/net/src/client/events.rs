//! Parses the server-sent events of a watch from chunks that may end anywhere.

use crate::limits::WATCH_EVENT_BYTES;
use raftwerk_wire::client::Problem;
use raftwerk_wire::watch::WatchUpdate;

/// An event of a watch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WatchEvent {
    /// A revision. It has no changes if it only reports progress.
    Update(WatchUpdate),
    /// The error with which the node ends the stream.
    End(Problem),
}

/// Why a watch stream cannot be parsed.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum EventError {
    /// An event exceeds the size limit.
    #[error("a revision has more than {WATCH_EVENT_BYTES} bytes")]
    TooLarge,
    /// An event's data is not a watch update.
    #[error("invalid event: {0}")]
    Invalid(String),
}

/// An incremental parser, which buffers the incomplete last event.
#[derive(Debug, Default)]
pub struct EventReader(Vec<u8>);

impl EventReader {
    /// Returns the events that this chunk completes.
    pub fn feed(&mut self, chunk: &[u8]) -> Result<Vec<WatchEvent>, EventError> {
        let mut events = Vec::new();
        for line in chunk.split_inclusive(|byte| *byte == b'\n') {
            if self.0.len() + line.len() > WATCH_EVENT_BYTES {
                return Err(EventError::TooLarge);
            }
            self.0.extend_from_slice(line);
            if self.0.ends_with(b"\n\n") {
                let event = parse(&std::mem::take(&mut self.0));
                events.extend(event.map_err(|err| EventError::Invalid(err.to_string()))?);
            }
        }
        Ok(events)
    }
}

/// Returns `None` for a comment, or for an event type from a later version.
fn parse(event: &[u8]) -> serde_json::Result<Option<WatchEvent>> {
    let field = |name: &[u8]| {
        let mut lines = event.split(|byte| *byte == b'\n');
        lines.find_map(|line| Some(line.strip_prefix(name)?.trim_ascii()))
    };
    Ok(match (field(b"event:"), field(b"data:")) {
        (None | Some(b"progress"), Some(data)) => {
            Some(WatchEvent::Update(serde_json::from_slice(data)?))
        }
        (Some(b"end"), Some(data)) => Some(WatchEvent::End(serde_json::from_slice(data)?)),
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_complete_events_are_returned() {
        // The stream has a comment, an event of an unknown type, revision 4, and revision 5 without
        // the empty line that would end it. For any chunk length, only revision 4 is returned.
        let text = b": hello\n\nevent: newer\ndata: 1\n\n\
                     id: 4\ndata: {\"revision\":4,\"changes\":[]}\n\n\
                     id: 5\ndata: {\"revision\":5,\"changes\":[]}\n";
        for length in 1..=text.len() {
            let mut reader = EventReader::default();
            let events = text
                .chunks(length)
                .flat_map(|chunk| reader.feed(chunk).unwrap());
            let revision = 4;
            let changes = Vec::new();
            assert!(events.eq([WatchEvent::Update(WatchUpdate {
                revision,
                changes,
                ..WatchUpdate::default()
            })]));
        }
        assert!(EventReader::default().feed(b"data: <html>\n\n").is_err());
    }
}
