//! The groups of the ranges on the connections of the node: where their messages go, and who leads them.
//!
//! Inside a group, ids are those of replicas. A message for a replica that this node does not have, yet or
//! any more, is dropped as a network would drop it.

use super::Peers;
use raftwerk_channels::inbox::{Inbox, Urgent};
use raftwerk_channels::leadership::Leadership;
use raftwerk_channels::metrics::Metrics;
use raftwerk_channels::observe::Observer;
use raftwerk_core::NodeId;
use raftwerk_disk::snapshots::ChunkQueue;
use raftwerk_wire::frame;
use raftwerk_wire::ranges::{LeaderReport, MAX_GROUPS};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use tokio::sync::watch;

/// What this node knows about all groups but `main`.
pub(super) struct Groups {
    /// By number, each from its first use on.
    all: Vec<OnceLock<Box<Group>>>,
}

impl Groups {
    fn used(&self) -> impl Iterator<Item = &Group> {
        self.all.iter().filter_map(|group| Some(&**group.get()?))
    }
}

/// What this node knows about one.
#[derive(Default)]
pub struct Group {
    /// The node that leads it.
    pub leader: watch::Sender<Leadership>,
    state: Mutex<GroupState>,
}

#[derive(Default)]
struct GroupState {
    replica: Option<Arc<LocalReplica>>,
    /// The newest replica on each node, from the map and from messages: either may come first.
    replicas: BTreeMap<u64, u64>,
}

/// A replica that runs on this node.
pub struct LocalReplica {
    /// Its id in the group.
    pub id: u64,
    /// The input of its event loop.
    pub inbox: Arc<Inbox>,
    /// Its observe stream.
    pub observer: Arc<Observer>,
    /// Its numbers.
    pub metrics: Arc<Metrics>,
    /// Takes the chunks of its snapshots.
    pub chunks: ChunkQueue,
    /// Is closed when it ends.
    pub ended: watch::Receiver<()>,
}

impl Default for Groups {
    fn default() -> Groups {
        Groups {
            all: (0..MAX_GROUPS).map(|_| OnceLock::new()).collect(),
        }
    }
}

impl Group {
    /// The replica on this node.
    pub fn replica(&self) -> Option<Arc<LocalReplica>> {
        self.state().replica.clone()
    }

    /// Returns the one before.
    pub fn set_replica(&self, replica: Option<Arc<LocalReplica>>) -> Option<Arc<LocalReplica>> {
        std::mem::replace(&mut self.state().replica, replica)
    }

    /// Notes the node of a replica.
    pub fn locate(&self, replica: u64, node: u64) {
        let mut state = self.state();
        let newest = state.replicas.entry(node).or_default();
        *newest = replica.max(*newest);
    }

    /// Notes a belief about the leader, unless one of a later term is known.
    pub fn believe(&self, new: Leadership) {
        self.leader.send_if_modified(|known| {
            new.term >= known.term && std::mem::replace(known, new) != new
        });
    }

    fn state(&self) -> MutexGuard<'_, GroupState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Peers {
    /// The group of a range.
    ///
    /// # Panics
    /// If no range can have this number.
    pub fn group(&self, group: u32) -> &Group {
        self.groups.all[group as usize - 1].get_or_init(Box::default)
    }

    /// The replicas on this node.
    pub fn replicas(&self) -> impl Iterator<Item = Arc<LocalReplica>> {
        self.groups.used().filter_map(Group::replica)
    }

    /// The node of a member of any group; 0 if it is not known.
    pub fn node_of(&self, group: u32, member: NodeId) -> u64 {
        if group == 0 {
            return member.0;
        }
        let state = self.group(group).state();
        let found = state
            .replicas
            .iter()
            .find(|(_, replica)| **replica == member.0);
        found.map_or(0, |(node, _)| *node)
    }

    /// Notes the report of a leader on this node or another.
    pub fn note_report(&self, node: u64, report: LeaderReport) {
        let (group, term) = (self.group(report.group), report.term);
        if self.node.with(|own, now| own.hear(now, node, report)) {
            let leader = Some(node);
            group.believe(Leadership { term, leader });
        }
    }

    /// Sends the reports of this node's leaders to all others.
    pub fn send_reports(&self, reports: &[LeaderReport]) {
        let frame = frame::encode_leaders(reports);
        self.ids().for_each(|to| self.send_leaders(to, &frame));
    }

    /// Only the newest reports wait for a connection.
    fn send_leaders(&self, to: u64, frame: &[u8]) {
        if let Some(link) = self.find(to)
            && !self.lock_cuts().contains(&to)
        {
            link.queue().leaders = Some(frame.to_vec());
            link.filled.notify_one();
        }
    }

    /// Reports to every group that the connection to a node went up or down.
    pub(super) fn report_link(&self, node: u64, up: bool) {
        self.inbox.urgent(Urgent::Link {
            peer: NodeId(node),
            up,
        });
        for group in self.groups.used() {
            let state = group.state();
            if let (Some(own), Some(peer)) = (&state.replica, state.replicas.get(&node)) {
                own.inbox.urgent(Urgent::Link {
                    peer: NodeId(*peer),
                    up,
                });
            }
        }
    }
}
