//! Draws the setup of a random simulation run from its seed.
//!
//! | file      | what it draws                                                           |
//! |-----------|-------------------------------------------------------------------------|
//! | `basics`  | sizes, network, disks, clients, basic faults, limits, optional rules    |
//! | `hosts`   | crash behavior, disk stalls, apply latency, snapshots                   |
//! | `members` | admin requests, the autopilot, a permanent node failure                 |
//! | `classes` | the fault classes with their own schedules                              |

mod basics;
mod classes;
mod hosts;
mod members;

use super::Setup;
use crate::base::rng::{Purpose, Stream};

/// The random streams for drawing a setup. Give each new feature the next stream number, so that
/// existing seeds keep their meaning. Features that share a stream draw in the order listed.
struct Streams {
    /// Everything in `basics`, from network delays to optional rules.
    basics: Stream,
    /// Crash behavior, disk stalls, apply latency and busy hosts.
    hosts: Stream,
    /// Admin requests, then write errors and stray messages from other clusters.
    requests: Stream,
    /// Quorum reads, lease reads, and whether there are leases.
    reads: Stream,
    /// The autopilot and the permanent node failure.
    autopilot: Stream,
    /// Clock drift and jumps.
    clocks: Stream,
    /// Bursts of restarts or leadership transfers, then full disks.
    bursts: Stream,
    /// The node whose disk is wiped.
    wipe: Stream,
    /// Log corruption.
    corruption: Stream,
    /// Links that clog.
    clogs: Stream,
    /// Whether a crash leaves later writes without earlier ones.
    reordering: Stream,
    /// Hard state and snapshot corruption.
    vote_and_snapshot_corruption: Stream,
    /// How often snapshots are taken, and how they are sent.
    snapshots: Stream,
}

impl Streams {
    fn of(seed: u64) -> Streams {
        // The stream numbers are arbitrary, but changing one changes the setup of every seed.
        let setup = |number| Stream::new(seed, Purpose::Setup, number);
        Streams {
            basics: setup(0),
            hosts: setup(1),
            requests: setup(2),
            reads: setup(7),
            autopilot: setup(8),
            clocks: setup(9),
            bursts: setup(10),
            wipe: setup(11),
            corruption: setup(12),
            clogs: setup(13),
            reordering: setup(14),
            vote_and_snapshot_corruption: setup(15),
            snapshots: Stream::new(seed, Purpose::Snapshot, 0),
        }
    }
}

impl Setup {
    /// A random setup. The seed selects the cluster size, the enabled fault classes, their rates
    /// and the workload. This is swarm testing: a run with few fault classes explores each more
    /// deeply than a run with all of them.
    #[must_use]
    pub fn random(seed: u64) -> Setup {
        let mut streams = Streams::of(seed);
        let mut setup = Setup::playground(1, seed);
        basics::settings(&mut streams.basics, &mut setup);
        basics::reads(&mut streams.reads, &mut setup);
        hosts::disks(&mut streams.hosts, &mut streams.reordering, &mut setup);
        hosts::state_machines(&mut streams.hosts, &mut setup);
        hosts::snapshots(&mut streams.snapshots, &mut setup);
        members::requests(&mut streams.requests, &mut setup);
        members::autopilot(&mut streams.autopilot, &mut setup);
        classes::corruption(
            &mut streams.corruption,
            &mut streams.vote_and_snapshot_corruption,
            &mut setup.faults,
        );
        classes::wipe(&mut streams.wipe, &mut setup);
        classes::bursts(&mut streams.bursts, &mut setup.faults);
        setup.faults.clogs = classes::clogs(&mut streams.clogs);
        classes::clocks(&mut streams.clocks, &mut setup);
        members::spares(&mut setup);
        setup
    }
}

/// Draws a rate per million, up to `max`. It is nonzero in only one of every `one_in` runs.
fn rate(rng: &mut Stream, one_in: u64, max: u32) -> u32 {
    let rate = rng.between(1, u64::from(max) + 1);
    if rng.below(one_in) == 0 {
        rate as u32
    } else {
        0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn random_setups_cover_sizes_and_fault_classes() {
        let setups: Vec<Setup> = (0..100).map(Setup::random).collect();
        for nodes in [3, 5, 7] {
            assert!(setups.iter().any(|setup| setup.nodes == nodes));
        }
        assert!(
            setups
                .iter()
                .any(|setup| setup.network.loss_per_million == 0)
        );
        assert!(
            setups
                .iter()
                .any(|setup| setup.network.loss_per_million > 0)
        );
        assert!(setups.iter().any(|setup| setup.faults.freeze == 0));
        // Of the 100 setups, about two thirds take snapshots, and a minority has an autopilot.
        let with_snapshots = setups.iter().filter(|setup| setup.switches.snapshots);
        assert!((50..90).contains(&with_snapshots.count()));
        let with_autopilot = setups.iter().filter(|setup| setup.autopilot.is_some());
        assert!((5..50).contains(&with_autopilot.clone().count()));
        assert!(
            with_autopilot
                .clone()
                .any(|setup| setup.faults.permanent_failure > 0)
        );
        assert!(
            with_autopilot
                .clone()
                .any(|setup| setup.faults.churn.changes_membership())
        );
        // A minority of the 100 setups has clock faults, and some of those have clock jumps.
        let with_clock_faults = setups.iter().filter(|setup| setup.faults.clocks.is_on());
        assert!((15..50).contains(&with_clock_faults.clone().count()));
        assert!(
            with_clock_faults
                .clone()
                .any(|setup| setup.faults.clocks.jump_max > 0)
        );
        let changes_members = |setup: &&Setup| {
            setup.faults.churn.changes_membership() || setup.faults.permanent_failure > 0
        };
        let corruption = setups
            .iter()
            .filter(|setup| setup.faults.corruption.is_on());
        assert!(
            corruption.clone().filter(changes_members).count() > 5,
            "the fault should also occur in runs with membership changes"
        );
        assert!(
            corruption
                .clone()
                .any(|setup| setup.faults.corruption.vote > 0)
        );
        assert!(
            corruption
                .clone()
                .any(|setup| setup.faults.corruption.snapshot > 0)
        );
        let wipes = setups.iter().filter(|setup| setup.faults.wiped > 0);
        assert!(
            wipes.filter(changes_members).count() > 5,
            "the fault should also occur in runs with membership changes"
        );
        let with_clogs = setups.iter().filter(|setup| setup.faults.clogs.is_on());
        assert!((20..50).contains(&with_clogs.count()));
        // Leases are safe only if clocks stay within the configured drift and never jump.
        for setup in with_clock_faults.filter(|setup| setup.switches.lease_reads) {
            let clocks = &setup.faults.clocks;
            assert_eq!(u64::from(clocks.drift_ppm), setup.timing.drift_ppm);
            assert_eq!(clocks.jump_max, 0);
        }
    }
}
