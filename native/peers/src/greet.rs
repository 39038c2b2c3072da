//! The rules of the handshake: which nodes may talk to each other (traps D9, M10, D10).
//!
//! Both sides greet, and both check the other's greeting. A refusal closes the connection with a
//! reason, which both sides log and show in `/v1/cluster`. A node whose data directory is new waits
//! for the greetings of others (`admission`).

use super::Peers;
use crate::admission::{Admission, Outside, refusal, says_forgot};
use hyper::http::{HeaderMap, HeaderValue};
use raftwerk_channels::inbox::Urgent;
use raftwerk_core::NodeId;
use raftwerk_wire::frame::{self, Incoming, PeerHello};
use raftwerk_wire::peer_url::PeerUrl;
use std::sync::Arc;
use tokio::task::spawn_blocking;
use tracing::info;

/// Status of the close frame of a refusal.
pub const REFUSED: u16 = 4_001;

/// Longest reason in a close frame (RFC 6455 allows 123 bytes).
const MAX_REASON: usize = 120;

/// The header that a leader adds to its requests.
const LEADS: &str = "raftwerk-leads";

impl Peers {
    /// This node's greeting for a peer.
    #[must_use]
    pub(crate) fn hello_to(&self, to: u64) -> PeerHello {
        PeerHello {
            to: NodeId(to),
            ..self.hello.clone()
        }
    }

    /// Checks that this node may talk to a node that has answered its greeting.
    pub async fn judge(self: &Arc<Self>, theirs: &PeerHello) -> Result<(), String> {
        self.judge_sender(theirs).await?;
        // It would not have answered if it remembered this node with another disk.
        if self.admission().greeted(theirs.node.0) {
            info!(parent: &self.span, "takes part in the cluster: every other first member has greeted it");
        }
        Ok(())
    }

    /// Checks that this node may talk to the sender of a greeting.
    pub(crate) async fn judge_sender(self: &Arc<Self>, theirs: &PeerHello) -> Result<(), String> {
        let (ours, node) = (&self.hello, theirs.node.0);
        if theirs.cluster != ours.cluster {
            return Err(format!(
                "wrong cluster: node {node} is of {}, node {} of {}",
                theirs.cluster, ours.node.0, ours.cluster
            ));
        }
        if theirs.to != ours.node {
            return Err(format!(
                "wrong address: node {node} looked for node {} and found node {}",
                theirs.to.0, ours.node.0
            ));
        }
        if theirs.node == ours.node {
            return Err(format!("two nodes have the id {node}"));
        }
        let url = PeerUrl::parse(&theirs.url)
            .map_err(|why| format!("node {node} sent an invalid address of its own: {why}"))?;
        if !self.is_only(theirs).await {
            return Err(format!(
                "node {node} is already connected: another process runs with its id. Stop one of \
                 them"
            ));
        }
        // The disk of a stranger is recorded only if there is room for it: strangers must not be
        // able to fill this node's memory.
        self.has_room_for(node)?;
        // The first greeting of a peer is written to disk, which may take its time. Nothing else in
        // the network may wait for that.
        let (peers, known) = (Arc::clone(self), theirs.clone());
        let met = spawn_blocking(move || peers.meet(&known));
        met.await.map_err(|error| error.to_string())??;
        self.learn(node, &url)?;
        self.claims(node, &url);
        Ok(())
    }

    /// Checks that a node has the disk with which it was first met, and was started with the same
    /// first members. The disk comes first: a node that lost its data has to learn that, whatever
    /// it was started with.
    fn meet(&self, theirs: &PeerHello) -> Result<(), String> {
        let node = theirs.node.0;
        if self.disks.has_other(node, theirs.disk) {
            return Err(refusal(node));
        }
        if self.has_other_founders(theirs) {
            return Err(format!(
                "nodes {node} and {} were started with different --initial-cluster",
                self.hello.node.0
            ));
        }
        let needed = |peer| self.serves(peer);
        self.disks.meet(node, theirs.disk, needed)
    }

    /// Whether a node was started with other first members than this one.
    pub(super) fn has_other_founders(&self, theirs: &PeerHello) -> bool {
        theirs.founders != self.hello.founders
    }

    /// Whether this node may take part in the cluster.
    pub(super) fn admission(&self) -> &Admission {
        &self.disks.admission
    }

    /// Why this node does not take part in its cluster; `None` if it does.
    #[must_use]
    pub fn outside(&self) -> Option<Outside> {
        self.admission().outside(|| self.disks.forgot_path())
    }

    /// Whether this node stays out because it has lost its data.
    #[must_use]
    pub fn has_forgotten(&self) -> bool {
        self.admission().has_forgotten()
    }

    /// Adds a header to a request if this node leads.
    pub(super) fn add_leads(&self, headers: &mut HeaderMap) {
        if self.inbox.progress().leads() {
            headers.insert(LEADS, HeaderValue::from(1));
        }
    }

    /// Handles the refusal of a peer; `headers` are those of its request. If the peer remembers
    /// this node with another disk, this node stops taking part.
    pub(super) fn handle_refusal(self: &Arc<Self>, peer: u64, why: &str, headers: &HeaderMap) {
        let leads = headers.contains_key(LEADS);
        if !says_forgot(why, self.hello.node.0) || !self.admission().note_forgot(peer, leads) {
            return;
        }
        self.inbox.urgent(Urgent::Forgot);
        // Nodes that say so may not be among its members, but must stay connected.
        self.contacts().served = None;
        let peers = Arc::clone(self);
        self.in_background(move || peers.disks.keep_forgot());
    }
}

/// Reads the first frame of a connection, which must be a greeting.
///
/// # Errors
/// Why it is not one.
pub fn read_hello(bytes: &[u8]) -> Result<PeerHello, String> {
    match frame::decode(bytes) {
        Ok(Incoming::Hello(hello)) => Ok(hello),
        Ok(_) => Err("it sent no greeting".to_string()),
        Err(error) => Err(error.to_string()),
    }
}

/// Shortens a reason so that it fits into a close frame.
#[must_use]
pub fn short(reason: &str) -> String {
    let mut end = reason.len().min(MAX_REASON);
    while !reason.is_char_boundary(end) {
        end -= 1;
    }
    reason[..end].to_string()
}

#[cfg(test)]
mod tests {
    use crate::bulk::tests::rig;
    use raftwerk_core::NodeId;
    use raftwerk_disk::identity::Addresses;
    use raftwerk_wire::frame::PeerHello;
    use std::sync::{Arc, mpsc};

    /// A disk that hangs while a peer is met for the first time holds up nothing else.
    #[tokio::test]
    async fn the_network_goes_on_while_a_greeting_waits_for_the_disk() {
        let rig = rig();
        let theirs = PeerHello {
            node: NodeId(2),
            to: NodeId(1),
            url: "http://127.0.0.1:1".to_string(),
            ..rig.peers.hello.clone()
        };
        let (hung, hangs) = mpsc::channel();
        let (go_on, goes_on) = mpsc::channel::<()>();
        let disk = Arc::clone(&rig.peers);
        let disk = std::thread::spawn(move || {
            disk.disks.keep_urls(|| {
                hung.send(()).expect("the test waits");
                let _ = goes_on.recv();
                Addresses::new()
            })
        });
        hangs.recv().expect("it hangs");
        let peers = Arc::clone(&rig.peers);
        let greeting = tokio::spawn(async move { peers.judge(&theirs).await });
        // This test has one thread for all tasks, so it would hang if a task blocked.
        for _ in 0..100 {
            tokio::task::yield_now().await;
        }
        assert!(!greeting.is_finished());
        drop(go_on);
        assert_eq!(greeting.await.expect("no panic"), Ok(()));
        disk.join().expect("no panic").expect("written");
    }
}
