//! Carries out the hand-over of keys that the map names (`raftwerk_wire::ranges::HandOver`).
//!
//! The leader of the source copies, since it has the keys. The leader of `main` does the rest, which must
//! not depend on the source. Every step may be repeated, and the stores know how far they are. So a job that
//! fails just ends, and the next round begins another, on whichever node leads then.

mod conflict;

use super::jobs::Purpose;
use super::{Ending, Placement, Task};
use raftwerk_core::Time;
use raftwerk_kv::{Answer, Command, HandOverStep, Lease, Piece, PieceCursor};
use raftwerk_wire::ranges::{HandOver, Phase, Progress};

/// After this many pieces the map says how far the copy is.
const PIECES_PER_RECORD: u32 = 16;

/// One attempt at a phase.
#[derive(Clone)]
pub(super) struct Attempt {
    state: Box<HandOver>,
    awaited: Awaited,
    pieces: u32,
    /// The last lease without keys that it has sent. The next attempt sends them again.
    last_lease: Option<i64>,
    /// The leases of the last piece. After a conflict, those that may have caused it.
    leases: Vec<Lease>,
}

/// What it waits for.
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
    /// A piece with the first half of the suspected leases.
    FindingLease,
}

/// What follows a task.
pub(super) enum Next {
    Task(Task),
    Record(Progress),
    Nothing,
}

impl Placement {
    /// Begins an attempt, if that is up to this node.
    pub(super) fn hand_over_keys(&mut self, now: Time) {
        let Some(state) = self.view.map.hand_over.clone() else {
            return;
        };
        let drives = match (state.phase, state.source) {
            (Phase::Copying, source @ 1..) => {
                self.own_reports().iter().any(|it| it.group == source)
            }
            _ => self.view.leader == Some(self.options.id),
        };
        let is_busy = self.has_job(|it| matches!(it, Purpose::Keys(_) | Purpose::Record(..)));
        if drives && !is_busy {
            let attempt = Attempt {
                state,
                awaited: Awaited::Confirming,
                pieces: 0,
                last_lease: None,
                leases: Vec::new(),
            };
            self.begin(now, Purpose::Keys(attempt), Task::Confirm);
        }
    }

    /// Whether the map still has this phase of this hand-over.
    pub(super) fn is_at(&self, (id, phase): (u64, Phase)) -> bool {
        let state = self.view.map.hand_over.as_ref();
        state.is_some_and(|state| state.id == id && state.phase == phase)
    }

    pub(super) fn after_task(&self, attempt: &mut Attempt, ending: Ending) -> Next {
        if !self.is_at(attempt.position()) {
            return Next::Nothing;
        }
        let state = &attempt.state;
        let (keeper, other) = state.owner_and_other();
        let (awaited, group, step) = match (attempt.awaited, ending) {
            // The target comes first, so that no request waits while it elects a leader.
            (Awaited::Confirming, Ending::Done) if state.phase == Phase::Copying => {
                let parts = state.parts();
                (Awaited::Receiving, other, HandOverStep::Receive { parts })
            }
            (Awaited::Receiving, Ending::Answered(Answer::Staged { keys })) => {
                let whole = state.spare.is_none();
                let (parts, home) = (state.parts(), self.view.map.key_of(keeper));
                attempt.state.copied = keys;
                (
                    Awaited::Sealing,
                    keeper,
                    HandOverStep::Seal { parts, whole, home },
                )
            }
            (Awaited::Sealing, Ending::Answered(Answer::Staged { .. })) => return attempt.read(),
            (Awaited::Copying, Ending::Answered(Answer::Staged { keys })) => {
                (attempt.state.copied, attempt.pieces) = (keys, attempt.pieces + 1);
                return attempt.read();
            }
            (Awaited::Copying, Ending::Piece(piece)) => return self.copy(attempt, piece),
            (Awaited::FindingKey(_) | Awaited::FindingLease, Ending::Answered(answer))
            | (_, Ending::Answered(answer @ Answer::Refused(_)))
                if state.phase == Phase::Copying =>
            {
                return attempt.explain_conflict(&self.view.map, answer);
            }
            (Awaited::Confirming, Ending::Done) => {
                let revision = state.revision;
                (Awaited::Keeping, keeper, HandOverStep::Keep { revision })
            }
            // The target was recovered, and its operator needs the sealed keys until it has its own.
            (Awaited::Keeping, Ending::Answered(Answer::Imported { revision: 1, .. }))
                if state.phase == Phase::Switched =>
            {
                return Next::Nothing;
            }
            (Awaited::Keeping, Ending::Answered(Answer::Imported { .. }))
                if !state.is_spare(other) =>
            {
                // `main` needs no fence: the map is in its own log, and guards it.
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

    fn copy(&self, attempt: &mut Attempt, piece: Piece) -> Next {
        let Piece {
            leases,
            items,
            keys,
            revision,
        } = piece;
        let HandOver { target, copied, .. } = *attempt.state;
        if items.is_empty() && leases.is_empty() {
            return Next::Record(Progress::Switch { keys, revision });
        }
        if items.is_empty() {
            attempt.last_lease = leases.last().map(|lease| lease.id);
        } else if attempt.pieces == PIECES_PER_RECORD {
            return Next::Record(Progress::Copied { copied, keys });
        }
        attempt.leases.clone_from(&leases);
        attempt.write(target, HandOverStep::Add { leases, items })
    }
}

impl Attempt {
    /// Its hand-over and its phase.
    pub fn position(&self) -> (u64, Phase) {
        (self.state.id, self.state.phase)
    }

    fn write(&self, group: u32, step: HandOverStep) -> Next {
        let id = self.state.id;
        Next::Task(Task::Write(group, Command::HandOver { id, step }))
    }

    /// The target has the first keys without a gap, so their number says where to go on.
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
