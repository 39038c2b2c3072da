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
use crate::node::MAIN;
use raftwerk_core::Time;
use raftwerk_kv::{ChunkCursor, Command, CommandResult, Lease, MigrationChunk, MigrationStep};
use raftwerk_wire::ranges::{KeyMigration, MigrationEvent, MigrationPhase};

/// How often the copy progress is written to the map.
const CHUNKS_PER_PROGRESS_UPDATE: u32 = 16;

/// One attempt at a migration phase.
#[derive(Clone)]
pub(super) struct MigrationAttempt {
    state: Box<KeyMigration>,
    stage: MigrationStage,
    chunks_sent: u32,
    /// The last keyless lease that was sent. A new attempt sends them all again.
    last_keyless_lease: Option<i64>,
    /// The leases of the last chunk. If the target rejects the chunk because a lease ID is taken, a
    /// binary search narrows this list down to the conflicting lease.
    last_chunk_leases: Vec<Lease>,
}

/// The step whose result the attempt is waiting for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum MigrationStage {
    Confirming,
    Receiving,
    Sealing,
    Copying,
    Activating,
    Dropping,
    /// After a rejection: a read of this group, to name an offending key in the error message.
    FindingKey(u32),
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
        let Some(state) = self.view.map.migration.clone() else {
            return;
        };
        // If the source is a range (group 1 or above), its leader copies the keys. The leader of
        // `main` (group 0) coordinates everything else.
        let is_coordinator = match (state.phase, state.source) {
            (MigrationPhase::Copying, source @ 1..) => self
                .local_reports()
                .iter()
                .any(|report| report.group == source),
            _ => self.view.leader == Some(self.options.id),
        };
        let is_busy = self.has_job(|purpose| {
            matches!(purpose, JobKind::Migrate(_) | JobKind::RecordProgress(..))
        });
        if is_coordinator && !is_busy {
            let attempt = MigrationAttempt {
                state,
                stage: MigrationStage::Confirming,
                chunks_sent: 0,
                last_keyless_lease: None,
                last_chunk_leases: Vec::new(),
            };
            self.start_job(now, JobKind::Migrate(attempt), Task::Confirm);
        }
    }

    /// Whether the map is still at this migration and phase.
    pub(super) fn is_in_phase(&self, (id, phase): (u64, MigrationPhase)) -> bool {
        let state = self.view.map.migration.as_ref();
        state.is_some_and(|state| state.id == id && state.phase == phase)
    }

    /// The coordinator's state machine. While copying: `Receive`, `Seal`, then one `Add` per chunk.
    /// After the switch or an abort: `Activate` at the owner, then `Drop` at the other group.
    pub(super) fn after_task(
        &self,
        attempt: &mut MigrationAttempt,
        outcome: TaskOutcome,
    ) -> NextAction {
        if !self.is_in_phase(attempt.position()) {
            return NextAction::Nothing;
        }
        let state = &attempt.state;
        // `owner` has the keys according to the map: the source until the switch, then the target.
        let (owner, non_owner) = state.owner_and_other();
        let (next_stage, group, step) = match (attempt.stage, outcome) {
            // Prepare the target before sealing the source. Sealing blocks requests for the keys,
            // and those requests should not also wait for a new target to elect its leader.
            (MigrationStage::Confirming, TaskOutcome::Done)
                if state.phase == MigrationPhase::Copying =>
            {
                let parts = state.intervals();
                (
                    MigrationStage::Receiving,
                    non_owner,
                    MigrationStep::Receive { parts },
                )
            }
            (
                MigrationStage::Receiving,
                TaskOutcome::Applied(CommandResult::Staged { keys: staged_keys }),
            ) => {
                // A migration that creates no new range is a merge, which retires the whole source.
                let is_merge = state.unrouted_range.is_none();
                let parts = state.intervals();
                let anchor = self.view.map.key_of(owner);
                attempt.state.copied = staged_keys;
                (
                    MigrationStage::Sealing,
                    owner,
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
            (
                MigrationStage::Copying,
                TaskOutcome::Applied(CommandResult::Staged { keys: staged_keys }),
            ) => {
                attempt.state.copied = staged_keys;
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
                if state.phase == MigrationPhase::Copying =>
            {
                return attempt.explain_conflict(&self.view.map, result);
            }
            // The map has switched or the migration was aborted, so the owner activates its copy.
            (MigrationStage::Confirming, TaskOutcome::Done) => {
                let revision = state.revision;
                (
                    MigrationStage::Activating,
                    owner,
                    MigrationStep::Activate { revision },
                )
            }
            // Revision 1 is an empty store: the target lost its data and was recovered. The source
            // must keep the sealed keys until the operator has restored the target.
            (
                MigrationStage::Activating,
                TaskOutcome::Applied(CommandResult::Imported { revision: 1, .. }),
            ) if state.phase == MigrationPhase::Switched => {
                return NextAction::Nothing;
            }
            // The other group drops its copy, unless that group is about to be deleted anyway.
            (MigrationStage::Activating, TaskOutcome::Applied(CommandResult::Imported { .. }))
                if !state.is_unrouted(non_owner) =>
            {
                // A fence makes the source reject the moved keys from now on. `main` needs
                // none, because the map is in its own log and guards its keys.
                let fence = state.phase == MigrationPhase::Switched && non_owner != MAIN;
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
            _ => return NextAction::Nothing,
        };
        attempt.stage = next_stage;
        attempt.write(group, step)
    }

    /// Decides what to do with a chunk that was read from the source. It is normally sent to the
    /// target. An empty chunk means that the copy is complete, so the map can switch to the target.
    fn on_chunk_read(&self, attempt: &mut MigrationAttempt, chunk: MigrationChunk) -> NextAction {
        let MigrationChunk {
            leases,
            items,
            keys: total_keys,
            revision,
        } = chunk;
        let target = attempt.state.target;
        let copied_keys = attempt.state.copied;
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
    /// The migration ID and phase.
    pub fn position(&self) -> (u64, MigrationPhase) {
        (self.state.id, self.state.phase)
    }

    fn write(&self, group: u32, step: MigrationStep) -> NextAction {
        let id = self.state.id;
        NextAction::Task(Task::Write(group, Command::Migration { id, step }))
    }

    /// Reads the next chunk. The target has a contiguous prefix of the keys, so its key count is
    /// the cursor.
    fn read_next_chunk(&mut self) -> NextAction {
        self.stage = MigrationStage::Copying;
        NextAction::Task(Task::ReadChunk {
            group: self.state.source,
            id: self.state.id,
            from: ChunkCursor {
                keys: self.state.copied,
                lease: self.last_keyless_lease,
            },
        })
    }
}
