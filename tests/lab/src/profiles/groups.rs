//! Single-group profiles.
//!
//! `classic` injects random faults. The others cover situations that it reaches rarely or never.

mod adaptive;
mod availability;
mod bad_messages;
mod commit_notice;
mod hints;
mod promotions;
mod rare_cases;
mod recovery;
mod slow;
mod staleness;

use super::{Driver, LINEARIZABILITY, PluginEntry, Profile, TRACE};
use raftwerk_sim::{Churn, Clocks, FaultPlan, Purpose, Setup, Stream, Workload};

const CHECKERS: &[PluginEntry] = &[LINEARIZABILITY, TRACE];

/// The profiles that run one group, starting with `classic`.
pub static GROUP_PROFILES: &[Profile] = &[
    Profile {
        name: "classic",
        about: "A random cluster under random faults, followed by healing and a liveness check.",
        setup: Setup::random,
        driver: Driver::Events,
        plugins: CHECKERS,
    },
    Profile {
        name: "reads",
        about: "Clients read and write while leaders are paused, partitioned and asked to change \
                the membership.",
        setup: reads,
        driver: Driver::Events,
        plugins: CHECKERS,
    },
    Profile {
        name: "leases",
        about: "Like `reads`, with lease reads and restarts.",
        setup: leases,
        driver: Driver::Events,
        plugins: CHECKERS,
    },
    Profile {
        name: "promotions",
        about: "Learners are promoted and demoted while links and leaders fail.",
        setup: promotions::random,
        driver: Driver::Events,
        plugins: CHECKERS,
    },
    Profile {
        name: "lost-promotion",
        about: "A learner's log blocks every voter after its promotion was lost. A leader must be \
                elected.",
        setup: promotions::one_learner,
        driver: Driver::Scenario(promotions::lost_promotion),
        plugins: CHECKERS,
    },
    Profile {
        name: "failover-hints",
        about: "False hints must not depose the leader, and true hints must replace it quickly.",
        setup: hints::setup,
        driver: Driver::Scenario(hints::false_then_true),
        plugins: CHECKERS,
    },
    Profile {
        name: "follower-rejoins",
        about: "An isolated follower reconnects. The leader must not change.",
        setup: availability::setup,
        driver: Driver::Scenario(availability::follower_rejoins),
        plugins: CHECKERS,
    },
    Profile {
        name: "one-way-partition",
        about: "A follower in an idle cluster stops receiving messages. The leader must not \
                change.",
        setup: availability::idle,
        driver: Driver::Scenario(availability::one_way_partition),
        plugins: CHECKERS,
    },
    Profile {
        name: "minority-leader",
        about: "The leader is partitioned with a minority. It must step down, and another node \
                must be elected.",
        setup: availability::setup,
        driver: Driver::Scenario(availability::minority_leader),
        plugins: CHECKERS,
    },
    Profile {
        name: "early-commit-notice",
        about: "A commit notification arrives before its entry. The entry must be applied on \
                arrival.",
        setup: commit_notice::setup,
        driver: Driver::Scenario(commit_notice::notice_before_entry),
        plugins: CHECKERS,
    },
    Profile {
        name: "late-response",
        about: "A response arrives after the leader learns that the sender's log is corrupted. \
                It must be ignored.",
        setup: bad_messages::setup,
        driver: Driver::Scenario(bad_messages::late_response),
        plugins: CHECKERS,
    },
    Profile {
        name: "late-timeout-now",
        about: "TimeoutNow arrives after its leadership transfer was abandoned. The leader must \
                not change.",
        setup: bad_messages::setup,
        driver: Driver::Scenario(bad_messages::timeout_now),
        plugins: CHECKERS,
    },
    Profile {
        name: "log-gap",
        about: "AppendEntries arrives with a gap. It must be rejected, and the entries sent \
                again.",
        setup: bad_messages::setup,
        driver: Driver::Scenario(bad_messages::log_gap),
        plugins: CHECKERS,
    },
    Profile {
        name: "leadership-transfer",
        about: "Leadership is transferred. The target must take over immediately.",
        setup: bad_messages::setup,
        driver: Driver::Scenario(rare_cases::leadership_transfer),
        plugins: CHECKERS,
    },
    Profile {
        name: "lying-disk",
        about: "A disk loses acknowledged entries despite an fsync. The leader must stop \
                counting that node.",
        setup: rare_cases::three_nodes,
        driver: Driver::Scenario(rare_cases::lying_disk),
        // Figure 2 assumes that fsync works.
        plugins: &[LINEARIZABILITY],
    },
    Profile {
        name: "joint-staleness",
        about: "During joint consensus, a leader reaches only the new voters while the old \
                voters have another leader. It must not report its state as fresh.",
        setup: staleness::setup,
        driver: Driver::Scenario(staleness::joint_consensus),
        plugins: CHECKERS,
    },
    Profile {
        name: "absurd-term",
        about: "A response carries an impossibly high term. The leader must not change.",
        setup: bad_messages::setup,
        driver: Driver::Scenario(bad_messages::absurd_term),
        plugins: CHECKERS,
    },
    Profile {
        name: "last-copy",
        about: "The leader stops when only a removed node has the entry that removes it. A new \
                leader must be elected.",
        setup: rare_cases::four_nodes,
        driver: Driver::Scenario(rare_cases::last_copy),
        plugins: CHECKERS,
    },
    Profile {
        name: "isolated-leader",
        about: "All clients write to an isolated leader.",
        setup: rare_cases::many_clients,
        driver: Driver::Scenario(rare_cases::isolated_leader),
        plugins: CHECKERS,
    },
    Profile {
        name: "lost-entries",
        about: "A follower loses entries in a crash. They must be sent again, even without new \
                writes.",
        setup: bad_messages::setup,
        driver: Driver::Scenario(rare_cases::lost_entries),
        plugins: CHECKERS,
    },
    Profile {
        name: "outdated-snapshots",
        about: "Each snapshot reaches a lagging node after a newer one was taken. The node must \
                still catch up.",
        setup: rare_cases::frequent_snapshots,
        driver: Driver::Scenario(rare_cases::outdated_snapshots),
        plugins: CHECKERS,
    },
    Profile {
        name: "server-options",
        about: "Random faults, with transactions and the server's replica options.",
        setup: |seed| {
            let mut setup = Setup::random(seed);
            setup.as_server = true;
            setup.workload.transactions = true;
            setup
        },
        driver: Driver::Events,
        plugins: CHECKERS,
    },
    Profile {
        name: "adaptive",
        about: "Like `classic`, with adaptive timeouts.",
        setup: |seed| adaptive::enabled(Setup::random(seed)),
        driver: Driver::Events,
        plugins: CHECKERS,
    },
    Profile {
        name: "adaptive-leases",
        about: "Like `leases`, with adaptive timeouts and false transmission hints.",
        setup: |seed| adaptive::enabled(leases(seed)),
        driver: Driver::Scenario(adaptive::false_hints),
        plugins: CHECKERS,
    },
    Profile {
        name: "slow",
        about: "Disks and links stay slow and uneven while a minority fails. Writes must commit \
                within a bound.",
        setup: slow::setup,
        driver: Driver::Scenario(slow::progress),
        plugins: CHECKERS,
    },
    Profile {
        name: "majority-returns",
        about: "Disks hang, links break and nodes are away. A healthy majority that returns must \
                commit within a few election timeouts.",
        setup: recovery::setup,
        driver: Driver::Scenario(recovery::majority_returns),
        plugins: CHECKERS,
    },
    Profile {
        name: "slow-disks",
        about: "Equally slow disks must not depose the leader, and its own hung disk must.",
        setup: adaptive::setup,
        driver: Driver::Scenario(adaptive::slow_then_hung_disk),
        plugins: CHECKERS,
    },
    Profile {
        name: "slow-promotion",
        about: "All disks are slow. A learner that keeps pace must be promoted.",
        setup: adaptive::with_learner,
        driver: Driver::Scenario(adaptive::slow_promotion),
        plugins: CHECKERS,
    },
    Profile {
        name: "long-transmission",
        about: "A large message delays the leader's heartbeats. The leader must not change \
                while it is in transit.",
        setup: adaptive::setup,
        driver: Driver::Scenario(adaptive::long_transmission),
        plugins: CHECKERS,
    },
    Profile {
        name: "paused-nodes",
        about: "All nodes pause for several election timeouts. The leader must not change.",
        setup: adaptive::setup,
        driver: Driver::Scenario(adaptive::pause_all),
        plugins: CHECKERS,
    },
    Profile {
        name: "tied-pre-votes",
        about: "Two followers always time out together. They may split the vote only once.",
        setup: adaptive::equidistant,
        driver: Driver::Scenario(adaptive::tied_pre_votes),
        plugins: CHECKERS,
    },
];

/// A read-heavy workload on two keys, with faults aimed at the leader.
fn reads(seed: u64) -> Setup {
    let mut rng = Stream::new(seed, Purpose::Profile, 1);
    let mut setup = Setup::random(seed);
    let nodes = [3, 5, 7][rng.below(3) as usize];
    setup.nodes = nodes;
    setup.learners = 0;
    setup.autopilot = None;
    setup.spares = 0;
    setup.clients = 6;
    setup.timing = Setup::playground(nodes, seed).timing;
    // Times are in microseconds. The operation and fault counts are relative weights.
    setup.workload = Workload {
        pause_min: 500,
        pause_max: rng.between(2_000, 30_000),
        keys: 2,
        put: 3,
        delete: 0,
        compare: 0,
        transactions: false,
        read_leader: 6,
        read_follower: rng.below(4) as u32,
        read_stale: 0,
        read_quorum: rng.below(4) as u32,
        read_lease: 0,
    };
    setup.faults = FaultPlan {
        pause_min: 10_000,
        pause_max: rng.between(30_000, 400_000),
        duration_min: 100_000,
        duration_max: rng.between(300_000, 1_500_000),
        max_down: nodes / 2,
        target_leader_per_million: 800_000,
        freeze: rng.below(8) as u32,
        isolate: rng.below(8) as u32,
        partition: 1 + rng.below(8) as u32,
        ..FaultPlan::default()
    };
    setup.faults.churn = Churn {
        pause_min: 10_000,
        pause_max: rng.between(20_000, 300_000),
        transfer: rng.below(2) as u32,
        change_one: 0,
        change_many: rng.below(3) as u32,
    };
    setup
}

/// Like [`reads`], with lease reads, crashes and leadership transfers.
fn leases(seed: u64) -> Setup {
    let mut rng = Stream::new(seed, Purpose::Profile, 4);
    let mut setup = reads(seed);
    setup.switches.lease_reads = true;
    setup.workload.read_leader = 0;
    setup.workload.read_lease = 8;
    setup.faults.crash = 1 + rng.below(8) as u32;
    setup.faults.time_out = rng.below(8) as u32;
    setup.faults.churn.transfer = 1 + rng.below(4) as u32;
    setup.faults.churn.change_many = rng.below(3) as u32;
    if rng.below(2) == 0 {
        drift(&mut setup, &mut rng);
    }
    setup
}

/// Lets clocks drift by up to the bound that leases are configured for. The network and disks are
/// fast, because an overlong lease causes a stale read only if an election and a write complete
/// within it.
fn drift(setup: &mut Setup, rng: &mut Stream) {
    let bound = [200_000, 400_000][rng.below(2) as usize];
    setup.timing.drift_ppm = bound.into();
    setup.faults.clocks = Clocks {
        pause_min: 1_000_000,
        pause_max: 5_000_000,
        drift_ppm: bound,
        jump_max: 0,
    };
    setup.network.delay_min = 200;
    setup.network.delay_max = rng.between(500, 4_000);
    setup.disk.sync_min = 100;
    setup.disk.sync_max = rng.between(200, 2_000);
    // Read one key constantly, so that a stale value is detected quickly.
    setup.workload.keys = 1;
    // `put` and `isolate` are relative weights among the operations and the faults.
    setup.workload.put = 4;
    setup.workload.pause_max = rng.between(1_000, 4_000);
    setup.faults.isolate += 4;
}
