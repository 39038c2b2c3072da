//! Finds the keys that other clients have written, without reading the plan's own keys again.
//!
//! Each transaction writes neighboring keys at one revision. So the folder is divided at the first key
//! of each, and the server filters every interval for the other revisions since the preview:
//!
//! ```text
//! preview at 10, now at 14    [a/, a/128)    [a/128, a0)
//! own revision                11             13
//! filters                     12..=14        11..=12, 14..=14
//! ```

use crate::requests::{decode, decode_bytes, encode, send};
use crate::transport::Meter;
use crate::{Bytes, Error, Phase, Request, Transport, browse, check_size};
use raftwerk_kv::{Keys, MAX_OPERATIONS};
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

/// The most keys that one filter returns.
const FILTER_KEYS: usize = 1_000;

/// The response of etcd's `Txn`. The HTTP API has no revision filters.
#[derive(Deserialize)]
struct TxnResponse {
    responses: Vec<ResponseOp>,
}

#[derive(Deserialize)]
struct ResponseOp {
    response_range: RangeResponse,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct RangeResponse {
    kvs: Vec<KeyValue>,
    more: bool,
}

#[derive(Deserialize)]
struct KeyValue {
    key: String,
    create_revision: String,
}

/// Keys, and whether each was created since the preview.
pub type Written = BTreeMap<Bytes, bool>;

/// A search in one group.
pub struct Search<'a> {
    pub range: &'a str,
    pub prefix: &'a [u8],
    /// The revisions since the preview.
    pub revisions: RangeInclusive<u64>,
    /// The first key with the prefix and the revision of each own transaction, sorted by key.
    pub own: Vec<(&'a [u8], u64)>,
}

impl Search<'_> {
    /// The result may include some of the plan's own writes.
    pub async fn run(&self, transport: &impl Transport) -> Result<Written, Error> {
        match self.filter(transport).await {
            // The prefix spans several groups, the user may read only part of it, the revision is
            // compacted, or there are many results.
            Err(err) if err != Error::Cancelled => self.list(transport).await,
            result => result,
        }
    }

    fn filters(&self) -> Vec<Value> {
        // In etcd's API, a zero byte stands for both ends of the keyspace.
        let end = match Keys::prefix(self.prefix) {
            Keys::Between(_, end) => end.to_vec(),
            _ => vec![0],
        };
        let mut bounds = vec![self.prefix.max(&[0])];
        bounds.extend(self.own.iter().skip(1).map(|(key, _)| *key));
        bounds.push(&end);
        let (first, last) = self.revisions.clone().into_inner();
        let mut filters = Vec::new();
        for (index, [from, to]) in bounds.array_windows().enumerate() {
            let own = self.own.get(index).map_or(last + 1, |(_, own)| *own);
            for (min, max) in [(first, own.saturating_sub(1)), (own + 1, last)] {
                if min <= max {
                    filters.push(json!({"request_range": {
                        "key": encode(from),
                        "range_end": encode(to),
                        "revision": last,
                        "min_mod_revision": min,
                        "max_mod_revision": max,
                        "keys_only": true,
                        "limit": FILTER_KEYS,
                    }}));
                }
            }
        }
        filters
    }

    async fn filter(&self, transport: &impl Transport) -> Result<Written, Error> {
        let mut meter = Meter::new(transport, Phase::Reading, None);
        let mut written = Written::new();
        for filters in self.filters().chunks(MAX_OPERATIONS) {
            let request = Request {
                path: "v3/kv/txn".into(),
                range: Some(self.range.into()),
                body: Some(json!({"success": filters}).to_string()),
                is_write: false,
            };
            let txn: TxnResponse = decode(&send(transport, &request).await.result?)?;
            for ResponseOp { response_range } in txn.responses {
                if response_range.more {
                    return Err(Error::TooLarge);
                }
                for item in response_range.kvs {
                    let created: u64 = item
                        .create_revision
                        .parse()
                        .map_err(|_| Error::BadResponse)?;
                    written.insert(
                        decode_bytes("", Some(&item.key))?,
                        self.revisions.contains(&created),
                    );
                    meter.count(0).await?;
                }
            }
            check_size(written.len(), 0)?;
        }
        Ok(written)
    }

    async fn list(&self, transport: &impl Transport) -> Result<Written, Error> {
        let mut written = Written::new();
        let own = BTreeSet::from_iter(self.own.iter().map(|(_, revision)| *revision));
        browse::for_each(transport, self.range, self.prefix, |key, entry| {
            if entry.mod_revision >= *self.revisions.start() && !own.contains(&entry.mod_revision) {
                written.insert(key, self.revisions.contains(&entry.create_revision));
            }
        })
        .await?;
        Ok(written)
    }
}
