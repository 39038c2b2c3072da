//! What a cluster agrees on beside its keys: users, alarms, the names of its members, and its ranges.
//!
//! The store replicates all of it as one piece of JSON that it does not read. Of the rules about it, only
//! [`Settings::admit`] has to be deterministic. A node drops fields that it does not know when it writes
//! the settings: a new field needs a feature level (`peers::level`).

use crate::access::Access;
use raftwerk_kv::{Command, Request, Store, TRANSACTION_VERSION};
use raftwerk_wire::ranges::{RangeMap, keys_of};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use tokio::sync::watch;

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

    /// Whether the store of `main`, whose settings these are, may apply an entry. It must not touch the
    /// keys of a range, nor add a range where keys exist: both would hide a write that was acknowledged.
    #[must_use]
    pub fn admit(&self, entry: &[u8], store: &Store) -> bool {
        let map = &self.ranges;
        if map.ranges.is_empty() && Request::version_of(entry) <= TRANSACTION_VERSION {
            return true;
        }
        match Request::decode(entry).map(|request| request.command) {
            Ok(Command::SetSettings { value, .. }) => {
                let mut after = Settings::read(0, &value).ranges.ranges.into_iter();
                after.all(|range| map.group(range.group).is_some() || !range.hides_keys_of(store))
            }
            Ok(command) => map.claims(&keys_of(&command)).is_none(),
            Err(_) => true,
        }
    }

    /// Settings that cannot be read admit nobody, rather than everybody.
    fn read(revision: u64, json: &[u8]) -> Settings {
        let mut closed = Settings::default();
        closed.access.enabled = true;
        Settings {
            revision,
            ..serde_json::from_slice(json).unwrap_or(closed)
        }
    }
}

/// The settings as one node knows them: its event loop publishes them, and all its tasks read them.
#[derive(Debug, Default)]
pub struct LocalSettings {
    applied: watch::Sender<Arc<Settings>>,
    /// Their revision, to be read without a lock.
    revision: AtomicU64,
    /// The newest revision with users enabled that was applied, logged, or named by a peer; 0: none.
    guarded: AtomicU64,
}

impl LocalSettings {
    /// The settings as they are applied here.
    #[must_use]
    pub fn get(&self) -> Arc<Settings> {
        Arc::clone(&self.applied.borrow())
    }

    /// Reports when they change.
    #[must_use]
    pub fn changes(&self) -> watch::Receiver<Arc<Settings>> {
        self.applied.subscribe()
    }

    /// Whether users are enabled in these settings, or in newer ones. It is all that a request costs
    /// while they are not.
    #[must_use]
    pub fn may_need_users(&self) -> bool {
        self.revision.load(SeqCst).max(1) <= self.guarded.load(SeqCst)
    }

    /// Whether there are newer settings with users enabled.
    #[must_use]
    pub fn is_behind(&self) -> bool {
        self.revision.load(SeqCst) < self.guarded.load(SeqCst)
    }

    /// Notes that users are enabled at a revision.
    pub fn note_guarded(&self, revision: u64) {
        self.guarded.fetch_max(revision, SeqCst);
    }

    /// Notes a request in the log. After a start, it may be long before it is applied again.
    pub fn note_logged(&self, request: &[u8]) {
        if Request::version_of(request) > TRANSACTION_VERSION
            && let Ok(request) = Request::decode(request)
            && let Command::SetSettings { expect, value } = request.command
            && Settings::read(0, &value).access.enabled
        {
            self.note_guarded(expect.saturating_add(1));
        }
    }

    /// Before anything is answered from this store.
    pub fn publish(&self, store: &Store) {
        let revision = store.settings().map_or(0, |(revision, _)| *revision);
        if revision <= self.revision.load(SeqCst) {
            return;
        }
        let settings = Settings::of(store);
        if settings.access.enabled {
            self.note_guarded(revision);
        }
        self.applied.send_replace(Arc::new(settings));
        self.revision.store(revision, SeqCst);
    }
}
