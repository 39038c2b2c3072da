//! Workloads, faults and checkers for cluster profiles.
//!
//! | file           | content                                                     |
//! |----------------|-------------------------------------------------------------|
//! | `readers`      | linearizable reads through any node                         |
//! | `leases`       | leases whose keys span several ranges                       |
//! | `locks`        | a lock whose queue migrates between ranges                  |
//! | `expiry_races` | revocations that race with the expiry of a lease            |
//! | `stray_writes` | keys written to a range outside its bounds                  |
//! | `backups`      | whole-cluster backups                                       |
//! | `recoveries`   | range recovery; `saved` selects the keys to restore         |
//! | `operator`     | new ranges, splits, merges, moves, and nodes that come and go |
//! | `faults`       | machine and network faults                                  |
//! | `quorum_loss`  | long outages of a range's majority                          |
//! | `schedule`     | the random timing of `operator` and `faults`                |
//! | `revisions`    | checks that a key's store revision never decreases          |
//! | `ledger`       | checks the history of each key across groups                |

pub mod backups;
pub mod expiry_races;
pub mod faults;
pub mod leases;
pub mod ledger;
pub mod locks;
pub mod operator;
pub mod quorum_loss;
pub mod readers;
pub mod recoveries;
pub mod revisions;
mod saved;
pub mod schedule;
pub mod stray_writes;

// A plug-in uses the same client ID in every group.
const STRAY_CLIENT: u64 = readers::Readers::CLIENTS + 1;
const BACKUP_CLIENT: u64 = STRAY_CLIENT + 1;
const RECOVERY_CLIENT: u64 = BACKUP_CLIENT + 1;
/// The number of clients that each group needs.
pub const CLIENTS: u64 = RECOVERY_CLIENT;
