//! The Raft consensus algorithm as a deterministic state machine.
//!
//! It implements elections, replication, reads, membership changes and snapshots, and treats commands
//! as opaque bytes. The host supplies the clock, disk and network: it feeds inputs, then calls
//! [`Raft::poll`] until it returns `None`. A message is never emitted before the state it depends on is
//! durable. This example drives a single-node cluster:
//!
//! ```
//! use raftwerk_core::*;
//!
//! /// Does what the core asks, until it asks for nothing more. Reports wait for the end of a drain.
//! fn drive(raft: &mut Raft, now: Time, disk: &mut Durable, state: &mut Vec<Entry>) {
//!     loop {
//!         let (mut written, mut applied) = (None, None);
//!         while let Some(output) = raft.poll() {
//!             match output {
//!                 Output::Write(write) => {
//!                     disk.perform(&write); // A server writes to its log file and syncs it.
//!                     written = Some(write.seq);
//!                 }
//!                 Output::Apply { from, to } => {
//!                     state.extend(raft.entries(from, to).cloned());
//!                     applied = Some(to);
//!                 }
//!                 Output::Send(_) => unreachable!("there is no other node"),
//!                 _ => {}
//!             }
//!         }
//!         if written.is_none() && applied.is_none() {
//!             return;
//!         }
//!         if let Some(seq) = written {
//!             raft.persisted(now, seq);
//!         }
//!         if let Some(to) = applied {
//!             raft.applied(now, to);
//!         }
//!     }
//! }
//!
//! let mut disk = Durable::bootstrap(&Members::of_voters([NodeId(1)]));
//! let config = Config::server(NodeId(1), ClusterId(7), 42);
//! let mut raft = Raft::boot(config, disk.clone(), Time(0)).unwrap();
//! let mut state = Vec::new();
//!
//! let now = raft.deadline();
//! raft.expire(now); // The election timer fires, and the only voter elects itself.
//! drive(&mut raft, now, &mut disk, &mut state);
//! raft.propose(now, Ticket(1), b"colour=blue"[..].into()).unwrap();
//! drive(&mut raft, now, &mut disk, &mut state);
//!
//! let command = EntryBody::Command(b"colour=blue"[..].into());
//! assert_eq!(state.last().unwrap().body, command);
//! assert_eq!(disk.last(), state.last().unwrap().id);
//! ```
//!
//! In reading order: `types`, `message`, `io`, `raft`, `inputs`, `election`, `leader`, `transfer`,
//! `reconfigure`, `catch_up`, `follower`, `replication`, `commit`, `reads`, `lease`,
//! `quorum_reads`, `snapshot`, `snapshot_receive`, `snapshot_send`, `suspect`, `autopilot`,
//! `pilot`, `drain`.
//!
//! | paper / thesis                         | file                     |
//! |----------------------------------------|--------------------------|
//! | figure 2, state and rules              | `raft`, `types`          |
//! | 5.2 election; T9.6 pre-vote            | `election`, `leader`     |
//! | early pre-votes after a leader stops   | `failover`               |
//! | T3.10 handing leadership over          | `transfer`               |
//! | 5.3 replication                        | `follower`, `replication`, `progress` |
//! | 5.4 safety, commit rule                | `election`, `commit`     |
//! | 6, T4 membership                       | `membership`, `quorum`, `reconfigure`, `catch_up` |
//! | T4.4 members change by themselves      | `autopilot`, `pilot`     |
//! | 7, T5 snapshots and compaction         | `snapshot`, `snapshot_receive`, `snapshot_send`, `log`, `eviction` |
//! | T3.8, T10.2.1 what the disk must cover | `durability`             |
//! | T6.2 check-quorum                      | `leader`                 |
//! | T6.4 reads                             | `reads`                  |
//! | T6.4.1 leases                          | `lease`                  |
//! | quorum reads (HotCloud 2017)           | `quorum_reads`           |
//! | a damaged log (FAST 2018)              | `suspect`                |
//! | the age of stale reads                 | `staleness`              |

/// Whether this build can break its own rules (feature `sabotage`). No server is built that way.
pub const SABOTAGE: bool = cfg!(feature = "sabotage");

core::cfg_select! {
    // The same files with a switch at every rule, as `build.rs` makes them.
    feature = "sabotage" => { include!(concat!(env!("OUT_DIR"), "/core.rs")); }
    _ => {
        pub mod autopilot;
        mod boot;
        mod catch_up;
        mod commit;
        mod config;
        mod disk;
        mod drain;
        mod durability;
        mod election;
        mod eviction;
        mod failover;
        mod follower;
        mod hash;
        mod inputs;
        mod snapshot_receive;
        mod invariants;
        mod io;
        mod leader;
        mod learner_campaign;
        mod lease;
        mod log;
        mod quorum_reads;
        mod membership;
        mod message;
        mod snapshot_send;
        #[cfg(test)]
        mod overflow;
        mod removal;
        mod payload;
        mod outputs;
        mod peers;
        mod pilot;
        mod progress;
        pub mod quorum;
        mod raft;
        mod reads;
        mod reconfigure;
        mod replication;
        pub mod rng;
        mod snapshot;
        mod staleness;
        mod state;
        mod steady;
        mod suspect;
        mod time;
        pub mod trace;
        mod transfer;
        mod types;
        mod view;

        pub use boot::BootError;
        pub use config::{Config, Limits, Switches, Timing};
        pub use hash::StableHasher;
        pub use invariants::Violation;
        pub use io::{
            Abort, Condition, Durable, Fence, Outcome, Output, ReadPath, Refusal, Streamed, Suspicion,
            Write,
        };
        pub use membership::{BadMembers, Members, Membership};
        pub use message::{AppendResult, Body, Message, AgeToken, Proof, Standing};
        pub use payload::Payload;
        pub use raft::Raft;
        pub use state::Deadline;
        pub use time::{Span, Time};
        pub use types::{
            ClusterId, Entries, Entry, EntryBody, HardState, Index, Lane, LogId, Match, NodeId, Round,
            SnapshotMeta, Term, Ticket, WriteSeq,
        };
        pub use view::{ChangeStatus, QuorumReadRound, Peer, PendingReads, TransferStatus, View};
    }
}
