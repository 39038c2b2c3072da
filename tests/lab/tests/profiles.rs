//! Tests that the profiles pass, and that their coverage counters reach the situations they exist for.

use raftwerk_kv::Capacities;
use raftwerk_lab::profiles::{CLUSTER_PROFILES, DEFAULT_STEPS, GROUP_PROFILES, Profile};
use raftwerk_lab::runner::{Counters, Outcome, Script};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, OnceLock};

/// The outcome of a passing run. Each seed is simulated once, and shared by all tests.
fn outcome(profile: &'static str, seed: u64) -> Outcome {
    type Run = Arc<OnceLock<Outcome>>;
    static RUNS: Mutex<BTreeMap<(&str, u64), Run>> = Mutex::new(BTreeMap::new());
    let shared = Arc::clone(
        RUNS.lock()
            .expect("no test panicked while holding the lock")
            .entry((profile, seed))
            .or_default(),
    );
    let outcome = shared.get_or_init(|| {
        Profile::named(profile)
            .expect("the profile exists")
            .run(seed)
    });
    assert_eq!(outcome.failure(), None, "{profile}, seed {seed}");
    outcome.clone()
}

fn counters(profile: &'static str, seed: u64) -> Counters {
    outcome(profile, seed).counters
}

/// The minimum total of a coverage counter, over all seeds that are run.
struct AtLeast(u64);

/// Runs seeds until each counter in the space-separated list has reached `min`.
fn assert_counters_reach(profile: &'static str, min: AtLeast, names: &str) {
    assert_listed_counters_reach(profile, min, names.split_whitespace().collect());
}

/// Like `assert_counters_reach`, for counter names that contain spaces.
fn assert_listed_counters_reach(
    profile: &'static str,
    AtLeast(min): AtLeast,
    mut missing: Vec<&str>,
) {
    let mut total = Counters::default();
    for seed in 0..200 {
        total.merge(&counters(profile, seed));
        missing.retain(|name| total.get(name) < min);
        if missing.is_empty() {
            return;
        }
    }
    panic!("{profile} does not reach {missing:?}: {total:?}");
}

#[test]
fn single_group_profiles_pass_under_their_checkers() {
    for profile in GROUP_PROFILES {
        let name = profile.name;
        let mut total = Counters::default();
        for seed in 0..8 {
            let outcome = profile.script(seed).generate(4_000);
            assert_eq!(outcome.failure(), None, "{name}, seed {seed}");
            assert!(
                outcome.counters.get("raft.elections") > 0,
                "{name}, seed {seed}"
            );
            total.merge(&outcome.counters);
        }
        // `one-way-partition` has no client requests, and `lying-disk` does not validate its
        // trace.
        for counter in ["clients.responses", "linearizability.operations"] {
            let has_clients = name != "one-way-partition";
            assert_eq!(total.get(counter) > 0, has_clients, "{name}");
        }
        let validated_every_seed = total.get("trace.seeds") == 8;
        assert_eq!(validated_every_seed, name != "lying-disk", "{name}");
    }
}

/// A run's script, printed and parsed again, gives the same actions, state hash and counters.
#[test]
fn a_recorded_script_replays_its_run_exactly() {
    let state = |outcome: Outcome| (outcome.script.to_string(), outcome.hash, outcome.counters);
    for profile in CLUSTER_PROFILES {
        for seed in 0..3 {
            let outcome = outcome(profile.name, seed);
            let script: Script = outcome.script.to_string().parse().unwrap();
            assert_eq!(state(script.run()), state(outcome));
        }
    }
}

#[test]
fn every_ranges_run_moves_a_replica_under_load() {
    for seed in 0..12 {
        let counters = counters("ranges", seed);
        for name in [
            "placement.moves",
            "placement.membership_changes",
            "writes.acknowledged",
            "reads.completed",
        ] {
            assert!(counters.get(name) > 0, "seed {seed}: {name}");
        }
    }
}

#[test]
fn ranges_move_under_leases_locks_and_watches() {
    let names = "snapshots.installed leases.renewed leases.ended locks.granted watches.events watches.resumed";
    assert_counters_reach("ranges", AtLeast(10), names);
}

#[test]
fn migrations_cover_crashes_backups_and_recoveries() {
    let names = "backups.during_migration crashes.during_migration crashes.during_move
        leases.revoked_across_ranges migrations.aborted reads.redirected writes.redirected writes.out_of_bounds
        recoveries.from_backup recoveries.from_survivors recoveries.during_migration
        watches.events_in_main watches.compacted_in_main";
    assert_counters_reach("migrations", AtLeast(1), names);
    let more = "wal.power_cuts_during_migration wal.torn_tails wal.io_errors
        locks.held_during_migration locks.granted_after_migration leases.regranted
        transfers.delayed_after_election";
    assert_counters_reach("mixed", AtLeast(1), &format!("{names} {more}"));
    assert_counters_reach(
        "migrations",
        AtLeast(10),
        "migrations.completed watches.events watches.compacted",
    );
}

#[test]
fn clients_cover_failovers_expiry_and_compaction() {
    let names =
        "calls.forwarded calls.rejected calls.unknown calls.stale_settings hints.true hints.false
        transfers.requested leases.renewed leases.ended leases.not_found locks.granted reads.lists
        watches.events_in_main watches.fragments watches.resumed watches.compacted_in_main
        watches.auto_compactions watches.denied users.written users.denied snapshots.installed
        watches.isolation_reported locks.cleanups_deleted locks.cleanups_missed wal.batches_on_reserve";
    assert_counters_reach(
        "service",
        AtLeast(10),
        &format!("{names} corruption.suspect_ticks"),
    );
    assert_counters_reach(
        "mixed",
        AtLeast(1),
        &format!("{names} leases.renewed_after_recovery"),
    );
}

#[test]
fn permissions_cover_revocations_and_lease_guards() {
    let names =
        "calls.unauthorized permissions.empty_leases_revoked permissions.range_reads_allowed
        permissions.range_reads_denied permissions.reads_after_notice permissions.renewals_rejected
        permissions.shared_leases_attached permissions.shared_leases_revoked";
    assert_counters_reach("permissions", AtLeast(20), names);
}

#[test]
fn clients_cover_freezes_and_disk_stalls() {
    assert_listed_counters_reach("service", AtLeast(10), vec!["freeze", "disk hangs"]);
}

#[test]
fn learners_campaign_after_interrupted_promotions() {
    assert_counters_reach("promotions", AtLeast(3), "raft.learner_campaigns");
    for seed in 0..8 {
        assert!(
            counters("lost-promotion", seed).get("raft.learner_campaigns") > 0,
            "seed {seed}"
        );
    }
}

/// The `lease-failovers` plug-in ends a run by granting leases and checking that they expire. That
/// must work even if applying a batch takes 400 ms, twice as long as a client waits for one attempt.
#[test]
fn a_slow_store_grants_the_last_leases() {
    let seed = 12;
    let mut script = Profile::named("service").unwrap().script(seed);
    assert!(script.plugins.contains(&"lease-failovers"));
    script.setup.host.apply_min = 400_000;
    script.setup.host.apply_max = 400_000;
    script.setup.client_timeouts.attempt = 200_000;
    assert_eq!(script.generate(DEFAULT_STEPS).failure(), None);
}

#[test]
fn wal_covers_io_errors_torn_writes_and_full_disks() {
    let names =
        "wal.failed_starts wal.io_errors wal.torn_tails wal.shared_batches wal.starts_after_trim
        wal.snapshots_installed wal.batches_on_reserve wal.replays_without_leader wal.tombstones
        wal.power_cuts_during_migration linearizability.operations trace.events";
    assert_counters_reach("real-log", AtLeast(3), names);
}

#[test]
fn nodes_bootstrap_join_leave_and_lose_disks() {
    let names = "site.rejoins site.moves site.copies_stopped
        site.nodes_yielded site.first_disks_replaced site.trial_clusters site.advice_followed
        site.writes";
    assert_counters_reach("joining", AtLeast(20), names);
    let rare = "site.addresses_released site.clusters_moved site.addresses_exchanged
        site.addresses_borrowed site.addresses_reused site.restores site.test_copies site.recoveries
        site.mistaken_recoveries site.backups_tried site.expected_clusters site.used_ids_rejected
        site.additions_lost";
    assert_counters_reach("joining", AtLeast(2), rare);
}

#[test]
fn disks_are_rolled_back_and_names_move() {
    let names = "site.sole_voter_rollbacks site.member_rollbacks site.rollbacks_without_voters
        site.newer_logs site.clusters_shrunk site.stale_lookups site.requests_lost";
    assert_counters_reach("joining", AtLeast(2), names);
}

#[test]
fn nodes_must_prove_themselves() {
    let names = "site.enabled_without_member site.members_added_by_root site.squatters
        site.undecided_steps site.relayed_exchanges site.removals_checked
        site.protected_tls_migrations";
    assert_counters_reach("joining", AtLeast(2), names);
}

/// A second cluster may serve at an address that no member guards. The check decides that by the
/// same reasoning as the server, so a mistake in both would show only as more exemptions.
#[test]
fn few_runs_are_exempt_from_the_split_brain_check() {
    let is_exempt = |seed: &u64| counters("joining", *seed).get("site.exempt_writes") > 0;
    let exempt = Vec::from_iter((0..100).filter(is_exempt));
    assert!(exempt.len() <= 5, "{exempt:?}");
}

#[test]
fn old_clusters_overflow_their_tables() {
    let names = "site.locations_evicted site.former_members_evicted site.disk_ids_evicted
        site.old_hosts_revived";
    assert_counters_reach("joining", AtLeast(5), names);
    assert_counters_reach("joining", AtLeast(1), "site.used_ids_merged");
}

#[test]
fn small_tables_overflow() {
    for profile in ["ranges", "service", "permissions", "real-log"] {
        assert_counters_reach(profile, AtLeast(1), "tables.sessions_evicted");
    }
    let names = "tables.sessions_evicted tables.lease_log_overflowed
        tables.migrated_intervals_overflowed";
    for profile in ["migrations", "mixed"] {
        assert_counters_reach(profile, AtLeast(1), names);
        // The counters measure evictions, so they stay at zero with the server's capacities.
        for outcome in (0..8).map(|seed| outcome(profile, seed)) {
            let is_small = outcome.script.setup.capacities != Capacities::default();
            let mut counts = names
                .split_whitespace()
                .map(|name| outcome.counters.get(name));
            assert!(is_small || counts.all(|count| count == 0), "{profile}");
        }
    }
}

/// `liveness.majority_only` is 1 for a run whose writes succeeded while only a majority of the nodes
/// could take part. At least half of the runs must get that far.
#[test]
fn most_runs_prove_progress_with_only_a_majority() {
    for profile in ["ranges", "migrations", "mixed", "real-log"] {
        let proofs = (0..8).map(|seed| counters(profile, seed).get("liveness.majority_only"));
        assert!(proofs.sum::<u64>() >= 4, "{profile}");
    }
}

#[test]
fn a_lock_is_held_and_granted_across_migrations() {
    assert_counters_reach(
        "mixed",
        AtLeast(1),
        "locks.held_during_migration locks.granted_after_migration",
    );
}

/// The time at which faults end (`heal_at`) grows linearly with the requested number of steps.
#[test]
fn steps_scale_the_fault_phase_of_a_cluster() {
    let script = Profile::named("service").unwrap().script(1);
    let [short, medium, long] =
        [1_000, 2_000, 3_000].map(|steps| script.generate(steps).script.heal_at);
    assert!(short < medium);
    assert_eq!(medium - short, long - medium);
}
