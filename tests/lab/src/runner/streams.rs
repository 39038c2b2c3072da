//! The random streams of a cluster run.
//!
//! Two plug-ins that share a stream make the same choices, so some combinations of their faults never
//! occur. The compiler rejects two sources with the same number, and [`Streams`] hands out each only once.

use raftwerk_sim::{Purpose, Stream};
use std::collections::BTreeSet;

/// A consumer of random numbers. Add new ones at the end, because changing a number invalidates the
/// seeds in `scripts` and `mutants.txt`.
#[allow(missing_docs, reason = "named after the plug-ins")]
#[derive(Clone, Copy, Debug)]
pub enum Source {
    /// Claimed by the simulator's `Cluster`.
    Cluster = 0,
    Setup = 1,
    Reads = 2,
    ScheduleTimer = 3,
    StrayWrites = 4,
    Backups = 6,
    QuorumLoss = 7,
    Recoveries = 8,
    FaultPhaseLength = 9,
    PluginChoice = 10,
    Regrants = 60,
    GrayFailures = 99,
    Outages = 100,
    Placement = 101,
    NewRanges = 102,
    Migrations = 103,
    ClockDrift = 104,
    LeaderFaults = 120,
    Corruption = 122,
    /// Each lease client has its own stream, so the numbers from here up to `Locks` are taken.
    Leases = 200,
    Locks = 210,
    Forwarding,
    Lists,
    Hints,
    Transfers,
    Users,
    Transactions,
    ClockJumps,
    DiskFaults,
    Wal,
    Permissions,
    Site,
    Capacities = 223,
}

/// Hands out the streams of one run.
pub struct Streams {
    seed: u64,
    claimed: BTreeSet<u64>,
}

impl Streams {
    /// The streams for a seed.
    #[must_use]
    pub fn new(seed: u64) -> Streams {
        let claimed = [Source::Cluster as u64, Source::ScheduleTimer as u64].into();
        Streams { seed, claimed }
    }

    /// The stream of a source.
    ///
    /// # Panics
    /// If it is already claimed.
    pub fn claim(&mut self, source: Source) -> Stream {
        self.claim_nth(source, 0)
    }

    /// Like [`claim`](Self::claim), for a source that has several consecutive numbers.
    pub(crate) fn claim_nth(&mut self, source: Source, offset: u64) -> Stream {
        let number = source as u64 + offset;
        assert!(
            self.claimed.insert(number),
            "stream {number} ({source:?}) is already claimed; add a `Source` for this plug-in"
        );
        Stream::new(self.seed, Purpose::Ranges, number)
    }

    /// The only shared stream, which makes all schedules fire at the same ticks.
    pub(crate) fn schedule_timer(&self) -> Stream {
        Stream::new(self.seed, Purpose::Ranges, Source::ScheduleTimer as u64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::profiles::Profile;

    #[test]
    #[should_panic(expected = "is already claimed")]
    fn a_stream_cannot_be_claimed_twice() {
        let mut streams = Streams::new(1);
        streams.claim(Source::Locks);
        // `Leases` is stream 200, so this offset reaches 210, which belongs to `Locks`.
        streams.claim_nth(Source::Leases, 10);
    }

    /// A run enables only some plug-ins, so it could miss a conflict.
    #[test]
    fn the_plugins_of_a_profile_claim_distinct_streams() {
        for profile in Profile::all() {
            let mut streams = Streams::new(1);
            for plugin in profile.plugins {
                (plugin.new)(&mut streams);
            }
        }
    }
}
