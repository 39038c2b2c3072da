//! The copies that other groups have of the leases of a recovered range.
//!
//! A saved lease knows nothing of the hand-overs that came later. Its copies would take it for lost, and end.

use crate::cli::backup::accepting_all;
use crate::cli::endpoints::Endpoints;
use crate::cli::output::{Failure, complain};
use crate::cli::range::naming;
use raftwerk_disk::backup::Reader;
use raftwerk_kv::Lease;
use raftwerk_wire::ranges::{KeyRange, RangesView, range_keys};

/// The leases of other groups that have an anchor in this range. A group that is lost as well must not hold
/// the recovery up.
pub async fn copies_for(to: &Endpoints, view: &RangesView, range: &KeyRange) -> Vec<Lease> {
    let others = view.map.ranges.iter().filter(|it| it.group != range.group);
    // The keys of DNS stay in `main`, also within the bounds.
    let (keys, mut copies) = (range_keys(&range.from, &range.to), Vec::new());
    for name in std::iter::once("main").chain(others.map(|it| &*it.name)) {
        match leases_in(to, name).await {
            Ok(leases) => copies.extend(leases),
            Err(Failure { detail, .. }) => complain(&format!(
                "warning: cannot read the leases of {name}: {detail}. Leases shared with that \
                 range may expire early"
            )),
        }
        copies.retain(|lease: &Lease| lease.is_anchored_in(&keys));
    }
    copies
}

/// Reads a backup of the group only as far as its leases, which come before the keys.
async fn leases_in(to: &Endpoints, name: &str) -> Result<Vec<Lease>, Failure> {
    let to = accepting_all(&naming(to, name)?);
    let mut answer = to.open("/v1/backup?read=stale").await?;
    let (mut start, mut tried) = (Vec::new(), 0);
    loop {
        let piece = answer.next().await;
        let piece = piece.map_err(|why| Failure::new("backup", why.to_string()))?;
        start.extend_from_slice(piece.as_deref().unwrap_or_default());
        if piece.is_some() && start.len() < 2 * tried {
            continue;
        }
        match Reader::open(&start[..]) {
            Ok(reader) => return Ok(reader.preamble.leases),
            Err(why) if piece.is_none() => return Err(Failure::new("backup", why.to_string())),
            Err(_) => tried = start.len(),
        }
    }
}
