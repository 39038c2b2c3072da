//! Network quality controls, for all links or for one.

use crate::base::text::{self, t};
use crate::model::action::Action;
use crate::widgets::dropdown;
use raftwerk_sim::Action as SimAction;
use raftwerk_wire::view::{LinkQuality, ms};
use yew::prelude::*;

/// The choices for delay and jitter, in milliseconds.
const DELAYS: [u64; 9] = [1, 5, 10, 20, 50, 100, 200, 500, 1_000];
const JITTERS: [u64; 9] = [0, 1, 5, 10, 20, 50, 100, 200, 500];
/// The choices for loss and duplication, in percent.
const RATES: [u64; 8] = [0, 1, 5, 10, 20, 50, 80, 100];
/// One percent in parts per million.
const PERCENT: u32 = 10_000;
/// Latency presets: catalog key, and minimum and maximum delay in milliseconds.
const PRESETS: [(&str, u64, u64); 3] = [
    ("knobs.same-room", 1, 2),
    ("knobs.other-city", 10, 20),
    ("knobs.other-continent", 100, 120),
];

/// Props of [`LinkControls`].
#[derive(Properties, PartialEq)]
pub struct LinkControlsProps {
    /// The link's endpoints, or `None` for every link without an override.
    #[prop_or_default]
    pub ends: Option<(u64, u64)>,
    /// The current settings.
    pub quality: LinkQuality,
    /// Whether the settings differ from the defaults, and so can be reset.
    pub changed: bool,
    /// Receives the changes.
    pub dispatch: Callback<Action>,
}

/// Delay, jitter, loss and duplication.
#[function_component]
pub fn LinkControls(props: &LinkControlsProps) -> Html {
    let ends = props.ends;
    let current = props.quality;
    // With a quality of `None`, the action restores the default.
    let set = move |quality| Action::Intervene(SimAction::Link { ends, quality });
    let id_prefix = if ends.is_some() { "link" } else { "links" };
    // A dropdown for one parameter. `update` applies the chosen value to the link quality.
    let choice = |id: &str,
                  name: &'static str,
                  options: Vec<(u64, String)>,
                  value: (u64, String),
                  update: fn(LinkQuality, u64) -> LinkQuality| {
        let on_change = props
            .dispatch
            .reform(move |value: u64| set(Some(update(current, value))));
        let id = format!("{id_prefix}-{id}");
        dropdown::numbers(&id, name, options, value, &on_change)
    };
    // Each dropdown option is a value and its label. The values are microseconds for times, and
    // parts per million for rates.
    let time_options = |millis: &[u64]| -> Vec<(u64, String)> {
        let times = millis.iter().map(|time| time * 1_000);
        times.map(|time| (time, ms(time))).collect()
    };
    let rate_options = || -> Vec<(u64, String)> {
        let option = |percent: &u64| (percent * u64::from(PERCENT), format!("{percent} %"));
        RATES.iter().map(option).collect()
    };
    let rate_option = |rate: u32| {
        let name = format!("{} %", f64::from(rate) / f64::from(PERCENT));
        (u64::from(rate), name)
    };
    let jitter = current.delay_max - current.delay_min;
    let preset = |(name, min, max): (&'static str, u64, u64)| {
        let quality = LinkQuality {
            delay_min: min * 1_000,
            delay_max: max * 1_000,
            ..current
        };
        let apply = props
            .dispatch
            .reform(move |_: MouseEvent| set(Some(quality)));
        html! { <button class="small" aria-pressed={(quality == current).to_string()} onclick={apply}>{ text::get(name) }</button> }
    };
    let reset = props.dispatch.reform(move |_: MouseEvent| set(None));
    let reset_label = if ends.is_some() {
        t!("knobs.use-default")
    } else {
        t!("knobs.reset")
    };
    html! { <>
        <div class="row">
            { for PRESETS.map(preset) }
            <button id={format!("{id_prefix}-back")} class="small" disabled={!props.changed} onclick={reset}>
                { reset_label }</button>
        </div>
        // Changing the delay keeps the jitter, which is the difference between maximum and minimum.
        <div class="fields">
            { choice("delay", t!("knobs.delay"), time_options(&DELAYS), (current.delay_min, ms(current.delay_min)), |current, delay| LinkQuality {
                delay_min: delay,
                delay_max: delay + current.delay_max - current.delay_min,
                ..current
            }) }
            { choice("jitter", t!("knobs.jitter"), time_options(&JITTERS), (jitter, ms(jitter)), |current, jitter| LinkQuality {
                delay_max: current.delay_min + jitter,
                ..current
            }) }
            { choice("lost", t!("knobs.loss"), rate_options(), rate_option(current.loss_per_million), |current, rate| LinkQuality {
                loss_per_million: rate as u32,
                ..current
            }) }
            { choice("doubled", t!("knobs.duplicates"), rate_options(), rate_option(current.duplicate_per_million), |current, rate| LinkQuality {
                duplicate_per_million: rate as u32,
                ..current
            }) }
        </div>
    </> }
}
