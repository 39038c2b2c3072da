//! Maps source keys to their destination, and rejects a prefix that ends in the middle of a name.
//!
//! | Key               | From       | To      | Result                                       |
//! |-------------------|------------|---------|----------------------------------------------|
//! | `staging/host`    | `staging/` | `prod/` | `prod/host`                                  |
//! | `staging/host`    | `staging`  | `prod`  | `prod/host`                                  |
//! | `staging/host`    | `staging/` | `prod`  | Ambiguous: `prodhost` joins two names        |
//! | `staging-eu/host` | `staging`  | `prod`  | Ambiguous: `prod-eu/` is a neighboring folder |

use crate::escape::quoted;
use crate::text::t;
use crate::{Bytes, Error, neighbor, parent_folder};
use raftwerk_kv::MAX_KEY_BYTES;

/// Replaces one prefix with another.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Destination {
    /// The prefix to remove from every key.
    pub from: Bytes,
    /// The prefix to add instead.
    pub to: Bytes,
    /// Whether the user has confirmed that the prefixes may end anywhere.
    pub is_literal: bool,
}

/// The two meanings of a destination.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ambiguity {
    /// An example source key.
    pub key: Bytes,
    /// Where it goes if the prefixes are taken literally.
    pub literal_key: Bytes,
    /// The destination that treats the prefixes as folders.
    pub folder: Destination,
    /// Where the key goes then, or `None` if it lies outside the source folder.
    pub folder_key: Option<Bytes>,
}

impl Ambiguity {
    pub(crate) fn doubles_slash(&self) -> bool {
        let doubled = |key: &[u8]| key.array_windows().filter(|pair| *pair == b"//").count();
        doubled(&self.literal_key) > doubled(&self.key)
    }
}

fn is_separator(byte: &u8) -> bool {
    b"/-:._|=#@,;+~\\\0".contains(byte)
}

/// Whether a prefix is neither empty nor ends in a separator.
#[must_use]
pub fn ends_within_name(prefix: &[u8]) -> bool {
    prefix.last().is_some_and(|byte| !is_separator(byte))
}

/// Whether a key continues the last name of its prefix, as `production` continues `prod`.
pub fn continues_name(prefix: &[u8], key: &[u8]) -> bool {
    ends_within_name(prefix)
        && key
            .get(prefix.len())
            .is_some_and(|byte| !is_separator(byte))
}

/// Adds a separator to a prefix that ends within a name.
pub fn terminated(prefix: &[u8], separator: u8) -> Bytes {
    if ends_within_name(prefix) {
        [prefix, &[separator]].concat().into()
    } else {
        prefix.into()
    }
}

/// The prefix to record in a file that lacks some of the keys under `prefix`. Without its final
/// separators, it still imports the same keys, but cannot be pruned.
#[must_use]
pub fn partial_prefix(prefix: &[u8]) -> &[u8] {
    let last = prefix.iter().rposition(|byte| !is_separator(byte));
    &prefix[..last.map_or(0, |at| at + 1)]
}

/// Builds a key and checks its length.
pub fn join_key(prefix: &[u8], rest: &[u8]) -> Result<Bytes, Error> {
    let key = [prefix, rest].concat();
    if key.is_empty() || key.len() > MAX_KEY_BYTES {
        return Err(Error::Invalid(t!(
            "batch.key_size",
            key = quoted(&key),
            max = MAX_KEY_BYTES
        )));
    }
    Ok(key.into())
}

impl Destination {
    /// A destination that the user has not confirmed.
    #[must_use]
    pub fn new(from: &[u8], to: &[u8]) -> Destination {
        Destination {
            from: from.into(),
            to: to.into(),
            is_literal: false,
        }
    }

    pub(crate) fn map(&self, key: &Bytes) -> Result<Bytes, Error> {
        match key.strip_prefix(&*self.from) {
            Some(_) if self.from == self.to => Ok(key.clone()),
            Some(rest) => join_key(&self.to, rest),
            None => Err(Error::Invalid(t!(
                "batch.outside",
                key = quoted(key),
                prefix = quoted(&self.from)
            ))),
        }
    }

    /// Fails if the destination of any source key is ambiguous.
    pub(crate) fn check<'a>(
        &self,
        keys: impl Iterator<Item = &'a Bytes> + Clone,
    ) -> Result<(), Error> {
        let Destination { from, to, .. } = self;
        if self.is_literal || from == to {
            return Ok(());
        }
        // A key that equals `from` is renamed as a whole.
        let whole = keys.clone().find(|key| *key == from);
        // The other keys, each with the byte that follows `from`.
        let keys = keys.filter_map(|key| Some((key, *key.strip_prefix(&**from)?.first()?)));
        let folder = |from: &[u8], separator: u8| {
            let mut to = to.trim_ascii_end().to_vec();
            if to.last().is_some_and(|last| *last != separator) {
                to.push(separator);
            }
            Destination::new(from, &to)
        };
        let adds_slash = to.ends_with(b"/") && !from.ends_with(b"/");
        let Some((first_key, first)) = keys.clone().next() else {
            return match whole {
                Some(key) if adds_slash => self.reject(key, folder(parent_folder(from), b'/')),
                _ => Ok(()),
            };
        };
        let shares_separator = is_separator(&first) && keys.clone().all(|(_, next)| next == first);
        let with_slash = [&from[..], b"/"].concat();
        let folder = if from.ends_with(b"/") {
            if to.is_empty() || to.ends_with(b"/") {
                return Ok(());
            }
            folder(from, b'/')
        } else if shares_separator && first == b'/' {
            match whole {
                _ if !adds_slash => return Ok(()),
                Some(_) => Destination::new(from, &to[..to.len() - 1]),
                None => folder(&with_slash, b'/'),
            }
        } else if !ends_within_name(from) {
            if !ends_within_name(to) {
                return Ok(());
            }
            folder(from, from.last().copied().unwrap_or(b'/'))
        } else if neighbor::among(from, keys.clone().map(|(key, _)| key)).is_some() {
            folder(&with_slash, b'/')
        } else {
            // Without folders, `user1` may become `member-1`, and `a:host` may become `b:host`.
            let has_folders = keys
                .clone()
                .any(|(key, _)| key[from.len()..].contains(&b'/'));
            let stays_separate =
                to.last().is_some_and(is_separator) || shares_separator && !has_folders;
            if stays_separate && !adds_slash {
                return Ok(());
            }
            folder(parent_folder(from), b'/')
        };
        let example = keys.clone().find(|(_, next)| *next != b'/');
        self.reject(example.map_or(first_key, |(key, _)| key), folder)
    }

    pub(crate) fn reject(&self, key: &Bytes, folder: Destination) -> Result<(), Error> {
        Err(Error::Ambiguous(Box::new(Ambiguity {
            key: key.clone(),
            literal_key: self.map(key)?,
            folder_key: folder.map(key).ok(),
            folder,
        })))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::escape_key;

    fn check(keys: &str, destination: &Destination) -> Result<(), Error> {
        let keys = Vec::from_iter(keys.split(' ').map(|key| Bytes::from(key.as_bytes())));
        destination.check(keys.iter())
    }

    #[test]
    fn whole_names_are_accepted() {
        for (keys, from, to) in [
            ("a/x", "a/", "b/"),
            ("a/x", "a/", ""),
            ("a a/x", "a", "b"),
            ("a/x a-eu/x", "a", "a"),
            ("a-x", "a-", "b-"),
            ("a/x", "", "b:"),
            ("a1", "a", "b-"),
            ("a:x", "a", "b"),
            ("/a/x", "", "/b"),
            ("a/x", "a/x", "y"),
        ] {
            let destination = Destination::new(from.as_bytes(), to.as_bytes());
            assert_eq!(check(keys, &destination), Ok(()), "{from} {to}");
        }
    }

    #[test]
    fn partial_names_are_rejected_with_both_meanings() {
        for (keys, from, to, literal, folder) in [
            ("a/x", "a/", "b", "bx", Some("b/x")),
            ("a/x", "", "ü", "üa/x", Some("ü/a/x")),
            ("a/x", "a/", "b/ ", r"b/\x20x", Some("b/x")),
            ("a/x", "a", "b/", "b//x", Some("b/x")),
            ("a/x", "a/", "b-", "b-x", Some("b-/x")),
            ("x", "", "b(eu)", "b(eu)x", Some("b(eu)/x")),
            ("a/x", "a/x", "b/", "b/", Some("b/x")),
            ("a a/x", "a", "b/", "b//x", Some("b/x")),
            ("a:x", "a:", "b", "bx", Some("b:x")),
            ("a/port", "a/po", "b/", "b/rt", Some("b/port")),
            ("a-eu/x a/x", "a", "b", "b-eu/x", None),
        ] {
            let mut destination = Destination::new(from.as_bytes(), to.as_bytes());
            let Err(Error::Ambiguous(found)) = check(keys, &destination) else {
                panic!("{from} {to}");
            };
            assert_eq!(escape_key(&found.literal_key), literal);
            assert_eq!(found.folder_key.as_deref(), folder.map(str::as_bytes));
            assert_eq!(found.doubles_slash(), literal.contains("//"));
            assert_eq!(check(keys, &found.folder), Ok(()));
            destination.is_literal = true;
            assert_eq!(check(keys, &destination), Ok(()));
        }
    }
}
