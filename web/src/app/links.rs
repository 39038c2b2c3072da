//! Converts the current view to and from URLs and files.
//!
//! The URL is updated automatically. Code that starts another run calls
//! [`App::start_browser_history_entry`] first, so that the browser's Back button restores the
//! previous run.

use super::overlays::Toast;
use super::{App, Msg, Tab};
use crate::app::files::{self, OpenResult, OpenedFile};
use crate::app::share::{self, Share};
use crate::app::url_state::{self, EntryState, RunSource, UrlState};
use crate::base::browser;
use crate::base::text::{UserError, t};
use crate::model::action::{Action, DecisionCommand, Mode, Selection};
use crate::model::cluster::{Cluster, SeekOutcome};
use crate::model::page::{DisplayMode, Page};
use crate::model::replicas::Replicas;
use crate::model::{lessons, setup};
use crate::pages::export::save;
use crate::pages::learn::progress;
use crate::source::host::Host;
use crate::source::live::replay::{AtEnd, Replay};
use crate::source::live::{Live, endpoint};
use crate::source::ranges::link::Link;
use raftwerk_sim::Recording;
use raftwerk_wire::recording::ClusterRecording;
use std::rc::Rc;
use yew::prelude::*;

impl App {
    /// Captures the current view as link state.
    fn current_url_state(&self) -> UrlState {
        let shared = self.shared.borrow();
        let shows_single_group_run =
            self.router.page.has_run() && self.caps().is_simulated() && !self.router.shows_ranges;
        let recording = || match self.router.page {
            Page::Decision => RunSource::Decision(self.decisions.link()),
            _ => RunSource::Recorded(Box::new(shared.driver.recording())),
        };
        UrlState {
            page: self.router.page,
            mode: self.mode(),
            run: shows_single_group_run.then(recording),
            time: shared.cluster().link_time(),
            layout: (*self.stage.layout).clone(),
            // A link with a selection opens the Inspect tab, so omit the selection on the Feed tab.
            selection: match (self.panels.tab, self.stage.selection) {
                _ if self.router.page == Page::Decision => Selection::Nothing,
                (Tab::Feed, _) => Selection::Nothing,
                (_, selection) => selection,
            },
            // A live cluster has no run to encode, so its link only opens the Ranges view.
            ranges: self.router.shows_ranges.then(|| match shared.live {
                Some(_) => Link::free_play(),
                None => shared.sharded().link(),
            }),
            // The range whose Raft group is shown, if it is not the main group.
            group: match &shared.live {
                Some(live) => live.range(),
                None if self.router.shows_ranges => shared.sharded().chosen_group(),
                None => shared
                    .driver
                    .replicas
                    .to_text()
                    .filter(|_| self.router.page.has_run()),
            },
            metrics: self.console.shows_metrics,
            data: self
                .console
                .shows_data
                .then(|| self.console.data_location.clone()),
            search: self.console.data_search.clone(),
        }
    }

    /// Updates the URL if it is stale and the rate limit allows. Returns true if a toast was shown.
    pub(super) fn sync_url(&mut self, ctx: &Context<Self>) -> bool {
        self.router.is_url_stale && self.router.address_bar.is_due() && self.write_url(ctx)
    }

    /// Writes the current view to the address bar. Returns true if a toast was shown.
    fn write_url(&mut self, ctx: &Context<Self>) -> bool {
        self.router.is_url_stale = false;
        self.remember_page();
        // A URL cannot refer to a local file, so leave it unchanged while one is shown. The
        // exception is the bundled example, which a static site shows in place of a live cluster.
        let shows_local_file = self.shows_recording() && !self.replays.shows_bundled_recording;
        if shows_local_file || self.router.is_loading_recording {
            return false;
        }
        let mut state = self.current_url_state();
        let mut location = None;
        if !endpoint::is_anonymous() {
            location = self.router.private_locations.hide(&mut state);
        }
        let (url, fits) = state.to_url(self.router.display_mode);
        let entry = self.entry_state(state.run.is_some() && fits, location);
        // The address may be opened again in a new tab, which has no `EntryState`.
        if let Some(work) = self.shared.borrow().driver.own_work() {
            progress::remember_work(work);
        }
        self.router.address_bar.write(url, entry);
        let became_too_long = self.router.fits_in_url && !fits;
        if became_too_long {
            self.show_toast(ctx, t!("app.too-long").to_string(), None);
        }
        self.router.fits_in_url = fits;
        became_too_long
    }

    /// Writes the current view to the URL, and makes the next write add a browser history entry.
    /// Call this before switching pages, runs or clusters, so that Back returns to the current
    /// view.
    pub(super) fn start_browser_history_entry(&mut self, ctx: &Context<Self>) {
        self.write_url(ctx);
        // An embed must not add entries to its parent page's history.
        if self.router.display_mode != DisplayMode::Embed {
            self.router.address_bar.start_history_entry();
            self.router.is_url_stale = true;
        }
    }

    /// Restores the view that a link describes. `entry` is set if the user has returned to it, with a reload or Back.
    pub(super) fn open_url_state(
        &mut self,
        ctx: &Context<Self>,
        mut state: UrlState,
        entry: Option<EntryState>,
    ) {
        let location = entry.as_ref().and_then(|entry| entry.location);
        self.router.private_locations.restore(location, &mut state);
        // The link may name keys, which must leave the address bar.
        self.router.is_url_stale |= state.mode == Mode::Live;
        let playing = entry.as_ref().map(|entry| entry.playing);
        // The run was too long for the URL.
        if matches!(state.run, Some(RunSource::New(_)))
            && state.group.is_none()
            && let Some(token) = entry.as_ref().and_then(|entry| entry.run.as_deref())
            && let Ok(run) = Recording::from_token(token)
        {
            state.run = Some(RunSource::Recorded(Box::new(run)));
        }
        self.set_own_run_aside();
        // `raftwerk check --open` serves its failed run as a file, which loads in the background.
        self.router.is_loading_recording = state.run == Some(RunSource::Check);
        if self.router.is_loading_recording {
            files::fetch("recording.json", self.callbacks.file.clone());
        }
        self.show_page(ctx, state.page);
        self.stage.layout = Rc::new(state.layout);
        let is_recorded = matches!(state.run, Some(RunSource::Recorded(_)));
        let mut warning = state.run.and_then(|run| self.open_run(run));
        if is_recorded && entry.is_none_or(|entry| entry.is_borrowed) {
            self.shared
                .borrow_mut()
                .driver
                .mark_borrowed(&progress::own_work());
        }
        self.stage.names = Rc::new(self.shared.borrow().driver.names());
        if let Some(playing) =
            playing.filter(|_| state.page.has_run() && state.page != Page::Decision)
        {
            self.shared.borrow_mut().driver.play(playing);
        }
        self.set_mode(ctx, state.mode);
        if state.page == Page::Guided {
            self.panels.tab = Tab::Feed;
        }
        // If the run is one range's Raft group, the link also lists the node of each replica. The
        // members of that group are replicas, so `setup().nodes` is the number of replicas here.
        let simulated_group = state.group.clone().filter(|_| self.caps().is_simulated());
        if let Some(text) = simulated_group.as_ref().filter(|_| state.ranges.is_none()) {
            let driver = &mut self.shared.borrow_mut().driver;
            let count = driver.history().world().main().setup().nodes;
            driver.replicas = Replicas::parse(text, count).unwrap_or_default();
        }
        // Restore the live console's range and tab.
        self.show_live_range(ctx, state.group);
        self.console.shows_data = state.data.is_some();
        if let Some(location) = state.data {
            self.console.data_location = location;
            self.console.data_search.clone_from(&state.search);
        }
        self.console.shows_metrics = state.metrics && !self.console.shows_data;
        self.router.shows_ranges = state.ranges.is_some();
        if let Some(link) = &state.ranges {
            warning = warning.or(self.open_ranges(link, playing));
            if let Some(name) = simulated_group {
                self.select_group(name);
            }
        }
        // A link to a live cluster may name a moment in its past.
        let outcome = state
            .time
            .map(|time| self.shared.borrow().cluster().seek_link_time(time));
        let seek_error = match outcome {
            Some(SeekOutcome::Failed(reason)) => Some(reason.to_string()),
            _ => None,
        };
        // The warning may be the only report of a safety violation in the opened run, so the toast
        // stays until the user closes it.
        self.overlays.toast = warning.or(seek_error).map(Toast::sticky);
        // Refresh now, because the link's selection is checked against the refreshed view. A live
        // cluster's nodes may not have reported yet, so any selection is accepted there.
        self.refresh_all_views();
        let is_valid_selection =
            self.caps().is_live() || url_state::is_known(state.selection, &self.feed.view);
        if is_valid_selection && state.selection != Selection::Nothing {
            self.panels.tab = Tab::Inspect;
        }
        self.select(if is_valid_selection {
            state.selection
        } else {
            Selection::default()
        });
        self.remember_page();
        self.refresh_all_views();
    }

    /// Loads a run into the playground. Returns a warning or error to show, if any.
    fn open_run(&mut self, source: RunSource) -> Option<String> {
        let mut shared = self.shared.borrow_mut();
        let driver = &mut shared.driver;
        match source {
            RunSource::Decision(name) => {
                drop(shared);
                return self.apply_decision_command(&DecisionCommand::Start(name));
            }
            RunSource::New(setup) => {
                let is_default = *setup == setup::default_setup();
                driver.restart(*setup);
                if is_default {
                    driver.skip_first_election();
                }
            }
            RunSource::Lesson(id, caption) => {
                let result = lessons::find(&id).and_then(|file| driver.begin_lesson(file));
                let result = result
                    .and_then(|()| caption.map_or(Ok(()), |key| driver.jump_to_caption(&key)));
                return result.err().map(String::from);
            }
            RunSource::Recorded(recording) => return driver.open(&recording),
            // The recording of `raftwerk check` loads separately, so only pause the playground.
            RunSource::Check => driver.play(false),
            RunSource::Unknown(reason) => return Some(reason.to_string()),
            RunSource::InvalidLink(reason) => {
                driver.restart(setup::default_setup());
                return Some(t!("app.new-run-instead", why = reason));
            }
        }
        None
    }

    /// Downloads the simulated run.
    pub(super) fn save(&self) -> Result<(), UserError> {
        let shared = self.shared.borrow();
        let (name, text) = if self.router.shows_ranges {
            ("ranges".to_string(), shared.sharded().link().to_file())
        } else {
            let run = shared.driver.recording();
            (format!("{:x}", run.setup.seed), run.to_file())
        };
        save::text(&format!("raftwerk-{name}.json"), "application/json", &text)
    }

    /// Shows the run in a file. An invalid file changes nothing.
    pub(super) fn open_file(&mut self, ctx: &Context<Self>, result: OpenResult) {
        // A static site has no live cluster and fetches a bundled recording instead. If such a
        // fetch was pending, this file is that recording.
        self.replays.shows_bundled_recording =
            self.router.is_loading_recording && self.host == Host::StaticSite;
        self.router.is_loading_recording = false;
        let (page, run, ranges) = match result {
            Err(err) => return self.show_toast(ctx, err.to_string(), None),
            Ok(OpenedFile::LiveHistory(recording)) => return self.show_recording(ctx, *recording),
            Ok(OpenedFile::Ranges(link)) if link.in_lesson => (Page::Guided, None, Some(*link)),
            Ok(OpenedFile::Ranges(link)) => (Page::Workspace, None, Some(*link)),
            Ok(OpenedFile::Run(recording)) => {
                // Stay on the current page if it can show a run. The button that replays a run with
                // every Raft rule enabled also calls this function, and must not change the page.
                let page = if matches!(self.router.page, Page::Guided | Page::Workspace) {
                    self.router.page
                } else {
                    Page::of(&recording)
                };
                (page, Some(RunSource::Recorded(recording)), None)
            }
        };
        self.start_browser_history_entry(ctx);
        let state = UrlState {
            page,
            mode: Mode::Playground,
            run,
            time: None,
            layout: Default::default(),
            selection: Selection::Nothing,
            ranges,
            group: None,
            data: None,
            search: String::new(),
            metrics: false,
        };
        self.open_url_state(ctx, state, None);
    }

    /// Shows a recording of a live cluster. This needs no server.
    fn show_recording(&mut self, ctx: &Context<Self>, recording: ClusterRecording) {
        // A file that was saved from a slow-motion replay opens as that replay.
        let replay = match recording
            .replay
            .map(|_| Replay::new(recording.clone()))
            .transpose()
        {
            Ok(replay) => replay,
            Err(err) => return self.show_toast(ctx, err.to_string(), None),
        };
        self.show_page(ctx, Page::Workspace);
        self.router.shows_ranges = false;
        let on_change = ctx.link().callback(|()| Msg::LiveStatusChanged);
        self.set_live_source(ctx, Some(Live::open(recording, on_change)));
        if let Some(replay) = replay {
            self.show_replay(Rc::new(replay), AtEnd::Pause);
        }
    }

    /// Whether a recording is shown.
    pub(super) fn shows_recording(&self) -> bool {
        let shared = self.shared.borrow();
        shared.live.as_ref().is_some_and(Cluster::is_recording)
    }

    /// Opens or closes the Share popover. Opening pauses playback, because a link names one instant.
    pub(super) fn share(&mut self, open: bool) {
        self.overlays.close_popovers();
        self.overlays.sharing = open;
        if open {
            self.shared
                .borrow_mut()
                .playback_mut()
                .navigate(&Action::Play(false));
            self.refresh_all_views();
        }
    }

    /// Copies the link to the clipboard, or opens the Share popover if that is not possible.
    pub(super) fn copy_link(&mut self) {
        let (link, fits) = self.current_url_state().to_link();
        if fits {
            share::copy(&link, self.callbacks.dispatch.clone());
        }
        if !fits || !browser::can_copy() {
            self.share(true);
        }
    }

    /// Renders the Share popover if it is open.
    pub(super) fn share_popover(&self) -> Html {
        if !self.overlays.sharing {
            return html! {};
        }
        let (link, fits) = self.current_url_state().to_link();
        let driver = &self.shared.borrow().driver;
        let annotation = driver.history().annotation_here().unwrap_or_default();
        let has_run = self.can_export();
        html! {
            <Share link={fits.then(|| AttrValue::from(link))} annotation={annotation.to_string()}
                moment={format!("{:.3} s", driver.playhead() / 1e6)} caps={self.caps()}
                recorded={self.shows_recording()} ranges={self.router.shows_ranges} {has_run}
                dispatch={self.callbacks.dispatch.clone()} on_file={self.callbacks.file.clone()} />
        }
    }
}
