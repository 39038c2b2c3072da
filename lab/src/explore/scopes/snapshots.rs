//! Snapshots (paper 7 and figure 13; thesis 5; pitfalls S1, S2, S3).
//!
//! S3 led term 1 and has entries that no other node has. S1 leads term 2, has committed the same number of
//! entries with S2, and has compacted them into a snapshot, which S3 needs.

use crate::explore::scope::{Order, Scope};
use crate::explore::start::{ALL, PreludeStep};
use crate::explore::world::Budgets;
use raftwerk_core::Config;

const BEHIND: &[PreludeStep] = &[
    PreludeStep::Timeout(3),
    PreludeStep::VotesBetween(ALL),
    PreludeStep::Propose(3),
    PreludeStep::Lose,
    PreludeStep::Timeout(1),
    PreludeStep::VotesBetween(&[1, 2]),
    PreludeStep::Propose(1),
    PreludeStep::Between(&[1, 2]),
    PreludeStep::Heartbeat(1),
    PreludeStep::Between(&[1, 2]),
    PreludeStep::Lose,
];

/// Like `BEHIND`, but S2 has not learned the commit index and has not compacted its log.
const UNTOLD: &[PreludeStep] = &[
    PreludeStep::Timeout(3),
    PreludeStep::VotesBetween(ALL),
    PreludeStep::Propose(3),
    PreludeStep::Lose,
    PreludeStep::Timeout(1),
    PreludeStep::VotesBetween(&[1, 2]),
    PreludeStep::Propose(1),
    PreludeStep::EntriesBetween(&[1, 2]),
    PreludeStep::Lose,
];

fn configure(config: &mut Config) {
    config.switches.snapshots = true;
    config.limits.snapshot_entries = 3;
    config.limits.retained_entries = 0;
}

pub(super) fn scopes() -> Vec<Scope> {
    let install = Scope {
        terms: 3,
        start: BEHIND,
        slow_disk: true,
        symmetric: false,
        configure,
        budgets: Budgets {
            heartbeats: 2,
            reboots: 1,
            ..Budgets::default()
        },
        ..Scope::new(
            "snapshot-install",
            "a snapshot replaces a log that contradicts it, slow disks, one crash",
        )
    };
    vec![
        install.clone(),
        Scope {
            name: "snapshot-leaders",
            about: "a snapshot on its way while another leader comes that still has the log",
            slow_disk: false,
            start: UNTOLD,
            order: Order::Fifo,
            budgets: Budgets {
                timeouts: 1,
                heartbeats: 1,
                delays: 3,
                ..Budgets::default()
            },
            ..install
        },
    ]
}
