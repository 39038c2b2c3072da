//! Compares an operation with the cluster's keys, and lists the changes that it needs.

use crate::batches::{self, Batch};
use crate::destination::{continues_name, terminated};
use crate::escape::quoted;
use crate::read::{self, Found};
use crate::text::t;
use crate::transport::Meter;
use crate::undo::undo;
use crate::verify::{Baseline, Summary};
use crate::{
    Bytes, Destination, Document, Error, Format, Phase, Stored, Transport, check_size, prune,
};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The source of a copy, rename or delete.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Selection {
    /// Single keys.
    pub keys: Vec<Bytes>,
    /// Prefixes, each of which selects all of its keys.
    pub folders: Vec<Bytes>,
}

/// What the user wants to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Operation {
    /// Writes the keys of a file, and leaves all other keys alone.
    Import(Arc<Document>, Destination),
    /// Writes the keys of a file, and deletes the other keys of its folder, except leased ones. It
    /// also spares the given keys, which the file lists with a lease.
    ImportAndPrune(Arc<Document>, Destination, BTreeSet<Bytes>),
    /// Copies keys, except leased ones.
    Copy(Selection, Destination),
    /// Copies keys, and deletes the source of each copy.
    Rename(Selection, Destination),
    /// Deletes keys, including leased ones.
    Delete(Selection),
    /// Reverts these changes, which are in the order of their application.
    Undo(Vec<Change>),
}

/// What a change does to its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Writes a new key.
    Create,
    /// Replaces a value.
    Update,
    /// Deletes a key.
    Delete,
}

/// A change to one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// The key.
    pub key: Bytes,
    /// Its state during planning, if it existed.
    pub before: Option<Stored>,
    /// The new value, or `None` to delete the key.
    pub after: Option<Bytes>,
    /// The key that must hold the old value before this change may discard it.
    pub(crate) moved_to: Option<Bytes>,
    /// The source, if this change writes the copy of a rename.
    pub(crate) moved_from: Option<Bytes>,
}

impl Change {
    /// Deletes a key that has this state.
    #[must_use]
    pub fn deletion(key: Bytes, stored: Stored) -> Change {
        Change {
            key,
            before: Some(stored),
            after: None,
            moved_to: None,
            moved_from: None,
        }
    }

    /// What the change does.
    #[must_use]
    pub fn kind(&self) -> Kind {
        match (&self.before, &self.after) {
            (_, None) => Kind::Delete,
            (None, _) => Kind::Create,
            _ => Kind::Update,
        }
    }

    /// Whether a rename keeps the old value under another key.
    #[must_use]
    pub fn is_moved(&self) -> bool {
        self.moved_to.is_some()
    }

    /// The key's value during planning, if it existed.
    #[must_use]
    pub fn old_value(&self) -> Option<&Bytes> {
        self.before.as_ref().map(|stored| &stored.value)
    }
}

/// The preview of an operation.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// The changes in the order of application.
    pub changes: Vec<Change>,
    /// The number of keys that already have the wanted value.
    pub unchanged: usize,
    /// The number of keys that are skipped because the source or destination has a lease.
    pub leased: usize,
    /// The keys that an undo skips because of later changes.
    pub modified: Vec<Bytes>,
    /// The number of other keys in the destination folder, if there is one and they can be counted.
    pub only_at_destination: Option<usize>,
    /// Translated clauses about possible mistakes.
    pub warnings: Vec<String>,
    /// Set if the changes do not fit.
    pub shortage: Option<Error>,
    /// Set if the user may not write some of the keys.
    denied: Option<Error>,
    /// Whether this is an undo that starts with deletions, which are useful even if the rest does not fit.
    frees_space_first: bool,
    pub(crate) batches: Vec<Batch>,
    pub(crate) baseline: Baseline,
}

impl Plan {
    /// Why the plan cannot be applied.
    #[must_use]
    pub fn rejection(&self) -> Option<&Error> {
        let shortage = self.shortage.as_ref().filter(|_| !self.frees_space_first);
        self.denied.as_ref().or(shortage)
    }

    /// The number of changes of one kind.
    #[must_use]
    pub fn count(&self, kind: Kind) -> usize {
        self.changes
            .iter()
            .filter(|change| change.kind() == kind)
            .count()
    }

    /// The number of transactions. With more than one, the plan is not atomic. A denied plan has none.
    #[must_use]
    pub fn transactions(&self) -> usize {
        self.batches.len()
    }
}

/// Plans an operation without changing any key.
///
/// # Errors
/// The operation is invalid or too large, or its keys cannot be read.
pub async fn plan(transport: &impl Transport, operation: &Operation) -> Result<Plan, Error> {
    let mut plan = Plan::default();
    match operation {
        Operation::Import(document, destination) => {
            import(transport, document, destination, None, &mut plan).await?;
        }
        Operation::ImportAndPrune(document, destination, leased) => {
            import(transport, document, destination, Some(leased), &mut plan).await?;
        }
        Operation::Copy(selection, destination) => {
            plan.baseline.source = Summary::read(transport, &destination.from).await?;
            let selection = selection.normalized();
            let found = copy(transport, &selection, destination, Sources::Keep, &mut plan).await?;
            plan.baseline.copied = Some((selection, found));
        }
        Operation::Rename(selection, destination) => {
            let selection = selection.normalized();
            copy(
                transport,
                &selection,
                destination,
                Sources::Delete,
                &mut plan,
            )
            .await?;
            plan.baseline.removed = selection;
        }
        Operation::Delete(selection) => {
            let mut meter = Meter::new(transport, Phase::Planning, None);
            plan.baseline.removed = selection.normalized();
            for (key, stored) in plan.baseline.removed.read(transport).await?.keys {
                plan.changes.push(Change::deletion(key, stored));
                meter.count(0).await?;
            }
        }
        Operation::Undo(changes) => undo(transport, changes, &mut plan).await?,
    }
    match batches::split(transport, &mut plan).await {
        Err(err) if err.kind().status() == 403 => plan.denied = Some(err),
        result => result?,
    }
    if let Operation::ImportAndPrune(document, destination, leased) = operation {
        prune::check_groups(transport, document, destination, leased, &plan).await?;
    }
    plan.frees_space_first = matches!(operation, Operation::Undo(_))
        && plan.changes.first().map(Change::kind) == Some(Kind::Delete);
    Ok(plan)
}

/// With `spared`, it also deletes the folder's keys that are neither there nor in the file.
async fn import(
    transport: &impl Transport,
    document: &Document,
    destination: &Destination,
    spared: Option<&BTreeSet<Bytes>>,
    plan: &mut Plan,
) -> Result<(), Error> {
    destination.check(document.entries.keys())?;
    let Destination { from, to, .. } = destination;
    let mut meter = Meter::new(transport, Phase::Planning, None);
    let mut writes = Writes::default();
    plan.leased = document.leased;
    for (key, value) in &document.entries {
        // Consul exports a folder as an empty value. The top level has no such key.
        if document.format == Format::Consul && key == from && to.is_empty() && value.is_empty() {
            continue;
        }
        writes.push(destination.map(key)?, value.clone(), None)?;
        meter.count(key.len()).await?;
    }
    let folder = if let Some(spared) = spared {
        let mapped = spared.iter().filter_map(|key| destination.map(key).ok());
        writes.spared = Some(mapped.collect());
        prune::folder(document, destination)?
    } else {
        let folder = destination.map(&document.folder());
        folder.unwrap_or_else(|_| to.clone())
    };
    writes.compare(transport, &folder, plan).await?;
    check_file_prefix(transport, document, destination, plan).await?;
    check_keys_only(document, plan)
}

/// What happens to the keys that were copied.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Sources {
    Keep,
    Delete,
}

/// Plans a copy or rename, and returns its source keys.
async fn copy(
    transport: &impl Transport,
    selection: &Selection,
    destination: &Destination,
    sources: Sources,
    plan: &mut Plan,
) -> Result<Found, Error> {
    let found = selection.read(transport).await?;
    destination.check(found.keys.keys())?;
    let mut meter = Meter::new(transport, Phase::Planning, None);
    let mut writes = Writes::default();
    let mut within_destination = 0;
    for (key, stored) in &found.keys {
        meter.count(key.len()).await?;
        let target = destination.map(key)?;
        // Repeating such an operation would treat its own copies as sources.
        if selection.contains(&target) {
            return Err(Error::Invalid(t!("batch.overlap", key = quoted(&target))));
        }
        within_destination += usize::from(key.starts_with(&destination.to));
        if stored.is_leased {
            plan.leased += 1;
            continue;
        }
        let source = (sources == Sources::Delete).then(|| Change {
            moved_to: Some(target.clone()),
            ..Change::deletion(key.clone(), stored.clone())
        });
        writes.push(target, stored.value.clone(), source)?;
    }
    writes.compare(transport, &destination.to, plan).await?;
    let is_single_key =
        selection.folders.is_empty() && selection.keys == [destination.from.clone()];
    plan.only_at_destination = plan
        .only_at_destination
        .filter(|_| !is_single_key)
        .map(|count| count.saturating_sub(within_destination));
    Ok(found)
}

/// A file whose prefix has lost its slash in an editor looks like the export of a partial name, such as
/// `user` for `user1`. It is rejected only if `user/1` exists, which that export would contain.
async fn check_file_prefix(
    transport: &impl Transport,
    document: &Document,
    destination: &Destination,
    plan: &mut Plan,
) -> Result<(), Error> {
    let prefix = &document.prefix;
    let folder = terminated(prefix, b'/');
    if destination.is_literal || destination.from != destination.to {
        return Ok(());
    }
    let created = plan.changes.iter().filter(|change| change.before.is_none());
    let joined = created
        .map(|change| &change.key)
        .filter(|key| continues_name(prefix, key));
    let Some(key) = joined.clone().next() else {
        return Ok(());
    };
    if document.entries.keys().any(|key| key.starts_with(&folder)) {
        return Ok(());
    }
    let with_slash = Destination {
        is_literal: true,
        ..Destination::new(prefix, &folder)
    };
    let intended = Vec::from_iter(joined.filter_map(|key| with_slash.map(key).ok()));
    let existing = match read::lookup(transport, &intended).await {
        Err(Error::Denied(..)) => Found::default(),
        result => result?,
    };
    if intended.iter().any(|key| existing.keys.contains_key(key)) {
        return destination.reject(key, with_slash);
    }
    plan.warnings.push(t!(
        "batch.file_prefix",
        prefix = quoted(prefix),
        key = quoted(key)
    ));
    Ok(())
}

/// `etcdctl get --keys-only` prints the same as for empty values, so its output would erase them all.
fn check_keys_only(document: &Document, plan: &mut Plan) -> Result<(), Error> {
    let has_values = document.entries.values().any(|value| !value.is_empty());
    if document.format != Format::Etcd || has_values || plan.changes.is_empty() {
        return Ok(());
    }
    if let Some(change) = plan
        .changes
        .iter()
        .find(|change| change.kind() == Kind::Update)
    {
        return Err(Error::Invalid(t!(
            "batch.keys_only",
            key = quoted(&change.key)
        )));
    }
    plan.warnings.push(t!("batch.empty_values").into());
    Ok(())
}

impl Selection {
    /// Sorts the selection, and removes folders that lie within others.
    fn normalized(&self) -> Selection {
        let mut selection = self.clone();
        selection.keys.sort();
        selection.folders.sort();
        selection
            .folders
            .dedup_by(|inner, outer| inner.starts_with(outer));
        selection
    }

    /// Requires a normalized selection.
    fn contains(&self, key: &Bytes) -> bool {
        let earlier = &self.folders[..self.folders.partition_point(|folder| folder <= key)];
        earlier.last().is_some_and(|folder| key.starts_with(folder))
            || self.keys.binary_search(key).is_ok()
    }

    pub(crate) async fn read(&self, transport: &impl Transport) -> Result<Found, Error> {
        let mut found = Found::default();
        let mut meter = Meter::new(transport, Phase::Reading, None);
        let mut candidates = read::lookup(transport, &self.keys).await?.keys;
        for (key, stored) in self
            .keys
            .iter()
            .filter_map(|key| candidates.remove_entry(key))
        {
            found.insert(key, stored)?;
            meter.count(0).await?;
        }
        for folder in &self.folders {
            for (key, stored) in read::scan(transport, folder).await?.keys {
                found.insert(key, stored)?;
                meter.count(0).await?;
            }
        }
        Ok(found)
    }
}

/// The keys that an import, copy or rename wants to write, in order.
#[derive(Default)]
struct Writes {
    keys: Vec<Bytes>,
    /// Each key's value, and for a rename the deletion of its source.
    values: Vec<(Bytes, Option<Change>)>,
    bytes: usize,
    /// If set, the folder's other keys are deleted, except these.
    spared: Option<BTreeSet<Bytes>>,
}

impl Writes {
    fn push(&mut self, key: Bytes, value: Bytes, source: Option<Change>) -> Result<(), Error> {
        self.bytes += key.len() + value.len();
        self.keys.push(key);
        self.values.push((value, source));
        check_size(self.keys.len(), self.bytes)
    }

    async fn compare(
        self,
        transport: &impl Transport,
        folder: &[u8],
        plan: &mut Plan,
    ) -> Result<(), Error> {
        let summary = Summary::read(transport, folder).await?;
        let mut existing = 0;
        let mut current = if self.spared.is_some() {
            read::scan(transport, folder).await?.keys
        } else {
            read::lookup(transport, &self.keys).await?.keys
        };
        let mut meter = Meter::new(transport, Phase::Planning, Some(self.keys.len()));
        let mut unchanged = Vec::new();
        let mut sources = Vec::new();
        for (key, (value, source)) in self.keys.into_iter().zip(self.values) {
            meter.count(value.len()).await?;
            let before = current.remove(&key);
            existing += usize::from(before.is_some());
            match before {
                // A put would detach the key from its lease.
                Some(stored) if stored.is_leased => {
                    plan.leased += 1;
                    continue;
                }
                Some(stored) if stored.value == value => {
                    plan.unchanged += 1;
                    unchanged.push((key, value));
                }
                before => plan.changes.push(Change {
                    key,
                    before,
                    after: Some(value),
                    moved_to: None,
                    moved_from: source.as_ref().map(|source| source.key.clone()),
                }),
            }
            sources.extend(source);
        }
        plan.changes.append(&mut sources);
        if let Some(spared) = self.spared {
            let mut meter = Meter::new(transport, Phase::Planning, Some(current.len()));
            for (key, stored) in current {
                if spared.contains(&key) {
                    existing += 1;
                } else if stored.is_leased {
                    plan.leased += 1;
                } else {
                    existing += 1;
                    plan.changes.push(Change::deletion(key, stored));
                }
                meter.count(0).await?;
            }
        }
        plan.only_at_destination = summary
            .as_ref()
            .map(|summary| summary.keys.saturating_sub(existing));
        if summary.is_none() {
            plan.warnings.push(t!("batch.uncounted").into());
        }
        plan.baseline.unchanged = Some(unchanged);
        plan.baseline.destination = summary;
        Ok(())
    }
}
