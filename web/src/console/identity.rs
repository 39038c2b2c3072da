//! The cluster's name, user and current health, in the header and the tab title.

use super::figures;
use super::health::{Members, findings};
use crate::live::Live;
use crate::picture::Picture;
use gloo_timers::callback::Interval;
use web_sys::Document;
use yew::prelude::*;

/// The update interval in milliseconds. Unlike animation frames, timers also run in background tabs.
const INTERVAL: u32 = 500;
/// How many digits of the cluster ID make up its name.
const NAME_DIGITS: usize = 8;

#[derive(Properties, PartialEq)]
pub struct IdentityProps {
    pub live: Live,
    /// A new view updates the health without waiting for the timer.
    pub view: Picture,
}

struct Summary {
    cluster: Option<String>,
    user: Option<String>,
    health: &'static str,
}

impl Summary {
    fn of(live: &Live) -> Summary {
        let known = figures::known(live.status().connected_nodes > 0);
        let figures = known.figures.as_ref();
        let current = figures.filter(|_| known.too_old().is_none());
        let (view, silence) = live.present();
        let members = Members::of(&view).filter(|members| !members.is_opening());
        let problems = members.map(|members| findings(&members, current, None));
        let health = match problems.as_deref() {
            _ if known.signed_out => "Signed out",
            None => "Connecting",
            _ if silence.is_some() => "No contact",
            Some([worst, ..]) if worst.grave => "Critical",
            Some([_, ..]) => "Degraded",
            // Alarms are unknown without current metrics.
            Some([]) if current.is_none() => "Connected",
            Some([]) => "Healthy",
        };
        Summary {
            cluster: figures.and_then(|figures| figures.cluster.clone()),
            user: known.user().map(str::to_string),
            health,
        }
    }

    fn name(&self) -> Option<String> {
        let digits = self.cluster.as_ref()?.trim_start_matches('0').chars();
        Some(digits.take(NAME_DIGITS).collect())
    }

    fn title(&self) -> String {
        let name = self.name();
        let host = web_sys::window().and_then(|window| window.location().host().ok());
        let parts = [
            Some(self.health),
            name.as_deref(),
            self.user.as_deref(),
            host.as_deref(),
        ];
        Vec::from_iter(parts.into_iter().flatten()).join(" \u{b7} ")
    }
}

fn document() -> Option<Document> {
    web_sys::window()?.document()
}

#[function_component]
pub fn Identity(props: &IdentityProps) -> Html {
    let summary = Summary::of(&props.live);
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
    html! {
        <p id="identity" data-health={summary.health}>
            <b>{ summary.health }</b>
            <span>
                if let Some(name) = summary.name() {
                    <span title={summary.cluster.clone()}>{ format!("Cluster {name}") }</span>
                }
                if let Some(user) = &summary.user { <span title="Signed-in user">{ format!(" \u{b7} {user}") }</span> }
            </span>
        </p>
    }
}
