//! Reacts to changes of a replica's situation: its leader, its members, its disk, and its end.

use super::iteration::Iteration;
use crate::report::BROKEN;
use raftwerk_channels::error::NodeError;

use raftwerk_core::{EntryBody, Fence, LogId, Membership, NodeId, Output, Term, Time};

use raftwerk_node::{Halt, Input};
use raftwerk_wire::entries::of_newer;
use tracing::{error, info, warn};

const GONE: &str = "the data directory was deleted or renamed while the node was running: writes \
                    that it acknowledges now will be lost when it stops. Put the directory back, \
                    or remove this node from the cluster and start a new one with an ID that was \
                    never used";

const LOW: &str = "the disk is full and the node is using its reserve. It rejects client writes \
                   as leader, and stops when the reserve runs out. Free disk space";

/// The error of a node that stops because of a damaged entry.
fn damage_error(entry: LogId) -> String {
    format!(
        "entry {entry} failed its checksum: it was damaged in this host's memory. The node \
         stopped before applying it. Run a memory test, then restart the node to fetch an intact \
         copy from a peer. A node with ranges may refuse to start and must then be replaced. If \
         all nodes report this entry, restore the cluster from a backup"
    )
}

impl Iteration<'_> {
    /// In `main`: records what an output says about the nodes of the cluster.
    pub(super) fn note_members(&mut self, output: &Output) {
        if !self.is_main() {
            return;
        }
        let raft = self.node[self.group].raft();
        match output {
            Output::Apply { from, to } => {
                for entry in raft.entries(*from, *to) {
                    if let EntryBody::Membership(members) = &entry.body {
                        self.peers.roster.note_used(members);
                    }
                }
            }
            Output::Members {
                membership,
                committed: true,
            } => {
                let roster = &self.peers.roster;
                roster.note_members(Membership::clone(membership));
                roster.note_used(&membership.members);
            }
            _ => {}
        }
    }

    /// The nodes of these members, for the log. The map may not know a replica that is gone or new.
    pub(super) fn nodes_of(&self, members: &[NodeId]) -> String {
        let node = |member: &NodeId| match self.peers.groups.node_of(self.group, *member) {
            0 => format!("replica {}", member.0),
            node => node.to_string(),
        };
        Vec::from_iter(members.iter().map(node)).join(", ")
    }

    /// The disk is full, or there is space again. A snapshot may free some.
    pub(super) fn note_low(&mut self, now: Time, low: bool) {
        self.own.host.disk_full = low;
        self.own.inbox.progress().set_disk_full(low);
        self.own.metrics.low.set(u64::from(low));
        if low {
            warn!("{LOW}");
            self.input(now, Input::DiskFull);
        } else {
            info!("disk space is available again; accepting writes");
        }
    }

    /// Logs once that data was lost, here or at another member.
    pub(super) fn note_losses(&mut self) {
        let broken = self.node[self.group].raft().view().broken();
        if broken != self.own.broken {
            for id in broken.iter().filter(|id| !self.own.broken.contains(id)) {
                let node = self.peers.groups.node_of(self.group, *id);
                warn!("node {node}: {BROKEN}");
            }
            self.own.broken = broken;
        }
        if !self.own.status.disk_gone && self.own.applied.is_gone() {
            self.own.status.disk_gone = true;
            warn!("{GONE}");
        }
    }

    /// The core believes in another leader, or in none.
    pub(super) fn leader(&mut self, term: Term, id: Option<NodeId>) {
        let (groups, group) = (&self.peers.groups, self.group);
        let me = self.node[self.group].raft().view().id();
        // Once a term, however often contact with its leader is lost.
        if id.is_some() && std::mem::replace(&mut self.own.led_term, term.0) != term.0 {
            self.own.metrics.leaders.inc();
        }
        if id != Some(me) {
            self.peers.streams.end(group);
        }
        match id {
            Some(id) if id == me => info!("elected leader in term {term}"),
            Some(id) => info!(
                "following node {} in term {term}",
                groups.node_of(group, id)
            ),
            None => info!("no known leader in term {term}"),
        }
    }

    /// The core has stopped for good.
    pub(super) fn fenced(&mut self, why: Fence) {
        self.own.metrics.fenced.set(1);
        if why == Fence::Forgot {
            // The process keeps running: it has to tell clients and operators why it takes no part.
            let outside = self.peers.disks.outside();
            let outside = outside.map(|why| why.to_string()).unwrap_or_default();
            error!("{outside}");
            return;
        }
        let error = match (why, self.own.disk_error.take()) {
            (Fence::Storage, Some(detail)) => NodeError::disk(&detail),
            (why, _) => NodeError::Fenced(format!(
                "the node stopped because an invariant was violated ({why:?}). Keep its data \
                 directory and report this bug"
            )),
        };
        self.end(error);
    }

    /// The replica has stopped at an entry.
    pub(super) fn halted(&mut self, halt: Halt) {
        let error = match halt {
            Halt::Damaged(id) => NodeError::Fenced(damage_error(id)),
            Halt::Unreadable(id) => {
                let entry = self.node[self.group]
                    .raft()
                    .entries(id.index, id.index)
                    .next();
                let Some(EntryBody::Command(command)) = entry.map(|entry| &entry.body) else {
                    unreachable!("the replica has just read this command")
                };
                NodeError::Newer(of_newer(id, command))
            }
        };
        self.end(error);
    }

    pub(super) fn end(&mut self, error: NodeError) {
        error!("{error}");
        self.own.ended = Some(Err(error));
    }
}
