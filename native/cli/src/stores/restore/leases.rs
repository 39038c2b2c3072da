//! Reads the leases of the other groups, so that a restored range can be linked with them.

use crate::base::output::{Failure, print_stderr};
use crate::client::backup_download::BackupDownload;
use crate::client::endpoints::Endpoints;
use crate::client::ranges::with_range;
use raftwerk_disk::backup::Reader;
use raftwerk_kv::Lease;

/// The shared leases on any replica of a group. A group that cannot be read must not block a recovery,
/// so this only warns.
pub async fn shared_in(endpoints: &Endpoints, name: &str) -> Vec<Lease> {
    let mut leases = leases_in(endpoints, name).await.unwrap_or_else(
        |Failure { detail, .. }| {
            print_stderr(&format!(
                "warning: cannot read the leases of {name}: {detail}. Leases shared with it may \
                 expire. If its nodes are only stopped, start one of them first"
            ));
            Vec::new()
        },
    );
    leases.retain(|lease| lease.copies.is_some());
    leases
}

/// Streams a backup of the group only as far as its leases, which precede the keys. Parsing is
/// retried each time the buffer doubles, to keep the total work linear.
async fn leases_in(endpoints: &Endpoints, name: &str) -> Result<Vec<Lease>, Failure> {
    let endpoints = with_range(endpoints, name)?;
    let mut backup = BackupDownload::open(&endpoints, "/v1/backup?read=stale").await?;
    let mut buffer = Vec::new();
    let mut parsed_len = 0;
    loop {
        let chunk = backup.next().await?;
        buffer.extend_from_slice(chunk.as_deref().unwrap_or_default());
        if chunk.is_some() && buffer.len() < 2 * parsed_len {
            continue;
        }
        match Reader::open(&buffer[..]) {
            Ok(reader) => return Ok(reader.preamble.leases),
            Err(err) if chunk.is_none() => return Err(Failure::new("backup", err.to_string())),
            Err(_) => parsed_len = buffer.len(),
        }
    }
}
