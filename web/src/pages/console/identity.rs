//! The cluster's name, user and current health, in the header and the tab title.

use super::health::Health;
use crate::base::browser::document;
use crate::base::handle::Handle;
use crate::base::text::t;
use crate::source::host::Host;
use crate::source::live::health_log::sentence;
use crate::source::live::stats::{self, CachedStats, Poller};
use crate::source::live::{Live, endpoint};
use gloo_timers::callback::Interval;
use yew::prelude::*;

/// The update interval in milliseconds. Unlike animation frames, timers also run in background tabs.
const INTERVAL: u32 = 500;
/// How many digits of the cluster ID make up its name.
const NAME_DIGITS: usize = 8;

#[derive(Properties, PartialEq)]
pub struct IdentityProps {
    pub live: Live,
    pub poller: Handle<Poller>,
    /// The number of nodes that report, and of all nodes.
    pub connected: (usize, usize),
    /// The current language, so that changing it redraws the text.
    pub lang: &'static str,
}

struct Summary {
    cluster: Option<String>,
    user: Option<String>,
    health: Health,
    /// The most severe problem.
    problem: Option<String>,
}

impl Summary {
    fn of(live: &Live, cached: &CachedStats) -> Summary {
        let is_lost = live.is_silent() || live.disconnected_for().is_some();
        let health = match Health::of(cached) {
            Health::Healthy | Health::Warning | Health::Degraded | Health::Critical
                if is_lost && cached.error.is_some() =>
            {
                Health::NoContact
            }
            health => health,
        };
        Summary {
            cluster: cached.info.cluster.clone(),
            user: cached.info.user.clone(),
            health,
            problem: cached
                .current()
                .and_then(|metrics| metrics.problems.first())
                .map(sentence),
        }
    }

    /// The cluster's short name: the first significant digits of its ID.
    fn name(&self) -> Option<String> {
        let digits = self.cluster.as_ref()?.trim_start_matches('0').chars();
        Some(digits.take(NAME_DIGITS).collect())
    }

    fn title(&self) -> String {
        let name = self.name();
        let host = web_sys::window().and_then(|window| window.location().host().ok());
        let parts = [
            Some(self.health.name()),
            name.as_deref(),
            self.user.as_deref(),
            host.as_deref(),
        ];
        Vec::from_iter(parts.into_iter().flatten()).join(" \u{b7} ")
    }
}

#[function_component]
pub fn Identity(props: &IdentityProps) -> Html {
    let summary = Summary::of(&props.live, &props.poller.borrow().cached);
    let poller = props.poller.clone();
    let live = props.live.clone();
    use_effect(move || stats::poll(&poller, &live));
    let redraw = use_force_update();
    use_effect_with((), |()| {
        let timer = Interval::new(INTERVAL, move || redraw.force_update());
        || drop(timer)
    });
    use_effect_with(summary.title(), |title| {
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
    // The number of nodes that are reporting, and of all known nodes.
    let (count, all) = props.connected;
    // Reports and health arrive separately, so they can disagree briefly, as in "Healthy, 1 of 3 up".
    let is_unsettled = summary.health == Health::Healthy && count < all;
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
                if count > 0 { <span id="live-status" class={is_unsettled.then_some("unsettled")}>{ t!("console.nodes_up", count, all) }</span> }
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
