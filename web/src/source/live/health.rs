//! The cluster's health in one word, from its state and the problems that the server reports.

use super::health_log::{CLUSTER_NOT_FOUND, NODE_UNREACHABLE};
use super::requests::without_markup;
use super::stats::{Access, CachedStats};
use crate::base::text::t;
use crate::model::live::headline::{Metrics, Problem};
use crate::model::live::{Condition, State, Status};
use raftwerk_wire::client::health::failing_writes::unreachable_voters;
use raftwerk_wire::client::health::{HealthProblem, PEER_UNREACHABLE, Severity};
use raftwerk_wire::ranges::MAIN;

/// The problems that a [`State`] describes too.
const AVAILABILITY: [&str; 6] = [
    CLUSTER_NOT_FOUND,
    NODE_UNREACHABLE,
    PEER_UNREACHABLE,
    "no_leader",
    "not_ready",
    "follower_lagging",
];
/// How much older than their arrival metrics may be (microseconds).
const METRICS_DELAY: u64 = 2_000_000;

/// The cluster's health, or the reason why it is unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Health {
    Healthy,
    Warning,
    Degraded,
    Critical,
    NoMajority,
    NoLeader,
    /// No metrics have arrived yet.
    Connecting,
    /// The server has stopped sending metrics.
    NoContact,
    /// The user is signed in, but lacks the root role that reading the metrics requires.
    SignedIn,
}

impl Health {
    #[must_use]
    pub fn of(cached: &CachedStats) -> Health {
        let Some(metrics) = cached.current() else {
            return match cached.access {
                Access::KeysOnly if cached.is_unreachable => Health::NoContact,
                Access::KeysOnly => Health::SignedIn,
                Access::Root if cached.stats.is_some() => Health::NoContact,
                Access::Root => Health::Connecting,
            };
        };
        Health::of_worst(metrics.problems.first())
    }

    /// The header's health, and the worst problem that `state` does not show. The state began at `since`.
    #[must_use]
    pub fn of_state<'a>(
        state: &State,
        since: u64,
        cached: &'a CachedStats,
    ) -> (Health, Option<&'a HealthProblem>) {
        let mut problems = cached.stats.iter().flat_map(|metrics| &metrics.problems);
        if cached.access != Access::Root || state.members.is_empty() {
            return (Health::of(cached), cached.current().and(problems.next()));
        }
        // Metrics lag behind reports. On availability, they count only if they have had time to agree.
        let is_settled = !state.has_fault() && cached.arrived > since + METRICS_DELAY;
        let worst =
            problems.find(|problem| is_settled || !AVAILABILITY.contains(&problem.kind.as_str()));
        // An old leader has yet to hear from its successor.
        let claimants = state
            .members
            .iter()
            .filter(|member| member.leader == Some(member.id));
        // A learner that is joining changes nothing, and a voter that has yet to report proves nothing.
        let unreported = Vec::from_iter(state.members.iter().filter(|member| {
            member.condition == Condition::NoContact
                && state.voter_sets.concat().contains(&member.id)
        }));
        let has_lost_voter = unreported.iter().any(|member| member.term > 0);
        let is_complete = unreported.is_empty() && cached.stats.is_some() && claimants.count() <= 1;
        let health = match (state.status(), Health::of_worst(worst)) {
            (Status::NoContact, _) => return (Health::NoContact, None),
            (Status::NoMajority | Status::NoMajorityHere, _) => return (Health::NoMajority, None),
            (Status::NoLeader, _) => Health::NoLeader,
            (_, Health::Healthy | Health::Warning) if state.has_fault() || has_lost_voter => {
                Health::Degraded
            }
            (_, Health::Healthy) if !is_complete => Health::Connecting,
            (_, health) => health,
        };
        (health, worst)
    }

    /// Whether the header may name `problem`. Beside a worse health, a warning would pass for its cause.
    #[must_use]
    pub fn may_name(self, problem: &HealthProblem) -> bool {
        problem.severity != Severity::Warning || self == Health::Warning
    }

    fn of_worst(problem: Option<&HealthProblem>) -> Health {
        match problem.map(|worst| worst.severity) {
            None => Health::Healthy,
            Some(Severity::Warning) => Health::Warning,
            Some(Severity::Degraded) => Health::Degraded,
            Some(Severity::Critical) => Health::Critical,
        }
    }

    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Health::Healthy => t!("health.healthy"),
            Health::Warning => t!("health.warning"),
            Health::Degraded => t!("health.degraded"),
            Health::Critical => t!("health.critical"),
            Health::NoMajority => t!("health.no_majority"),
            Health::NoLeader => t!("health.no_leader"),
            Health::Connecting => t!("health.connecting"),
            Health::NoContact => t!("health.no_contact"),
            Health::SignedIn => t!("health.signed_in"),
        }
    }
}

/// What the latest metrics add to the headline of `range`, or of `main`. `state` began at `since`.
#[must_use]
pub fn headline_metrics(
    state: &State,
    since: u64,
    cached: &CachedStats,
    range: Option<&str>,
) -> Option<Metrics> {
    let ranges = &cached.stats.as_ref()?.ranges;
    let name = range.unwrap_or(MAIN);
    let (_, worst) = Health::of_state(state, since, cached);
    Some(Metrics {
        problem: worst.map(|problem| Problem {
            severity: problem.severity,
            sentence: cached.describe(problem),
            unreachable: unreachable_voters(problem)
                .iter()
                .map(|node| node.0)
                .collect(),
            remedy: without_markup(&problem.remedy),
        }),
        group: (ranges.len() > 1).then(|| name.to_string()),
        writes_per_second: ranges
            .iter()
            .find(|range| range.name == name)
            .map_or(0, |range| range.writes),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_wire::metrics::ClusterMetrics;

    #[test]
    fn the_header_follows_the_state() {
        use Condition::{Down, NoContact, Unreachable, Up};
        for (conditions, expected) in [
            ([Up, Up, Down], Health::Degraded),
            ([Down, Up, Up], Health::NoLeader),
            ([Up, Down, Down], Health::NoMajority),
            ([Up, Unreachable, Unreachable], Health::NoMajority),
            ([NoContact, Up, Up], Health::Degraded),
            ([NoContact; 3], Health::NoContact),
        ] {
            let member = |(id, condition)| crate::model::live::Member {
                id,
                condition,
                is_undated: false,
                term: 1,
                leader: Some(1),
            };
            let state = State {
                members: (1..).zip(conditions).map(member).collect(),
                voter_sets: vec![vec![1, 2, 3]],
                cuts: Vec::new(),
            };
            // These metrics predate the fault.
            let mut cached = CachedStats::default();
            cached.stats = Some(ClusterMetrics::default());
            assert_eq!(Health::of_state(&state, 0, &cached).0, expected);
        }
    }

    #[test]
    fn a_user_without_the_root_role_sees_a_lost_server() {
        let health = |is_unreachable| {
            let mut cached = CachedStats::default();
            cached.access = Access::KeysOnly;
            cached.is_unreachable = is_unreachable;
            Health::of(&cached)
        };
        assert_eq!(health(false), Health::SignedIn);
        assert_eq!(health(true), Health::NoContact);
    }
}
