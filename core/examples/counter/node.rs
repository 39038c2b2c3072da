//! The host: feeds packets and timeouts to Raft, and carries out its outputs.

use crate::network::{self, Network, Packet, Request, Response};
use crate::storage::Storage;
use crate::{Result, random};
use raftwerk_core::{
    ClusterId, Config, EntryBody, Index, Members, NodeId, Outcome, Output, Raft, ReadPath, Refusal,
    Streamed, Ticket, Time,
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::TcpStream;
use std::path::Path;
use std::time::{Duration, Instant};

/// The replicated state machine. It is small, so it also serves as its own snapshot.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Counter {
    value: u64,
    /// Makes retries harmless. A real service would expire old IDs with client sessions.
    applied_requests: BTreeSet<u64>,
}

impl Counter {
    fn apply(&mut self, command: &[u8]) -> Result<()> {
        let (request_id, amount) = serde_json::from_slice(command)?;
        if self.applied_requests.insert(request_id) {
            self.value = self.value.saturating_add(amount);
        }
        Ok(())
    }
}

struct Node {
    raft: Raft,
    storage: Storage,
    network: Network,
    counter: Counter,
    /// The clients that are waiting for a response.
    clients: BTreeMap<Ticket, TcpStream>,
    last_ticket: u64,
}

/// Runs a node until the process is killed or storage fails.
pub fn serve(dir: &Path, id: NodeId) -> Result<()> {
    let started = Instant::now();
    let now = || Time(started.elapsed().as_micros() as u64);

    let mut config = Config::server(id, ClusterId(1), random());
    config.switches.snapshots = true;
    // Tiny limits, so that a few commands are enough to see snapshots at work.
    config.limits.snapshot_entries = 10;
    config.limits.retained_entries = 2;

    let storage = Storage::open(dir, id)?;
    let (network, inbox) = Network::listen(dir, id)?;
    let mut raft = Raft::boot(config, storage.durable().clone(), now())?;
    // Keeps a leader on slow disks. The setting is not persisted.
    raft.set_adaptive_timeouts(true);
    let mut node = Node {
        raft,
        counter: storage.snapshot().clone(),
        storage,
        network,
        clients: BTreeMap::new(),
        last_ticket: 0,
    };
    loop {
        node.drive(now())?;
        let timeout = Duration::from_micros(node.raft.deadline().since(now()).0);
        if let Ok((packet, connection)) = inbox.recv_timeout(timeout) {
            node.on_packet(now(), packet, connection)?;
        }
        if node.raft.deadline() <= now() {
            node.raft.expire(now());
        }
    }
}

impl Node {
    /// Feeds a packet to Raft. A client's connection is kept until its request has a result.
    fn on_packet(&mut self, now: Time, packet: Packet, client: Option<TcpStream>) -> Result<()> {
        match packet {
            Packet::Raft(message) => self.raft.receive(now, message),
            Packet::Snapshot { lane, meta, state } => {
                self.storage.stage(&meta, state);
                self.raft.staged(now, lane, meta);
            }
            Packet::Request(request) => {
                self.last_ticket += 1;
                let ticket = Ticket(self.last_ticket);
                self.clients.extend(client.map(|client| (ticket, client)));
                let accepted = match request {
                    Request::Add { id, amount } => {
                        let command = serde_json::to_vec(&(id, amount))?;
                        self.raft.propose(now, ticket, command.into())
                    }
                    Request::Get => self.raft.read(now, ticket, ReadPath::Follower),
                    Request::AddMember(id) => self.add_voter(now, ticket, id),
                };
                if let Err(err) = accepted {
                    self.respond(ticket, Err(err.to_string()));
                }
            }
        }
        Ok(())
    }

    fn add_voter(
        &mut self,
        now: Time,
        ticket: Ticket,
        id: NodeId,
    ) -> std::result::Result<(), Refusal> {
        let current = self.raft.view().membership().ok_or(Refusal::NotReady)?;
        let voters = current.members.voters.iter().copied().chain([id]);
        self.raft
            .reconfigure(now, ticket, Members::of_voters(voters))
    }

    /// Handles outputs until there are none left.
    fn drive(&mut self, now: Time) -> Result<()> {
        loop {
            // Reporting finished work is an input, and inputs must wait for the end of the drain.
            let outputs: Vec<Output> = std::iter::from_fn(|| self.raft.poll()).collect();
            if outputs.is_empty() {
                return Ok(());
            }
            for output in outputs {
                self.on_output(now, output)?;
            }
        }
    }

    fn on_output(&mut self, now: Time, output: Output) -> Result<()> {
        match output {
            Output::Write(write) => {
                self.storage.write(&write)?;
                self.raft.persisted(now, write.seq);
            }
            Output::Send(message) => self.network.send(message.to, Packet::Raft(message)),
            Output::Apply { from, to } => {
                for entry in self.raft.entries(from, to) {
                    if let EntryBody::Command(command) = &entry.body {
                        self.counter.apply(command)?;
                    }
                }
                self.raft.applied(now, to);
            }
            Output::Settled { ticket, outcome } => {
                let response = match outcome {
                    Outcome::Committed(_) => Ok(self.counter.value),
                    other => Err(format!("not confirmed: {other:?}")),
                };
                self.respond(ticket, response);
            }
            // The `Apply` that covers the read index came earlier, so the counter is up to date.
            Output::ReadAt { ticket, .. } => self.respond(ticket, Ok(self.counter.value)),
            Output::ReadFailed { ticket, why } => self.respond(ticket, Err(why.to_string())),
            Output::TakeSnapshot { .. } => self.take_snapshot(now, self.raft.view().applied())?,
            Output::Stream { to, meta, lane } => {
                let state = self.storage.snapshot().clone();
                self.network.send(
                    to,
                    Packet::Snapshot {
                        lane,
                        meta: *meta,
                        state,
                    },
                );
                // If the packet is lost after all, Raft retries after an election timeout.
                self.raft.streamed(now, to, lane, Streamed::Delivered);
            }
            Output::Install { meta } => {
                self.counter = self.storage.snapshot().clone();
                self.raft.applied(now, meta.last.index);
            }
            Output::Discard { meta } => self.storage.discard(&meta),
            Output::Leader {
                term,
                id: Some(leader),
            } => eprintln!("{leader} leads term {term}"),
            Output::Fenced(reason) => return Err(reason.into()),
            Output::Leader { .. } | Output::Members { .. } | Output::Removed | Output::Trusted => {}
        }
        Ok(())
    }

    fn take_snapshot(&mut self, now: Time, last_applied: Index) -> Result<()> {
        if let Some(meta) = self.raft.snapshot_meta(last_applied) {
            self.storage
                .save_snapshot(meta.clone(), self.counter.clone())?;
            self.raft.snapshotted(now, meta);
        }
        Ok(())
    }

    fn respond(&mut self, ticket: Ticket, response: Response) {
        if let Some(mut client) = self.clients.remove(&ticket) {
            // The client may have timed out and disconnected.
            let _ = network::write_line(&mut client, &response);
        }
    }
}
