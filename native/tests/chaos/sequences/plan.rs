//! Derives an operator's steps from a seed.

use raftwerk_core::rng::Rng;
use std::collections::BTreeMap;

pub const HOSTS: u64 = 5;
/// The host that runs with `--bootstrap`, and that the others name in `--join`.
pub const FIRST_HOST: u64 = 1;
const OUTAGES: usize = 5;
const MAX_ABSENT: usize = 2;

/// Steps name hosts, because a node's ID changes when it rejoins.
#[derive(Clone, Copy, Debug)]
pub enum Step {
    Interrupt(u64, Outage),
    Resume(u64),
    Restart(u64),
    RestartOnNewDisk(u64),
    /// Wait until the cluster has removed every interrupted node.
    AwaitRemoval,
    /// A leader keeps dialing the nodes that it has just removed. Its successor does not, so this has
    /// the effect of a long absence.
    TransferLeadership,
    /// Wait until every running node is a member.
    AwaitRejoin,
}

#[derive(Clone, Copy, Debug)]
pub enum Outage {
    Stop,
    Kill,
    Pause,
}

/// All hosts are running after the last step.
pub fn steps(seed: u64) -> Vec<Step> {
    let mut random = Rng::new(seed);
    let mut steps = Vec::new();
    let mut down = BTreeMap::new();
    // A node on a new disk knows only the first host, and may stay absent until that one returns.
    let mut awaits_first_host = false;
    let mut outages = 0;
    while outages < OUTAGES || !down.is_empty() {
        // The first host is chosen twice as often as another.
        let host = random.below(HOSTS + 1).max(FIRST_HOST);
        if let Some(outage) = down.remove(&host) {
            let step = match outage {
                Outage::Pause => Step::Resume(host),
                _ if random.below(3) == 0 => Step::RestartOnNewDisk(host),
                _ => Step::Restart(host),
            };
            steps.push(step);
            let has_new_node = awaits_first_host || matches!(step, Step::RestartOnNewDisk(_));
            awaits_first_host = has_new_node && down.contains_key(&FIRST_HOST);
            if (has_new_node && !awaits_first_host) || random.below(3) > 0 {
                steps.push(Step::AwaitRejoin);
            }
        } else if outages < OUTAGES && down.len() + usize::from(awaits_first_host) < MAX_ABSENT {
            let outage = [Outage::Stop, Outage::Kill, Outage::Pause][random.below(3) as usize];
            outages += 1;
            down.insert(host, outage);
            steps.push(Step::Interrupt(host, outage));
            if random.below(2) == 0 {
                steps.push(Step::AwaitRemoval);
                if down.contains_key(&FIRST_HOST) {
                    steps.push(Step::TransferLeadership);
                }
            }
        }
    }
    steps
}
