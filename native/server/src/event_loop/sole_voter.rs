//! Lets the only voter of a group campaign without waiting for its election timeout.
//!
//! That timeout gives a leader time to make contact, and a sole voter has none. But the log of `main`
//! may be wrong about that: the node may be a wiped member that `--bootstrap` has turned into a new
//! cluster, or may run on a disk image from before the others joined. Its former peers then stop it,
//! which must happen before it acknowledges a write. They dial once per [`PROBE_INTERVAL`].
//!
//! This is the server's policy and not the core's, because saved simulator runs depend on the time
//! of each election.

use raftwerk_core::{Raft, Span, Time};
use raftwerk_node::admission::PROBE_INTERVAL;
use raftwerk_node::node::MAIN;
use raftwerk_wire::ids::GroupId;

/// When a replica that starts at `now` should campaign, if that need not wait for its timer.
pub(super) fn first_election(now: Time, group: GroupId, raft: &Raft) -> Time {
    if !is_only_voter(raft) {
        return Time::NEVER;
    }
    // A range serves nothing until `main` has confirmed the range map.
    let probes = if group == MAIN { 2 } else { 0 };
    // With lease reads, a leader that was removing itself may still rely on this node's promise.
    let promise_end = raft.view().quiet().unwrap_or(now);
    promise_end.max(now + Span(probes * PROBE_INTERVAL.0))
}

pub(super) fn is_only_voter(raft: &Raft) -> bool {
    let view = raft.view();
    view.membership()
        .is_some_and(|latest| latest.members.voters == [view.id()] && !latest.members.is_joint())
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_core::{ClusterId, Config, Durable, Members};
    use raftwerk_wire::ids::ReplicaId;

    const START: Time = Time(0);
    const RANGE: GroupId = GroupId(1);

    fn config() -> Config {
        let mut config = Config::server(ReplicaId(1), ClusterId(1), 1);
        config.timing.election_min = Span::millis(2_000);
        config.timing.election_max = Span::millis(4_000);
        config.timing.transfer_limit = config.timing.election_max;
        config
    }

    fn boot(config: Config, voters: &[u64]) -> Raft {
        let members = Members::of_voters(voters.iter().copied().map(ReplicaId));
        Raft::boot(config, Durable::bootstrap(&members), START).unwrap()
    }

    #[test]
    fn only_main_waits_for_former_peers() {
        let raft = boot(config(), &[1]);
        let after_two_probes = START + Span::millis(500);
        assert_eq!(first_election(START, MAIN, &raft), after_two_probes);
        assert_eq!(first_election(START, RANGE, &raft), START);
    }

    #[test]
    fn replica_with_other_voters_waits_for_its_timer() {
        for voters in [&[1, 2][..], &[2]] {
            let raft = boot(config(), voters);
            assert_eq!(first_election(START, MAIN, &raft), Time::NEVER);
        }
    }

    #[test]
    fn promise_not_to_vote_is_kept() {
        let mut config = config();
        config.switches.lease_reads = true;
        let promise_end = START + config.timing.election_min;
        let raft = boot(config, &[1]);
        assert_eq!(first_election(START, MAIN, &raft), promise_end);
    }
}
