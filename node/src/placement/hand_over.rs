//! Coordinates the key migration that the range map describes (`raftwerk_wire::ranges::HandOver`).
//! See `raftwerk_kv::HandOverStep` for the stores' side.
//!
//! The source's leader copies the keys, because it has them. The leader of `main` drives the other
//! phases, which must not depend on the source. Every step is idempotent and the stores track their
//! progress, so a failed job simply ends, and the next round starts another on whichever node
//! leads.

mod conflict;

use super::jobs::Purpose;
use super::{Ending, Placement, Task};
use raftwerk_core::Time;
use raftwerk_kv::{Answer, Command, HandOverStep, Lease, Piece, PieceCursor};
use raftwerk_wire::ranges::{HandOver, Phase, Progress};

/// How often the copy progress is written to the map.
const CHUNKS_PER_PROGRESS_UPDATE: u32 = 16;

/// One attempt at a migration phase.
#[derive(Clone)]
pub(super) struct Attempt {
    state: Box<HandOver>,
    awaited: Awaited,
    chunks: u32,
    /// The last keyless lease that was sent. A new attempt sends them all again.
    last_lease: Option<i64>,
    /// The leases of the last chunk. After a conflict, the remaining suspects.
    leases: Vec<Lease>,
}

/// The step whose result the attempt is waiting for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Awaited {
    Confirming,
    Receiving,
    Sealing,
    Copying,
    Keeping,
    Dropping,
    /// A read of the out-of-bounds keys of this group.
    FindingKey(u32),
    /// A chunk with the first half of the suspected leases.
    FindingLease,
}

/// What to do after a task.
pub(super) enum Next {
    Task(Task),
    Record(Progress),
    Nothing,
}

impl Placement {
    /// Starts an attempt if this node coordinates the current phase.
    pub(super) fn hand_over_keys(&mut self, now: Time) {
        let Some(state) = self.view.map.hand_over.clone() else {
            return;
        };
        let is_coordinator = match (state.phase, state.source) {
            (Phase::Copying, source @ 1..) => self
                .own_reports()
                .iter()
                .any(|report| report.group == source),
            _ => self.view.leader == Some(self.options.id),
        };
        let is_busy =
            self.has_job(|purpose| matches!(purpose, Purpose::Keys(_) | Purpose::Record(..)));
        if is_coordinator && !is_busy {
            let attempt = Attempt {
                state,
                awaited: Awaited::Confirming,
                chunks: 0,
                last_lease: None,
                leases: Vec::new(),
            };
            self.begin(now, Purpose::Keys(attempt), Task::Confirm);
        }
    }

    /// Whether the map is still at this migration and phase.
    pub(super) fn is_at(&self, (id, phase): (u64, Phase)) -> bool {
        let state = self.view.map.hand_over.as_ref();
        state.is_some_and(|state| state.id == id && state.phase == phase)
    }

    /// The coordinator's state machine. While copying: `Receive`, `Seal`, then one `Add` per chunk.
    /// After the switch or an abort: `Keep` at the owner, then `Drop` at the other group.
    pub(super) fn after_task(&self, attempt: &mut Attempt, outcome: Ending) -> Next {
        if !self.is_at(attempt.position()) {
            return Next::Nothing;
        }
        let state = &attempt.state;
        let (owner, other) = state.owner_and_other();
        let (awaited, group, step) = match (attempt.awaited, outcome) {
            // The target comes first, so that no request waits while it elects a leader.
            (Awaited::Confirming, Ending::Done) if state.phase == Phase::Copying => {
                let parts = state.parts();
                (Awaited::Receiving, other, HandOverStep::Receive { parts })
            }
            (Awaited::Receiving, Ending::Answered(Answer::Staged { keys })) => {
                let whole = state.spare.is_none();
                let parts = state.parts();
                let home = self.view.map.key_of(owner);
                attempt.state.copied = keys;
                (
                    Awaited::Sealing,
                    owner,
                    HandOverStep::Seal { parts, whole, home },
                )
            }
            (Awaited::Sealing, Ending::Answered(Answer::Staged { .. })) => return attempt.read(),
            (Awaited::Copying, Ending::Answered(Answer::Staged { keys })) => {
                attempt.state.copied = keys;
                attempt.chunks += 1;
                return attempt.read();
            }
            (Awaited::Copying, Ending::Piece(chunk)) => return self.copy(attempt, chunk),
            (Awaited::FindingKey(_) | Awaited::FindingLease, Ending::Answered(answer))
            | (_, Ending::Answered(answer @ Answer::Refused(_)))
                if state.phase == Phase::Copying =>
            {
                return attempt.explain_conflict(&self.view.map, answer);
            }
            (Awaited::Confirming, Ending::Done) => {
                let revision = state.revision;
                (Awaited::Keeping, owner, HandOverStep::Keep { revision })
            }
            // The target was recovered and is empty. The operator needs the sealed keys until it is
            // restored.
            (Awaited::Keeping, Ending::Answered(Answer::Imported { revision: 1, .. }))
                if state.phase == Phase::Switched =>
            {
                return Next::Nothing;
            }
            (Awaited::Keeping, Ending::Answered(Answer::Imported { .. }))
                if !state.is_spare(other) =>
            {
                // `main` needs no fence, because the map is in its own log and guards its keys.
                let fence = state.phase == Phase::Switched && other != 0;
                (Awaited::Dropping, other, HandOverStep::Drop { fence })
            }
            (Awaited::Keeping | Awaited::Dropping, Ending::Answered(Answer::Imported { .. })) => {
                return Next::Record(Progress::End);
            }
            _ => return Next::Nothing,
        };
        attempt.awaited = awaited;
        attempt.write(group, step)
    }

    /// Sends a chunk to the target. An empty chunk means that the copy is complete.
    fn copy(&self, attempt: &mut Attempt, chunk: Piece) -> Next {
        let Piece {
            leases,
            items,
            keys,
            revision,
        } = chunk;
        let HandOver { target, copied, .. } = *attempt.state;
        if items.is_empty() && leases.is_empty() {
            return Next::Record(Progress::Switch { keys, revision });
        }
        if items.is_empty() {
            attempt.last_lease = leases.last().map(|lease| lease.id);
        } else if attempt.chunks == CHUNKS_PER_PROGRESS_UPDATE {
            return Next::Record(Progress::Copied { copied, keys });
        }
        attempt.leases.clone_from(&leases);
        attempt.write(target, HandOverStep::Add { leases, items })
    }
}

impl Attempt {
    /// The migration ID and phase.
    pub fn position(&self) -> (u64, Phase) {
        (self.state.id, self.state.phase)
    }

    fn write(&self, group: u32, step: HandOverStep) -> Next {
        let id = self.state.id;
        Next::Task(Task::Write(group, Command::HandOver { id, step }))
    }

    /// Reads the next chunk. The target has a contiguous prefix of the keys, so its key count is
    /// the cursor.
    fn read(&mut self) -> Next {
        self.awaited = Awaited::Copying;
        Next::Task(Task::ReadPiece {
            group: self.state.source,
            id: self.state.id,
            from: PieceCursor {
                keys: self.state.copied,
                lease: self.last_lease,
            },
        })
    }
}
