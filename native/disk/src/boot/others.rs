//! Whether another node could restore what the log of this node has lost (trap D3).
//!
//! Another voter could: it may lead, and a leader sends what is missing. A learner could not, since
//! it is never elected. So the newest known membership decides. It comes from the intact part of
//! the log, from the snapshot, or from `members.json` in the data directory, which exists for this
//! case, because the other two may be what was lost. Only if none of them names any members (in a
//! directory of an earlier version) does it matter whether the address of another node is known.

use raftwerk_core::{Entry, EntryBody, Index, Members, Membership, NodeId, SnapshotMeta};

/// What is known about the other nodes before the log is read.
#[derive(Clone, Debug)]
pub struct Others {
    /// This node.
    pub me: NodeId,
    /// The newest committed members that an earlier run recorded.
    pub noted: Option<Membership>,
    /// Whether the address of any other node is known.
    pub addresses: bool,
}

impl Others {
    /// Whether no other node could restore the entries from `cut` on. Check this before they are
    /// cut off. The newest members may be named in one of those entries, which may be committed or
    /// not. So this is true if there is no other voter either with those entries or without them.
    /// What is left after the cut gives the same answer, at this start and at later ones.
    pub fn cannot_restore(
        &self,
        entries: &[Entry],
        cut: Index,
        snapshot: Option<&SnapshotMeta>,
    ) -> bool {
        let left = entries.partition_point(|entry| entry.id.index < cut);
        self.none_votes(entries, snapshot) || self.none_votes(&entries[..left], snapshot)
    }

    /// Whether no other node votes, as far as this one knows.
    pub fn none_votes(&self, entries: &[Entry], snapshot: Option<&SnapshotMeta>) -> bool {
        let logged = entries.iter().rev().find_map(named);
        let covered = snapshot.map(|meta| (meta.membership.index(), &meta.membership.members));
        let noted = self.noted.as_ref();
        let noted = noted.map(|noted| (noted.index(), &noted.members));
        let known = [covered, logged, noted].into_iter().flatten();
        match known.max_by_key(|(index, _)| *index) {
            Some((_, members)) => is_only_voter(self.me, members),
            None => !self.addresses,
        }
    }
}

/// The members that an entry names.
fn named(entry: &Entry) -> Option<(Index, &Members)> {
    match &entry.body {
        EntryBody::Membership(members) => Some((entry.id.index, members)),
        EntryBody::Noop | EntryBody::Command(_) => None,
    }
}

/// Whether it is the only voter, in both halves of a joint change.
fn is_only_voter(me: NodeId, members: &Members) -> bool {
    let mut all = members.all().into_iter();
    members.is_voter(me) && !all.any(|node| node != me && members.is_voter(node))
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_core::LogId;

    fn members(voters: &[u64], learners: &[u64]) -> Members {
        Members {
            learners: learners.iter().copied().map(NodeId).collect(),
            ..Members::of_voters(voters.iter().copied().map(NodeId))
        }
    }

    fn membership(index: u64, voters: &[u64], learners: &[u64]) -> Membership {
        Membership {
            id: LogId::new(1, index),
            members: members(voters, learners),
        }
    }

    fn entry(index: u64, voters: &[u64], learners: &[u64]) -> Entry {
        Entry {
            id: LogId::new(1, index),
            body: EntryBody::Membership(members(voters, learners).into()),
        }
    }

    fn snapshot(index: u64, voters: &[u64]) -> SnapshotMeta {
        SnapshotMeta {
            last: LogId::new(1, index + 5),
            membership: membership(index, voters, &[]),
            ..SnapshotMeta::default()
        }
    }

    fn others(noted: Option<Membership>, addresses: bool) -> Others {
        let me = NodeId(1);
        Others {
            me,
            noted,
            addresses,
        }
    }

    /// Addresses do not matter if the members are known.
    #[test]
    fn voters_decide_and_neither_learners_nor_addresses() {
        for addresses in [false, true] {
            let unknown = others(None, addresses);
            assert!(!unknown.none_votes(&[entry(1, &[1, 2, 3], &[])], None));
            assert!(unknown.none_votes(&[entry(1, &[1], &[])], None));
            assert!(unknown.none_votes(&[entry(1, &[1], &[2, 3])], None));
            assert!(
                !unknown.none_votes(&[entry(1, &[2], &[1])], None),
                "a learner"
            );
            assert!(!unknown.none_votes(&[], Some(&snapshot(7, &[1, 2, 3]))));
            let noted = others(Some(membership(3, &[1, 2], &[])), addresses);
            assert!(!noted.none_votes(&[], None));
            let mut joint = members(&[1], &[]);
            joint.outgoing = vec![NodeId(1), NodeId(2)];
            let leaving = Entry {
                id: LogId::new(1, 9),
                body: EntryBody::Membership(joint.into()),
            };
            assert!(!unknown.none_votes(&[leaving], None), "both halves vote");
        }
        assert!(others(None, false).none_votes(&[], None));
        assert!(!others(None, true).none_votes(&[], None));
    }

    /// A second voter that is named only in the entries that are cut may never have heard of this
    /// cluster.
    #[test]
    fn who_is_named_only_in_what_is_cut_can_give_nothing() {
        let log = [
            entry(1, &[1], &[]),
            entry(6, &[1], &[2]),
            entry(9, &[1, 2], &[]),
        ];
        let only = others(Some(membership(6, &[1], &[2])), true);
        assert!(!only.none_votes(&log, None));
        assert!(only.cannot_restore(&log, Index(7), None));
        assert!(only.cannot_restore(&log, Index(0), None));
        assert!(only.cannot_restore(&log, Index(7), Some(&snapshot(1, &[1]))));
        let both = others(Some(membership(9, &[1, 2], &[])), false);
        assert!(!both.cannot_restore(&log, Index(7), None));
        // If the cut drops the removal of the other nodes, they still cannot help.
        let log = [entry(1, &[1, 2], &[]), entry(9, &[1], &[])];
        assert!(others(None, true).cannot_restore(&log, Index(7), None));
    }

    /// The entry that named them may be among those that were lost.
    #[test]
    fn the_newest_members_count() {
        let (one, three) = (&[1][..], &[1, 2, 3][..]);
        for (older, newer, alone) in [(one, three, false), (three, one, true)] {
            let noted = others(Some(membership(9, newer, &[])), false);
            assert_eq!(noted.none_votes(&[entry(1, older, &[])], None), alone);
            assert_eq!(noted.none_votes(&[], Some(&snapshot(4, older))), alone);
            let noted = others(Some(membership(2, older, &[])), false);
            let log = [entry(1, older, &[]), entry(8, newer, &[])];
            assert_eq!(noted.none_votes(&log, None), alone);
            assert_eq!(noted.none_votes(&log, Some(&snapshot(1, older))), alone);
            assert_eq!(noted.none_votes(&[], Some(&snapshot(8, newer))), alone);
        }
    }
}
