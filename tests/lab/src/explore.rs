//! A model checker: breadth-first search over every schedule of a small cluster of real cores.
//!
//! `explore --scope NAME` searches one of the named [`scopes`]; [`explore`] does the same in code.
//! A state (a *world*) consists of the nodes, their disks, the in-flight messages and the remaining
//! budgets. A step is one event at one node: a message delivery, a completed write, a timer, a
//! client or admin request, or a crash that keeps any prefix of the pending writes. Messages may be
//! delayed, duplicated or lost. Each step is checked against the core's invariants, the durability
//! rules (`durability`) and the cross-node invariants (`cluster_checks`). The first violation found has a
//! shortest path, which is reported with the core's own trace ([`Counterexample`]).
//!
//! **What a search proves.** An exhausted scope has no violation within its budgets, in any event
//! order. Message losses, no-op deliveries and downtime are omitted, because they reach no new
//! behavior (`transition`). States that differ only in node IDs are merged, and this symmetry reduction
//! is verified at every step (`symmetry`). Some scopes deliver messages in order (`-far`). They are
//! complete once every schedule within the delay budget is searched, but never count as exhausted.
//! States are identified by 128-bit fingerprints.
//!
//! **Trace validation.** [`crate::trace_validation`] is a reference machine written from the paper.
//! It validates the nodes' trace on every path through a scope ([`Validation::Paths`]), and a rejected
//! event is a violation. If there are too many paths, it validates each step only on the first path
//! to it ([`Validation::Steps`]). It also validates several hundred random walks after the search, and
//! every counterexample.
//!
//! **Time.** Except in the lease scopes, clocks stand still, and the search decides when timers
//! fire. All timestamps in a core are then equal, so its hash, which omits them, covers its whole
//! state. Time-dependent behavior is modeled as follows:
//!
//! - *Leader stickiness* (a live leader's voters reject other candidates): a leader counts as live
//!   until the follower's own timer fires. The rule only prevents elections, so most scopes disable
//!   it to allow more behavior, and a dedicated scope tests it. The same applies to pre-vote.
//! - *Check-quorum*: a separate step lets an election timeout pass at a leader. It may happen at
//!   any time, because a leader cannot distinguish lost messages from delayed ones.
//! - *The leadership transfer timeout*: a separate step. It is the shortest timeout, so that
//!   waiting for it triggers nothing else.
//! - *Failover hints*: the hint and each early pre-vote are separate steps. They advance a clock by far
//!   less than the scope's election timeout, so they trigger nothing else.
//! - *Retries*: a repeated read request is a duplicated message (`duplicates`), and a retransmitted
//!   append is a delayed message.
//! - *Disk stall detection* and *learner catch-up timeouts* are not modeled.
//!
//! | file             | content                                                             |
//! |------------------|---------------------------------------------------------------------|
//! | `scope`          | a small cluster and its event budgets; `scopes`: the named scopes   |
//! | `prelude`        | the fixed steps that lead to the initial state                      |
//! | `action`         | the kinds of steps                                                  |
//! | `host`           | one node and its disk; `step`: applies an input to a node           |
//! | `table`          | interned node states, messages and node steps                       |
//! | `symmetry`       | node permutations, for symmetry reduction                           |
//! | `world`          | the packed state; `committed_log`: all entries ever committed       |
//! | `enabled`        | the enabled actions; `transition`: the transition function          |
//! | `cluster_checks` | cross-node checks; `summary`: the node summaries they use           |
//! | `node_checks`    | single-node checks; `durability`: disk checks                       |
//! | `snapshots`      | snapshot storage and transfer                                       |
//! | `search`         | breadth-first search; `index`, `fingerprint`: the visited set       |
//! | `validator`      | the reference machine's state on each path                          |
//! | `walks`          | random walks, validated by the reference machine                    |
//! | `replay`         | replays a path with its trace; `counterexample`: formats the result |

mod action;
mod cluster_checks;
mod committed_log;
mod counterexample;
mod durability;
mod enabled;
mod fingerprint;
mod host;
mod index;
mod node_checks;
mod prelude;
mod replay;
mod scope;
mod scopes;
mod search;
mod snapshots;
mod step;
mod summary;
mod symmetry;
mod table;
mod transition;
mod validator;
mod walks;
mod world;

pub use counterexample::{Counterexample, PathStep};
pub use host::{Finding, HostFault};
pub use prelude::{ALL, LEADER_ELECTED, NO_PRELUDE, PreludeStep};
pub use scope::{Order, Scope, Target, Validation};
pub use scopes::{broken_scopes, scopes};
pub use search::{Maxima, Progress, Report, explore};
pub use walks::Coverage;
pub use world::Budgets;
