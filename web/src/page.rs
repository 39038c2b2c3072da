//! Which page is shown, and which one a visitor used last.
//!
//! The script in `index.html` reads what is remembered here, so that a returning visitor never sees the
//! story flash by.

use crate::media::storage;
use raftwerk_sim::Recording;

/// Where the browser remembers the page that was used last, as the query of its address.
const LAST_KEY: &str = "raftwerk-last";

/// What fills the window below the top bar.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Page {
    /// The explanation of Raft that reads from top to bottom.
    Story,
    /// The course.
    Lessons,
    /// The list of challenges.
    Challenges,
    /// The rules that can be broken.
    Rules,
    /// A lesson, or a run without a rule: stage, logs and one sentence.
    Figure,
    /// The playground or a live cluster, with all panels.
    Workbench,
}

impl Page {
    /// Where a run is shown unless its link says otherwise: one that has something to tell, as a figure.
    #[must_use]
    pub fn of(recording: &Recording) -> Page {
        if recording.lesson.is_some() {
            Page::Figure
        } else {
            Page::Workbench
        }
    }

    /// Whether it shows the run of the playground or a live cluster, so that keys act on that.
    #[must_use]
    pub fn has_run(self) -> bool {
        matches!(self, Page::Figure | Page::Workbench)
    }
}

/// Remembers where an address without parameters leads next time; to the story if the query is empty.
pub fn remember(query: &str) {
    if let Some(storage) = storage() {
        let _ = storage.set_item(LAST_KEY, query);
    }
}

/// Tells style sheets and screen readers whether the story is shown, and in which language the page is.
pub fn mark(page: Page, language: &str) {
    let document = web_sys::window().and_then(|window| window.document());
    if let Some(root) = document.and_then(|document| document.document_element()) {
        let _ = root.toggle_attribute_with_force("data-story", page == Page::Story);
        let _ = root.set_attribute("lang", language);
    }
}
