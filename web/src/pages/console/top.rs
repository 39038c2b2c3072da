//! The tables of `raftwerk top`: the busiest clients, and the largest folders inside a prefix.

use super::tables::{button, list, row, table};
use crate::base::browser::{document, focus};
use crate::base::text::t;
use crate::base::units::{format_size, grouped};
use crate::model::action::Action;
use crate::model::narration::{join, node_list};
use crate::model::page::DataLocation;
use crate::source::live::http::send;
use crate::source::live::requests::{Request, describe_problem, encode};
use raftwerk_bulk::escape_key;
use raftwerk_wire::top::{ClientLoad, FolderSize, Top};
use std::cmp::Reverse;
use std::rc::Rc;
use std::time::Duration;
use yew::platform::time::sleep;
use yew::prelude::*;

const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// The path shows this many of the innermost folders. A key can consist of a thousand slashes.
const MAX_PATH_DEPTH: usize = 6;

#[derive(Properties, PartialEq)]
pub struct TopProps {
    /// The current language, so that changing it redraws the text.
    pub lang: &'static str,
    pub dispatch: Callback<Action>,
}

/// A column by which the clients can be sorted.
#[derive(Clone, Copy, PartialEq)]
enum Measure {
    Requests,
    WrittenBytes,
    Watches,
}

impl Measure {
    fn name(self) -> &'static str {
        match self {
            Measure::Requests => t!("top.requests"),
            Measure::WrittenBytes => t!("top.written"),
            Measure::Watches => t!("top.watches"),
        }
    }

    fn of(self, client: &ClientLoad) -> u64 {
        match self {
            Measure::Requests => client.requests,
            Measure::WrittenBytes => client.written_bytes,
            Measure::Watches => client.watches,
        }
    }
}

#[function_component]
pub fn TopTables(props: &TopProps) -> Html {
    let prefix = use_state_eq(String::new);
    let order = use_state_eq(|| Measure::Requests);
    let top = use_state_eq(|| None);
    let error = use_state_eq(|| None);
    let set_top = top.setter();
    let set_error = error.setter();
    use_effect_with((*prefix).clone(), |prefix| {
        // The last tables stay, because polls fail most often while a client overloads the node.
        poll(prefix, move |result| match result {
            Ok(top) => {
                set_top.set(Some(top));
                set_error.set(None);
            }
            Err(reason) => set_error.set(Some(reason)),
        })
    });
    let look_inside = Callback::from(move |folder: String| {
        // The clicked button is about to disappear.
        focus("#folders > div");
        prefix.set(folder);
    });
    let with_error = |table: Html| {
        html! { <>
            if let Some(reason) = &*error { <p class="soft">{ reason }</p> }
            { table }
        </> }
    };
    let (size, clients, folders) = match &*top {
        None => (String::new(), html! {}, html! {}),
        Some(top) => (
            format_size(top.bytes),
            clients(top, &order),
            folders(top, &look_inside, &props.dispatch),
        ),
    };
    html! { <>
        { list("busiest", t!("top.clients"), String::new(), with_error(clients)) }
        { list("folders", t!("top.folders"), size, with_error(folders)) }
    </> }
}

/// Polls while the browser tab is visible, until the returned function is called.
fn poll<F: Fn(Result<Top, String>) + 'static>(
    prefix: &str,
    on_result: F,
) -> impl FnOnce() + use<F> {
    let request = Request {
        method: "GET",
        path: format!("v1/top?prefix={}", encode(prefix)),
        body: None,
    };
    let on_result = Rc::new(on_result);
    let listener = Rc::downgrade(&on_result);
    wasm_bindgen_futures::spawn_local(async move {
        while listener.strong_count() > 0 {
            if document().is_some_and(|document| !document.hidden()) {
                let result = fetch(&request).await;
                if let Some(on_result) = listener.upgrade() {
                    on_result(result.map_err(|why| t!("console.metrics_failed", why)));
                }
            }
            sleep(POLL_INTERVAL).await;
        }
    });
    move || drop(on_result)
}

async fn fetch(request: &Request) -> Result<Top, String> {
    let reply = send(request).await?;
    match reply.status {
        200 => serde_json::from_str(&reply.body).map_err(|_| t!("live.other_version").to_string()),
        404 => Err(t!("top.too_old").to_string()),
        _ => Err(describe_problem(&reply)),
    }
}

/// A cell's content, above its limit if it has one.
fn limited(text: String, limit: Option<String>) -> Html {
    html! { <>{ text }if let Some(limit) = limit { <small class="limit">{ limit }</small> }</> }
}

fn clients(top: &Top, order: &UseStateHandle<Measure>) -> Html {
    let header = |measure: Measure| {
        let pressed = (measure == **order).to_string();
        let order = order.clone();
        html! {
            <button class="link" aria-pressed={pressed} onclick={move |_| order.set(measure)}>{ measure.name() }</button>
        }
    };
    let headers = [
        t!("top.client").into(),
        header(Measure::Requests),
        header(Measure::WrittenBytes),
        header(Measure::Watches),
    ];
    let client_row = |client: &ClientLoad| {
        let limit = client
            .watch_limit
            .map(|limit| t!("top.watch_limit", count = grouped(limit)));
        let cells = [
            grouped(client.requests),
            format_size(client.written_bytes),
            grouped(client.watches),
        ];
        let name = escape_key(client.name().as_bytes());
        row("", limited(name, limit), &cells)
    };
    let mut sorted = Vec::from_iter(&top.clients);
    sorted.sort_by_key(|client| Reverse(order.of(client)));
    html! { <>
        if !top.missing_nodes.is_empty() {
            <p class="soft">{ t!("top.missing_nodes", nodes = node_list(&top.missing_nodes)) }</p>
        }
        { table("client-loads", &headers, sorted.into_iter().map(client_row).collect()) }
        if top.clients.is_empty() { <p class="soft">{ t!("top.no_clients") }</p> }
    </> }
}

fn folder_button(name: &str, folder: &str, look_inside: &Callback<String>) -> Html {
    let folder = folder.to_string();
    let onclick = look_inside.reform(move |_| folder.clone());
    html! { <button class="link" {onclick}>{ escape_key(name.as_bytes()) }</button> }
}

/// A button for each folder that leads to `prefix`.
fn path(prefix: &str, look_inside: &Callback<String>) -> Html {
    let mut end = 0;
    let mut folders = Vec::from_iter(prefix.split_inclusive('/').map(|name| {
        end += name.len();
        (name, &prefix[..end])
    }));
    folders.drain(..folders.len().saturating_sub(MAX_PATH_DEPTH));
    folders.insert(0, (t!("data.all_keys"), ""));
    let buttons = folders
        .into_iter()
        .map(|(name, folder)| folder_button(name, folder, look_inside));
    html! { <span class="path">{ for buttons }</span> }
}

fn folders(top: &Top, look_inside: &Callback<String>, dispatch: &Callback<Action>) -> Html {
    let folder_row = |entry: &FolderSize| {
        // A key may equal its folder's prefix.
        let name = entry
            .name
            .strip_prefix(&top.prefix)
            .filter(|name| !name.is_empty());
        let name = name.unwrap_or(&entry.name);
        let (class, name) = if entry.is_folder {
            ("folder", folder_button(name, &entry.name, look_inside))
        } else if entry.name.contains(char::REPLACEMENT_CHARACTER) {
            // The name stands for bytes that are not UTF-8, which Data spells differently.
            ("", escape_key(name.as_bytes()).into())
        } else {
            let location = DataLocation {
                prefix: escape_key(top.prefix.as_bytes()),
                key: Some(escape_key(entry.name.as_bytes())),
            };
            (
                "",
                button(
                    escape_key(name.as_bytes()),
                    Action::Browse(location),
                    dispatch,
                ),
            )
        };
        let limit = entry
            .byte_limit
            .map(|limit| t!("top.byte_limit", limit = format_size(limit)));
        let cells = [
            grouped(entry.keys).into(),
            limited(format_size(entry.bytes), limit),
        ];
        row(class, name, &cells)
    };
    let headers = [
        path(&top.prefix, look_inside),
        t!("console.keys").into(),
        html! { <span title={t!("data.folder_size")}>{ t!("console.size") }</span> },
    ];
    html! { <>
        if !top.missing_ranges.is_empty() {
            <p class="soft">{ t!("top.missing_ranges", ranges = join(top.missing_ranges.clone())) }</p>
        }
        { table("folder-sizes", &headers, top.folders.iter().map(folder_row).collect()) }
        if top.folders.is_empty() { <p class="soft">{ t!("top.no_keys") }</p> }
    </> }
}
