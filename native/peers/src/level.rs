//! The feature level of a node: what it understands, as one number. It lets nodes of different
//! versions work together, so that a cluster can be upgraded node by node.
//!
//! | level | adds                                                                                |
//! |-------|-------------------------------------------------------------------------------------|
//! | 2     | everything in the first release                                                     |
//! | 3     | request format 3: a session keeps no more of an answer than its client asked for    |
//! | 4     | request format 4: transactions, leases, compaction; the store keeps past versions   |
//! | 5     | request format 5: settings (users, alarms, members, ranges), values of 1.5 MiB      |
//! | 6     | log format 3: all groups in one log (`raftwerk_disk::older_versions`)               |
//!
//! Each node sends its level in a header when a connection is opened, in the request and in the
//! response; a node of the first release sends none. The last known level of each peer is kept in
//! the data directory, so that a leader also knows the levels of members that are down. Then:
//!
//! - A leader proposes nothing above the lowest level of all members.
//! - A node whose log contains entries of a higher level refuses connections of older nodes. The
//!   first release would skip those entries, and silently diverge from the other replicas.
//! - For the same reason the layout of the data directory rises to that level: an older version
//!   does not open it.
//!
//! **To add something that older versions do not understand**: add a row, raise [`LEVEL`], and
//! write the new form only if `all_understand` it. A new request format gets the number of its
//! level. A request that has no older form is refused, and the error names the node that has to be
//! upgraded.

use super::{Link, Peers};
use axum::http::{HeaderMap, HeaderValue};
use raftwerk_core::{Entry, EntryBody, Members, NodeId, Payload};
use raftwerk_disk::identity::{self, FIRST_LEVEL, Levels};
use raftwerk_kv::{REQUEST_VERSION, Request, Store, TRANSACTION_VERSION};
use raftwerk_wire::newer::LEVEL;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::{Arc, MutexGuard, PoisonError};
use tracing::info;

const _: () = assert!(REQUEST_VERSION <= LEVEL);

/// The header that contains the level.
const HEADER: &str = "raftwerk-level";

/// While users are enabled, this header has the revision of the settings. So a node that is new or
/// was away does not admit everybody until it has caught up.
const GUARDED: &str = "raftwerk-guarded";

/// The highest level of entries in a log, by the layout of its data directory.
#[must_use]
pub fn of_layout(layout: u32) -> u8 {
    u8::try_from(layout).unwrap_or(LEVEL).max(FIRST_LEVEL)
}

impl Peers {
    /// Adds this node's level to the headers for a peer.
    pub fn add_level(&self, headers: &mut HeaderMap) {
        headers.insert(HEADER, HeaderValue::from(u16::from(LEVEL)));
        let settings = self.settings.get();
        if settings.access.enabled {
            headers.insert(GUARDED, HeaderValue::from(settings.revision));
        }
    }

    /// Notes the level of a peer that has just opened or accepted a connection.
    ///
    /// # Errors
    /// The peer is too old for the entries in the log.
    pub(super) fn note_level(self: &Arc<Self>, id: u64, headers: &HeaderMap) -> Result<(), String> {
        let named = headers.get(HEADER).and_then(|value| value.to_str().ok());
        let level = named
            .and_then(|text| text.parse().ok())
            .unwrap_or(FIRST_LEVEL);
        let Some(link) = self.find(id) else {
            return Ok(());
        };
        let guarded = headers
            .get(GUARDED)
            .and_then(|value| value.to_str().ok()?.parse().ok());
        self.settings.note_guarded(guarded.unwrap_or(0));
        // Locked until the end, so that the loop does not meanwhile propose more than this peer
        // understands.
        let held = self.held();
        if link.level.swap(level, SeqCst) != level {
            let peers = Arc::clone(self);
            self.in_background(move || peers.disks.keep_levels(|| peers.levels()));
        }
        if level >= *held {
            return Ok(());
        }
        Err(format!(
            "upgrade node {id}: the log contains entries of feature level {held}, and it \
             understands only {level}"
        ))
    }

    /// The level of this node, or the last known one of a peer; `None` if the peer was never met.
    #[must_use]
    pub fn level(&self, id: u64) -> Option<u8> {
        if id == self.hello.node.0 {
            return Some(LEVEL);
        }
        self.find(id)?.known_level()
    }

    /// The lowest level that any of these members may have.
    #[must_use]
    pub(crate) fn lowest_level(&self, members: &Members) -> u8 {
        let oldest = self.oldest(members);
        oldest.map_or(FIRST_LEVEL, |(level, _)| level)
    }

    /// The member that may have the lowest level, behind that level.
    fn oldest(&self, members: &Members) -> Option<(u8, u64)> {
        let members = members.all().into_iter();
        let levels = members.map(|node| (self.level(node.0).unwrap_or(FIRST_LEVEL), node.0));
        levels.min()
    }

    /// Whether all these members understand entries of this level. If so, nodes of a lower level
    /// are refused from now on.
    fn all_understand(&self, level: u8, members: &Members) -> bool {
        let mut held = self.held();
        // What the log already holds does not wait for a member that was never met.
        let all = level <= *held || level <= self.lowest_level(members);
        if all {
            *held = level.max(*held);
        }
        all
    }

    /// Converts a request to a form that all members understand. The older form has the same
    /// effect, but a session keeps more of the answer. `raise` asks for format 5 if possible:
    /// with the first request of that form, the store begins to keep past versions.
    ///
    /// # Errors
    /// There is no such form: names the oldest member.
    pub fn in_common_form(
        &self,
        request: Payload,
        members: &Members,
        raise: bool,
    ) -> Result<Payload, u64> {
        if raise
            && self.all_understand(REQUEST_VERSION, members)
            && let Some(raised) = Request::raised(&request, REQUEST_VERSION)
        {
            return Ok(raised.into());
        }
        let level = Request::version_of(&request);
        if level <= FIRST_LEVEL || self.all_understand(level, members) {
            return Ok(request);
        }
        let read = Request::decode(&request).expect("this node encoded it");
        let older = read.encode();
        match self.oldest(members) {
            Some((lowest, member)) if lowest < Request::version_of(&older) => Err(member),
            _ => Ok(older.into()),
        }
    }

    /// Notes that the store holds what older versions cannot load from a snapshot, and its settings.
    pub fn note_store(&self, store: &Store) {
        self.settings.publish(store);
        let mut held = self.held();
        if store.settings().is_some() {
            *held = held.max(REQUEST_VERSION);
        } else if store.keeps_versions() {
            *held = held.max(TRANSACTION_VERSION);
        }
    }

    /// Whether a node is known to be too old for the entries in the log.
    #[must_use]
    pub fn is_too_old(&self, node: NodeId) -> bool {
        let held = self.held();
        let known = self.find(node.0).and_then(|link| link.known_level());
        known.is_some_and(|level| level < *held)
    }

    /// Notes that these entries are in the log, so that older versions no longer open the data
    /// directory. Must be called before the entries are reported as written.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn note_entries(&self, entries: &[Entry]) -> std::io::Result<()> {
        for entry in entries {
            if let EntryBody::Command(request) = &entry.body {
                self.settings.note_logged(request);
            }
        }
        let level = entries.iter().map(level_of).max().unwrap_or(FIRST_LEVEL);
        if level <= FIRST_LEVEL || !self.disks.raise_layout(level.into())? {
            return Ok(());
        }
        let mut held = self.held();
        *held = level.max(*held);
        info!(parent: &self.span, "the log now contains entries of feature level {level}: versions of raftwerk that do \
             not understand them can no longer take part in the cluster or open this data \
             directory");
        Ok(())
    }

    /// Keeps the first release from opening the data directory, before a range raises the format of
    /// the log. Entries have done that already, unless the map came in a snapshot.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn note_ranges(&self) -> std::io::Result<()> {
        self.disks.raise_layout(identity::FORMAT).map(drop)
    }

    /// The last known level of each peer.
    fn levels(&self) -> Levels {
        let links = self.all().into_iter();
        let known = links.filter_map(|link| Some((link.id, link.known_level()?)));
        known.collect()
    }

    /// The highest level of entries that are in the log, or may soon be.
    fn held(&self) -> MutexGuard<'_, u8> {
        self.held.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Link {
    /// Its last known level; `None` if the node was never met.
    pub(super) fn known_level(&self) -> Option<u8> {
        Some(self.level.load(SeqCst)).filter(|level| *level > 0)
    }
}

fn level_of(entry: &Entry) -> u8 {
    match &entry.body {
        EntryBody::Command(request) => Request::version_of(request),
        EntryBody::Noop | EntryBody::Membership(_) => FIRST_LEVEL,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bulk::tests::rig;
    use crate::records::PeerDisks;
    use raftwerk_core::LogId;
    use raftwerk_disk::identity::{DataDir, FORMAT, Identity};
    use raftwerk_kv::{Command, Detail, Transaction};

    fn headers(level: &'static str) -> HeaderMap {
        HeaderMap::from_iter([(HEADER.parse().unwrap(), HeaderValue::from_static(level))])
    }

    fn members(ids: &[u64]) -> Members {
        Members::of_voters(ids.iter().copied().map(NodeId))
    }

    fn newest() -> Payload {
        let request = Request::tagged(9, 1, Command::put("x", "1"));
        request.encode_with(Detail::Revisions).into()
    }

    /// The peer that understands least decides. A peer that sends no level understands the first
    /// release.
    #[tokio::test]
    async fn nothing_above_the_lowest_level_is_proposed() {
        let rig = rig();
        let (peers, both) = (&rig.peers, members(&[1, 2]));
        let older = Request::decode(&newest()).unwrap().encode();
        assert_eq!(
            peers.in_common_form(newest(), &both, false).unwrap()[..],
            older
        );
        assert_eq!(peers.level(2), None, "not met");
        for sent in [HeaderMap::new(), headers("2"), headers("none")] {
            assert_eq!(peers.note_level(2, &sent), Ok(()));
            assert_eq!(peers.lowest_level(&both), FIRST_LEVEL);
            assert_eq!(
                peers.in_common_form(newest(), &both, false).unwrap()[..],
                older
            );
        }
        assert!(!peers.is_too_old(NodeId(2)), "the log holds nothing newer");
        peers.note_level(2, &headers("3")).unwrap();
        assert_eq!(
            peers.in_common_form(newest(), &both, false).unwrap(),
            newest()
        );
        assert_eq!(
            peers
                .in_common_form(older.clone().into(), &both, false)
                .unwrap()[..],
            older
        );
    }

    /// A transaction has no older form. A put has a newer one, which makes the store keep versions.
    #[tokio::test]
    async fn what_an_older_member_does_not_understand_waits_for_its_upgrade() {
        let rig = rig();
        let (peers, both) = (&rig.peers, members(&[1, 2]));
        let form = |command: Command, raise| {
            let request = Request::from(command).encode().into();
            let form = peers.in_common_form(request, &both, raise);
            form.map(|form| Request::version_of(&form))
        };
        let transaction = || Command::Transaction(Transaction::default());
        peers.note_level(2, &headers("3")).unwrap();
        assert_eq!(form(transaction(), true), Err(2));
        assert_eq!(form(Command::put("x", "1"), true), Ok(2));
        peers.note_level(2, &headers("4")).unwrap();
        assert_eq!(form(transaction(), false), Ok(4));
        assert_eq!(form(Command::put("x", "1"), false), Ok(2));
        assert_eq!(form(Command::put("x", "1"), true), Ok(2));
        let long = || Command::put("x", vec![0; raftwerk_kv::MAX_LONG_VALUE_BYTES]);
        assert_eq!(form(long(), true), Err(2));
        peers.note_level(2, &headers("5")).unwrap();
        assert_eq!(form(long(), true), Ok(5));
        assert_eq!(form(Command::put("x", "1"), true), Ok(5));
    }

    /// This holds from the first newer entry on, even if that is only proposed and not written yet.
    #[tokio::test]
    async fn older_nodes_are_refused_once_the_log_holds_newer_entries() {
        let rig = rig();
        let alone = members(&[1]);
        rig.peers.note_level(2, &HeaderMap::new()).unwrap();
        assert_eq!(
            rig.peers.in_common_form(newest(), &alone, false).unwrap(),
            newest()
        );
        let refused = rig.peers.note_level(2, &HeaderMap::new()).unwrap_err();
        assert!(refused.contains("upgrade node 2"), "{refused}");
        assert_eq!(crate::greet::short(&refused), refused, "it fits");
        assert!(rig.peers.is_too_old(NodeId(2)));
        assert_eq!(rig.peers.note_level(2, &headers("4")), Ok(()));
        assert!(!rig.peers.is_too_old(NodeId(2)));
    }

    /// The directory records what its log contains, and the levels of peers that are down.
    #[test]
    fn levels_outlive_the_process() {
        let place = tempfile::tempdir().unwrap();
        let open = || PeerDisks::new(DataDir::lock(place.path()).unwrap()).unwrap();
        let identity = Identity {
            format: FORMAT,
            cluster: "ab".to_string(),
            node: 1,
            disk: "1".to_string(),
            founders: vec![1],
        };
        let dir = DataDir::lock(place.path()).unwrap();
        dir.write_identity(&identity).unwrap();
        drop(dir);
        let disks = open();
        assert_eq!(
            (of_layout(disks.layout()), disks.levels()),
            (FIRST_LEVEL, Levels::new())
        );
        assert!(disks.raise_layout(3).unwrap() && !disks.raise_layout(3).unwrap());
        disks.meet(2, 5, |_| true).unwrap();
        let levels = disks.levels();
        assert_eq!(
            levels,
            [(2, FIRST_LEVEL)].into(),
            "as the first release left it"
        );
        disks.keep_levels(|| Levels::from([(2, 3)])).unwrap();
        drop(disks);
        let disks = open();
        assert_eq!(
            (of_layout(disks.layout()), disks.levels()),
            (3, Levels::from([(2, 3)]))
        );
    }

    #[tokio::test]
    async fn the_level_of_entries_is_that_of_their_format() {
        let id = LogId::new(1, 2);
        let entry = |command: Payload| Entry {
            id,
            body: EntryBody::Command(command),
        };
        let older = Request::from(Command::put("x", "1")).encode().into();
        assert_eq!(
            (level_of(&entry(older)), level_of(&entry(newest()))),
            (2, 3)
        );
    }
}
