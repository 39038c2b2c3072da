//! Profiles: what a simulation run contains.
//!
//! A profile is a configuration, a [`Driver`] and a list of plug-ins. To add a workload, fault or checker,
//! implement [`Plugin`] and add a line to a list below. Plug-ins run in list order.

pub(crate) mod clusters;
mod groups;

use crate::plugins::backups::Backups;
use crate::plugins::expiry_races::{Regrants, RejectedRevocations};
use crate::plugins::failovers::{self, Hints, Transfers};
use crate::plugins::faults::{Corruption, GrayFailures};
use crate::plugins::forwarding::ForwardedWrites;
use crate::plugins::lease_failovers::LeaseFailovers;
use crate::plugins::leases::Leases;
use crate::plugins::ledger::StateChecker;
use crate::plugins::linearizability::Linearizability;
use crate::plugins::lists::Lists;
use crate::plugins::locks::Locks;
use crate::plugins::permissions::Permissions;
use crate::plugins::quorum_loss::QuorumLoss;
use crate::plugins::readers::Readers;
use crate::plugins::recoveries::Recoveries;
use crate::plugins::revisions::Revisions;
use crate::plugins::site::SiteOperator;
use crate::plugins::stray_writes::StrayWrites;
use crate::plugins::trace::Trace;
use crate::plugins::transactions::Transactions;
use crate::plugins::users::Users;
use crate::plugins::wal::{self, RealWal};
use crate::plugins::watches::Watches;
use crate::plugins::{faults, operator};
use crate::runner::{Plugin, Source, Streams};
use raftwerk_sim::ranges::{Cluster, Event};
use raftwerk_sim::{Setup, World};

pub use groups::GROUP_PROFILES;

/// The default length of a single-group fault phase, in events. Other values scale a cluster's fault phase.
pub const DEFAULT_STEPS: u64 = 20_000;

/// The profiles that run whole nodes. A plug-in with `in_percent(n)` runs in n% of the seeds.
pub static CLUSTER_PROFILES: &[Profile] = &[
    Profile {
        name: "mixed",
        about: "Each seed selects its own combination of workloads and faults.",
        setup: clusters::mixed,
        driver: Driver::Ticks(clusters::FIRST_MIGRATION),
        plugins: MIXED,
    },
    Profile {
        name: "ranges",
        about: "Ranges are created and their replicas move while nodes join, leave and fail.",
        setup: clusters::ranges,
        driver: Driver::Ticks(clusters::FIRST_MOVE),
        plugins: &[
            LINEARIZABILITY,
            TRACE,
            LEDGER,
            WATCHES,
            READS,
            LISTS,
            LEASES,
            LOCKS,
            HINTS.in_percent(50),
            plugin("new-ranges", |streams| {
                Box::new(operator::new_ranges(streams))
            }),
            PLACEMENT,
            OUTAGES,
        ],
    },
    Profile {
        name: "migrations",
        about: "Ranges are split, merged, backed up and recovered while nodes join, leave and fail.",
        setup: clusters::migrations,
        driver: Driver::Ticks(clusters::FIRST_MIGRATION),
        plugins: &[
            LINEARIZABILITY,
            TRACE,
            RECOVERIES,
            LEDGER,
            WATCHES,
            READS,
            LEASES,
            STRAY_WRITES.in_percent(33),
            BACKUPS,
            MIGRATIONS,
            PLACEMENT,
            OUTAGES,
            QUORUM_LOSS,
        ],
    },
    Profile {
        name: "service",
        about: "Clients use leases, locks, watches, transactions and permissions in `main` while its leader changes.",
        setup: clusters::service,
        driver: Driver::Ticks(clusters::LIGHT_LOAD),
        plugins: &[
            LINEARIZABILITY,
            TRACE,
            WAL.in_percent(20),
            DISK_FAULTS,
            LEDGER,
            WATCHES,
            LEASE_FAILOVERS,
            USERS.in_percent(40),
            READS.in_percent(25),
            LISTS,
            FORWARDING.in_percent(60),
            TRANSACTIONS.in_percent(75),
            LEASES,
            LOCKS,
            HINTS.in_percent(50),
            TRANSFERS.in_percent(60),
            CLOCK_DRIFT.in_percent(30),
            plugin("clock-jumps", |streams| {
                Box::new(failovers::clock_jumps(streams))
            })
            .in_percent(30),
            GRAY_FAILURES.in_percent(40),
            OUTAGES,
            plugin("leader-faults", |streams| {
                Box::new(failovers::leader_faults(streams))
            }),
            plugin("corruption", |streams| Box::new(Corruption::new(streams))).in_percent(30),
        ],
    },
    Profile {
        name: "permissions",
        about: "Users read keys and revoke leases at lagging replicas while their permissions change.",
        setup: clusters::permissions,
        driver: Driver::Ticks(clusters::FIRST_MIGRATION),
        plugins: &[
            LINEARIZABILITY,
            TRACE,
            LEDGER,
            WATCHES,
            plugin("permissions", |streams| Box::new(Permissions::new(streams))),
            MIGRATIONS.in_percent(30),
            TRANSFERS.in_percent(50),
            GRAY_FAILURES,
            OUTAGES,
        ],
    },
    Profile {
        name: "real-log",
        about: "Busy, idle and moving ranges share the real WAL, on disks that fail, fill up and lose power.",
        setup: clusters::real_log,
        driver: Driver::Ticks(clusters::IDLE_RANGE),
        plugins: &[
            LINEARIZABILITY,
            TRACE,
            WAL.required(),
            DISK_FAULTS,
            LEDGER,
            WATCHES,
            READS,
            MIGRATIONS.in_percent(40),
            PLACEMENT.in_percent(75),
            OUTAGES,
        ],
    },
    Profile {
        name: "joining",
        about: "Hosts create and join clusters, move, lose their disks, and meet other clusters.",
        setup: clusters::joining,
        driver: Driver::Ticks(&[]),
        plugins: &[plugin("site", |streams| Box::new(SiteOperator::new(streams))).required()],
    },
];

const MIXED: &[PluginEntry] = &[
    LINEARIZABILITY,
    TRACE,
    WAL.in_percent(60),
    DISK_FAULTS.in_percent(40),
    RECOVERIES.in_percent(75),
    LEDGER,
    WATCHES,
    LEASE_FAILOVERS.in_percent(50),
    USERS.in_percent(25),
    READS.in_percent(75),
    LISTS.in_percent(40),
    FORWARDING.in_percent(30),
    TRANSACTIONS.in_percent(20),
    LEASES.in_percent(75),
    LOCKS.in_percent(60),
    STRAY_WRITES.in_percent(25),
    plugin("regrants", |streams| Box::new(Regrants::new(streams))).in_percent(50),
    plugin("rejected-revocations", |_| {
        Box::<RejectedRevocations>::default()
    })
    .in_percent(20),
    plugin("revisions", |_| Box::<Revisions>::default()),
    BACKUPS.in_percent(75),
    MIGRATIONS.in_percent(90),
    PLACEMENT.in_percent(60),
    HINTS.in_percent(40),
    TRANSFERS.in_percent(25),
    CLOCK_DRIFT.in_percent(50),
    GRAY_FAILURES.in_percent(40),
    OUTAGES.in_percent(90),
    QUORUM_LOSS.in_percent(60),
];

/// Comes first in each list. The final checks run in reverse order, so this checker runs last, and
/// sees the other plug-ins' final requests.
const LINEARIZABILITY: PluginEntry =
    plugin("linearizability", |_| Box::<Linearizability>::default()).required();
const TRACE: PluginEntry = plugin("trace", |_| Box::<Trace>::default()).required();
const WAL: PluginEntry = plugin("wal", |streams| Box::new(RealWal::new(streams)));
const DISK_FAULTS: PluginEntry = plugin("disk-faults", |streams| Box::new(wal::faults(streams)));
/// Precedes `ledger` and the workloads, which must learn of a recovery in the same tick.
const RECOVERIES: PluginEntry = plugin("recoveries", |streams| Box::new(Recoveries::new(streams)));
/// Tracks the expected keys and leases. Precedes the workloads, because it collects their responses.
const LEDGER: PluginEntry = plugin("ledger", |_| Box::new(StateChecker)).required();
/// Precedes the workloads, because it must have seen every event of the replicas that it reads.
const WATCHES: PluginEntry = plugin("watches", |_| Box::<Watches>::default()).required();
/// Precedes the workloads. The final checks run in reverse order, so this one runs after theirs.
const LEASE_FAILOVERS: PluginEntry = plugin("lease-failovers", |_| Box::new(LeaseFailovers));
const READS: PluginEntry = plugin("reads", |streams| Box::new(Readers::linearizable(streams)));
const LEASES: PluginEntry = plugin("leases", |streams| Box::new(Leases::new(streams)));
const LOCKS: PluginEntry = plugin("locks", |streams| Box::new(Locks::new(streams)));
const CLOCK_DRIFT: PluginEntry = plugin("clock-drift", |streams| {
    Box::new(faults::clock_drift(streams))
});
const GRAY_FAILURES: PluginEntry = plugin("gray-failures", |streams| {
    Box::new(GrayFailures::new(streams))
});
const USERS: PluginEntry = plugin("users", |streams| Box::new(Users::new(streams)));
const LISTS: PluginEntry = plugin("lists", |streams| Box::new(Lists::new(streams)));
const FORWARDING: PluginEntry = plugin("forwarding", |streams| {
    Box::new(ForwardedWrites::new(streams))
});
const TRANSACTIONS: PluginEntry = plugin("transactions", |streams| {
    Box::new(Transactions::new(streams))
});
const HINTS: PluginEntry = plugin("hints", |streams| Box::new(Hints::new(streams)));
const TRANSFERS: PluginEntry = plugin("transfers", |streams| Box::new(Transfers::new(streams)));
const STRAY_WRITES: PluginEntry = plugin("stray-writes", |streams| {
    Box::new(StrayWrites::new(streams))
});
const BACKUPS: PluginEntry = plugin("backups", |streams| Box::new(Backups::new(streams)));
const MIGRATIONS: PluginEntry = plugin("migrations", |streams| {
    Box::new(operator::migrations(streams))
});
const PLACEMENT: PluginEntry = plugin("placement", |streams| {
    Box::new(operator::placement(streams))
});
const OUTAGES: PluginEntry = plugin("outages", |streams| Box::new(faults::outages(streams)));
/// Follows `outages`, so that it can crash a node again in the tick in which `outages` restarts it.
const QUORUM_LOSS: PluginEntry =
    plugin("quorum-loss", |streams| Box::new(QuorumLoss::new(streams)));

/// Returns actions once the cluster is ready for them.
pub type OpeningStep = fn(&Cluster) -> Option<Vec<Event>>;

/// How a run advances.
#[derive(Clone, Copy)]
pub enum Driver {
    /// Machines run whole nodes, and plug-ins act once per tick. The opening steps lead to an interesting
    /// state before the random actions start.
    Ticks(&'static [OpeningStep]),
    /// One Raft group generates its own faults and workload from its [`Setup`], as in the web UI's
    /// playground. A playground link must replay such a run event by event. So the run has no
    /// ticks, and plug-ins only observe it.
    Events,
    /// Like `Events`, but a function arranges one situation and checks its own liveness bound.
    Scenario(fn(&mut World)),
}

/// A kind of simulation run.
pub struct Profile {
    /// The name for `--profile` and scripts.
    pub name: &'static str,
    /// A one-sentence description.
    pub about: &'static str,
    /// The configuration for a seed.
    pub setup: fn(u64) -> Setup,
    /// How a run advances.
    pub driver: Driver,
    /// The workloads, faults and checkers.
    pub plugins: &'static [PluginEntry],
}

impl Profile {
    /// All profiles.
    pub fn all() -> impl Iterator<Item = &'static Profile> {
        CLUSTER_PROFILES.iter().chain(GROUP_PROFILES)
    }

    /// Looks up a profile by its name.
    #[must_use]
    pub fn named(name: &str) -> Option<&'static Profile> {
        Profile::all().find(|profile| profile.name == name)
    }

    /// Whether the profile simulates whole nodes with several Raft groups. Other profiles simulate
    /// a single group, and the web UI's playground can replay their runs.
    #[must_use]
    pub fn is_cluster(&self) -> bool {
        matches!(self.driver, Driver::Ticks(_))
    }

    /// The optional plug-ins that a seed enables.
    pub(crate) fn choose_plugins(&self, seed: u64) -> Vec<&'static str> {
        let mut rng = Streams::new(seed).claim(Source::PluginChoice);
        let optional = self.plugins.iter().filter(|plugin| !plugin.is_required);
        let chosen = optional.filter(|plugin| rng.below(100) < plugin.percent);
        chosen.map(|plugin| plugin.name).collect()
    }
}

/// A plug-in in a profile's list.
#[derive(Clone, Copy)]
pub struct PluginEntry {
    /// The name for scripts.
    pub name: &'static str,
    pub(crate) new: fn(&mut Streams) -> Box<dyn Plugin>,
    pub(crate) is_required: bool,
    percent: u64,
}

/// Declares a plug-in that every seed enables. `new` claims the random streams that it needs.
pub const fn plugin(name: &'static str, new: fn(&mut Streams) -> Box<dyn Plugin>) -> PluginEntry {
    PluginEntry {
        name,
        new,
        is_required: false,
        percent: 100,
    }
}

impl PluginEntry {
    /// Enables the plug-in in only this share of the seeds.
    const fn in_percent(self, percent: u64) -> PluginEntry {
        PluginEntry { percent, ..self }
    }

    /// Enables the plug-in in every script, whether or not the script lists it.
    const fn required(mut self) -> PluginEntry {
        self.is_required = true;
        self
    }
}
