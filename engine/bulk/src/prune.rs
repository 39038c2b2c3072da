//! Decides in which folder and groups an import may delete the keys that its file lacks.

use crate::destination::ends_within_name;
use crate::escape::quoted;
use crate::requests::{self, probe};
use crate::text::t;
use crate::transport::Meter;
use crate::{Bytes, Destination, Document, Error, Format, Kind, Phase, Plan, Transport};
use raftwerk_kv::MAX_OPERATIONS;
use raftwerk_wire::problem::ErrorKind::AcrossRanges;
use raftwerk_wire::ranges::MAIN;
use std::collections::{BTreeMap, BTreeSet};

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
    // `--prefix app/` looks like a selection, but replaces `app/x` with `app/app/x`.
    let nests = !is_literal && to != from && to.starts_with(from);
    let repeated = document
        .entries
        .keys()
        .find(|key| nests && key.starts_with(to));
    // Likewise, `--prefix prod/` looks like a replacement, but writes `prod/staging/x`.
    let common = document.common_folder();
    let keeps_folder = document.format != Format::Raftwerk && from.is_empty() && !common.is_empty();
    let reason = if document.entries.is_empty() {
        t!("prune.empty").into()
    } else if ends_within_name(&document.prefix) {
        t!("prune.partial", prefix = quoted(&document.prefix))
    } else if folder.is_empty() {
        t!("prune.no_prefix").into()
    } else if ends_within_name(&folder) {
        t!("prune.within_name", prefix = quoted(&folder))
    } else if let Some(key) = repeated {
        let target = quoted(&destination.map(key)?);
        t!(
            "prune.repeated",
            key = quoted(key),
            target,
            prefix = quoted(to)
        )
    } else if keeps_folder && !is_literal {
        let target = quoted(&[&to[..], &common[..]].concat());
        t!("prune.nested", prefix = quoted(&common), target)
    } else {
        return Ok(folder.into());
    };
    Err(Error::Invalid(reason))
}

/// Rejects deletions in a group for which the file has no key, because the export of one range
/// records the same prefix as that of all.
pub async fn check_groups(
    transport: &impl Transport,
    document: &Document,
    destination: &Destination,
    leased: &BTreeSet<Bytes>,
    plan: &Plan,
) -> Result<(), Error> {
    // The first deleted key of each group in which no key of the file has been found yet.
    let mut emptied = BTreeMap::new();
    for batch in &plan.batches {
        let mut changes = plan.changes[batch.changes.clone()].iter();
        if let Some(change) = changes.find(|change| change.kind() == Kind::Delete) {
            emptied.entry(batch.range.clone()).or_insert(&change.key);
        }
    }
    let listed = document.entries.keys().chain(leased);
    let keys = Vec::from_iter(listed.filter_map(|key| destination.map(key).ok()));
    let mut pending = Vec::from_iter(keys.chunks(MAX_OPERATIONS));
    let mut meter = Meter::new(transport, Phase::Planning, Some(keys.len()));
    let mut done = 0;
    while let Some((range, key)) = emptied.first_key_value() {
        let Some(keys) = pending.pop() else {
            return Err(Error::Invalid(t!(
                "prune.range",
                range = quoted(range.as_deref().unwrap_or(MAIN).as_bytes()),
                key = quoted(key)
            )));
        };
        meter.report(done).await?;
        let steps = keys.iter().map(|key| requests::get(key));
        match probe(transport, steps.collect()).await {
            Err(err) if err.is_any(&[AcrossRanges]) && keys.len() > 1 => {
                pending.extend(keys.chunks(keys.len().div_ceil(2)));
            }
            range => {
                emptied.remove(&range?);
                done += keys.len();
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn document(format: Format, recorded: &str, keys: &str) -> Document {
        let entry = |key: &str| (key.as_bytes().into(), Bytes::default());
        Document {
            format,
            prefix: recorded.as_bytes().into(),
            entries: keys.split_whitespace().map(entry).collect(),
            leased: 0,
        }
    }

    #[track_caller]
    fn check(document: &Document, from: &str, to: &str, expected: Result<&str, &str>) {
        let found = folder(document, &Destination::new(from.as_bytes(), to.as_bytes()));
        let is_expected = match (&found, expected) {
            (Ok(folder), Ok(expected)) => **folder == *expected.as_bytes(),
            (Err(err), Err(expected)) => err.to_string().contains(expected),
            _ => false,
        };
        assert!(is_expected, "{document:?} {from} {to}: {found:?}");
    }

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
            ("", "b/x y", "", "a/", Ok("a/")),
            ("", "db/x", "", "a/", Ok("a/")),
            ("c/", "c/x", "c/", "c/p/", Ok("c/p/")),
            ("c/p/", "c/p/x", "c/p/", "c/", Ok("c/")),
            ("", "a/x y", "", "a/", Err("\"a/a/x\"")),
            ("c/", "c/p/x c/t/x", "c/", "c/p/", Err("\"c/p/p/x\"")),
            ("a", "a/x", "a/", "a/", Err("--save-old")),
            ("a/", "a/x", "a/", "b", Err("separator")),
            ("", "a/x", "a/", "a/", Ok("a/")),
            ("a/", "", "", "", Err("has no keys")),
            ("", "a/x", "", "", Err("needs a prefix")),
            ("a/", "a/x", "a/", "", Err("needs a prefix")),
            ("a", "a/x", "", "", Err("separator")),
            ("a", "a/x", "a", "b", Err("separator")),
            ("", "a/x", "", "a/", Err("\"a/a/x\"")),
        ] {
            check(
                &document(Format::Raftwerk, recorded, keys),
                from,
                to,
                expected,
            );
        }
    }

    #[test]
    fn whole_keys_move_into_another_folder_only_on_request() {
        for format in [Format::Etcd, Format::Consul] {
            let staging = document(format, "", "s/db/x s/y");
            check(&staging, "", "p/", Err("\"p/s/\""));
            check(&staging, "s/", "p/", Ok("p/"));
            check(&document(format, "", "s/db/x"), "s/", "p/", Ok("p/"));
            check(&document(format, "", "s/x t/x"), "", "p/", Ok("p/"));
            for to in [b"p/", b"s/"] {
                let literal = Destination {
                    is_literal: true,
                    ..Destination::new(b"", to)
                };
                assert_eq!(*folder(&staging, &literal).unwrap(), *to);
            }
        }
    }
}
