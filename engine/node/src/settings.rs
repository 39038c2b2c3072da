//! Replicated cluster settings: users, alarms, member names and ranges.
//!
//! The store replicates them as one opaque JSON value. Only [`Settings::admit`] has to be
//! deterministic. A node drops unknown fields when it rewrites the settings, so a new field must
//! tolerate that, unless the previous release already keeps it.

use crate::access::Access;
use crate::comparison::Divergence;
use crate::used_ids::UsedIds;
use raftwerk_kv::{Command, Request, Store, keys_of};
use raftwerk_wire::ids::{GroupId, NodeId};
use raftwerk_wire::ranges::{MAIN_GROUP, RangeMap, range_keys};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The settings of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Settings {
    /// Incremented by every change.
    #[serde(skip)]
    pub revision: u64,
    /// Users and roles.
    pub access: Access,
    /// The active alarms, as (member ID, alarm).
    pub alarms: BTreeSet<(NodeId, Alarm)>,
    /// Member metadata for the etcd API.
    pub members: BTreeMap<NodeId, Member>,
    /// The ranges. Unlike the rest, they decide which entries are applied ([`Settings::admit`]).
    #[serde(skip_serializing_if = "RangeMap::is_unused")]
    pub ranges: RangeMap,
    /// The last ID that was reserved for a node without `--id`.
    pub last_id: u64,
    /// The IDs of past and present members.
    #[serde(skip_serializing_if = "UsedIds::is_empty")]
    pub used_ids: UsedIds,
    /// For each group, the last compaction that an etcd client requested.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub compacted: BTreeMap<GroupId, u64>,
    /// A restore derives new revisions from the clock. This is how far the revisions are ahead of
    /// the clock, which every backup records.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub revision_lead: Option<u64>,
    /// The URL with which each member was added. It is written before the membership entry, to
    /// reserve the URL.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub member_urls: BTreeMap<NodeId, String>,
    /// For each group, the replicas whose stores differ. Releases up to 0.11.0 also stored empty entries.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub diverged: BTreeMap<GroupId, Divergence>,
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
    /// The default for a member without an entry. Empty URL lists mean the node's own URL.
    #[must_use]
    pub fn unnamed(id: NodeId) -> Member {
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

    /// What the leader must do for this member. `is_connected` says whether the leader has a
    /// connection to the member, and is `None` if the member is not in the Raft membership.
    #[must_use]
    pub fn pending_action(&self, is_connected: Option<bool>) -> Option<MemberAction> {
        match is_connected {
            None => Some(MemberAction::Forget),
            Some(true) if self.promote && self.has_started() => Some(MemberAction::Promote),
            Some(_) => None,
        }
    }
}

/// An action that reconciles a [`Member`] entry with the Raft membership.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberAction {
    /// Promote it: it was added as a voter and is now running.
    Promote,
    /// Delete its entry: it was removed.
    Forget,
}

impl Settings {
    /// The settings in a store.
    #[must_use]
    pub fn of(store: &Store) -> Settings {
        match store.settings() {
            // Revision 0 means that no settings were ever written.
            None | Some((0, _)) => Settings::default(),
            Some((revision, json)) => Settings::read(*revision, json),
        }
    }

    /// The revision of the settings in a store.
    #[must_use]
    pub fn revision_in(store: &Store) -> u64 {
        store.settings().map_or(0, |(revision, _)| *revision)
    }

    /// The compare-and-swap that stores these settings if the store is still at their revision.
    #[must_use]
    pub fn to_command(&self) -> Command {
        Command::SetSettings {
            expect: self.revision,
            value: self.to_json().into(),
        }
    }

    pub(crate) fn to_json(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("all keys are strings or numbers")
    }

    /// A log entry that tells the replicas of a range that authentication is enabled, even if their
    /// nodes have not applied that change in `main` yet. Returns `None` if it is disabled.
    ///
    /// The entry must not change the range's store. It is therefore a `SetSettings` command that
    /// always fails its comparison: it expects a revision above 0, and the settings of a range stay
    /// at revision 0.
    #[must_use]
    pub fn authentication_notice(&self) -> Option<Command> {
        // Like the real change in `main`, the command expects the previous revision.
        let mut notice = Settings {
            revision: self.revision.saturating_sub(1),
            ..Settings::default()
        };
        notice.access.enabled = true;
        (self.access.enabled && notice.revision > 0).then(|| notice.to_command())
    }

    /// Reserves an ID for a node without `--id`. It may be used once these settings are committed.
    pub fn reserve_id(&mut self, used: UsedIds, known: impl Iterator<Item = NodeId>) -> NodeId {
        self.last_id = used.next_free(known.map(|id| id.0), self.last_id);
        NodeId(self.last_id)
    }

    /// Stores a group's divergence, and drops the entries that list no replica or whose range is gone.
    pub fn record_divergence(&mut self, group: GroupId, divergence: Divergence) {
        self.diverged.insert(group, divergence);
        self.diverged.retain(|group, divergence| {
            let exists = *group == MAIN_GROUP || self.ranges.group(*group).is_some();
            exists && *divergence != Divergence::default()
        });
    }

    /// Whether `main`'s store may apply an entry. The entry must neither touch a range's keys nor
    /// add a range over existing keys, because both would hide an acknowledged write.
    #[must_use]
    pub fn admit(&self, entry: &[u8], store: &Store) -> bool {
        Request::decode(entry)
            .ok()
            .is_none_or(|request| self.conflict(&request.command, store).is_none())
    }

    /// Why [`Settings::admit`] would reject a command, if it would.
    pub(crate) fn conflict(&self, command: &Command, store: &Store) -> Option<Conflict> {
        let map = &self.ranges;
        match command {
            Command::SetSettings { value, .. } => {
                let next = Summary::read(value).ranges;
                hides_keys(map, &next, store).then_some(Conflict::RangeOverKeys)
            }
            _ if map.ranges.is_empty() => None,
            command => map
                .claiming_range(&keys_of(command))
                .map(|_| Conflict::KeysInRange),
        }
    }

    /// Parses the settings. Unreadable settings fail closed: authentication is enabled, with no
    /// users.
    #[must_use]
    pub fn read(revision: u64, json: &[u8]) -> Settings {
        match serde_json::from_slice(json) {
            Ok(settings) => Settings {
                revision,
                ..settings
            },
            Err(_) => Settings::read_ranges(revision, json),
        }
    }

    /// Parses only the ranges, which is much faster if there are many users. The result admits the same
    /// entries as that of [`Settings::read`], and no caller.
    pub(crate) fn read_ranges(revision: u64, json: &[u8]) -> Settings {
        let mut locked = Settings {
            revision,
            ranges: Summary::read(json).ranges,
            ..Settings::default()
        };
        locked.access.enabled = true;
        locked
    }

    /// Whether these settings enable authentication. It parses no user or role.
    pub(crate) fn enable_authentication(json: &[u8]) -> bool {
        Summary::read(json).access.enabled
    }
}

/// The fields that are read from every entry, even if it loses its comparison.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Summary {
    access: AccessSummary,
    ranges: RangeMap,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct AccessSummary {
    enabled: bool,
}

impl Summary {
    fn read(json: &[u8]) -> Summary {
        serde_json::from_slice(json).unwrap_or_else(|_| Summary {
            access: AccessSummary { enabled: true },
            ranges: RangeMap::default(),
        })
    }
}

/// Why `main` does not apply an entry.
pub(crate) enum Conflict {
    /// It may read or change the keys of a range.
    KeysInRange,
    /// It adds a range where keys exist.
    RangeOverKeys,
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
        // A lease that several groups share lists "anchors": keys whose only purpose is to be
        // routed to a group that has a copy of the lease. If the new range covered an anchor,
        // requests for `main`'s copy would go to the wrong group.
        let keys = range_keys(&range.from, &range.to);
        let has_anchor = store.leases().any(|lease| lease.is_anchored_in(&keys));
        store.is_importing() || has_anchor || range.hides_keys_of(store)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_wire::ids::ReplicaId;

    #[test]
    fn divergence_is_kept_only_while_an_existing_group_has_one() {
        let mut settings = Settings::default();
        let mut divergence = Divergence::default();
        divergence.undecided.insert(ReplicaId(2));
        settings.record_divergence(MAIN_GROUP, divergence.clone());
        settings.record_divergence(GroupId(7), divergence.clone());
        assert_eq!(settings.diverged, [(MAIN_GROUP, divergence)].into());
        settings.record_divergence(MAIN_GROUP, Divergence::default());
        assert_eq!(settings.diverged, BTreeMap::new());
    }

    /// The three actions are for a member that is connected, disconnected, and removed. A member
    /// without a name has not started yet.
    #[test]
    fn only_started_voter_is_promoted() {
        let entry = |name: &str, promote| Member {
            name: name.to_string(),
            promote,
            ..Member::default()
        };
        let actions = |member: Member| {
            [Some(true), Some(false), None].map(|is_connected| member.pending_action(is_connected))
        };
        let promote = Some(MemberAction::Promote);
        let forget = Some(MemberAction::Forget);
        assert_eq!(actions(entry("four", true)), [promote, None, forget]);
        assert_eq!(actions(entry("", true)), [None, None, forget]);
        assert_eq!(actions(entry("four", false)), [None, None, forget]);
    }
}
