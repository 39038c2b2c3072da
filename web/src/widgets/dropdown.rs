//! The dropdown. It always shows the value in effect, even after a change is rejected.
//!
//! A plain `select` does not: once the user has chosen an option, the browser ignores the `selected`
//! attribute.

use web_sys::HtmlSelectElement;
use yew::prelude::*;

/// Props of [`Dropdown`].
#[derive(Properties, PartialEq)]
pub struct DropdownProps {
    /// The element's ID.
    pub id: AttrValue,
    /// Values and their labels.
    pub options: Vec<(String, String)>,
    /// The value in effect.
    pub current: String,
    /// Receives the chosen value.
    pub on_change: Callback<String>,
    /// The accessible name, if no `label` element supplies it.
    #[prop_or_default]
    pub name: Option<AttrValue>,
    /// The tooltip.
    #[prop_or_default]
    pub title: Option<AttrValue>,
}

/// A `select` element.
#[function_component]
pub fn Dropdown(props: &DropdownProps) -> Html {
    let select = use_node_ref();
    {
        let select = select.clone();
        let current = props.current.clone();
        use_effect(move || {
            let select = select.cast::<HtmlSelectElement>();
            if let Some(select) = select.filter(|select| select.value() != current) {
                select.set_value(&current);
            }
        });
    }
    let current = props.current.clone();
    let onchange = props.on_change.reform(move |event: Event| {
        let select = event.target_unchecked_into::<HtmlSelectElement>();
        let chosen = select.value();
        // Keep showing the current value until the change takes effect.
        select.set_value(&current);
        chosen
    });
    html! {
        <select id={props.id.clone()} ref={select} {onchange} aria-label={props.name.clone()} title={props.title.clone()}>
            { for props.options.iter().map(|(value, label)| html! {
                <option key={value.as_str()} value={value.clone()}>{ label }</option> }) }
        </select>
    }
}

/// A labeled dropdown of numbers in ascending order, each with its text. It adds the current one if
/// that is missing, because a lesson or a file may use any value.
pub fn numbers(
    id: &str,
    label: &str,
    offered: impl IntoIterator<Item = (u64, String)>,
    current: (u64, String),
    on_change: &Callback<u64>,
) -> Html {
    let (value, text) = current;
    let mut all = std::collections::BTreeMap::from_iter(offered);
    all.entry(value).or_insert(text);
    let options = Vec::from_iter(
        all.into_iter()
            .map(|(value, text)| (value.to_string(), text)),
    );
    let on_change = on_change.reform(move |chosen: String| chosen.parse().unwrap_or(value));
    html! {
        <label><span>{ label }</span>
            <Dropdown id={id.to_string()} {options} current={value.to_string()} {on_change} /></label>
    }
}

#[test]
fn no_other_module_renders_a_select_element() {
    let mut pending = vec![std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("src")];
    while let Some(path) = pending.pop() {
        if let Ok(directory) = std::fs::read_dir(&path) {
            pending.extend(directory.map(|entry| entry.unwrap().path()));
        } else if !path.ends_with("dropdown.rs") {
            let source = std::fs::read_to_string(&path).unwrap();
            assert!(!source.contains("<select"), "{}", path.display());
        }
    }
}
