//! The pace and the minimum size of a sharded cluster, which its machines and its operator share.

use crate::base::setup::Setup;

/// The interval of placement rounds, the operator and the writers, microseconds.
pub const TICK: u64 = 25_000;
/// The cluster does not shrink below this many nodes.
pub const MIN_NODES: usize = 3;

/// The smallest size to which `main` scales itself, or `None` without autoscaling.
pub(crate) fn autoscaling_minimum(setup: &Setup) -> Option<usize> {
    (!setup.keeps_voters).then_some(MIN_NODES)
}
