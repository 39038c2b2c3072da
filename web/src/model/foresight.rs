//! How much of a cluster's future the UI may predict.

use raftwerk_sim::World;
use raftwerk_wire::view::LinkQuality;

/// Lessons stop the timers with an election timeout above this many microseconds.
const MAX_ELECTION_TIMEOUT: u64 = 5_000_000;

/// Each level includes those before it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Foresight {
    /// A rule is broken, so none of Raft's guarantees can be relied on.
    Nothing,
    /// Raft's safety properties hold. This is all that is known about a real cluster.
    #[default]
    Safety,
    /// Disks, clocks, timers and links are healthy, so a connected majority makes progress.
    Progress,
}

impl Foresight {
    #[must_use]
    pub fn of(world: &World) -> Foresight {
        let group = world.main();
        if group.setup().mutant_name().is_some() {
            return Foresight::Nothing;
        }
        let settings = group.settings();
        let timeouts = settings.timeouts;
        // The timing requirement of the paper (5.6), with enough randomness to end split votes.
        let is_timely = |link: &LinkQuality| {
            let round_trip = 2 * (link.delay_max + group.setup().disk.sync_max);
            link.loss_per_million == 0
                && timeouts.election_max <= MAX_ELECTION_TIMEOUT
                && timeouts.heartbeat + round_trip < timeouts.election_min
                && timeouts.election_min + round_trip < timeouts.election_max
        };
        let mut overrides = settings.link_overrides.iter().map(|(_, link)| link);
        if is_timely(&settings.links) && overrides.all(is_timely) && !group.has_hidden_faults() {
            Foresight::Progress
        } else {
            Foresight::Safety
        }
    }
}
