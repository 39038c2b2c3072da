//! Exchanges feature levels with peers, and records them. The rules are those of [`Levels`].
//!
//! Each node sends its level in a header when a connection is opened, in the request and in the
//! response.

use crate::link::Link;
use crate::records::PeerDisks;
use crate::tasks::Tasks;
use crate::{Links, lock};
use axum::http::{HeaderMap, HeaderValue};
use raftwerk_channels::settings::LocalSettings;
use raftwerk_core::{Entry, Members, NodeId, Payload};
use raftwerk_kv::Store;
use raftwerk_node::admission::{FIRST_LEVEL, Levels, MIN_PEER_LEVEL, Refusal, level_of};
use raftwerk_wire::newer::LEVEL;
use std::sync::{Arc, Mutex};
use tracing::{Span, info};

/// The header that contains the level.
const HEADER: &str = "raftwerk-level";

/// While users are enabled, this header has the revision of the settings. So a node that is new or
/// was away does not admit everybody until it has caught up.
const GUARDED: &str = "raftwerk-guarded";

/// The level that a peer announces. The first release sends none.
fn named_in(headers: &HeaderMap) -> u8 {
    let named = headers.get(HEADER).and_then(|value| value.to_str().ok());
    named
        .and_then(|text| text.parse().ok())
        .unwrap_or(FIRST_LEVEL)
}

/// The feature levels of the nodes to which there is a link, and that of the log.
pub struct PeerLevels {
    /// Locked before the links, and held while links are removed, so that no level outlives its link.
    pub(crate) known: Mutex<Levels>,
    links: Arc<Links>,
    /// A handshake says whether users are enabled.
    settings: Arc<LocalSettings>,
    disks: Arc<PeerDisks>,
    tasks: Arc<Tasks>,
    span: Span,
}

impl PeerLevels {
    /// The levels that node `me` has on record.
    pub(crate) fn new(
        me: u64,
        links: Arc<Links>,
        settings: Arc<LocalSettings>,
        disks: Arc<PeerDisks>,
        tasks: Arc<Tasks>,
    ) -> PeerLevels {
        let mut known = disks.levels();
        known.retain(|id, _| links.find(*id).is_some());
        // The layout of a directory is the level of the entries in its log.
        let held = u8::try_from(disks.layout()).unwrap_or(LEVEL);
        PeerLevels {
            known: Mutex::new(Levels::new(me, LEVEL, known, held.max(MIN_PEER_LEVEL))),
            links,
            settings,
            disks,
            tasks,
            span: Span::current(),
        }
    }

    /// Adds this node's level to the headers for a peer.
    pub fn add_to(&self, headers: &mut HeaderMap) {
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
    pub(crate) fn note(self: &Arc<Self>, id: u64, headers: &HeaderMap) -> Result<(), Refusal> {
        let mut levels = lock(&self.known);
        if self.links.find(id).is_none() {
            return Ok(());
        }
        let guarded = headers
            .get(GUARDED)
            .and_then(|value| value.to_str().ok()?.parse().ok());
        self.settings.note_guarded(guarded.unwrap_or(0));
        if levels.note(id, named_in(headers)) {
            let this = Arc::clone(self);
            let all = move || lock(&this.known).peers().clone();
            self.tasks.record(|disks| disks.keep_levels(all));
        }
        levels.check(id)
    }

    /// Forgets the levels of these nodes together with their links, which it returns.
    pub(crate) fn forget(&self, ids: &[u64]) -> Vec<Arc<Link>> {
        let mut levels = lock(&self.known);
        ids.iter().for_each(|id| levels.forget(*id));
        self.links.remove(ids)
    }

    /// The level of this node, or the last known one of a peer; `None` if the peer was never met.
    #[must_use]
    pub fn of(&self, id: u64) -> Option<u8> {
        lock(&self.known).of(id)
    }

    /// See [`Levels::in_common_form`].
    ///
    /// # Errors
    /// There is no such form: names the oldest member.
    pub fn in_common_form(
        &self,
        request: Payload,
        members: &Members,
        store_format: u8,
    ) -> Result<Payload, u64> {
        lock(&self.known).in_common_form(request, members, store_format)
    }

    /// Notes an applied command of a range, which may report that authentication is enabled.
    pub fn note_applied(&self, command: &[u8]) {
        self.settings.note_command(command);
    }

    /// Notes the level of a store that comes from a snapshot.
    pub fn note_store(&self, store: &Store) {
        lock(&self.known).note_store(store);
    }

    /// Whether a node is known to be too old for the entries in the log.
    #[must_use]
    pub fn is_too_old(&self, node: NodeId) -> bool {
        lock(&self.known).check(node.0).is_err()
    }

    /// Notes that these entries are in the log, so that older versions no longer open the data
    /// directory. Must be called before the entries are reported as written.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn note_entries(&self, entries: &[Entry]) -> std::io::Result<()> {
        let level = level_of(entries);
        if level <= FIRST_LEVEL || !self.disks.raise_layout(level.into())? {
            return Ok(());
        }
        lock(&self.known).hold(level);
        info!(parent: &self.span, "the log now contains entries of feature level {level}: \
                                   raftwerk versions below that level can no longer join the \
                                   cluster or open this data directory");
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::snapshot_transfer::tests::rig;
    use raftwerk_core::{EntryBody, LogId};
    use raftwerk_disk::identity::{DataDir, FORMAT, Identity};
    use raftwerk_kv::{Command, Detail, Request};

    #[tokio::test]
    async fn an_unsupported_peer_is_told_the_upgrade_path() {
        let rig = rig();
        let levels = &rig.peers.levels;
        assert_eq!(levels.of(2), None);
        let mut headers = HeaderMap::new();
        assert!(levels.note(2, &headers).is_err());
        headers.insert(HEADER, 5.into());
        let refused = levels.note(2, &headers).unwrap_err().to_string();
        assert!(refused.contains("(d4c2f89d) first"), "{refused}");
        assert_eq!(crate::handshake::short(&refused), refused, "it fits");

        // The old level stays on record while the peer is down, and must not block writes.
        let members = Members::of_voters([1, 2, 3].map(NodeId));
        let put = Request::from(Command::put("x", "1")).encode();
        let entry = levels.in_common_form(put.into(), &members, 0).unwrap();
        assert_eq!(Request::version_of(&entry), MIN_PEER_LEVEL);

        headers.insert(HEADER, 6.into());
        assert_eq!(levels.note(2, &headers), Ok(()));
        levels.add_to(&mut headers);
        assert_eq!(levels.note(2, &headers), Ok(()));
        assert_eq!(levels.of(2), Some(LEVEL));
    }

    #[test]
    fn the_layout_of_the_directory_rises_to_the_level_of_its_entries() {
        let place = tempfile::tempdir().unwrap();
        let lock = || DataDir::lock(place.path()).unwrap();
        let open = || PeerDisks::new(lock()).unwrap();
        let identity = Identity {
            format: FORMAT,
            cluster: "ab".to_string(),
            node: 1,
            disk: "1".to_string(),
            founders: vec![1],
        };
        lock().write_identity(&identity).unwrap();
        let request = Request::tagged(9, 1, Command::put("x", "1"));
        let level = level_of(&[Entry {
            id: LogId::new(1, 2),
            body: EntryBody::Command(request.encode_with(Detail::Revisions).into()),
        }]);
        assert!(open().raise_layout(level.into()).unwrap());
        assert!(!open().raise_layout(level.into()).unwrap());
        assert_eq!(open().layout(), 3);
    }
}
