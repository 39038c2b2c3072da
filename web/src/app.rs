//! The app: one source of truth for the page, and the only place where actions are carried out.
//!
//! Draws when the event shown, the selection or a mode changes; never per frame.

mod act;
mod console;
mod keyboard;
mod lock;
mod look;
mod overview;
mod pages;
mod panels;
mod parts;
mod place;
mod ranges;
mod refresh;
mod rules;
mod shown;
mod spacetime;
mod taken;
mod wires;

pub use panels::focus;

use crate::action::{Action, Mode, Selection, Theme};
use crate::address::{self, Place};
use crate::driver::{Driver, Undo};
use crate::files::{self, Read};
use crate::frame::{self, Shared};
use crate::hooks;
use crate::host::{self, Host};
use crate::lessons::words::translated;
use crate::live::Live;
use crate::live::bar::Reel;
use crate::media::{self, Media};
use crate::page::Page;
use crate::ranges::Source;
use crate::screen::Screen;
use crate::stage::layout::Layout;
use gloo_timers::callback::{Interval, Timeout};
use raftwerk_sim::{BranchInfo, Timeline};
use raftwerk_wire::view::ClusterView;
use refresh::Pane;
use std::cell::RefCell;
use std::rc::Rc;
use wasm_bindgen::JsCast;
use wasm_bindgen::prelude::Closure;
use web_sys::KeyboardEvent;
use wires::Wires;
use yew::prelude::*;

/// How long a toast stays (milliseconds).
const TOAST: u32 = 6_000;

/// How much room there is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Room {
    /// Panels on both sides.
    Wide,
    /// One panel with tabs.
    Medium,
    /// The same beside a low stage: the logs are among the tabs.
    Low,
    /// A sheet below the stage.
    Narrow,
}

/// The panel shown where there is no room for all.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tab {
    /// What is selected.
    Node,
    /// The logs side by side.
    Logs,
    /// What happened.
    Events,
    /// Clients and keys.
    Kv,
    /// Invariants.
    Checks,
    /// The space-time diagram.
    Time,
}

impl Tab {
    /// What it is called.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Tab::Node => "Node",
            Tab::Logs => "Logs",
            Tab::Events => "Events",
            Tab::Kv => "Clients",
            Tab::Checks => "Checks",
            Tab::Time => "Time",
        }
    }
}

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
    /// The sheet is pulled up or pushed down.
    Sheet,
    /// The settings open or close.
    Settings(bool),
    /// Reduced motion, by the system or by the person.
    Calm(bool),
    /// There is more or less room.
    Room,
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
    /// The real nodes run now, or will not.
    Host(Host),
    /// The line that says so is closed.
    NewsRead,
}

/// A message, shown for a while or until it is closed.
struct Toast {
    text: String,
    undo: Option<Undo>,
    _timer: Option<Timeout>,
}

/// The app.
pub struct App {
    shared: Rc<RefCell<Shared>>,
    /// The live cluster while the playground is shown: what it kept is still there afterwards.
    parked: Option<Live>,
    wires: Wires,
    /// What stands behind the page, and whether a line says how far the real nodes are.
    host: Host,
    news: bool,
    /// The address, whether something has happened since it was written, and whether the run fits.
    bar: address::Bar,
    moved: bool,
    fits: bool,
    /// What the stage shows, as of the last event.
    view: Rc<ClusterView>,
    /// The whole picture, taken at most a few times a second while time runs.
    slow: Pane,
    /// What the panels show: `slow`, each panel in a frame of its own.
    panes: [Pane; refresh::PANES],
    /// How many panels show `slow` already.
    caught_up: usize,
    timeline: Rc<Timeline>,
    reel: Rc<Reel>,
    branches: Rc<Vec<BranchInfo>>,
    hash: AttrValue,
    /// Event shown and last event, as they are printed.
    position: (u64, u64),
    slow_at: f64,
    timeline_at: f64,
    spoken: (u64, f64),
    announce: AttrValue,
    page: Page,
    /// The page and the language that the document was last marked with.
    marks: Option<(Page, &'static str)>,
    /// The run played when a page hid it, and goes on when it is shown again.
    waits: bool,
    mode: Mode,
    selection: Selection,
    unlocked: bool,
    layout: Rc<Layout>,
    move_tool: bool,
    /// Whether a person has chosen values or terms; a lesson begins with its own choice.
    values: Option<bool>,
    /// Counts pushes of the selected node by keys, with the direction of the last.
    pushed: (u32, i8, i8),
    theme: Theme,
    calm: bool,
    room: Room,
    screen: Screen,
    /// Nothing is to be seen on the wall for a while.
    dark: bool,
    tab: Tab,
    /// Whether the space-time diagram is open where it has no tab.
    spacetime: bool,
    /// Whether the screen of ranges is open, and where it gets its cluster.
    ranges: bool,
    source: Rc<Source>,
    /// Whether Live shows its page Data.
    data: bool,
    /// What that page shows, or showed last.
    spot: crate::data::Spot,
    sheet: u8,
    menu: u32,
    ask: Option<(&'static str, &'static str)>,
    /// Whether single characters are keys.
    letters: bool,
    settings: bool,
    sharing: bool,
    /// What a figure of the paper calls the nodes.
    names: Rc<Vec<String>>,
    help: bool,
    /// The nodes chosen for one side of a partition, while the user is choosing.
    picked: Option<Vec<u64>>,
    /// One gesture's changes to a real cluster, waiting for confirmation in a modal dialog.
    pending: Vec<Action>,
    /// Whether the playground's panels are open.
    details: bool,
    toast: Option<Toast>,
    media: Vec<Media>,
    keys: Option<Closure<dyn FnMut(KeyboardEvent)>>,
    _clock: Interval,
}

impl Component for App {
    type Message = Msg;
    type Properties = ();

    fn create(ctx: &Context<Self>) -> App {
        let mut app = App::of(ctx);
        app.set_letters(media::letters());
        app.watch(ctx);
        app.go(ctx, Place::read(), address::was_playing());
        app
    }

    fn update(&mut self, ctx: &Context<Self>, msg: Msg) -> bool {
        self.moved |= !matches!(msg, Msg::Follow | Msg::LiveNews);
        match msg {
            Msg::Act(action) => self.perform(ctx, action),
            Msg::Moved => self.refresh(),
            Msg::LiveNews => {
                self.shared.borrow_mut().live_changed = true;
                return false;
            }
            Msg::Key(event) => return self.key(ctx, &event),
            Msg::Tab(tab) => {
                self.need_details();
                self.tab = tab;
                // On a phone a lesson leaves no room for a panel.
                let lesson = self.shared.borrow().driver.lesson().is_some();
                self.sheet = self.sheet.max(if lesson { 2 } else { 1 });
            }
            Msg::Sheet => self.sheet = (self.sheet + 1) % 3,
            Msg::Settings(open) => {
                self.close();
                self.settings = open;
            }
            Msg::Calm(calm) => {
                self.calm = calm;
                self.shared.borrow_mut().driver.set_calm(calm);
            }
            Msg::Room => self.room = self.measure(),
            Msg::Dark(dark) => self.dark = dark,
            Msg::ToastGone => self.toast = None,
            Msg::Undo(undo) => {
                self.toast = None;
                self.shared.borrow_mut().driver.undo(undo);
                self.jumped();
            }
            Msg::Follow => return self.follow(ctx),
            Msg::Arrived => self.go(ctx, Place::read(), address::was_playing()),
            Msg::File(read) => self.open(ctx, read),
            Msg::Host(host) => (self.host, self.news) = (host, self.page != Page::Story),
            Msg::NewsRead => self.news = false,
        }
        self.follow(ctx);
        true
    }

    fn view(&self, ctx: &Context<Self>) -> Html {
        if !self.page.has_run() {
            return self.reading(ctx);
        }
        if self.ranges && !self.is_large() {
            return self.ranges_page(ctx);
        }
        if self.is_large() {
            return self.shown(ctx);
        }
        if self.mode == Mode::Live {
            return self.console(ctx);
        }
        if self.is_overview() {
            return self.overview(ctx);
        }
        let room = match self.room {
            Room::Wide => "wide",
            Room::Medium => "medium",
            Room::Low => "medium low",
            Room::Narrow => "narrow",
        };
        let sheet = ["peek", "half", "full"][usize::from(self.sheet)];
        translated! {
            <div class={classes!("app", room, format!("sheet-{sheet}"))}>
                <div class="page" inert={self.has_dialog()}>
                { self.top() }
                { self.sharing() }
                { self.banners() }
                <main>
                    if self.room == Room::Wide { { self.left(ctx) } }
                    <section class="center">
                        { self.notice() }
                        if !self.is_lesson_aside() { { self.lesson() } }
                        { self.stage_and_time() }
                        if matches!(self.room, Room::Wide | Room::Medium) && !self.view.nodes.is_empty() {
                            { self.logs() }
                        }
                    </section>
                    { self.right(ctx) }
                </main>
                <footer>{ self.time() }</footer>
                </div>
                { self.above(ctx) }
            </div>
        }
    }

    fn rendered(&mut self, _: &Context<Self>, _: bool) {
        self.mark();
        if let Some((op, field)) = self.ask.take() {
            panels::ask(op, field);
        }
    }
}

impl App {
    /// An app that has shown nothing yet.
    fn of(ctx: &Context<Self>) -> App {
        let mut driver = Driver::new(address::first_run());
        driver.skip_first_election();
        let view = driver.view();
        let shared = Rc::new(RefCell::new(Shared::new(driver, Mode::Playground)));
        let source = shared.borrow().ranges.clone();
        hooks::install(&shared);
        frame::start(shared.clone(), ctx.link().callback(|()| Msg::Moved));
        let theme = media::stored_theme();
        media::set_theme(theme);
        let host = Host::now();
        App {
            host,
            news: !host.has_live() && host != Host::Site,
            wires: Wires::new(ctx, &shared),
            shared,
            parked: None,
            bar: address::Bar::default(),
            moved: false,
            fits: true,
            view,
            slow: Pane::default(),
            panes: Default::default(),
            caught_up: 0,
            timeline: Rc::default(),
            reel: Rc::default(),
            branches: Rc::default(),
            hash: AttrValue::default(),
            position: (0, 0),
            slow_at: f64::MIN,
            timeline_at: f64::MIN,
            spoken: (0, 0.0),
            announce: AttrValue::default(),
            page: Page::Workbench,
            marks: None,
            waits: false,
            mode: Mode::Playground,
            selection: Selection::Nothing,
            unlocked: false,
            layout: Rc::default(),
            move_tool: false,
            values: None,
            pushed: (0, 0, 0),
            theme,
            calm: false,
            room: Room::Wide,
            screen: Screen::read(),
            dark: false,
            tab: Tab::Node,
            spacetime: false,
            ranges: false,
            source,
            data: false,
            spot: Default::default(),
            sheet: 1,
            menu: 0,
            ask: None,
            letters: true,
            settings: false,
            sharing: false,
            names: Rc::default(),
            help: false,
            picked: None,
            pending: Vec::new(),
            details: overview::stored_details(),
            toast: None,
            media: Vec::new(),
            keys: None,
            // At the pace of the pause itself, a change could wait for two of them.
            _clock: Interval::new(address::PAUSE / 4, {
                let link = ctx.link().clone();
                move || link.send_message(Msg::Follow)
            }),
        }
    }

    fn members(&self) -> Vec<u64> {
        self.view.nodes.iter().map(|card| card.id).collect()
    }

    /// Listens to keys, media queries, other addresses, the server and files.
    fn watch(&mut self, ctx: &Context<Self>) {
        let link = ctx.link().clone();
        let keys = Closure::<dyn FnMut(KeyboardEvent)>::new(move |event: KeyboardEvent| {
            link.send_message(Msg::Key(event));
        });
        if let Some(document) = web_sys::window().and_then(|window| window.document()) {
            let _ =
                document.add_event_listener_with_callback("keydown", keys.as_ref().unchecked_ref());
        }
        self.keys = Some(keys);
        address::watch(ctx.link().callback(|()| Msg::Arrived));
        host::watch(ctx.link().callback(Msg::Host));
        files::accept(&self.wires.file);
        let room = ctx.link().callback(|_: bool| Msg::Room);
        let queries = [
            ("(min-width: 1200px)", room.clone()),
            ("(min-width: 768px)", room.clone()),
            (
                "(prefers-reduced-motion: reduce)",
                ctx.link().callback(Msg::Calm),
            ),
            (
                "(min-width: 640px) and (max-width: 1199px) and (max-height: 560px)",
                room,
            ),
        ];
        self.media = queries
            .into_iter()
            .filter_map(|(query, on)| Media::watch(query, on))
            .collect();
        self.room = self.measure();
        self.calm = self.media.get(2).is_some_and(Media::matches);
        self.shared.borrow_mut().driver.set_calm(self.calm);
    }

    fn measure(&self) -> Room {
        if self.media.get(3).is_some_and(Media::matches) {
            return Room::Low;
        }
        match (self.media.first(), self.media.get(1)) {
            (Some(wide), _) if wide.matches() => Room::Wide,
            (_, Some(medium)) if medium.matches() => Room::Medium,
            (None, _) => Room::Wide,
            _ => Room::Narrow,
        }
    }
}
