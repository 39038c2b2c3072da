//! The playback controls: Back, Play and Step, and a menu with the speed and finer steps.

use crate::base::text::t;
use crate::model::action::Action;
use crate::model::cluster::EventPosition;
use crate::model::speed::{FASTEST, SLOWEST, rate};
use crate::widgets::dropdown::Dropdown;
use crate::widgets::shortcuts::{self, Shortcut};
use raftwerk_sim::BranchInfo;
use std::rc::Rc;
use web_sys::HtmlInputElement;
use yew::prelude::*;

// The SVG paths of the seek buttons' icons.
const START: &str = "M6 5V19H8.5V5ZM19 5V19L9.5 12Z";
const BACK: &str = "M16 5V19L7 12Z";
const FORWARD: &str = "M8 5V19L17 12Z";
const END: &str = "M5 5V19L14.5 12ZM15.5 5V19H18V5Z";
const BRANCH: &str = "M3 16H21M7 16C12 16 11 8 16 8H21";

/// The labels of the Start, Play and End buttons. Play reads "Pause" during playback.
pub struct Labels {
    pub start: &'static str,
    pub play: &'static str,
    pub end: &'static str,
}

impl Labels {
    #[must_use]
    pub fn new(playing: bool) -> Labels {
        Labels {
            start: t!("time.start"),
            play: if playing {
                t!("time.pause")
            } else {
                t!("time.play")
            },
            end: t!("time.end"),
        }
    }
}

/// Back, Play or Pause, and Step. Back and Step move by one narrated event. `playing` selects the
/// text of the middle button, and `labels.play` is its tooltip.
pub fn buttons(dispatch: &Callback<Action>, playing: bool, labels: &Labels) -> Html {
    let button = |id: &'static str, text: &str, tooltip: &str, key: Shortcut, action: Action| {
        html! {
            <button {id} class={(id == "play" && !playing).then_some("primary")} title={shortcuts::tooltip(tooltip, key)}
                aria-keyshortcuts={shortcuts::name(key)} onclick={dispatch.reform(move |_| action.clone())}>{ text }</button>
        }
    };
    let previous = Action::PreviousNotableEvent;
    let next = Action::NextNotableEvent;
    html! {
        <div class="playback">
            { button("prev", t!("time.step_back"), t!("time.previous"), Shortcut::PreviousNotableEvent, previous) }
            { button("play", Labels::new(playing).play, labels.play, Shortcut::TogglePlay, Action::TogglePlay) }
            { button("next", t!("time.step"), t!("time.next"), Shortcut::NextNotableEvent, next) }
        </div>
    }
}

/// Buttons that go to the start, back and forward by one event of any kind, and to the end.
pub fn seek_buttons(dispatch: &Callback<Action>, labels: &Labels) -> Html {
    let button = |id: &'static str,
                  name: &'static str,
                  key: Shortcut,
                  icon_path: &'static str,
                  action: Action| {
        html! {
            <button {id} class="icon" title={shortcuts::tooltip(name, key)} aria-label={name}
                aria-keyshortcuts={shortcuts::name(key)} onclick={dispatch.reform(move |_| action.clone())}>
                <svg viewBox="0 0 24 24" aria-hidden="true"><path d={icon_path} /></svg>
            </button>
        }
    };
    html! {
        <div class="seek">
            { button("start", labels.start, Shortcut::Start, START, Action::Start) }
            { button("back", t!("time.back"), Shortcut::Back, BACK, Action::Back) }
            { button("forward", t!("time.forward"), Shortcut::Forward, FORWARD, Action::Forward) }
            { button("end", labels.end, Shortcut::End, END, Action::End) }
        </div>
    }
}

#[derive(Properties, PartialEq)]
pub struct SpeedMenuProps {
    /// The position of the speed slider.
    pub speed: i32,
    /// Whether idle time runs faster. `None` if the simulation has no idle time.
    pub skips_idle: Option<bool>,
    pub is_waiting_for_reader: bool,
    pub position: EventPosition,
    /// The state hash as of the last snapshot.
    pub hash: AttrValue,
    pub branches: Rc<Vec<BranchInfo>>,
    pub branch: usize,
    /// The element to which the frame loop writes the time.
    pub clock: NodeRef,
    /// The indicator that the frame loop turns on while idle time is being skipped.
    pub skip: NodeRef,
    /// Whether single-key shortcuts, which tooltips name, are enabled.
    pub character_keys: bool,
    /// The current language, so that changing it redraws the text.
    pub lang: &'static str,
    pub dispatch: Callback<Action>,
}

/// The branches, the clock, and a speed button that opens the remaining playback controls. While
/// playback waits for the reader, a button says so and ends the wait.
#[function_component]
pub fn SpeedMenu(props: &SpeedMenuProps) -> Html {
    let dispatch = &props.dispatch;
    let level = props.speed;
    let position = props.position.current;
    let end = props.position.last;
    // The seek buttons use only the Start and End labels, which do not depend on playback.
    let playing = false;
    let seek_labels = Labels::new(playing);
    let oninput = dispatch.reform(|event: InputEvent| {
        Action::Speed(
            event
                .target_unchecked_into::<HtmlInputElement>()
                .value()
                .parse()
                .unwrap_or(0),
        )
    });
    let shortcuts = [
        (t!("time.slower"), Shortcut::Slower),
        (t!("time.faster"), Shortcut::Faster),
    ];
    let shortcuts = shortcuts
        .map(|(text, key)| shortcuts::tooltip(text, key))
        .join(", ");
    html! { <>
    if props.branches.len() > 1 { { branches(props) } }
    <div class="pace">
        <span class="skip" ref={&props.skip} title={t!("time.quiet")}>{ "\u{00bb}" }</span>
        <output class="clock" title={t!("time.clock")} ref={&props.clock} aria-live="off" />
        <details id="speed-menu">
            <summary title={t!("time.speed")}>{ speed_label(level) }</summary>
            <section class="popover" aria-label={t!("time.name")}>
                <label>{ t!("time.speed") }
                    <input id="speed" type="range" min={SLOWEST.to_string()} max={FASTEST.to_string()} step="1"
                        value={level.to_string()} {oninput} title={shortcuts} aria-valuetext={speed_label(level)} /></label>
                if let Some(on) = props.skips_idle {
                    <label class="check" title={t!("time.skip-title")}>
                        <input id="skip-idle" type="checkbox" checked={on} onchange={dispatch.reform(move |_| Action::SkipIdle(!on))} />
                        { t!("time.skip") }</label>
                }
                <div class="row between">
                    { seek_buttons(dispatch, &seek_labels) }
                    <span id="position" class="soft" data-position={position.to_string()} data-end={end.to_string()}>
                        { t!("time.position", position, end) }</span>
                </div>
                <span id="hash" class="mono soft" data-hash={&props.hash} title={t!("time.hash")}>{ &props.hash }</span>
            </section>
        </details>
        if props.is_waiting_for_reader {
            <button id="continue" onclick={dispatch.reform(|_| Action::Play(true))}><small>{ t!("time.waiting") }</small>{ " " }{ t!("time.continue") }</button>
        }
    </div></> }
}

/// A dropdown of the run's branches. An action in the past starts a new branch. The element itself is
/// transparent, and lies over a label that is short enough for the timeline's row.
fn branches(props: &SpeedMenuProps) -> Html {
    let option = |info: &BranchInfo| {
        let id = info.id;
        let time = format!("{:.3}", info.fork_time as f64 / 1e6);
        let name = match info.parent {
            None => t!("time.original").to_string(),
            Some(_) => t!("time.branch-from", id, time),
        };
        (id.to_string(), name)
    };
    let options = Vec::from_iter(props.branches.iter().map(option));
    let current = props.branch;
    let label = match current {
        0 => t!("time.original").to_string(),
        id => format!("{} {id}", t!("time.branch")),
    };
    let on_change = props
        .dispatch
        .reform(move |id: String| Action::Branch(id.parse().unwrap_or(current)));
    html! {
        <div class="branches">
            <svg viewBox="0 0 24 24" aria-hidden="true"><path d={BRANCH} /></svg>
            <span aria-hidden="true">{ label }</span>
            <Dropdown id="branch" {options} current={current.to_string()} {on_change} name={t!("time.branch")} title={t!("time.branch-hint")} />
        </div>
    }
}

/// A speed relative to real time, such as "40× slower".
fn speed_label(level: i32) -> String {
    let rate = rate(level);
    let factor = rate.max(1.0 / rate);
    // Show one decimal place for factors that round to less than 10.
    let digits: usize = if factor < 9.95 { 1 } else { 0 };
    let factor = format!("{factor:.digits$}").replace(".0", "");
    match rate {
        _ if factor == "1" => t!("time.real").to_string(),
        ..1.0 => t!("time.times_slower", factor),
        _ => t!("time.times_faster", factor),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn speed_is_relative_to_real_time() {
        let default_level = 0;
        let real_time_level = 16;
        let labels = [default_level, SLOWEST, FASTEST, real_time_level].map(speed_label);
        assert_eq!(
            labels,
            ["40× slower", "2000× slower", "4× faster", "real time"]
        );
    }
}
