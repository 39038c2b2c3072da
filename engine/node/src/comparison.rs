//! Compares the replicas of a group, to detect faulty RAM and bugs in the store.
//!
//! Replicas that have applied the same entries must have the same store. The leader picks a log index
//! that no replica has passed yet. Each replica clones its store at that index ([`Capture`]) and hashes
//! the clone in the background, so writes continue. The leader then looks for a majority
//! ([`Divergence::update`]).
//!
//! ```text
//!            applied   clones at   digest
//! leader       40         45        a1
//! follower     38         45        a1
//! follower     39         45        7f     differs from the majority
//! ```
//!
//! A log index is used instead of a revision, because leases, sessions, compactions and key migrations
//! change a store without changing its revision.

use raftwerk_kv::Store;
use raftwerk_wire::ids::ReplicaId;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// A pending request for a replica's store at a log index. `R` delivers the reply.
#[derive(Debug)]
pub struct Capture<R> {
    /// The requested log index, and the reply.
    pending: Option<(u64, R)>,
}

impl<R> Default for Capture<R> {
    fn default() -> Self {
        Capture { pending: None }
    }
}

impl<R> Capture<R> {
    /// Replaces any earlier request.
    pub fn request(&mut self, index: u64, reply: R) {
        self.pending = Some((index, reply));
    }

    /// Once the requested index is applied, ends the request and returns its reply handle. Returns
    /// `None` instead if `store` has already executed a later command, and so is too new.
    ///
    /// `applied` is the last applied log index, which unlike `store.applied()` also counts entries
    /// without a command. Call this before each command, and after each batch.
    pub fn poll(&mut self, store: &Store, applied: u64) -> Option<R> {
        let (index, reply) = self.pending.take_if(|(index, _)| applied >= *index)?;
        (store.applied() <= index).then_some(reply)
    }
}

/// A member of a group, as its leader sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GroupMember {
    /// Its ID in the group.
    pub id: ReplicaId,
    /// Whether it counts toward a quorum.
    pub is_voter: bool,
    /// The leader's matchIndex for it.
    pub match_index: u64,
}

/// The replicas of one group whose stores differ. The default means that none does.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Divergence {
    /// The replicas that differ from a majority, and so hold wrong data.
    pub replicas: BTreeSet<ReplicaId>,
    /// The replicas that differ from each other without a majority. Some may be intact.
    pub undecided: BTreeSet<ReplicaId>,
}

impl Divergence {
    /// Applies the result of a comparison. A replica is cleared only by agreeing with a majority of the
    /// voters, or by leaving the group. `digests` has the digest of each member that
    /// responded, by member ID.
    ///
    /// The digest of a replica that is known to be wrong counts toward a majority only if all
    /// voters agree. That replica may have sent its snapshot to a second one, and the two would
    /// then outvote the intact replica.
    pub fn update(&mut self, members: &[GroupMember], digests: &BTreeMap<ReplicaId, u64>) {
        for ids in [&mut self.replicas, &mut self.undecided] {
            ids.retain(|id| members.iter().any(|member| member.id == *id));
        }
        let mut trusted = digests.clone();
        trusted.retain(|id, _| !self.replicas.contains(id));
        let voters = || members.iter().filter(|member| member.is_voter);
        let votes = |responses: &BTreeMap<ReplicaId, u64>, digest: u64| {
            let agreeing = voters().filter(|voter| responses.get(&voter.id) == Some(&digest));
            agreeing.count()
        };
        let total = voters().count();
        let is_majority =
            |digest: &u64| 2 * votes(&trusted, *digest) > total || votes(digests, *digest) == total;
        let trusted_digests_differ = trusted.values().min() != trusted.values().max();
        // With a majority, every responding replica is classified again. Without one, differing
        // replicas are only marked as undecided.
        if let Some(majority) = digests.values().copied().find(is_majority) {
            for ids in [&mut self.replicas, &mut self.undecided] {
                ids.retain(|id| !digests.contains_key(id));
            }
            let differing = digests.iter().filter(|(_, digest)| **digest != majority);
            self.replicas.extend(differing.map(|(id, _)| *id));
        } else if trusted_digests_differ {
            self.undecided.extend(trusted.into_keys());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_kv::{Command, Request};

    /// Members 1 to `voters` vote, and the others are learners. A digest of 0 means no response.
    /// Returns the wrong and the undecided replicas.
    fn compare(state: &mut Divergence, voters: u64, digests: &[u64]) -> [Vec<u64>; 2] {
        let member = |id| GroupMember {
            id,
            is_voter: id <= ReplicaId(voters),
            match_index: 0,
        };
        let members = Vec::from_iter((1..=digests.len() as u64).map(ReplicaId).map(member));
        let digests = (1..).map(ReplicaId).zip(digests.iter().copied());
        let responses = digests.filter(|(_, digest)| *digest != 0).collect();
        state.update(&members, &responses);
        [&state.replicas, &state.undecided].map(|ids| ids.iter().map(|id| id.0).collect())
    }

    #[test]
    fn only_a_majority_of_voters_decides() {
        // Each case has the voter count, each member's digest, and the wrong and undecided members.
        for (voters, digests, replicas, undecided) in [
            // A digest of 0 means that the member did not respond.
            (3, &[7, 7, 7][..], &[][..], &[][..]),
            (3, &[7, 0, 0], &[], &[]),
            (3, &[8, 7, 7], &[1], &[]),
            (3, &[7, 7, 7, 8], &[4], &[]),
            (3, &[7, 7, 8, 8, 8], &[3, 4, 5], &[]),
            (3, &[7, 8, 0], &[], &[1, 2]),
            (3, &[7, 8, 9], &[], &[1, 2, 3]),
            (2, &[7, 8], &[], &[1, 2]),
        ] {
            let found = compare(&mut Divergence::default(), voters, digests);
            assert_eq!(
                found,
                [replicas.to_vec(), undecided.to_vec()],
                "{digests:?}"
            );
        }
    }

    #[test]
    fn a_wrong_replica_and_its_copy_do_not_outvote_the_intact_one() {
        let mut state = Divergence::default();
        // Successive comparisons. Member 1 is wrong, and member 2 then installs its snapshot.
        for (digests, replicas, undecided) in [
            ([8, 7, 7], &[1][..], &[][..]),
            ([8, 8, 0], &[1], &[]),
            ([8, 8, 7], &[1], &[2, 3]),
            ([8, 8, 7], &[1], &[2, 3]),
            ([7, 7, 7], &[], &[]),
        ] {
            let found = compare(&mut state, 3, &digests);
            assert_eq!(
                found,
                [replicas.to_vec(), undecided.to_vec()],
                "{digests:?}"
            );
        }
    }

    /// Each row has one comparison's digests by member (0 for no response), and the members that
    /// are reported as wrong afterwards.
    #[test]
    fn a_replica_stays_reported_until_it_agrees_or_leaves() {
        let mut state = Divergence::default();
        for (digests, replicas) in [
            (&[7, 7, 8][..], &[3][..]),
            (&[7, 7, 0], &[3]),
            (&[7, 0, 8], &[3]),
            (&[7, 7, 7], &[]),
            (&[7, 7, 8], &[3]),
            (&[7, 7], &[]),
        ] {
            let found = compare(&mut state, 3, digests);
            assert_eq!(found, [replicas.to_vec(), Vec::new()], "{digests:?}");
        }
    }

    fn apply(store: &mut Store, index: u64, command: Command) {
        store.apply(index, 0, &Request::from(command).encode());
    }

    #[test]
    fn a_capture_gets_the_store_at_its_index_or_nothing() {
        let mut store = Store::new();
        let mut capture = Capture::default();
        // The store at index 3 is requested. Only entry 1 is a command, so the store is still the
        // same when index 4 is applied.
        capture.request(3, ());
        apply(&mut store, 1, Command::put("a", "1"));
        assert_eq!(capture.poll(&store, 2), None);
        assert_eq!(capture.poll(&store, 4), Some(()));
        // The store at index 4 is requested, but command 5 is applied before the next poll.
        capture.request(4, ());
        apply(&mut store, 5, Command::put("a", "2"));
        assert_eq!(capture.poll(&store, 5), None);
        assert!(capture.pending.is_none());
    }
}
