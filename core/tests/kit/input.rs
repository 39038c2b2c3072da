//! Inputs as values, and recordings of a node that can be replayed.

use raftwerk_core::trace::Timer;
use raftwerk_core::*;

/// A call to one of `Raft`'s input methods. A `Ticket` identifies a client request.
#[derive(Clone, Debug)]
pub enum Input {
    Receive(Message),
    /// Fires the timers that are due.
    ExpireTimers,
    /// Fires this timer, even if it is not due.
    Fire(Timer),
    Propose(Ticket, Payload),
    Read(Ticket, ReadPath),
    Persisted(WriteSeq),
    PersistFailed(WriteSeq),
    /// The host has found that the node lost its data.
    DataLost,
    /// Drops applied entries from memory. They stay on disk.
    Evict,
    /// Makes a leader send its commit index as `leaderCommit`, even above the peer's `matchIndex`.
    UncapLeaderCommit,
    /// Turns on adaptive timeouts.
    AdaptTimeouts,
    /// A hint that data from or to the peer is still in transit.
    PeerTransmitting(NodeId),
    /// The node's process has not run for this long.
    Resumed(Span),
    Applied(Index),
    /// The connection to a peer is up (`true`) or down.
    Link(NodeId, bool),
    /// A hint, possibly false, that the peer's process has stopped.
    PeerStopped(NodeId),
    Transfer(Ticket, Option<NodeId>),
    Reconfigure(Ticket, Members),
    /// Cancels the pending promotion of the given node to a voter.
    CallOff(Ticket, NodeId),
    /// The host has stored a snapshot of its own state machine.
    SnapshotStored(SnapshotMeta),
    /// A snapshot has arrived in this replication session (lane).
    SnapshotReceived(Lane, SnapshotMeta),
    /// A snapshot transfer to this peer has ended.
    SnapshotTransferEnded(NodeId, Lane, Streamed),
}

impl Input {
    pub fn feed(self, raft: &mut Raft, now: Time) -> Result<(), Refusal> {
        match self {
            Input::Receive(message) => raft.receive(now, message),
            Input::ExpireTimers => raft.expire(now),
            Input::Fire(timer) => raft.fire(now, timer),
            Input::Propose(ticket, command) => return raft.propose(now, ticket, command),
            Input::Read(ticket, path) => return raft.read(now, ticket, path),
            Input::Reconfigure(ticket, members) => {
                return raft.reconfigure(now, ticket, members);
            }
            Input::CallOff(by, node) => raft.call_off(now, by, node),
            Input::Persisted(seq) => raft.persisted(now, seq),
            Input::PersistFailed(seq) => raft.persist_failed(now, seq),
            Input::Evict => while raft.evict_applied() {},
            Input::UncapLeaderCommit => raft.set_uncapped_leader_commit(true),
            Input::AdaptTimeouts => raft.set_adaptive_timeouts(true),
            Input::PeerTransmitting(peer) => raft.peer_transmitting(now, peer),
            Input::Resumed(pause) => raft.resumed(now, pause),
            Input::DataLost => raft.forgot(now),
            Input::Applied(index) => raft.applied(now, index),
            Input::Link(peer, up) => raft.link(now, peer, up),
            Input::PeerStopped(peer) => raft.peer_stopped(now, peer),
            Input::SnapshotStored(meta) => raft.snapshotted(now, meta),
            Input::SnapshotReceived(lane, meta) => raft.staged(now, lane, meta),
            Input::SnapshotTransferEnded(to, lane, outcome) => {
                raft.streamed(now, to, lane, outcome)
            }
            Input::Transfer(ticket, to) => return raft.transfer(now, ticket, to),
        }
        Ok(())
    }

    /// The ticket of a client request.
    pub fn ticket(&self) -> Option<Ticket> {
        match self {
            Input::Propose(ticket, _)
            | Input::Read(ticket, _)
            | Input::Transfer(ticket, _)
            | Input::Reconfigure(ticket, _) => Some(*ticket),
            _ => None,
        }
    }
}

/// To drain a node is to poll it until it has no output left. This holds the inputs before one
/// drain, its outputs, and the digest of the node's state afterward.
#[derive(Clone, Debug, Default)]
pub struct RecordedDrain {
    pub inputs: Vec<(Time, Input)>,
    pub outputs: Vec<Output>,
    pub digest: u64,
}

/// Everything a node did between a start and the next crash.
#[derive(Clone, Debug)]
pub struct Recording {
    pub config: Config,
    pub disk: Durable,
    pub started_at: Time,
    pub drains: Vec<RecordedDrain>,
    /// The inputs since the last drain.
    undrained_inputs: Vec<(Time, Input)>,
}

impl Recording {
    pub fn new(config: Config, disk: Durable, started_at: Time) -> Recording {
        Recording {
            config,
            disk,
            started_at,
            drains: Vec::new(),
            undrained_inputs: Vec::new(),
        }
    }

    pub fn record_input(&mut self, now: Time, input: Input) {
        self.undrained_inputs.push((now, input));
    }

    /// Records that the node was polled until it had no output left (a drain).
    pub fn record_drain(&mut self, outputs: Vec<Output>, digest: u64) {
        let inputs = std::mem::take(&mut self.undrained_inputs);
        self.drains.push(RecordedDrain {
            inputs,
            outputs,
            digest,
        });
    }

    /// Replays the inputs on a new node, and asserts the same outputs and digests. `is_traced`
    /// takes the number of a drain, and returns whether tracing is on for it.
    pub fn replay(&self, mut is_traced: impl FnMut(usize) -> bool) -> Raft {
        let config = self.config.clone();
        let disk = self.disk.clone();
        let mut raft = Raft::boot(config, disk, self.started_at).expect("boots again");
        for (at, drain) in self.drains.iter().enumerate() {
            raft.listen(is_traced(at));
            for (now, input) in drain.inputs.clone() {
                // An immediate error has no effect, so it needs no comparison.
                let _ = input.feed(&mut raft, now);
            }
            let outputs: Vec<Output> = std::iter::from_fn(|| raft.poll()).collect();
            assert_eq!(outputs, drain.outputs, "drain {at}");
            assert_eq!(raft.digest(), drain.digest, "drain {at}");
        }
        raft
    }
}
