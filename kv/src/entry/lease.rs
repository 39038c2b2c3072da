//! The binary encoding of a lease, in entries and snapshots.

use crate::codec::{DecodeError, Reader, Sink};
use crate::leases::{Copies, Lease};
use std::sync::Arc;

/// Set in the TTL field if [`Copies`] follow. Unshared leases keep the encoding that older members
/// read.
const HAS_COPIES: u64 = 1 << 63;

pub(crate) fn write_lease(out: &mut impl Sink, lease: &Lease) {
    out.signed(lease.id);
    let Some(copies) = &lease.copies else {
        return out.number(lease.seconds);
    };
    out.number(lease.seconds | HAS_COPIES);
    out.number(copies.mark);
    out.number(copies.anchors.len() as u64);
    copies.anchors.iter().for_each(|key| out.string(key));
}

/// Reads a lease, whose ID must be above `last`.
pub(crate) fn read_lease(from: &mut Reader, last: Option<i64>) -> Result<Lease, DecodeError> {
    let id = from.signed()?;
    let seconds = from.number()?;
    // One bit of the TTL field tells whether the lease is shared with other stores, in which case
    // its `Copies` follow.
    let mut lease = Lease::new(id, seconds & !HAS_COPIES);
    if seconds & HAS_COPIES != 0 {
        from.beyond_format_5 = true;
        let mark = from.number()?;
        let mut anchors = Vec::new();
        for _ in 0..from.number()? {
            anchors.push(from.string()?.into());
        }
        lease.copies = Some(Arc::new(Copies { mark, anchors }));
    }
    if !lease.is_valid() || last >= Some(id) {
        return Err(DecodeError::Inconsistent("leases"));
    }
    Ok(lease)
}
