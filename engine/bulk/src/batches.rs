//! Orders a plan's changes, and splits them into transactions.
//!
//! Deletions come first, because they free space. A rename deletes each batch of sources with their
//! copies, or right after them if those are in another group:
//!
//! ```text
//! one group:   [put b/1, put b/2, delete a/1, delete a/2] [put b/3, delete a/3]
//! two groups:  [put b/1, put b/2] [delete a/1, delete a/2] [put b/3] [delete a/3]
//! ```

use crate::space::{Forecast, Space};
use crate::text::t;
use crate::transport::Meter;
use crate::{Change, Error, Phase, Plan, Transport, preflight};
use raftwerk_kv::{MAX_OPERATIONS, MAX_TRANSACTION_BYTES};
use std::collections::BTreeMap;
use std::ops::Range;

/// One transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Batch {
    pub changes: Range<usize>,
    /// `None` stands for `main`.
    pub range: Option<String>,
    /// Whether the group has a quota.
    pub is_limited: bool,
}

#[derive(Clone)]
struct Group {
    range: Option<String>,
    forecast: Forecast,
}

/// A change, and the index of its group.
type Located<'a> = (&'a Change, usize);

/// A change, and for a rename the removal of its source.
struct Unit<'a> {
    first: Located<'a>,
    removal: Option<Located<'a>>,
}

/// The size of a transaction.
#[derive(Default)]
struct Load {
    operations: usize,
    bytes: usize,
    space: i64,
}

impl Load {
    /// Adds a change, and returns whether the transaction is still within the server's limits.
    fn add(&mut self, change: &Change) -> bool {
        self.operations += 1;
        // The key also appears in a condition.
        self.bytes += 2 * change.key.len() + value_bytes(change);
        self.space += change.request_bytes().max(change.freed_bytes());
        self.operations <= MAX_OPERATIONS && self.bytes <= MAX_TRANSACTION_BYTES
    }
}

pub fn value_bytes(change: &Change) -> usize {
    change.after.as_ref().map_or(0, |value| value.len())
}

/// The first changes that fit in a transaction, and at least one.
pub fn within_limits(changes: &[Change]) -> &[Change] {
    let mut load = Load::default();
    let fitting = changes.iter().take_while(|change| load.add(change));
    &changes[..fitting.count().max(1)]
}

/// Reorders the plan's changes, and sets its transactions and its shortage of space.
pub async fn split(transport: &impl Transport, plan: &mut Plan) -> Result<(), Error> {
    let mut by_range = BTreeMap::<_, Vec<&Change>>::new();
    let runs = preflight::locate(transport, &plan.changes).await?;
    let mut remaining = plan.changes.iter();
    for run in &runs {
        let changes = by_range.entry(&run.range).or_default();
        changes.extend(remaining.by_ref().take(run.length));
    }
    let mut groups = Vec::new();
    let mut is_space_known = true;
    for (range, changes) in by_range {
        let mut space = Some(Space::default());
        if changes.iter().any(|change| change.after.is_some()) {
            space = Space::read(transport, range.as_deref()).await?;
        }
        is_space_known &= space.is_some();
        let bytes = changes.into_iter().map(Change::request_bytes).sum();
        groups.push(Group {
            range: range.clone(),
            forecast: Forecast::new(space.unwrap_or_default(), bytes),
        });
    }
    if !is_space_known {
        plan.warnings.push(t!("batch.space_unknown").into());
    }
    let indexes = runs.iter().flat_map(|run| {
        let index = groups.partition_point(|group| group.range < run.range);
        std::iter::repeat_n(index, run.length)
    });
    let mut units = pair(transport, plan.changes.iter().zip(indexes)).await?;
    let mut estimates = groups.clone();
    let mut scheduled = schedule(transport, &mut units, &mut estimates).await?;
    let mut shortages = Vec::new();
    for (index, Group { range, forecast }) in groups.iter_mut().enumerate() {
        if let Err(err) = estimates[index].forecast.check(range.as_deref()) {
            shortages.push((index, err));
            // Measuring the history is expensive, so it is the last resort.
            if !forecast.start.has_alarm {
                forecast
                    .include_history(transport, range.as_deref())
                    .await?;
            }
        }
    }
    if !shortages.is_empty() {
        scheduled = schedule(transport, &mut units, &mut groups).await?;
    }
    (plan.changes, plan.batches) = scheduled;
    for (index, cause) in shortages {
        if groups[index].forecast.may_fit() {
            plan.warnings.push(t!("batch.may_not_fit", cause));
        } else {
            plan.shortage.get_or_insert(cause);
        }
    }
    if plan.shortage.is_none()
        && let Some(free) = groups.iter().map(|group| group.forecast.start.free).min()
    {
        preflight::check_largest_value(transport, &plan.changes, free).await?;
    }
    Ok(())
}

/// Pairs each removal with its copy. The removals must follow all other changes, which are sorted.
async fn pair<'a>(
    transport: &impl Transport,
    changes: impl Iterator<Item = Located<'a>>,
) -> Result<Vec<Unit<'a>>, Error> {
    let mut meter = Meter::new(transport, Phase::Planning, None);
    let mut units = Vec::<Unit>::new();
    let mut sorted = 0;
    for located @ (change, _) in changes {
        let copy = change.moved_to.as_ref().and_then(|key| {
            units[..sorted]
                .binary_search_by_key(&key, |unit| &unit.first.0.key)
                .ok()
        });
        match copy.filter(|index| units[*index].removal.is_none()) {
            Some(index) => units[index].removal = Some(located),
            None => units.push(Unit {
                first: located,
                removal: None,
            }),
        }
        sorted += usize::from(change.moved_to.is_none());
        meter.count(0).await?;
    }
    Ok(units)
}

async fn schedule(
    transport: &impl Transport,
    units: &mut [Unit<'_>],
    groups: &mut [Group],
) -> Result<(Vec<Change>, Vec<Batch>), Error> {
    let is_tight = groups.iter().any(|group| group.forecast.is_tight);
    units.sort_by_key(|unit| {
        let (change, _) = unit.first;
        (
            change.after.is_some(),
            is_tight && change.added_bytes() > change.freed_bytes(),
        )
    });
    let mut meter = Meter::new(transport, Phase::Planning, Some(units.len()));
    let mut changes = Vec::with_capacity(units.len());
    let mut batches = Vec::new();
    let mut done = 0;
    while done < units.len() {
        meter.report(done).await?;
        let round = next_round(&units[done..], groups);
        done += round.len();
        let mut ordered = Vec::from_iter(round.iter().map(|unit| unit.first));
        ordered.extend(round.iter().filter_map(|unit| unit.removal));
        for run in ordered.chunk_by(|(_, a), (_, b)| a == b) {
            let Group { range, forecast } = &mut groups[run[0].1];
            let mut start = changes.len();
            changes.extend(run.iter().map(|(change, _)| Change::clone(change)));
            while start < changes.len() {
                let batch = within_limits(&changes[start..]);
                forecast.add(batch);
                batches.push(Batch {
                    changes: start..start + batch.len(),
                    range: range.clone(),
                    is_limited: forecast.start.quota < Space::default().quota,
                });
                start += batch.len();
            }
        }
    }
    Ok((changes, batches))
}

/// The first units that fit in one transaction per group, and at least one.
fn next_round<'a, 'b>(units: &'a [Unit<'b>], groups: &[Group]) -> &'a [Unit<'b>] {
    let (head, head_group) = units[0].first;
    // A full group accepts deletions only in a transaction without puts.
    let only_deletes = head.after.is_none() && groups[head_group].forecast.is_tight;
    let mut loads = Vec::from_iter(groups.iter().map(|_| Load::default()));
    let mut fits = |(change, group): Located| {
        loads[group].add(change) && loads[group].space <= groups[group].forecast.batch_bytes()
    };
    let fitting = units.iter().take_while(|unit| {
        let (change, group) = unit.first;
        group == head_group
            && (change.after.is_none() || !only_deletes)
            && fits(unit.first)
            && unit.removal.is_none_or(&mut fits)
    });
    &units[..fitting.count().max(1)]
}
