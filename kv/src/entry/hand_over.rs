//! The binary encoding of migration steps, and of the migration state in a snapshot.

use super::import::{read_piece, read_staged, write_piece};
use super::transaction::{read_keys, write_keys};
use crate::codec::{DecodeError, Reader, Sink};
use crate::hand_over::{HandOverStep, HandOvers, Open, Skip};
use crate::range::Keys;

pub(super) fn write_step(out: &mut impl Sink, step: &HandOverStep) {
    match step {
        HandOverStep::Seal { parts, whole, home } => {
            out.byte(0);
            write_parts(out, parts);
            out.flag(*whole);
            out.string(home);
        }
        HandOverStep::Receive { parts } => {
            out.byte(1);
            write_parts(out, parts);
        }
        HandOverStep::Add { leases, items } => {
            out.byte(2);
            write_piece(out, &mut leases.iter().cloned(), &mut items.iter().cloned());
        }
        HandOverStep::Keep { revision } => {
            out.byte(3);
            out.number(*revision);
        }
        HandOverStep::Drop { fence } => {
            out.byte(4);
            out.flag(*fence);
        }
        HandOverStep::Recover { gone } => {
            out.byte(5);
            write_parts(out, gone);
        }
    }
}

pub(super) fn read_step(from: &mut Reader) -> Result<HandOverStep, DecodeError> {
    Ok(match from.byte()? {
        0 => HandOverStep::Seal {
            parts: read_parts(from)?,
            whole: from.flag("seal flag")?,
            home: from.string()?.into(),
        },
        1 => HandOverStep::Receive {
            parts: read_parts(from)?,
        },
        2 => {
            let (leases, items) = read_piece(from)?;
            HandOverStep::Add { leases, items }
        }
        3 => HandOverStep::Keep {
            revision: from.number()?,
        },
        4 => HandOverStep::Drop {
            fence: from.flag("fence flag")?,
        },
        5 => HandOverStep::Recover {
            gone: read_parts(from)?,
        },
        found => return Err(DecodeError::Choice { of: "step", found }),
    })
}

pub(crate) fn write_hand_overs(out: &mut impl Sink, state: &HandOvers) {
    for number in [state.id, state.received, state.skip.from, state.skip.to] {
        out.number(number);
    }
    write_parts(out, &state.skip.parts);
    write_parts(out, &state.gone);
    out.flag(state.open.is_some());
    if let Some(Open {
        is_target,
        parts,
        staged,
    }) = &state.open
    {
        out.flag(*is_target);
        write_parts(out, parts);
        write_piece(out, &mut staged.leases.iter(), &mut staged.items());
    }
}

pub(crate) fn read_hand_overs(from: &mut Reader) -> Result<HandOvers, DecodeError> {
    let mut state = HandOvers {
        id: from.number()?,
        received: from.number()?,
        skip: Skip {
            from: from.number()?,
            to: from.number()?,
            parts: read_parts(from)?,
        },
        gone: read_parts(from)?,
        open: None,
    };
    if state.id == 0 {
        return Err(DecodeError::Inconsistent("id of a hand-over"));
    }
    if from.flag("hand-over flag")? {
        state.open = Some(Open {
            is_target: from.flag("target flag")?,
            parts: read_parts(from)?,
            staged: read_staged(from)?,
        });
    }
    Ok(state)
}

fn write_parts(out: &mut impl Sink, parts: &[Keys]) {
    out.number(parts.len() as u64);
    parts.iter().for_each(|part| write_keys(out, part));
}

fn read_parts(from: &mut Reader) -> Result<Vec<Keys>, DecodeError> {
    let mut parts = Vec::new();
    for _ in 0..from.number()? {
        parts.push(read_keys(from)?);
    }
    Ok(parts)
}
