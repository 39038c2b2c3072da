//! Peer connections. A node's messages reach a peer only after both have accepted each other's hello.

use super::Hosts;
use raftwerk_core::{Body, NodeId};
use raftwerk_node::admission::{Refusal, check_greeting, level_of};
use raftwerk_sim::{Handshake, World};
use raftwerk_wire::frame::{PeerHello, founders_sum};
use std::rc::Rc;

pub struct Message {
    step: Step,
    hello: PeerHello,
    level: u8,
    /// A connection does not outlive the process at either end.
    receiver_incarnation: u64,
}

#[derive(Clone, Copy)]
enum Step {
    Dial,
    Accept,
    /// The sender remembers the receiver with another disk.
    Reject {
        is_leader: bool,
    },
}

impl Hosts {
    pub(super) fn dial_peers(&mut self, world: &mut World, from: u64) {
        // A removed node only accepts connections.
        if world.admission(from).is_none_or(|it| it.is_removed()) {
            return;
        }
        for to in Vec::from_iter(self.hosts.values().map(|host| host.machine)) {
            if to != from && !self.connections.contains_key(&(from, to)) && self.percent(50) {
                self.send_step(world, from, to, Step::Dial);
            }
        }
    }

    fn hello(&mut self, from: u64, to: u64) -> Option<PeerHello> {
        let host = self.at(from)?;
        let (boot, identity) = (host.node()?.incarnation, host.data.identity.as_ref()?);
        Some(PeerHello {
            cluster: identity.cluster,
            node: NodeId(from),
            boot,
            disk: identity.disk,
            to: NodeId(to),
            founders: founders_sum(identity.initial_members.iter().copied()),
            url: "http://node:1".to_string(),
        })
    }

    fn send_step(&mut self, world: &mut World, from: u64, to: u64, step: Step) -> Option<()> {
        let receiver_incarnation = self.at(to)?.node()?.incarnation;
        let (hello, level) = (self.hello(from, to)?, self.at(from)?.level);
        world.send(
            from,
            to,
            Rc::new(Message {
                step,
                hello,
                level,
                receiver_incarnation,
            }),
        );
        Some(())
    }

    pub(super) fn on_handshake(
        &mut self,
        world: &mut World,
        peer: u64,
        id: u64,
        message: &Message,
    ) -> Option<()> {
        let ours = self.hello(id, peer)?;
        if ours.boot != message.receiver_incarnation
            || message.hello.boot != self.at(peer)?.node()?.incarnation
        {
            return None;
        }
        if let Step::Reject { is_leader } = message.step {
            let knew = world.admission(id)?.has_forgotten();
            world.handshake(id, Handshake::SaidForgot(peer, is_leader));
            let knows = world.admission(id)?.has_forgotten();
            self.counters
                .add("bootstrap.lost_disks_detected", (knows != knew).into());
            return Some(());
        }
        let has_dialed = matches!(message.step, Step::Accept);
        match self.admit(world, &ours, message)? {
            Ok(()) if has_dialed => {
                self.connections.entry((id, peer)).or_insert(world.now());
                world.handshake(id, Handshake::Greeted(peer));
            }
            Ok(()) => self.send_step(world, id, peer, Step::Accept)?,
            Err(Refusal::OtherDisk(_)) => {
                let is_leader = has_dialed && world.leaders().any(|it| it.0 == id);
                self.send_step(world, id, peer, Step::Reject { is_leader })?;
            }
            Err(Refusal::TooOld { .. }) => self.counters.add("bootstrap.old_peers_rejected", 1),
            Err(_) => {}
        }
        Some(())
    }

    /// Checks a peer's hello. Returns `None` if the node crashes while it records the peer's disk.
    fn admit(
        &mut self,
        world: &mut World,
        ours: &PeerHello,
        theirs: &Message,
    ) -> Option<Result<(), Refusal>> {
        let (id, peer) = (ours.node.0, theirs.hello.node.0);
        let admission = world.admission(id)?;
        match check_greeting(ours, &theirs.hello)
            .and_then(|_| admission.meet(ours, &theirs.hello, |_| true))
        {
            Err(refusal) => return Some(Err(refusal)),
            Ok(None) => {}
            Ok(Some(met)) => {
                self.persist(id, |data| data.met.clone_from(&met))?;
                world.handshake(id, Handshake::Met(met));
            }
        }
        Some(world.roster(id).levels.as_mut().map_or(Ok(()), |levels| {
            levels.note(peer, theirs.level);
            levels.check(peer)
        }))
    }

    /// Passes a message over an open connection. Returns `None` if it is dropped.
    pub(super) fn deliver(
        &mut self,
        world: &mut World,
        from: u64,
        to: u64,
        raft: Option<&raftwerk_core::Message>,
    ) -> Option<()> {
        if world
            .roster(from)
            .levels
            .as_ref()
            .is_some_and(|it| it.check(to).is_err())
        {
            self.connections.remove(&(from, to));
            self.counters.add("bootstrap.old_peers_disconnected", 1);
            return None;
        }
        if !world.admission(to)?.is_open() {
            // The node drops Raft messages itself, after it has noted their term.
            return raft.map(drop);
        }
        if let Some(Body::Append { entries, .. }) = raft.map(|it| &it.body) {
            let level = self.at(to)?.level;
            self.checker.on_entries(to, level, level_of(entries));
        }
        Some(())
    }
}
