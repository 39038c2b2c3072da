//! Aborts a key migration that a store has rejected, and finds the conflicting key or lease.
//!
//! The rejection itself cannot name it, because results are part of the replicated state.

use super::{MigrationAttempt, MigrationStage, NextAction};
use crate::placement::Task;
use raftwerk_kv::{
    Command, CommandResult, Keys, MigrationStep, Operation, OperationResult, Range, StoreError,
    Transaction,
};
use raftwerk_wire::ids::GroupId;
use raftwerk_wire::ranges::{KeyRange, MigrationEvent, RangeMap, subtract};

/// The reason is stored in the range map, so a longer key is truncated.
const MAX_KEY_CHARS: usize = 200;

impl MigrationAttempt {
    /// A store has rejected a step of the migration, which must therefore be aborted. For a useful
    /// abort message, this first searches for the key or lease that caused the rejection. `result`
    /// is the rejection, or the result of a request in that search.
    pub(super) fn explain_conflict(&mut self, map: &RangeMap, result: CommandResult) -> NextAction {
        match (self.stage, result) {
            // A merge deletes the source, but the source has keys outside the migrated intervals.
            (MigrationStage::Sealing, CommandResult::Rejected(StoreError::NotEmpty)) => {
                let outside = subtract(&[Keys::all()], &self.migration.intervals());
                self.find_key(map, self.migration.source, &outside)
            }
            // The target already has keys inside the migrated intervals.
            (_, CommandResult::Rejected(StoreError::NotEmpty)) => {
                self.find_key(map, self.migration.target, &self.migration.intervals())
            }
            (MigrationStage::FindingKey(group), CommandResult::Transaction { results, .. }) => {
                let name = map.name_of(group);
                let example = results.iter().find_map(first_key);
                let example = example.map(|key| format!(", such as {key:?}"));
                abort(format!(
                    "{name} has keys outside its bounds{}, which would be lost; back them up, then \
                     delete them with --range {name}",
                    example.unwrap_or_default()
                ))
            }
            // The binary search for the conflicting lease: the target accepted the first half of
            // the remaining leases, so the conflict is in the second half.
            (MigrationStage::FindingLease, CommandResult::Staged { .. }) => {
                self.last_chunk_leases
                    .drain(..self.last_chunk_leases.len() / 2);
                self.find_lease(map)
            }
            // The target has an unrelated lease with the same ID as a lease that was sent. Start
            // the binary search, or continue it in the first half, which was just rejected.
            (stage, CommandResult::Rejected(StoreError::LeaseExists)) => {
                if stage == MigrationStage::FindingLease {
                    self.last_chunk_leases
                        .truncate(self.last_chunk_leases.len() / 2);
                }
                self.find_lease(map)
            }
            (_, CommandResult::Rejected(StoreError::Importing)) => {
                abort("one of the ranges is being restored or recovered".into())
            }
            (_, CommandResult::Rejected(reason)) => abort(reason.to_string()),
            _ => NextAction::Nothing,
        }
    }

    /// Looks for a key of `group` within `parts`, to name it in the abort message. The read goes
    /// through the log, because this node may have no replica of the group.
    fn find_key(&mut self, map: &RangeMap, group: GroupId, parts: &[Keys]) -> NextAction {
        // Skip the keys that have migrated away from the range, because its store would reject the
        // read. Only `main` has no entry in the map.
        let Some(moved_away) = map.group(group).map(KeyRange::fenced_keys) else {
            return abort("main already has keys in that interval".into());
        };
        let read = |keys| {
            Operation::Range(Range {
                limit: 1,
                keys_only: true,
                ..Range::of(keys)
            })
        };
        let reads = Transaction {
            success: subtract(parts, &moved_away).into_iter().map(read).collect(),
            ..Transaction::default()
        };
        self.stage = MigrationStage::FindingKey(group);
        NextAction::Task(Task::Write(group, Command::Transaction(reads)))
    }

    /// Takes the next step of a binary search for the lease whose ID the target already uses, by
    /// sending the first half of the remaining candidates. Leases that the target accepts are
    /// discarded when the migration is aborted.
    fn find_lease(&mut self, map: &RangeMap) -> NextAction {
        let source = self.migration.source;
        let target = self.migration.target;
        if let [lease] = &self.last_chunk_leases[..] {
            return abort(format!(
                "{} and {} have different leases with the same id, {}; wait for one to expire, or \
                 revoke it (which deletes its keys)",
                map.name_of(source),
                map.name_of(target),
                lease.id
            ));
        }
        self.stage = MigrationStage::FindingLease;
        let leases = self.last_chunk_leases[..self.last_chunk_leases.len() / 2].to_vec();
        let items = Vec::new();
        self.write(target, MigrationStep::Add { leases, items })
    }
}

fn first_key(result: &OperationResult) -> Option<String> {
    let OperationResult::Range { found, .. } = result else {
        return None;
    };
    let key = String::from_utf8_lossy(&found.items.first()?.key);
    Some(key.chars().take(MAX_KEY_CHARS).collect())
}

fn abort(reason: String) -> NextAction {
    NextAction::RecordInMap(MigrationEvent::Abort(reason.into()))
}
