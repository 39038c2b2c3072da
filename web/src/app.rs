//! The root component. It owns the UI state and performs every [`Action`].
//!
//! Each module defines its part of the state, and `views` renders it. The app renders when an event
//! happens or the user acts; animation belongs to the frame loop.

mod act;
mod export;
mod feed;
mod keyboard;
mod lock;
mod overlays;
mod panels;
mod parts;
mod place;
mod preferences;
mod ranges;
mod replay;
mod router;
mod rules;
mod spacetime;
mod stage;
mod views;
mod wires;

pub use panels::focus;

use crate::action::{Action, Faults};
use crate::address::{self, Place};
use crate::cluster::{Capabilities, Cluster};
use crate::driver::{Driver, Undo};
use crate::files::{self, Read};
use crate::frame::{self, Shared};
use crate::hooks;
use crate::host::{self, Host};
use crate::live::replay::{AtEnd, Replay, ReplayError};
use crate::page::Page;
use feed::Feed;
use gloo_timers::callback::Interval;
use lock::Lock;
use overlays::Overlays;
use panels::{Panels, Tab};
use preferences::Preferences;
use replay::Replays;
use router::Router;
use stage::StageState;
use std::cell::RefCell;
use std::rc::Rc;
use views::ConsoleState;
use web_sys::KeyboardEvent;
use wires::Wires;
use yew::prelude::*;

/// What happens to the app.
pub enum Msg {
    /// A person asks for something.
    Act(Action),
    /// An event happened, or the live picture changed.
    Moved,
    /// The live source has news.
    LiveNews,
    /// A key.
    Key(KeyboardEvent),
    /// Another panel.
    Tab(Tab),
    /// The settings open or close.
    Settings(bool),
    /// Reduced motion, by the system or by the person.
    Calm(bool),
    /// The window has become as narrow as a phone, or wider.
    Narrow(bool),
    /// The wall is dark, or not.
    Dark(bool),
    /// The toast has been read, or undone.
    ToastGone,
    /// Undo the branch that was just begun.
    Undo(Undo),
    /// The address is to follow what is shown.
    Follow,
    /// Another address: *Back*, *Forward*, or one that was typed.
    Arrived,
    /// A file was opened.
    File(Read),
    /// A replay is ready. The number is that of its request.
    Replay(u64, AtEnd, Result<Rc<Replay>, ReplayError>),
    /// The real nodes run now, or will not.
    Host(Host),
    /// The line that says so is closed.
    NewsRead,
}

pub struct App {
    shared: Rc<RefCell<Shared>>,
    wires: Wires,
    host: Host,
    router: Router,
    prefs: Preferences,
    feed: Feed,
    stage: StageState,
    panels: Panels,
    console: ConsoleState,
    replays: Replays,
    lock: Lock,
    overlays: Overlays,
}

impl Component for App {
    type Message = Msg;
    type Properties = ();

    fn create(ctx: &Context<Self>) -> App {
        let (prefs, host) = (Preferences::load(ctx), Host::now());
        let mut driver = Driver::new(address::first_run());
        driver.skip_first_election();
        driver.set_calm(prefs.calm);
        let shared = Rc::new(RefCell::new(Shared::new(driver)));
        let mut app = App {
            wires: Wires::new(ctx, &shared),
            shared,
            host,
            router: Router::new(),
            prefs,
            feed: Feed::default(),
            stage: StageState::default(),
            panels: Panels::load(),
            console: ConsoleState::default(),
            replays: Replays::load(),
            lock: Lock::default(),
            overlays: Overlays::default(),
        };
        app.overlays.news = !host.has_live() && host != Host::Site;
        app.subscribe(ctx);
        app.go(ctx, Place::read(), address::was_playing());
        app
    }

    fn update(&mut self, ctx: &Context<Self>, msg: Msg) -> bool {
        self.router.moved |= !matches!(msg, Msg::Follow | Msg::LiveNews);
        match msg {
            Msg::Act(action) => self.perform(ctx, action),
            Msg::Moved => self.refresh(),
            Msg::LiveNews => {
                self.shared.borrow_mut().live_changed = true;
                return false;
            }
            Msg::Key(event) => return self.key(ctx, &event),
            Msg::Tab(tab) => self.open_tab(tab),
            Msg::Settings(open) => {
                self.overlays.close_popovers();
                self.overlays.settings = open;
            }
            Msg::Calm(calm) => {
                self.prefs.calm = calm;
                self.shared.borrow_mut().driver.set_calm(calm);
            }
            Msg::Narrow(narrow) => self.prefs.narrow = narrow,
            Msg::Dark(dark) => self.overlays.dark = dark,
            Msg::ToastGone => self.overlays.toast = None,
            Msg::Undo(undo) => {
                self.overlays.toast = None;
                self.shared.borrow_mut().playback_mut().undo(undo);
                self.jumped();
            }
            Msg::Follow => return self.follow(ctx),
            Msg::Arrived => self.go(ctx, Place::read(), address::was_playing()),
            Msg::File(read) => self.open(ctx, read),
            Msg::Replay(request, at_end, replay) => self.on_replay(ctx, request, at_end, replay),
            Msg::Host(host) => {
                (self.host, self.overlays.news) = (host, self.router.page != Page::Story)
            }
            Msg::NewsRead => self.overlays.news = false,
        }
        self.follow(ctx);
        true
    }

    fn view(&self, ctx: &Context<Self>) -> Html {
        self.render(ctx)
    }

    fn rendered(&mut self, _: &Context<Self>, _: bool) {
        self.router.mark_document();
        self.panels.rendered();
    }
}

impl App {
    /// Connects the app to its event sources for the lifetime of the page.
    fn subscribe(&self, ctx: &Context<Self>) {
        let link = ctx.link().clone();
        hooks::install(&self.shared);
        frame::start(self.shared.clone(), link.callback(|()| Msg::Moved));
        keyboard::watch(link.callback(Msg::Key));
        address::watch(link.callback(|()| Msg::Arrived));
        host::watch(link.callback(Msg::Host));
        files::accept(&self.wires.file);
        // Polling once per pause could delay a URL update by two pauses.
        Interval::new(address::PAUSE / 4, move || link.send_message(Msg::Follow)).forget();
    }

    fn caps(&self) -> Capabilities {
        self.shared.borrow().cluster().capabilities()
    }

    fn faults(&self) -> Faults {
        let shared = self.shared.borrow();
        match &shared.live {
            // The buttons also work during a replay, which they close.
            Some(live) => live.supported_faults(),
            None => shared.cluster().supported_faults(),
        }
    }

    fn is_past(&self) -> bool {
        self.shared.borrow().cluster().is_past()
    }

    fn members(&self) -> Vec<u64> {
        self.feed.view.nodes.iter().map(|card| card.id).collect()
    }

    fn playing(&self) -> bool {
        self.shared.borrow().playback().is_running()
    }

    fn refresh(&mut self) {
        self.refresh_ranges();
        self.refresh_console();
        self.feed.refresh(&mut self.shared.borrow_mut());
    }
}
