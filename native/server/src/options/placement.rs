//! The flags for ranges and automatic scaling.

use super::{NodeOptions, ValidOptions};
use crate::limits::{
    BOOTSTRAP_STABLE_AFTER, LEAVE_BLOCKED_TIMEOUT, LEAVE_MOVE_TIMEOUT, MAP_CONFIRMATION_ELECTIONS,
    MAP_CONFIRMATION_TTL, RANGE_REPORT_INTERVAL, TRANSFER_TIMEOUT,
};
use clap::Args;
use raftwerk_api::limits::{MIGRATION_CHUNK_BYTES, REQUEST_TIMEOUT};
use raftwerk_core::Span;
use raftwerk_node::admission::Admission;
use raftwerk_node::node;
use raftwerk_node::placement::{PlacementConfig, Timing};
use raftwerk_wire::ranges::{InvalidName, REPLICAS, RangeChange, check_name};
use std::time::Duration;

/// Scaling and replica placement flags.
#[derive(Clone, Debug, Default, Args)]
pub struct PlacementOptions {
    /// With --join, bootstrap a cluster once this many nodes have discovered each other, unless one
    /// already exists. Voters are then managed automatically, and dead nodes are removed, but the
    /// cluster never shrinks below this size. Must be the same on all nodes.
    #[arg(long, value_name = "NODES", conflicts_with = "autopilot", value_parser = clap::value_parser!(u8).range(1..=7))]
    pub expect: Option<u8>,
    /// Keep members that are down instead of removing them. Use it on permanent hosts. In a
    /// --bootstrap cluster, it applies while any member has it, except to preemptible nodes. For its
    /// effect with --expect, see docs/reference/cluster-modes.md.
    #[arg(long)]
    pub keep_size: bool,
    /// On shutdown, drain this node and leave the cluster, provided that at least --expect nodes
    /// remain (3 without --expect).
    #[arg(long)]
    pub leave: bool,
    /// Failure domain of this node, such as a rack or site. A range's replicas are spread across
    /// zones, and so are the voters of a cluster that uses --bootstrap or --expect.
    #[arg(long, value_name = "NAME", value_parser = name)]
    pub zone: Option<String>,
    /// This node may be taken away without notice, as in a scale-down. Such nodes are kept a
    /// minority of each range's replicas and, with --bootstrap or --expect, of the voters.
    #[arg(long)]
    pub preemptible: bool,
    /// Ranges to create if they do not exist, such as `low=a..n,high=n..`.
    #[arg(long, value_name = "LIST", value_delimiter = ',', value_parser = range)]
    pub ranges: Vec<RangeChange>,
}

impl ValidOptions {
    /// The leader of `main` periodically confirms that this node's copy of the range map is
    /// current. Returns how long the range replicas may rely on one such confirmation.
    pub(crate) fn map_confirmation_ttl(&self) -> Span {
        let election = self.config.timing.election_max.0;
        let elections = election.saturating_mul(MAP_CONFIRMATION_ELECTIONS);
        Span(elections.max(MAP_CONFIRMATION_TTL.as_micros() as u64))
    }
}

impl NodeOptions {
    /// The options for the `Node` state machine.
    pub(crate) fn node_options(
        &self,
        checked: &ValidOptions,
        admission: Admission,
    ) -> node::NodeConfig {
        node::NodeConfig {
            placement: self.placement_config(checked),
            admission,
            confirmation_ttl: Some(checked.map_confirmation_ttl()),
            chunk_bytes: MIGRATION_CHUNK_BYTES,
        }
    }

    fn placement_config(&self, checked: &ValidOptions) -> PlacementConfig {
        let span = |duration: Duration| Span(duration.as_micros() as u64);
        let timing = &checked.config.timing;
        // Ranges use the autopilot's `stable_after` and `dead_after`. The rest of this policy,
        // including its number of voters, is not used.
        let policy = self.policy(REPLICAS as u64, timing);
        PlacementConfig {
            id: self.id,
            zone: self.placement.zone.clone().unwrap_or_default(),
            preemptible: self.placement.preemptible,
            min_nodes: self.placement.expect.map(usize::from),
            keeps_size: self.placement.keep_size,
            self_healing: self.names.created_cluster,
            self_healing_stable_after: self
                .autopilot_stable_ms
                .is_none()
                .then(|| span(BOOTSTRAP_STABLE_AFTER)),
            has_autopilot: self.autopilot.is_some(),
            ranges: self.placement.ranges.clone(),
            migrates_new_ranges: true,
            max_replica_id: None,
            timing: Timing {
                round: span(RANGE_REPORT_INTERVAL),
                // Once per round, each node reports the ranges that it leads. A report stays valid
                // for at least four rounds, so that a few lost reports do no harm.
                report_lifetime: timing.election_min.max(span(4 * RANGE_REPORT_INTERVAL)),
                stable_after: policy.stable_after,
                dead_after: policy.dead_after,
                stalled_after: Some(timing.election_min.max(span(4 * RANGE_REPORT_INTERVAL))),
                // The delay before leadership returns to a range's preferred leader. That node may
                // have given it up in order to stop.
                return_after: span(TRANSFER_TIMEOUT),
                // How long a change of the range map is retried after conflicts.
                retry: span(REQUEST_TIMEOUT),
                // How long a node that leaves the cluster waits for one of its replicas to move.
                leave: span(LEAVE_MOVE_TIMEOUT),
                // How long it waits for a leader, or for enough reachable nodes.
                leave_blocked: span(LEAVE_BLOCKED_TIMEOUT),
            },
        }
    }
}

/// Key bounds that are malformed or out of order.
#[derive(Debug, thiserror::Error)]
#[error("expected bounds such as a..n, ..n or n.., with the lower bound first")]
pub struct InvalidBounds;

/// Why a value of `--ranges` is invalid.
#[derive(Debug, thiserror::Error)]
enum RangeError {
    #[error("expected the form NAME=FROM..TO")]
    Syntax,
    #[error(transparent)]
    Name(#[from] InvalidName),
    #[error(transparent)]
    Bounds(#[from] InvalidBounds),
}

/// The name of a range or a zone.
///
/// # Errors
/// A message that describes the expected form.
pub fn name(text: &str) -> Result<String, InvalidName> {
    check_name(text)?;
    Ok(text.to_string())
}

/// Parses the bounds `FROM..TO`.
///
/// # Errors
/// A message that describes the expected form.
pub fn bounds(text: &str) -> Result<(String, String), InvalidBounds> {
    let ends = text
        .split_once("..")
        .filter(|(from, to)| to.is_empty() || from < to);
    let (from, to) = ends.ok_or(InvalidBounds)?;
    Ok((from.to_string(), to.to_string()))
}

/// Parses `NAME=FROM..TO`.
fn range(text: &str) -> Result<RangeChange, RangeError> {
    let (range, keys) = text
        .trim_start()
        .split_once('=')
        .ok_or(RangeError::Syntax)?;
    let name = name(range)?;
    let (from, to) = bounds(keys)?;
    Ok(RangeChange::Add { name, from, to })
}
