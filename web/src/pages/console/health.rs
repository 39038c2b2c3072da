//! The cluster's health: the problems that the server reports, and the header's summary.

use crate::base::text::t;
use crate::model::action::Action;
use crate::model::live::{Condition, State, Status};
use crate::source::live::health_log::{NODE_UNREACHABLE, sentence};
use crate::source::live::stats::{Access, CachedStats};
use raftwerk_sim::Action as SimAction;
use raftwerk_wire::client::health::{HealthProblem, PEER_UNREACHABLE, Severity};
use raftwerk_wire::metrics::ClusterMetrics;
use raftwerk_wire::view::{ClusterView, NodeCondition};
use yew::prelude::*;

/// The problems that a [`State`] describes too.
const AVAILABILITY: [&str; 5] = [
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
    /// The server no longer accepts the user's credentials.
    SignedOut,
}

impl Health {
    #[must_use]
    pub fn of(cached: &CachedStats) -> Health {
        let Some(metrics) = cached.current() else {
            return match cached.access {
                Access::Expired => Health::SignedOut,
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
        let is_complete = state.nodes(Condition::NoContact).is_empty() && cached.stats.is_some();
        let health = match (state.status(), Health::of_worst(worst)) {
            (Status::NoContact, _) => return (Health::NoContact, None),
            (Status::NoMajority, _) => return (Health::NoMajority, None),
            (Status::NoLeader, _) => Health::NoLeader,
            (_, Health::Healthy | Health::Warning) if state.has_fault() => Health::Degraded,
            (_, Health::Healthy) if !is_complete => Health::Connecting,
            (_, health) => health,
        };
        (health, worst)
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
            Health::SignedOut => t!("health.signed_out"),
        }
    }
}

/// Renders the most severe problem and its remedy. Pass the cluster view as `undoable` to offer a
/// button that undoes the injected fault behind the problem.
pub fn summary(
    (since, present): (u64, State),
    cached: &CachedStats,
    undoable: Option<&ClusterView>,
    dispatch: &Callback<Action>,
) -> Html {
    let (health, worst) = Health::of_state(&present, since, cached);
    // A mere warning must not hide a fault.
    let worst =
        worst.filter(|problem| !present.has_fault() || problem.severity != Severity::Warning);
    let metrics = cached.current();
    let headline = present.headline(None, false);
    let (state, title) = match (worst, health) {
        (Some(worst), Health::Critical) => ("grave", sentence(worst)),
        (Some(worst), _) => ("warning", sentence(worst)),
        (None, Health::Healthy) => ("well", t!("health.all_well").to_string()),
        (None, Health::NoMajority | Health::NoLeader) => ("grave", headline.title + "."),
        (None, Health::Degraded) => ("warning", present.faults().join(". ") + "."),
        (None, _) => ("unknown", t!("health.unknown", reason = health.name())),
    };
    let cause = metrics
        .and_then(|metrics| metrics.problems.first())
        .filter(|_| health != Health::Healthy);
    let remedy = worst.or(cause).map(|worst| {
        let cause = undoable.and_then(|view| undo(worst, view)?.cause);
        cause.map_or_else(|| worst.remedy.replace('`', ""), str::to_string)
    });
    let details = [remedy, metrics.and_then(tolerance)];
    let details = Vec::from_iter(details.into_iter().flatten()).join(" ");
    let undo = metrics.zip(undoable).and_then(|(metrics, view)| {
        let Undo { label, action, .. } = metrics
            .problems
            .iter()
            .find_map(|problem| undo(problem, view))?;
        let onclick = dispatch.reform(move |_| Action::Intervene(action.clone()));
        Some(html! { <button id="remedy" {onclick}>{ label }</button> })
    });
    html! {
        <section id="health" class="card" data-state={state} aria-label={t!("health.name")}>
            <i />
            <p><strong>{ title }</strong>{ " " }<span>{ details }</span></p>
            { undo }
        </section>
    }
}

/// Describes how many more voters can fail before the cluster loses its quorum.
fn tolerance(metrics: &ClusterMetrics) -> Option<String> {
    Some(match metrics.spare_voters? {
        0 => t!("health.no_spare").to_string(),
        // A range has fewer replicas, and may tolerate fewer failures.
        count if metrics.ranges.len() > 1 => t!("health.spare_in_main", count),
        count => t!("health.spare", count),
    })
}

/// The injected fault behind a problem, and the button that undoes it.
struct Undo {
    /// Replaces the server's remedy, where that would contradict the button.
    cause: Option<&'static str>,
    label: String,
    action: SimAction,
}

fn undo(problem: &HealthProblem, view: &ClusterView) -> Option<Undo> {
    if problem.kind == PEER_UNREACHABLE && !view.cuts.is_empty() {
        return Some(Undo {
            cause: Some(t!("health.partitioned")),
            label: t!("stage.heal").to_string(),
            action: SimAction::Heal,
        });
    }
    let node = problem.node?;
    match view.nodes.iter().find(|card| card.id == node.0)?.condition {
        NodeCondition::Crashed => Some(Undo {
            cause: None,
            label: t!("health.restart", node),
            action: SimAction::Restart(node.0),
        }),
        NodeCondition::Frozen => Some(Undo {
            cause: Some(t!("health.frozen")),
            label: t!("health.thaw", node),
            action: SimAction::Thaw(node.0),
        }),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_header_follows_the_state() {
        use Condition::{Down, NoContact, Up};
        for (conditions, expected) in [
            ([Up, Up, Down], Health::Degraded),
            ([Down, Up, Up], Health::NoLeader),
            ([Up, Down, Down], Health::NoMajority),
            ([Up, Up, NoContact], Health::Connecting),
            ([NoContact; 3], Health::NoContact),
        ] {
            let member = |(id, condition)| crate::model::live::Member {
                id,
                condition,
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
