//! Election timeouts and heartbeat of all nodes.

use crate::action::Action;
use crate::text::t;
use raftwerk_sim::Action as SimAction;
use raftwerk_wire::view::Timeouts;
use web_sys::HtmlInputElement;
use yew::prelude::*;

/// Nothing is shorter: one millisecond.
const LEAST: u64 = 1_000;

/// Props of [`TimeoutKnobs`].
#[derive(Properties, PartialEq)]
pub struct TimeoutKnobsProps {
    /// What is set.
    pub timeouts: Timeouts,
    /// Whether it can be taken back.
    pub changed: bool,
    /// What to do.
    pub act: Callback<Action>,
}

/// The timeouts. Fields are read when the form is sent, and the run says what is wrong with them.
#[function_component]
pub fn TimeoutKnobs(props: &TimeoutKnobsProps) -> Html {
    let now = props.timeouts;
    let set = |timeouts: Option<Timeouts>| {
        let act = props.act.clone();
        Callback::from(move |_: MouseEvent| act.emit(Action::Do(SimAction::Timeouts(timeouts))))
    };
    let all = |change: fn(u64) -> u64| {
        Some(Timeouts {
            election_min: change(now.election_min),
            election_max: change(now.election_max),
            heartbeat: change(now.heartbeat),
        })
    };
    let fields = [use_node_ref(), use_node_ref(), use_node_ref()];
    let onsubmit = {
        let (act, fields) = (props.act.clone(), fields.clone());
        Callback::from(move |event: SubmitEvent| {
            event.prevent_default();
            let read = |field: &NodeRef| {
                let text = field.cast::<HtmlInputElement>()?.value();
                text.parse::<u64>().ok()?.checked_mul(1_000)
            };
            let [min, max, beat] = fields.each_ref().map(read);
            act.emit(match (min, max, beat) {
                (Some(election_min), Some(election_max), Some(heartbeat)) => {
                    Action::Do(SimAction::Timeouts(Some(Timeouts {
                        election_min,
                        election_max,
                        heartbeat,
                    })))
                }
                _ => Action::Toast(t!("knobs.invalid-timeout").to_string()),
            });
        })
    };
    let [min, max, beat] = fields;
    let field = |id: &'static str, label: &str, value: u64, field: NodeRef| {
        html! {
            <label><span>{ label }</span>
                <input {id} ref={field} class="mono" inputmode="numeric" autocomplete="off" size="5"
                    value={value.div_ceil(1_000).to_string()} /></label>
        }
    };
    html! {
        <form {onsubmit}>
            <div class="row">
                <button id="timeouts-half" type="button" class="small" disabled={now.heartbeat / 2 < LEAST}
                    onclick={set(all(|time| time / 2))}>{ t!("knobs.halve") }</button>
                <button id="timeouts-double" type="button" class="small"
                    onclick={set(all(|time| time * 2))}>{ t!("knobs.double") }</button>
                <button id="timeouts-back" type="button" class="small" disabled={!props.changed}
                    onclick={set(None)}>{ t!("knobs.reset") }</button>
            </div>
            <div class="fields">
                { field("timeouts-min", t!("knobs.election-min"), now.election_min, min) }
                { field("timeouts-max", t!("knobs.election-max"), now.election_max, max) }
                { field("timeouts-beat", t!("knobs.heartbeat"), now.heartbeat, beat) }
                <button id="timeouts-set">{ t!("knobs.apply") }</button>
            </div>
            <p class="soft hint">{ t!("knobs.timeouts-hint") }</p>
        </form>
    }
}
