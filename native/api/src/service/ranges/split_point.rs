//! Chooses the split key when the operator gives none.

use crate::service::group::{GroupHandle, RequestContext, Served};
use crate::service::groups::GroupRouter;
use crate::service::messages::ForwardedOperation;
use raftwerk_kv::{KeyValue, Keys, MAX_SHORT_KEY_BYTES, Range, Store};
use raftwerk_net::problem::ApiError;
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::{DNS_PREFIX, KeyRange, MAIN};

/// The first key of the range `new`, which is being split off `name`.
pub async fn split_key(groups: &GroupRouter, name: &str, new: &str) -> Result<String, ApiError> {
    groups.main.fetch_latest_settings().await?;
    let group = groups.named(name.as_bytes(), /* forwarded */ false).await?;
    let settings = groups.node.settings();
    let map = &settings.ranges;
    let source = settings.ranges.named(name);
    // A retried request must get the same key. If the first attempt got through, the range `new`
    // already exists, and starts at that key. It counts as the result of this split if:
    // - the source is `main`, which has no bounds to compare, or
    // - the split is in progress, so that `groups` lists the range but `named` does not yet, or
    // - the split is done, so that the source ends where the new range starts.
    let is_from_this_split = |existing: &&KeyRange| {
        existing.name == new
            && (name == MAIN
                || map.named(new).is_none()
                || source.is_some_and(|source| source.to == existing.from))
    };
    if let Some(existing) = map.groups().find(is_from_this_split) {
        return Ok(existing.from.clone());
    }
    let keys = source.map_or_else(Keys::all, KeyRange::keys);
    let found = midpoint(&group, RequestContext::NODE, keys).await?.result;
    found.ok_or_else(|| {
        let message = format!(
            "cannot find a midpoint for {name}: it has fewer than two keys, or they differ only \
             in non-text bytes. Nothing was changed; specify the split key"
        );
        ApiError::new(ErrorKind::NotPossible, message)
    })
}

/// The key that divides a group's `keys` into halves of roughly equal size in bytes.
pub async fn midpoint(
    group: &GroupHandle,
    origin: RequestContext<'_>,
    keys: Keys,
) -> Result<Served<Option<String>>, ApiError> {
    let operation = ForwardedOperation::Midpoint(keys.clone());
    group
        .compute(origin, &operation, |store| middle_of(store, keys))
        .await
}

fn middle_of(store: &Store, keys: Keys) -> Option<String> {
    let mut items = store.read(&Range::of(keys)).ok()?.items;
    // DNS records always stay in `main`, so they belong to neither half.
    items.retain(|item| !item.key.starts_with(DNS_PREFIX.as_bytes()));
    let size = |item: &KeyValue| item.key.len() + item.value.len();
    let total = items.iter().map(size).sum::<usize>();
    let mut lower_half: usize = 0;
    // Score each possible split key by how unequal the two halves would be.
    let bounds = items.array_windows().filter_map(|[before, after]| {
        lower_half += size(before);
        let upper_half = total - lower_half;
        // Range bounds must be short UTF-8 strings, so use a valid prefix of the key. That prefix
        // separates the two keys only if it still sorts after the first.
        let key = &after.key[..after.key.len().min(MAX_SHORT_KEY_BYTES)];
        let text = key.utf8_chunks().next()?.valid();
        (*text.as_bytes() > *before.key).then_some((lower_half.abs_diff(upper_half), text))
    });
    bounds.min().map(|(_, text)| text.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_kv::{Command, Request};

    #[test]
    fn midpoint_is_by_size_and_valid_utf8() {
        // Each item is a key and the length of its value.
        let middle = |items: &[(&[u8], usize)]| {
            let mut store = Store::new();
            for (index, (key, bytes)) in (1..).zip(items) {
                let put = Request::from(Command::put(key, vec![0; *bytes]));
                store.apply(index, /* timestamp */ 0, &put.encode());
            }
            middle_of(&store, Keys::all())
        };
        let found = middle(&[(b"a", 1), (b"b", 1), (b"c", 90), (b"d", 100)]);
        assert_eq!(found.as_deref(), Some("d"));
        assert_eq!(middle(&[(b"a", 1), (b"b\xff", 1)]).as_deref(), Some("b"));
        // No UTF-8 string lies between these two keys.
        assert_eq!(middle(&[(b"a\xfe", 1), (b"a\xff", 1)]), None);
        // The DNS record does not count, which leaves only one key.
        assert_eq!(middle(&[(b"/skydns/a", 1), (b"b", 1)]), None);
    }
}
