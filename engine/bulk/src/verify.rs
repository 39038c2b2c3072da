//! Finds what other clients did between a preview and the end of its writes.
//!
//! Each transaction advances its group's revision by one. If the plan's own transactions explain the
//! new revisions, no other client has written. Otherwise, a search finds the keys that others wrote,
//! and the number of keys shows whether they deleted any. Only then are all values read again.

use crate::concurrent::{Search, Written};
use crate::escape::quoted_list;
use crate::read::{self, Found};
use crate::requests::decode;
use crate::text::t;
use crate::transport::Meter;
use crate::{Bytes, Error, Kind, Outcome, Phase, Plan, Request, Selection, Transport};
use raftwerk_wire::client::RangeRevision;
use raftwerk_wire::encoding::percent_encode;
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::MAIN;
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};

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
    /// Returns `None` if the node cannot tell. For example, the prefix may span an unavailable
    /// range that the operation does not need.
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
    /// The destination keys that needed no change, or `None` if the operation has no destination.
    pub unchanged: Option<Vec<(Bytes, Bytes)>>,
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
    /// How many other keys were deleted from the destination folder.
    pub deleted: usize,
    /// Whether some keys at the destination could not be checked.
    pub is_partial: bool,
}

impl Drift {
    /// A translated clause for each kind of difference.
    #[must_use]
    pub fn messages(&self) -> Vec<String> {
        let Drift {
            remaining,
            changed,
            deleted,
            is_partial,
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
        if *deleted > 0 {
            messages.push(t!("batch.others_deleted", count = deleted));
        }
        if *is_partial {
            messages.push(t!("batch.others_unchecked").into());
        }
        messages
    }
}

/// Checks the result of a plan that was applied completely.
///
/// # Errors
/// The keys cannot be read.
pub async fn verify(
    transport: &impl Transport,
    plan: &Plan,
    outcome: &Outcome,
) -> Result<Drift, Error> {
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
        && activity(transport, plan, outcome, baseline.source.as_ref()).await?
            != Some(Activity::default())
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
    if let Some(unchanged) = &baseline.unchanged {
        match check_destination(transport, plan, outcome, unchanged, &mut drift).await {
            Err(Error::Cancelled) => return Err(Error::Cancelled),
            // The findings about the source still hold.
            Err(_) if drift != Drift::default() => drift.is_partial = true,
            result => result?,
        }
    }
    // A source can lie within the destination folder.
    let changed = BTreeSet::from_iter(drift.changed).into_iter();
    drift.changed = changed
        .filter(|key| drift.remaining.binary_search(key).is_err())
        .collect();
    Ok(drift)
}

async fn check_destination(
    transport: &impl Transport,
    plan: &Plan,
    outcome: &Outcome,
    unchanged: &[(Bytes, Bytes)],
    drift: &mut Drift,
) -> Result<(), Error> {
    let activity = activity(transport, plan, outcome, plan.baseline.destination.as_ref()).await?;
    if activity == Some(Activity::default()) {
        return Ok(());
    }
    let mut meter = Meter::new(transport, Phase::Reading, None);
    let is_known = activity.is_some();
    let Activity { written, growth } = activity.unwrap_or_default();
    let mut expected = BTreeMap::from_iter(
        plan.changes
            .iter()
            .filter_map(|change| Some((&change.key, change.after.as_ref()?)))
            .chain(unchanged.iter().map(|(key, value)| (key, value))),
    );
    let others = Vec::from_iter(
        written
            .iter()
            .filter(|(key, _)| !expected.contains_key(key)),
    );
    let mut deleted = others.iter().filter(|(_, is_new)| **is_new).count() as isize - growth;
    if is_known && deleted == 0 {
        expected.retain(|key, _| written.contains_key(*key));
    }
    let keys = Vec::from_iter(expected.keys().copied().cloned());
    let now = read::lookup(transport, &keys).await?;
    for (key, value) in expected {
        if !now.holds(key, Some(value)) {
            drift.changed.push(key.clone());
            deleted -= isize::from(!now.keys.contains_key(key));
        }
        meter.count(0).await?;
    }
    if plan.only_at_destination.is_some() {
        drift
            .changed
            .extend(others.into_iter().map(|(key, _)| key.clone()));
        drift.deleted = deleted.max(0).unsigned_abs();
        drift.is_partial = !is_known;
    }
    Ok(())
}

/// What other clients have done to the keys with a prefix.
#[derive(Default, PartialEq, Eq)]
struct Activity {
    written: Written,
    /// The number of keys that they created, minus those that they deleted.
    growth: isize,
}

/// Returns `None` if the node cannot tell, or the ranges have changed since `before`.
async fn activity(
    transport: &impl Transport,
    plan: &Plan,
    outcome: &Outcome,
    before: Option<&Summary>,
) -> Result<Option<Activity>, Error> {
    let Some(before) = before else {
        return Ok(None);
    };
    let prefix = &before.prefix[..];
    let now = Summary::read(transport, prefix).await?;
    let Some(now) = now.filter(|now| now.revisions.keys().eq(before.revisions.keys())) else {
        return Ok(None);
    };
    let mut written = Written::new();
    for ((range, start), end) in before.revisions.iter().zip(now.revisions.values()) {
        let batches = plan.batches.iter().zip(&outcome.revisions);
        let batches = batches.filter(|(batch, _)| batch.range.as_deref().unwrap_or(MAIN) == range);
        if start + batches.clone().count() as u64 == *end {
            continue;
        }
        let mut own = Vec::from_iter(batches.filter_map(|(batch, revision)| {
            let mut changes = plan.changes[batch.changes.clone()].iter();
            let first =
                changes.find(|change| change.after.is_some() && change.key.starts_with(prefix))?;
            Some((&first.key[..], (*revision)?))
        }));
        own.sort_unstable();
        let search = Search {
            range,
            prefix,
            revisions: start + 1..=*end,
            own,
        };
        match search.run(transport).await {
            Ok(found) => written.extend(found),
            Err(Error::Cancelled) => return Err(Error::Cancelled),
            Err(_) => return Ok(None),
        }
    }
    let within = plan
        .changes
        .iter()
        .filter(|change| change.key.starts_with(prefix));
    let own = within.map(|change| match change.kind() {
        Kind::Create => 1,
        Kind::Update => 0,
        Kind::Delete => -1,
    });
    let growth = now.keys as isize - before.keys as isize - own.sum::<isize>();
    Ok(Some(Activity { written, growth }))
}
