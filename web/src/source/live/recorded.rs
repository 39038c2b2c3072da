//! A recording of a live cluster's last minutes, opened from a file. A real cluster is not deterministic,
//! so a recording can be viewed but not branched.

mod check;

use super::aggregator::Aggregator;
use super::cursor::Cursor;
use super::{Inner, Live, TICK_MS, backfill, browser_now};
use crate::base::text::t;
use crate::model::action::Action;
use crate::model::cluster::SeekOutcome;
use gloo_timers::callback::Interval;
use raftwerk_sim::strip_code_fence;
use raftwerk_wire::encoding::decode_text;
use raftwerk_wire::recording::{ClusterRecording, FailedCheck, VERSION, Window};
use std::cell::Cell;
use std::rc::Rc;
use yew::Callback;

/// The size limit of a recording file.
pub const MAX_RECORDING_BYTES: usize = 64 << 20;
/// The recording's end time on the browser's clock; see `PAGE_LOAD_TIME`.
const END: u64 = super::PAGE_LOAD_TIME;

/// An open recording and its playback state.
pub struct Recorded {
    /// When it was taken, in milliseconds since 1970.
    recorded_at: u64,
    /// The recorded nodes' names, separated by commas.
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
    /// When playback began, on the timeline clock.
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

/// Parses a file. Returns `None` if it is not a cluster recording.
#[must_use]
pub fn read(bytes: &[u8]) -> Option<Result<Box<ClusterRecording>, String>> {
    let text = decode_text(bytes).ok()?;
    let text = strip_code_fence(&text);
    // Only a recording has a JSON field named `past`, which is its `version`. Text inside a JSON
    // string cannot match, because its quotes would be escaped.
    let mut after_name = text.split("\"past\"").skip(1);
    if !after_name.any(|rest| rest.trim_start().starts_with(':')) {
        return None;
    }
    // Use `from_str`, as the event stream does. `from_slice` would add a second copy of every
    // deserializer to the Wasm binary.
    Some(match serde_json::from_str::<ClusterRecording>(text) {
        Ok(recording) if recording.version > VERSION => Err(t!("recording.newer").to_string()),
        Ok(recording) if recording.items.is_empty() => Err(t!("recording.empty").to_string()),
        Ok(recording) => Ok(Box::new(recording)),
        Err(err) => Err(t!("recording.damaged", why = err)),
    })
}

impl Live {
    /// Shows a recording instead of a cluster.
    #[must_use]
    pub fn open(mut recording: ClusterRecording, on_change: Callback<()>) -> Live {
        let taken = recording.taken;
        let check = recording.check.take();
        let aggregator = backfill::rebuild(recording.clone(), END);
        let names: Vec<String> = aggregator
            .members()
            .iter()
            .map(|id| format!("S{id}"))
            .collect();
        let recorded = Recorded {
            recorded_at: taken,
            nodes: names.join(", "),
            check,
            playback: Cell::default(),
            source: recording,
        };
        let inner = Rc::new(Inner {
            recorded: Some(recorded),
            ..Inner::new(aggregator, on_change, Callback::noop())
        });
        inner.cursor.set(Cursor::paused(END));
        // The timer redraws during playback, and pauses at the end of the span.
        let weak = Rc::downgrade(&inner);
        *inner.ticker.borrow_mut() = Some(Interval::new(TICK_MS, move || {
            if let Some(inner) = weak.upgrade()
                && let Some(recorded) = &inner.recorded
                && let Some(playback) = recorded.playback.get()
            {
                if recorded.playback_time() == Some(playback.until) {
                    inner.cursor.set(Cursor::paused(playback.until));
                    recorded.playback.set(None);
                }
                inner.changed.emit(());
            }
        }));
        Live(inner)
    }

    /// When the recording was taken, in Unix milliseconds. `None` for a live cluster.
    #[must_use]
    pub fn recorded_at(&self) -> Option<u64> {
        self.0
            .recorded
            .as_ref()
            .map(|recorded| recorded.recorded_at)
    }

    /// Whether the file is a saved replay. It holds only the replayed excerpt, so there is no
    /// longer history to return to.
    #[must_use]
    pub fn is_saved_replay(&self) -> bool {
        let recorded = self.0.recorded.as_ref();
        recorded.is_some_and(|recorded| recorded.source.replay.is_some())
    }

    /// Whether the displayed time is advancing.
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

    /// The time shown during playback, or `None` while paused.
    pub fn playback_time(&self) -> Option<u64> {
        let Playback { since, from, until } = self.playback.get()?;
        Some((from + browser_now().saturating_sub(since)).min(until))
    }

    /// Applies a playback action.
    pub fn seek(
        &self,
        cursor: &mut Cursor,
        action: &Action,
        aggregator: &Aggregator,
    ) -> SeekOutcome {
        let current = self.playback_time().or(cursor.paused_at).unwrap_or(END);
        cursor.paused_at = Some(current);
        // Every playback action first pauses. Any other action restores the playback below.
        let playback = self.playback.take();
        if let Some(target) = self.step_through_check(current, action) {
            cursor.paused_at = Some(target);
            return SeekOutcome::Moved;
        }
        match action {
            Action::Play(true) | Action::TogglePlay if playback.is_none() => {
                let from = if current == END {
                    aggregator.history().complete_from()
                } else {
                    current
                };
                self.playback.set(Some(Playback::new(from, END)));
                return SeekOutcome::Moved;
            }
            Action::Play(_) | Action::TogglePlay => return SeekOutcome::Moved,
            _ => {}
        }
        let outcome = cursor.seek(action, aggregator, END);
        if outcome == SeekOutcome::NotHandled {
            self.playback.set(playback);
        }
        // A recording has no present to follow, so "now" means its end.
        cursor.paused_at.get_or_insert(END);
        outcome
    }

    /// A localized description with the recording's nodes and date.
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
    fn reformatted_recording_opens() {
        // `past` is the format version, and `taken` is the time of the recording.
        let text = r#"{
            "cluster" : "c",
            "items" : [{"age": 1, "item": {"stream": {"node": 1, "connected": true}}}],
            "past" : 1,
            "taken" : 7
        }"#;
        let with_bom = format!("\u{feff}{text}");
        let utf16: Vec<u8> = with_bom.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [text.as_bytes(), with_bom.as_bytes(), &utf16] {
            assert_eq!(read(bytes).unwrap().unwrap().taken, 7);
        }
        let run_with_notes = br#"{"remarks": [{"text": "past"}, {"text": "\"past\": 1"}]}"#;
        assert!(read(run_with_notes).is_none());
    }

    #[test]
    fn invalid_files_get_specific_errors() {
        assert!(
            read(b"{\"version\":2}").is_none(),
            "a saved simulator run is not a cluster recording"
        );
        let error = |text: &str| read(text.as_bytes()).unwrap().unwrap_err();
        let rest = "\"cluster\":\"c\",\"taken\":1,\"items\":[]}";
        assert!(error(&format!("{{\"past\":1,{rest}")).contains("empty"));
        assert!(error(&format!("{{\"past\":9,{rest}")).contains("newer version"));
        assert!(error("{\"past\":1,\"clus").contains("damaged"));
    }
}
