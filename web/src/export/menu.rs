//! The list of what can be taken away, below its button in the top bar.

use super::Export;
use crate::action::Action;
use crate::host::Host;
use crate::lessons::words::translated;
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
    let one = |name: &'static str, title: &'static str, export: Export| {
        let (act, close) = (props.act.clone(), close.clone());
        let onclick = Callback::from(move |_: MouseEvent| {
            close();
            act.emit(Action::Export(export));
        });
        html! {
            <button id={format!("export-{}", name.to_ascii_lowercase())} {title} {onclick}>{ name }</button>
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
    translated! {
        <details id="export" class="export" ref={list} {onkeydown}>
            <summary class="icon" aria-label="Export" title="Export: picture, events, article">
                <svg viewBox="0 0 24 24" aria-hidden="true">
                    <path class="hollow" d="M12 4V14.5M7.5 10 12 14.5 16.5 10M4.5 16V20H19.5V16" />
                </svg></summary>
            <section class="popover" aria-label="Export">
                <h2>{ "Picture" }</h2>
                <div class="row">
                    { one("SVG", "Save a drawing", Export::Svg) }
                    { one("PNG", "Save an image", Export::Png) }
                    { one("Print", "Print the picture", Export::Print) }
                </div>
                <h2>{ "Events" }</h2>
                <div class="row">
                    { one("Text", "One line for each event", Export::Text) }
                    { one("JSON", "For your own programs", Export::Json) }
                    { one("ShiViz", "For ShiViz, which draws space-time diagrams", Export::ShiViz) }
                </div>
                <h2>{ "Article" }</h2>
                if Host::now() == Host::Cluster {
                    <p class="soft">{ "A cluster serves this page, and no other page may show it. \
                        `cargo xtask site` makes one that may be shown." }</p>
                } else {
                    <div class="row">
                        { one("Embed", "Copy a line of HTML that shows this run", Export::Frame) }
                    </div>
                }
            </section>
        </details>
    }
}
