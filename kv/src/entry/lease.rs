//! The bytes of a lease, in entries and in snapshots.

use crate::codec::{DecodeError, Reader, Sink};
use crate::leases::{Copies, Lease};
use std::sync::Arc;

/// This bit of the seconds says that [`Copies`] follow. Other leases keep the bytes that older members read.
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

/// Reads the lease that follows the one with the id `last`.
pub(crate) fn read_lease(from: &mut Reader, last: Option<i64>) -> Result<Lease, DecodeError> {
    let (id, seconds) = (from.signed()?, from.number()?);
    let mut lease = Lease::new(id, seconds & !HAS_COPIES);
    if seconds & HAS_COPIES != 0 {
        from.beyond_format_5 = true;
        let (mark, mut anchors) = (from.number()?, Vec::new());
        for _ in 0..from.number()? {
            anchors.push(from.string()?.into());
        }
        lease.copies = Some(Arc::new(Copies { mark, anchors }));
    }
    if !lease.is_possible() || last >= Some(id) {
        return Err(DecodeError::Inconsistent("leases"));
    }
    Ok(lease)
}
