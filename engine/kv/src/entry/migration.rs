//! The binary encoding of migration steps, and of the migration state in a snapshot.

use super::import::{read_chunk, read_staged, write_chunk};
use super::transaction::{read_keys, write_keys};
use crate::codec::{DecodeError, Reader, Sink};
use crate::migration::{ActiveMigration, MigrationState, MigrationStep, RevisionSkip};
use crate::range::Keys;

pub(super) fn write_step(out: &mut impl Sink, step: &MigrationStep) {
    match step {
        MigrationStep::Seal {
            parts,
            retires_source,
            source_anchor,
        } => {
            out.byte(0);
            write_intervals(out, parts);
            out.flag(*retires_source);
            out.string(source_anchor);
        }
        MigrationStep::Receive { parts } => {
            out.byte(1);
            write_intervals(out, parts);
        }
        MigrationStep::Add { leases, items } => {
            out.byte(2);
            write_chunk(out, &mut leases.iter().cloned(), &mut items.iter().cloned());
        }
        MigrationStep::Activate { revision } => {
            out.byte(3);
            out.number(*revision);
        }
        MigrationStep::Drop { fence } => {
            out.byte(4);
            out.flag(*fence);
        }
        MigrationStep::Recover { moved_away } => {
            out.byte(5);
            write_intervals(out, moved_away);
        }
    }
}

pub(super) fn read_step(from: &mut Reader) -> Result<MigrationStep, DecodeError> {
    Ok(match from.byte()? {
        0 => MigrationStep::Seal {
            parts: read_intervals(from)?,
            retires_source: from.flag("seal flag")?,
            source_anchor: from.string()?.into(),
        },
        1 => MigrationStep::Receive {
            parts: read_intervals(from)?,
        },
        2 => {
            let (leases, items) = read_chunk(from)?;
            MigrationStep::Add { leases, items }
        }
        3 => MigrationStep::Activate {
            revision: from.number()?,
        },
        4 => MigrationStep::Drop {
            fence: from.flag("fence flag")?,
        },
        5 => MigrationStep::Recover {
            moved_away: read_intervals(from)?,
        },
        found => return Err(DecodeError::InvalidTag { of: "step", found }),
    })
}

pub(crate) fn write_migrations(out: &mut impl Sink, state: &MigrationState) {
    for number in [
        state.latest_id,
        state.last_received_id,
        state.skip.from,
        state.skip.to,
    ] {
        out.number(number);
    }
    write_intervals(out, &state.skip.intervals);
    write_intervals(out, &state.moved_away);
    out.flag(state.active.is_some());
    if let Some(ActiveMigration {
        is_target,
        intervals,
        staged,
    }) = &state.active
    {
        out.flag(*is_target);
        write_intervals(out, intervals);
        write_chunk(out, &mut staged.leases.iter(), &mut staged.items());
    }
}

/// Reads the migration state of a snapshot. The error texts call a key migration a hand-over.
pub(crate) fn read_migrations(from: &mut Reader) -> Result<MigrationState, DecodeError> {
    let mut state = MigrationState {
        latest_id: from.number()?,
        last_received_id: from.number()?,
        skip: RevisionSkip {
            from: from.number()?,
            to: from.number()?,
            intervals: read_intervals(from)?,
        },
        moved_away: read_intervals(from)?,
        active: None,
    };
    // ID 0 means that the store has seen no migration, and then this section is not written.
    if state.latest_id == 0 {
        return Err(DecodeError::Inconsistent("id of a hand-over"));
    }
    if from.flag("hand-over flag")? {
        state.active = Some(ActiveMigration {
            is_target: from.flag("target flag")?,
            intervals: read_intervals(from)?,
            staged: read_staged(from)?,
        });
    }
    Ok(state)
}

fn write_intervals(out: &mut impl Sink, intervals: &[Keys]) {
    out.number(intervals.len() as u64);
    intervals.iter().for_each(|keys| write_keys(out, keys));
}

fn read_intervals(from: &mut Reader) -> Result<Vec<Keys>, DecodeError> {
    let mut intervals = Vec::new();
    for _ in 0..from.number()? {
        intervals.push(read_keys(from)?);
    }
    Ok(intervals)
}
