//! Text encoding for the entry of an [`Action::Propose`](super::Action::Propose).
//!
//! Most entries are range maps of several kilobytes, and only a few would fit in a run link. A
//! proposed map differs little from the node's applied map, so only the delta is encoded.

use crate::base::token::{decode_token, encode_token};
use raftwerk_core::Payload;
use raftwerk_kv::{Command, Request, Store};

/// The offset and length of bytes to copy from the settings, followed by literal bytes.
type Segment = (usize, usize, Vec<u8>);

/// Maximum size of a decoded entry.
const MAX_LENGTH: usize = 1 << 20;

fn settings_in(store: &Store) -> &[u8] {
    store.settings().map_or(&[], |(_, json)| json)
}

/// Encodes a log entry compactly, as a delta against the cluster settings in the store. The entry
/// usually holds a new version of those settings, so most of it can be copied from them.
///
/// For example, with the settings `a,b,c,d`, the entry `b,c,x` becomes "copy `b,c,` from offset 2,
/// then add the literal `x`".
pub fn encode_delta(entry: &[u8], store: &Store) -> String {
    let settings = settings_in(store);
    // The settings are JSON, so compare them with the entry in comma-separated fields. `starts`
    // holds the offset after each comma in the settings.
    let starts = Vec::from_iter((1..=settings.len()).filter(|at| settings[at - 1] == b','));
    // Each segment is a range to copy from the settings, followed by literal bytes.
    let mut segments = vec![Segment::default()];
    for field in entry.split_inclusive(|byte| *byte == b',') {
        let (offset, length, literal) =
            segments.last_mut().expect("the list starts with a segment");
        if literal.is_empty() && settings[*offset + *length..].starts_with(field) {
            // The field continues the current copy.
            *length += field.len();
        } else if let Some(at) = starts.iter().find(|at| settings[**at..].starts_with(field)) {
            // The field occurs elsewhere in the settings, so start a new copy there.
            segments.push((*at, field.len(), Vec::new()));
        } else {
            literal.extend(field);
        }
    }
    encode_token(postcard::to_vec(&segments).expect("segments are serializable"))
}

/// Reverses [`encode_delta`]. Returns `None` if the token is malformed, and also in these cases:
///
/// - The entry is neither a key migration step nor a settings change. A node proposes no other
///   entries without a client.
/// - The entry's checksum fails, as it does if the store's settings have changed since encoding.
pub fn decode_delta(token: &str, store: &Store) -> Option<Payload> {
    let settings = settings_in(store);
    let mut entry = Vec::new();
    for (offset, length, literal) in
        postcard::from_bytes::<Vec<Segment>>(&decode_token(token)?).ok()?
    {
        entry.extend(settings.get(offset..)?.get(..length)?);
        entry.extend(literal);
        if entry.len() > MAX_LENGTH {
            return None;
        }
    }
    let Request { session, command } = Request::decode(&entry).ok()?;
    let is_node_proposal = matches!(
        command,
        Command::Migration { .. } | Command::SetSettings { .. }
    );
    (is_node_proposal && session.is_none() && Request::is_intact(&entry)).then(|| entry.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set_settings(expect: u64, json: &str) -> Vec<u8> {
        let value = json.as_bytes().into();
        Request::from(Command::SetSettings { expect, value }).encode()
    }

    #[test]
    fn decoding_requires_same_settings_and_a_node_proposal() {
        // Two stores whose settings differ in one comma-separated field.
        let [store, other_store] = ["a,bbb,ccc,d", "a,BBB,ccc,d"].map(|json| {
            let mut store = Store::new();
            let index = 1;
            let timestamp = 0;
            let settings_revision = 0;
            store.apply(index, timestamp, &set_settings(settings_revision, json));
            store
        });
        // The encoding copies `bbb` from the settings, so it decodes only against the same
        // settings.
        let settings_revision = 1;
        let entry = set_settings(settings_revision, "x,ccc,bbb,y");
        let text = encode_delta(&entry, &store);
        assert_eq!(decode_delta(&text, &store).as_deref(), Some(&*entry));
        assert_eq!(decode_delta(&text, &other_store), None);
        assert_eq!(decode_delta(&text, &Store::new()), None);
        // A put comes from a client. A node never proposes one itself, so decoding rejects it.
        let put = Request::from(Command::put("k", "v")).encode();
        assert_eq!(decode_delta(&encode_delta(&put, &store), &store), None);
    }
}
