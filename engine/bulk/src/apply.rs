//! Applies a plan, one guarded transaction at a time.
//!
//! A transaction makes its own conditions false, so it can be resent after a lost response. If the
//! conditions then fail, the keys show whether the first attempt or another client changed them.

use crate::read::{Found, get_batch};
use crate::requests::{self, decode, send};
use crate::space::Budget;
use crate::transport::Meter;
use crate::{Change, Error, Phase, Plan, Transport};
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::transaction::{Txn, TxnResult};
use std::collections::{BTreeMap, BTreeSet};

/// How much of a plan was applied.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Outcome {
    /// The number of committed changes, from the start of the plan.
    pub applied: usize,
    /// The number of changes after those that may have been committed, or may still be.
    pub unknown: usize,
    /// Why the plan was not completed.
    pub error: Option<Error>,
    /// The revision of each committed transaction, unless its response was lost.
    pub(crate) revisions: Vec<Option<u64>>,
}

impl Outcome {
    /// The changes to pass to [`crate::Operation::Undo`].
    #[must_use]
    pub fn undoable(&self, plan: &Plan) -> Vec<Change> {
        plan.changes[..self.applied + self.unknown].to_vec()
    }
}

/// Applies a plan, and stops at the first transaction that fails.
pub async fn apply(transport: &impl Transport, plan: &Plan) -> Outcome {
    let mut outcome = Outcome::default();
    outcome.error = match run(transport, plan, &mut outcome).await {
        Err(err) if err.is_any(&[ErrorKind::AcrossRanges]) => Some(Error::RangesChanged),
        result => result.err(),
    };
    outcome
}

async fn run(transport: &impl Transport, plan: &Plan, outcome: &mut Outcome) -> Result<(), Error> {
    if let Some(err) = plan.rejection() {
        return Err(err.clone());
    }
    let mut budgets = BTreeMap::<_, Budget>::new();
    let mut meter = Meter::new(transport, Phase::Writing, Some(plan.changes.len()));
    for batch in &plan.batches {
        let changes = &plan.changes[batch.changes.clone()];
        meter.report(outcome.applied).await?;
        let budget = budgets.entry(&batch.range).or_default();
        if batch.is_limited {
            budget
                .reserve(transport, batch.range.as_deref(), changes)
                .await?;
        }
        check_copies(transport, changes).await?;
        let result = commit(transport, changes, &mut outcome.unknown).await?;
        outcome.applied = batch.changes.end;
        outcome.unknown = 0;
        outcome
            .revisions
            .push(result.succeeded.then_some(result.revision));
        budget.revision = result.revision;
    }
    Ok(())
}

/// Confirms the copies of the sources that `changes` discard. A condition cannot do that, because a
/// copy may be in another group.
async fn check_copies(transport: &impl Transport, changes: &[Change]) -> Result<(), Error> {
    if changes.iter().all(|change| change.moved_to.is_none()) {
        return Ok(());
    }
    let written = BTreeSet::from_iter(changes.iter().map(|change| &change.key));
    let copies = changes
        .iter()
        .filter_map(|change| Some((change.moved_to.clone()?, change.old_value())))
        .filter(|(key, _)| !written.contains(key));
    let keys = Vec::from_iter(copies.clone().map(|(key, _)| key));
    let mut found = Found::default();
    get_batch(transport, &keys, &mut found).await?;
    let lost = copies.filter(|(key, value)| !found.holds(key, *value));
    let lost = Vec::from_iter(lost.map(|(key, _)| key));
    if lost.is_empty() {
        Ok(())
    } else {
        Err(Error::Conflict(lost))
    }
}

/// Commits one transaction. After an error, `unknown` is the number of changes that are in doubt.
async fn commit(
    transport: &impl Transport,
    changes: &[Change],
    unknown: &mut usize,
) -> Result<TxnResult, Error> {
    let mut txn = Txn::default();
    for Change {
        key, before, after, ..
    } in changes
    {
        let revision = before.as_ref().map_or(0, |stored| stored.revision);
        txn.conditions.push(requests::has_revision(key, revision));
        txn.then.push(match after {
            Some(value) => requests::put(key, value, None),
            None => requests::delete(key),
        });
    }
    let sent = send(transport, &requests::transaction(&txn)).await;
    if sent.may_have_executed {
        *unknown = changes.len();
    }
    let result: TxnResult = decode(&sent.result?).inspect_err(|_| *unknown = changes.len())?;
    if result.succeeded {
        return Ok(result);
    }

    let keys = Vec::from_iter(changes.iter().map(|change| change.key.clone()));
    let mut found = Found::default();
    match get_batch(transport, &keys, &mut found).await {
        Err(_) if !sent.may_have_executed => return Err(Error::Conflict(Vec::new())),
        result => result?,
    }
    let is_untouched = |change: &Change| found.keys.get(&change.key) == change.before.as_ref();
    // A transaction is atomic, so one surviving revision proves that it was not applied.
    if changes
        .iter()
        .any(|change| change.before.is_some() && is_untouched(change))
    {
        *unknown = 0;
    }
    let may_be_ours =
        |change: &Change| *unknown > 0 && found.holds(&change.key, change.after.as_ref());
    if changes.iter().all(may_be_ours) {
        return Ok(result);
    }
    let conflicts = changes
        .iter()
        .filter(|change| !is_untouched(change) && !may_be_ours(change));
    Err(Error::Conflict(
        conflicts.map(|change| change.key.clone()).collect(),
    ))
}
