//! Decides whether a node with a new data directory may take part in its cluster (trap D9).
//!
//! A new directory looks the same in two cases: the cluster begins, or this node has lost its data
//! (the directory was emptied, or the node was started from the wrong folder). In the second case,
//! two such nodes of three would elect each other and serve an empty store. The disks that the
//! other nodes remember distinguish the cases: a node that has met this one with another disk
//! refuses its greeting. So this node ignores all Raft messages, and therefore neither votes nor
//! leads, until every node has greeted it that could know better:
//!
//! - All other first members, since this node may have formed a majority with any of them before.
//! - No node, if its term shows that it took part before, or if it joins: then it has no members,
//!   and only a leader that accepts its greeting can name some.
//!
//! That is not enough if the cluster has grown: nodes that joined later know this one, but it does
//! not know them. They connect to it within two heartbeats, before its first election, and say that
//! it lost its data. A node that believes that stops voting, leading and serving for good, and
//! `forgot.json` records which nodes said it. It believes
//!
//! - every node, in the first minute of a life that starts with a log in which it has promised
//!   nothing;
//! - a leader at any time, since that speaks for a majority. So a second cluster, which began while
//!   all nodes that knew better were down, ends when they are back.
//!
//! At other times a node may be wrong: it may be left over from an earlier cluster, or it may first
//! have met a node that was started with this one's id by mistake.

use super::{Outside, Refusal, Start};
use raftwerk_core::{Span, Term, Time};
use raftwerk_wire::frame::PeerHello;
use std::collections::{BTreeMap, BTreeSet};

/// For this long a new node believes every other node.
const NEW: Span = Span::millis(60_000);

/// How many peers are remembered with their disks. Each takes some 35 bytes, so the file stays
/// short enough to be read again.
pub const MAX_MET: usize = 1_024;

/// The disk on which each peer was first met, in hexadecimal.
pub type Disks = BTreeMap<u64, String>;

/// Whether this node may take part, and which peers it listens to.
#[derive(Clone, Debug, Default)]
pub struct Admission {
    met: Disks,
    /// Nodes that still have to greet this one.
    missing: BTreeSet<u64>,
    /// Nodes that say that this one lost its data.
    forgot: BTreeSet<u64>,
    /// When this life began, if the node had promised nothing before.
    new: Option<Time>,
    /// A message has arrived that is only sent once a cluster has begun.
    begun: bool,
    removed: bool,
}

impl Admission {
    /// What earlier lives have recorded: the disks of peers, the nodes that say that this one lost
    /// its data, and whether it was removed.
    #[must_use]
    pub fn new(met: Disks, forgot: Vec<u64>, removed: bool) -> Admission {
        Admission {
            met,
            forgot: forgot.into_iter().collect(),
            removed,
            ..Admission::default()
        }
    }

    /// Begins a life of the node.
    pub fn begin(&mut self, now: Time, start: &Start) {
        self.missing = start.asks.iter().copied().collect();
        self.new = start.is_blank.then_some(now);
    }

    /// Whether it accepts Raft messages.
    #[must_use]
    pub fn is_open(&self) -> bool {
        self.missing.is_empty() && self.forgot.is_empty()
    }

    /// Notes a Raft message that was dropped because the node is not open. Returns whether that is news.
    pub fn note_dropped(&mut self, term: Term) -> bool {
        // The first vote raises the term, and without votes there is no leader.
        term.0 > 0 && !std::mem::replace(&mut self.begun, true)
    }

    /// Notes whether the node was removed. It goes on answering for itself all the same.
    pub fn note_removed(&mut self, removed: bool) {
        self.removed = removed;
    }

    /// Whether the node knows that it was removed.
    #[must_use]
    pub fn is_removed(&self) -> bool {
        self.removed
    }

    /// Checks that a peer has the disk with which it was first met, and was started with the same
    /// first members. The disk comes first: a node that lost its data has to learn that, whatever
    /// it was started with.
    ///
    /// If the peer is new, this returns the disks that must be on record before this node listens to
    /// it; pass them to [`recorded`](Self::recorded) then. If there are too many, the lowest id that
    /// is not `needed` is forgotten: new ids are always higher, and none is used again.
    ///
    /// # Errors
    /// Why this node must not listen to the peer.
    pub fn meet(
        &self,
        ours: &PeerHello,
        theirs: &PeerHello,
        needed: impl Fn(u64) -> bool,
    ) -> Result<Option<Disks>, Refusal> {
        let (node, disk) = (theirs.node.0, format!("{:016x}", theirs.disk));
        let first = self.met.get(&node);
        if first.is_some_and(|first| *first != disk) && !self.forgives() {
            return Err(Refusal::OtherDisk(node));
        }
        if theirs.founders != ours.founders {
            return Err(Refusal::OtherFounders(node, ours.node.0));
        }
        if first == Some(&disk) {
            return Ok(None);
        }
        let mut more = self.met.clone();
        while more.len() >= MAX_MET {
            let old = more.keys().copied().find(|id| !needed(*id));
            more.remove(&old.ok_or(Refusal::TooManyMet)?);
        }
        more.insert(node, disk);
        Ok(Some(more))
    }

    /// Whether a peer may come with another disk than the one with which it was first met. Until
    /// the cluster has begun no node can have lost anything, and a first start that went wrong at
    /// one node can be repeated there.
    fn forgives(&self) -> bool {
        !self.begun && !self.missing.is_empty()
    }

    /// The disks that [`meet`](Self::meet) has returned are on record.
    pub fn recorded(&mut self, met: Disks) {
        self.met = met;
    }

    /// The peers that were met.
    pub fn met(&self) -> impl Iterator<Item = u64> {
        self.met.keys().copied()
    }

    /// Notes that a node has answered the greeting of this one, so it does not remember it with
    /// another disk. Returns whether this node takes part from now on.
    pub fn greeted(&mut self, node: u64) -> bool {
        self.missing.remove(&node) && self.is_open()
    }

    /// Notes that a node, which may lead, says that it has met this one with another disk. Returns
    /// whether this node believes that and did not know it. Then its core stops
    /// ([`Input::Forgot`](crate::Input::Forgot)), and the driver records [`forgot`](Self::forgot).
    pub fn note_forgot(&mut self, now: Time, by: u64, leads: bool) -> bool {
        let is_new = self.new.is_some_and(|since| now.since(since) < NEW);
        (leads || is_new) && self.forgot.insert(by)
    }

    /// The nodes that say that this one lost its data.
    #[must_use]
    pub fn forgot(&self) -> Vec<u64> {
        self.forgot.iter().copied().collect()
    }

    /// Whether the node stays out because it has lost its data.
    #[must_use]
    pub fn has_forgotten(&self) -> bool {
        !self.forgot.is_empty()
    }

    /// Whether the node is open and was not removed.
    #[must_use]
    pub fn takes_part(&self) -> bool {
        self.is_open() && !self.removed
    }

    /// Why the node does not take part; `None` if it does. `note` names the file that keeps out a
    /// node that has lost its data.
    pub fn outside(&self, note: impl FnOnce() -> String) -> Option<Outside> {
        if self.takes_part() {
            None
        } else if self.removed {
            Some(Outside::Removed)
        } else if self.has_forgotten() {
            let (by, note) = (self.forgot(), note());
            Some(Outside::EmptyDisk { by, note })
        } else {
            Some(Outside::Waiting(self.missing.iter().copied().collect()))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_core::{ClusterId, NodeId};

    fn hello(node: u64, disk: u64) -> PeerHello {
        PeerHello {
            cluster: ClusterId(1),
            node: NodeId(node),
            boot: 1,
            disk,
            to: NodeId(0),
            founders: 0,
            url: String::new(),
        }
    }

    fn begun(mut admission: Admission, asks: &[u64], is_blank: bool) -> Admission {
        let start = Start {
            asks: asks.to_vec(),
            is_new: is_blank,
            is_blank,
        };
        admission.begin(Time(0), &start);
        admission
    }

    fn meet(admission: &mut Admission, theirs: &PeerHello) -> Result<(), Refusal> {
        if let Some(met) = admission.meet(&hello(2, 0), theirs, |id| id == 1)? {
            admission.recorded(met);
        }
        Ok(())
    }

    #[test]
    fn a_new_node_waits_for_all_who_would_know_an_earlier_one() {
        let mut admission = begun(Admission::default(), &[1, 3], true);
        assert!(!admission.greeted(3) && !admission.greeted(4));
        assert_eq!(
            admission.outside(String::new),
            Some(Outside::Waiting(vec![1]))
        );
        assert!(admission.greeted(1) && admission.is_open());
        assert!(!admission.greeted(1), "said once");
    }

    #[test]
    fn a_peer_may_change_its_disk_only_until_the_cluster_has_begun() {
        let mut admission = begun(Admission::default(), &[1, 3], true);
        for disk in [5, 6] {
            admission.note_dropped(Term(0));
            assert_eq!(meet(&mut admission, &hello(1, disk)), Ok(()));
        }
        admission.note_dropped(Term(1));
        assert_eq!(meet(&mut admission, &hello(1, 6)), Ok(()));
        assert_eq!(
            meet(&mut admission, &hello(1, 5)),
            Err(Refusal::OtherDisk(1))
        );
    }

    /// An emptied node may be started with a list that leaves out the node that knows it.
    #[test]
    fn another_disk_is_named_before_other_first_members() {
        let mut admission = Admission::default();
        assert_eq!(meet(&mut admission, &hello(1, 5)), Ok(()));
        for (disk, why) in [
            (5, Refusal::OtherFounders(1, 2)),
            (6, Refusal::OtherDisk(1)),
        ] {
            let theirs = PeerHello {
                founders: 9,
                ..hello(1, disk)
            };
            assert_eq!(meet(&mut admission, &theirs), Err(why));
        }
    }

    #[test]
    fn the_lowest_peer_that_is_not_needed_makes_room() {
        let most = MAX_MET as u64;
        let met = (1..=most).map(|id| (id, format!("{:016x}", 5))).collect();
        let mut admission = Admission::new(met, Vec::new(), false);
        let new = hello(most + 1, 7);
        let all_needed = admission.meet(&hello(2, 0), &new, |_| true);
        assert_eq!(all_needed, Err(Refusal::TooManyMet));
        assert_eq!(meet(&mut admission, &new), Ok(()));
        assert!(admission.met().eq([1].into_iter().chain(3..=most + 1)));
    }

    #[test]
    fn a_node_that_forgot_stays_out_whoever_greets_it() {
        let mut admission = begun(Admission::default(), &[1], true);
        assert!(admission.note_forgot(Time(0), 3, false));
        assert!(!admission.note_forgot(Time(0), 3, false), "said once");
        assert!(!admission.greeted(1) && !admission.is_open());

        let later = Admission::new(Disks::new(), admission.forgot(), false);
        let mut later = begun(later, &[], false);
        assert!(!later.greeted(1) && !later.is_open());
        assert!(!later.forgives(), "what it knows of others still counts");
    }

    /// Node 4 may be left over from an earlier cluster.
    #[test]
    fn only_a_leader_can_shut_out_a_node_that_has_lived() {
        for (is_blank, now) in [(false, Time(0)), (true, Time(0) + NEW)] {
            let mut admission = begun(Admission::default(), &[], is_blank);
            assert!(!admission.note_forgot(now, 4, false) && admission.is_open());
            assert!(admission.note_forgot(now, 4, true) && !admission.is_open());
        }
    }
}
