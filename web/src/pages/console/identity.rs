//! The cluster's name, user and current health, in the header and the tab title.

use crate::base::browser::document;
use crate::base::text::t;
use crate::model::live::{Condition, State};
use crate::source::host::Host;
use crate::source::live::endpoint;
use crate::source::live::health::Health;
use crate::source::live::stats::CachedStats;
use yew::prelude::*;

/// How many digits of the cluster ID make up its name.
const NAME_DIGITS: usize = 8;

#[derive(Properties, PartialEq)]
pub struct IdentityProps {
    pub summary: Summary,
    /// The current language, so that changing it redraws the text.
    pub lang: &'static str,
}

#[derive(PartialEq)]
pub struct Summary {
    cluster: Option<String>,
    user: Option<String>,
    health: Health,
    /// The number of members that are up, and of all members.
    up: (usize, usize),
    /// The most severe problem.
    problem: Option<String>,
}

impl Summary {
    /// `state` is the present one, which began at `since`.
    #[must_use]
    pub fn of(state: &State, since: u64, cached: &CachedStats) -> Summary {
        let (health, problem) = Health::of_state(state, since, cached);
        let problem = problem.filter(|problem| health.may_name(problem));
        Summary {
            cluster: cached.info.cluster.clone(),
            user: cached.info.user.clone(),
            health,
            up: (state.nodes(Condition::Up).len(), state.members.len()),
            problem: problem.map(|problem| cached.describe(problem)),
        }
    }

    /// The cluster's short name: the first significant digits of its ID.
    fn name(&self) -> Option<String> {
        let digits = self.cluster.as_ref()?.trim_start_matches('0').chars();
        Some(digits.take(NAME_DIGITS).collect())
    }

    /// It omits the user, because the browser's history keeps it after a sign-out.
    fn title(&self) -> String {
        let name = self.name();
        let host = web_sys::window().and_then(|window| window.location().host().ok());
        let parts = [Some(self.health.name()), name.as_deref(), host.as_deref()];
        Vec::from_iter(parts.into_iter().flatten()).join(" \u{b7} ")
    }
}

/// Sets the tab's title while the component is shown.
#[hook]
pub fn use_title(title: String) {
    use_effect_with(title, |title| {
        let previous = document().map(|document| {
            let previous = document.title();
            document.set_title(title);
            previous
        });
        move || {
            if let Some((document, title)) = document().zip(previous) {
                document.set_title(&title);
            }
        }
    });
}

#[function_component]
pub fn Identity(props: &IdentityProps) -> Html {
    let summary = &props.summary;
    use_title(summary.title());
    let (count, all) = summary.up;
    let can_sign_out = Host::current() == Host::Cluster
        && (summary.user.is_some() || summary.health == Health::SignedIn);
    let sign_out = |event: MouseEvent| {
        event.prevent_default();
        wasm_bindgen_futures::spawn_local(endpoint::sign_out());
    };
    html! {
        <p id="identity" data-health={format!("{:?}", summary.health)} title={summary.problem.clone()}>
            <span class="state">
                <b>{ summary.health.name() }</b>
                if count > 0 { <span id="live-status">{ t!("console.nodes_up", count, all) }</span> }
            </span>
            <span class="names">
                if let Some(problem) = &summary.problem { <span class="problem">{ problem }</span> }
                if let Some(name) = summary.name() {
                    <span class="cluster" title={summary.cluster.clone()}>{ format!("Cluster {name}") }</span>
                }
                if let Some(user) = &summary.user { <span class="user" title={t!("console.user")}>{ user }</span> }
                if can_sign_out { <a id="sign-out" href="./?sign-out" onclick={sign_out}>{ t!("console.sign_out") }</a> }
            </span>
        </p>
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::live::Member;
    use raftwerk_wire::metrics::ClusterMetrics;

    #[test]
    fn the_header_names_a_warning_only_if_nothing_is_worse() {
        let warning = r#"{"severity":"warning","kind":"other","message":"Slow.","remedy":""}"#;
        let mut cached = CachedStats::default();
        cached.stats = Some(ClusterMetrics {
            problems: vec![serde_json::from_str(warning).unwrap()],
            ..ClusterMetrics::default()
        });
        let header = |third: Condition| {
            let member = |(id, condition)| Member {
                id,
                condition,
                is_undated: false,
                term: 1,
                leader: Some(1),
            };
            let conditions = [Condition::Up, Condition::Up, third];
            let state = State {
                members: (1..).zip(conditions).map(member).collect(),
                voter_sets: vec![vec![1, 2, 3]],
                cuts: Vec::new(),
            };
            let summary = Summary::of(&state, 0, &cached);
            (summary.health, summary.problem.is_some())
        };
        assert_eq!(header(Condition::Up), (Health::Warning, true));
        assert_eq!(header(Condition::Down), (Health::Degraded, false));
    }
}
