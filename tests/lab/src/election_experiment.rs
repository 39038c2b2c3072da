//! Reproduces the paper's election experiment: how long a cluster has no leader after a crash (extended Raft
//! paper, section 9.3 and figure 16).
//!
//! There are five servers, and a broadcast takes about 15 ms. Before each crash the logs are made
//! as different as possible, so that two of the four remaining servers can never win. The leader
//! crashes at a random time between two of its heartbeats, which reach all servers at about the
//! same time and so reset all election timers together. The result is the time from the crash to
//! the next leader. Every trial is a separate world seeded by its number, so the results are
//! reproducible.

mod reasons;

use raftwerk_core::trace::Role;
use raftwerk_core::{Span, Switches, Timing};
use raftwerk_sim::{
    Action, ClientTimeouts, DiskModel, HostModel, NetworkModel, Op, Purpose, Setup, Stream, World,
};
pub use reasons::{VARIANTS, Variant};

/// One series of the plot: an election timeout range, in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Series {
    /// The minimum timeout.
    pub min: u64,
    /// The maximum timeout.
    pub max: u64,
    /// The number of leader crashes to simulate.
    pub trials: u64,
}

/// Upper panel: increasing randomness. As in the paper, the series without randomness has fewer trials.
pub const RANDOMNESS: [Series; 6] = [
    series(150, 150, 100),
    series(150, 151, 1_000),
    series(150, 155, 1_000),
    series(150, 175, 1_000),
    series(150, 200, 1_000),
    series(150, 300, 1_000),
];

/// The lower panel of the paper's figure 16, in which the election timeout shrinks. The arguments are
/// the minimum and maximum timeout in milliseconds, and the number of trials.
pub const SCALE: [Series; 5] = [
    series(12, 24, 1_000),
    series(25, 50, 1_000),
    series(50, 100, 1_000),
    series(100, 200, 1_000),
    series(150, 300, 1_000),
];

/// A trial is abandoned after this long without a leader, microseconds.
pub const TRIAL_TIMEOUT: u64 = 100_000_000;

const fn series(min: u64, max: u64, trials: u64) -> Series {
    Series { min, max, trials }
}

/// The rules by which the servers vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rules {
    /// As in the paper's figure 2: no pre-vote, and a vote is rejected only if the candidate's log is behind
    /// or the voter has already voted.
    Paper,
    /// Like `Paper`, with broadcasts of about 10 ms instead of 15.
    Quick,
    /// Raftwerk's defaults: pre-vote (thesis 9.6) and leader stickiness (thesis 4.2.3).
    Shipped,
}

/// Parameters that the paper leaves open, and the voting rules. Times are in microseconds and are
/// drawn uniformly from (minimum, maximum).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Assumptions {
    /// Message latency.
    pub message_latency: (u64, u64),
    /// Disk write latency.
    pub write_latency: (u64, u64),
    /// The maximum delay before a server reacts to an event.
    pub jitter: u64,
    /// All logs are equal, so each of the four remaining servers can win.
    pub equal_logs: bool,
    /// A candidate sends RequestVote before its own vote is on disk. The core never does this,
    /// so it needs a mutant and the `mutants` feature.
    pub requests_before_fsync: bool,
    /// Heartbeats are delivered instantly, so that all election timers are reset together. Otherwise each
    /// heartbeat has its own latency.
    pub synchronized_heartbeats: bool,
    /// Enables pre-vote and leader stickiness.
    pub raftwerk_defaults: bool,
}

impl Rules {
    /// The default assumptions: the candidate's write, its requests, the slowest voter's write and
    /// the responses total about 15 ms, or 10 ms for `Quick`.
    #[must_use]
    pub const fn assumptions(self) -> Assumptions {
        let quick = matches!(self, Rules::Quick);
        Assumptions {
            message_latency: (1_000, if quick { 2_000 } else { 4_000 }),
            write_latency: (2_000, if quick { 4_000 } else { 6_000 }),
            jitter: 0,
            equal_logs: false,
            requests_before_fsync: false,
            synchronized_heartbeats: false,
            raftwerk_defaults: matches!(self, Rules::Shipped),
        }
    }
}

/// Runs one trial, and returns the time without a leader in microseconds, or `None` if it exceeds
/// [`TRIAL_TIMEOUT`].
///
/// # Panics
/// If a simulator check fails, or the logs cannot be made different. Both are bugs.
#[must_use]
pub fn trial(series: Series, assumptions: Assumptions, seed: u64) -> Option<u64> {
    let mut world = World::new(&setup(series, assumptions, seed));
    elect_first_leader(&mut world);
    if !assumptions.equal_logs {
        make_logs_differ(&mut world);
    }
    // Crash the leader after a few heartbeats, at a random point in the heartbeat interval. That
    // interval is half of the minimum election timeout, converted to microseconds.
    let heartbeat = series.min * 1_000 / 2;
    // The owner is only mixed into the seed, to select one of its independent random streams.
    let stream_owner = 1;
    let mut rng = Stream::new(seed, Purpose::Workload, stream_owner);
    let until = world.now() + 4 * heartbeat + rng.below(heartbeat);
    if assumptions.synchronized_heartbeats {
        synchronize_heartbeats(&mut world, until)
    } else {
        run_until(&mut world, until)
    }
    assert_eq!(leader(&world), Some(1), "S1 must lead until it crashes");
    let crash = world.main_mut().act_at(&Action::Crash(1), until);
    crash.expect("a running node can crash");
    let crashed_at = world.now();
    while leader(&world).is_none() {
        let has_stepped = world.step();
        if !has_stepped || world.now() > crashed_at + TRIAL_TIMEOUT {
            return None;
        }
    }
    // Sending RequestVote before the fsync breaks a checked rule on purpose.
    let violation = world
        .main()
        .violation()
        .filter(|_| !assumptions.requests_before_fsync);
    assert!(violation.is_none(), "trial {seed}: {violation:?}");
    Some(world.now() - crashed_at)
}

/// The five-server cluster for one trial.
fn setup(series: Series, assumptions: Assumptions, seed: u64) -> Setup {
    let base = Setup::playground(5, seed);
    let mut limits = base.limits;
    // After one unacknowledged append, a peer gets only heartbeats and no more entries.
    limits.window_messages = 1;
    let (delay_min, delay_max) = assumptions.message_latency;
    let (sync_min, sync_max) = assumptions.write_latency;
    Setup {
        clients: 4,
        network: NetworkModel {
            delay_min,
            delay_max,
            ..base.network
        },
        disk: DiskModel {
            sync_min,
            sync_max,
            ..base.disk
        },
        host: HostModel {
            // To model jitter, every input finds its server busy for a random time.
            busy_per_million: if assumptions.jitter > 0 { 1_000_000 } else { 0 },
            busy_max: assumptions.jitter,
            ..base.host
        },
        client_timeouts: ClientTimeouts {
            // Longer than any trial, so that no client retries.
            attempt: 3_000_000_000,
            operation: 3_000_000_000,
            ..base.client_timeouts
        },
        timing: Timing {
            election_min: Span::millis(series.min),
            // The range excludes its end.
            election_max: Span(series.max * 1_000 + 1),
            heartbeat: Span(series.min * 1_000 / 2),
            ..base.timing
        },
        limits,
        switches: Switches {
            pre_vote: assumptions.raftwerk_defaults,
            stickiness: assumptions.raftwerk_defaults,
            // `make_logs_differ` cuts the leader off from its majority, and it must not step down.
            check_quorum: false,
            ..base.switches
        },
        #[cfg(feature = "mutants")]
        // The core never sends RequestVote early, so enable the deliberate bug that does, on all nodes.
        core_mutant: assumptions
            .requests_before_fsync
            .then_some(raftwerk_sim::CoreMutant {
                rule: raftwerk_core::Rule::E1OwnVote,
                nodes: u16::MAX,
            }),
        ..base
    }
}

/// Elects S1, and waits until it has led for 100 ms. Then opens every client's session with a write.
fn elect_first_leader(world: &mut World) {
    let mut attempts = 0;
    let mut leader_since = None;
    while leader_since.is_none_or(|leader_since| world.now() < leader_since + 100_000) {
        if leader(world) == Some(1) {
            leader_since = leader_since.or(Some(world.now()));
        } else {
            leader_since = None;
            attempts += 1;
            assert!(attempts < 1_000, "S1 failed to win an election");
            // S1 may lose the first elections to another server.
            let _ = world.main_mut().act(&Action::TimeOut(1));
            run_until(world, world.now() + 40_000);
        }
        world.step();
    }
    for client in 1..=4 {
        put(world, client);
        await_response(world, client);
    }
    drain_messages(world);
}

/// Gives the followers logs of four different lengths: S2 gets one more entry, S3 two, S4 three and S5
/// four. S2 and S3 then cannot get three votes.
///
/// The leader, S1, sends a follower no further entry until the previous one is acknowledged. So once
/// a follower's messages to S1 are cut off, that follower receives exactly one more entry.
fn make_logs_differ(world: &mut World) {
    for follower in 2..=4 {
        let cut = Action::Cut {
            from: follower,
            to: 1,
        };
        world.main_mut().act(&cut).expect("links can be cut");
        // Each write uses its own client, because the last two writes never complete.
        let client = follower - 1;
        put(world, client);
        // Until S4 is cut off, S1, S4 and S5 are a majority.
        let can_commit = follower < 4;
        if can_commit {
            await_response(world, client);
        }
        drain_messages(world);
    }
    // This last entry reaches only S5.
    let last_client = 4;
    put(world, last_client);
    drain_messages(world);
    let last = |node| world.main().raft(node).map(|raft| raft.view().last());
    let lengths: Vec<_> = (2..=world.main().setup().nodes).map(last).collect();
    let is_increasing = lengths.array_windows().all(|[one, next]| one < next);
    assert!(
        is_increasing,
        "each log must be longer than the previous one: {lengths:?}"
    );
}

fn put(world: &mut World, client: u64) {
    let op = Op::Put {
        key: "x".to_owned(),
        value: client.to_string(),
    };
    let request = Action::Request {
        client,
        node: 1,
        op,
    };
    world
        .main_mut()
        .act(&request)
        .expect("an idle client can send a request");
}

fn await_response(world: &mut World, client: u64) {
    let until = world.now() + 10_000_000;
    while !world.main().is_idle(client) && world.now() < until && world.step() {}
    assert!(world.main().is_idle(client), "the client got no response");
}

/// Runs long enough for in-flight messages and their responses to arrive.
fn drain_messages(world: &mut World) {
    run_until(world, world.now() + 40_000);
}

fn run_until(world: &mut World, until: u64) {
    while world.next_time().is_some_and(|next| next <= until) && world.step() {}
}

/// Runs up to `until`, delivering the leader's messages immediately.
fn synchronize_heartbeats(world: &mut World, until: u64) {
    while world.next_time().is_some_and(|next| next <= until) && world.step() {
        for packet in world.main().peer_messages() {
            let is_from_leader = packet.from == 1;
            if is_from_leader {
                let delivered = world.main_mut().act(&Action::Deliver(packet.id));
                delivered.expect("the message is in flight");
            }
        }
    }
}

/// The running leader of the newest term.
fn leader(world: &World) -> Option<u64> {
    let is_leader = |node: &u64| {
        let status = world.main().node_status(*node);
        status.is_some_and(|(role, _, condition)| {
            role == Role::Leader && condition == raftwerk_wire::view::NodeCondition::Up
        })
    };
    let term = |node: &u64| world.main().node_status(*node).map(|(_, term, _)| term);
    (1..=5).filter(is_leader).max_by_key(term)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn trials_are_deterministic() {
        let times = |rules| -> Vec<Option<u64>> {
            let wide = series(150, 300, 1_000);
            let times = (0..6).map(|seed| trial(wide, Rules::assumptions(rules), seed));
            times.collect()
        };
        assert_eq!(times(Rules::Paper), times(Rules::Paper));
        assert_ne!(times(Rules::Paper), times(Rules::Shipped));
        // The shortest election timeout is 150 ms, and the last heartbeat came up to 75 ms before the crash.
        for time in times(Rules::Paper).into_iter().flatten() {
            assert!(
                time >= 75_000,
                "elected before the earliest possible timeout: {time}"
            );
        }
    }

    /// The followers' election timers are reset simultaneously if and only if `synchronized_heartbeats` is set.
    #[test]
    fn synchronized_heartbeats_reset_timers_together() {
        let distinct_resets = |synchronized_heartbeats| {
            let assumptions = Assumptions {
                synchronized_heartbeats,
                ..Rules::Paper.assumptions()
            };
            let timeouts_150_to_300_ms = SCALE[4];
            let seed = 1;
            let mut world = World::new(&setup(timeouts_150_to_300_ms, assumptions, seed));
            elect_first_leader(&mut world);
            let until = world.now() + 300_000;
            if synchronized_heartbeats {
                synchronize_heartbeats(&mut world, until)
            } else {
                run_until(&mut world, until)
            }
            // `set` is the time at which the election timer was last reset.
            let reset_time = |node| Some(world.main().raft(node)?.view().election()?.set);
            let followers = 2..=world.main().setup().nodes;
            followers
                .map(reset_time)
                .collect::<std::collections::BTreeSet<_>>()
                .len()
        };
        // The four followers share one reset time, or else each has its own.
        assert_eq!(distinct_resets(true), 1);
        assert_eq!(distinct_resets(false), 4);
    }

    #[test]
    fn short_timeouts_elect_a_leader() {
        let assumptions = Rules::Paper.assumptions();
        let timeouts_12_to_24_ms = SCALE[0];
        let elected = (0..20).filter_map(|seed| trial(timeouts_12_to_24_ms, assumptions, seed));
        assert_eq!(elected.count(), 20);
    }
}
