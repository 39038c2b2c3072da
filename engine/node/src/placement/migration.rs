//! Coordinates the key migration that the range map describes (`raftwerk_wire::ranges::KeyMigration`).
//! See `raftwerk_kv::MigrationStep` for the stores' side.
//!
//! The source's leader copies the keys, because it has them. The leader of `main` drives the other
//! phases, which must not depend on the source. Every step is idempotent and the stores track their
//! progress, so a failed job simply ends, and the next round starts another on whichever node
//! leads.

mod conflict;

use super::jobs::JobKind;
use super::{Placement, Task, TaskOutcome};
use raftwerk_core::Time;
use raftwerk_kv::{ChunkCursor, Command, CommandResult, Lease, MigrationChunk, MigrationStep};
use raftwerk_wire::ids::GroupId;
use raftwerk_wire::ranges::{KeyMigration, MAIN_GROUP, MigrationEvent, MigrationPhase};

/// How often the copy progress is written to the map.
const CHUNKS_PER_PROGRESS_UPDATE: u32 = 16;

/// One attempt to carry out the current phase of a key migration, which moves an interval of keys
/// from a source group to a target group.
#[derive(Clone)]
pub(super) struct MigrationAttempt {
    migration: Box<KeyMigration>,
    stage: MigrationStage,
    chunks_sent: u32,
    /// The last lease that was sent in a chunk without keys. Such leases are sent after all keys. A
    /// new attempt sends them all again.
    last_keyless_lease: Option<i64>,
    /// The leases of the last chunk. If the target rejects the chunk because a lease ID is taken, a
    /// binary search narrows this list down to the conflicting lease.
    last_chunk_leases: Vec<Lease>,
}

/// The step whose result the attempt is waiting for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum MigrationStage {
    /// Reading `main`, to be sure that the range map is current.
    Starting,
    /// The target prepares to receive the keys.
    Receiving,
    /// The source stops serving the keys, so that they no longer change.
    Sealing,
    /// A chunk is read at the source, or written to the target.
    Copying,
    /// The group that ends up with the keys starts to serve them.
    Activating,
    /// The other group discards its copy.
    Dropping,
    /// After a rejection: a read of this group, to name an offending key in the error message.
    FindingKey(GroupId),
    /// After a rejection: a chunk with the first half of `last_chunk_leases`, to find the
    /// conflicting lease.
    FindingLease,
}

/// What to do after a task.
pub(super) enum NextAction {
    /// Continue the attempt with this task.
    Task(Task),
    /// End the attempt, and write this progress to the range map.
    RecordInMap(MigrationEvent),
    /// End the attempt. If the migration is unfinished, a later placement round starts a new one.
    Nothing,
}

impl Placement {
    /// Starts an attempt if this node coordinates the current phase.
    pub(super) fn drive_migration(&mut self, now: Time) {
        let Some(migration) = self.view.map.migration.clone() else {
            return;
        };
        // If the source is a range (group 1 or above), its leader copies the keys. The leader of
        // `main` (group 0) coordinates everything else.
        let is_coordinator = match (migration.phase, migration.source) {
            (MigrationPhase::Copying, source @ GroupId(1..)) => self
                .local_reports()
                .iter()
                .any(|report| report.group == source),
            _ => self.view.leader == Some(self.options.id),
        };
        let is_busy =
            self.has_job(|kind| matches!(kind, JobKind::Migrate(_) | JobKind::RecordProgress(..)));
        if is_coordinator && !is_busy {
            let attempt = MigrationAttempt {
                migration,
                stage: MigrationStage::Starting,
                chunks_sent: 0,
                last_keyless_lease: None,
                last_chunk_leases: Vec::new(),
            };
            self.start_job(now, JobKind::Migrate(attempt), Task::ReadBarrier);
        }
    }

    /// Whether the map is still at this migration and phase.
    pub(super) fn is_in_phase(&self, (id, phase): (u64, MigrationPhase)) -> bool {
        let migration = self.view.map.migration.as_ref();
        migration.is_some_and(|migration| migration.id == id && migration.phase == phase)
    }

    /// Chooses the next step of a key migration from the outcome of the last step.
    ///
    /// In the `Copying` phase, the target prepares (`Receive`), the source stops serving the keys
    /// (`Seal`), and the target gets them in chunks (`Add`). Both stores keep these keys aside
    /// (staged). The range map then switches the keys to the target, unless the migration is
    /// aborted. Either way, the group that owns the keys serves them again (`Activate`), and the
    /// other group discards its copy (`Drop`).
    pub(super) fn after_task(
        &self,
        attempt: &mut MigrationAttempt,
        outcome: TaskOutcome,
    ) -> NextAction {
        if !self.is_in_phase(attempt.id_and_phase()) {
            return NextAction::Nothing;
        }
        let migration = &attempt.migration;
        let source = migration.source;
        let target = migration.target;
        // `owner` has the keys according to the map: the source until the switch, then the target.
        let (owner, non_owner) = migration.owner_and_other();
        let (next_stage, group, step) = match (attempt.stage, outcome) {
            // Prepare the target before sealing the source. Sealing blocks requests for the keys,
            // and those requests should not also wait for a new target to elect its leader.
            (MigrationStage::Starting, TaskOutcome::Done)
                if migration.phase == MigrationPhase::Copying =>
            {
                let parts = migration.intervals();
                (
                    MigrationStage::Receiving,
                    target,
                    MigrationStep::Receive { parts },
                )
            }
            (
                MigrationStage::Receiving,
                TaskOutcome::Applied(CommandResult::Staged { keys: staged_keys }),
            ) => {
                // A migration that creates no new range is a merge, which retires the whole source.
                let is_merge = migration.unrouted_range.is_none();
                let parts = migration.intervals();
                // A migrated key may have a lease, which both groups then share. The target's copy
                // of that lease stores `anchor`, a key of the source. Routing by that key leads to
                // the source's copy.
                let anchor = self.view.map.key_of(source);
                // The target may already have keys from an earlier attempt. Continue after them.
                attempt.migration.copied = staged_keys;
                (
                    MigrationStage::Sealing,
                    source,
                    MigrationStep::Seal {
                        parts,
                        retires_source: is_merge,
                        source_anchor: anchor,
                    },
                )
            }
            (MigrationStage::Sealing, TaskOutcome::Applied(CommandResult::Staged { .. })) => {
                return attempt.read_next_chunk();
            }
            // The target has stored a chunk, and reports how many keys it has now.
            (
                MigrationStage::Copying,
                TaskOutcome::Applied(CommandResult::Staged { keys: staged_keys }),
            ) => {
                attempt.migration.copied = staged_keys;
                attempt.chunks_sent += 1;
                return attempt.read_next_chunk();
            }
            (MigrationStage::Copying, TaskOutcome::Chunk(chunk)) => {
                return self.on_chunk_read(attempt, chunk);
            }
            // A store rejected a step. Find the conflicting key or lease, then abort.
            (
                MigrationStage::FindingKey(_) | MigrationStage::FindingLease,
                TaskOutcome::Applied(result),
            )
            | (_, TaskOutcome::Applied(result @ CommandResult::Rejected(_)))
                if migration.phase == MigrationPhase::Copying =>
            {
                return attempt.explain_conflict(&self.view.map, result);
            }
            // The copying is over: the range map now assigns the keys to the target or, after an
            // abort, still to the source. That group (`owner`) starts to serve them.
            (MigrationStage::Starting, TaskOutcome::Done) => {
                let revision = migration.revision;
                (
                    MigrationStage::Activating,
                    owner,
                    MigrationStep::Activate { revision },
                )
            }
            // The target is at revision 1, so its store is empty: it has lost its data since the
            // copy, and was recovered. The source has the only copy of the keys, and must keep it
            // until the operator has restored the target.
            (
                MigrationStage::Activating,
                TaskOutcome::Applied(CommandResult::Imported { revision: 1, .. }),
            ) if migration.phase == MigrationPhase::Switched => {
                return NextAction::Nothing;
            }
            // The owner serves the keys, so the other group drops its copy. Skip that if the map
            // gives the other group no interval at all, because that group is about to be deleted.
            (MigrationStage::Activating, TaskOutcome::Applied(CommandResult::Imported { .. }))
                if !migration.is_unrouted(non_owner) =>
            {
                // With `fence`, the source keeps rejecting requests for the moved keys, which a
                // node with a stale map may still send. `main` needs no fence, because it stores
                // the map, and checks every write against it.
                let fence = migration.phase == MigrationPhase::Switched && non_owner != MAIN_GROUP;
                (
                    MigrationStage::Dropping,
                    non_owner,
                    MigrationStep::Drop { fence },
                )
            }
            (
                MigrationStage::Activating | MigrationStage::Dropping,
                TaskOutcome::Applied(CommandResult::Imported { .. }),
            ) => {
                return NextAction::RecordInMap(MigrationEvent::End);
            }
            // The task has failed, or its result does not fit this stage. A later round starts a
            // new attempt.
            _ => return NextAction::Nothing,
        };
        attempt.stage = next_stage;
        attempt.write(group, step)
    }

    /// Sends a chunk that was read from the source to the target. An empty chunk means that the
    /// copy is complete, so the range map can assign the keys to the target (the switch).
    fn on_chunk_read(&self, attempt: &mut MigrationAttempt, chunk: MigrationChunk) -> NextAction {
        let MigrationChunk {
            leases,
            items,
            keys: total_keys,
            revision,
        } = chunk;
        let target = attempt.migration.target;
        let copied_keys = attempt.migration.copied;
        if items.is_empty() && leases.is_empty() {
            let switch = MigrationEvent::Switch {
                keys: total_keys,
                revision,
            };
            return NextAction::RecordInMap(switch);
        }
        if items.is_empty() {
            // Leases without keys come after all keys, and have their own cursor.
            attempt.last_keyless_lease = leases.last().map(|lease| lease.id);
        } else if attempt.chunks_sent == CHUNKS_PER_PROGRESS_UPDATE {
            // End this attempt to publish its progress. The chunk is not lost: the next attempt
            // starts with `chunks_sent` at 0, and continues after the keys that the target has.
            let progress = MigrationEvent::Copied {
                copied: copied_keys,
                keys: total_keys,
            };
            return NextAction::RecordInMap(progress);
        }
        // If the target rejects the chunk, these leases are searched for the conflicting ID.
        attempt.last_chunk_leases.clone_from(&leases);
        attempt.write(target, MigrationStep::Add { leases, items })
    }
}

impl MigrationAttempt {
    pub fn id_and_phase(&self) -> (u64, MigrationPhase) {
        (self.migration.id, self.migration.phase)
    }

    fn write(&self, group: GroupId, step: MigrationStep) -> NextAction {
        let id = self.migration.id;
        NextAction::Task(Task::Write(group, Command::Migration { id, step }))
    }

    /// Reads the next chunk. The target has a contiguous prefix of the keys, so its key count is
    /// the cursor.
    fn read_next_chunk(&mut self) -> NextAction {
        self.stage = MigrationStage::Copying;
        NextAction::Task(Task::ReadChunk {
            group: self.migration.source,
            id: self.migration.id,
            from: ChunkCursor {
                keys: self.migration.copied,
                lease: self.last_keyless_lease,
            },
        })
    }
}
