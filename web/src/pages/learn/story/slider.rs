//! The control below a figure that responds to a slider.

use std::ops::RangeInclusive;
use web_sys::HtmlInputElement;
use yew::prelude::*;

/// A labelled slider that sets `value`. `text` is the value with its unit.
pub fn slider(
    label: &str,
    text: String,
    value: &UseStateHandle<u64>,
    range: RangeInclusive<u64>,
    step: u64,
) -> Html {
    let oninput = {
        let value = value.clone();
        let range = range.clone();
        move |event: InputEvent| {
            let input = event.target_unchecked_into::<HtmlInputElement>();
            value.set((input.value_as_number() as u64).clamp(*range.start(), *range.end()));
        }
    };
    html! {
        <label>
            <span>{ label }</span>
            <input type="range" min={range.start().to_string()} max={range.end().to_string()}
                step={step.to_string()} value={value.to_string()} aria-valuetext={text.clone()} {oninput} />
            <b aria-hidden="true">{ text }</b>
        </label>
    }
}
