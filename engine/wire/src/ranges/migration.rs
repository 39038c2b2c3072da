//! Key migrations in the range map. Splitting, merging and removing a range are all migrations.
//!
//! | phase       | the interval belongs to | what the stores do (`raftwerk_kv::MigrationStep`)     |
//! |-------------|-------------------------|------------------------------------------------------|
//! | `Copying`   | the source              | both reject the keys, and the target gets a copy     |
//! | `Switched`  | the target              | the target keeps the keys, and the source drops them |
//! | `Aborting`  | the source              | the source keeps them, and the target drops them     |
//!
//! A migration starts in `Copying`. One log entry of `main`, the group that stores the map, moves
//! it to either `Switched` or `Aborting`. Both are final, so that entry is the commit point. No
//! step depends on where the replicas are, so they may move meanwhile.

use super::error::RangeChangeError;
use super::{Action, Decision, KeyRange, MAIN, MAIN_GROUP, RangeMap, RangesView, range_keys};
use crate::ids::GroupId;
use crate::reason;
use crate::reason::Reason;
use raftwerk_kv::Keys;
use serde::{Deserialize, Serialize};

/// A key migration in progress.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[cfg_attr(feature = "openapi", schema(as = HandOver))]
pub struct KeyMigration {
    /// Migration ID, starting at 1.
    pub id: u64,
    /// Source group ID. 0 is `main`.
    #[cfg_attr(feature = "openapi", schema(value_type = u32))]
    pub source: GroupId,
    /// Target group ID.
    #[cfg_attr(feature = "openapi", schema(value_type = u32))]
    pub target: GroupId,
    /// Start key (inclusive).
    pub from: String,
    /// End key (exclusive), or empty if unbounded.
    pub to: String,
    /// Current phase.
    pub phase: MigrationPhase,
    /// A range that owns no interval: a new target before the switch, or an emptied source after
    /// it. Retired when the migration ends.
    #[serde(rename = "spare")]
    pub unrouted_range: Option<KeyRange>,
    /// Number of keys to migrate, or 0 if not yet known.
    pub keys: u64,
    /// Number of keys copied so far.
    pub copied: u64,
    /// Minimum revision for the target after the switch.
    pub revision: u64,
}

/// Phase of a key migration.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
#[cfg_attr(feature = "openapi", schema(as = Phase))]
pub enum MigrationPhase {
    /// The keys are being copied. It can still be aborted.
    #[default]
    Copying,
    /// The interval belongs to the target.
    Switched,
    /// The interval stays with the source.
    Aborting,
}

/// A migration's progress, as recorded in the map.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MigrationEvent {
    /// The migration starts.
    Begin(Box<KeyMigration>),
    /// The target has received some of the keys.
    Copied {
        /// The number of keys copied.
        copied: u64,
        /// The total number of keys.
        keys: u64,
    },
    /// The target has all keys, and becomes the interval's owner.
    Switch {
        /// The total number of keys.
        keys: u64,
        /// The lowest revision at which the target's store may continue.
        revision: u64,
    },
    /// The migration is aborted, for this reason.
    Abort(Reason),
    /// Both stores have finished.
    End,
}

impl KeyMigration {
    /// The migrating keys. The keys of DNS records always stay in `main`, so they can split the
    /// interval in two.
    #[must_use]
    pub fn intervals(&self) -> Vec<Keys> {
        range_keys(&self.from, &self.to)
    }

    /// The source and target group IDs, ordered so that the interval's current owner comes first.
    #[must_use]
    pub fn owner_and_other(&self) -> (GroupId, GroupId) {
        match self.phase {
            MigrationPhase::Switched => (self.target, self.source),
            MigrationPhase::Copying | MigrationPhase::Aborting => (self.source, self.target),
        }
    }

    /// Whether this group owns no interval, so that no request is routed to it.
    #[must_use]
    pub fn is_unrouted(&self, group: GroupId) -> bool {
        self.unrouted_range
            .as_ref()
            .is_some_and(|range| range.group == group)
    }
}

impl RangeMap {
    /// The name of a group.
    #[must_use]
    pub fn name_of(&self, group: GroupId) -> &str {
        self.group(group).map_or(MAIN, |range| &range.name)
    }

    /// Whether a group was permanently removed. An ID above `last_group`, the highest one used so
    /// far, may belong to a group that is newer than this map.
    #[must_use]
    pub fn is_retired(&self, group: GroupId) -> bool {
        (1..=self.last_group.0).contains(&group.0) && self.group(group).is_none()
    }

    /// The decision that records a migration's progress, or `None` if no migration is in progress.
    #[must_use]
    pub fn migration_decision(&self, progress: MigrationEvent) -> Option<Decision> {
        let migration = match &progress {
            MigrationEvent::Begin(new) => new,
            _ => self.migration.as_ref()?,
        };

        // The new range of a split is not in the map yet when the migration begins, so take its
        // name from the migration. `unrouted_range` is the source or target while it owns no keys.
        let name = |group| match &migration.unrouted_range {
            Some(unrouted) if unrouted.group == group => &unrouted.name,
            _ => self.name_of(group),
        };
        let source = name(migration.source);
        let target = name(migration.target);
        let interval = format!("{}..{}", migration.from, migration.to);
        let reason = match &progress {
            MigrationEvent::Begin(_) => {
                reason!("placement.migration_started", interval, source, target)
                    .due_to(reason!("placement.requested"))
            }
            MigrationEvent::Copied { copied, keys } => reason!(
                "placement.migration_copied",
                interval,
                source,
                target,
                copied,
                keys
            ),
            MigrationEvent::Switch { keys, .. } => reason!(
                "placement.migration_switched",
                interval,
                source,
                target,
                keys
            ),
            MigrationEvent::Abort(cause) => {
                reason!("placement.migration_aborted", interval, source, target)
                    .due_to(cause.clone())
            }
            MigrationEvent::End => reason!("placement.migration_ended", interval, source, target),
        };
        Action::Migrate(progress).with_reason(reason)
    }

    /// Why the last aborted migration was aborted, if that is among the recent
    /// [`reasons`](Self::reasons). An older version drops that field when it rewrites the map.
    #[must_use]
    pub fn last_abort(&self) -> Option<&Reason> {
        self.reasons
            .iter()
            .rfind(|reason| reason.key() == Some("placement.migration_aborted"))
    }

    /// The next Raft group ID. IDs are never reused, because a node with an outdated map would send
    /// the new group another range's keys.
    #[must_use]
    pub fn next_group(&self) -> GroupId {
        // `last_group` is 0 until the first migration. No range has been removed by then, so the
        // IDs in use are 1 to the number of ranges.
        GroupId(self.last_group.0.max(self.ranges.len() as u32) + 1)
    }

    /// Records a migration's progress in the map.
    pub(super) fn advance(&mut self, progress: &MigrationEvent) {
        // Only `Begin` finds no migration in the map, and it overwrites the default value.
        let mut migration = self.migration.take().unwrap_or_default();
        match *progress {
            MigrationEvent::Begin(ref new) => {
                migration = new.clone();
                // Migrations are numbered from 1, so the newest ID is also their count.
                self.migration_count = migration.id;
                // A migration may remove a range, so remember the highest group ID ever used.
                let highest_before = GroupId(self.next_group().0 - 1);
                self.last_group = migration.target.max(highest_before);
            }
            MigrationEvent::Copied {
                copied: copied_count,
                keys: total_count,
            } => {
                migration.copied = copied_count;
                migration.keys = total_count;
            }

            // The commit point: from now on, the map routes the interval to the target.
            MigrationEvent::Switch {
                keys: total_count,
                revision,
            } => {
                migration.phase = MigrationPhase::Switched;
                migration.revision = revision;
                migration.copied = total_count;
                migration.keys = total_count;
                self.switch(&mut migration);
            }
            MigrationEvent::Abort(_) => migration.phase = MigrationPhase::Aborting,
            // The migration is not put back into the map. Unless it was aborted, the target records
            // its ID as that of the last migration that has brought in keys.
            MigrationEvent::End => {
                let target = self
                    .ranges
                    .iter_mut()
                    .find(|range| range.group == migration.target);
                if let Some(target) = target.filter(|_| migration.phase == MigrationPhase::Switched)
                {
                    target.received = migration.id;
                }
                return;
            }
        }
        self.migration = Some(migration);
    }

    /// Makes the target the owner of the migrated key interval.
    ///
    /// `migration.unrouted_range` holds a range while it owns no keys: the new range of a split
    /// until now, and the source of a merge from now on.
    fn switch(&mut self, migration: &mut KeyMigration) {
        // `None` if the source is the default group, `main`, which is not listed in the map.
        let source_index = self
            .ranges
            .iter()
            .position(|range| range.group == migration.source);
        // A split: the source shrinks, and the new range enters the map.
        if let Some(new) = migration.unrouted_range.take() {
            if let Some(at) = source_index {
                let source = &mut self.ranges[at];

                // The source keeps rejecting (fences) the keys that it has given away, up to
                // `former_to`. If an earlier split has fenced keys, `former_to` is already higher.
                if source.fenced_keys().is_empty() {
                    source.former_to = Some(migration.to.clone());
                }
                source.to = migration.from.clone();
            }
            return self.insert(new);
        }
        // A merge: the source leaves the map, and the target, which lies just below or above it,
        // grows. If the target is `main`, it has no bounds to update.
        self.merge_spans(migration.source, migration.target);
        migration.unrouted_range = source_index.map(|at| self.ranges.remove(at));
        match self
            .ranges
            .iter_mut()
            .find(|range| range.group == migration.target)
        {
            Some(below) if below.from < migration.from => below.to = migration.to.clone(),
            Some(above) => above.from = migration.from.clone(),
            None => {}
        }
    }
}

impl RangesView {
    /// Migrates the keys of range `name`, from key `at` onward, to a new range named `new`. Only a
    /// split of the default group, `main`, may have an end key (`to`).
    pub(super) fn split(
        &self,
        name: &str,
        at: &str,
        to: Option<&str>,
        new: &str,
    ) -> Result<Option<Decision>, RangeChangeError> {
        // If this split has already been made, there is nothing to do.
        if self
            .map
            .named(new)
            .is_some_and(|existing| existing.from == at)
        {
            return Ok(None);
        }
        // Shrink the source in a copy of the view, so that `add` can validate and place the new
        // range.
        let mut after = self.clone();
        let (source, end) = match after.map.ranges.iter_mut().find(|range| range.name == name) {
            Some(_) if to.is_some() => {
                return Err(RangeChangeError::UnexpectedEndKey);
            }
            Some(range) if *range.from < *at && range.keys().contains(at.as_bytes()) => {
                let old_end = std::mem::replace(&mut range.to, at.into());
                (range.group, old_end)
            }
            Some(KeyRange { from, to, .. }) => {
                return Err(RangeChangeError::SplitKeyOutOfBounds {
                    from: from.clone(),
                    to: to.clone(),
                });
            }

            // `main` has no bounds, so by default the new range ends where the next one starts. An
            // empty end key means that there is no upper bound.
            None if name == MAIN => {
                let next = self.map.ranges.iter().find(|range| *range.from > *at);
                let end = to.or(next.map(|range| &*range.from)).unwrap_or("");
                (MAIN_GROUP, end.into())
            }
            None => return Err(RangeChangeError::NoSuchRange(name.into())),
        };

        // `add` only returns a decision, which is not applied. The new range waits in the
        // migration, and enters the map once its keys are copied.
        let Some(Action::Add(new_range)) =
            after.add(new, at, &end)?.map(|decision| decision.action)
        else {
            return Ok(None);
        };
        Ok(self.begin(KeyMigration {
            source,
            target: new_range.group,
            from: at.into(),
            to: end,
            unrouted_range: Some(new_range),
            ..KeyMigration::default()
        }))
    }

    /// Migrates all keys of a range to an adjacent range or to `main`.
    pub(super) fn merge(
        &self,
        name: &str,
        into: &str,
    ) -> Result<Option<Decision>, RangeChangeError> {
        let Some(range) = self.map.named(name) else {
            // A merge removes the range from the map before it has finished. If this request
            // repeats such a merge, there is nothing to do.
            return match self.map.migration.as_ref() {
                Some(running)
                    if running.source != MAIN_GROUP && self.map.name_of(running.source) == name =>
                {
                    Ok(None)
                }
                _ if name == MAIN => Err(RangeChangeError::CannotRemoveMain),
                _ => Err(RangeChangeError::NoSuchRange(name.into())),
            };
        };
        let are_adjacent =
            |lower: &KeyRange, next: &KeyRange| !lower.to.is_empty() && lower.to == next.from;
        let target = match self.map.named(into) {
            Some(other) if are_adjacent(other, range) || are_adjacent(range, other) => other.group,
            Some(_) => {
                return Err(RangeChangeError::NotAdjacent {
                    name: name.into(),
                    into: into.into(),
                });
            }
            None if into == MAIN => MAIN_GROUP,
            None => return Err(RangeChangeError::NoSuchRange(into.into())),
        };
        Ok(self.begin(KeyMigration {
            source: range.group,
            target,
            from: range.from.clone(),
            to: range.to.clone(),
            ..KeyMigration::default()
        }))
    }

    /// Aborts the migration in progress. That is possible only until the map has switched to the
    /// target.
    pub(super) fn abort(&self) -> Result<Option<Decision>, RangeChangeError> {
        match self.map.migration.as_ref().map(|state| state.phase) {
            Some(MigrationPhase::Copying) => {
                let cause = reason!("placement.requested");
                Ok(self.map.migration_decision(MigrationEvent::Abort(cause)))
            }
            Some(MigrationPhase::Switched) => Err(RangeChangeError::TooLateToAbort),
            Some(MigrationPhase::Aborting) | None => Ok(None),
        }
    }

    /// Rejects a decision that changes range bounds while a key migration is running. Returns
    /// `None` if the decision only repeats that migration, and otherwise passes the decision
    /// through.
    pub(super) fn check_no_migration(
        &self,
        decision: Decision,
    ) -> Result<Option<Decision>, RangeChangeError> {
        let Some(running) = &self.map.migration else {
            return Ok(Some(decision));
        };
        // Find the target range and the interval of the requested change, to compare them with
        // those of the running migration.
        let (target, from, to) = match &decision.action {
            Action::Add(new) => (&*new.name, &new.from, &new.to),
            Action::Migrate(MigrationEvent::Begin(next)) => match &next.unrouted_range {
                // A split, whose target is not in the map yet.
                Some(new) => (&*new.name, &next.from, &next.to),
                // A merge.
                None => (self.map.name_of(next.target), &next.from, &next.to),
            },
            _ => return Ok(Some(decision)),
        };
        let is_same =
            (self.map.name_of(running.target), &running.from, &running.to) == (target, from, to);
        if is_same && running.phase == MigrationPhase::Copying {
            return Ok(None);
        }
        Err(RangeChangeError::MigrationInProgress {
            from: running.from.clone(),
            to: running.to.clone(),
        })
    }

    /// The decision that starts this migration under the next migration ID.
    fn begin(&self, mut migration: KeyMigration) -> Option<Decision> {
        migration.id = self.map.migration_count + 1;
        self.map
            .migration_decision(MigrationEvent::Begin(Box::new(migration)))
    }
}
