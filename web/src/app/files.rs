//! Opens saved runs and recordings from the file picker, drag and drop, or the server.

use crate::base::browser::document;
use crate::base::text::{UserError, t};
use crate::source::live::http::send;
use crate::source::live::recorded::{self, MAX_RECORDING_BYTES};
use crate::source::live::requests::Request;
use crate::source::ranges::link::Link;
use gloo_events::{EventListener, EventListenerOptions};
use js_sys::Uint8Array;
use raftwerk_sim::{Recording, too_large_message};
use raftwerk_wire::recording::ClusterRecording;
use wasm_bindgen::JsCast;
use wasm_bindgen_futures::JsFuture;
use web_sys::{DragEvent, Event, File};
use yew::Callback;

/// The parsed contents of a file.
pub enum OpenedFile {
    /// A run of the playground.
    Run(Box<Recording>),
    /// A run of the Ranges view.
    Ranges(Box<Link>),
    /// A recording of a live cluster's recent history.
    LiveHistory(Box<ClusterRecording>),
}

/// The result of opening a file.
pub type OpenResult = Result<OpenedFile, UserError>;

/// Reads a file.
pub fn open(file: &File, done: Callback<OpenResult>) {
    let size = file.size() as usize;
    if size > MAX_RECORDING_BYTES {
        return done.emit(Err(UserError::new(too_large_message(size))));
    }
    let bytes = JsFuture::from(file.array_buffer());
    wasm_bindgen_futures::spawn_local(async move {
        done.emit(match bytes.await {
            Ok(bytes) => parse(&Uint8Array::new(&bytes).to_vec()),
            Err(_) => Err(UserError::new(t!("app.unreadable-file"))),
        });
    });
}

/// Installs a permanent handler that opens files dropped on the page.
pub fn accept(done: &Callback<OpenResult>) {
    let Some(document) = document() else {
        return;
    };
    let done = done.clone();
    let handler = move |event: &Event| {
        let Some(data) = event.unchecked_ref::<DragEvent>().data_transfer() else {
            return;
        };
        if !data.types().includes(&"Files".into(), 0) {
            return;
        }
        // Otherwise the browser would navigate to the file.
        event.prevent_default();
        if event.type_() == "drop"
            && let Some(file) = data.files().and_then(|files| files.get(0))
        {
            open(&file, done.clone());
        }
    };
    let options = EventListenerOptions::enable_prevent_default();
    for name in ["dragover", "drop"] {
        EventListener::new_with_options(&document, name, options, handler.clone()).forget();
    }
}

/// Opens a file from the page's server.
pub fn fetch(path: &'static str, done: Callback<OpenResult>) {
    wasm_bindgen_futures::spawn_local(async move {
        let request = Request {
            method: "GET",
            path: path.to_string(),
            body: None,
        };
        done.emit(match send(&request).await {
            Ok(reply) if reply.status == 200 => parse(reply.body.as_bytes()),
            _ => Err(UserError::new(t!("app.no-recording"))),
        });
    });
}

/// Detects the file's type from its contents, and parses it.
fn parse(bytes: &[u8]) -> OpenResult {
    if let Some(recording) = recorded::read(bytes) {
        recording
            .map(OpenedFile::LiveHistory)
            .map_err(UserError::new)
    } else if let Some(link) = Link::from_file(bytes) {
        Ok(OpenedFile::Ranges(Box::new(link?)))
    } else {
        let recording = Recording::from_file(bytes).map_err(UserError::new)?;
        Ok(OpenedFile::Run(Box::new(recording)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::source::simulated::Driver;

    /// A saved run of the sharded cluster, at tick 4 of 9. `deeds` is the stored name for its actions,
    /// and `j` adds a fourth node.
    const RANGES: &str = r#"{"version": 2, "ranges": {
        "setup": {"lesson": "scaling", "guided": true},
        "branches": [{"from": null, "end": 9, "deeds": [{"event": 1, "at": 25000, "what": "j"}]}],
        "here": {"event": 4, "at": 100000}
    }}"#;

    fn ranges(bytes: &[u8]) -> Link {
        match parse(bytes).unwrap() {
            OpenedFile::Ranges(link) => *link,
            _ => panic!("not a ranges run"),
        }
    }

    #[test]
    fn a_ranges_run_opens_from_json_or_a_pasted_link() {
        let link = ranges(RANGES.as_bytes());
        let driver = Driver::of_link(&link);
        assert_eq!((link.lesson(), driver.history().position()), ("scaling", 4));
        assert_eq!(driver.state().cluster.nodes().count(), 4);

        let encoded = link.to_token().unwrap();
        let (start, rest) = encoded.split_at(9);
        // The saved file, JSON in a Markdown fence, and a link that a mail client has wrapped. Each
        // must also open as UTF-16 with a byte order mark.
        for text in [
            link.to_file(),
            format!("```json\n{RANGES}\n```"),
            format!("<http://localhost/?ranges#ranges={start}\r\n{rest}>"),
        ] {
            assert_eq!(ranges(text.as_bytes()), link);
            let with_bom = format!("\u{feff}{text}");
            let utf16 = Vec::from_iter(with_bom.encode_utf16().flat_map(u16::to_le_bytes));
            assert_eq!(ranges(&utf16), link);
        }
    }

    #[test]
    fn an_invalid_ranges_file_is_rejected_with_the_reason() {
        // Each case replaces `old` with `new` in the valid file.
        for (old, new, reason) in [
            // A newer file version.
            (": 2,", ": 4,", "cannot play"),
            ("scaling", "other", "unknown lesson"),
            (r#""event": 1,"#, "", "event number"),
            (r#""event": 4,"#, "", "event number"),
            (r#""j""#, r#""q""#, "unknown action"),
            // The branch ends after the tick limit.
            (": 9,", ": 99999,", "too many events"),
            // Truncated JSON.
            ("}}", "", "line 4"),
        ] {
            let error = parse(RANGES.replace(old, new).as_bytes()).err().unwrap();
            assert!(error.to_string().contains(reason), "{old}: {error}");
        }
    }

    #[test]
    fn a_ranges_link_in_an_annotation_does_not_change_the_file_type() {
        let mut run = Recording::new(crate::model::setup::default_setup());
        let text = r#"{"ranges": 1} /#ranges=2"#.to_string();
        let annotation = raftwerk_sim::Annotation { event: 0, text };
        run.branches[0].annotations = vec![annotation];
        assert!(
            matches!(parse(run.to_file().as_bytes()), Ok(OpenedFile::Run(read)) if *read == run)
        );
    }
}
