//! Shows the cluster's most severe problem, and its remedy.

use crate::base::text::t;
use crate::model::action::Action;
use crate::model::live::State;
use crate::model::live::headline::Circumstances;
use crate::source::live::health::Health;
use crate::source::live::requests::without_markup;
use crate::source::live::stats::CachedStats;
use raftwerk_sim::Action as SimAction;
use raftwerk_wire::client::health::{HealthProblem, PEER_UNREACHABLE, Severity, WRITES_FAILING};
use raftwerk_wire::metrics::ClusterMetrics;
use raftwerk_wire::view::{ClusterView, NodeCondition};
use yew::prelude::*;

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
    let undoable_fault = metrics.zip(undoable).and_then(|(metrics, view)| {
        (metrics.problems.iter()).find_map(|problem| undo(problem, view))
    });
    let Banner {
        state,
        title,
        mut remedy,
    } = Banner::new(health, worst, &present, cached);
    let cause = match worst {
        Some(worst) => undoable.and_then(|view| undo(worst, view)?.cause),
        None => undoable_fault.as_ref().and_then(|fault| fault.cause),
    };
    if let Some(cause) = cause.filter(|_| health != Health::Healthy) {
        remedy = cause.to_string();
    }
    // Voters that are connected may still be unable to commit.
    let promise = metrics.and_then(tolerance).filter(|_| {
        worst.is_none_or(|worst| worst.kind != WRITES_FAILING && worst.latency_ms.is_none())
    });
    let details = [Some(remedy).filter(|remedy| !remedy.is_empty()), promise];
    let details = Vec::from_iter(details.into_iter().flatten()).join(" ");
    let undo = undoable_fault.map(|Undo { label, action, .. }| {
        let onclick = dispatch.reform(move |_| Action::Intervene(action.clone()));
        html! { <button id="remedy" {onclick}>{ label }</button> }
    });
    html! {
        <section id="health" class="card" data-state={state} aria-label={t!("health.name")}>
            <i />
            <p><strong>{ title }</strong>{ " " }<span>{ details }</span></p>
            { undo }
        </section>
    }
}

/// A title and its remedy. Both come from the server's problem, or both from the nodes' state.
struct Banner {
    state: &'static str,
    title: String,
    remedy: String,
}

impl Banner {
    fn new(
        health: Health,
        worst: Option<&HealthProblem>,
        present: &State,
        cached: &CachedStats,
    ) -> Banner {
        let headline = present.headline(&Circumstances::default());
        let of_problem = |state, problem: &HealthProblem| {
            (
                state,
                cached.describe(problem),
                without_markup(&problem.remedy),
            )
        };
        let (state, title, remedy) = match (worst, health) {
            (Some(worst), Health::Critical) => of_problem("grave", worst),
            (Some(worst), _) => of_problem("warning", worst),
            (None, Health::Healthy) => ("well", t!("health.all_well").to_string(), String::new()),
            (None, Health::NoMajority | Health::NoLeader) => {
                ("grave", headline.title + ".", headline.remedy)
            }
            (None, Health::Degraded) if present.has_fault() => (
                "warning",
                present.faults().join(". ") + ".",
                headline.remedy,
            ),
            (None, Health::Degraded) => ("warning", headline.title + ".", headline.remedy),
            (None, _) => (
                "unknown",
                t!("health.unknown", reason = health.name()),
                String::new(),
            ),
        };
        Banner {
            state,
            title,
            remedy,
        }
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
    use crate::model::live::{Condition, Member};

    #[test]
    fn remedy_belongs_to_the_title() {
        let mut cached = CachedStats::default();
        cached.stats = Some(ClusterMetrics {
            problems: vec![HealthProblem::nospace_alarm(None)],
            ..ClusterMetrics::default()
        });
        for (others, title, remedy) in [
            (
                Condition::Up,
                "The NOSPACE alarm",
                "Find the largest folders",
            ),
            (
                Condition::Unreachable,
                "No majority here",
                "If they are down",
            ),
        ] {
            let member = |(id, condition)| Member {
                id,
                condition,
                is_undated: false,
                term: 1,
                leader: Some(1),
            };
            let present = State {
                members: (1..)
                    .zip([Condition::Up, others, others])
                    .map(member)
                    .collect(),
                voter_sets: vec![vec![1, 2, 3]],
                cuts: Vec::new(),
            };
            let (health, worst) = Health::of_state(&present, 0, &cached);
            let banner = Banner::new(health, worst, &present, &cached);
            assert!(banner.title.starts_with(title), "{}", banner.title);
            assert!(banner.remedy.starts_with(remedy), "{}", banner.remedy);
        }
    }
}
