//! Text encoding for the entry of an [`Action::Propose`](super::Action::Propose).
//!
//! Most entries are range maps of several kilobytes, and only a few would fit in a run link. A
//! proposed map differs little from the node's applied map, so only the delta is encoded.

use crate::recording::{seal, unseal};
use raftwerk_core::Payload;
use raftwerk_kv::{Command, Request, Store};

/// The offset and length of bytes to copy from the settings, followed by literal bytes.
type Piece = (usize, usize, Vec<u8>);

/// Maximum size of a decoded entry.
const MAX_LENGTH: usize = 1 << 20;

fn settings_in(store: &Store) -> &[u8] {
    store.settings().map_or(&[], |(_, json)| json)
}

/// Encodes an entry as a delta against the store's settings.
pub fn token(entry: &[u8], store: &Store) -> String {
    let old = settings_in(store);
    let commas = (1..=old.len()).filter(|at| old[at - 1] == b',');
    let (starts, mut pieces) = (Vec::from_iter(commas), vec![Piece::default()]);
    for field in entry.split_inclusive(|byte| *byte == b',') {
        let (offset, length, new) = pieces.last_mut().expect("there is one");
        if new.is_empty() && old[*offset + *length..].starts_with(field) {
            *length += field.len();
        } else if let Some(at) = starts.iter().find(|at| old[**at..].starts_with(field)) {
            pieces.push((*at, field.len(), Vec::new()));
        } else {
            new.extend(field);
        }
    }
    seal(postcard::to_allocvec(&pieces).expect("plain data"))
}

/// Decodes an entry, if a node with this store could have proposed it. Decoding against other
/// settings fails the checksum.
pub fn from_token(token: &str, store: &Store) -> Option<Payload> {
    let (old, mut entry) = (settings_in(store), Vec::new());
    for (offset, length, new) in postcard::from_bytes::<Vec<Piece>>(&unseal(token).ok()?).ok()? {
        entry.extend(old.get(offset..)?.get(..length)?);
        entry.extend(new);
        if entry.len() > MAX_LENGTH {
            return None;
        }
    }
    let Request { session, command } = Request::decode(&entry).ok()?;
    let is_own = matches!(
        command,
        Command::HandOver { .. } | Command::SetSettings { .. }
    );
    (is_own && session.is_none() && Request::is_intact(&entry)).then(|| entry.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(expect: u64, json: &str) -> Vec<u8> {
        let value = json.as_bytes().into();
        Request::from(Command::SetSettings { expect, value }).encode()
    }

    #[test]
    fn only_a_map_or_a_step_is_read_and_only_with_the_settings_of_its_node() {
        let stores = ["a,bbb,ccc,d", "a,BBB,ccc,d"].map(|json| {
            let mut store = Store::new();
            store.apply(1, 0, &set(0, json));
            store
        });
        let entry = set(1, "x,ccc,bbb,y");
        let text = token(&entry, &stores[0]);
        assert_eq!(from_token(&text, &stores[0]).as_deref(), Some(&*entry));
        assert_eq!(from_token(&text, &stores[1]), None);
        assert_eq!(from_token(&text, &Store::new()), None);
        let put = Request::from(Command::put("k", "v")).encode();
        assert_eq!(from_token(&token(&put, &stores[0]), &stores[0]), None);
    }
}
