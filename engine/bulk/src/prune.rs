//! Decides in which folder an import may delete the keys that its file lacks.

use crate::destination::ends_within_name;
use crate::escape::quoted;
use crate::text::t;
use crate::{Bytes, Destination, Document, Error};

/// The destination of the file's recorded prefix, or else the explicit one. It is never derived from
/// the keys, because removing one from the file could then change the folder.
pub fn folder(document: &Document, destination: &Destination) -> Result<Bytes, Error> {
    let Destination {
        from,
        to,
        is_literal,
    } = destination;
    let recorded = document.prefix.strip_prefix(&**from).unwrap_or_default();
    let folder = [to, recorded].concat();
    // With whole keys, `--prefix app/` looks like a selection, but replaces `app/x` with `app/app/x`.
    let has_whole_keys = from.is_empty() && recorded.is_empty();
    let repeats_prefix = has_whole_keys && document.entries.keys().all(|key| key.starts_with(to));
    let reason = if document.entries.is_empty() {
        t!("prune.empty").into()
    } else if folder.is_empty() {
        t!("prune.no_prefix").into()
    } else if ends_within_name(&folder) {
        t!("prune.within_name", prefix = quoted(&folder))
    } else if repeats_prefix && !is_literal {
        t!("prune.repeated", prefix = quoted(to))
    } else {
        return Ok(folder.into());
    };
    Err(Error::Invalid(reason))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Format;

    #[test]
    fn folder_is_recorded_or_explicit() {
        for (recorded, keys, from, to, expected) in [
            ("a/", "a/b/x", "", "", Ok("a/")),
            ("a:", "a:x", "", "", Ok("a:")),
            ("a/", "a/x", "a/", "b/", Ok("b/")),
            ("a/", "a/x", "a/", "a/", Ok("a/")),
            ("a/b/", "a/b/x", "a/", "c/", Ok("c/b/")),
            ("a/b/", "a/b/x", "a/", "", Ok("b/")),
            ("a/", "a/b/x", "a/b/", "c/", Ok("c/")),
            ("", "a/x y", "", "a/", Ok("a/")),
            ("", "a/x", "a/", "a/", Ok("a/")),
            ("a/", "", "", "", Err("has no keys")),
            ("", "a/x", "", "", Err("needs a prefix")),
            ("a/", "a/x", "a/", "", Err("needs a prefix")),
            ("a", "a/x", "", "", Err("separator")),
            ("a", "a/x", "a", "b", Err("separator")),
            ("", "a/x", "", "a/", Err("already start")),
        ] {
            let entry = |key: &str| (key.as_bytes().into(), Bytes::default());
            let document = Document {
                format: Format::Raftwerk,
                prefix: recorded.as_bytes().into(),
                entries: keys.split_whitespace().map(entry).collect(),
                leased: 0,
            };
            let found = folder(&document, &Destination::new(from.as_bytes(), to.as_bytes()));
            let is_expected = match (&found, expected) {
                (Ok(folder), Ok(expected)) => **folder == *expected.as_bytes(),
                (Err(err), Err(expected)) => err.to_string().contains(expected),
                _ => false,
            };
            assert!(is_expected, "{recorded} {keys} {from} {to}: {found:?}");
        }
    }
}
