//! Exchanges feature levels with peers, and records them. The rules are those of [`Levels`].
//!
//! Each node sends its level in a header when a connection is opened, in the request and in the
//! response.

use super::Peers;
use crate::older_versions::UNNAMED_LEVEL;
use axum::http::{HeaderMap, HeaderValue};
use raftwerk_core::{Entry, Members, NodeId, Payload};
use raftwerk_kv::Store;
use raftwerk_node::admission::{FIRST_LEVEL, Levels, Refusal, level_of};
use raftwerk_wire::newer::LEVEL;
use std::sync::{Arc, MutexGuard, PoisonError};
use tracing::info;

/// The header that contains the level.
const HEADER: &str = "raftwerk-level";

/// While users are enabled, this header has the revision of the settings. So a node that is new or
/// was away does not admit everybody until it has caught up.
const GUARDED: &str = "raftwerk-guarded";

/// The level that a peer names in its headers.
pub(crate) fn named_in(headers: &HeaderMap) -> u8 {
    let named = headers.get(HEADER).and_then(|value| value.to_str().ok());
    named
        .and_then(|text| text.parse().ok())
        .unwrap_or(UNNAMED_LEVEL)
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
    pub(super) fn note_level(
        self: &Arc<Self>,
        id: u64,
        headers: &HeaderMap,
    ) -> Result<(), Refusal> {
        let mut levels = self.levels();
        if self.find(id).is_none() {
            return Ok(());
        }
        let guarded = headers
            .get(GUARDED)
            .and_then(|value| value.to_str().ok()?.parse().ok());
        self.settings.note_guarded(guarded.unwrap_or(0));
        if levels.note(id, named_in(headers)) {
            let peers = Arc::clone(self);
            self.in_background(move || peers.disks.keep_levels(|| peers.levels().peers().clone()));
        }
        levels.check(id)
    }

    /// The level of this node, or the last known one of a peer; `None` if the peer was never met.
    #[must_use]
    pub fn level(&self, id: u64) -> Option<u8> {
        self.levels().of(id)
    }

    /// The members of the cluster, or all known nodes while this one has not learned them.
    #[must_use]
    pub fn nodes(&self) -> Members {
        let members = self.contacts().members.clone();
        let ids = members.unwrap_or_else(|| self.ids().chain([self.hello.node.0]).collect());
        Members::of_voters(ids.into_iter().map(NodeId))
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
        self.levels().in_common_form(request, members, store_format)
    }

    /// Notes the level of a store that comes from a snapshot.
    pub fn note_store(&self, store: &Store) {
        self.levels().note_store(store);
    }

    /// Whether a node is known to be too old for the entries in the log.
    #[must_use]
    pub fn is_too_old(&self, node: NodeId) -> bool {
        self.levels().check(node.0).is_err()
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
        self.levels().hold(level);
        info!(parent: &self.span, "the log now contains entries of feature level {level}: versions of raftwerk that do \
             not understand them can no longer take part in the cluster or open this data \
             directory");
        Ok(())
    }

    /// Must be locked before the links, if both are.
    pub(super) fn levels(&self) -> MutexGuard<'_, Levels> {
        self.levels.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bulk::tests::rig;
    use raftwerk_core::{EntryBody, LogId};
    use raftwerk_disk::identity::{DataDir, FORMAT, Identity};
    use raftwerk_kv::{Command, Detail, Request};

    #[tokio::test]
    async fn a_peer_that_names_no_level_has_the_first() {
        let rig = rig();
        assert_eq!(rig.peers.level(2), None);
        let mut headers = HeaderMap::new();
        assert_eq!(rig.peers.note_level(2, &headers), Ok(()));
        assert_eq!(rig.peers.level(2), Some(FIRST_LEVEL));
        rig.peers.levels().hold(3);
        let refused = rig.peers.note_level(2, &headers).unwrap_err().to_string();
        assert_eq!(crate::greet::short(&refused), refused, "it fits");
        rig.peers.add_level(&mut headers);
        assert_eq!(rig.peers.note_level(2, &headers), Ok(()));
        assert_eq!(rig.peers.level(2), Some(LEVEL));
    }

    #[test]
    fn the_layout_of_the_directory_rises_to_the_level_of_its_entries() {
        let place = tempfile::tempdir().unwrap();
        let lock = || DataDir::lock(place.path()).unwrap();
        let open = || crate::records::PeerDisks::new(lock()).unwrap();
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
