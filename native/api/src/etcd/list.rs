//! The `Range` method. Large lists are streamed page by page from a copy of the store, in constant
//! memory.

use super::encode::{Encode, Shared, range_with};
use super::errors::rejected;
use super::{EtcdCall, pb, requests, responses};
use crate::encoding::chunks::coalesce;
use crate::limits::LIST_MAX;
use crate::service::{count_keys, read_keys};
use prost::Message;
use prost::encoding::message::encoded_len;
use raftwerk_kv::{KeyValue, Keys, Range, Store};
use raftwerk_net::background;
use raftwerk_net::grpc::{Outgoing, Status};
use std::iter::from_fn;

/// Keys that are read from the copy at a time.
const PAGE_KEYS: u64 = 128;

/// The response to `Range`.
pub enum List {
    /// All keys have been read into memory.
    Read(Shared<pb::RangeResponse>),
    /// The keys are read from a copy of the store, one page at a time, while the response is sent.
    Paged(Outgoing),
}

impl Encode for List {
    fn memory(&self) -> usize {
        match self {
            List::Read(response) => response.memory(),
            List::Paged(_) => 0,
        }
    }

    fn into_outgoing(self) -> Outgoing {
        match self {
            List::Read(response) => response.into_outgoing(),
            List::Paged(outgoing) => outgoing,
        }
    }
}

pub async fn range(call: EtcdCall, request: pb::RangeRequest) -> Result<List, Status> {
    let range = requests::range(&request)?;
    let linearizable = !request.serializable;
    if !matches!(range.keys, Keys::One(_)) {
        return Box::pin(scan(&call, range, linearizable)).await;
    }
    let (revision, found) = call.range(range, linearizable).await?;
    Ok(List::Read(Shared(responses::range(
        call.header(revision),
        found,
    ))))
}

async fn scan(call: &EtcdCall, range: Range, linearizable: bool) -> Result<List, Status> {
    let store = call.scan(vec![range.keys.clone()], linearizable).await?;
    let header = call.header(store.revision());
    if let Some(count) = count_if_paged(&store, &range) {
        let outgoing = background::run(move || paged(store, range, header, count));
        return Ok(List::Paged(outgoing.await?));
    }
    let found = read_keys(store, range).await?.map_err(rejected)?;
    let response = if found.items.len() > LIST_MAX {
        background::run(move || responses::range(header, found)).await?
    } else {
        responses::range(header, found)
    };
    Ok(List::Read(Shared(response)))
}

/// Decides whether to send a list page by page, and if so returns its key count. Only a large list
/// is paged. It must have no filter, custom order or past revision, because each of those could
/// make every page scan all keys.
fn count_if_paged(store: &Store, range: &Range) -> Option<u64> {
    let is_large = |keys| keys > LIST_MAX as u64;
    // A limit of 0 means no limit.
    let has_small_limit = range.limit != 0 && !is_large(range.limit);
    if matches!(range.keys, Keys::One(_)) || has_small_limit {
        return None;
    }
    let plain = Range {
        revision: range.revision,
        limit: range.limit,
        keys_only: range.keys_only,
        ..Range::of(range.keys.clone())
    };
    // Revision 0 means the current revision.
    let is_cheap = *range == plain && [0, store.revision()].contains(&range.revision);
    Some(count_keys(store, &range.keys)).filter(|count| is_cheap && is_large(*count))
}

/// Encodes the response page by page while it is sent. `count` is the number of keys in the
/// interval. gRPC sends the length first, so the keys are read twice.
fn paged(store: Store, range: Range, header: Option<pb::ResponseHeader>, count: u64) -> Outgoing {
    let sent = match range.limit {
        0 => count,
        limit => limit.min(count),
    };
    let response = pb::RangeResponse {
        header,
        kvs: Vec::new(),
        more: sent < count,
        count: count.cast_signed(),
    };
    let keys = || {
        let keys = keys(store.clone(), range.clone()).take(sent as usize);
        keys.map(responses::key_value)
    };
    // Field 2 of `RangeResponse` is `kvs`.
    let length = keys().map(|key| encoded_len(2, &key)).sum::<usize>() + response.encoded_len();
    let mut outgoing = Outgoing::from_chunks(length, coalesce(range_with(response, keys())));
    outgoing.holds_copy = true;
    outgoing
}

/// Iterates over all keys of `range`, ignoring its limit, and reads them one page at a time.
fn keys(store: Store, mut range: Range) -> impl Iterator<Item = KeyValue> {
    range.limit = PAGE_KEYS;
    let pages = from_fn(move || {
        let page = store
            .read(&range)
            .expect("the revision exists in this copy");
        range.keys = range.keys.clone().after(Some(&page.items.last()?.key));
        Some(page.items)
    });
    pages.flatten()
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_kv::{Command, Request};

    #[test]
    fn paged_list_matches_unpaged_encoding() {
        let mut store = Store::new();
        for index in 1..=1_300 {
            let put = Command::put(format!("key-{index}"), "v".repeat(index as usize % 7));
            store.apply(index, 0, &Request::from(put).encode());
        }
        for (limit, keys_only) in [(0, false), (1_024, true), (1_300, false), (9_000, true)] {
            let range = Range {
                limit,
                keys_only,
                ..Range::of(Keys::prefix(b"key-"))
            };
            let expected = responses::range(None, store.read(&range).unwrap()).encode_to_vec();
            let count = count_if_paged(&store, &range).unwrap();
            let outgoing = paged(store.clone(), range, None, count);
            assert_eq!(outgoing.length(), expected.len());
            assert!(outgoing.collect::<Vec<_>>().concat() == expected);
        }
        // A list of all keys is paged in ascending order, but not in descending order.
        let request = pb::RangeRequest {
            key: "a".into(),
            range_end: "z".into(),
            ..Default::default()
        };
        let mut range = requests::range(&request).unwrap();
        assert_eq!(count_if_paged(&store, &range), Some(1_300));
        range.descending = true;
        assert_eq!(count_if_paged(&store, &range), None);
    }
}
