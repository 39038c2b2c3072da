//! Controls for the election timeout and heartbeat interval of all nodes.

use crate::base::text::t;
use crate::model::action::Action;
use raftwerk_sim::Action as SimAction;
use raftwerk_wire::view::Timeouts;
use web_sys::HtmlInputElement;
use yew::prelude::*;

/// The shortest interval, in microseconds.
const MIN_INTERVAL: u64 = 1_000;

/// Props of [`TimeoutControls`].
#[derive(Properties, PartialEq)]
pub struct TimeoutControlsProps {
    /// The current settings.
    pub timeouts: Timeouts,
    /// Whether the settings differ from the defaults, and so can be reset.
    pub changed: bool,
    /// Receives the changes.
    pub dispatch: Callback<Action>,
}

/// The timeout form. The simulator validates the values when it is submitted.
#[function_component]
pub fn TimeoutControls(props: &TimeoutControlsProps) -> Html {
    let current = props.timeouts;
    let set = |timeouts: Option<Timeouts>| {
        let dispatch = props.dispatch.clone();
        Callback::from(move |_: MouseEvent| {
            dispatch.emit(Action::Intervene(SimAction::Timeouts(timeouts)))
        })
    };
    let scaled = |change: fn(u64) -> u64| {
        Some(Timeouts {
            election_min: change(current.election_min),
            election_max: change(current.election_max),
            heartbeat: change(current.heartbeat),
        })
    };
    let fields = [use_node_ref(), use_node_ref(), use_node_ref()];
    let onsubmit = {
        let dispatch = props.dispatch.clone();
        let fields = fields.clone();
        Callback::from(move |event: SubmitEvent| {
            event.prevent_default();
            // The fields are in milliseconds, and the simulator uses microseconds.
            let read = |field: &NodeRef| {
                let text = field.cast::<HtmlInputElement>()?.value();
                text.parse::<u64>().ok()?.checked_mul(1_000)
            };
            let [min, max, interval] = fields.each_ref().map(read);
            dispatch.emit(match (min, max, interval) {
                (Some(election_min), Some(election_max), Some(heartbeat)) => {
                    Action::Intervene(SimAction::Timeouts(Some(Timeouts {
                        election_min,
                        election_max,
                        heartbeat,
                    })))
                }
                _ => Action::Toast(t!("knobs.invalid-timeout").to_string()),
            });
        })
    };
    let [min, max, interval] = fields;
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
                <button id="timeouts-half" type="button" class="small" disabled={current.heartbeat / 2 < MIN_INTERVAL}
                    onclick={set(scaled(|time| time / 2))}>{ t!("knobs.halve") }</button>
                <button id="timeouts-double" type="button" class="small"
                    onclick={set(scaled(|time| time * 2))}>{ t!("knobs.double") }</button>
                <button id="timeouts-back" type="button" class="small" disabled={!props.changed}
                    onclick={set(None)}>{ t!("knobs.reset") }</button>
            </div>
            <div class="fields">
                { field("timeouts-min", t!("knobs.election-min"), current.election_min, min) }
                { field("timeouts-max", t!("knobs.election-max"), current.election_max, max) }
                { field("timeouts-beat", t!("knobs.heartbeat"), current.heartbeat, interval) }
                <button id="timeouts-set">{ t!("knobs.apply") }</button>
            </div>
            <p class="soft hint">{ t!("knobs.timeouts-hint") }</p>
        </form>
    }
}
