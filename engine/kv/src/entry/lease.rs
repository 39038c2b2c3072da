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

/// Reads a lease from a list in ascending ID order. `previous_id` is that of the lease before it.
pub(crate) fn read_lease(
    from: &mut Reader,
    previous_id: Option<i64>,
) -> Result<Lease, DecodeError> {
    let id = from.signed()?;
    let seconds = from.number()?;
    // The top bit of the TTL field is set if a key migration has copied the lease to other stores.
    // The fields of `Copies`, which identify and locate those copies, then follow.
    let mut lease = Lease::new(id, seconds & !HAS_COPIES);
    if seconds & HAS_COPIES != 0 {
        from.needs_format_6 = true;
        let mark = from.number()?;
        let mut anchors = Vec::new();
        for _ in 0..from.number()? {
            anchors.push(from.string()?.into());
        }
        lease.copies = Some(Arc::new(Copies { mark, anchors }));
    }
    if !lease.is_valid() || previous_id >= Some(id) {
        return Err(DecodeError::Inconsistent("leases"));
    }
    Ok(lease)
}
