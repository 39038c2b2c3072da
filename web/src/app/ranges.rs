//! Connects the Ranges view to the app, and opens a range's Raft group on the stage.

use super::overlays::Toast;
use super::{App, Msg};
use crate::app::files::OpenedFile;
use crate::app::frame_loop::Shared;
use crate::base::text::t;
use crate::model::action::{Action, LessonCommand, Mode, Selection};
use crate::model::narration::Line;
use crate::model::page::{DisplayMode, Page};
use crate::source::live::Live;
use crate::source::ranges::link::Link;
use crate::source::ranges::remote;
use crate::source::ranges::script::lesson_named;
use crate::source::ranges::{Focus, Scene};
use crate::source::simulated::{Driver, Sharded};
use raftwerk_sim::Action as SimAction;
use raftwerk_sim::ranges::Event;
use raftwerk_sim::scenario::LessonView;
use raftwerk_wire::ranges::MAIN;
use raftwerk_wire::view::ClusterView;
use std::rc::Rc;
use yew::prelude::*;

/// Keys to suggest in a simulation. Background clients never write them.
const SIMULATED_KEYS: [&str; 5] = ["cap", "hut", Sharded::FIRST_KEY, "tie", "zoo"];

impl App {
    /// The active lesson, if any.
    pub(super) fn lesson_view(&self) -> Option<LessonView> {
        let shared = self.shared.borrow();
        match shared.live {
            Some(_) => None,
            None if self.router.shows_ranges => shared.sharded().lesson_view(),
            None => shared.driver.lesson(),
        }
    }

    /// The sharded cluster on screen.
    pub(super) fn range_scene(&self) -> Scene {
        let shared = self.shared.borrow();
        match &shared.live {
            Some(live) => shared.remote.scene(
                live,
                &self.feed.view,
                &self.feed.logs,
                &self.cached_metrics(),
            ),
            None => shared.sharded().scene(),
        }
    }

    /// Shows a group's logs, and puts one of its keys into the action bar.
    pub(super) fn select_group(&mut self, name: String) {
        let map = &self.range_scene().view.map;
        let suffix = self.caps().demo_key;
        let from = map.named(&name).map_or("", |range| &range.from);
        // A real cluster gets a key that is unlikely to exist.
        let words = SIMULATED_KEYS.iter().filter(|_| self.caps().is_simulated());
        let mut keys = words
            .map(|word| word.to_string())
            .chain([format!("{from}{suffix}"), format!("{from}!{suffix}")]);
        let key = keys.find(|key| map.name_of(map.group_of(key.as_bytes())) == name);
        self.stage.range_key = Some(key.unwrap_or_default());
        {
            let mut shared = self.shared.borrow_mut();
            match shared.live {
                Some(_) => shared.remote.focus = Focus::Group(name),
                None => shared.sharded_mut().set_focus(Focus::Group(name)),
            }
        }
        self.refresh_all_views();
    }

    /// Reports a range change that the simulated cluster has rejected.
    pub(super) fn refresh_ranges(&mut self) {
        let mut shared = self.shared.borrow_mut();
        if self.router.shows_ranges
            && shared.live.is_none()
            && let Some(reason) = shared.sharded_mut().take_rejection()
        {
            self.callbacks
                .dispatch
                .emit(Action::Toast(t!("ranges.rejected", why = reason)));
        }
    }

    /// Opens or closes the Ranges view. The playground's run is paused and kept.
    pub(super) fn show_ranges(&mut self, ctx: &Context<Self>, open: bool) {
        if self.shows_recording() {
            return self.show_toast(ctx, t!("recording.no_ranges").to_string(), None);
        }
        self.close_replay();
        self.console.shows_metrics = false;
        self.start_browser_history_entry(ctx);
        self.show_page(ctx, Page::Workspace);
        self.router.shows_ranges = open;
        if open {
            self.close_range_copy();
        }
        self.stage.partition_side = None;
        self.stage.range_key = None;
        self.overlays.toast = None;
        self.stage.selection = Selection::Nothing;
        self.shared.borrow_mut().driver.play(false);
        self.show_live_range(ctx, None);
        self.refresh_all_views();
    }

    /// Loads the sharded run from a link. `playing` overrides the playback state if it is set.
    /// Returns a warning to show, if any.
    pub(super) fn open_ranges(&mut self, link: &Link, playing: Option<bool>) -> Option<String> {
        self.stage.range_key = None;
        self.close_range_copy();
        // Pause the playground's single Raft group, which the Ranges view hides.
        self.shared.borrow_mut().driver.play(false);
        // A live cluster shows its own ranges, so the link's run is ignored.
        if !self.caps().is_simulated() {
            return None;
        }
        let mut driver = Driver::of_link(link);
        driver.play(playing.unwrap_or(driver.playing()));
        let warning = link.warning(driver.history().fingerprint());
        self.shared.borrow_mut().set_sharded(driver);
        warning.map(String::from)
    }

    /// Performs an action if it concerns the sharded cluster, and returns true. Returns false for
    /// any other action, which the caller must then perform.
    pub(super) fn try_ranges_action(&mut self, ctx: &Context<Self>, action: &Action) -> bool {
        let outcome = match action {
            // Starting a lesson about ranges opens the Ranges view from any page.
            Action::Lesson(LessonCommand::Start(id)) if lesson_named(id).is_some() => {
                // Lessons normally open on the simplified `Guided` page. A user who has switched a
                // lesson to the full workspace stays there for the next one.
                let stays_in_workspace = self.router.page == Page::Workspace && self.has_lesson();
                self.start_browser_history_entry(ctx);
                self.set_mode(ctx, Mode::Playground);
                let page = if stays_in_workspace {
                    Page::Workspace
                } else {
                    Page::Guided
                };
                self.show_page(ctx, page);
                self.router.shows_ranges = true;
                self.overlays.toast = None;
                self.stage.selection = Selection::Nothing;
                self.open_ranges(&Link::start(id), None);
                Ok(None)
            }
            // A replay needs the stage of the Cluster tab.
            Action::Replay(_) if self.router.shows_ranges => {
                self.show_ranges(ctx, false);
                return false;
            }
            // The view turns to the key's group, and the caller sends the request.
            Action::Intervene(SimAction::Request { op, .. })
                if self.router.shows_ranges && !self.caps().is_simulated() =>
            {
                let remote = &mut self.shared.borrow_mut().remote;
                remote.focus = Focus::Key(op.key().to_string());
                remote.request = Some(op.clone());
                return false;
            }
            // A live cluster gets the change as an HTTP request.
            Action::ChangeRanges(event @ Event::Change(change)) if !self.caps().is_simulated() => {
                self.shared.borrow_mut().remote.focus.follow(event);
                remote::change(change, self.callbacks.dispatch.clone());
                Ok(None)
            }
            // The remaining cases only apply to the simulated sharded cluster.
            _ if !self.router.shows_ranges || !self.caps().is_simulated() => return false,
            // Any other lesson uses a single Raft group, so the caller starts it.
            Action::Lesson(LessonCommand::Start(_)) => return false,
            Action::Lesson(command) => {
                if matches!(command, LessonCommand::Leave) {
                    self.show_page(ctx, Page::Workspace);
                }
                let outcome = self
                    .shared
                    .borrow_mut()
                    .sharded_mut()
                    .handle_lesson_command(command);
                outcome.map(|()| None)
            }
            Action::ChangeRanges(event) => {
                self.shared.borrow_mut().sharded_mut().change(event.clone())
            }
            Action::NewCluster => {
                self.start_browser_history_entry(ctx);
                self.overlays.toast = None;
                self.open_ranges(&Link::free_play(), None);
                Ok(None)
            }
            _ => return false,
        };
        self.show_outcome(ctx, outcome);
        true
    }

    /// Shows one range's Raft group in the node diagram. A simulated range opens in the playground
    /// as a copy, with its full history.
    pub(super) fn show_group(&mut self, ctx: &Context<Self>, name: String) {
        if !self.caps().is_simulated() {
            self.show_ranges(ctx, false);
            return self.show_live_range(ctx, Some(name));
        }
        let (recording, replicas) = self
            .shared
            .borrow()
            .sharded()
            .state()
            .group_recording(&name);
        // Load the group's run into the playground in the same way as a saved file.
        self.open_file(ctx, Ok(OpenedFile::Run(Box::new(recording))));
        if self.router.display_mode == DisplayMode::Normal {
            self.show_page(ctx, Page::Workspace);
        }
        self.overlays.toast = None;
        self.shared.borrow_mut().driver.replicas = replicas;
        self.refresh_all_views();
    }

    /// A notice that the playground shows a copy of a range's run, if it does.
    pub(super) fn range_notice(&self) -> Option<Html> {
        let name = self
            .feed
            .replicas
            .copied_group()
            .filter(|_| !self.router.shows_ranges)?
            .to_string();
        let back = self
            .callbacks
            .dispatch
            .reform(|_: MouseEvent| Action::Ranges(true));
        Some(html! {
            <p id="range-notice" class="notice" role="status" >
                { t!("ranges.copy", name) }
                { " " }<button onclick={back}>{ t!("ranges.back") }</button>
            </p>
        })
    }

    /// Returns to the main group if the live range on screen was merged or removed. Metrics does so too,
    /// because it describes all nodes.
    pub(super) fn leave_unavailable_range(&mut self, ctx: &Context<Self>) {
        let Some((live, name)) = self
            .live()
            .and_then(|live| Some((live.clone(), live.range()?)))
        else {
            return;
        };
        let is_gone = live.is_following() && self.shared.borrow().remote.lacks(&live, &name);
        if is_gone {
            self.overlays.toast = Some(Toast::sticky(t!("live.range_gone", name)));
        }
        if is_gone || self.console.shows_metrics {
            self.show_live_range(ctx, None);
        }
    }

    /// Switches the live view to a range's Raft group, or back to the main group for `None`. Does
    /// nothing in the playground.
    pub(super) fn show_live_range(&mut self, ctx: &Context<Self>, range: Option<String>) {
        let range = range.filter(|name| name != MAIN);
        let live = self.shared.borrow().live.clone();
        let Some(old) = live.filter(|live| live.range() != range) else {
            return;
        };
        // Keep the main group's connection open, so that its event history survives.
        if old.range().is_none() && old.recorded_at().is_none() {
            self.console.background_connection = Some(old);
        }
        self.forget_replays();
        // When returning to the main group, reuse the connection that was kept open for it.
        let main_connection = self
            .console
            .background_connection
            .take_if(|_| range.is_none());
        self.shared.borrow_mut().live =
            Some(main_connection.unwrap_or_else(|| connect(ctx, range)));
        self.stage.selection = Selection::Nothing;
        // The cluster is the same, so it stays unlocked. Unconfirmed changes were for another group.
        self.lock.pending.clear();
        self.refresh_all_views();
    }
}

impl Shared {
    /// The logs of the selected group in the Ranges view, unless the app's own view has them.
    pub(super) fn range_logs(&mut self) -> Option<Rc<ClusterView>> {
        match &self.live {
            Some(live) if self.shows_ranges => self.remote.logs(live),
            _ => {
                self.remote.disconnect();
                let sharded = self.shows_ranges.then(|| self.sharded())?;
                Some(sharded.state().logs(sharded.focus()))
            }
        }
    }

    /// The feed of the Ranges view if it is open, and otherwise `lines`.
    pub(super) fn with_range_lines(&self, lines: Vec<Line>) -> Vec<Line> {
        match &self.live {
            _ if !self.shows_ranges => lines,
            Some(live) => self.remote.lines(live, lines),
            None => self.sharded().state().lines(),
        }
    }
}

/// A new connection to a range of the live cluster, or to `main`.
pub(super) fn connect(ctx: &Context<App>, range: Option<String>) -> Live {
    Live::connect_with(
        range,
        ctx.link().callback(|()| Msg::LiveStatusChanged),
        ctx.link().callback(|text| Msg::Act(Action::Toast(text))),
    )
}
