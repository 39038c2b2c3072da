//! The lifecycle of a process that runs a node.

use super::network::Sockets;
use super::{Process, lifecycle};
use crate::options::NodeOptions;
use raftwerk_channels::error::NodeError;
use raftwerk_channels::inbox::{Inbox, PriorityEvent};
use raftwerk_node::admission::JoinRequest;
use raftwerk_node::admission::lifecycle::Lifecycle;
use raftwerk_node::admission::lifecycle::driver::Running;
use raftwerk_peers::Peers;
use raftwerk_wire::client::Status;
use raftwerk_wire::client::health::HealthProblem;
use raftwerk_wire::ids::NodeId;
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::sync::oneshot;

pub struct Started {
    peers: Arc<Peers>,
    inbox: Arc<Inbox>,
}

impl Process<Started> {
    pub fn new(options: NodeOptions, peers: &Arc<Peers>, inbox: &Arc<Inbox>) -> Self {
        let phase = Started {
            peers: Arc::clone(peers),
            inbox: Arc::clone(inbox),
        };
        Process { options, phase }
    }

    fn parts(&self) -> (Lifecycle, Sockets) {
        let url = self.options.advertise.clone().unwrap_or_default();
        let sockets = Sockets::new(&self.options, self.phase.peers.client.clone());
        (lifecycle(&self.options, url), sockets)
    }

    /// See [`Lifecycle::join`].
    pub async fn join(self, request: JoinRequest) -> Result<(), NodeError> {
        let (lifecycle, sockets) = self.parts();
        let identity = (self.options.id, self.options.cluster);
        Ok(lifecycle.join(identity, request, &sockets, &self).await?)
    }

    /// See [`Lifecycle::monitor`].
    pub async fn monitor(self) -> Result<(), NodeError> {
        let (lifecycle, sockets) = self.parts();
        let identity = (self.options.id, self.options.cluster);
        lifecycle.monitor(identity, &sockets, &self).await
    }
}

impl Running for Process<Started> {
    async fn status(&self) -> Option<Status> {
        let (reply, response) = oneshot::channel();
        self.phase.inbox.push_event(PriorityEvent::Status(reply));
        let mut status = *response.await.ok()?;
        for member in &mut status.members {
            let url = self.phase.peers.address(member.id);
            member.url = url.map_or_default(|url| url.to_string());
        }
        Some(status)
    }

    fn known_addresses(&self) -> Vec<String> {
        self.phase.peers.known_addresses()
    }

    fn members(&self) -> Option<BTreeSet<NodeId>> {
        self.phase.peers.roster.members()
    }

    fn has_seen_leader(&self) -> bool {
        self.phase.inbox.progress().has_seen_leader()
    }

    fn exclusion(&self) -> Option<String> {
        let exclusion = self.phase.peers.records.not_admitted();
        exclusion.map(|reason| reason.to_string())
    }

    fn has_lost_data(&self) -> bool {
        self.phase.peers.records.has_lost_data()
    }

    fn believes_removal(&self) -> bool {
        self.phase.peers.believes_removal()
    }

    async fn copy_detected(&self) -> bool {
        self.phase.peers.copy_detected.notified().await;
        self.phase.peers.is_at_original_address()
    }

    fn report(&self, problem: Option<HealthProblem>) {
        self.phase.peers.problem.send_replace(problem);
    }
}
