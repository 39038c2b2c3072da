//! Navigation between pages, and between the simulated and the live cluster.

use super::ranges::connect;
use super::views::View;
use super::{App, Tab};
use crate::app::url_state;
use crate::base::browser::{document, find, store};
use crate::base::handle::Handle;
use crate::base::text;
use crate::model::action::{Mode, Selection};
use crate::model::page::{DisplayMode, Page};
use crate::model::setup;
use crate::pages::learn::course::Bookmark;
use crate::source::host::Host;
use crate::source::live::Live;
use yew::prelude::*;

/// The current page and its synchronization with the URL.
pub struct Router {
    pub page: Page,
    pub display_mode: DisplayMode,
    /// Whether the Ranges view is open.
    pub shows_ranges: bool,
    /// Whether the recording that the URL names is still loading.
    pub is_loading_recording: bool,
    pub address_bar: url_state::AddressBar,
    pub private_locations: url_state::PrivateLocations,
    /// Whether the URL may be out of date.
    pub is_url_stale: bool,
    /// Whether the run fits in the URL.
    pub fits_in_url: bool,
    pub bookmark: Handle<Bookmark>,
    /// Whether playback resumes when the run is visible again.
    resumes_playback: bool,
    /// The page and language that were last written to the document.
    document_state: Option<(Page, &'static str)>,
}

impl Router {
    pub fn new() -> Router {
        Router {
            page: Page::Workspace,
            display_mode: DisplayMode::read(),
            shows_ranges: false,
            is_loading_recording: false,
            address_bar: url_state::AddressBar::default(),
            private_locations: url_state::PrivateLocations::default(),
            is_url_stale: false,
            fits_in_url: true,
            bookmark: Handle::default(),
            resumes_playback: false,
            document_state: None,
        }
    }

    /// Updates the document's attributes and focus after a render.
    pub fn sync_document(&mut self) {
        let language = text::language();
        let before = self.document_state.replace((self.page, language));
        if before != Some((self.page, language)) {
            set_document_attributes(self.page, language);
        }
        // Focus the content of a new page, so that the scrolling keys work at once and Tab does not
        // start in the top bar.
        if before.map(|(page, _)| page) != Some(self.page) {
            crate::base::browser::focus(
                "main.sheet, .lesson-view .lesson h2, .playground .action-bar",
            );
            crate::base::browser::focus(".answer[aria-current]");
            let chapter = self.bookmark.borrow_mut().chapter.take();
            let section =
                chapter.and_then(|id| find(&format!("section:has(> [data-chapter='{id}'])")));
            if let Some(section) = section {
                section.scroll_into_view();
            }
        }
    }
}

impl App {
    pub(super) fn mode(&self) -> Mode {
        match self.shared.borrow().live {
            Some(_) => Mode::Live,
            None => Mode::Playground,
        }
    }

    /// Switches between the simulator and the live cluster, connecting if necessary.
    pub(super) fn set_mode(&mut self, ctx: &Context<Self>, mode: Mode) {
        match mode {
            _ if mode == self.mode() => {}
            Mode::Playground => self.set_live_source(ctx, None),
            // A static site has no cluster, so it shows a bundled recording instead.
            Mode::Live
                if self.host == Host::StaticSite
                    && self.router.display_mode != DisplayMode::Embed =>
            {
                self.open_example()
            }
            // An embed must not reach a cluster, and some hosts have none.
            Mode::Live
                if self.router.display_mode == DisplayMode::Embed
                    || !self.host.may_have_cluster() => {}
            Mode::Live => {
                // Reuse the connection from an earlier visit if it is still open.
                let live = self
                    .console
                    .background_connection
                    .take()
                    .unwrap_or_else(|| connect(ctx, None));
                self.set_live_source(ctx, Some(live));
            }
        }
    }

    /// Shows a live cluster or a recording, or the simulator for `None`.
    pub(super) fn set_live_source(&mut self, ctx: &Context<Self>, live: Option<Live>) {
        // If a range is shown, return to the main Raft group first. The old connection is kept in
        // the background below, and that must be the main group's connection.
        self.show_live_range(ctx, None);
        self.forget_replays();
        // Reset the UI state that belonged to the previous cluster.
        if live.is_some() {
            self.overlays.host_notice = false;
        }
        self.panels.tab = if live.is_some() {
            Tab::Feed
        } else {
            Tab::stored()
        };
        self.console.shows_data = false;
        self.console.shows_metrics = false;
        self.stage.selection = Selection::Nothing;
        self.lock.relock();
        let old = std::mem::replace(&mut self.shared.borrow_mut().live, live);
        // Keep a working connection open in the background, so that its history survives a visit to
        // the playground.
        let connected = old.filter(|live| {
            let has_nodes = live.status().total > 0;
            has_nodes && live.recorded_at().is_none()
        });
        self.console.background_connection =
            connected.or(self.console.background_connection.take());
        self.refresh_all_views();
    }

    /// Shows a page. The simulation pauses while the page is text only, such as the list of lessons,
    /// and resumes afterward.
    pub(super) fn show_page(&mut self, ctx: &Context<Self>, page: Page) {
        self.overlays.close_popovers();
        self.stage.partition_side = None;
        self.lock.pending.clear();
        // Only the workspace can show a live cluster.
        if page != Page::Workspace {
            self.router.shows_ranges = false;
            self.set_mode(ctx, Mode::Playground);
        }
        let mut shared = self.shared.borrow_mut();
        shared.is_text_page = !page.has_run();
        let driver = &mut shared.driver;
        if page != Page::Decision {
            driver.close_decision();
        }
        // Pause on a text page, and remember whether to resume when a run is shown again.
        if !page.has_run() {
            self.router.resumes_playback |= driver.playing();
            driver.play(false);
            self.router.display_mode = DisplayMode::Normal;
            self.overlays.blank = false;
            self.overlays.toast = None;
            self.stage.draft.take();
        } else if std::mem::take(&mut self.router.resumes_playback) {
            driver.play(true);
        }
        // Opening the story closes the notice about the local cluster's build.
        if page == Page::Story {
            self.overlays.host_notice = false;
        }
        self.router.page = page;
    }

    /// Navigates to a page and adds a browser history entry.
    pub(super) fn visit(&mut self, ctx: &Context<Self>, page: Page) {
        if page != self.router.page {
            self.start_browser_history_entry(ctx);
            self.show_page(ctx, page);
            self.refresh_all_views();
        }
    }

    /// Handles the Playground and Live links in the top bar, and adds a browser history entry.
    pub(super) fn visit_mode(&mut self, ctx: &Context<Self>, mode: Mode) {
        // If `cargo xtask play` has no cluster to show, a notice gives the reason.
        if mode == Mode::Live && self.host.is_play_without_cluster() {
            self.overlays.host_notice = true;
            return;
        }
        let is_outside_workspace = self.router.page != Page::Workspace;
        // The user is already in this mode, so the link only closes the Ranges view.
        if mode == self.mode() && !is_outside_workspace && !self.shows_recording() {
            if self.router.shows_ranges {
                self.show_ranges(ctx, false);
            }
            return;
        }
        self.start_browser_history_entry(ctx);
        self.show_page(ctx, Page::Workspace);
        // Close the recording, so that Live connects to the real cluster.
        if self.shows_recording() {
            self.set_mode(ctx, Mode::Playground);
        }
        if is_outside_workspace {
            self.router.shows_ranges = false;
        }
        // A user who leaves a lesson through the top bar gets a new run. To keep the lesson's run,
        // the lesson page has a separate button that opens it in the workspace.
        if is_outside_workspace && self.has_lesson() {
            self.stage.names = Default::default();
            let driver = &mut self.shared.borrow_mut().driver;
            driver.restart(setup::default_setup());
            driver.skip_first_election();
        }
        self.set_mode(ctx, mode);
        self.refresh_all_views();
    }

    /// Whether the run belongs to a lesson or to a "Break a rule" scenario.
    pub(super) fn has_lesson(&self) -> bool {
        self.lesson_view().is_some()
    }

    /// Whether the view shows a large caption instead of the action bar and toasts.
    pub(super) fn has_large_caption(&self) -> bool {
        matches!(
            self.current_view(),
            View::Presentation | View::Lesson | View::Check
        )
    }

    /// Stores the current page for the next visit. Viewing an embed does not count as a visit.
    pub(super) fn remember_page(&self) {
        let lesson = self.lesson_view();
        let query = match (self.router.page, self.mode(), lesson) {
            _ if self.router.display_mode == DisplayMode::Embed => return,
            (Page::Story, ..) => String::new(),
            // A round cannot be resumed, and a linked question must not displace the unread story.
            (Page::Decision, ..) => return,
            (Page::Lessons | Page::Glossary(_), ..) => "lessons".to_string(),
            (Page::Challenges, ..) => "challenges".to_string(),
            (Page::Guided, _, Some(lesson)) => format!("lesson={}", lesson.id),
            (Page::Rules | Page::Guided, ..) => "break".to_string(),
            (Page::Workspace, Mode::Playground, _) => "mode=playground".to_string(),
            (Page::Workspace, Mode::Live, _) => "mode=live".to_string(),
        };
        remember(&query);
    }
}

/// The local storage key for the last page's query string. The script in `index.html` reads it
/// before the app loads, so that a returning visitor does not see the story flash by.
const LAST_KEY: &str = "raftwerk-last";

/// Stores the page that a URL without parameters opens next time. An empty query means the story.
fn remember(query: &str) {
    store(LAST_KEY, Some(query));
}

/// Sets `data-story` and `lang` on the root element, for style sheets and screen readers.
fn set_document_attributes(page: Page, language: &str) {
    if let Some(root) = document().and_then(|document| document.document_element()) {
        let _ = root.toggle_attribute_with_force("data-story", page == Page::Story);
        let _ = root.set_attribute("lang", language);
    }
}
