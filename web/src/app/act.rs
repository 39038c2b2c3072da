//! Carrying out actions, on the playground's history or on the live cluster.

use super::ranges::connect;
use super::{App, Room, Tab};
use crate::action::{Action, Course, Faults, Mode, Selection};
use crate::driver::Driver;
use crate::files;
use crate::frame::Shared;
use crate::keys;
use crate::lessons;
use crate::live::{Arrival, Live};
use crate::media;
use crate::page::Page;
use crate::replicas;
use crate::screen::Screen;
use raftwerk_sim::{Intervention, Setup};
use std::rc::Rc;
use yew::prelude::*;

/// How many syncs a lying disk has in its cache: the write of a client and one more.
const LIES: u32 = 2;

impl App {
    /// Carries out an action that has passed the lock in [`App::perform`].
    pub(super) fn execute(&mut self, ctx: &Context<Self>, action: Action) {
        match action {
            _ if self.act_on_ranges(ctx, &action) => {}
            Action::Mode(mode) => self.visit_source(ctx, mode),
            Action::Visit(page) => self.visit(ctx, page),
            Action::Language(code) => {
                lessons::words::choose(code);
                self.jumped();
            }
            Action::Select(selection) => self.select(selection),
            Action::Do(what) => self.intervene(ctx, &what),
            Action::NewRun {
                nodes,
                seed,
                clients,
            } => {
                let mut setup = Setup::playground(nodes, seed);
                setup.clients = clients;
                {
                    let shared = self.shared.borrow();
                    let now = shared.driver.history().setup();
                    (setup.switches, setup.disk.lies) = (now.switches, now.disk.lies);
                    setup = setup.with_autopilot(now.autopilot.map(|policy| policy.target));
                    if now.nodes != nodes {
                        self.layout = Rc::default();
                    }
                }
                self.begin(ctx, setup);
            }
            Action::Lies(on) => {
                let mut setup = self.shared.borrow().driver.history().setup().clone();
                setup.disk.lies = if on { LIES } else { 0 };
                self.begin(ctx, setup);
            }
            Action::Lesson(course) => self.teach(ctx, course),
            Action::KeepRules => self.keep_rules(ctx),
            Action::Autopilot(wanted) => {
                let setup = self.shared.borrow().driver.history().setup().clone();
                self.begin(ctx, setup.with_autopilot(wanted));
            }
            Action::Switches(switches) => {
                let setup = self.shared.borrow().driver.setup_with(switches);
                self.begin(ctx, setup);
                self.shared.borrow_mut().driver.skip_first_election();
                self.jumped();
            }
            Action::Unlock(true) => self.unlocked = true,
            Action::Unlock(false) => self.lock(),
            Action::Confirm => self.confirm(ctx),
            Action::StartLoad => crate::console::drill::start_load(),
            Action::Details(open) => self.set_details(open),
            Action::Place { node, at } => Rc::make_mut(&mut self.layout).put(node, at),
            Action::Ring => self.layout = Rc::default(),
            Action::MoveTool(on) => self.move_tool = on,
            Action::Values(on) => self.values = Some(on),
            Action::Theme(theme) => {
                self.theme = theme;
                media::set_theme(theme);
            }
            Action::Letters(on) => {
                self.set_letters(on);
                media::set_letters(on);
                self.jumped();
            }
            Action::SpaceTime => self.toggle_spacetime(),
            Action::Ranges(open) => self.show_ranges(ctx, open),
            Action::LivePage(page) => self.turn_to(ctx, page),
            Action::Browse(spot) => self.browse(ctx, spot),
            Action::Group(name) => self.show_group(ctx, name),
            Action::Show(screen) => self.show(ctx, screen),
            Action::Export(what) => self.export(ctx, what),
            Action::ShowHelp(on) => self.help = on,
            Action::Pick(nodes) => self.picked = nodes.filter(|_| self.faults() != Faults::None),
            Action::Escape => self.escape(),
            Action::Share(open) => self.share(open),
            Action::CopyLink => self.copy_link(),
            Action::Remark(text) => {
                let done = self.shared.borrow_mut().driver.remark(&text);
                if let Err(why) = done {
                    self.say(ctx, why, None);
                }
            }
            Action::SaveRun => {
                let recording = self.shared.borrow().driver.recording();
                if files::save(&recording).is_none() {
                    self.say(ctx, "The browser refuses to save files.".to_string(), None);
                }
            }
            Action::Toast(text) => self.say(ctx, text, None),
            time => self.travel(ctx, time),
        }
    }

    /// Actions about time.
    fn travel(&mut self, ctx: &Context<Self>, action: Action) {
        if self.mode == Mode::Live {
            let arrival = match &self.shared.borrow().live {
                Some(live) => live.travel(&action),
                None => return,
            };
            return match arrival {
                Arrival::Elsewhere => {
                    // What was said about the past is over with it.
                    self.toast = self.toast.take().filter(|_| self.is_past());
                    self.jumped();
                }
                Arrival::Nowhere(why) => self.say(ctx, why.to_string(), None),
                Arrival::NotTime => {}
            };
        }
        let next = action == Action::NextLandmark;
        let (stepped, found) = travel(&mut self.shared.borrow_mut(), action);
        if stepped {
            self.jumped();
        }
        if next && !found {
            let text = "Nothing interesting happens in the next 10 s.";
            self.say(ctx, text.to_string(), None);
        }
    }

    pub(super) fn select(&mut self, selection: Selection) {
        if matches!(selection, Selection::Entry { .. }) {
            self.need_details();
        }
        self.selection = selection;
        self.close();
        self.choose_message();
        if self.room != Room::Wide || self.mode == Mode::Live {
            match selection {
                Selection::Nothing => {}
                Selection::Client(_) => self.tab = Tab::Kv,
                _ => self.tab = Tab::Node,
            }
        }
    }

    /// The fields of a selected message belong to the picture of the stage.
    fn choose_message(&mut self) {
        let message = match self.selection {
            Selection::Message(id) => Some(id),
            _ => None,
        };
        self.shared.borrow_mut().driver.choose(message);
        if self.mode == Mode::Playground && !self.ranges {
            self.view = replicas::shown().view(self.shared.borrow().driver.view());
        }
    }

    /// Carries out what a reader does with lessons.
    fn teach(&mut self, ctx: &Context<Self>, course: Course) {
        match course {
            Course::Begin(_) => {
                self.leave(ctx);
                // Whoever took a lesson to the workbench stays there for the next one.
                let stays = self.page == Page::Workbench && !self.ranges && self.teaches();
                self.turn(ctx, if stays { Page::Workbench } else { Page::Figure });
                (self.selection, self.values) = (Selection::Nothing, None);
                (self.toast, self.layout) = (None, Rc::default());
            }
            Course::Leave if self.page == Page::Figure => return self.visit(ctx, Page::Lessons),
            _ => {}
        }
        let outcome = self.shared.borrow_mut().driver.follow(&course);
        self.names = Rc::new(self.shared.borrow().driver.names());
        if let Err(why) = outcome {
            self.say(ctx, why, None);
        }
        self.jumped();
    }

    pub(super) fn set_mode(&mut self, ctx: &Context<Self>, mode: Mode) {
        // An article, or a page that no cluster serves, has no server to ask.
        let alone = self.screen == Screen::Article || !self.host.has_live();
        if mode == self.mode || alone && mode == Mode::Live {
            return;
        }
        self.observe(ctx, None);
        self.mode = mode;
        lessons::words::set_live(mode == Mode::Live);
        self.news &= mode != Mode::Live;
        (self.data, self.tab) = match mode {
            Mode::Live => (false, Tab::Events),
            Mode::Playground => (false, Tab::Node),
        };
        self.selection = Selection::Nothing;
        self.lock();
        {
            let mut shared = self.shared.borrow_mut();
            shared.mode = mode;
            let known = |live: &Live| live.status().total > 0 && live.taken().is_none();
            shared.live = match mode {
                Mode::Playground => {
                    self.parked = shared.live.take().filter(known).or(self.parked.take());
                    None
                }
                Mode::Live => Some(self.parked.take().unwrap_or_else(|| connect(ctx, None))),
            };
        }
        self.jumped();
    }

    fn intervene(&mut self, ctx: &Context<Self>, what: &Intervention) {
        let outcome = match self.mode {
            Mode::Playground => {
                let (replicas, driver) = (replicas::shown(), &mut self.shared.borrow_mut().driver);
                let done = |what| driver.act(what).map_err(|why| replicas.text(&why));
                replicas.deed(what).and_then(done)
            }
            Mode::Live => match &self.shared.borrow().live {
                Some(live) => live.act(what).map(|()| None),
                None => Err("There is no cluster.".to_string()),
            },
        };
        match outcome {
            // The lesson itself says so, and offers the way back.
            Ok(Some(_)) if self.is_large() && self.teaches() => {}
            Ok(Some(undo)) => {
                let from = undo.time as f64 / 1e6;
                let text = format!("New branch from {from:.3} s \u{2013} old future kept");
                self.say(ctx, text, Some(undo));
            }
            Ok(None) => {}
            Err(why) => self.say(ctx, why, None),
        }
        self.jumped();
    }

    pub(super) fn begin(&mut self, ctx: &Context<Self>, setup: Setup) {
        self.leave(ctx);
        // The settings stay open, so that several can be changed.
        if self.page != Page::Workbench {
            self.turn(ctx, Page::Workbench);
        }
        (self.names, self.picked) = (Rc::default(), None);
        self.shared.borrow_mut().driver.restart(setup);
        self.selection = Selection::Nothing;
        self.toast = None;
        self.jumped();
    }

    /// Closes what hangs below the top bar.
    pub(super) fn close(&mut self) {
        (self.settings, self.sharing) = (false, false);
    }

    /// Leaves one thing at a time.
    fn escape(&mut self) {
        if self.help {
            self.help = false;
        } else if !self.pending.is_empty() {
            self.pending.clear();
        } else if self.picked.is_some() {
            self.picked = None;
        } else if self.screen == Screen::Wall {
            (self.screen, self.dark, self.toast) = (Screen::Desk, false, None);
        } else if self.settings || self.sharing {
            self.close();
        } else if self.toast.is_some() {
            self.toast = None;
        } else if self.move_tool {
            self.move_tool = false;
        } else {
            self.select(Selection::Nothing);
        }
    }

    /// Whether single characters are keys, from now on.
    pub fn set_letters(&mut self, on: bool) {
        self.letters = on;
        keys::print_letters(on);
    }

    /// The place in time changed without playing: everything is taken anew.
    pub fn jumped(&mut self) {
        self.slow_at = f64::MIN;
        self.timeline_at = f64::MIN;
        {
            let mut shared = self.shared.borrow_mut();
            shared.touch();
            let now = shared.now();
            shared.layer.0.borrow_mut().set_now(now);
        }
        self.refresh();
    }
}

/// Travels through the playground's history. Returns whether the picture changed, and whether there
/// was anywhere to go.
fn travel(shared: &mut Shared, action: Action) -> (bool, bool) {
    let driver = &mut shared.driver;
    let pause_and = |driver: &mut Driver, step: fn(&mut Driver) -> bool| {
        driver.play(false);
        (true, step(driver))
    };
    match action {
        Action::Back => return pause_and(driver, Driver::back),
        Action::Forward => return pause_and(driver, Driver::forward),
        Action::PreviousLandmark => return pause_and(driver, Driver::previous_landmark),
        Action::NextLandmark => return pause_and(driver, Driver::next_landmark),
        Action::Seek(position) => {
            driver.play(false);
            driver.seek(position);
        }
        // The text at the start takes time to read, so the clock stays paused.
        Action::Start => {
            driver.play(false);
            driver.seek(0);
        }
        Action::End => driver.seek_end(),
        Action::BackTime => driver.shift(-10_000.0),
        Action::ForwardTime => driver.shift(10_000.0),
        Action::Branch(branch) => driver.switch(branch),
        Action::SeekTime(time) => {
            shared.seek = Some(time);
            return (false, true);
        }
        other => {
            set(driver, &other);
            // What stands still is shown as it is, not as it was a moment ago.
            return (matches!(other, Action::TogglePlay | Action::Play(_)), true);
        }
    }
    (true, true)
}

/// Settings of the driver that change nothing in the run.
fn set(driver: &mut Driver, action: &Action) {
    match action {
        Action::TogglePlay => {
            let on = !driver.playing();
            driver.play(on);
        }
        Action::Play(on) => driver.play(*on),
        Action::Speed(notch) => driver.set_notch(*notch),
        Action::QuietSkip(on) => driver.set_quiet_skip(*on),
        _ => {}
    }
}
