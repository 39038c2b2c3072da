//! The configuration of a node: its identity, timing, limits and switches.
//!
//! Every bound is documented here with its unit. There are two presets: [`Config::server`] for a
//! LAN and [`Config::demo`] for a simulation that people watch.

use crate::autopilot::Policy;
use crate::time::Span;
use crate::types::{ClusterId, NodeId};

/// The configuration of a node. Checked by [`Config::validate`].
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Config {
    /// This node.
    pub id: NodeId,
    /// Its cluster; messages of any other are ignored.
    pub cluster: ClusterId,
    /// Seed of this node's random numbers: election timeouts and the first number of its read
    /// requests. Every node needs its own seed, and a new one after each restart. If a seed is reused,
    /// a delayed response from before the restart can match a new request and cause a stale read.
    pub seed: u64,
    /// How long things take.
    pub timing: Timing,
    /// Limits on sizes and counts.
    pub limits: Limits,
    /// Which optional rules are on.
    pub switches: Switches,
    /// Policy by which the leader changes the members on its own (thesis 4.4); `None`: never.
    pub autopilot: Option<Policy>,
}

/// How long things take.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Timing {
    /// Shortest time without a leader before a node campaigns (paper 5.2). A live leader is
    /// also protected from votes for this long (thesis 4.2.3).
    pub election_min: Span,
    /// Election timeouts are drawn below this, anew each time (trap E9).
    pub election_max: Span,
    /// Time between two heartbeats of a leader.
    pub heartbeat: Span,
    /// Leases: how far a clock may drift, either way, in parts per million.
    #[cfg_attr(feature = "serde", serde(default = "drift_ppm"))]
    pub drift_ppm: u64,
    /// Leases end earlier by this margin, which covers errors other than drift.
    #[cfg_attr(feature = "serde", serde(default = "lease_safety"))]
    pub lease_safety: Span,
    /// A leadership transfer is given up after this long (thesis 3.10).
    pub transfer_limit: Span,
}

/// Limits on sizes and counts. Bytes are counted as in [`crate::Entry::size`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Limits {
    /// One command; a larger proposal is refused.
    pub command_bytes: u64,
    /// Entries in one append; at least one entry is always sent (trap R8).
    pub append_bytes: u64,
    /// Appends with entries on the way to one peer.
    pub window_messages: usize,
    /// Bytes on the way to one peer.
    pub window_bytes: u64,
    /// Bytes of entries not yet committed at the leader; more proposals are refused.
    pub uncommitted_bytes: u64,
    /// Entries handed to the state machine and not yet reported applied.
    pub unapplied_entries: u64,
    /// Writes given to the disk and not yet reported.
    pub writes_in_flight: usize,
    /// Reads waiting in this node; more are refused.
    pub open_reads: usize,
    /// The host is asked for a snapshot when this many entries were applied since the last one.
    pub snapshot_entries: u64,
    /// The host is asked for a snapshot when this many bytes were applied since the last one.
    pub snapshot_bytes: u64,
    /// Entries kept from before a snapshot's end, so that a peer slightly behind needs no snapshot;
    /// at most as many as fit in `snapshot_bytes`.
    pub retained_entries: u64,
    /// A new voter has this many rounds to keep up (thesis 4.2.1), and may be silent for as
    /// many election timeouts.
    pub catch_up_rounds: u64,
    /// A peer's term may be ahead by this much; a larger jump counts as a corrupted message (trap
    /// E18).
    pub term_jump: u64,
}

/// Which optional rules are on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Switches {
    /// Ask before raising the term (thesis 9.6).
    pub pre_vote: bool,
    /// A leader that hears no majority for an election timeout steps down (thesis 6.2).
    pub check_quorum: bool,
    /// Votes are refused while a leader is heard (thesis 4.2.3).
    pub stickiness: bool,
    /// The host is asked for snapshots when the log passes its limits (paper 7). Only for hosts
    /// that can take, stream and load them.
    pub snapshots: bool,
    /// Lease reads (thesis 6.4.1). They must be on at every node or at none. The clock of a web
    /// page is not good enough for them (trap L10).
    pub lease_reads: bool,
    /// Quorum reads, without the leader (HotCloud 2017). A node answers those of other nodes in any
    /// case.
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

/// The longest time that a configuration may have, so that sums of times cannot overflow.
const LONGEST: Span = Span::millis(24 * 3_600_000);

/// One part in a thousand: several times the drift of quartz.
const fn drift_ppm() -> u64 {
    1_000
}

const fn lease_safety() -> Span {
    Span::millis(10)
}

impl Config {
    /// Settings for real servers on a LAN. Pass a new random [`seed`](Config::seed) at every start.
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

    /// Settings for a simulation that people watch: the timing of the paper (5.6), small windows.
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

    /// Checks everything.
    ///
    /// # Errors
    /// Everything that is wrong, one sentence each.
    pub fn validate(&self) -> Result<(), Vec<String>> {
        let mut wrong = Vec::new();
        let mut need = |holds: bool, why: &str| {
            if !holds {
                wrong.push(why.to_string());
            }
        };
        let (timing, limits) = (&self.timing, &self.limits);
        let times = [
            timing.heartbeat,
            timing.election_min,
            timing.election_max,
            timing.lease_safety,
            timing.transfer_limit,
        ];
        need(
            times.iter().all(|time| *time <= LONGEST),
            "heartbeat, timeouts and time limits must be at most one day",
        );
        need(timing.heartbeat.0 > 0, "heartbeat must be longer than zero");
        need(
            timing.election_min.0 >= timing.heartbeat.0.saturating_mul(2),
            "election_min must be at least two heartbeats, or a healthy leader is deposed",
        );
        need(
            timing.election_max > timing.election_min,
            "election_max must be above election_min, or votes keep splitting",
        );
        need(limits.append_bytes > 0, "append_bytes must be above zero");
        need(
            limits.window_messages > 0,
            "window_messages must be above zero",
        );
        need(limits.window_bytes > 0, "window_bytes must be above zero");
        need(
            limits.writes_in_flight > 0,
            "writes_in_flight must be above zero",
        );
        need(
            limits.unapplied_entries > 0,
            "unapplied_entries must be above zero",
        );
        need(
            limits.snapshot_entries > 0 && limits.snapshot_bytes > 0,
            "snapshot_entries and snapshot_bytes must be above zero",
        );
        need(
            limits.uncommitted_bytes > limits.command_bytes || limits.uncommitted_bytes >= 4_096,
            "uncommitted_bytes must leave room for a command",
        );
        need(
            limits.catch_up_rounds > 0,
            "catch_up_rounds must be above zero",
        );
        need(
            !self.switches.lease_reads || timing.lease() > Span(0),
            "drift_ppm and lease_safety leave nothing of election_min for a lease: lower drift_ppm \
             or raise election_min",
        );
        let pilot = self.autopilot.iter();
        wrong.extend(
            pilot
                .flat_map(|policy| policy.wrong(timing))
                .map(str::to_string),
        );
        if wrong.is_empty() { Ok(()) } else { Err(wrong) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    type Change = fn(&mut Config);

    /// Each bound, with the last value that is allowed and the first that is not.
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
            (
                "for a lease",
                |config| {
                    config.switches.lease_reads = true;
                    (config.timing.drift_ppm, config.timing.lease_safety) = (0, Span(499_999));
                },
                |config| {
                    config.switches.lease_reads = true;
                    (config.timing.drift_ppm, config.timing.lease_safety) = (0, Span(500_000));
                },
            ),
            (
                "target must be",
                |config| config.autopilot = Some(Policy::server(7)),
                |config| config.autopilot = Some(Policy::server(8)),
            ),
        ];
        for (name, last, beyond) in cases {
            let mut config = Config::server(NodeId(1), ClusterId(7), 1);
            last(&mut config);
            assert_eq!(config.validate(), Ok(()), "{name}");
            beyond(&mut config);
            let wrong = config.validate().expect_err(name);
            assert!(wrong.len() == 1 && wrong[0].contains(name), "{wrong:?}");
        }
    }

    /// Paper 5.6: timeouts of 150 to 300 ms. In small windows one sees what limits do.
    #[test]
    fn p5_6_the_simulation_has_the_timing_of_the_paper_and_small_windows() {
        let (id, cluster) = (NodeId(1), ClusterId(7));
        let (server, demo) = (Config::server(id, cluster, 1), Config::demo(id, cluster, 1));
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
            assert!(config.limits.term_jump > 1 << 30, "nodes may be away long");
        }
    }
}
