//! Snapshots (paper 7 and Figure 13; thesis 5).
//!
//! S3 led term 1 and has entries that no other node has. S1 leads term 2, has committed the same number of
//! entries with S2, and has compacted them into a snapshot, which S3 needs.

use crate::explore::prelude::{ALL, PreludeStep};
use crate::explore::scope::{Order, Scope};
use crate::explore::world::Budgets;
use raftwerk_core::Config;

/// S3 has conflicting entries, and both S1 and S2 have compacted their logs.
const BEHIND_SNAPSHOT: &[PreludeStep] = &[
    PreludeStep::Timeout(3),
    PreludeStep::DeliverVotesAmong(ALL),
    PreludeStep::Propose(3),
    PreludeStep::DropAll,
    PreludeStep::Timeout(1),
    PreludeStep::DeliverVotesAmong(&[1, 2]),
    PreludeStep::Propose(1),
    PreludeStep::DeliverAmong(&[1, 2]),
    PreludeStep::Heartbeat(1),
    PreludeStep::DeliverAmong(&[1, 2]),
    PreludeStep::DropAll,
];

/// Like `BEHIND_SNAPSHOT`, but S2 has not learned the commit index and has not compacted its log.
const BEHIND_LEADER_SNAPSHOT: &[PreludeStep] = &[
    PreludeStep::Timeout(3),
    PreludeStep::DeliverVotesAmong(ALL),
    PreludeStep::Propose(3),
    PreludeStep::DropAll,
    PreludeStep::Timeout(1),
    PreludeStep::DeliverVotesAmong(&[1, 2]),
    PreludeStep::Propose(1),
    PreludeStep::DeliverEntriesAmong(&[1, 2]),
    PreludeStep::DropAll,
];

/// Takes a snapshot after three entries, and compacts everything that it covers.
fn compact_early(config: &mut Config) {
    config.switches.snapshots = true;
    config.limits.snapshot_entries = 3;
    config.limits.retained_entries = 0;
}

pub(super) fn scopes() -> Vec<Scope> {
    let install = Scope {
        max_term: 3,
        prelude: BEHIND_SNAPSHOT,
        slow_disk: true,
        symmetric: false,
        configure: compact_early,
        budgets: Budgets {
            heartbeats: 2,
            reboots: 1,
            ..Budgets::default()
        },
        ..Scope::new(
            "snapshot-install",
            "a snapshot replaces a conflicting log, slow disks, one crash",
        )
    };
    vec![
        install.clone(),
        Scope {
            name: "snapshot-leaders",
            about: "a snapshot is in flight when a node that still has the log becomes leader",
            slow_disk: false,
            prelude: BEHIND_LEADER_SNAPSHOT,
            order: Order::Fifo,
            budgets: Budgets {
                election_timeouts: 1,
                heartbeats: 1,
                delays: 3,
                ..Budgets::default()
            },
            ..install
        },
    ]
}
