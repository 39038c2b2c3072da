//! Translates etcd's `--initial-cluster`, which identifies members by name instead of ID.
//!
//! IDs are derived from the flags as in etcd, but a node ID is truncated to 53 bits.

use anyhow::{Context, Result, bail};
use raftwerk_api::limits::MAX_NODE_ID;
use sha1::{Digest, Sha1};
use std::collections::BTreeMap;

/// The values of the Raftwerk flags that bootstrap one member.
pub struct BootstrapFlags {
    pub node_id: String,
    pub cluster_id: String,
    /// All members, as `ID=URL,...`.
    pub initial_cluster: String,
    pub own_url: String,
}

/// Derives the flags for the member `name` from etcd's member `list` and cluster `token`.
pub fn bootstrap_flags(list: &str, token: &str, name: &str) -> Result<BootstrapFlags> {
    let mut members = BTreeMap::new();
    // As in etcd, an empty entry is skipped. Templates often leave a comma at the end.
    for member in list.split(',').filter(|member| !member.trim().is_empty()) {
        let syntax_error = "a member must look like NAME=http://host:port or 1=http://host:port";
        let (name, url) = member.trim().split_once('=').context(syntax_error)?;
        let id = short_hash(format!("{url}{token}").as_bytes());
        if members.insert(name, (id, url)).is_some() {
            bail!("{name:?} is listed twice; a node has one URL");
        }
    }
    let missing = || format!("this member, {name:?}, is not listed: check --name");
    let (own_id, own_url) = members.get(name).with_context(missing)?;
    // As in etcd, the cluster ID is a hash of the sorted member IDs. Node IDs are then truncated to
    // the 53 bits of `MAX_NODE_ID`.
    let mut ids: Vec<_> = members.values().map(|(id, _)| id.to_be_bytes()).collect();
    ids.sort_unstable();
    let numbered = members
        .values()
        .map(|(id, url)| format!("{}={url}", id & MAX_NODE_ID));
    Ok(BootstrapFlags {
        node_id: (own_id & MAX_NODE_ID).to_string(),
        cluster_id: format!("{:x}", short_hash(&ids.concat())),
        initial_cluster: numbered.collect::<Vec<_>>().join(","),
        own_url: own_url.to_string(),
    })
}

/// The URLs through which the member with this name joins a running cluster.
pub fn other_urls(list: &str, name: &str) -> Result<String> {
    let members = list
        .split(',')
        .filter_map(|member| member.trim().split_once('='));
    let urls = Vec::from_iter(
        members
            .filter(|(other, _)| *other != name)
            .map(|(_, url)| url),
    );
    if urls.is_empty() {
        bail!("to join an existing cluster, list its members in --initial-cluster or --join");
    }
    Ok(urls.join(","))
}

/// The first eight bytes of the SHA-1 hash, from which etcd derives member and cluster IDs.
fn short_hash(bytes: &[u8]) -> u64 {
    let hash = Sha1::digest(bytes);
    hash[..8]
        .iter()
        .fold(0, |id, byte| (id << 8) | u64::from(*byte))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_match_a_default_etcd() {
        // The expected member ID and cluster ID are those of an etcd that is started without flags.
        let list = "default=http://localhost:2380";
        let token = "etcd-cluster";
        let flags = bootstrap_flags(list, token, "default").unwrap();
        assert_eq!(
            flags.node_id,
            (0x8e9e_05c5_2164_694d & MAX_NODE_ID).to_string()
        );
        assert_eq!(flags.cluster_id, "cdf818194e3a8c32");
    }

    #[test]
    fn trailing_comma_is_skipped() {
        let members = |list| bootstrap_flags(list, "token", "a").unwrap().initial_cluster;
        assert_eq!(
            members("a=http://a:1,b=http://b:1,"),
            members("a=http://a:1,b=http://b:1")
        );
    }
}
