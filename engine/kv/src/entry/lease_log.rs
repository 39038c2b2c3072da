//! The encoding of operations on shared leases, and of the lease log in a snapshot.

use crate::codec::{DecodeError, Reader, Sink};
use crate::command::Command;
use crate::lease_log::{LeaseLog, LeaseRecord, LeaseStep, SharedLease};
use crate::limits::MAX_LEASE_RECORDS;

/// Keeps a forged snapshot from causing an overflow later.
const MAX_SEQUENCE: u64 = u64::MAX >> 1;

pub(super) fn write_command(out: &mut impl Sink, step: LeaseStep, leases: &[SharedLease]) {
    match step {
        LeaseStep::Renew => out.byte(0),
        LeaseStep::Expire { seen } => {
            out.byte(1);
            out.number(seen);
        }
        LeaseStep::Revoke => out.byte(2),
        LeaseStep::Release => out.byte(3),
    }
    out.number(leases.len() as u64);
    leases.iter().for_each(|lease| write_shared(out, *lease));
}

pub(super) fn read_command(from: &mut Reader) -> Result<Command, DecodeError> {
    let step = match from.byte()? {
        0 => LeaseStep::Renew,
        1 => LeaseStep::Expire {
            seen: from.number()?,
        },
        2 => LeaseStep::Revoke,
        3 => LeaseStep::Release,
        found => return Err(DecodeError::InvalidTag { of: "step", found }),
    };
    let mut leases = Vec::new();
    for _ in 0..from.number()? {
        leases.push(read_shared(from)?);
    }
    Ok(Command::SharedLeases { step, leases })
}

pub(crate) fn write_lease_log(out: &mut impl Sink, log: &LeaseLog) {
    out.number(log.truncated());
    out.number(log.iter().len() as u64);
    for record in log.iter() {
        out.number(record.sequence);
        write_shared(out, record.lease);
        out.flag(record.has_ended);
    }
}

pub(crate) fn read_lease_log(from: &mut Reader) -> Result<LeaseLog, DecodeError> {
    let last_dropped_sequence = from.number()?;
    let mut log = LeaseLog::starting_after(last_dropped_sequence);
    let count = from.number()?;
    if count > MAX_LEASE_RECORDS as u64 {
        return Err(DecodeError::Inconsistent("lease log"));
    }
    for _ in 0..count {
        let sequence = from.number()?;
        if sequence <= log.last_sequence() {
            return Err(DecodeError::Inconsistent("order of the lease log"));
        }
        log.append(LeaseRecord {
            sequence,
            lease: read_shared(from)?,
            has_ended: from.flag("lease end flag")?,
        });
    }
    // `append` drops a record if its lease occurs again. That does not happen with a valid
    // snapshot, so all `count` records must still be there.
    if log.iter().len() as u64 != count || log.last_sequence() > MAX_SEQUENCE {
        return Err(DecodeError::Inconsistent("lease log"));
    }
    Ok(log)
}

fn write_shared(out: &mut impl Sink, lease: SharedLease) {
    out.signed(lease.id);
    out.number(lease.mark);
}

fn read_shared(from: &mut Reader) -> Result<SharedLease, DecodeError> {
    let id = from.signed()?;
    let mark = from.number()?;
    Ok(SharedLease { id, mark })
}
