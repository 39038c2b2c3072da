//! Peer connections. A node's messages reach a peer only after both have accepted each other's hello.

use super::Hosts;
use raftwerk_core::Body;
use raftwerk_node::admission::{HandshakeError, check_handshake, level_of};
use raftwerk_sim::{Handshake, World};
use raftwerk_wire::frame::{PeerHello, initial_members_checksum};
use raftwerk_wire::ids::NodeId;
use std::rc::Rc;

/// A handshake message.
pub struct Message {
    phase: Phase,
    hello: PeerHello,
    /// The feature level (protocol version) of the sender's binary.
    level: u8,
    /// Identifies the process that the message was sent to. If the receiver has restarted since, it
    /// drops the message, because a real connection would have closed.
    receiver_incarnation: u64,
}

#[derive(Clone, Copy)]
enum Phase {
    Dial,
    Accept,
    /// The sender has seen the receiver's node ID with a different disk, so the receiver must have
    /// lost its data. `is_leader` tells whether the sender reports this as the leader.
    Reject {
        is_leader: bool,
    },
}

impl Hosts {
    /// Dials each unconnected peer with a 50% chance.
    pub(super) fn dial_peers(&mut self, world: &mut World, from: NodeId) {
        // A removed node only accepts connections.
        if world
            .admission(from)
            .is_none_or(|admission| admission.is_removed())
        {
            return;
        }
        for to in Vec::from_iter(self.hosts.values().map(|host| host.machine)) {
            if to != from && !self.connections.contains_key(&(from, to)) && self.chance_percent(50)
            {
                self.send_phase(world, from, to, Phase::Dial);
            }
        }
    }

    /// The hello that `from` sends to `to`. `None` unless `from` is running a node.
    fn hello(&mut self, from: NodeId, to: NodeId) -> Option<PeerHello> {
        let host = self.host_at(from)?;
        let boot = host.node()?.incarnation;
        let identity = host.data.identity.as_ref()?;
        Some(PeerHello {
            cluster: identity.cluster,
            node: from,
            boot,
            disk: identity.disk,
            to,
            initial_members_checksum: initial_members_checksum(
                identity.initial_members.iter().copied(),
            ),
            url: "http://node:1".to_string(),
        })
    }

    /// Sends one handshake message, if both nodes are running.
    fn send_phase(
        &mut self,
        world: &mut World,
        from: NodeId,
        to: NodeId,
        phase: Phase,
    ) -> Option<()> {
        let receiver_incarnation = self.host_at(to)?.node()?.incarnation;
        let hello = self.hello(from, to)?;
        let level = self.host_at(from)?.level;
        world.send(
            from,
            to,
            Rc::new(Message {
                phase,
                hello,
                level,
                receiver_incarnation,
            }),
        );
        Some(())
    }

    /// Handles a handshake message from `peer` at node `id`.
    pub(super) fn on_handshake(
        &mut self,
        world: &mut World,
        peer: NodeId,
        id: NodeId,
        message: &Message,
    ) -> Option<()> {
        let ours = self.hello(id, peer)?;
        // Drop the message if either process has restarted since it was sent.
        if ours.boot != message.receiver_incarnation
            || message.hello.boot != self.host_at(peer)?.node()?.incarnation
        {
            return None;
        }
        if let Phase::Reject { is_leader } = message.phase {
            let knew_before = world.admission(id)?.has_lost_data();
            world.handshake(id, Handshake::DataLossReported(peer, is_leader));
            let knows_now = world.admission(id)?.has_lost_data();
            self.counters.add(
                "bootstrap.lost_disks_detected",
                (knows_now != knew_before).into(),
            );
            return Some(());
        }
        // The peer's message is a `Dial` or an `Accept`, and its hello is checked in both cases. If
        // the hello is valid, an `Accept` opens the connection that this node has dialed, and a
        // `Dial` is answered with `Accept`.
        let is_our_dial = matches!(message.phase, Phase::Accept);
        match self.admit(world, &ours, message)? {
            Ok(()) if is_our_dial => {
                self.connections.entry((id, peer)).or_insert(world.now());
                world.handshake(id, Handshake::Accepted(peer));
            }
            Ok(()) => self.send_phase(world, id, peer, Phase::Accept)?,
            // The peer has come back with another disk, so report that it has lost its data. The
            // peer always trusts a leader's report, but trusts other nodes only right after an empty
            // start. As in the server, only the node that dials can identify itself as the leader.
            Err(HandshakeError::DiskChanged(_)) => {
                let is_leader =
                    is_our_dial && world.main().leaders().any(|leader| leader.0 == id.0);
                self.send_phase(world, id, peer, Phase::Reject { is_leader })?;
            }
            Err(HandshakeError::TooOld { .. }) => {
                self.counters.add("bootstrap.old_peers_rejected", 1)
            }
            Err(_) => {}
        }
        Some(())
    }

    /// Decides whether to accept a peer's hello, by its identity, its disk ID and its version. Returns
    /// the decision, or `None` if this node is down or crashes while it stores the peer's disk ID.
    fn admit(
        &mut self,
        world: &mut World,
        ours: &PeerHello,
        theirs: &Message,
    ) -> Option<Result<(), HandshakeError>> {
        let id = ours.node;
        let peer = theirs.hello.node;
        let admission = world.admission(id)?;
        // `check_peer` may forget the disk IDs of peers that are no longer needed. Keep them all.
        let is_needed = |_: NodeId| true;
        match check_handshake(ours, &theirs.hello)
            .and_then(|_| admission.check_peer(ours, &theirs.hello, is_needed))
        {
            Err(rejection) => return Some(Err(rejection)),
            // The peer is known, and still has the same disk.
            Ok(None) => {}
            // The peer's disk ID is new to this node, and must be stored first.
            Ok(Some(known_disks)) => {
                self.persist(id, |data| data.known_disks.clone_from(&known_disks))?;
                world.handshake(id, Handshake::DiskIdsStored(known_disks));
            }
        }
        // Finally, reject a peer whose feature level (protocol version) is too low to read this
        // node's log. `levels` is `None` in runs that do not simulate versions.
        let Some(levels) = &mut world.member_registry(id).levels else {
            return Some(Ok(()));
        };
        levels.record_peer(peer, theirs.level);
        Some(levels.check(peer))
    }

    /// Passes a message over an open connection. Returns `None` if it is dropped.
    pub(super) fn deliver(
        &mut self,
        world: &mut World,
        from: NodeId,
        to: NodeId,
        raft: Option<&raftwerk_core::Message>,
    ) -> Option<()> {
        // Close the connection once the receiver's version is too old for the sender's log.
        if world
            .member_registry(from)
            .levels
            .as_ref()
            .is_some_and(|levels| levels.check(to).is_err())
        {
            self.connections.remove(&(from, to));
            self.counters.add("bootstrap.old_peers_disconnected", 1);
            return None;
        }
        if !world.admission(to)?.is_open() {
            // The receiver may not take part in Raft yet, because it could have lost its data. It
            // still gets Raft messages, so that it can record their term before it discards them.
            // All other messages are dropped here.
            return raft.is_some().then_some(());
        }
        if let Some(Body::Append { entries, .. }) = raft.map(|message| &message.body) {
            let level = self.host_at(to)?.level;
            self.checker.on_entries(to, level, level_of(entries));
        }
        Some(())
    }
}
