//! Merges one page of keys from several groups. Ranges are disjoint and ordered, and `main` owns
//! the gaps between them. Each group is read at its own revision.

use super::list::{self, Listing};
use crate::limits::LIST_BYTES;
use crate::service::Context;
use raftwerk_kv::{KeyValue, Page, Payload};
use raftwerk_net::problem::ApiError;
use raftwerk_wire::client::RangeRevision;
use std::collections::BTreeMap;
use tokio::sync::OwnedSemaphorePermit;

/// Keys and values from other nodes are copies. Beyond this many bytes, a request needs a permit.
const SMALL_MERGE_BYTES: usize = 32 << 10;

/// A merged page. Its JSON may not fit in one response.
pub struct Merged {
    pub page: Page,
    pub revisions: Vec<RangeRevision>,
    _permit: Option<OwnedSemaphorePermit>,
}

/// Accumulates the smallest keys seen so far, within the page limits.
#[derive(Default)]
struct Merger {
    items: BTreeMap<Payload, KeyValue>,
    bytes: usize,
    /// The page must end at this key, because later keys were not read or do not fit.
    last_key_of_page: Option<Payload>,
}

fn memory(item: &KeyValue) -> usize {
    size_of::<KeyValue>() + item.key.len() + item.value.len()
}

impl Merger {
    fn add(&mut self, page: Page, limit: usize) {
        // If this group has more keys, the merged page must end at the last one that was read.
        // Otherwise the next page would skip the unread keys.
        let last = page.items.last().filter(|_| page.more);
        self.end_no_later_than(last.map(|item| item.key.clone()));
        for item in page.items {
            self.items.entry(item.key.clone()).or_insert_with(|| {
                self.bytes += memory(&item);
                item
            });
        }
        // Drop the largest keys until the page fits. It then ends at the last remaining key.
        while let Some((last, item)) = self.items.last_key_value()
            && self.items.len() > 1
            && (self.items.len() > limit || self.bytes > LIST_BYTES || self.is_beyond(last))
        {
            self.bytes -= memory(item);
            self.items.pop_last();
            let last = self.items.keys().next_back().cloned();
            self.end_no_later_than(last);
        }
    }

    fn end_no_later_than(&mut self, key: Option<Payload>) {
        self.last_key_of_page = self.last_key_of_page.take().into_iter().chain(key).min();
    }

    fn is_beyond(&self, key: &[u8]) -> bool {
        self.last_key_of_page
            .as_deref()
            .is_some_and(|last| key > last)
    }
}

/// Reads only the groups that can contribute to the page.
pub async fn page(
    cx: &Context<'_>,
    listing: &Listing,
    group_names: &[String],
) -> Result<Merged, ApiError> {
    let mut merger = Merger::default();
    let mut revisions = Vec::new();
    let settings = cx.groups.node.settings();
    let mut permit = None;
    for name in group_names {
        // Skip a range that starts after the end of the page, or lies outside the keys left to
        // list.
        if let Some(range) = settings.ranges.named(name)
            && (merger.is_beyond(range.from.as_bytes())
                || range.keys().overlap(&listing.remaining()).is_none())
        {
            continue;
        }
        let (group, origin) = cx.group_to_read(name).await?;
        let found = list::read(&group, origin, listing).await?.result;
        let bytes: usize = found.items.iter().map(memory).sum();
        if merger.bytes + bytes > SMALL_MERGE_BYTES && permit.is_none() {
            let permits = cx.groups.node.permits.large_merges.clone();
            permit = permits.acquire_owned().await.ok();
        }
        revisions.push(RangeRevision {
            range: name.clone(),
            revision: found.revision,
        });
        merger.add(found, listing.limit);
    }
    let page = Page {
        more: merger.last_key_of_page.is_some(),
        items: merger.items.into_values().collect(),
        // The groups have no common revision, so `revisions` lists one for each.
        revision: 0,
    };
    Ok(Merged {
        page,
        revisions,
        _permit: permit,
    })
}
