//! What a cluster agrees on beside its keys: users, alarms, the names of its members, and its ranges.
//!
//! The store replicates all of it as one piece of JSON that it does not read. Of the rules about it, only
//! [`Settings::admit`] has to be deterministic. A node drops fields that it does not know when it writes
//! the settings: a new field needs a feature level.

use crate::access::Access;
use raftwerk_kv::{Command, Keys, Request, Store, TRANSACTION_VERSION, keys_of};
use raftwerk_wire::ranges::{RangeMap, range_keys};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The settings of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Settings {
    /// Counts their changes.
    #[serde(skip)]
    pub revision: u64,
    /// Users and roles.
    pub access: Access,
    /// The raised alarms, each behind the id of its member.
    pub alarms: BTreeSet<(u64, Alarm)>,
    /// What etcd's clients learn about each member.
    pub members: BTreeMap<u64, Member>,
    /// The ranges. Unlike the rest, they decide which entries are applied ([`Settings::admit`]).
    #[serde(skip_serializing_if = "RangeMap::is_unused")]
    pub ranges: RangeMap,
    /// The last id that was reserved for a node without `--id`.
    pub last_id: u64,
}

/// An alarm of the etcd API.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Alarm {
    /// The store is above its quota.
    NoSpace,
    /// The stores of the members differ.
    Corrupt,
}

/// A member, as the etcd API describes it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Member {
    /// Its name.
    pub name: String,
    /// Where clients reach it.
    pub client_urls: Vec<String>,
    /// Where other members reach it.
    pub peer_urls: Vec<String>,
    /// It was added as a voter, and the leader has yet to promote it.
    pub promote: bool,
}

impl Member {
    /// A member without an entry in the settings. Empty lists stand for the URL of its node.
    #[must_use]
    pub fn plain(id: u64) -> Member {
        Member {
            name: format!("node-{id}"),
            ..Member::default()
        }
    }

    /// As in etcd, a member that was added has no name until it runs.
    #[must_use]
    pub fn has_started(&self) -> bool {
        !self.name.is_empty()
    }
}

impl Settings {
    /// The settings in a store.
    #[must_use]
    pub fn of(store: &Store) -> Settings {
        match store.settings() {
            None | Some((0, _)) => Settings::default(),
            Some((revision, json)) => Settings::read(*revision, json),
        }
    }

    /// The revision of the settings in a store.
    #[must_use]
    pub fn revision_in(store: &Store) -> u64 {
        store.settings().map_or(0, |(revision, _)| *revision)
    }

    /// Whether the store of `main`, whose settings these are, may apply an entry: see [`admits`].
    #[must_use]
    pub fn admit(&self, entry: &[u8], store: &Store) -> bool {
        let map = &self.ranges;
        if map.ranges.is_empty() && Request::version_of(entry) <= TRANSACTION_VERSION {
            return true;
        }
        let admits = |effect: Effect| {
            admits(
                map,
                effect,
                store,
                #[cfg(feature = "sabotage")]
                None,
            )
        };
        match Request::decode(entry).map(|request| request.command) {
            Ok(Command::SetSettings { value, .. }) => {
                admits(Effect::Map(&Settings::read(0, &value).ranges))
            }
            Ok(command) => admits(Effect::Keys(&keys_of(&command))),
            Err(_) => true,
        }
    }

    /// Reads their JSON. Settings that cannot be read admit nobody, rather than everybody.
    #[must_use]
    pub fn read(revision: u64, json: &[u8]) -> Settings {
        let mut closed = Settings::default();
        closed.access.enabled = true;
        Settings {
            revision,
            ..serde_json::from_slice(json).unwrap_or(closed)
        }
    }
}

/// What an entry of `main` does, as far as the ranges are concerned.
#[derive(Clone, Copy, Debug)]
pub enum Effect<'a> {
    /// It replaces the map.
    Map(&'a RangeMap),
    /// It may read or change these keys.
    Keys(&'a [Keys]),
}

/// Whether the store of `main` may apply an entry under this map. The entry must not touch the keys of a
/// range, nor add a range where keys exist: both would hide a write that was acknowledged.
#[must_use]
pub fn admits(
    map: &RangeMap,
    effect: Effect,
    store: &Store,
    #[cfg(feature = "sabotage")] fault: Option<crate::Fault>,
) -> bool {
    match effect {
        Effect::Map(next) => !hides_keys(map, next, store) || broken!(fault, RangeHidesKeys),
        Effect::Keys(keys) => map.claims(keys).is_none() || broken!(fault, WritesByOldMap),
    }
}

/// Whether the `next` map has a new range where the store of `main` has keys, or may get some from an
/// import.
#[must_use]
pub fn hides_keys(map: &RangeMap, next: &RangeMap, store: &Store) -> bool {
    let mut new = next
        .ranges
        .iter()
        .filter(|range| map.group(range.group).is_none());
    new.any(|range| {
        // The copies of a lease would look for it in the new range.
        let keys = range_keys(&range.from, &range.to);
        let has_anchor = store.leases().any(|lease| lease.is_anchored_in(&keys));
        store.is_importing() || has_anchor || range.hides_keys_of(store)
    })
}
