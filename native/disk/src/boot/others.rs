//! Decides whether another node could restore entries that this node has lost.
//!
//! Only a voter can, because it has to become leader to send them. So the newest known membership
//! decides. It comes from the intact part of the log, the snapshot, or `members.json`, which exists
//! for the case that both are lost. A directory from an older version may have none of these. Then
//! any known peer address counts as another voter.

use raftwerk_core::{Entry, EntryBody, Index, Members, Membership, SnapshotMeta};
use raftwerk_wire::ids::ReplicaId;

/// What is known about the other nodes before the log is read.
#[derive(Clone, Debug)]
pub struct OtherNodes {
    /// This node.
    pub me: ReplicaId,
    /// The newest committed membership in `members.json`.
    pub recorded_membership: Option<Membership>,
    /// Whether the address of any other node is known.
    pub has_peer_addresses: bool,
}

impl OtherNodes {
    /// Whether no other node could restore the entries from index `cut` on, because this node may
    /// be the only voter. Call this before truncating.
    ///
    /// Those entries may contain a membership change, and it is unknown whether that was committed.
    /// So both memberships are checked: the one with those entries, and the one without them, which
    /// is also what later starts see once the log is truncated.
    pub fn cannot_restore(
        &self,
        entries: &[Entry],
        cut: Index,
        snapshot: Option<&SnapshotMeta>,
    ) -> bool {
        let kept = entries.partition_point(|entry| entry.id.index < cut);
        self.is_sole_voter(entries, snapshot) || self.is_sole_voter(&entries[..kept], snapshot)
    }

    /// Whether this node is the only voter in the newest known membership.
    pub fn is_sole_voter(&self, entries: &[Entry], snapshot: Option<&SnapshotMeta>) -> bool {
        match self.newest_members(entries, snapshot) {
            Some(members) => is_only_voter(self.me, members),
            None => !self.has_peer_addresses,
        }
    }

    /// The newest known membership.
    pub(crate) fn newest_members<'a>(
        &'a self,
        entries: &'a [Entry],
        snapshot: Option<&'a SnapshotMeta>,
    ) -> Option<&'a Members> {
        let from_log = entries.iter().rev().find_map(membership_in);
        let from_snapshot =
            snapshot.map(|meta| (meta.membership.index(), &meta.membership.members));
        let recorded = self.recorded_membership.as_ref();
        let recorded = recorded.map(|recorded| (recorded.index(), &recorded.members));
        let known = [from_snapshot, from_log, recorded].into_iter().flatten();
        known
            .max_by_key(|(index, _)| *index)
            .map(|(_, members)| members)
    }
}

/// The index and members of a membership entry.
fn membership_in(entry: &Entry) -> Option<(Index, &Members)> {
    match &entry.body {
        EntryBody::Membership(members) => Some((entry.id.index, members)),
        EntryBody::Noop | EntryBody::Command(_) => None,
    }
}

/// Whether `me` is the only voter, counting both configurations of a joint consensus.
fn is_only_voter(me: ReplicaId, members: &Members) -> bool {
    let mut all = members.all().into_iter();
    members.is_voter(me) && !all.any(|node| node != me && members.is_voter(node))
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_core::LogId;

    fn members(voters: &[u64], learners: &[u64]) -> Members {
        Members {
            learners: learners.iter().copied().map(ReplicaId).collect(),
            ..Members::of_voters(voters.iter().copied().map(ReplicaId))
        }
    }

    fn membership(index: u64, voters: &[u64], learners: &[u64]) -> Membership {
        Membership {
            id: LogId::new(1, index),
            members: members(voters, learners),
        }
    }

    /// A membership entry with these voters and learners.
    fn entry(index: u64, voters: &[u64], learners: &[u64]) -> Entry {
        Entry {
            id: LogId::new(1, index),
            body: EntryBody::Membership(members(voters, learners).into()),
        }
    }

    /// A snapshot whose membership entry has this index and these voters.
    fn snapshot(index: u64, voters: &[u64]) -> SnapshotMeta {
        SnapshotMeta {
            last: LogId::new(1, index + 5),
            membership: membership(index, voters, NO_LEARNERS),
            ..SnapshotMeta::default()
        }
    }

    // Values for the `addresses` argument of `others`.
    const HAS_ADDRESSES: bool = true;
    const NO_ADDRESSES: bool = false;

    const NO_LEARNERS: &[u64] = &[];
    const NO_SNAPSHOT: Option<&SnapshotMeta> = None;

    /// Node 1's knowledge: the content of `members.json`, and whether it has any peer address.
    fn others(recorded: Option<Membership>, addresses: bool) -> OtherNodes {
        let me = ReplicaId(1);
        OtherNodes {
            me,
            recorded_membership: recorded,
            has_peer_addresses: addresses,
        }
    }

    /// Addresses do not matter if the members are known.
    #[test]
    fn only_voters_can_restore_data() {
        for addresses in [false, true] {
            let unknown = others(None, addresses);
            assert!(!unknown.is_sole_voter(&[entry(1, &[1, 2, 3], NO_LEARNERS)], NO_SNAPSHOT));
            assert!(unknown.is_sole_voter(&[entry(1, &[1], NO_LEARNERS)], NO_SNAPSHOT));
            assert!(unknown.is_sole_voter(&[entry(1, &[1], &[2, 3])], NO_SNAPSHOT));
            assert!(
                !unknown.is_sole_voter(&[entry(1, &[2], &[1])], NO_SNAPSHOT),
                "a learner"
            );
            assert!(!unknown.is_sole_voter(&[], Some(&snapshot(7, &[1, 2, 3]))));
            let recorded = others(Some(membership(3, &[1, 2], NO_LEARNERS)), addresses);
            assert!(!recorded.is_sole_voter(&[], NO_SNAPSHOT));
            let mut joint = members(&[1], &[]);
            joint.outgoing = vec![ReplicaId(1), ReplicaId(2)];
            let leaving = Entry {
                id: LogId::new(1, 9),
                body: EntryBody::Membership(joint.into()),
            };
            assert!(
                !unknown.is_sole_voter(&[leaving], NO_SNAPSHOT),
                "outgoing voters count"
            );
        }
        // Without any known membership, a peer address counts as another voter.
        assert!(others(None, NO_ADDRESSES).is_sole_voter(&[], NO_SNAPSHOT));
        assert!(!others(None, HAS_ADDRESSES).is_sole_voter(&[], NO_SNAPSHOT));
    }

    /// A voter that is added only in the truncated entries may never have joined the cluster.
    #[test]
    fn voter_added_in_truncated_entries_cannot_restore() {
        let log = [
            entry(1, &[1], NO_LEARNERS),
            entry(6, &[1], &[2]),
            entry(9, &[1, 2], NO_LEARNERS),
        ];
        // Node 2 becomes a learner at index 6, and a voter at index 9. The log is truncated between
        // the two. If only the first change is known to be committed, node 2 cannot help.
        let truncate_from = Index(7);
        let saw_learner = others(Some(membership(6, &[1], &[2])), HAS_ADDRESSES);
        assert!(!saw_learner.is_sole_voter(&log, NO_SNAPSHOT));
        assert!(saw_learner.cannot_restore(&log, truncate_from, NO_SNAPSHOT));
        assert!(saw_learner.cannot_restore(&log, Index(0), NO_SNAPSHOT));
        assert!(saw_learner.cannot_restore(&log, truncate_from, Some(&snapshot(1, &[1]))));
        // If the promotion is known to be committed, node 2 is a voter even without that entry.
        let saw_voter = others(Some(membership(9, &[1, 2], NO_LEARNERS)), NO_ADDRESSES);
        assert!(!saw_voter.cannot_restore(&log, truncate_from, NO_SNAPSHOT));
        // If the truncated entries remove the other voters, those cannot help either.
        let log = [entry(1, &[1, 2], NO_LEARNERS), entry(9, &[1], NO_LEARNERS)];
        assert!(others(None, HAS_ADDRESSES).cannot_restore(&log, truncate_from, NO_SNAPSHOT));
    }

    /// The newest membership wins, whether it is in the log, the snapshot or `members.json`.
    #[test]
    fn newest_membership_decides() {
        let one = &[1][..];
        let three = &[1, 2, 3][..];
        for (older, newer, is_sole_voter) in [(one, three, false), (three, one, true)] {
            let recorded = others(Some(membership(9, newer, NO_LEARNERS)), NO_ADDRESSES);
            assert_eq!(
                recorded.is_sole_voter(&[entry(1, older, NO_LEARNERS)], NO_SNAPSHOT),
                is_sole_voter
            );
            assert_eq!(
                recorded.is_sole_voter(&[], Some(&snapshot(4, older))),
                is_sole_voter
            );
            let recorded = others(Some(membership(2, older, NO_LEARNERS)), NO_ADDRESSES);
            let log = [entry(1, older, NO_LEARNERS), entry(8, newer, NO_LEARNERS)];
            assert_eq!(recorded.is_sole_voter(&log, NO_SNAPSHOT), is_sole_voter);
            assert_eq!(
                recorded.is_sole_voter(&log, Some(&snapshot(1, older))),
                is_sole_voter
            );
            assert_eq!(
                recorded.is_sole_voter(&[], Some(&snapshot(8, newer))),
                is_sole_voter
            );
        }
    }
}
