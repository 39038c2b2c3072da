//! Random machine and network faults.

use super::schedule::{Choice, Picker, Schedule};
use raftwerk_sim::ranges::Event;

/// Crashes, pauses, partitions and power failures of the whole cluster.
pub fn outages(seed: u64) -> Schedule {
    let faults: [Choice; 4] = [
        (12, |pick| vec![Event::Crash(pick.node())]),
        (9, |pick| vec![Event::Freeze(pick.node())]),
        (9, |pick| {
            vec![Event::CutOff(vec![pick.node(), pick.node()])]
        }),
        (3, |pick| {
            let restart = |(id, _)| [Event::Crash(id), Event::Start(id)];
            pick.cluster.nodes().flat_map(restart).collect()
        }),
    ];
    Schedule::new(seed, 0, &[(100, repairs)], &faults)
}

/// Ends each outage with a chance of one in three.
fn repairs(pick: &mut Picker) -> Vec<Event> {
    let starts = pick.cluster.nodes().map(|(id, _)| Event::Start(id));
    let all = starts.chain([Event::CutOff(Vec::new())]);
    all.filter(|_| pick.rng.below(3) == 0).collect()
}
