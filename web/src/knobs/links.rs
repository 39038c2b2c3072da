//! How messages travel: on all links, or on one.

use super::choice::Choice;
use crate::action::Action;
use crate::text::{self, t};
use raftwerk_sim::Action as SimAction;
use raftwerk_wire::view::{LinkQuality, ms};
use yew::prelude::*;

/// Milliseconds on the way, and of what can be added to that.
const DELAYS: [u64; 9] = [1, 5, 10, 20, 50, 100, 200, 500, 1_000];
const JITTERS: [u64; 9] = [0, 1, 5, 10, 20, 50, 100, 200, 500];
/// Percent of all messages.
const RATES: [u64; 8] = [0, 1, 5, 10, 20, 50, 80, 100];
/// One percent, of a million.
const PERCENT: u32 = 10_000;
/// Shortest and longest time between two machines, milliseconds.
const PLACES: [(&str, u64, u64); 3] = [
    ("knobs.same-room", 1, 2),
    ("knobs.other-city", 10, 20),
    ("knobs.other-continent", 100, 120),
];

/// Props of [`LinkKnobs`].
#[derive(Properties, PartialEq)]
pub struct LinkKnobsProps {
    /// The link; `None`: all that have no quality of their own.
    #[prop_or_default]
    pub ends: Option<(u64, u64)>,
    /// What is set.
    pub quality: LinkQuality,
    /// Whether it can be taken back.
    pub changed: bool,
    /// What to do.
    pub act: Callback<Action>,
}

/// Delay, jitter, loss and duplication.
#[function_component]
pub fn LinkKnobs(props: &LinkKnobsProps) -> Html {
    let (ends, now) = (props.ends, props.quality);
    let set = move |quality| Action::Do(SimAction::Link { ends, quality });
    let prefix = if ends.is_some() { "link" } else { "links" };
    let choice = |id: &str,
                  name: &'static str,
                  options: Vec<(u64, String)>,
                  value: (u64, String),
                  with: fn(LinkQuality, u64) -> LinkQuality| {
        let to = props
            .act
            .reform(move |value: u64| set(Some(with(now, value))));
        let id = format!("{prefix}-{id}");
        html! { <Choice {id} label={name} {options} now={value} {to} /> }
    };
    let times = |of: &[u64]| -> Vec<(u64, String)> {
        let times = of.iter().map(|time| time * 1_000);
        times.map(|time| (time, ms(time))).collect()
    };
    let rates = || -> Vec<(u64, String)> {
        let rates = RATES.iter().map(|rate| (rate * u64::from(PERCENT), *rate));
        rates
            .map(|(rate, name)| (rate, format!("{name} %")))
            .collect()
    };
    let rate = |rate: u32| {
        let name = format!("{} %", f64::from(rate) / f64::from(PERCENT));
        (u64::from(rate), name)
    };
    let jitter = now.delay_max - now.delay_min;
    let place = |(name, min, max): (&'static str, u64, u64)| {
        let quality = LinkQuality {
            delay_min: min * 1_000,
            delay_max: max * 1_000,
            ..now
        };
        let go = props.act.reform(move |_: MouseEvent| set(Some(quality)));
        html! { <button class="small" aria-pressed={(quality == now).to_string()} onclick={go}>{ text::get(name) }</button> }
    };
    let back = props.act.reform(move |_: MouseEvent| set(None));
    let back_to = if ends.is_some() {
        t!("knobs.use-default")
    } else {
        t!("knobs.reset")
    };
    html! { <>
        <div class="row">
            { for PLACES.map(place) }
            <button id={format!("{prefix}-back")} class="small" disabled={!props.changed} onclick={back}>
                { back_to }</button>
        </div>
        <div class="fields">
            { choice("delay", t!("knobs.delay"), times(&DELAYS), (now.delay_min, ms(now.delay_min)), |now, delay| LinkQuality {
                delay_min: delay,
                delay_max: delay + now.delay_max - now.delay_min,
                ..now
            }) }
            { choice("jitter", t!("knobs.jitter"), times(&JITTERS), (jitter, ms(jitter)), |now, jitter| LinkQuality {
                delay_max: now.delay_min + jitter,
                ..now
            }) }
            { choice("lost", t!("knobs.loss"), rates(), rate(now.loss_per_million), |now, rate| LinkQuality {
                loss_per_million: rate as u32,
                ..now
            }) }
            { choice("doubled", t!("knobs.duplicates"), rates(), rate(now.duplicate_per_million), |now, rate| LinkQuality {
                duplicate_per_million: rate as u32,
                ..now
            }) }
        </div>
    </> }
}
