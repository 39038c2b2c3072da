//! A recording of a live cluster: the last minutes that it kept, opened from a file. A real cluster
//! does not run twice in the same way, so it is a past to look at and nothing can be done to it.

mod check;

use super::aggregator::Aggregator;
use super::cursor::{Cursor, SeekOutcome};
use super::{BEAT, Inner, Live, backfill, browser_now};
use crate::app::action::Action;
use crate::text::t;
use gloo_timers::callback::Interval;
use raftwerk_sim::{decode, strip_code_fence};
use raftwerk_wire::recording::{ClusterRecording, FailedCheck, VERSION, Window};
use std::cell::Cell;
use std::rc::Rc;
use yew::Callback;

/// Longest recording that is opened (bytes).
pub const MAX_RECORDING_BYTES: usize = 64 << 20;
/// Its end on the page's clock; see `BEGUN`.
const END: u64 = super::BEGUN;

/// What the page knows of a recording.
pub struct Recorded {
    /// When it was taken, in milliseconds since 1970.
    recorded_at: u64,
    /// Which nodes are in it.
    nodes: String,
    /// The failure, if `raftwerk check` made the recording.
    check: Option<FailedCheck>,
    playback: Cell<Option<Playback>>,
    /// The file's contents, from which its elections are replayed.
    source: ClusterRecording,
}

/// A span of the recording that is being played.
#[derive(Clone, Copy)]
struct Playback {
    /// When playback began, on the page's clock.
    since: u64,
    from: u64,
    until: u64,
}

impl Playback {
    fn new(from: u64, until: u64) -> Playback {
        let since = browser_now();
        Playback { since, from, until }
    }
}

/// Reads a file; `None`: it is not a recording.
#[must_use]
pub fn read(bytes: &[u8]) -> Option<Result<Box<ClusterRecording>, String>> {
    let text = decode(bytes)?;
    let text = strip_code_fence(&text);
    // Only a recording has this field. Inside a text its quotes would be escaped.
    let mut after_name = text.split("\"past\"").skip(1);
    if !after_name.any(|rest| rest.trim_start().starts_with(':')) {
        return None;
    }
    // From a text, as the stream is read: reading bytes would compile every type a second time.
    let read = serde_json::from_str::<ClusterRecording>(text);
    let version = |version: &u32| *version > VERSION;
    Some(match read {
        Ok(past) if version(&past.past) => Err(t!("recording.newer").to_string()),
        Ok(past) if past.items.is_empty() => Err(t!("recording.empty").to_string()),
        Ok(past) => Ok(Box::new(past)),
        Err(why) => Err(t!("recording.damaged", why)),
    })
}

impl Live {
    /// Shows a recording instead of a cluster.
    #[must_use]
    pub fn open(mut past: ClusterRecording, on_change: Callback<()>) -> Live {
        let (taken, check) = (past.taken, past.check.take());
        let fold = backfill::rebuild(past.clone(), END);
        let names: Vec<String> = fold.members().iter().map(|id| format!("S{id}")).collect();
        let recorded = Recorded {
            recorded_at: taken,
            nodes: names.join(", "),
            check,
            playback: Cell::default(),
            source: past,
        };
        let inner = Rc::new(Inner {
            recorded: Some(recorded),
            ..Inner::of(fold, on_change, Callback::noop())
        });
        inner.cursor.set(Cursor(Some(END)));
        let weak = Rc::downgrade(&inner);
        *inner.ticker.borrow_mut() = Some(Interval::new(BEAT, move || {
            if let Some(inner) = weak.upgrade()
                && let Some(recorded) = &inner.recorded
                && let Some(playback) = recorded.playback.get()
            {
                if recorded.now() == Some(playback.until) {
                    inner.cursor.set(Cursor(Some(playback.until)));
                    recorded.playback.set(None);
                }
                inner.changed.emit(());
            }
        }));
        Live(inner)
    }

    /// When the recording was taken, in milliseconds since 1970; `None`: this is a cluster.
    #[must_use]
    pub fn recorded_at(&self) -> Option<u64> {
        self.0
            .recorded
            .as_ref()
            .map(|recorded| recorded.recorded_at)
    }

    /// Whether this is a saved replay, which contains nothing else to return to.
    #[must_use]
    pub fn is_saved_replay(&self) -> bool {
        let recorded = self.0.recorded.as_ref();
        recorded.is_some_and(|recorded| recorded.source.replay.is_some())
    }

    /// Whether the picture moves by itself.
    #[must_use]
    pub fn is_playing(&self) -> bool {
        match &self.0.recorded {
            Some(recorded) => recorded.playback.get().is_some(),
            None => self.is_following(),
        }
    }
}

impl Recorded {
    pub fn excerpt(&self, window: Window) -> ClusterRecording {
        let mut excerpt = self.source.clone();
        window.apply(&mut excerpt.items);
        excerpt
    }

    /// The moment that is shown while it runs.
    pub fn now(&self) -> Option<u64> {
        let Playback { since, from, until } = self.playback.get()?;
        Some((from + browser_now().saturating_sub(since)).min(until))
    }

    /// Goes to another moment, or lets time run from here.
    pub fn seek(&self, cursor: &mut Cursor, action: &Action, fold: &Aggregator) -> SeekOutcome {
        let here = self.now().or(cursor.0).unwrap_or(END);
        cursor.0 = Some(here);
        let playback = self.playback.take();
        if let Some(there) = self.step(here, action) {
            cursor.0 = Some(there);
            return SeekOutcome::Moved;
        }
        match action {
            Action::Play(true) | Action::TogglePlay if playback.is_none() => {
                let from = if here == END {
                    fold.history().complete_from()
                } else {
                    here
                };
                self.playback.set(Some(Playback::new(from, END)));
                return SeekOutcome::Moved;
            }
            Action::Play(_) | Action::TogglePlay => return SeekOutcome::Moved,
            _ => {}
        }
        let arrival = cursor.seek(action, fold, END);
        if arrival == SeekOutcome::NotHandled {
            self.playback.set(playback);
        }
        cursor.0.get_or_insert(END);
        arrival
    }

    /// What it is, in words.
    pub fn description(&self) -> String {
        let date = js_sys::Date::new(&(self.recorded_at as f64).into());
        let date = String::from(date.to_locale_string("en-GB", &wasm_bindgen::JsValue::UNDEFINED));
        t!("recording.about", nodes = self.nodes, date)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_recording_opens_after_an_editor_has_saved_it() {
        let text = r#"{
            "cluster" : "c",
            "items" : [{"age": 1, "item": {"stream": {"node": 1, "connected": true}}}],
            "past" : 1,
            "taken" : 7
        }"#;
        let marked = format!("\u{feff}{text}");
        let wide: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [text.as_bytes(), marked.as_bytes(), &wide] {
            assert_eq!(read(bytes).unwrap().unwrap().taken, 7);
        }
        let remarks = br#"{"remarks": [{"text": "past"}, {"text": "\"past\": 1"}]}"#;
        assert!(read(remarks).is_none());
    }

    #[test]
    fn files_that_are_damaged_are_explained() {
        assert!(
            read(b"{\"version\":2}").is_none(),
            "a run of the playground"
        );
        let why = |text: &str| read(text.as_bytes()).unwrap().unwrap_err();
        let rest = "\"cluster\":\"c\",\"taken\":1,\"items\":[]}";
        assert!(why(&format!("{{\"past\":1,{rest}")).contains("empty"));
        assert!(why(&format!("{{\"past\":9,{rest}")).contains("newer version"));
        assert!(why("{\"past\":1,\"clus").contains("damaged"));
    }
}
