//! Validates a setup. Run links are untrusted and every valid setup must be runnable, so every
//! number has a limit.

use super::{MAX_CLIENTS, MAX_NODES, MILLION, Setup};

/// Maximum number of fsyncs in a disk's volatile cache.
const MAX_VOLATILE_SYNCS: u32 = 64;
/// Maximum number of entries in an apply batch.
const MAX_BATCH: u64 = 1_000_000;
/// Maximum size of a snapshot chunk, in bytes.
const MAX_CHUNK: u64 = 16 << 20;
/// Maximum for any duration in a setup: one hour.
const MAX_TIME: u64 = 3_600_000_000;

/// The errors, one sentence each.
struct Errors(Vec<String>);

impl Errors {
    fn require(&mut self, condition: bool, message: &str) {
        if !condition {
            self.0.push(message.to_string());
        }
    }
}

impl Setup {
    /// Reports every error, one sentence each.
    ///
    /// # Errors
    /// The errors, if there are any.
    pub fn validate(&self) -> Result<(), Vec<String>> {
        // Start with the errors in the Raft configuration, for which any node ID and seed will do.
        let mut errors = Errors(self.config(1, 0).validate().err().unwrap_or_default());
        self.check_nodes(&mut errors);
        for (name, min, max) in self
            .host_durations()
            .into_iter()
            .chain(self.fault_durations())
        {
            errors.require(
                min <= max,
                &format!("{name}: the shortest time is above the longest"),
            );
            errors.require(max <= MAX_TIME, &format!("{name}: at most one hour"));
        }
        self.check_rates(&mut errors);
        self.check_limits(&mut errors);
        if errors.0.is_empty() {
            Ok(())
        } else {
            Err(errors.0)
        }
    }

    fn check_nodes(&self, errors: &mut Errors) {
        let faults = &self.faults;
        errors.require(
            (1..=MAX_NODES).contains(&self.nodes),
            "nodes must be from 1 to 9",
        );
        errors.require(
            self.learners.saturating_add(self.spares) < self.nodes,
            "at least one node must vote",
        );
        errors.require(
            faults.permanent_failure <= self.nodes,
            "the node that fails permanently must exist",
        );
        errors.require(
            faults.wiped <= self.nodes,
            "the node whose disk is wiped must exist",
        );
        errors.require(self.clients <= MAX_CLIENTS, "clients must be at most 16");
    }

    /// The duration ranges for nodes, the network and clients, as (name in errors, minimum,
    /// maximum). Where a setting is a single value, the minimum is the lowest value allowed.
    fn host_durations(&self) -> [(&'static str, u64, u64); 9] {
        let network = &self.network;
        let disk = &self.disk;
        let host = &self.host;
        let snapshots = &self.snapshots;
        let client_timeouts = &self.client_timeouts;
        let workload = &self.workload;
        [
            ("network delay", network.delay_min, network.delay_max),
            ("extra delay", 0, network.reorder_extra),
            ("disk sync", disk.sync_min, disk.sync_max),
            ("applying", host.apply_min, host.apply_max),
            ("busy host", 0, host.busy_max),
            ("taking a snapshot", snapshots.take_min, snapshots.take_max),
            ("sending a chunk again", 1, snapshots.resend),
            ("client pause", workload.pause_min, workload.pause_max),
            // One attempt must not outlast the whole operation.
            (
                "client timeout",
                client_timeouts.attempt,
                client_timeouts.operation,
            ),
        ]
    }

    /// The duration ranges for faults and their pauses, as (name in errors, minimum, maximum).
    fn fault_durations(&self) -> [(&'static str, u64, u64); 14] {
        let faults = &self.faults;
        let churn = &faults.churn;
        let clocks = &faults.clocks;
        let corruption = &faults.corruption;
        let bursts = &faults.bursts;
        [
            ("fault pause", faults.pause_min, faults.pause_max),
            ("fault length", faults.duration_min, faults.duration_max),
            (
                "pause between stalls",
                faults.stall_pause_min,
                faults.stall_pause_max,
            ),
            ("stall", faults.stall_min, faults.stall_max),
            (
                "pause between requests to leaders",
                churn.pause_min,
                churn.pause_max,
            ),
            (
                "pause between clock changes",
                clocks.pause_min,
                clocks.pause_max,
            ),
            ("clock jump", 0, clocks.jump_max),
            (
                "pause between disk damage",
                corruption.pause_min,
                corruption.pause_max,
            ),
            (
                "pause between fault bursts",
                bursts.pause_min,
                bursts.pause_max,
            ),
            ("gap within a fault burst", 0, bursts.gap_max),
            (
                "pause between clogged links",
                faults.clogs.pause_min,
                faults.clogs.pause_max,
            ),
            (
                "time a link is clogged",
                faults.clogs.duration_min,
                faults.clogs.duration_max,
            ),
            (
                "pause between full disks",
                faults.fill_pause_min,
                faults.fill_pause_max,
            ),
            (
                "pause between failures",
                faults.fail_pause_min,
                faults.fail_pause_max,
            ),
        ]
    }

    fn check_rates(&self, errors: &mut Errors) {
        let network = &self.network;
        let disk = &self.disk;
        for (name, rate) in [
            ("loss", network.loss_per_million),
            ("duplication", network.duplicate_per_million),
            ("reordering", network.reorder_per_million),
            ("strangers", network.foreign_per_million),
            ("writes kept in a crash", disk.keep_per_million),
            ("torn writes", disk.tear_per_million),
            ("writes out of order", disk.reorder_per_million),
            ("busy host", self.host.busy_per_million),
        ] {
            errors.require(
                rate <= MILLION,
                &format!("{name}: at most 1,000,000 per million"),
            );
        }
        errors.require(
            self.faults.clocks.drift_ppm < MILLION,
            "clocks must run forward",
        );
    }

    fn check_limits(&self, errors: &mut Errors) {
        errors.require(
            (1..=MAX_BATCH).contains(&self.host.apply_entries),
            "a batch must have between 1 and 1,000,000 entries",
        );
        errors.require(
            (1..=MAX_CHUNK).contains(&self.snapshots.chunk_bytes),
            "a snapshot chunk must have between 1 byte and 16 MiB",
        );
        errors.require(
            self.disk.volatile_syncs <= MAX_VOLATILE_SYNCS,
            "disks can lie about at most 64 syncs",
        );
        errors.require(
            self.client_timeouts.attempt > 0,
            "the time clients wait must be above zero",
        );
        errors.require(
            (1..=MAX_TIME).contains(&self.client_timeouts.backoff),
            "the client backoff must be above zero and at most one hour",
        );
        errors.require(
            !self.workload.is_on() || self.workload.keys > 0,
            "the workload needs at least one key",
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn random_and_playground_setups_are_valid() {
        for seed in 0..500 {
            assert_eq!(Setup::random(seed).validate(), Ok(()), "seed {seed}");
        }
        for nodes in 0..12 {
            let setup = Setup::playground(nodes, 1);
            assert_eq!(setup.validate(), Ok(()));
            for voters in [3, 5, 7] {
                let with_autopilot = setup.clone().with_autopilot(Some(voters));
                assert_eq!(
                    with_autopilot.validate(),
                    Ok(()),
                    "{nodes} nodes, {voters} wanted"
                );
            }
        }
    }

    #[test]
    fn invalid_setup_reports_every_error() {
        let mut setup = Setup::playground(5, 1);
        // There are too many nodes, and the minimum delay is above the maximum.
        setup.nodes = 10;
        setup.network.delay_min = 30_000;
        let errors = setup.validate().unwrap_err();
        assert_eq!(errors.len(), 2, "{errors:?}");
    }
}
