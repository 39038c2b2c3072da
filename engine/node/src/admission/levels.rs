//! The feature level of a node: what it understands, as one number. It lets nodes of different
//! versions work together, so that a cluster can be upgraded node by node.
//!
//! | level | adds                                                                                |
//! |-------|-------------------------------------------------------------------------------------|
//! | 2     | everything in the first release                                                     |
//! | 3     | request format 3: sessions cache only the result detail that a client requested     |
//! | 4     | request format 4: transactions, leases, compaction; the store keeps past versions   |
//! | 5     | request format 5: settings (users, alarms, members, ranges), values of 1.5 MiB      |
//! | 6     | log format 3: all groups in one log (`raftwerk_disk::older_versions`);              |
//! |       | request format 6: keys of 16 KiB, imports (restoring a whole backup), larger        |
//! |       | values and transactions, key migrations; the leader compacts the history            |
//! | 7     | request format 7: the lease log, for leases that key migrations have copied;        |
//! |       | a summary of compacted deletions, so that idle watches can resume                   |
//! | 8     | request format 8: key migrations keep the history of other keys;                    |
//! |       | store digests, with which a leader compares its replicas                            |
//! |       | the leader checks the keys of a lease in log order (`access::LeaseGuard`)           |
//!
//! Each node sends its level when a connection is opened. The last known level of each peer is kept
//! in the data directory, so that a leader also knows the levels of members that are down. Then:
//!
//! - A leader proposes nothing above the lowest level of all members.
//! - A node whose log contains entries of a higher level rejects connections of older nodes, and
//!   sends nothing more on those that are open. A server always rejects peers below [`MIN_PEER_LEVEL`].
//! - For the same reason the layout of the data directory rises to that level: an older version
//!   does not open it.
//!
//! **To add something that older versions do not understand**: add a row, raise `LEVEL`, and write
//! the new form only if `require_if_supported` returns true. A new request format gets the number
//! of its level. A request that a member cannot read is rejected, and the error names the node that
//! has to be upgraded.

use super::HandshakeError;
use raftwerk_core::{Entry, EntryBody, Members, Payload};
use raftwerk_kv::{
    Command, IMPORT_VERSION, LEASE_LOG_VERSION, MIGRATED_VERSION, MigrationStep, REQUEST_VERSION,
    Request, Store, TRANSACTION_VERSION,
};
use raftwerk_wire::ids::NodeId;
use std::collections::BTreeMap;

const _: () = assert!(REQUEST_VERSION <= raftwerk_wire::newer::LEVEL);

/// The feature level of the first release.
pub const FIRST_LEVEL: u8 = 2;

/// The lowest level that a server accepts from a peer. Stored data of every level remains readable.
pub const MIN_PEER_LEVEL: u8 = 6;

/// The feature levels of this node, its peers and its log. A feature level is a number that says
/// which formats a version can read: level N reads request formats up to N.
#[derive(Clone, Debug)]
pub struct Levels {
    local_id: NodeId,
    local_level: u8,
    /// The last known level of each peer.
    peers: BTreeMap<NodeId, u8>,
    /// The minimum level for peers, because the log may contain entries of that level.
    required_level: u8,
}

impl Levels {
    /// Restores the levels of this node, its peers and its log.
    #[must_use]
    pub fn new(
        local_id: NodeId,
        local_level: u8,
        peers: BTreeMap<NodeId, u8>,
        required_level: u8,
    ) -> Levels {
        Levels {
            local_id,
            local_level,
            peers,
            required_level: required_level.max(FIRST_LEVEL),
        }
    }

    /// The level of this node or the last known level of a peer, or `None` if it never connected.
    #[must_use]
    pub fn of(&self, node: NodeId) -> Option<u8> {
        if node == self.local_id {
            return Some(self.local_level);
        }
        self.peers.get(&node).copied()
    }

    /// The peer levels, which the driver persists.
    #[must_use]
    pub fn peers(&self) -> &BTreeMap<NodeId, u8> {
        &self.peers
    }

    /// Records a peer's level from its handshake. Returns whether the stored levels must be
    /// rewritten. Call [`check`](Self::check) next.
    pub fn record_peer(&mut self, node: NodeId, level: u8) -> bool {
        self.peers.insert(node, level) != Some(level)
    }

    /// Forgets a node that is not a member.
    pub fn forget(&mut self, node: NodeId) {
        self.peers.remove(&node);
    }

    /// Checks that a peer can read the log, as far as its level is known.
    ///
    /// # Errors
    ///
    /// The peer is too old.
    pub fn check(&self, node: NodeId) -> Result<(), HandshakeError> {
        match self.peers.get(&node) {
            Some(&level) if level < self.required_level => Err(HandshakeError::TooOld {
                node,
                level,
                needed: self.required_level,
            }),
            _ => Ok(()),
        }
    }

    /// Records that the log has entries of this level. The driver persists this before it reports
    /// those entries as written.
    pub fn require(&mut self, level: u8) {
        self.required_level = self.required_level.max(level);
    }

    /// Raises the required level to what a snapshot of the store needs.
    pub fn require_for_store(&mut self, store: &Store) {
        self.require(store.request_version());
    }

    /// The lowest level among the members, and the ID of a member with that level. A member that
    /// never connected is assumed to run the first release.
    fn oldest(&self, members: &Members) -> Option<(u8, NodeId)> {
        let members = members.all().into_iter().map(NodeId::of_main_replica);
        let levels = members.map(|node| (self.of(node).unwrap_or(FIRST_LEVEL), node));
        levels.min()
    }

    /// Returns whether all members support this feature level. If so, the level becomes required,
    /// and older nodes are rejected from now on.
    fn require_if_supported(&mut self, level: u8, members: &Members) -> bool {
        // If the log already requires this level, there is no need to wait for a member whose level
        // is unknown: that member is rejected if it turns out to be older.
        let is_supported = level <= self.required_level
            || level <= self.oldest(members).map_or(FIRST_LEVEL, |(level, _)| level);
        if is_supported {
            self.require(level);
        }
        is_supported
    }

    /// A member whose level is unknown, if nothing else keeps this node from using `level`.
    fn unknown_blocker(&self, level: u8, members: &Members) -> Option<NodeId> {
        if level <= self.required_level || level > self.local_level {
            return None;
        }
        let mut unknown = None;
        for node in members.all().into_iter().map(NodeId::of_main_replica) {
            match self.of(node) {
                Some(known) if known < level => return None,
                Some(_) => {}
                None => unknown = Some(node),
            }
        }
        unknown
    }

    /// Checks that all members can read a request, and returns the request to propose.
    ///
    /// A store enables the features of a format when it first applies a request in that format. So
    /// if all members support a newer format than the store uses (`store_format`), the request is
    /// re-encoded in the newest such format that it may enable:
    ///
    /// - Format 6 (`IMPORT_VERSION`): any request.
    /// - Format 7 (`LEASE_LOG_VERSION`): a compaction or a key migration.
    /// - Format 8 (`MIGRATED_VERSION`): only a key migration.
    ///
    /// # Errors
    ///
    /// Returns the ID of the member with the lowest level, if that member cannot read the request.
    /// Below format 8, a key migration discards the history of all keys. So it cannot start if only
    /// a member of unknown level rules out that format, and the error is that member's ID.
    pub fn negotiate_format(
        &mut self,
        request: Payload,
        members: &Members,
        store_format: u8,
    ) -> Result<Payload, NodeId> {
        // Below `TRANSACTION_VERSION`, the store has no past versions to lose.
        if (TRANSACTION_VERSION..MIGRATED_VERSION).contains(&store_format)
            && starts_migration(&request)
            && let Some(member) = self.unknown_blocker(MIGRATED_VERSION, members)
        {
            return Err(member);
        }
        for format in [MIGRATED_VERSION, LEASE_LOG_VERSION, IMPORT_VERSION] {
            let request_may_enable = format < LEASE_LOG_VERSION
                || Request::is_migration(&request)
                || (format == LEASE_LOG_VERSION && Request::is_compaction(&request));
            // The local level is checked too: a leader that is removing itself is not a member.
            if format > store_format
                && format <= self.local_level
                && request_may_enable
                && self.require_if_supported(format, members)
                && let Some(upgraded) = Request::upgrade_format(&request, format)
            {
                return Ok(upgraded.into());
            }
        }
        let level = Request::version_of(&request);
        if self.require_if_supported(level, members) {
            return Ok(request);
        }
        Err(self
            .oldest(members)
            .map_or(self.local_id, |(_, member)| member))
    }
}

/// Whether a request is a store's first step of a key migration. Later steps must not be rejected,
/// or its keys would stay unavailable. Steps with ID 0 have no effect.
fn starts_migration(request: &[u8]) -> bool {
    Request::is_migration(request)
        && matches!(
            Request::decode(request).map(|request| request.command),
            Ok(Command::Migration {
                id: 1..,
                step: MigrationStep::Seal { .. } | MigrationStep::Receive { .. },
            })
        )
}

/// The highest level of these entries.
#[must_use]
pub fn level_of(entries: &[Entry]) -> u8 {
    let levels = entries.iter().map(|entry| match &entry.body {
        EntryBody::Command(request) => Request::version_of(request),
        EntryBody::Noop | EntryBody::Membership(_) => FIRST_LEVEL,
    });
    levels.max().unwrap_or(FIRST_LEVEL)
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_kv::{Detail, Keys, Transaction};
    use raftwerk_wire::ids::ReplicaId;

    /// The ID of the only other node.
    const PEER: NodeId = NodeId(2);

    /// The request format of a store that needs no upgrade at level 6.
    const STORE_FORMAT: u8 = 6;

    /// Node 1 at feature level 6, with no known peers. Level N can read request formats up to N.
    fn levels() -> Levels {
        levels_at(6)
    }

    fn levels_at(local_level: u8) -> Levels {
        let local_id = 1;
        Levels::new(NodeId(local_id), local_level, BTreeMap::new(), FIRST_LEVEL)
    }

    /// The format in which node 1 proposes a request, or the ID of a member that cannot read it.
    fn proposed_format(
        levels: &mut Levels,
        request: Vec<u8>,
        member_ids: &[u64],
        store_format: u8,
    ) -> Result<u8, NodeId> {
        let members = Members::of_voters(member_ids.iter().copied().map(ReplicaId));
        let entry = levels.negotiate_format(request.into(), &members, store_format);
        entry.map(|entry| Request::version_of(&entry))
    }

    fn format_3_request() -> Vec<u8> {
        Request::tagged(9, 1, Command::put("x", "1")).encode_with(Detail::Revisions)
    }

    /// A request of format 3 is rejected until the peer reports level 3. A peer that never
    /// connected may run the first release, which has level 2.
    #[test]
    fn nothing_above_the_lowest_level_is_proposed() {
        let mut levels = levels();
        assert_eq!(
            proposed_format(&mut levels, format_3_request(), &[1, PEER.0], STORE_FORMAT),
            Err(PEER)
        );
        assert_eq!(levels.of(PEER), None, "never connected");
        // Only the first report of a level changes the stored levels.
        assert!(levels.record_peer(PEER, 2) && !levels.record_peer(PEER, 2));
        assert_eq!(
            proposed_format(&mut levels, format_3_request(), &[1, PEER.0], STORE_FORMAT),
            Err(PEER)
        );
        assert_eq!(levels.check(PEER), Ok(()), "the log holds nothing newer");
        levels.record_peer(PEER, 3);
        assert_eq!(
            proposed_format(&mut levels, format_3_request(), &[1, PEER.0], STORE_FORMAT),
            Ok(3)
        );
    }

    /// The first write after the last upgrade also raises the format of the store.
    #[test]
    fn newer_formats_wait_for_all_members() {
        let mut levels = levels();
        let transaction = Command::Transaction(Transaction::default());
        let put = Command::put("x", "1");
        let large_put = Command::put("x", vec![0; raftwerk_kv::MAX_LARGE_VALUE_BYTES]);
        // Each case has the peer's level, the command, the store's format (0 for a new store), and
        // the proposed format. `Err(PEER)` means that the peer is too old for the command. A put
        // needs format 2, a transaction 4, and a large put 5. Each keeps that format, unless the
        // peer is at level 6 and the store has yet to be raised to format 6.
        for (level, command, store_format, expected) in [
            (3, &transaction, 0, Err(PEER)),
            (3, &put, 0, Ok(2)),
            (4, &transaction, 6, Ok(4)),
            (4, &put, 6, Ok(2)),
            (4, &put, 0, Ok(2)),
            (4, &large_put, 0, Err(PEER)),
            (5, &large_put, 0, Ok(5)),
            (5, &put, 5, Ok(2)),
            (6, &put, 0, Ok(6)),
            (6, &put, 5, Ok(6)),
            (6, &put, 6, Ok(2)),
        ] {
            levels.record_peer(PEER, level);
            let request = Request::from(command.clone()).encode();
            assert_eq!(
                proposed_format(&mut levels, request, &[1, PEER.0], store_format),
                expected,
                "{level}"
            );
        }
    }

    /// The store is at format 6. A plain put stays in its oldest format, a compaction may enable
    /// format 7, and a key migration may enable 7 or 8, as far as the peer's level allows.
    #[test]
    fn migrations_and_compactions_use_newer_formats() {
        let mut levels = levels_at(8);
        let put = Command::put("x", "1");
        // `void` is a key migration step that has no effect.
        let migration = Command::void();
        let compact = Command::Compact { revision: 2 };
        // Each case has the peer's level, the command, and the proposed format.
        for (level, command, expected) in [
            (7, &put, 2),
            (6, &migration, 6),
            (6, &compact, 4),
            (7, &migration, 7),
            (7, &compact, 7),
            (8, &compact, 7),
            (8, &migration, 8),
        ] {
            levels.record_peer(PEER, level);
            let request = Request::from(command.clone()).encode();
            assert_eq!(
                proposed_format(&mut levels, request, &[1, PEER.0], STORE_FORMAT),
                Ok(expected)
            );
        }
    }

    /// Node 3 has never connected.
    #[test]
    fn migration_does_not_discard_history_for_an_unknown_member() {
        let step = |step| Command::Migration { id: 1, step };
        let receive = step(MigrationStep::Receive {
            parts: vec![Keys::prefix(b"m")],
        });
        let seal = step(MigrationStep::Seal {
            parts: vec![Keys::prefix(b"m")],
            retires_source: false,
            source_anchor: b"a"[..].into(),
        });
        let abort = step(MigrationStep::Activate { revision: 2 });
        for (log_level, peer_level, command, store_format, expected) in [
            (6, 8, &seal, 6, Err(3)),
            (7, 8, &receive, 7, Err(3)),
            (6, 8, &receive, 0, Ok(6)),
            (6, 8, &abort, 6, Ok(6)),
            (6, 8, &Command::void(), 6, Ok(6)),
            (6, 7, &seal, 6, Ok(6)),
            (8, 8, &seal, 6, Ok(8)),
        ] {
            let mut levels = levels_at(8);
            levels.require(log_level);
            levels.record_peer(PEER, peer_level);
            let request = Request::from(command.clone()).encode();
            let format = proposed_format(&mut levels, request, &[1, PEER.0, 3], store_format);
            assert_eq!(format, expected.map_err(NodeId), "{command:?}");
        }
    }

    /// Node 1, the only member, proposes an entry of format 3. From then on it rejects a peer at
    /// level 2, even before that entry is written.
    #[test]
    fn older_nodes_are_refused_once_the_log_holds_newer_entries() {
        let mut levels = levels();
        levels.record_peer(PEER, 2);
        assert_eq!(
            proposed_format(&mut levels, format_3_request(), &[1], STORE_FORMAT),
            Ok(3)
        );
        let node = PEER;
        let level = 2;
        let needed = 3;
        assert_eq!(
            levels.check(PEER),
            Err(HandshakeError::TooOld {
                node,
                level,
                needed
            })
        );
        levels.record_peer(PEER, 4);
        assert_eq!(levels.check(PEER), Ok(()));
    }
}
