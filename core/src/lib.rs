//! The Raft consensus algorithm as a deterministic state machine.
//!
//! [`Raft`] is one node of a cluster. It performs no I/O, reads no clock and starts no threads. Your
//! program, the *host*, supplies storage, a network and a monotonic clock, and owns the replicated state
//! machine. Commands are opaque bytes.
//!
//! This page is the complete guide for a host. The package's `examples/counter` puts it together: a
//! replicated counter over TCP, with a log file, linearizable reads, snapshots and membership changes.
//!
//! - [The driving loop](#the-driving-loop)
//! - [What the host must guarantee](#what-the-host-must-guarantee)
//! - [Storage](#storage)
//! - [Proposals](#proposals)
//! - [Reads](#reads)
//! - [Snapshots](#snapshots)
//! - [Membership changes](#membership-changes)
//! - [Names in the paper](#names-in-the-paper)
//! - [Cargo features](#cargo-features)
//!
//! # The driving loop
//!
//! Start a node with [`Raft::boot`], then repeat three steps:
//!
//! 1. **Feed inputs**: [`receive`](Raft::receive) for peer messages, [`propose`](Raft::propose) and
//!    [`read`](Raft::read) for client requests, and [`expire`](Raft::expire) once the deadline has passed.
//!    Every method that takes `&mut self` and `now` is an input.
//! 2. **Drain the outputs**: call [`poll`](Raft::poll) until it returns `None`, and handle each
//!    [`Output`]. Feeding an input in the middle of a drain can panic, so report finished work
//!    ([`persisted`](Raft::persisted), [`applied`](Raft::applied)) afterward, and then drain again.
//! 3. **Wait** for the next input, or until [`deadline`](Raft::deadline).
//!
//! Inputs fed before one drain are batched: 500 proposals become one disk write and one message per peer.
//!
//! ```
//! use raftwerk_core::*;
//! use std::assert_matches;
//! use std::hash::{BuildHasher, RandomState};
//!
//! struct Node {
//!     raft: Raft,
//!     disk: Durable,
//!     counter: u64,
//!     outcomes: Vec<(Ticket, Outcome)>,
//! }
//!
//! impl Node {
//!     /// Handles outputs until there are none left.
//!     fn drive(&mut self, now: Time, network: &mut Vec<Message>) {
//!         loop {
//!             let mut persisted = None;
//!             let mut applied = None;
//!             while let Some(output) = self.raft.poll() {
//!                 match output {
//!                     Output::Write(write) => {
//!                         self.disk.perform(&write); // A real host writes a file and syncs it.
//!                         persisted = Some(write.seq);
//!                     }
//!                     Output::Send(message) => network.push(message),
//!                     Output::Apply { from, to } => {
//!                         for entry in self.raft.entries(from, to) {
//!                             // No-op and membership entries belong to Raft.
//!                             if let EntryBody::Command(command) = &entry.body {
//!                                 self.counter += u64::from(command[0]);
//!                             }
//!                         }
//!                         applied = Some(to);
//!                     }
//!                     Output::Settled { ticket, outcome } => self.outcomes.push((ticket, outcome)),
//!                     _ => {}
//!                 }
//!             }
//!             if persisted.is_none() && applied.is_none() {
//!                 return;
//!             }
//!             if let Some(seq) = persisted {
//!                 self.raft.persisted(now, seq);
//!             }
//!             if let Some(index) = applied {
//!                 self.raft.applied(now, index);
//!             }
//!         }
//!     }
//! }
//!
//! /// Drives all nodes and delivers their messages until the cluster is idle.
//! fn run(nodes: &mut [Node], now: Time) {
//!     let mut network = Vec::new();
//!     loop {
//!         nodes.iter_mut().for_each(|node| node.drive(now, &mut network));
//!         if network.is_empty() {
//!             return;
//!         }
//!         for message in network.drain(..) {
//!             nodes[message.to.0 as usize - 1].raft.receive(now, message);
//!         }
//!     }
//! }
//!
//! let ids = [NodeId(1), NodeId(2), NodeId(3)];
//! let mut nodes = Vec::new();
//! for id in ids {
//!     let disk = Durable::bootstrap(&Members::of_voters(ids));
//!     let seed = RandomState::new().hash_one(id); // Any random number, new at every start.
//!     let config = Config::server(id, ClusterId(7), seed);
//!     let mut raft = Raft::boot(config, disk.clone(), Time(0))?;
//!     raft.set_adaptive_timeouts(true); // Keeps a leader on slow disks.
//!     nodes.push(Node { raft, disk, counter: 0, outcomes: Vec::new() });
//! }
//!
//! // Node 1's election timeout elapses, and it becomes the leader.
//! let now = nodes[0].raft.deadline();
//! nodes[0].raft.expire(now);
//! run(&mut nodes, now);
//!
//! nodes[0].raft.propose(now, Ticket(1), [5].into())?;
//! run(&mut nodes, now);
//! assert_matches!(nodes[0].outcomes[..], [(Ticket(1), Outcome::Committed(_))]);
//! assert!(nodes.iter().all(|node| node.counter == 5));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! A drain returns its outputs in the order of this table:
//!
//! | Output | What the host does |
//! |---|---|
//! | [`Write`](Output::Write) | Store it, fsync, and call [`persisted`](Raft::persisted). On an I/O error, call [`persist_failed`](Raft::persist_failed) or exit. |
//! | [`Send`](Output::Send) | Send the message to `message.to`. There is no need to wait for the write. |
//! | [`Stream`](Output::Stream), [`Install`](Output::Install) | See [Snapshots](#snapshots). |
//! | [`Apply`](Output::Apply) | Apply [`entries(from, to)`](Raft::entries) in order, and call [`applied`](Raft::applied). |
//! | [`Settled`](Output::Settled) | Respond to a [proposal](#proposals), membership change or leadership transfer. |
//! | [`ReadAt`](Output::ReadAt), [`ReadFailed`](Output::ReadFailed) | Respond to a [read](#reads). |
//! | [`Leader`](Output::Leader), [`Members`](Output::Members), [`Removed`](Output::Removed), [`Trusted`](Output::Trusted) | Notifications, which a simple host can ignore. |
//! | [`Fenced`](Output::Fenced) | Stop serving. The node has halted until it is restarted. |
//! | [`TakeSnapshot`](Output::TakeSnapshot), [`Discard`](Output::Discard) | See [Snapshots](#snapshots). |
//!
//! Writes and applies may run on other threads, and be reported any number of drains later.
//! [`Raft::view`] returns the role, leader, indexes and membership at any time.
//!
//! [`Time`] counts microseconds from any fixed point, such as the start of the process:
//!
//! ```
//! # use raftwerk_core::*;
//! # use std::time::{Duration, Instant};
//! # let config = Config::server(NodeId(1), ClusterId(7), 1);
//! # let raft = Raft::boot(config, Durable::default(), Time(0)).unwrap();
//! let started = Instant::now();
//! let now = Time(started.elapsed().as_micros() as u64);
//! let timeout = Duration::from_micros(raft.deadline().since(now).0);
//! # assert!(timeout <= Duration::from_secs(1));
//! ```
//!
//! # What the host must guarantee
//!
//! | Topic | Requirement |
//! |---|---|
//! | Storage | Perform writes in order. Report a write as persisted only after its fsync. |
//! | State machine | The same commands must produce the same state on every node. |
//! | Seed | Use a new random [`Config::seed`] at every start. A reused seed can cause a stale read. |
//! | Identity | A node that loses its storage must rejoin under a new [`NodeId`]. Never bootstrap it again. |
//! | Network | Messages may be lost, duplicated, delayed or reordered, but not corrupted or forged. |
//! | Clock | It must be monotonic. Only lease reads depend on its accuracy. |
//!
//! The core withholds a vote or acknowledgement until the state it depends on is durable, so a host cannot
//! send one too early. It also retransmits, so the transport can drop messages for an unreachable peer.
//! It does not resolve addresses, forward proposals, authenticate peers or checksum files.
//!
//! The crate defines no wire or file format. Enable the `serde` feature, or write your own encoding: all
//! fields of [`Message`], [`Write`], [`Durable`], [`SnapshotMeta`] and [`Lane`] are public. Encode every
//! field, even in types that are otherwise opaque to the host.
//!
//! # Storage
//!
//! [`Durable`] is everything that survives a restart: term, vote, snapshot metadata and log entries. The
//! host passes it to `boot`, and the core never reads storage afterward. The log stays in memory until a
//! snapshot compacts it.
//!
//! | Start | `Durable` to pass |
//! |---|---|
//! | First start of an initial member | [`Durable::bootstrap`], with the same members on every node. **Store it first**: no `Write` repeats it. |
//! | First start of a node that joins later | [`Durable::default()`](Durable::default) |
//! | Restart | The stored state, with every persisted `Write` applied |
//!
//! [`Durable::perform`] defines the effect of a [`Write`]. The simplest storage is therefore an append-only
//! file that holds the initial `Durable` followed by each `Write`:
//!
//! ```
//! # #[cfg(feature = "serde")] {
//! # use raftwerk_core::*;
//! # let members = Members::of_voters([NodeId(1)]);
//! let initial = Durable::bootstrap(&members);
//! let mut file = vec![serde_json::to_string(&initial)?];
//!
//! # let config = Config::server(NodeId(1), ClusterId(7), 1);
//! # let mut raft = Raft::boot(config, initial, Time(0))?;
//! # raft.expire(raft.deadline());
//! while let Some(output) = raft.poll() {
//!     if let Output::Write(write) = output {
//!         file.push(serde_json::to_string(&write)?); // Append and fsync.
//!     }
//! }
//!
//! // After a restart:
//! let mut durable: Durable = serde_json::from_str(&file[0])?;
//! for record in &file[1..] {
//!     durable.perform(&serde_json::from_str(record)?);
//! }
//! # assert_eq!(durable.hard_state.vote, Some(NodeId(1)));
//! # }
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! A crash can leave an incomplete last record, but a record can also be corrupted after its fsync. To tell
//! them apart, start each record with its length and a checksum of that length, and end it with a checksum
//! of its contents. Without the first checksum, a corrupt length looks like the end of the file.
//!
//! | On replay | Meaning | What the host does |
//! |---|---|---|
//! | The file ends within a header, or before the end that a valid header announces | The record is incomplete, and was never reported as persisted. | Truncate it. |
//! | A checksum does not match, even in the last record | The record may have been persisted. A power loss during a write can look the same. | Never skip it. Refuse to start, or follow [`Suspicion`] to recover the entries from peers. |
//!
//! Sync the file once before `boot`, because a killed process can leave writes that are readable but not yet
//! durable. After creating or renaming a file, sync its directory too.
//!
//! After a restart, reset the state machine to the stored snapshot, or to its initial state if there is
//! none. The core applies the later entries again once it learns that they are committed. A state machine
//! that persists itself must skip the entries that it has already applied.
//!
//! # Proposals
//!
//! Only the leader accepts [`propose`](Raft::propose). Other nodes return [`Refusal::NotLeader`], which
//! names the leader if they know it. A request that returns `Err` had no effect and produces no output.
//!
//! The host identifies each request with a [`Ticket`], any number that no pending request on this node
//! uses. Every accepted proposal ends in exactly one [`Output::Settled`]:
//!
//! | [`Outcome`] | Meaning |
//! |---|---|
//! | `Committed(id)` | The entry is committed. The `Apply` that contains it came earlier. |
//! | `Lost` | It will never commit, so it is safe to retry. Reserved: the core currently reports `Unknown` instead. |
//! | `Unknown` | Leadership was lost, and the entry may still commit. |
//!
//! To retry after `Unknown` or a client timeout, put a request ID in the command and let the state machine
//! ignore duplicates. To return a command's result, record it under `entry.id` while applying, and look it
//! up by the ID in `Committed`. That `Settled` comes in the same drain as the entry's `Apply`, and only on
//! the node that proposed it. So drop all recorded results after each drain. If you apply on another thread,
//! drop a result once both its drain has ended and any `Settled` from that drain has its response. Results
//! that answer retries belong in the state machine instead, next to the request IDs.
//!
//! # Reads
//!
//! A linearizable read needs no log entry. Call [`read`](Raft::read), wait for [`Output::ReadAt`], and
//! read the local state machine once it has applied `index`. A host that handles each `Apply` before it
//! polls again can respond at once. After [`Output::ReadFailed`], it is safe to retry.
//!
//! **Reads need a timeout in the host.** The core sets no deadline: a follower that receives from its leader
//! but cannot send to it keeps a read pending indefinitely. After your timeout, fail the client's request.
//! Its ticket stays in use until the output arrives, and the read counts toward [`Limits::open_reads`].
//!
//! | [`ReadPath`] | Accepted by | Cost |
//! |---|---|---|
//! | `Follower` | Any node that knows the leader, including the leader | One heartbeat round, plus a round trip to the leader |
//! | `Leader` | The leader | One heartbeat round (ReadIndex) |
//! | `Quorum` | Any member, with [`Switches::quorum_reads`] (on by default) | One round trip to a majority |
//! | `Lease` | The leader, with [`Switches::lease_reads`] | No messages, but it relies on bounded clock drift |
//!
//! ```
//! # use raftwerk_core::*;
//! # fn drain(raft: &mut Raft, now: Time) {
//! #     while let Some(Output::Write(write)) = Vec::from_iter(std::iter::from_fn(|| raft.poll())).first() {
//! #         raft.persisted(now, write.seq);
//! #     }
//! # }
//! # let disk = Durable::bootstrap(&Members::of_voters([NodeId(1)]));
//! # let mut raft = Raft::boot(Config::server(NodeId(1), ClusterId(7), 1), disk, Time(0))?;
//! # let now = raft.deadline();
//! # raft.expire(now);
//! # drain(&mut raft, now);
//! # let counter = 5;
//! # let mut responses = Vec::new();
//! raft.read(now, Ticket(2), ReadPath::Follower)?;
//! while let Some(output) = raft.poll() {
//!     match output {
//!         Output::ReadAt { ticket, .. } => responses.push((ticket, Ok(counter))),
//!         Output::ReadFailed { ticket, why } => responses.push((ticket, Err(why))),
//!         _ => { /* as in the driving loop */ }
//!     }
//! }
//! # assert_eq!(responses, [(Ticket(2), Ok(5))]);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! Reading the state machine without calling `read` may return stale data. [`Raft::staleness`] bounds its
//! age.
//!
//! # Snapshots
//!
//! Without snapshots, the log grows forever. Enable [`Switches::snapshots`], and set the interval with
//! [`Limits::snapshot_entries`] and [`Limits::snapshot_bytes`]. The core handles only [`SnapshotMeta`]. The
//! host serializes, stores and transfers the state, including any request IDs that it keeps for
//! deduplication.
//!
//! **Taking a snapshot.** After [`Output::TakeSnapshot`], or at any other time between drains:
//!
//! ```
//! # use raftwerk_core::*;
//! # fn store(meta: &SnapshotMeta, state: &[u8]) {}
//! fn take_snapshot(raft: &mut Raft, now: Time, last_applied: Index, state: &[u8]) {
//!     // `state` reflects exactly the entries up to `last_applied`, which was passed to `applied`.
//!     if let Some(mut meta) = raft.snapshot_meta(last_applied) {
//!         meta.bytes = state.len() as u64;
//!         store(&meta, state); // Atomically, with an fsync. From now on, it is `Durable::snapshot`.
//!         raft.snapshotted(now, meta);
//!     }
//! }
//! ```
//!
//! No `Write` carries a local snapshot, so the host must set [`Durable::snapshot`] itself. A later `Write`
//! has `trim_to` set to compact the log. If you store snapshots in the background, never replace a
//! snapshot with an older one.
//!
//! With the append-only file from [Storage](#storage), append each local snapshot as a record, and set
//! `Durable::snapshot` when replay reaches it. For a `Write` with `install` set, put the snapshot's bytes in
//! the same record, because `perform` restores only the metadata. To reclaim space, atomically replace the
//! file with the current `Durable` and snapshot.
//!
//! **Sending a snapshot.** A follower that needs compacted entries gets the leader's latest snapshot.
//! Compaction keeps up to [`Limits::retained_entries`] (10,000 in [`Config::server`]), so lower that limit
//! too when you test this path.
//!
//! | Node | Event | What the host does |
//! |---|---|---|
//! | Leader | [`Output::Stream`] | Send the snapshot's bytes, `meta` and `lane` over your own transport. Then call [`streamed`](Raft::streamed), also if the transfer failed. |
//! | Follower | All bytes have arrived | Keep them apart from the current snapshot, and call [`staged`](Raft::staged). |
//! | Follower | A `Write` with `install` set | Atomically make the staged snapshot the stored one and delete the log. Perform the rest of the write as usual. |
//! | Follower | [`Output::Install`] | Load that snapshot into the state machine, and call `applied` with `meta.last.index`. |
//! | Follower | [`Output::Discard`] | Delete the staged snapshot, which is not needed. |
//!
//! Several snapshots can be staged at once. Key them by the whole `meta`: two leaders can send snapshots
//! with the same `last` but different `bytes` or `hash`, and the core may discard one and install the other.
//! Staged snapshots need not survive a restart.
//!
//! `Stream` always names the latest snapshot, which may be one that this node installed. You can delete an
//! older snapshot once you have reported the new one and no transfer is reading the old one.
//!
//! # Membership changes
//!
//! Start the new node with an empty `Durable`, a new ID and the same [`ClusterId`]. Then pass the complete
//! target membership to [`reconfigure`](Raft::reconfigure) on the leader:
//!
//! ```
//! # use raftwerk_core::*;
//! fn add_voter(raft: &mut Raft, now: Time, ticket: Ticket, id: NodeId) -> Result<(), Refusal> {
//!     let current = raft.view().membership().ok_or(Refusal::NotReady)?;
//!     let mut target = Members::of_voters(current.members.voters.iter().copied().chain([id]));
//!     target.learners = current.members.learners.clone();
//!     target.learners.retain(|learner| *learner != id);
//!     raft.reconfigure(now, ticket, target)
//! }
//! ```
//!
//! The leader adds new voters as learners, waits until they have caught up, and promotes them. It uses
//! joint consensus if more than one voter changes. The ticket ends in `Settled`: `Committed`, `Aborted` or
//! `Unknown`. Repeating a change is harmless. Retry after [`Refusal::NotReady`] and
//! [`Refusal::ChangePending`].
//!
//! | Outcome | What the host does |
//! |---|---|
//! | `Unknown`, or `Aborted` with [`Abort::LeadershipLost`] | Retry with the same target on the new leader. |
//! | `Aborted` with [`Abort::NotCaughtUp`] | The voters are unchanged, and the node remains a learner. Retry once it is running and reachable, or remove it. |
//! | `Aborted` with [`Abort::CalledOff`] | Do not retry automatically: [`call_off`](Raft::call_off) canceled the change. |
//!
//! Memberships contain only IDs, so hosts must distribute addresses themselves. Either use configuration or
//! service discovery, or commit a command that records the new node's address in the state machine before
//! you call `reconfigure`. The new node, or any that lags, must respond to a leader before it has applied that
//! leader's address. So also send the sender's address with each connection.
//!
//! To remove a node, leave it out of the target, and stop it after it reports [`Output::Removed`]. An
//! unreachable node may never report it, so you can also stop it once the change is `Committed`.
//!
//! See also [`Raft::transfer`] to move leadership, [`autopilot`] to replace failed voters automatically,
//! [`Raft::peer_stopped`] for faster failover, [`Raft::set_adaptive_timeouts`] for slow disks and links,
//! and [`trace`] for an explanation of every transition.
//!
//! # Names in the paper
//!
//! "Paper" refers to *In Search of an Understandable Consensus Algorithm (Extended Version)* by Ongaro and
//! Ousterhout, and "thesis" to Ongaro's *Consensus: Bridging Theory and Practice*. Rustdoc's search also
//! finds the paper's names. In the source, each rule is marked with a `Figure 2` comment.
//!
//! | Figure 2 | This crate |
//! |---|---|
//! | `currentTerm`, `votedFor` | [`HardState::term`], [`HardState::vote`] |
//! | `log[]` | [`Durable::entries`], [`Raft::entries`] |
//! | `commitIndex`, `lastApplied` | [`View::commit`], [`View::applied`] |
//! | `nextIndex[]`, `matchIndex[]` | [`Peer::next`], [`Peer::matched`] |
//! | RequestVote and its result | [`Body::Vote`], [`Body::VoteReply`] |
//! | AppendEntries and its result | [`Body::Append`], [`Body::AppendReply`] |
//! | `term`, `candidateId`, `leaderId` | [`Message::term`], [`Message::from`](Message#structfield.from) |
//! | `lastLogIndex`, `lastLogTerm` | `last` in `Body::Vote` |
//! | `prevLogIndex`, `prevLogTerm` | `prev` in `Body::Append` |
//! | `leaderCommit` | `commit` in `Body::Append` |
//! | `voteGranted`, `success` | `granted` in `Body::VoteReply`, [`AppendResult`] |
//! | InstallSnapshot (Figure 13) | [`Body::SnapshotOffer`] and [`Output::Stream`] |
//!
//! The crate also has a few terms of its own:
//!
//! | Term | Meaning |
//! |---|---|
//! | [`Lane`] | A replication session between a leader and one peer |
//! | [`Round`] | A numbered heartbeat round, which followers echo |
//! | Fenced | Halted until restarted, after a storage failure or a protocol violation |
//! | Suspect | Recovering from log corruption, and not voting meanwhile |
//! | Cut, trim | Delete a conflicting suffix of the log; compact a prefix |
//!
//! # Cargo features
//!
//! | Feature | Effect |
//! |---|---|
//! | `serde` | `Serialize` and `Deserialize` for everything that a host stores or sends |
//! | `self-checks` | In debug builds, checks the core's invariants and fast paths after every drain. The cost grows with the log. |
//! | `mutants` | Mutation testing inside the Raftwerk repository. No effect in the published package. |

// To read the source, start with `types`, `message`, `io` and `raft`. Figure 2 is implemented in
// `election`, `leader`, `follower`, `replication` and `commit`, and `drain` builds the outputs.

#![allow(
    unexpected_cfgs,
    reason = "only the repository's build script sets `mutants`"
)]

pub mod autopilot;
mod disk;
mod errors;
mod hash;
mod invariants;
mod io;
mod membership;
mod message;
mod outputs;
mod payload;
mod peers;
mod pilot;
mod progress;
pub mod rng;
mod state;
mod steady;
mod time;
pub mod trace;
mod types;

#[cfg(test)]
mod overflow;

// Mutation testing replaces these modules with patched copies.
#[cfg(not(mutants))]
mod adaptive;
#[cfg(not(mutants))]
mod boot;
#[cfg(not(mutants))]
mod catch_up;
#[cfg(not(mutants))]
mod commit;
#[cfg(not(mutants))]
mod config;
#[cfg(not(mutants))]
mod drain;
#[cfg(not(mutants))]
mod durability;
#[cfg(not(mutants))]
mod election;
#[cfg(not(mutants))]
mod eviction;
#[cfg(not(mutants))]
mod failover;
#[cfg(not(mutants))]
mod follower;
#[cfg(not(mutants))]
mod inputs;
#[cfg(not(mutants))]
mod leader;
#[cfg(not(mutants))]
mod learner_campaign;
#[cfg(not(mutants))]
mod lease;
#[cfg(not(mutants))]
mod log;
#[cfg(not(mutants))]
pub mod quorum;
#[cfg(not(mutants))]
mod quorum_reads;
#[cfg(not(mutants))]
mod raft;
#[cfg(not(mutants))]
mod reads;
#[cfg(not(mutants))]
mod reconfigure;
#[cfg(not(mutants))]
mod removal;
#[cfg(not(mutants))]
mod replication;
#[cfg(not(mutants))]
mod snapshot;
#[cfg(not(mutants))]
mod snapshot_receive;
#[cfg(not(mutants))]
mod snapshot_send;
#[cfg(not(mutants))]
mod staleness;
#[cfg(not(mutants))]
mod suspect;
#[cfg(not(mutants))]
mod transfer;
#[cfg(not(mutants))]
mod view;
#[cfg(mutants)]
include!(concat!(env!("OUT_DIR"), "/mutated.rs"));

pub use boot::BootError;
pub use config::{Config, Limits, Switches, Timing};
pub use hash::StableHasher;
pub use invariants::Violation;
pub use io::{
    Abort, Condition, Durable, Fence, Outcome, Output, ReadPath, Refusal, Streamed, Suspicion,
    Write,
};
pub use membership::{BadMembers, Members, Membership};
pub use message::{AgeToken, AppendResult, Body, Message, Proof, Standing};
pub use payload::Payload;
pub use raft::Raft;
pub use state::Deadline;
pub use time::{Span, Time};
pub use types::{
    ClusterId, Entries, Entry, EntryBody, HardState, Index, Lane, LogId, Match, NodeId, Round,
    SnapshotMeta, Term, Ticket, WriteSeq,
};
pub use view::{ChangeStatus, Peer, PendingReads, QuorumReadRound, TransferStatus, View};

/// Whether this build contains mutants (the `mutants` feature). Must be false in a server.
pub const SABOTAGE: bool = cfg!(mutants);
