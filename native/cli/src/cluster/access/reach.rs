//! Stops a new permission whose prefix lacks its slash.
//!
//! A team's folder may have no keys yet, so the keys of permissions count as well.

use super::fetch;
use crate::base::output::Failure;
use crate::client::endpoints::Endpoints;
use crate::client::neighbor;
use futures_util::{StreamExt, TryStreamExt, stream};
use raftwerk_bulk::{Bytes, ends_within_name};

/// A file can have thousands of prefixes, and each needs a request.
const CONCURRENT_CHECKS: usize = 8;

/// Checks the prefixes that are about to be permitted, each after its role.
pub async fn check(endpoints: &Endpoints, added: &[(&str, &str)]) -> Result<(), Failure> {
    let mut doubtful = added.to_vec();
    doubtful.retain(|(_, prefix)| ends_within_name(prefix.as_bytes()));
    if doubtful.is_empty() {
        return Ok(());
    }
    let list = fetch(endpoints).await?;
    let mut permitted = added.to_vec();
    for (role, permissions) in &list.roles {
        permitted.extend(permissions.iter().map(|entry| (&**role, &*entry.key)));
    }
    permitted.sort_unstable_by_key(|(_, key)| *key);
    let check_one = async |(role, prefix): (&str, &str)| {
        let folder = format!("{prefix}/");
        let start = permitted.partition_point(|(_, key)| *key < prefix);
        let reserved = permitted[start..]
            .iter()
            .take_while(|(_, key)| key.starts_with(prefix))
            // What the role itself may already use is nobody else's.
            .filter(|(owner, key)| *owner != role || key.starts_with(&folder))
            .map(|(_, key)| Bytes::from(key.as_bytes()));
        neighbor::check(endpoints, prefix.as_bytes(), &Vec::from_iter(reserved)).await
    };
    let results = stream::iter(doubtful).map(check_one);
    results.buffered(CONCURRENT_CHECKS).try_collect().await
}
