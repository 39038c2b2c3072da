//! A node's configuration: identity, timing, limits and optional features.
//!
//! There are two presets: [`Config::server`] for a LAN, and [`Config::demo`] for an interactive
//! simulation.

use crate::autopilot::Policy;
use crate::time::Span;
use crate::types::{ClusterId, NodeId};

/// The configuration of a node. Checked by [`Config::validate`].
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Config {
    /// This node.
    pub id: NodeId,
    /// The cluster's ID, which must be the same on all nodes. Messages from other clusters are
    /// ignored.
    pub cluster: ClusterId,
    /// Seed of this node's random numbers: election timeouts and the first number of its read
    /// requests. Every node needs its own seed, and a new one after each restart. If a seed is
    /// reused, a delayed response from before the restart can match a new request and cause a stale
    /// read.
    pub seed: u64,
    /// Timeouts and intervals.
    pub timing: Timing,
    /// Limits on sizes and counts.
    pub limits: Limits,
    /// Optional protocol features.
    pub switches: Switches,
    /// Lets the leader change the membership automatically (thesis 4.4). `None` disables it.
    pub autopilot: Option<Policy>,
}

/// Timeouts and intervals.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Timing {
    /// The minimum election timeout (paper 5.2). A node also rejects votes for this long after
    /// hearing from a leader (thesis 4.2.3).
    pub election_min: Span,
    /// The exclusive upper bound of the randomized election timeout.
    pub election_max: Span,
    /// The heartbeat interval.
    pub heartbeat: Span,
    /// The maximum clock drift that leases tolerate, in parts per million.
    #[cfg_attr(feature = "serde", serde(default = "drift_ppm"))]
    pub drift_ppm: u64,
    /// Leases end earlier by this margin, which covers errors other than drift.
    #[cfg_attr(feature = "serde", serde(default = "lease_safety"))]
    pub lease_safety: Span,
    /// A leadership transfer is aborted after this long (thesis 3.10). Adaptive timeouts extend it
    /// on slow disks.
    pub transfer_limit: Span,
}

/// Limits on sizes and counts. Bytes are counted as in [`crate::Entry::size`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Limits {
    /// The maximum size of a command.
    pub command_bytes: u64,
    /// The maximum size of the entries in one AppendEntries. At least one entry is always sent.
    pub append_bytes: u64,
    /// The maximum number of non-empty AppendEntries in flight to one peer.
    pub window_messages: usize,
    /// The maximum number of bytes in flight to one peer.
    pub window_bytes: u64,
    /// The maximum size of a leader's uncommitted entries. Further proposals are rejected.
    pub uncommitted_bytes: u64,
    /// The maximum number of entries delivered in `Apply` but not yet reported as applied.
    pub unapplied_entries: u64,
    /// The maximum number of writes not yet reported as persisted.
    pub writes_in_flight: usize,
    /// The maximum number of pending reads. Further reads are rejected.
    pub open_reads: usize,
    /// Request a snapshot after this many entries have been applied since the last one.
    pub snapshot_entries: u64,
    /// Request a snapshot after this many bytes have been applied since the last one.
    pub snapshot_bytes: u64,
    /// How many entries to retain behind a snapshot, so that a slightly lagging peer does not need
    /// the snapshot. Their size is also limited by `snapshot_bytes`.
    pub retained_entries: u64,
    /// How many replication rounds a new voter gets to catch up (thesis 4.2.1). It may also be
    /// unreachable for this many election timeouts.
    pub catch_up_rounds: u64,
    /// How far a message's term may exceed `currentTerm`. A larger jump is treated as corruption.
    pub term_jump: u64,
}

/// Optional protocol features.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Switches {
    /// Pre-vote: check that an election can succeed before incrementing the term (thesis 9.6).
    pub pre_vote: bool,
    /// A leader steps down if it has no contact with a majority for an election timeout (thesis
    /// 6.2).
    pub check_quorum: bool,
    /// Reject votes while in contact with a leader (thesis 4.2.3).
    pub stickiness: bool,
    /// Request [snapshots](crate#snapshots) when the log exceeds its limits (paper 7). Off by
    /// default, because the host must implement them.
    pub snapshots: bool,
    /// Lease reads (thesis 6.4.1). Enable them on all nodes or on none. Clocks must stay within
    /// `drift_ppm` and keep running during suspend, which rules out browsers.
    pub lease_reads: bool,
    /// Quorum reads, which bypass the leader (HotCloud 2017). A node responds to its peers' quorum
    /// reads regardless.
    pub quorum_reads: bool,
}

impl Default for Switches {
    fn default() -> Switches {
        Switches {
            pre_vote: true,
            check_quorum: true,
            stickiness: true,
            snapshots: false,
            lease_reads: false,
            quorum_reads: true,
        }
    }
}

/// The upper bound for configured durations, so that their sums cannot overflow.
const MAX_DURATION: Span = Span::millis(24 * 3_600_000);

/// 0.1%, which is several times the drift of a quartz clock.
const fn drift_ppm() -> u64 {
    1_000
}

const fn lease_safety() -> Span {
    Span::millis(10)
}

impl Config {
    /// Settings for real servers on a LAN. Pass a new random [`seed`](Config::seed) at every start.
    ///
    /// | Setting | Value |
    /// |---|---|
    /// | Election timeout | 500 to 1,000 ms |
    /// | Heartbeat interval | 50 ms |
    /// | Maximum command size | 2 MiB |
    /// | Snapshot interval, once enabled | 100,000 entries or 64 MiB |
    /// | Entries retained behind a snapshot | 10,000 |
    /// | On | `pre_vote`, `check_quorum`, `stickiness`, `quorum_reads` |
    /// | Off | `snapshots`, `lease_reads`, `autopilot` |
    #[must_use]
    pub fn server(id: NodeId, cluster: ClusterId, seed: u64) -> Config {
        Config {
            id,
            cluster,
            seed,
            timing: Timing {
                election_min: Span::millis(500),
                election_max: Span::millis(1_000),
                heartbeat: Span::millis(50),
                drift_ppm: drift_ppm(),
                lease_safety: lease_safety(),
                transfer_limit: Span::millis(1_000),
            },
            limits: Limits {
                command_bytes: 2 << 20,
                append_bytes: 256 << 10,
                window_messages: 4,
                window_bytes: 1 << 20,
                uncommitted_bytes: 16 << 20,
                unapplied_entries: 16_384,
                writes_in_flight: 2,
                open_reads: 65_536,
                snapshot_entries: 100_000,
                snapshot_bytes: 64 << 20,
                retained_entries: 10_000,
                catch_up_rounds: 10,
                term_jump: 1 << 32,
            },
            switches: Switches::default(),
            autopilot: None,
        }
    }

    /// Settings for an interactive simulation: the paper's timeouts (5.6) and small limits.
    #[must_use]
    pub fn demo(id: NodeId, cluster: ClusterId, seed: u64) -> Config {
        let server = Config::server(id, cluster, seed);
        Config {
            timing: Timing {
                election_min: Span::millis(150),
                election_max: Span::millis(300),
                heartbeat: Span::millis(50),
                drift_ppm: drift_ppm(),
                lease_safety: lease_safety(),
                transfer_limit: Span::millis(300),
            },
            limits: Limits {
                append_bytes: 16 << 10,
                window_messages: 2,
                window_bytes: 32 << 10,
                uncommitted_bytes: 64 << 10,
                snapshot_entries: 50,
                snapshot_bytes: 64 << 10,
                retained_entries: 10,
                ..server.limits
            },
            ..server
        }
    }

    /// Checks that the settings are consistent. [`Raft::boot`](crate::Raft::boot) calls this.
    ///
    /// # Errors
    /// Returns one message per invalid setting.
    pub fn validate(&self) -> Result<(), Vec<String>> {
        let mut problems = Vec::new();
        let mut require = |holds: bool, message: &str| {
            if !holds {
                problems.push(message.to_string());
            }
        };
        let timing = &self.timing;
        let limits = &self.limits;
        let times = [
            timing.heartbeat,
            timing.election_min,
            timing.election_max,
            timing.lease_safety,
            timing.transfer_limit,
        ];
        require(
            times.iter().all(|time| *time <= MAX_DURATION),
            "heartbeat, timeouts and time limits must be at most one day",
        );
        require(timing.heartbeat.0 > 0, "heartbeat must be longer than zero");
        require(
            timing.election_min.0 >= timing.heartbeat.0.saturating_mul(2),
            "election_min must be at least two heartbeats, or a healthy leader is deposed",
        );
        require(
            timing.election_max > timing.election_min,
            "election_max must be above election_min, or votes keep splitting",
        );
        require(limits.append_bytes > 0, "append_bytes must be above zero");
        require(
            limits.window_messages > 0,
            "window_messages must be above zero",
        );
        require(limits.window_bytes > 0, "window_bytes must be above zero");
        require(
            limits.writes_in_flight > 0,
            "writes_in_flight must be above zero",
        );
        require(
            limits.unapplied_entries > 0,
            "unapplied_entries must be above zero",
        );
        require(
            limits.snapshot_entries > 0 && limits.snapshot_bytes > 0,
            "snapshot_entries and snapshot_bytes must be above zero",
        );
        // A leader always accepts one uncommitted entry of any allowed size. So the limit may be
        // below `command_bytes`, as long as it is not tiny.
        require(
            limits.uncommitted_bytes > limits.command_bytes || limits.uncommitted_bytes >= 4_096,
            "uncommitted_bytes must leave room for a command",
        );
        require(
            limits.catch_up_rounds > 0,
            "catch_up_rounds must be above zero",
        );
        require(
            !self.switches.lease_reads || timing.lease() > Span(0),
            "drift_ppm and lease_safety leave nothing of election_min for a lease: lower drift_ppm \
             or raise election_min",
        );
        let autopilot_policy = self.autopilot.iter();
        problems.extend(
            autopilot_policy
                .flat_map(|policy| policy.wrong(timing))
                .map(str::to_string),
        );
        if problems.is_empty() {
            Ok(())
        } else {
            Err(problems)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    type Change = fn(&mut Config);

    /// Each case is a part of the expected message, the last valid value and the first invalid one.
    /// They change `Config::server`, which has a 50 ms heartbeat and election timeouts of 500 to
    /// 1,000 ms. A plain `Span` is in microseconds.
    #[test]
    fn every_bound_is_exact() {
        let cases: [(&str, Change, Change); 16] = [
            (
                "at most one day",
                |config| config.timing.transfer_limit = Span(86_400_000_000),
                |config| config.timing.transfer_limit = Span(86_400_000_001),
            ),
            (
                "longer than zero",
                |config| config.timing.heartbeat = Span(1),
                |config| config.timing.heartbeat = Span(0),
            ),
            // The first closure sets the last valid value, and the second the first invalid one.
            // The heartbeat is 50 ms, and `election_max` is `Span(1_000_000)` microseconds.
            (
                "at least two heartbeats",
                |config| config.timing.election_min = Span::millis(100),
                |config| config.timing.election_min = Span::millis(99),
            ),
            (
                "above election_min",
                |config| config.timing.election_min = Span(999_999),
                |config| config.timing.election_min = Span(1_000_000),
            ),
            (
                "append_bytes",
                |config| config.limits.append_bytes = 1,
                |config| config.limits.append_bytes = 0,
            ),
            (
                "window_messages",
                |config| config.limits.window_messages = 1,
                |config| config.limits.window_messages = 0,
            ),
            (
                "window_bytes",
                |config| config.limits.window_bytes = 1,
                |config| config.limits.window_bytes = 0,
            ),
            (
                "writes_in_flight",
                |config| config.limits.writes_in_flight = 1,
                |config| config.limits.writes_in_flight = 0,
            ),
            (
                "unapplied_entries",
                |config| config.limits.unapplied_entries = 1,
                |config| config.limits.unapplied_entries = 0,
            ),
            (
                "snapshot_entries",
                |config| config.limits.snapshot_entries = 1,
                |config| config.limits.snapshot_entries = 0,
            ),
            (
                "snapshot_bytes",
                |config| config.limits.snapshot_bytes = 1,
                |config| config.limits.snapshot_bytes = 0,
            ),
            (
                "room for a command",
                |config| (config.limits.command_bytes, config.limits.uncommitted_bytes) = (9, 10),
                |config| (config.limits.command_bytes, config.limits.uncommitted_bytes) = (9, 9),
            ),
            (
                "room for a command",
                |config| config.limits.uncommitted_bytes = 4_096,
                |config| config.limits.uncommitted_bytes = 4_095,
            ),
            (
                "catch_up_rounds",
                |config| config.limits.catch_up_rounds = 1,
                |config| config.limits.catch_up_rounds = 0,
            ),
            // Without drift, a lease lasts `election_min` (500,000 microseconds) less the margin.
            (
                "for a lease",
                |config| {
                    config.switches.lease_reads = true;
                    config.timing.drift_ppm = 0;
                    config.timing.lease_safety = Span(499_999);
                },
                |config| {
                    config.switches.lease_reads = true;
                    config.timing.drift_ppm = 0;
                    config.timing.lease_safety = Span(500_000);
                },
            ),
            (
                "target must be",
                |config| config.autopilot = Some(Policy::server(7)),
                |config| config.autopilot = Some(Policy::server(8)),
            ),
        ];
        // Each change starts from the server preset, and the error must contain `message`.
        for (message, last_valid, first_invalid) in cases {
            let mut config = Config::server(NodeId(1), ClusterId(7), 1);
            last_valid(&mut config);
            assert_eq!(config.validate(), Ok(()), "{message}");
            first_invalid(&mut config);
            let problems = config.validate().expect_err(message);
            assert!(
                problems.len() == 1 && problems[0].contains(message),
                "{problems:?}"
            );
        }
    }

    /// The demo preset uses the recommended timeouts of 150 to 300 ms (paper 5.6). Its small limits
    /// make flow control visible.
    #[test]
    fn p5_6_demo_config_uses_the_papers_timeouts() {
        let id = NodeId(1);
        let cluster = ClusterId(7);
        let server = Config::server(id, cluster, 1);
        let demo = Config::demo(id, cluster, 1);
        let timeouts = (demo.timing.election_min, demo.timing.election_max);
        assert_eq!(timeouts, (Span::millis(150), Span::millis(300)));
        let sizes = |config: &Config| {
            let limits = config.limits;
            [
                limits.append_bytes,
                limits.window_messages as u64,
                limits.window_bytes,
                limits.uncommitted_bytes,
                limits.snapshot_entries,
                limits.snapshot_bytes,
                limits.retained_entries,
            ]
        };
        let smaller = sizes(&demo).into_iter().zip(sizes(&server));
        assert!(smaller.into_iter().all(|(demo, server)| demo < server));
        for config in [server, demo] {
            assert_eq!(config.validate(), Ok(()));
            assert!(config.limits.command_bytes > 1 << 20, "a value has 1 MiB");
            assert!(
                config.limits.term_jump > 1 << 30,
                "a node may miss many terms"
            );
        }
    }
}
