//! Finds what other clients did between a preview and the end of its writes.
//!
//! Each transaction advances its group's revision by one. If the plan's own transactions explain the
//! new revisions, no other client has written, and the values need not be read again.

use crate::escape::quoted_list;
use crate::read::{self, Found};
use crate::requests::{decode, percent_encode};
use crate::text::t;
use crate::transport::Meter;
use crate::{Bytes, Error, Kind, Phase, Plan, Request, Selection, Transport};
use raftwerk_wire::client::RangeRevision;
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::MAIN;
use serde::Deserialize;
use std::collections::BTreeMap;

/// The number of readable keys with a prefix, and the revisions of their groups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Summary {
    pub prefix: Bytes,
    pub keys: usize,
    revisions: BTreeMap<String, u64>,
}

#[derive(Deserialize)]
struct BrowsePage {
    keys: usize,
    revision: u64,
    #[serde(default)]
    revisions: Vec<RangeRevision>,
}

impl Summary {
    /// Returns `None` if the node cannot tell. It may be too old, or the prefix may span an
    /// unavailable range that the operation does not need.
    pub async fn read(transport: &impl Transport, prefix: &[u8]) -> Result<Option<Summary>, Error> {
        let request = Request {
            path: format!("v1/browse?limit=1&prefix={}", percent_encode(prefix)),
            range: None,
            body: None,
            is_write: false,
        };
        let response = match transport.send(&request).await {
            Ok(response) => response,
            Err(problem) if problem.error_kind() == ErrorKind::Unreachable => {
                return Err(problem.into());
            }
            Err(_) => return Ok(None),
        };
        let page: BrowsePage = decode(&response)?;
        let parts = page.revisions.into_iter();
        let mut revisions = BTreeMap::from_iter(parts.map(|part| (part.range, part.revision)));
        if revisions.is_empty() {
            revisions.insert(response.range.unwrap_or_else(|| MAIN.into()), page.revision);
        }
        Ok(Some(Summary {
            prefix: prefix.into(),
            keys: page.keys,
            revisions,
        }))
    }
}

/// What a preview saw, and expects after its writes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Baseline {
    /// Both summaries precede the preview's reads.
    pub source: Option<Summary>,
    pub destination: Option<Summary>,
    /// The sorted destination keys that needed no change. The transactions check the others.
    pub unchanged: Vec<(Bytes, Bytes)>,
    /// The source of a rename or delete.
    pub removed: Selection,
    /// The source of a copy, and its keys.
    pub copied: Option<(Selection, Found)>,
}

/// How the cluster differs from the result that a preview showed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Drift {
    /// The keys that are still in the source of a rename or delete.
    pub remaining: Vec<Bytes>,
    /// The keys that other clients have added, changed or deleted.
    pub changed: Vec<Bytes>,
    /// How many other keys the destination folder has gained.
    pub added: usize,
}

impl Drift {
    /// A translated clause for each kind of difference.
    #[must_use]
    pub fn messages(&self) -> Vec<String> {
        let Drift {
            remaining,
            changed,
            added,
        } = self;
        let mut messages = Vec::new();
        if !remaining.is_empty() {
            messages.push(t!(
                "batch.remaining",
                count = remaining.len(),
                keys = quoted_list(remaining)
            ));
        }
        if !changed.is_empty() {
            messages.push(t!(
                "batch.changed",
                count = changed.len(),
                keys = quoted_list(changed)
            ));
        }
        if *added > 0 {
            messages.push(t!("batch.added", count = added));
        }
        messages
    }
}

/// Checks the result of a plan that was applied completely.
///
/// # Errors
/// The keys cannot be read.
pub async fn verify(transport: &impl Transport, plan: &Plan) -> Result<Drift, Error> {
    if plan.changes.is_empty() {
        return Ok(Drift::default());
    }
    let baseline = &plan.baseline;
    let mut meter = Meter::new(transport, Phase::Reading, None);
    let mut drift = Drift::default();
    drift
        .remaining
        .extend(baseline.removed.read(transport).await?.keys.into_keys());
    if let Some((selection, before)) = &baseline.copied
        && activity(transport, plan, baseline.source.as_ref())
            .await?
            .is_some()
    {
        let mut now = selection.read(transport).await?.keys;
        for (key, stored) in &before.keys {
            if now.remove(key).is_none_or(|now| now.value != stored.value) && !stored.is_leased {
                drift.changed.push(key.clone());
            }
            meter.count(0).await?;
        }
        drift.changed.extend(now.into_keys());
    }
    if let Some(mut added) = activity(transport, plan, baseline.destination.as_ref()).await? {
        let keys = Vec::from_iter(baseline.unchanged.iter().map(|(key, _)| key.clone()));
        let now = read::lookup(transport, &keys).await?;
        for (key, value) in &baseline.unchanged {
            if !now.holds(key, Some(value)) {
                drift.changed.push(key.clone());
                added += isize::from(!now.keys.contains_key(key));
            }
            meter.count(0).await?;
        }
        if plan.only_at_destination.is_some() {
            drift.added = added.max(0).unsigned_abs();
        }
    }
    Ok(drift)
}

/// Returns `None` if only the plan has written since `before`. Otherwise, returns a lower bound on the
/// net number of keys that others have added.
async fn activity(
    transport: &impl Transport,
    plan: &Plan,
    before: Option<&Summary>,
) -> Result<Option<isize>, Error> {
    const UNKNOWN: Option<isize> = Some(isize::MIN);
    let Some(before) = before else {
        return Ok(UNKNOWN);
    };
    let Some(now) = Summary::read(transport, &before.prefix).await? else {
        return Ok(UNKNOWN);
    };
    let mut expected = before.revisions.clone();
    for batch in &plan.batches {
        if let Some(revision) = expected.get_mut(batch.range.as_deref().unwrap_or(MAIN)) {
            *revision += 1;
        }
    }
    if now.revisions == expected {
        return Ok(None);
    }
    let within = plan
        .changes
        .iter()
        .filter(|change| change.key.starts_with(&before.prefix));
    let own = within.map(|change| match change.kind() {
        Kind::Create => 1,
        Kind::Update => 0,
        Kind::Delete => -1,
    });
    Ok(Some(
        now.keys as isize - before.keys as isize - own.sum::<isize>(),
    ))
}
