//! The feature level of a node: what it understands, as one number. It lets nodes of different
//! versions work together, so that a cluster can be upgraded node by node.
//!
//! | level | adds                                                                                |
//! |-------|-------------------------------------------------------------------------------------|
//! | 2     | everything in the first release                                                     |
//! | 3     | request format 3: a session keeps no more of an answer than its client asked for    |
//! | 4     | request format 4: transactions, leases, compaction; the store keeps past versions   |
//! | 5     | request format 5: settings (users, alarms, members, ranges), values of 1.5 MiB      |
//! | 6     | log format 3: all groups in one log (`raftwerk_disk::older_versions`);              |
//! |       | request format 6: keys of 16 KiB, imports (restoring a whole backup), larger        |
//! |       | values and transactions, hand-overs of keys; the leader compacts the history        |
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
//! - A node whose log contains entries of a higher level refuses connections of older nodes, and
//!   sends nothing more on those that are open. A server always refuses peers below [`MIN_PEER_LEVEL`].
//! - For the same reason the layout of the data directory rises to that level: an older version
//!   does not open it.
//!
//! **To add something that older versions do not understand**: add a row, raise `LEVEL`, and
//! write the new form only if `all_understand` it. A new request format gets the number of its
//! level. A request that a member cannot read is refused, and the error names the node that has to be
//! upgraded.

use super::Refusal;
use raftwerk_core::{Entry, EntryBody, Members, Payload};
use raftwerk_kv::{
    IMPORT_VERSION, LEASE_LOG_VERSION, MIGRATED_VERSION, REQUEST_VERSION, Request, Store,
};
use std::collections::BTreeMap;

const _: () = assert!(REQUEST_VERSION <= raftwerk_wire::newer::LEVEL);

/// The feature level of the first release.
pub const FIRST_LEVEL: u8 = 2;

/// The lowest level that a server accepts from a peer. Stored data of every level remains readable.
pub const MIN_PEER_LEVEL: u8 = 6;

/// The levels of a node, of its peers and of its log.
#[derive(Clone, Debug)]
pub struct Levels {
    me: u64,
    own: u8,
    /// The last known level of each peer that was met.
    peers: BTreeMap<u64, u8>,
    /// The level that peers need, because the log may contain entries of that level.
    held: u8,
}

impl Levels {
    /// Node `me` has the level `own`. The levels of its `peers` and that of its log are on record.
    #[must_use]
    pub fn new(me: u64, own: u8, peers: BTreeMap<u64, u8>, held: u8) -> Levels {
        Levels {
            me,
            own,
            peers,
            held: held.max(FIRST_LEVEL),
        }
    }

    /// The level of this node, or the last known one of a peer; `None` if the peer was never met.
    #[must_use]
    pub fn of(&self, node: u64) -> Option<u8> {
        if node == self.me {
            return Some(self.own);
        }
        self.peers.get(&node).copied()
    }

    /// What the driver records about the peers.
    #[must_use]
    pub fn peers(&self) -> &BTreeMap<u64, u8> {
        &self.peers
    }

    /// Notes the level of a peer that has just opened or accepted a connection. Returns whether the
    /// record is out of date. The driver goes on with [`check`](Self::check).
    pub fn note(&mut self, node: u64, level: u8) -> bool {
        self.peers.insert(node, level) != Some(level)
    }

    /// Forgets a node that is not a member.
    pub fn forget(&mut self, node: u64) {
        self.peers.remove(&node);
    }

    /// Checks that a node is not known to be too old for the entries in the log.
    ///
    /// # Errors
    /// It is too old.
    pub fn check(&self, node: u64) -> Result<(), Refusal> {
        match self.peers.get(&node) {
            Some(&level) if level < self.held => Err(Refusal::TooOld {
                node,
                level,
                needed: self.held,
            }),
            _ => Ok(()),
        }
    }

    /// Notes that the log has entries of this level. The driver records it before it reports them as
    /// written.
    pub fn hold(&mut self, level: u8) {
        self.held = self.held.max(level);
    }

    /// Notes that the store holds what older versions cannot load from a snapshot.
    pub fn note_store(&mut self, store: &Store) {
        self.hold(store.request_version());
    }

    /// The member that may have the lowest level, behind that level.
    fn oldest(&self, members: &Members) -> Option<(u8, u64)> {
        let members = members.all().into_iter();
        let levels = members.map(|node| (self.of(node.0).unwrap_or(FIRST_LEVEL), node.0));
        levels.min()
    }

    /// Whether all these members understand entries of this level. If so, nodes of a lower level
    /// are refused from now on.
    fn all_understand(&mut self, level: u8, members: &Members) -> bool {
        // What the log already holds does not wait for a member that was never met.
        let all = level <= self.held
            || level <= self.oldest(members).map_or(FIRST_LEVEL, |(level, _)| level);
        if all {
            self.hold(level);
        }
        all
    }

    /// Checks that all members understand a request, and raises it above the format of the store if
    /// possible. From format 6 on, the store keeps past versions and leaves compaction to the leader.
    /// Only compactions need format 7, and only key migrations format 8.
    ///
    /// # Errors
    /// Returns the oldest member if it cannot read the request.
    pub fn in_common_form(
        &mut self,
        request: Payload,
        members: &Members,
        store_format: u8,
    ) -> Result<Payload, u64> {
        for format in [MIGRATED_VERSION, LEASE_LOG_VERSION, IMPORT_VERSION] {
            // A leader that is removing itself is not among the members.
            if format > store_format
                && format <= self.own
                && (format < LEASE_LOG_VERSION
                    || Request::is_migration(&request)
                    || (format == LEASE_LOG_VERSION && Request::is_compaction(&request)))
                && self.all_understand(format, members)
                && let Some(raised) = Request::raised(&request, format)
            {
                return Ok(raised.into());
            }
        }
        let level = Request::version_of(&request);
        if self.all_understand(level, members) {
            return Ok(request);
        }
        Err(self.oldest(members).map_or(self.me, |(_, member)| member))
    }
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
    use raftwerk_core::NodeId;
    use raftwerk_kv::{Command, Detail, Transaction};

    fn levels() -> Levels {
        Levels::new(1, 6, BTreeMap::new(), FIRST_LEVEL)
    }

    /// The format in which node 1 proposes a request, if the nodes up to `last` are members.
    fn form(levels: &mut Levels, request: Vec<u8>, last: u64, store_format: u8) -> Result<u8, u64> {
        let members = Members::of_voters((1..=last).map(NodeId));
        let form = levels.in_common_form(request.into(), &members, store_format);
        form.map(|form| Request::version_of(&form))
    }

    fn with_detail() -> Vec<u8> {
        Request::tagged(9, 1, Command::put("x", "1")).encode_with(Detail::Revisions)
    }

    /// The peer that understands least decides. One that was never met may be of the first release.
    #[test]
    fn nothing_above_the_lowest_level_is_proposed() {
        let mut levels = levels();
        assert_eq!(form(&mut levels, with_detail(), 2, 6), Err(2));
        assert_eq!(levels.of(2), None, "not met");
        assert!(levels.note(2, 2) && !levels.note(2, 2));
        assert_eq!(form(&mut levels, with_detail(), 2, 6), Err(2));
        assert_eq!(levels.check(2), Ok(()), "the log holds nothing newer");
        levels.note(2, 3);
        assert_eq!(form(&mut levels, with_detail(), 2, 6), Ok(3));
    }

    /// The first write after the last upgrade also raises the format of the store.
    #[test]
    fn what_an_older_member_does_not_understand_waits_for_its_upgrade() {
        let mut levels = levels();
        let transaction = Command::Transaction(Transaction::default());
        let put = Command::put("x", "1");
        let long = Command::put("x", vec![0; raftwerk_kv::MAX_LONG_VALUE_BYTES]);
        for (level, command, store_format, expected) in [
            (3, &transaction, 0, Err(2)),
            (3, &put, 0, Ok(2)),
            (4, &transaction, 6, Ok(4)),
            (4, &put, 6, Ok(2)),
            (4, &put, 0, Ok(2)),
            (4, &long, 0, Err(2)),
            (5, &long, 0, Ok(5)),
            (5, &put, 5, Ok(2)),
            (6, &put, 0, Ok(6)),
            (6, &put, 5, Ok(6)),
            (6, &put, 6, Ok(2)),
        ] {
            levels.note(2, level);
            let request = Request::from(command.clone()).encode();
            assert_eq!(
                form(&mut levels, request, 2, store_format),
                expected,
                "{level}"
            );
        }
    }

    #[test]
    fn migrations_and_compactions_among_upgraded_members_are_raised() {
        let mut levels = Levels::new(1, 8, BTreeMap::new(), FIRST_LEVEL);
        let (put, step) = (Command::put("x", "1"), Command::void());
        let compact = Command::Compact { revision: 2 };
        for (level, command, expected) in [
            (7, &put, 2),
            (6, &step, 6),
            (6, &compact, 4),
            (7, &step, 7),
            (7, &compact, 7),
            (8, &compact, 7),
            (8, &step, 8),
        ] {
            levels.note(2, level);
            let request = Request::from(command.clone()).encode();
            assert_eq!(form(&mut levels, request, 2, 6), Ok(expected));
        }
    }

    /// This holds from the first newer entry on, even if that is only proposed and not written yet.
    #[test]
    fn older_nodes_are_refused_once_the_log_holds_newer_entries() {
        let mut levels = levels();
        levels.note(2, 2);
        assert_eq!(form(&mut levels, with_detail(), 1, 6), Ok(3));
        let (node, level, needed) = (2, 2, 3);
        assert_eq!(
            levels.check(2),
            Err(Refusal::TooOld {
                node,
                level,
                needed
            })
        );
        levels.note(2, 4);
        assert_eq!(levels.check(2), Ok(()));
    }
}
