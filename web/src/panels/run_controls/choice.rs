//! A dropdown that always shows the value in effect, even after a change is rejected.

use web_sys::HtmlSelectElement;
use yew::prelude::*;

/// Props of [`Dropdown`].
#[derive(Properties, PartialEq)]
pub struct DropdownProps {
    /// The element's ID.
    pub id: AttrValue,
    /// The visible label.
    pub label: AttrValue,
    /// Values and their labels. The current value is added if it is missing.
    pub options: Vec<(u64, String)>,
    /// The current value and its label.
    pub current: (u64, String),
    /// Receives the chosen value.
    pub on_change: Callback<u64>,
}

/// The dropdown.
#[function_component]
pub fn Dropdown(props: &DropdownProps) -> Html {
    let select = use_node_ref();
    {
        let select = select.clone();
        let current_value = props.current.0.to_string();
        // After every render, make the browser's selection match the current value.
        use_effect(move || {
            if let Some(select) = select.cast::<HtmlSelectElement>() {
                select.set_value(&current_value);
            }
        });
    }
    let current_value = props.current.0;
    let onchange = props.on_change.reform(move |event: Event| {
        let select = event.target_unchecked_into::<HtmlSelectElement>();
        let chosen = select.value().parse().unwrap_or(current_value);
        // Keep showing the current value until the change takes effect.
        select.set_value(&current_value.to_string());
        chosen
    });
    // If the current value is not among the options, insert it in ascending order.
    let mut options = props.options.clone();
    if !options.iter().any(|(value, _)| *value == current_value) {
        let at = options.iter().position(|(value, _)| *value > current_value);
        options.insert(at.unwrap_or(options.len()), props.current.clone());
    }
    html! {
        <label><span>{ &props.label }</span>
            <select id={props.id.clone()} ref={select} {onchange}>
                { for options.into_iter().map(|(value, name)| html! {
                    <option key={value} value={value.to_string()}>{ name }</option> }) }
            </select></label>
    }
}
