//! Cluster bootstrap, joining and peer admission.
//!
//! Raft assumes that a node ID names one disk in one cluster, forever. Operators break that
//! assumption with ordinary commands: they wipe a disk, clone a VM, leave `--bootstrap` in a unit
//! file, or run `raftwerk recover` while old members are alive. This module detects those cases. A
//! node stops only on proof, and otherwise keeps serving and warns.
//!
//! # The checks
//!
//! Nodes keep dialing the addresses of their members, and probe those of recently removed members.
//! Each connection request has a hello (cluster, node and disk ID) and an [`Introduction`]: whether
//! the sender leads, since when its member has been at the dialed address, and which cluster its own
//! was recovered from. A node of another cluster responds with its own introduction, so both sides
//! decide from the same two messages (a [`Meeting`]).
//!
//! ```text
//! same cluster ID?
//!  |
//!  +- yes: same disk ID as before? -- no ----------------------------> 1. data loss
//!  |        |
//!  |        +- yes: at a new address? -- no -------------------------> connect
//!  |                 |
//!  |                 +- yes: did the directory also run on at -- no -> 2. moved
//!  |                         its old address? --------------- yes ---> 3. copy
//!  |
//!  +- no: was the acceptor's cluster recovered from the dialer's?
//!          |
//!          +- yes: does the old cluster have a leader? -- no --------> 4. replaced
//!          |                                           -- yes -------> 5. split
//!          |
//!          +- no: did `--bootstrap` create the acceptor's cluster
//!                 in place of the dialer's member? ---- proven ------> 6. accidental
//!                                                  ---- not proven --> 7. other cluster
//! ```
//!
//! # One example of each verdict
//!
//! Cluster X has the voters 1, 2 and 3, on hosts A, B and C. Node 1 created it with `--bootstrap`.
//!
//! 1. **Data loss** (`participation`). Node 3's disk is wiped, and it starts again with `--id 3`. It
//!    has forgotten its votes and log, so it could help elect a leader that lacks committed entries.
//!    Nodes 1 and 2 remember its old disk ID and reject the new one. Node 3 records their report, and
//!    never votes or serves again.
//! 2. **Moved** (`locations`). Node 3 stops after its fifth start, and its directory moves to host D.
//!    It finds no running node 3, and introduces itself as being at D since its sixth start. The peers
//!    last saw the fifth, so they accept D, and X releases C's address.
//! 3. **Copy** (`copies`). Host C is cloned to D while node 3 runs. Before it starts Raft, the clone
//!    asks its old address and its peers for their status, finds the original, and exits. It records
//!    that, so that it cannot take the original's place during a later restart.
//! 4. **Replaced** (`rivals`). Hosts B and C fail, and `raftwerk recover` turns node 1 into cluster Y.
//!    Node 2 returns, dials A, and learns that Y was recovered from X. It has no leader, so it stops.
//!    Otherwise it could form a quorum with node 3, and accept writes that Y never sees.
//! 5. **Split** (`rivals`). The operator recovers node 1, although 2 and 3 were only cut off and have
//!    elected a leader. Both clusters may have acknowledged writes, so neither stops. Both report
//!    [`SPLIT_CLUSTER`], and record in their [`Verdicts`] never to stop for the other.
//! 6. **Accidental** (`seniority`). Host A is wiped, and node 1 starts with `--bootstrap` again. That
//!    creates an empty cluster Y at an address that X's clients use. X's leader dials A, and says that
//!    its member has been there since before Y was created. Y stops, keeps its data and tells any
//!    nodes that have joined it. X never stops for Y.
//! 7. **Other cluster** (`rivals`). X is decommissioned, and a new cluster Y with three voters
//!    takes over A. Later, someone starts X's node 2 by mistake. One node without a quorum cannot
//!    stop a cluster that has grown, so Y keeps serving, and both report [`OTHER_CLUSTER`].
//!
//! These rules are complete. Answer a new case with a warning or a line in the manual, not with
//! another rule.
//!
//! # Modules
//!
//! These state machines take the time and a peer's response. They return a decision, and what
//! has to be on disk before the driver acts on it. In lifecycle order:
//!
//! | file         | decides                                                                  |
//! |--------------|--------------------------------------------------------------------------|
//! | `lifecycle`  | in which order the others run, with their timers and retries             |
//! | `plan`       | whether a process resumes, creates a cluster or looks for one            |
//! | `joining`    | how a node without `--id` gets one, and whether a given id is free       |
//! | `bootstrap`  | how such nodes agree on one new cluster                                  |
//! | `start`      | a new node's initial log, and which peers must confirm it before it votes |
//! | `addition`   | how a node with an id becomes a member                                   |
//! | `address`    | where a node looks for its peers                                         |
//! | `introduction` | what a dialing node claims, and which former members it probes         |
//! | `node_key`   | whether a peer without TLS has proved that it is a node, and needs to    |
//! | `handshake`  | whether two nodes may connect, and the reasons for a rejection           |
//! | `participation` | whether a node may have lost its data; `exclusion` has the messages   |
//! | `rivals`     | whether a node that meets another cluster stops or warns                 |
//! | `seniority`  | whether `--bootstrap` has created a cluster by accident                  |
//! | `locations`, `copies` | whether a directory has moved or was copied                     |
//! | `monitor`    | whether a running node was removed, or cannot find its cluster           |
//! | `peer_set`   | which peers a node connects to, and when a removed node disconnects      |
//!
//! `participation` and `peer_set` are parts of the [`Node`](crate::Node). `joining` and
//! `bootstrap` run before the node exists, because they find its ID. The driver stores the used
//! IDs, and the node queries them. `lifecycle` runs the others beside the node. The replica decides
//! when a sole voter may campaign (`replica/sole_voter.rs`).

mod addition;
mod address;
mod bootstrap;
mod copies;
mod exclusion;
mod handshake;
mod introduction;
pub mod joining;
pub mod lifecycle;
mod locations;
mod monitor;
pub mod node_key;
mod participation;
mod peer_set;
mod plan;
mod rivals;
mod seniority;
mod start;
#[cfg(test)]
mod tests;

pub use crate::used_ids::UsedIds;
pub use addition::{AfterRejection, Applicant};
pub use address::{KnownAddresses, PeerAddress, candidate_addresses, is_same_address};
pub use bootstrap::{BootstrapPlan, UnassignedNode};
pub use copies::{DuplicateCheck, MoveCheck, MoveVerdict};
pub use exclusion::{Exclusion, REMOVED};
pub use handshake::{HandshakeError, OtherProcess, Rejection, check_handshake, check_process};
pub use introduction::{Dialer, Introduction};
pub use locations::{
    FormerMember, Location, Locations, MAX_LOCATIONS, NewerLog, PROBE_INTERVAL, Predecessor,
};
pub use monitor::{CLUSTER_NOT_FOUND, JOIN_OTHER_CLUSTER, Monitor};
pub use participation::{Admission, MAX_KNOWN_PEERS, OUTDATED_DIRECTORY, PeerDiskIds};
pub(crate) use peer_set::PeerSet;
pub use plan::{StartError, StartFlags, StartMode, StartPlan};
pub(crate) use rivals::Tenure;
pub use rivals::{Meeting, OTHER_CLUSTER, Rival, SPLIT_CLUSTER, Side, Verdicts};
pub use seniority::{Origin, dated_cluster_id};
pub use start::{JoinRequest, StartState, initial_log, join_request};
