//! Checks the store revision that clients see for a key, whether or not the key exists.

use super::ledger::awaits_keys;
use crate::plugins::LAST_MIGRATION_OR_IMPORT;
use crate::runner::{CheckError, Context, Plugin};
use raftwerk_kv::Store;
use raftwerk_node::node::MAIN;
use raftwerk_wire::ids::GroupId;
use std::collections::BTreeMap;

/// A key that no client writes. It is checked too, because a range that starts at this key may be
/// empty, and must still not report a lower revision than the key's previous group did.
const UNUSED_KEY: &str = "/";
/// Lua clients lose precision for revisions at or above this.
const REVISION_LIMIT: u64 = 10_u64.pow(14);
/// The revision of an empty store.
const EMPTY_REVISION: u64 = 1;

/// For each key, its group and the highest revision that the group has served.
#[derive(Default)]
pub struct Revisions(BTreeMap<String, (GroupId, u64)>);

impl Plugin for Revisions {
    fn tick(&mut self, cx: &mut Context) -> Result<(), CheckError> {
        let cluster = &cx.cluster;
        let map = cx.cluster.map();
        // Wait while keys are migrating or being recovered, because their new group's revision is
        // not final yet.
        if map.migration.is_some() || map.ranges.iter().any(|range| awaits_keys(cluster, range)) {
            return Ok(());
        }
        if self.0.is_empty() {
            let initial = (MAIN, EMPTY_REVISION);
            let keys = cluster.workload_keys().iter();
            self.0.extend(keys.map(|key| (key.to_string(), initial)));
            self.0.insert(UNUSED_KEY.into(), initial);
        }
        for (key, (owner, highest_served)) in &mut self.0 {
            let group = map.group_of(key.as_bytes());
            // When a key migrates, its new group must not start below a revision already served.
            if *owner != group {
                *owner = group;
                let new_store = cluster.store_at(group, LAST_MIGRATION_OR_IMPORT);
                let start = new_store.map_or(EMPTY_REVISION, Store::revision);
                if start < *highest_served {
                    return Err(CheckError::in_group(
                        group,
                        format!(
                            "a new owner lowers the revision: {key} moves to group {group} at {start}, after {highest_served}"
                        ),
                    ));
                }
            }
            let world = cluster.group(group);
            let store = world.newest_leader().and_then(|leader| world.store(leader));
            *highest_served = store.map_or(0, Store::revision).max(*highest_served);
            if *highest_served >= REVISION_LIMIT {
                return Err(CheckError::in_group(
                    group,
                    format!(
                        "a revision is too large for Lua clients: {highest_served} in group {group}"
                    ),
                ));
            }
        }
        Ok(())
    }
}
