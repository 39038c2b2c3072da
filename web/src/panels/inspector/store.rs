//! The keys of a node's state machine, with a filter.

use crate::base::text::t;
use crate::source::live::http;
use crate::widgets::expandable::ExpandableText;
use raftwerk_wire::view::{ItemView, StoreView};
use web_sys::HtmlInputElement;
use yew::prelude::*;

/// Props of [`StorePane`].
#[derive(Properties, PartialEq)]
pub struct StoreProps {
    /// The node's key-value store.
    pub store: StoreView,
    pub node: u64,
    /// Whether the node is live. Live nodes truncate long values in their reports.
    pub live: bool,
}

/// The filterable key table.
#[function_component]
pub fn StorePane(props: &StoreProps) -> Html {
    let filter = use_state(String::new);
    let oninput = {
        let filter = filter.clone();
        Callback::from(move |event: InputEvent| {
            filter.set(event.target_unchecked_into::<HtmlInputElement>().value());
        })
    };
    let store = &props.store;
    let shown: Vec<&ItemView> = store
        .items
        .iter()
        .filter(|item| item.key.contains(filter.as_str()) || item.value.contains(filter.as_str()))
        .collect();
    // A few rows are easy to read without a filter.
    let has_filter = store.items.len() > 3;
    let note = if store.keys == 0 {
        t!("inspector.no_keys_yet").to_string()
    } else if store.keys > store.items.len() {
        t!(
            "inspector.first_keys",
            shown = store.items.len(),
            count = store.keys
        )
    } else {
        String::new()
    };
    html! {
        <div class="store">
            <div class="head">
                <h3>{ t!("inspector.keys", node = props.node) }</h3>
                <span class="when" title={t!("inspector.about_revision")}>
                    { t!("inspector.revision", revision = store.revision) }</span>
            </div>
            if has_filter {
                <input class="filter" type="search" spellcheck="false" autocapitalize="off" autocorrect="off" placeholder={t!("inspector.filter")} aria-label={t!("inspector.filter_keys")}
                    value={(*filter).clone()} {oninput} />
            }
            if !note.is_empty() { <p class="soft">{ note }</p> }
            if !shown.is_empty() { { table(props, &shown) } }
        </div>
    }
}

/// If a live node truncated this value, returns a callback that fetches all of it.
fn fetch(props: &StoreProps, item: &ItemView) -> Option<Callback<Callback<AttrValue>>> {
    let key = item.key.clone();
    let node = props.node;
    let is_truncated = props.live && item.value_truncated;
    let is_key_truncated = item.key_truncated;
    is_truncated.then(|| {
        Callback::from(move |on_loaded: Callback<AttrValue>| {
            // The full value cannot be requested without the full key.
            if is_key_truncated {
                let message = t!("inspector.key_truncated");
                return on_loaded.emit(message.into());
            }
            let key = key.clone();
            wasm_bindgen_futures::spawn_local(async move {
                on_loaded.emit(http::value(key, node).await.into());
            });
        })
    })
}

fn table(props: &StoreProps, items: &[&ItemView]) -> Html {
    let row = |item: &&ItemView| {
        html! {
            <tr key={item.key.clone()}>
                <th scope="row"><ExpandableText text={item.key.clone()} /></th>
                <td class="value"><ExpandableText text={item.value.clone()} fetch={fetch(props, item)} /></td>
                <td>{ item.mod_revision }</td>
                <td>{ item.version }</td>
            </tr>
        }
    };
    html! {
        <div class="scroll">
            <table>
                <thead><tr>
                    <th scope="col">{ t!("inspector.key") }</th><th scope="col">{ t!("inspector.value") }</th>
                    <th scope="col" title={t!("inspector.mod_revision")}>{ t!("inspector.rev") }</th>
                    <th scope="col" title={t!("inspector.version")}>{ t!("inspector.ver") }</th>
                </tr></thead>
                <tbody>{ for items.iter().map(row) }</tbody>
            </table>
        </div>
    }
}
