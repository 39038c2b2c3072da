//! Exchanges feature levels with peers, and records them. The rules are those of [`Levels`].
//!
//! Each node sends its level in a header when a connection is opened, in the request and in the
//! response.

use crate::Links;
use crate::link::Link;
use crate::records::PeerRecords;
use crate::tasks::Tasks;
use axum::http::{HeaderMap, HeaderValue};
use parking_lot::Mutex;
use raftwerk_channels::settings::LocalSettings;
use raftwerk_core::{Entry, Members, Payload};
use raftwerk_kv::Store;
use raftwerk_node::admission::{FIRST_LEVEL, HandshakeError, Levels, MIN_PEER_LEVEL, level_of};
use raftwerk_wire::ids::{NodeId, ReplicaId};
use raftwerk_wire::newer::LEVEL;
use std::sync::Arc;
use tracing::{Span, info};

/// The header that contains the level.
pub(crate) const LEVEL_HEADER: &str = "raftwerk-level";

/// Sent only while authentication is enabled, with the revision of the cluster's settings. A new or
/// lagging node thus learns that it must reject unauthenticated requests, before its log says so.
const AUTH_HEADER: &str = "raftwerk-guarded";

/// The feature level that a peer announces: the newest log entry format that it can read. The
/// first release sends none.
fn announced_level(headers: &HeaderMap) -> u8 {
    let announced = headers
        .get(LEVEL_HEADER)
        .and_then(|value| value.to_str().ok());
    announced
        .and_then(|text| text.parse().ok())
        .unwrap_or(FIRST_LEVEL)
}

/// The feature levels of all linked peers, and of the local log.
pub struct PeerLevels {
    /// Lock this before the links. It is held while links are removed, so that no level outlives
    /// its link.
    pub(crate) known: Mutex<Levels>,
    links: Arc<Links>,
    /// Provides the authentication state for handshakes.
    settings: Arc<LocalSettings>,
    records: Arc<PeerRecords>,
    tasks: Arc<Tasks>,
    span: Span,
}

impl PeerLevels {
    /// Loads the levels that node `me` has recorded.
    pub(crate) fn new(
        me: NodeId,
        links: Arc<Links>,
        settings: Arc<LocalSettings>,
        records: Arc<PeerRecords>,
        tasks: Arc<Tasks>,
    ) -> PeerLevels {
        let mut peer_levels = records.levels();
        peer_levels.retain(|id, _| links.find(*id).is_some());
        // A feature level is the newest log entry format that a node can read. The data directory's
        // format version (layout) is the highest level among its entries, so peers need that level.
        let level_of_log = u8::try_from(records.layout()).unwrap_or(LEVEL);
        let required_level = level_of_log.max(MIN_PEER_LEVEL);
        PeerLevels {
            known: Mutex::new(Levels::new(me, LEVEL, peer_levels, required_level)),
            links,
            settings,
            records,
            tasks,
            span: Span::current(),
        }
    }

    /// Adds this node's feature level to the headers for a peer. If authentication is enabled, also
    /// adds the revision of the settings that say so.
    pub fn add_to(&self, headers: &mut HeaderMap) {
        headers.insert(LEVEL_HEADER, HeaderValue::from(u16::from(LEVEL)));
        let settings = self.settings.get();
        if settings.access.enabled {
            headers.insert(AUTH_HEADER, HeaderValue::from(settings.revision));
        }
    }

    /// Reads the headers of a peer that has just opened or accepted a connection. Records its
    /// feature level (the newest log entry format that it can read), and whether it says that
    /// authentication is enabled.
    ///
    /// # Errors
    /// The peer is too old for the entries in the log.
    pub(crate) fn on_handshake(
        self: &Arc<Self>,
        id: NodeId,
        headers: &HeaderMap,
    ) -> Result<(), HandshakeError> {
        let mut levels = self.known.lock();
        // The peer was forgotten during the handshake.
        if self.links.find(id).is_none() {
            return Ok(());
        }
        let auth_revision = headers
            .get(AUTH_HEADER)
            .and_then(|value| value.to_str().ok()?.parse().ok());
        // The peer omits the header while authentication is disabled. Passing 0 then does nothing.
        self.settings.on_auth_enabled(auth_revision.unwrap_or(0));
        let has_changed = levels.record_peer(id, announced_level(headers));
        if has_changed {
            let this = Arc::clone(self);
            let current_levels = move || this.known.lock().peers().clone();
            self.tasks
                .save_in_background(|records| records.save_levels(current_levels));
        }
        levels.check(id)
    }

    /// Removes these nodes' levels and links under one lock, so that a concurrent handshake cannot
    /// record a level for a node without a link. Returns the removed links.
    pub(crate) fn remove_with_links(&self, ids: &[NodeId]) -> Vec<Arc<Link>> {
        let mut levels = self.known.lock();
        ids.iter().for_each(|id| levels.forget(*id));
        self.links.remove(ids)
    }

    /// The level of this node, or a peer's last known level. `None` if the peer has never
    /// connected.
    #[must_use]
    pub fn of(&self, id: NodeId) -> Option<u8> {
        self.known.lock().of(id)
    }

    /// Re-encodes a request so that all members can read it. See [`Levels::negotiate_format`].
    ///
    /// # Errors
    /// No such encoding exists. Returns the ID of the member with the oldest version.
    pub fn encode_for_members(
        &self,
        request: Payload,
        members: &Members,
        store_format: u8,
    ) -> Result<Payload, NodeId> {
        self.known
            .lock()
            .negotiate_format(request, members, store_format)
    }

    /// Inspects a command that a range (shard) has applied, in case it announces that
    /// authentication is enabled. The default group stores that setting, but may be lagging here.
    pub fn on_applied(&self, command: &[u8]) {
        self.settings.on_command(command);
    }

    /// Records the feature level of a store that was loaded from a snapshot.
    pub fn on_snapshot_loaded(&self, store: &Store) {
        self.known.lock().require_for_store(store);
    }

    /// Whether a node is known to be too old for the entries in the log.
    #[must_use]
    pub fn is_too_old(&self, node: ReplicaId) -> bool {
        self.known
            .lock()
            .check(NodeId::of_main_replica(node))
            .is_err()
    }

    /// Locks out the Raftwerk versions that are too old to read these entries. Such a version can
    /// then neither connect as a peer, nor open the data directory, whose format version (layout)
    /// is raised. Must be called before the entries are acknowledged.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn on_entries_written(&self, entries: &[Entry]) -> std::io::Result<()> {
        let level = level_of(entries);
        if level <= FIRST_LEVEL || !self.records.raise_layout(level.into())? {
            return Ok(());
        }
        self.known.lock().require(level);
        // A new directory has no earlier version to return to.
        if self.records.admission().has_started_empty() {
            return Ok(());
        }
        info!(parent: &self.span, "the log now contains entries of feature level {level}: \
                                   raftwerk versions below that level can no longer join the \
                                   cluster or open this data directory");
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::snapshot_transfer::tests::harness;
    use raftwerk_core::{EntryBody, LogId};
    use raftwerk_disk::identity::{DataDir, FORMAT, Identity};
    use raftwerk_kv::{Command, Detail, Request};

    #[tokio::test]
    async fn unsupported_peer_is_told_upgrade_path() {
        let harness = harness();
        let levels = &harness.peers.levels;
        assert_eq!(levels.of(NodeId(2)), None);
        let mut headers = HeaderMap::new();
        // A peer without the level header runs the first release, which is too old.
        assert!(levels.on_handshake(NodeId(2), &headers).is_err());
        // Level 5 is below the oldest supported level, so the error names a commit to upgrade to
        // first.
        headers.insert(LEVEL_HEADER, 5.into());
        let message = levels
            .on_handshake(NodeId(2), &headers)
            .unwrap_err()
            .to_string();
        assert!(message.contains("(d4c2f89d) first"), "{message}");
        assert_eq!(
            crate::handshake::truncate_reason(&message),
            message,
            "the message should fit in a close frame"
        );

        // Level 5 stays recorded for the rejected peer, but must not block writes. They use the
        // oldest supported format. The store is new, so it has applied no request of any format.
        let members = Members::of_voters([1, 2, 3].map(ReplicaId));
        let put = Request::from(Command::put("x", "1")).encode();
        let store_format = 0;
        let entry = levels
            .encode_for_members(put.into(), &members, store_format)
            .unwrap();
        assert_eq!(Request::version_of(&entry), MIN_PEER_LEVEL);

        // The peer is upgraded to the oldest supported level, and then to this node's level.
        headers.insert(LEVEL_HEADER, u16::from(MIN_PEER_LEVEL).into());
        assert_eq!(levels.on_handshake(NodeId(2), &headers), Ok(()));
        levels.add_to(&mut headers);
        assert_eq!(levels.on_handshake(NodeId(2), &headers), Ok(()));
        assert_eq!(levels.of(NodeId(2)), Some(LEVEL));
    }

    #[test]
    fn layout_rises_to_level_of_entries() {
        let temp = tempfile::tempdir().unwrap();
        let lock = || DataDir::lock(temp.path()).unwrap();
        let open = || PeerRecords::new(lock()).unwrap();
        let identity = Identity {
            format: FORMAT,
            cluster: "ab".to_string(),
            node: NodeId(1),
            disk: "1".to_string(),
            initial_members: vec![NodeId(1)],
        };
        lock().write_identity(&identity).unwrap();
        // Any entry in a newer format will do. A session's request that is encoded with a `Detail`
        // option needs feature level 3.
        let session = 9;
        let sequence = 1;
        let request = Request::tagged(session, sequence, Command::put("x", "1"));
        let level = level_of(&[Entry {
            id: LogId::new(1, 2),
            body: EntryBody::Command(request.encode_with(Detail::Revisions).into()),
        }]);
        // The directory's format version (layout) rises once, and stays raised after reopening.
        let was_raised = open().raise_layout(level.into()).unwrap();
        let was_raised_again = open().raise_layout(level.into()).unwrap();
        assert!(was_raised && !was_raised_again);
        assert_eq!(open().layout(), 3);
    }
}
