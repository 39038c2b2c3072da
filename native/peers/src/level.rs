//! Exchanges versions and feature levels with peers, in the headers of the request that opens a
//! connection and of its response. Nothing is negotiated: a peer is either accepted or too old.
//!
//! Releases up to 0.10.0 send no version, and are too old.
//!
//! Each peer's last level is kept in `levels.json`, which also shows which peers have ever connected.

use crate::Links;
use crate::link::Link;
use crate::records::PeerRecords;
use crate::tasks::Tasks;
use axum::http::{HeaderMap, HeaderValue};
use parking_lot::Mutex;
use raftwerk_channels::settings::LocalSettings;
use raftwerk_core::{Entry, EntryBody};
use raftwerk_disk::identity::Levels;
use raftwerk_kv::{REQUEST_VERSION, Request};
use raftwerk_node::admission::HandshakeError;
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::newer::LEVEL;
use std::sync::Arc;
use tracing::{Span, info};

const _: () = assert!(REQUEST_VERSION <= LEVEL);

/// The feature level of the first release, which announced none.
pub(crate) const FIRST_LEVEL: u8 = 2;

/// The header that contains the sender's release.
const VERSION_HEADER: &str = "raftwerk-version";

/// The header that contains the level. Probes recognize a node by it.
pub(crate) const LEVEL_HEADER: &str = "raftwerk-level";

/// Sent only while authentication is enabled, with the revision of the cluster's settings. A new or
/// lagging node thus learns that it must reject unauthenticated requests, before its log says so.
const AUTH_HEADER: &str = "raftwerk-guarded";

/// The feature level that a peer announces: the newest log entry format that it can read.
fn announced_level(headers: &HeaderMap) -> u8 {
    let announced = headers
        .get(LEVEL_HEADER)
        .and_then(|value| value.to_str().ok());
    announced
        .and_then(|text| text.parse().ok())
        .unwrap_or(FIRST_LEVEL)
}

/// The last known feature levels of all linked peers.
pub struct PeerLevels {
    me: NodeId,
    /// Lock this before the links. It is held while links are removed, so that no level outlives
    /// its link.
    known: Mutex<Levels>,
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
        PeerLevels {
            me,
            known: Mutex::new(peer_levels),
            links,
            settings,
            records,
            tasks,
            span: Span::current(),
        }
    }

    /// Adds this node's version and feature level to the headers for a peer. If authentication is
    /// enabled, also adds the revision of the settings that say so.
    pub fn add_to(&self, headers: &mut HeaderMap) {
        let version = HeaderValue::from_static(env!("CARGO_PKG_VERSION"));
        headers.insert(VERSION_HEADER, version);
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
    /// The peer is too old.
    pub(crate) fn on_handshake(
        self: &Arc<Self>,
        id: NodeId,
        headers: &HeaderMap,
    ) -> Result<(), HandshakeError> {
        let mut levels = self.known.lock();
        // The peer was forgotten during the handshake.
        let Some(link) = self.links.find(id) else {
            return Ok(());
        };
        *link.version.lock() = headers.get(VERSION_HEADER).cloned();
        let auth_revision = headers
            .get(AUTH_HEADER)
            .and_then(|value| value.to_str().ok()?.parse().ok());
        // The peer omits the header while authentication is disabled. Passing 0 then does nothing.
        self.settings.on_auth_enabled(auth_revision.unwrap_or(0));
        let level = announced_level(headers);
        if levels.insert(id, level) != Some(level) {
            let this = Arc::clone(self);
            let current_levels = move || this.known.lock().clone();
            self.tasks
                .save_in_background(|records| records.save_levels(current_levels));
        }
        if !headers.contains_key(VERSION_HEADER) {
            return Err(HandshakeError::TooOld(id));
        }
        Ok(())
    }

    /// Removes these nodes' levels and links under one lock, so that a concurrent handshake cannot
    /// record a level for a node without a link. Returns the removed links.
    pub(crate) fn remove_with_links(&self, ids: &[NodeId]) -> Vec<Arc<Link>> {
        let mut levels = self.known.lock();
        levels.retain(|id, _| !ids.contains(id));
        self.links.remove(ids)
    }

    /// The level of this node, or a peer's last known level. `None` if the peer has never
    /// connected.
    #[must_use]
    pub fn of(&self, id: NodeId) -> Option<u8> {
        if id == self.me {
            return Some(LEVEL);
        }
        self.known.lock().get(&id).copied()
    }

    /// A peer's release, if it has connected since this node started.
    #[must_use]
    pub fn version_of(&self, id: NodeId) -> Option<HeaderValue> {
        self.links.find(id)?.version.lock().clone()
    }

    /// Inspects a command that a range (shard) has applied, in case it announces that
    /// authentication is enabled. The default group stores that setting, but may be lagging here.
    pub fn on_applied(&self, command: &[u8]) {
        self.settings.on_command(command);
    }

    /// Raises the data directory's format version (layout), so that a version that cannot read
    /// these entries does not open it. Must be called before the entries are acknowledged.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn on_entries_written(&self, entries: &[Entry]) -> std::io::Result<()> {
        let level = level_of(entries);
        if level <= FIRST_LEVEL || !self.records.raise_layout(level.into())? {
            return Ok(());
        }
        // A new directory has no earlier version to return to.
        if self.records.admission().has_started_empty() {
            return Ok(());
        }
        info!(parent: &self.span, "the log now contains entries of feature level {level}: \
                                   raftwerk versions below that level can no longer open this \
                                   data directory");
        Ok(())
    }
}

/// The highest level of these entries.
fn level_of(entries: &[Entry]) -> u8 {
    let levels = entries.iter().map(|entry| match &entry.body {
        EntryBody::Command(request) => Request::version_of(request),
        EntryBody::Noop | EntryBody::Membership(_) => FIRST_LEVEL,
    });
    levels.max().unwrap_or(FIRST_LEVEL)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::snapshot_transfer::tests::harness;
    use raftwerk_core::LogId;
    use raftwerk_disk::data_dir::DataDir;
    use raftwerk_disk::identity::{FORMAT, Identity};
    use raftwerk_kv::{Command, Detail};

    #[tokio::test]
    async fn only_a_peer_without_a_version_is_rejected() {
        let harness = harness();
        let levels = &harness.peers.levels;
        let peer = NodeId(2);
        let accept = |headers: &HeaderMap| levels.on_handshake(peer, headers);
        let too_old = Err(HandshakeError::TooOld(peer));
        assert_eq!(levels.of(peer), None);
        let mut headers = HeaderMap::new();
        assert_eq!(accept(&headers), too_old, "the first release");
        headers.insert(LEVEL_HEADER, 8.into());
        assert_eq!(accept(&headers), too_old, "0.10.0");
        headers.insert(VERSION_HEADER, HeaderValue::from_static("0.11.0"));
        assert_eq!(accept(&headers), Ok(()));

        let mut ours = HeaderMap::new();
        levels.add_to(&mut ours);
        assert_eq!(ours[VERSION_HEADER], env!("CARGO_PKG_VERSION"));
        assert_eq!(accept(&ours), Ok(()));
        assert_eq!(levels.of(peer), Some(LEVEL));
    }

    #[test]
    fn advice_for_an_old_peer_fits_in_a_close_frame() {
        let message = HandshakeError::TooOld(NodeId(u64::MAX)).to_string();
        let sent = crate::handshake::truncate_reason(&message);
        assert!(sent.ends_with("Its data is intact"), "{sent}");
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
