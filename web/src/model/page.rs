//! The top-level pages, and which one the user visited last.
//!
//! The script in `index.html` reads the stored page before the app loads, so that a returning
//! visitor does not see the story flash by.

use crate::app::media::storage;
use raftwerk_sim::Recording;

/// The local storage key for the last page's query string.
const LAST_KEY: &str = "raftwerk-last";

/// What fills the window below the top bar.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Page {
    /// The scrolling introduction to Raft.
    Story,
    /// The course.
    Lessons,
    /// The list of challenges.
    Challenges,
    /// The rules that can be broken.
    Rules,
    /// A lesson or a run with a disabled rule: the stage, the logs and one caption.
    Guided,
    /// The playground or a live cluster, with all panels.
    Workspace,
}

impl Page {
    /// The default page for a recording, unless its link specifies one.
    #[must_use]
    pub fn of(recording: &Recording) -> Page {
        if recording.lesson.is_some() {
            Page::Guided
        } else {
            Page::Workspace
        }
    }

    /// Whether the page shows a simulated or live cluster, and so accepts its shortcuts.
    #[must_use]
    pub fn has_run(self) -> bool {
        matches!(self, Page::Guided | Page::Workspace)
    }
}

/// Stores the page that a URL without parameters opens next time. An empty query means the story.
pub fn remember(query: &str) {
    if let Some(storage) = storage() {
        let _ = storage.set_item(LAST_KEY, query);
    }
}

/// Sets `data-story` and `lang` on the root element, for style sheets and screen readers.
pub fn set_document_attributes(page: Page, language: &str) {
    let document = web_sys::window().and_then(|window| window.document());
    if let Some(root) = document.and_then(|document| document.document_element()) {
        let _ = root.toggle_attribute_with_force("data-story", page == Page::Story);
        let _ = root.set_attribute("lang", language);
    }
}
