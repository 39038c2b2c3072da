//! The list of what can be taken away, below its button in the top bar.

use super::Export;
use crate::action::Action;
use crate::host::Host;
use crate::text::t;
use web_sys::{Element, HtmlElement};
use yew::prelude::*;

/// Props of [`ExportMenu`].
#[derive(Properties, PartialEq)]
pub struct ExportProps {
    /// What to do.
    pub act: Callback<Action>,
}

/// The button and its list. The browser itself opens and closes it.
#[function_component]
pub fn ExportMenu(props: &ExportProps) -> Html {
    let list = use_node_ref();
    let close = {
        let list = list.clone();
        move || {
            if let Some(list) = list.cast::<Element>() {
                let _ = list.remove_attribute("open");
            }
        }
    };
    let one = |id: &'static str, name: &'static str, title: &'static str, export: Export| {
        let (act, close) = (props.act.clone(), close.clone());
        let onclick = Callback::from(move |_: MouseEvent| {
            close();
            act.emit(Action::Export(export));
        });
        html! {
            <button {id} {title} {onclick}>{ name }</button>
        }
    };
    let onkeydown = {
        let (close, list) = (close.clone(), list.clone());
        Callback::from(move |event: KeyboardEvent| {
            let is_open = list
                .cast::<Element>()
                .is_some_and(|list| list.has_attribute("open"));
            if event.key() == "Escape" && is_open {
                event.stop_propagation();
                close();
                let button = list
                    .cast::<Element>()
                    .and_then(|list| list.first_element_child());
                if let Some(button) =
                    button.and_then(|b| wasm_bindgen::JsCast::dyn_into::<HtmlElement>(b).ok())
                {
                    let _ = button.focus();
                }
            }
        })
    };
    html! {
        <details id="export" class="export" ref={list} {onkeydown}>
            <summary class="icon" aria-label={t!("export.title")} title={t!("export.hint")}>
                <svg viewBox="0 0 24 24" aria-hidden="true">
                    <path class="hollow" d="M12 4V14.5M7.5 10 12 14.5 16.5 10M4.5 16V20H19.5V16" />
                </svg></summary>
            <section class="popover" aria-label={t!("export.title")}>
                <h2>{ t!("export.image") }</h2>
                <div class="row">
                    { one("export-svg", "SVG", t!("export.svg"), Export::Svg) }
                    { one("export-png", "PNG", t!("export.png"), Export::Png) }
                    { one("export-print", t!("export.print"), t!("export.print-hint"), Export::Print) }
                </div>
                <h2>{ t!("panel.events") }</h2>
                <div class="row">
                    { one("export-text", "Text", t!("export.text"), Export::Text) }
                    { one("export-json", "JSON", t!("export.json"), Export::Json) }
                    { one("export-shiviz", "ShiViz", t!("export.shiviz"), Export::ShiViz) }
                </div>
                <h2>{ t!("export.article") }</h2>
                if Host::now() == Host::Cluster {
                    <p class="soft">{ t!("export.not-embeddable") }</p>
                } else {
                    <div class="row">
                        { one("export-embed", t!("export.embed"), t!("export.embed-hint"), Export::Frame) }
                    </div>
                }
            </section>
        </details>
    }
}
