//! Keeps a node that has lost its data out of its cluster.
//!
//! An empty data directory means either a new cluster or lost data (a wiped disk, or a wrong
//! `--data`). In the second case, two such nodes out of three could elect a leader and serve an
//! empty store. To tell the cases apart, every node remembers its peers' disk IDs and rejects a
//! handshake with a different one. A node with an empty directory ignores all Raft messages until
//! these peers have accepted its handshake:
//!
//! - All other initial members, because it may have formed a majority with any of them.
//! - Nobody, if its term shows that it has run before, or if it is joining: it then has no
//!   membership until a leader accepts it.
//!
//! That is not enough once the cluster has grown, because the node does not know the members that
//! joined later. They connect within two heartbeats, before its first election, and report the data
//! loss. A node that accepts such a report permanently stops voting, leading and serving, and
//! records the reporters in `forgot.json`.
//!
//! A node that started with an empty log trusts a report from any peer during its first minute.
//! Every node trusts a report from a leader at any time, because a leader represents a majority. If
//! wiped nodes form a second cluster while all nodes that knew them are down, that cluster
//! therefore stops when those nodes return. Other reports are ignored: the reporter may be left
//! over from an earlier cluster, or may have seen another node that was started with this ID by
//! mistake.
//!
//! A wiped node with `--bootstrap` has a new cluster ID, so no disk IDs are compared. `rivals`
//! decides whether it stops.

use super::rivals::Rivals;
use super::{
    Exclusion, HandshakeError, Meeting, NewerLog, Origin, StartState, Tenure, Verdicts,
    check_handshake,
};
use raftwerk_core::{LogId, Span, Term, Time};
use raftwerk_wire::client::health::{HealthProblem, Severity};
use raftwerk_wire::frame::PeerHello;
use raftwerk_wire::ids::{GroupId, NodeId, ReplicaId};
use std::collections::{BTreeMap, BTreeSet};

/// The kind of problem if a peer has a newer log than a node that takes itself for the only voter.
pub const OUTDATED_DIRECTORY: &str = "outdated_directory";

/// How long a new node accepts a data loss report from any peer.
const NEW_NODE_PERIOD: Span = Span::millis(60_000);

/// Stands for another cluster among the reporters. Real IDs start at 1.
const RIVAL: NodeId = NodeId(0);

/// The limit on remembered peers. At about 35 bytes each, the file stays within its read limit.
pub const MAX_KNOWN_PEERS: usize = 1_024;

/// Each peer's disk ID at first contact, in hexadecimal. A disk ID is a random number that
/// identifies a data directory, so a peer with a different disk ID has lost its data.
pub type PeerDiskIds = BTreeMap<NodeId, String>;

/// Decides whether this node may participate in Raft, and which peers it accepts.
#[derive(Clone, Debug, Default)]
pub struct Admission {
    peer_disks: PeerDiskIds,
    /// The peers that have yet to accept this node's handshake.
    awaited_peers: BTreeSet<NodeId>,
    /// The peers that reported that this node lost its data.
    reporters: BTreeSet<NodeId>,
    /// When the node started, if its log showed no earlier part in Raft at that time.
    empty_start_time: Option<Time>,
    /// A Raft message has shown that the cluster has held an election.
    has_seen_election: bool,
    removed: bool,
    rivals: Rivals,
    /// How this node came to be in its cluster.
    pub origin: Origin,
    /// The persisted [`Locations::newer_logs`](super::Locations::newer_logs), as of the start.
    pub newer_logs: Vec<NewerLog>,
    /// See [`Replica::is_outdated`](crate::Replica::is_outdated).
    pub(crate) is_outdated: bool,
    /// When `main` started.
    pub(crate) started_at: Time,
}

impl Admission {
    /// Restores the persisted state: peer disk IDs, the peers that reported data loss, and the
    /// removal flag.
    #[must_use]
    pub fn new(peer_disks: PeerDiskIds, reporters: Vec<NodeId>, removed: bool) -> Admission {
        Admission {
            peer_disks,
            reporters: reporters.into_iter().collect(),
            removed,
            ..Admission::default()
        }
    }

    /// Restores the persisted verdicts. If the operator has deleted the marker file of a node that
    /// had yielded, that cluster never stops it again.
    #[must_use]
    pub fn with_verdicts(mut self, mut verdicts: Verdicts) -> Admission {
        if let Some(overruled) = verdicts
            .yielded_to
            .take_if(|_| !self.reporters.contains(&RIVAL))
        {
            verdicts.tolerate(&overruled.cluster);
        }
        self.rivals.verdicts = verdicts;
        self
    }

    /// Call once at startup, after setting the `origin`.
    pub fn start(&mut self, now: Time, start: &StartState) {
        self.awaited_peers = start.required_peers.iter().copied().collect();
        // A node that creates a cluster alone stays new until its former peers can have found it.
        let is_alone = start.is_new && start.required_peers.is_empty();
        let lookup_time = if is_alone {
            self.origin.lookup_time()
        } else {
            Span(0)
        };
        self.empty_start_time = start.has_no_history.then_some(now + lookup_time);
    }

    /// The position that a peer showed to this replica in an earlier run.
    pub(crate) fn newer_log(&self, group: GroupId, replica: ReplicaId) -> Option<LogId> {
        let mut stored = self.newer_logs.iter();
        let found = stored.find(|newer| (newer.group, newer.replica) == (group, replica));
        found.map(|newer| newer.position)
    }

    /// Whether the node is *open*, which means that it accepts Raft messages. It is open once all
    /// required peers have accepted its handshake, unless a peer has reported that it lost its
    /// data.
    #[must_use]
    pub fn is_open(&self) -> bool {
        self.awaited_peers.is_empty() && self.reporters.is_empty()
    }

    /// Records the term of a Raft message that was dropped because this node may not take part yet.
    /// Returns true if this is the first sign that the cluster has held an election.
    pub fn on_message_dropped(&mut self, term: Term) -> bool {
        // Term 0 means that there has been no election yet.
        term.0 > 0 && !std::mem::replace(&mut self.has_seen_election, true)
    }

    /// Sets the removal flag. A removed node still serves its own status.
    pub fn set_removed(&mut self, removed: bool) {
        self.removed = removed;
    }

    /// Whether the node knows that it was removed.
    #[must_use]
    pub fn is_removed(&self) -> bool {
        self.removed
    }

    /// Checks that a connecting peer has the same disk ID as before, and the same initial members
    /// as this node. A changed disk ID means that the peer has lost its data. That is checked
    /// first, so that the peer learns of its loss even if it was restarted with other initial
    /// members.
    ///
    /// If the peer's disk ID is not recorded yet, returns the updated table of disk IDs. Persist
    /// the table and pass it to [`Self::set_known_peers`] before accepting messages. A full table
    /// evicts the lowest node ID that is not `needed`, since IDs grow and are never reused. The
    /// members are needed, and so is every peer that the driver dials: it may be joining, or this
    /// node may not have learned the members yet.
    ///
    /// # Errors
    ///
    /// The reason for rejecting the peer.
    pub fn check_peer(
        &self,
        ours: &PeerHello,
        theirs: &PeerHello,
        needed: impl Fn(NodeId) -> bool,
    ) -> Result<Option<PeerDiskIds>, HandshakeError> {
        let node = theirs.node;
        let disk = format!("{:016x}", theirs.disk);
        let known_disk = self.peer_disks.get(&node);
        if known_disk.is_some_and(|known_disk| *known_disk != disk) && !self.tolerates_disk_change()
        {
            return Err(HandshakeError::DiskChanged(node));
        }
        if theirs.initial_members_checksum != ours.initial_members_checksum {
            return Err(HandshakeError::InitialMembersMismatch(node, ours.node));
        }
        if known_disk == Some(&disk) {
            return Ok(None);
        }
        let mut updated = self.peer_disks.clone();
        while updated.len() >= MAX_KNOWN_PEERS {
            let evicted = updated.keys().copied().find(|id| !needed(*id));
            updated.remove(&evicted.ok_or(HandshakeError::TooManyPeers)?);
        }
        updated.insert(node, disk);
        Ok(Some(updated))
    }

    /// Why a peer without a proof is rejected. A wiped node has lost its keys too, and must still
    /// learn of its loss.
    #[must_use]
    pub fn reject_unproven(&self, ours: &PeerHello, theirs: &PeerHello) -> HandshakeError {
        let checked = check_handshake(ours, theirs);
        let checked = checked.and_then(|_| self.check_peer(ours, theirs, |_| false));
        checked
            .err()
            .unwrap_or(HandshakeError::Unproven(theirs.node))
    }

    /// Whether a peer may return with a new disk ID. That is allowed only while this node still
    /// waits for the other initial members and has seen no election. The peer cannot have forgotten
    /// a vote then, so an operator may wipe one node and repeat its failed first start.
    fn tolerates_disk_change(&self) -> bool {
        !self.has_seen_election && !self.awaited_peers.is_empty()
    }

    /// Installs the table from [`Self::check_peer`], once it is durable.
    pub fn set_known_peers(&mut self, disk_ids: PeerDiskIds) {
        self.peer_disks = disk_ids;
    }

    /// The peers whose disk IDs are known.
    pub fn known_peers(&self) -> impl Iterator<Item = NodeId> {
        self.peer_disks.keys().copied()
    }

    /// The disk ID of a peer that has connected before.
    pub(super) fn disk_of(&self, peer: NodeId) -> Option<u64> {
        u64::from_str_radix(self.peer_disks.get(&peer)?, 16).ok()
    }

    /// Records that a peer accepted this node's handshake, which shows that the peer never saw this
    /// node with another disk ID. Returns true if this was the last awaited peer, and this node now
    /// takes part in Raft.
    pub fn on_handshake_accepted(&mut self, node: NodeId) -> bool {
        self.awaited_peers.remove(&node) && self.is_open()
    }

    /// Handles a peer's report that it knew this node with another disk ID, so that this node has
    /// lost its data. Returns true if the report is trusted and is the first from that peer. The
    /// core then stops ([`ReplicaInput::DataLost`](crate::ReplicaInput::DataLost)), and the driver
    /// persists [`Self::data_loss_reporters`].
    pub fn on_data_loss_reported(
        &mut self,
        now: Time,
        reporter: NodeId,
        reporter_is_leader: bool,
    ) -> bool {
        // A reporter that does not lead may be left over from an earlier cluster. Trust it only if
        // this node has just started with an empty log.
        if !reporter_is_leader && !self.is_new(now) {
            return false;
        }
        self.reporters.insert(reporter)
    }

    /// Whether this run began with an empty log.
    #[must_use]
    pub fn has_started_empty(&self) -> bool {
        self.empty_start_time.is_some()
    }

    /// The node's uptime, if this run began with an empty log.
    pub(crate) fn age(&self, now: Time) -> Option<Span> {
        self.empty_start_time.map(|since| now.since(since))
    }

    fn is_new(&self, now: Time) -> bool {
        self.age(now).is_some_and(|age| age < NEW_NODE_PERIOD)
    }

    /// Returns true if the node now stops, as after a data loss report.
    pub(crate) fn on_meeting(&mut self, now: Time, meeting: &Meeting, tenure: &Tenure) -> bool {
        self.rivals.on_meeting(now, meeting, &self.origin, tenure);
        if self.verdicts().yielded_to.is_none() {
            return false;
        }
        // The node has yielded to another cluster. It stops only the first time.
        self.reporters.insert(RIVAL)
    }

    /// What the node has decided about other clusters. Persist it after the data loss reporters.
    #[must_use]
    pub fn verdicts(&self) -> &Verdicts {
        &self.rivals.verdicts
    }

    /// What the log and the status should report about an old data directory, or about another
    /// cluster that also serves.
    #[must_use]
    pub fn problem(&self, now: Time, node: NodeId) -> Option<HealthProblem> {
        if self.has_lost_data() {
            return None;
        }
        if !self.is_outdated {
            return self.rivals.problem(now);
        }
        let message = "its data directory is older than its cluster: it lists this node as the \
                       only voter, but a peer has a newer log. The node waits for a leader";
        let remedy = "Start the other members. If they have a leader and this lasts, replace this \
                      node. If no other voter is left, stop all nodes, and run `raftwerk recover` \
                      on the data directory with the newest log.";
        let problem = Severity::Degraded.problem(OUTDATED_DIRECTORY, message, remedy);
        Some(problem.on(node))
    }

    /// Whether the node has stopped in favor of another cluster. It still allows a backup.
    #[must_use]
    pub fn has_yielded(&self) -> bool {
        // Release 0.6.0 recorded the claimant's node ID.
        self.reporters.contains(&RIVAL) || (self.has_lost_data() && self.origin.created_cluster)
    }

    /// The peers that reported that this node lost its data.
    #[must_use]
    pub fn data_loss_reporters(&self) -> Vec<NodeId> {
        self.reporters.iter().copied().collect()
    }

    /// Whether the node stays out because it has lost its data.
    #[must_use]
    pub fn has_lost_data(&self) -> bool {
        !self.reporters.is_empty()
    }

    /// Whether the node accepts Raft messages and was not removed.
    #[must_use]
    pub fn is_participating(&self) -> bool {
        self.is_open() && !self.removed
    }

    /// Why the node is excluded, if it is. `marker_path` locates the data loss marker file.
    pub fn exclusion(&self, marker_path: impl FnOnce() -> String) -> Option<Exclusion> {
        if self.is_participating() {
            None
        } else if self.removed && self.origin.flags.rejoins() && !self.has_lost_data() {
            Some(Exclusion::Rejoining)
        } else if self.removed {
            Some(Exclusion::Removed)
        } else if let Some(rival) = &self.verdicts().yielded_to {
            Some(Exclusion::Yielded {
                rival: rival.clone(),
                flags: self.origin.flags,
                marker_file: marker_path(),
            })
        } else if self.has_yielded() {
            Some(Exclusion::YieldedEarlier {
                marker_file: marker_path(),
            })
        } else if self.has_lost_data() {
            let reporters = self.data_loss_reporters();
            Some(Exclusion::EmptyDisk { reporters })
        } else {
            Some(Exclusion::Waiting(
                self.awaited_peers.iter().copied().collect(),
            ))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_core::ClusterId;

    /// The handshake message of `node`. A disk ID is a random number that identifies a data
    /// directory, so a new one means that the node lost its data.
    fn hello(node: u64, disk_id: u64) -> PeerHello {
        PeerHello {
            cluster: ClusterId(1),
            node: NodeId(node),
            boot: 1,
            disk: disk_id,
            to: NodeId(0),
            initial_members_checksum: 0,
            url: String::new(),
        }
    }

    /// The state of the node's log when it starts.
    #[derive(Clone, Copy, PartialEq, Eq)]
    enum Log {
        Empty,
        Used,
    }

    /// Starts `admission` at time 0, waiting for handshakes from `required_peers`.
    fn started(mut admission: Admission, required_peers: &[u64], log: Log) -> Admission {
        let has_no_history = log == Log::Empty;
        let start = StartState {
            required_peers: required_peers.iter().copied().map(NodeId).collect(),
            is_new: has_no_history,
            has_no_history,
        };
        admission.start(Time(0), &start);
        admission
    }

    /// Handles a peer's handshake at node 2. Peer 1 is never evicted from the table.
    fn handshake(admission: &mut Admission, theirs: &PeerHello) -> Result<(), HandshakeError> {
        if let Some(disk_ids) = admission.check_peer(&hello(2, 0), theirs, |id| id == NodeId(1))? {
            admission.set_known_peers(disk_ids);
        }
        Ok(())
    }

    /// A new node ignores Raft until initial members 1 and 3 have both accepted its handshake. Node
    /// 4 is not an initial member, so it does not count.
    #[test]
    fn new_node_waits_for_all_initial_members() {
        let mut admission = started(Admission::default(), &[1, 3], Log::Empty);
        let unused_marker_path = String::new;
        assert!(
            !admission.on_handshake_accepted(NodeId(3))
                && !admission.on_handshake_accepted(NodeId(4))
        );
        assert_eq!(
            admission.exclusion(unused_marker_path),
            Some(Exclusion::Waiting(vec![NodeId(1)]))
        );
        assert!(admission.on_handshake_accepted(NodeId(1)) && admission.is_open());
        assert!(
            !admission.on_handshake_accepted(NodeId(1)),
            "reported only once"
        );
    }

    /// Before any election, a peer that returns with a new disk ID cannot have forgotten a vote.
    #[test]
    fn disk_may_change_only_before_first_election() {
        let mut admission = started(Admission::default(), &[1, 3], Log::Empty);
        for disk_id in [5, 6] {
            // The node still drops Raft messages, but their term shows whether an election was
            // held.
            admission.on_message_dropped(Term(0));
            assert_eq!(handshake(&mut admission, &hello(1, disk_id)), Ok(()));
        }
        // The first election has begun, so peer 1 must keep its latest disk ID, 6.
        admission.on_message_dropped(Term(1));
        assert_eq!(handshake(&mut admission, &hello(1, 6)), Ok(()));
        assert_eq!(
            handshake(&mut admission, &hello(1, 5)),
            Err(HandshakeError::DiskChanged(NodeId(1)))
        );
    }

    /// A wiped node may be restarted with a member list that omits the peer that knows it.
    #[test]
    fn disk_change_is_reported_before_member_mismatch() {
        let mut admission = Admission::default();
        assert_eq!(handshake(&mut admission, &hello(1, 5)), Ok(()));
        for (disk_id, expected) in [
            (
                5,
                HandshakeError::InitialMembersMismatch(NodeId(1), NodeId(2)),
            ),
            (6, HandshakeError::DiskChanged(NodeId(1))),
        ] {
            // Peer 1 now lists other initial members, so its checksum differs from ours, which is
            // 0.
            let theirs = PeerHello {
                initial_members_checksum: 9,
                ..hello(1, disk_id)
            };
            assert_eq!(handshake(&mut admission, &theirs), Err(expected));
        }
    }

    /// The table of known peers is full, and one more connects. It is rejected if all known peers
    /// are needed. If only peer 1 is needed, as in `handshake`, peer 2 is evicted.
    #[test]
    fn full_table_evicts_lowest_unneeded_peer() {
        let max = MAX_KNOWN_PEERS as u64;
        let disk_ids = (1..=max)
            .map(|id| (NodeId(id), format!("{:016x}", 5)))
            .collect();
        let reporters = Vec::new();
        let is_removed = false;
        let mut admission = Admission::new(disk_ids, reporters, is_removed);
        let new = hello(max + 1, 7);
        let ours = hello(2, 0);
        let all_are_needed = |_| true;
        let result = admission.check_peer(&ours, &new, all_are_needed);
        assert_eq!(result, Err(HandshakeError::TooManyPeers));
        assert_eq!(handshake(&mut admission, &new), Ok(()));
        assert!(
            admission
                .known_peers()
                .eq([1].into_iter().chain(3..=max + 1).map(NodeId))
        );
    }

    /// Peer 3, which does not lead, reports that it knew this node with another disk ID. Neither a
    /// later handshake nor a restart lets the node take part in Raft again.
    #[test]
    fn node_that_lost_data_stays_excluded() {
        let mut admission = started(Admission::default(), &[1], Log::Empty);
        let reporter = 3;
        let is_leader = false;
        assert!(admission.on_data_loss_reported(Time(0), NodeId(reporter), is_leader));
        assert!(
            !admission.on_data_loss_reported(Time(0), NodeId(reporter), is_leader),
            "reported only once"
        );
        assert!(!admission.on_handshake_accepted(NodeId(1)) && !admission.is_open());

        let reporters = admission.data_loss_reporters();
        let is_removed = false;
        let restarted = Admission::new(PeerDiskIds::new(), reporters, is_removed);
        let mut restarted = started(restarted, &[], Log::Used);
        assert!(!restarted.on_handshake_accepted(NodeId(1)) && !restarted.is_open());
        assert!(
            !restarted.tolerates_disk_change(),
            "peer disk IDs are still enforced"
        );
    }

    /// A node with a log, or one that has run for a while, trusts node 4's data loss report only if
    /// node 4 leads. Otherwise node 4 may be left over from an earlier cluster.
    #[test]
    fn only_leader_can_exclude_established_node() {
        for (log, now) in [
            (Log::Used, Time(0)),
            (Log::Empty, Time(0) + NEW_NODE_PERIOD),
        ] {
            let mut admission = started(Admission::default(), &[], log);
            for is_leader in [false, true] {
                let is_trusted = admission.on_data_loss_reported(now, NodeId(4), is_leader);
                assert_eq!(is_trusted, is_leader);
                assert_eq!(admission.is_open(), !is_trusted);
            }
        }
    }
}
