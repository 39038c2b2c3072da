//! Workloads, faults and checkers.
//!
//! | file           | content                                                     |
//! |----------------|-------------------------------------------------------------|
//! | `site`         | an operator creates clusters, and adds and replaces hosts   |
//! | `wal`          | the real WAL and snapshot files, and disk faults            |
//! | `clients`      | the client library that the workloads share                 |
//! | `forwarding`   | writes through any node, which must execute at most once    |
//! | `transactions` | multi-key transactions and compaction                       |
//! | `watches`      | watches that resume on other replicas                       |
//! | `users`        | writes by a user whose permissions change                   |
//! | `permissions`  | reads and lease revocations by users at lagging replicas    |
//! | `lists`        | prefix reads at any replica                                 |
//! | `readers`      | linearizable reads through any node                         |
//! | `leases`       | leases whose keys span several ranges                       |
//! | `locks`        | a lock whose queue migrates between ranges                  |
//! | `expiry_races` | revocations that race with the expiry of a lease            |
//! | `stray_writes` | keys written to a range outside its bounds                  |
//! | `backups`      | whole-cluster backups                                       |
//! | `recoveries`   | range recovery                                              |
//! | `operator`     | new ranges, splits, merges, moves, and nodes that come and go |
//! | `faults`       | machine and network faults                                  |
//! | `failovers`    | failover hints, leadership transfers and leader faults      |
//! | `lease_failovers` | checks lease expiry under constant leader changes           |
//! | `quorum_loss`  | long outages of a range's majority                          |
//! | `schedule`     | the random timing of `operator` and `faults`                |
//! | `revisions`    | checks that a key's store revision never decreases          |
//! | `ledger`       | checks the history of each key across groups                |
//! | `linearizability` | checks the clients' history with porcupine               |
//! | `trace`        | validates each group's trace against Figure 2               |

pub mod backups;
pub mod clients;
pub mod expiry_races;
pub mod failovers;
pub mod faults;
pub mod forwarding;
pub mod lease_failovers;
pub mod leases;
pub mod ledger;
pub mod linearizability;
pub mod lists;
pub mod locks;
pub mod operator;
pub mod permissions;
pub mod quorum_loss;
pub mod readers;
pub mod recoveries;
pub mod revisions;
pub mod schedule;
pub mod site;
pub mod stray_writes;
pub mod trace;
pub mod transactions;
pub mod users;
pub mod wal;
pub mod watches;

// The simulated clients that plug-ins reserve. Each ID is the same in every Raft group.
const STRAY_CLIENT: u64 = readers::Readers::CLIENTS + 1;
const BACKUP_CLIENT: u64 = STRAY_CLIENT + 1;
const RECOVERY_CLIENT: u64 = BACKUP_CLIENT + 1;
/// Transactions run only in `main`, and stray writes and recoveries only in ranges, so they can
/// share client IDs.
const TRANSACTION_CLIENTS: [u64; 2] = [STRAY_CLIENT, RECOVERY_CLIENT];
/// The log index for which `Cluster::store_at` returns a group's store as it was after the last step
/// of a key migration or an import. Later writes are not in that store.
const LAST_MIGRATION_OR_IMPORT: u64 = u64::MAX;
/// The number of clients that each group needs.
pub const CLIENTS: u64 = RECOVERY_CLIENT;
