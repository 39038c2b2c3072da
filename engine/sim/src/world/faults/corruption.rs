//! Disk corruption: bit rot in a log record, the hard state or a snapshot, misdirected writes and
//! lost writes (pitfalls D3 and D9; FAST 2018, protocol-aware recovery).
//!
//! `tolerance` decides which nodes may be affected. These faults use their own random stream, so
//! they do not shift other faults.

use super::{ClusterState, Fault};
use crate::base::action::Action;
use crate::base::fault_counts::Class;
use crate::base::rng::{Purpose, Stream};
use crate::base::setup::{CorruptionPlan, Setup};

/// The corruption schedule.
#[derive(Clone, Debug, Hash)]
pub(super) struct CorruptionInjector {
    pub next_at: u64,
    stream: Stream,
}

impl CorruptionInjector {
    pub fn new(setup: &Setup) -> CorruptionInjector {
        let plan = &setup.faults.corruption;
        let mut stream = Stream::new(setup.seed, Purpose::Corruption, 0);
        let next_at =
            super::first_fault_time(&mut stream, plan.is_on(), plan.pause_min, plan.pause_max);
        CorruptionInjector { next_at, stream }
    }

    /// Draws a corruption fault and its target node.
    pub fn draw(&mut self, now: u64, plan: &CorruptionPlan, state: ClusterState) -> Option<Fault> {
        let rng = &mut self.stream;
        self.next_at = now + rng.within(plan.pause_min.max(1), plan.pause_max);
        let CorruptionPlan {
            bit_rot,
            misdirected,
            lost,
            vote,
            snapshot,
            ..
        } = *plan;
        let kind = rng.weighted(&[bit_rot, misdirected, lost, vote, snapshot])?;
        let node = rng.within(1, state.nodes);
        let random_bits = rng.bits();
        // Choose how far from the end of the log the corruption lies. Favor the newest records,
        // where it is most dangerous.
        let before = if rng.below(2) == 0 {
            random_bits % 4
        } else {
            random_bits % 64
        };
        // `kind` is an index into the weights above.
        let (class, action) = match kind {
            0 => (Class::CorruptRecord, Action::CorruptRecord { node, before }),
            1 => (Class::MisdirectedWrite, Action::Misdirect { node, before }),
            2 => (Class::LostWrite, Action::LoseWrite(node)),
            3 => (Class::CorruptVote, Action::CorruptVote(node)),
            _ => (Class::CorruptSnapshot, Action::CorruptSnapshot(node)),
        };
        Some(Fault::single(class, action))
    }
}
