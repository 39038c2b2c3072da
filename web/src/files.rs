//! Runs as files: saved, opened, and dropped on the page.

use crate::live::http::send;
use crate::live::recorded::{self, MAX_PAST};
use crate::live::requests::Request;
use crate::text::t;
use js_sys::{Array, Uint8Array};
use raftwerk_sim::{Recording, too_large};
use raftwerk_wire::past::ClusterPast;
use wasm_bindgen::JsCast;
use wasm_bindgen::prelude::Closure;
use wasm_bindgen_futures::JsFuture;
use web_sys::{Blob, DragEvent, File, HtmlAnchorElement, Url};
use yew::Callback;

/// What a file holds.
pub enum Opened {
    /// A run of the playground.
    Run(Box<Recording>),
    /// The last minutes of a live cluster.
    Past(Box<ClusterPast>),
}

/// What was read from a file, or what is wrong with it.
pub type Read = Result<Opened, String>;

/// Saves a run in the folder of downloads. `None`: the browser refuses.
pub fn save(recording: &Recording) -> Option<()> {
    let text = Array::of1(&recording.to_file().into());
    let blob = Blob::new_with_str_sequence(&text).ok()?;
    let url = Url::create_object_url_with_blob(&blob).ok()?;
    let document = web_sys::window()?.document()?;
    let link = document.create_element("a").ok()?;
    let link: HtmlAnchorElement = link.dyn_into().ok()?;
    link.set_href(&url);
    link.set_download(&format!("raftwerk-{:x}.json", recording.setup.seed));
    link.click();
    Url::revoke_object_url(&url).ok()
}

/// Reads a file.
pub fn open(file: &File, done: Callback<Read>) {
    let size = file.size() as usize;
    if size > MAX_PAST {
        return done.emit(Err(too_large(size)));
    }
    let bytes = JsFuture::from(file.array_buffer());
    wasm_bindgen_futures::spawn_local(async move {
        done.emit(match bytes.await {
            Ok(bytes) => parse(&Uint8Array::new(&bytes).to_vec()),
            Err(_) => Err(t!("app.unreadable-file").to_string()),
        });
    });
}

/// Opens files that are dropped on the page, as long as the page lives.
pub fn accept(done: &Callback<Read>) {
    let Some(document) = web_sys::window().and_then(|window| window.document()) else {
        return;
    };
    let done = done.clone();
    let on = Closure::<dyn Fn(DragEvent)>::new(move |event: DragEvent| {
        let Some(data) = event.data_transfer() else {
            return;
        };
        if !data.types().includes(&"Files".into(), 0) {
            return;
        }
        // Otherwise the browser leaves the page and shows the file.
        event.prevent_default();
        let files = data.files().filter(|_| event.type_() == "drop");
        if let Some(file) = files.and_then(|files| files.get(0)) {
            open(&file, done.clone());
        }
    });
    let on = on.into_js_value();
    for name in ["dragover", "drop"] {
        let _ = document.add_event_listener_with_callback(name, on.unchecked_ref());
    }
}

/// Opens a file from the page's server.
pub fn fetch(path: &'static str, done: Callback<Read>) {
    wasm_bindgen_futures::spawn_local(async move {
        let request = Request {
            method: "GET",
            path: path.to_string(),
            body: None,
        };
        done.emit(match send(&request).await {
            Ok(reply) if reply.status == 200 => parse(reply.body.as_bytes()),
            _ => Err(t!("app.no-recording").to_string()),
        });
    });
}

fn parse(bytes: &[u8]) -> Read {
    match recorded::read(bytes) {
        Some(past) => past.map(Opened::Past),
        None => Recording::from_file(bytes).map(|run| Opened::Run(Box::new(run))),
    }
}
