//! Plans the reverse of applied changes.

use crate::transport::Meter;
use crate::{Bytes, Change, Error, Phase, Plan, Stored, Transport, read};
use std::collections::{BTreeMap, BTreeSet};

/// The sources that an interrupted rename copied and left in place, but that have since lost their
/// value, for example to a second rename.
async fn lost_sources(
    transport: &impl Transport,
    changes: &BTreeMap<&Bytes, Change>,
) -> Result<BTreeSet<Bytes>, Error> {
    let mut meter = Meter::new(transport, Phase::Planning, None);
    let mut copied = BTreeMap::new();
    for change in changes.values() {
        if let Some(source) = &change.moved_from
            && !changes.contains_key(source)
        {
            copied.insert(source.clone(), change.after.as_ref());
        }
        meter.count(0).await?;
    }
    let sources = Vec::from_iter(copied.keys().cloned());
    let current = read::lookup(transport, &sources).await?;
    let mut lost = BTreeSet::new();
    for (source, value) in copied {
        if !current.holds(&source, value) {
            lost.insert(source);
        }
        meter.count(0).await?;
    }
    Ok(lost)
}

/// Reverts each key that still has the value that `changes` gave it.
pub async fn undo(
    transport: &impl Transport,
    changes: &[Change],
    plan: &mut Plan,
) -> Result<(), Error> {
    let mut meter = Meter::new(transport, Phase::Planning, Some(changes.len()));
    let mut net_changes = BTreeMap::<&Bytes, Change>::new();
    let mut source_of = BTreeMap::new();
    for change in changes {
        // A repeated operation can change a key twice. If another client wrote the key in between,
        // its value is the one to restore.
        let mut net = change.clone();
        if let Some(earlier) = net_changes.get(&change.key)
            && earlier.after.as_ref() == change.old_value()
        {
            net.before.clone_from(&earlier.before);
        }
        net_changes.insert(&change.key, net);
        source_of.extend(change.moved_to.iter().map(|copy| (copy, &change.key)));
        source_of.extend(change.moved_from.iter().map(|source| (&change.key, source)));
        meter.count(0).await?;
    }
    let mut unrestored = lost_sources(transport, &net_changes).await?;
    // Undoing a rename is a rename in the other direction, so its copies are reverted last.
    let mut copies = Vec::new();
    let mut others = Vec::new();
    meter.report(0).await?;
    for (key, change) in net_changes {
        if source_of.contains_key(key) {
            copies.push(change);
        } else {
            others.push(change);
        }
        meter.count(0).await?;
    }
    for part in [others, copies] {
        let keys = Vec::from_iter(part.iter().map(|change| change.key.clone()));
        let mut current = read::lookup(transport, &keys).await?.keys;
        let mut meter = Meter::new(transport, Phase::Planning, Some(keys.len()));
        unrestored.extend(plan.modified.iter().cloned());
        for change in part {
            meter.count(0).await?;
            let reverse = Change {
                before: current.remove(&change.key),
                after: change.old_value().cloned(),
                moved_to: source_of.get(&change.key).copied().cloned(),
                moved_from: None,
                key: change.key,
            };
            let is_leased =
                |state: &Option<Stored>| state.as_ref().is_some_and(|stored| stored.is_leased);
            let is_only_copy = reverse
                .moved_to
                .as_ref()
                .is_some_and(|source| unrestored.contains(source));
            if is_leased(&change.before) {
                plan.leased += 1;
            } else if is_leased(&reverse.before) {
                plan.modified.push(reverse.key);
            } else if reverse.old_value() == reverse.after.as_ref() {
                plan.unchanged += 1;
            } else if reverse.old_value() != change.after.as_ref() || is_only_copy {
                plan.modified.push(reverse.key);
            } else {
                plan.changes.push(reverse);
            }
        }
    }
    Ok(())
}
