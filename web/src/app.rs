//! The root component. It owns the UI state and performs every [`Action`].
//!
//! Each module defines its part of the state, and `views` renders it. The app renders when an event
//! happens or the user acts; animation belongs to the frame loop.

mod callbacks;
pub mod debug_api;
mod decision;
mod default_actions;
pub mod display_mode;
mod execute;
mod export;
mod feed;
pub mod files;
pub mod frame_loop;
pub mod help;
mod hidden_runs;
mod keyboard;
mod links;
mod lock;
pub mod media;
mod overlays;
mod panels;
mod preferences;
mod ranges;
mod replay;
mod router;
mod rules;
pub mod settings;
pub mod share;
mod shared_parts;
mod spacetime;
mod stage;
pub mod topbar;
pub mod url_state;
mod views;

use crate::model::action::{Action, FaultSupport};
use crate::model::cluster::{Capabilities, Cluster, Undo};
use crate::model::page::{DisplayMode, Page};
use crate::model::setup;
use crate::panels::spacetime::Diagram;
use crate::source::host::{self, Host};
use crate::source::live::replay::{AtEnd, Replay, ReplayError};
use crate::source::simulated::Driver;
use callbacks::Callbacks;
use decision::Decisions;
use feed::Feed;
use files::OpenResult;
use frame_loop::Shared;
use gloo_timers::callback::Interval;
use lock::Lock;
use overlays::Overlays;
use panels::{Panels, Tab};
use preferences::Preferences;
use raftwerk_sim::Recording;
use replay::Replays;
use router::Router;
use stage::StageState;
use std::cell::RefCell;
use std::rc::Rc;
use url_state::{EntryState, UrlState};
use views::ConsoleState;
use web_sys::KeyboardEvent;
use yew::prelude::*;

/// The messages that update the root component.
pub enum Msg {
    /// The user requested an action.
    Act(Action),
    /// A simulated event ran, or the live cluster's state changed.
    ClusterChanged,
    /// The live connection has an update.
    LiveStatusChanged,
    /// The space-time diagram has received input, or its colors have changed.
    DiagramChanged,
    /// A key was pressed.
    Key(KeyboardEvent),
    /// The user selected a tab of the side card.
    Tab(Tab),
    /// Opens (true) or closes the Settings popover.
    Settings(bool),
    /// The system or the user changed the reduced-motion preference.
    ReducedMotion(bool),
    /// Whether the window is now as narrow as a phone.
    Narrow(bool),
    /// Blanks (true) or restores the screen during a presentation.
    Blank(bool),
    DismissToast,
    /// Undoes the branch that the last action created.
    Undo(Undo),
    /// Updates the URL if it is stale.
    SyncUrl,
    /// The user navigated with Back or Forward, or edited the URL.
    UrlChanged,
    /// A file was opened.
    File(OpenResult),
    /// A replay has loaded or failed. The number identifies the request.
    Replay(u64, AtEnd, Result<Rc<Replay>, ReplayError>),
    /// The host's status changed: its real nodes have started, or failed to.
    Host(Host),
    DismissHostNotice,
}

/// The root component.
pub struct App {
    /// The simulator and the live connection, which the frame loop also updates.
    shared: Rc<RefCell<Shared>>,
    callbacks: Callbacks,
    /// The kind of server that serves the UI.
    host: Host,
    router: Router,
    prefs: Preferences,
    /// Snapshots of the displayed cluster, for rendering.
    feed: Feed,
    /// The state of the stage, which is the main drawing of nodes and messages.
    stage: StageState,
    panels: Panels,
    /// The state of the live cluster's tabs.
    console: ConsoleState,
    /// The user's own run, while the playground shows a copy of a range in its place.
    own_run: Option<Recording>,
    replays: Replays,
    decisions: Decisions,
    /// Guards a real cluster against accidental changes.
    lock: Lock,
    overlays: Overlays,
}

impl Component for App {
    type Message = Msg;
    type Properties = ();

    fn create(ctx: &Context<Self>) -> App {
        let prefs = Preferences::load(ctx);
        let host = Host::current();
        let mut driver = Driver::new(setup::default_setup());
        driver.skip_first_election();
        driver.set_reduced_motion(prefs.reduced_motion);
        let diagram = Diagram::new(ctx.link().callback(|()| Msg::DiagramChanged));
        let on_change = ctx.link().callback(|()| Msg::ClusterChanged);
        let shared = Rc::new(RefCell::new(Shared::new(driver, diagram, on_change)));
        let mut app = App {
            callbacks: Callbacks::new(ctx, &shared),
            shared,
            host,
            router: Router::new(),
            prefs,
            feed: Feed::default(),
            stage: StageState::default(),
            panels: Panels::load(),
            console: ConsoleState::default(),
            own_run: None,
            replays: Replays::load(),
            decisions: Decisions::default(),
            lock: Lock::default(),
            overlays: Overlays::default(),
        };
        // The notice says why there is no cluster, such as a build that is still running.
        app.overlays.host_notice = host.is_play_without_cluster();
        app.subscribe(ctx);
        default_actions::install();
        let entry = EntryState::read();
        if let Some(entry) = &entry {
            app.restore_hidden_runs(entry);
        }
        app.open_url_state(ctx, UrlState::read(), entry);
        app.announce_replaced_cluster(ctx);
        app
    }

    fn update(&mut self, ctx: &Context<Self>, msg: Msg) -> bool {
        let needs_render = self.handle_message(ctx, msg);
        frame_loop::schedule(&self.shared);
        needs_render
    }

    fn view(&self, ctx: &Context<Self>) -> Html {
        self.render(ctx)
    }

    fn rendered(&mut self, _: &Context<Self>, _: bool) {
        self.router.sync_document();
        self.panels.rendered();
        self.decisions.rendered();
        self.shared.borrow_mut().on_rendered();
        frame_loop::schedule(&self.shared);
    }
}

impl App {
    /// Returns whether to render.
    fn handle_message(&mut self, ctx: &Context<Self>, msg: Msg) -> bool {
        // Almost any message may change the state that the URL encodes.
        self.router.is_url_stale |= !matches!(
            msg,
            Msg::SyncUrl | Msg::LiveStatusChanged | Msg::DiagramChanged
        );
        match msg {
            Msg::Act(action) => self.perform(ctx, action),
            Msg::ClusterChanged => self.refresh(),
            Msg::LiveStatusChanged => {
                let renders_now = self.shared.borrow_mut().on_live_update();
                return renders_now && self.handle_message(ctx, Msg::ClusterChanged);
            }
            Msg::DiagramChanged => {
                self.shared.borrow_mut().is_diagram_stale = true;
                return false;
            }
            // A shortcut could copy or export what the form hides.
            Msg::Key(_) if self.needs_sign_in() => return false,
            Msg::Key(event) => return self.on_key(ctx, &event),
            Msg::Tab(tab) => self.open_tab(tab),
            Msg::Settings(open) => {
                self.overlays.close_popovers();
                self.overlays.settings = open;
            }
            Msg::ReducedMotion(enabled) => {
                self.prefs.reduced_motion = enabled;
                self.shared.borrow_mut().driver.set_reduced_motion(enabled);
            }
            Msg::Narrow(narrow) => self.prefs.narrow = narrow,
            Msg::Blank(blank) => self.overlays.blank = blank,
            Msg::DismissToast => self.overlays.toast = None,
            Msg::Undo(undo) => {
                self.overlays.toast = None;
                self.shared.borrow_mut().playback_mut().undo(undo);
                self.refresh_all_views();
            }
            Msg::SyncUrl => return self.sync_url(ctx),
            Msg::UrlChanged => self.open_url_state(ctx, UrlState::read(), EntryState::read()),
            Msg::File(result) => self.open_file(ctx, result),
            Msg::Replay(request, at_end, replay) => self.on_replay(ctx, request, at_end, replay),
            Msg::Host(host) => {
                self.host = host;
                self.overlays.host_notice = self.router.page != Page::Story;
            }
            Msg::DismissHostNotice => self.overlays.host_notice = false,
        }
        self.leave_unavailable_range(ctx);
        self.sync_url(ctx);
        true
    }

    /// Connects the app to its event sources for the lifetime of the page.
    fn subscribe(&self, ctx: &Context<Self>) {
        let link = ctx.link().clone();
        debug_api::install(&self.shared);
        keyboard::watch(link.callback(Msg::Key));
        crate::pages::learn::decision::guard_double_clicks();
        url_state::watch(link.callback(|()| Msg::UrlChanged));
        host::watch(link.callback(Msg::Host));
        export::watch_printing(link.clone());
        files::accept(&self.callbacks.file);
        // URL updates are rate-limited. A timer with the same period could fire just too early and
        // then have to wait for another full period, so this timer fires four times as often.
        Interval::new(url_state::MIN_UPDATE_INTERVAL_MS / 4, move || {
            link.send_message(Msg::SyncUrl)
        })
        .forget();
    }

    /// What the displayed cluster supports.
    fn caps(&self) -> Capabilities {
        self.shared.borrow().cluster().capabilities()
    }

    /// The faults that the user can inject.
    fn faults(&self) -> FaultSupport {
        let shared = self.shared.borrow();
        match &shared.live {
            // Ask the live cluster even while a slow-motion replay is shown in its place. The fault
            // buttons stay enabled then, and pressing one closes the replay.
            Some(live) => live.supported_faults(),
            None => shared.cluster().supported_faults(),
        }
    }

    /// Whether a live cluster is shown at an earlier time, and so is read-only.
    fn is_past(&self) -> bool {
        self.shared.borrow().cluster().is_past()
    }

    fn members(&self) -> Vec<u64> {
        self.feed.view.nodes.iter().map(|card| card.id).collect()
    }

    fn playing(&self) -> bool {
        self.shared.borrow().playback().is_running()
    }

    /// Updates the cached views from the displayed cluster.
    fn refresh(&mut self) {
        self.refresh_ranges();
        self.refresh_console();
        self.shared.borrow().sync_layer_clock();
        self.feed.is_figure = self.router.display_mode != DisplayMode::Normal;
        self.feed.refresh(&mut self.shared.borrow_mut());
    }
}
