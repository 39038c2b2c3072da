//! etcd's `--initial-cluster`, whose members have names where ours have ids.
//!
//! The ids follow from the flags as they do in etcd, but that of a node has only 53 bits.

use raftwerk_api::limits::MAX_NODE_ID;
use sha1::{Digest, Sha1};
use std::collections::BTreeMap;

/// The values of our flags for the first member with this name: its id first, its URL last.
pub fn flags(list: &str, token: &str, name: &str) -> Result<[(&'static str, String); 4], String> {
    let mut members = BTreeMap::new();
    for member in list.split(',') {
        let form = "a member must look like NAME=http://host:port or 1=http://host:port";
        let (name, url) = member.trim().split_once('=').ok_or(form)?;
        let id = short_hash(format!("{url}{token}").as_bytes());
        if members.insert(name, (id, url)).is_some() {
            return Err(format!("{name:?} is listed twice; a node has one URL"));
        }
    }
    let missing = || format!("this member, {name:?}, is not listed: check --name");
    let (own, own_url) = members.get(name).ok_or_else(missing)?;
    let mut ids: Vec<_> = members.values().map(|(id, _)| id.to_be_bytes()).collect();
    ids.sort_unstable();
    let numbered = members
        .values()
        .map(|(id, url)| format!("{}={url}", id & MAX_NODE_ID));
    Ok([
        ("id", (own & MAX_NODE_ID).to_string()),
        ("cluster", format!("{:x}", short_hash(&ids.concat()))),
        ("initial-cluster", numbered.collect::<Vec<_>>().join(",")),
        ("advertise", own_url.to_string()),
    ])
}

/// The URLs through which the member with this name joins a running cluster.
pub fn other_urls(list: &str, name: &str) -> Result<String, &'static str> {
    let members = list
        .split(',')
        .filter_map(|member| member.trim().split_once('='));
    let urls = Vec::from_iter(
        members
            .filter(|(other, _)| *other != name)
            .map(|(_, url)| url),
    );
    if urls.is_empty() {
        return Err("to join an existing cluster, list its members in --initial-cluster or --join");
    }
    Ok(urls.join(","))
}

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
    fn the_ids_are_those_of_an_etcd_without_flags() {
        let found = flags("default=http://localhost:2380", "etcd-cluster", "default").unwrap();
        assert_eq!(
            found[0].1,
            (0x8e9e_05c5_2164_694d & MAX_NODE_ID).to_string()
        );
        assert_eq!(found[1].1, "cdf818194e3a8c32");
    }
}
