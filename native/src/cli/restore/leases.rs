//! Reads the leases of the other groups, so that a restored range can be linked with them.

use crate::cli::backup::accepting_all;
use crate::cli::endpoints::Endpoints;
use crate::cli::output::{Failure, complain};
use crate::cli::range::naming;
use raftwerk_disk::backup::Reader;
use raftwerk_kv::Lease;

/// The shared leases on any replica of a group. A group that cannot be read must not block a recovery,
/// so this only warns.
pub async fn shared_in(to: &Endpoints, name: &str) -> Vec<Lease> {
    let mut leases = leases_in(to, name)
        .await
        .unwrap_or_else(|Failure { detail, .. }| {
            complain(&format!(
                "warning: cannot read the leases of {name}: {detail}. Leases shared with it may \
                 expire. If its nodes are only stopped, start one of them first"
            ));
            Vec::new()
        });
    leases.retain(|lease| lease.copies.is_some());
    leases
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
