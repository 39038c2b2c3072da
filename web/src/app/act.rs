//! Carrying out actions, on the playground's history or on the live cluster.

use super::views::View;
use super::{App, Tab};
use crate::action::{Action, Course, Faults, Selection};
use crate::driver::Undo;
use crate::live::Arrival;
use crate::page::Page;
use crate::replicas;
use crate::screen::Screen;
use crate::text::{self, t};
use raftwerk_sim::{Action as SimAction, Setup};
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
                text::choose(code);
                self.shared.borrow_mut().driver.refresh();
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
                    setup.paper_log = now.paper_log;
                    setup = setup.with_autopilot(now.autopilot.map(|policy| policy.target));
                    if now.nodes != nodes {
                        self.stage.layout = Rc::default();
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
            Action::Unlock(true) => self.lock.unlocked = true,
            Action::Unlock(false) => self.lock.engage(),
            Action::Confirm => self.confirm(ctx),
            Action::StartLoad => crate::console::drill::start_load(),
            Action::Replay(action) => self.control_replay(ctx, action),
            Action::Inspect => self.open_tab(Tab::Inspect),
            Action::Place { node, at } => Rc::make_mut(&mut self.stage.layout).put(node, at),
            Action::Ring => self.stage.layout = Rc::default(),
            Action::MoveTool(on) => self.stage.move_tool = on,
            Action::Theme(theme) => self.prefs.set_theme(theme),
            Action::Letters(on) => {
                self.prefs.set_letters(on);
                self.jumped();
            }
            Action::SpaceTime => self.toggle_spacetime(),
            Action::Ranges(open) => self.show_ranges(ctx, open),
            Action::LivePage(page) => self.turn_to(ctx, page),
            Action::Browse(spot) => self.browse(ctx, spot),
            Action::Group(name) => self.show_group(ctx, name),
            Action::Show(screen) => self.show(ctx, screen),
            Action::Export(what) => self.export(ctx, what),
            Action::ShowHelp(on) => {
                self.overlays.close_popovers();
                self.overlays.help = on;
            }
            Action::Pick(nodes) => {
                self.stage.picked = nodes.filter(|_| self.faults() != Faults::None)
            }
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
                if let Err(why) = self.save() {
                    self.say(ctx, why, None);
                }
            }
            Action::Toast(text) => self.say(ctx, text, None),
            time => self.travel(ctx, time),
        }
    }

    /// Performs a playback action.
    fn travel(&mut self, ctx: &Context<Self>, action: Action) {
        if let Action::SeekTime(time) = action
            && self.caps().replay
        {
            // Replaying is expensive, so scrubbing seeks once per frame.
            self.shared.borrow_mut().seek = Some(time);
            return;
        }
        let was_past = self.is_past();
        let arrival = self.shared.borrow_mut().cluster_mut().navigate(&action);
        match arrival {
            Arrival::Nowhere(why) => self.say(ctx, why.to_string(), None),
            // A message about the past no longer applies.
            Arrival::Elsewhere if was_past && !self.is_past() => self.overlays.toast = None,
            Arrival::Elsewhere => {}
            Arrival::NotTime => return,
        }
        self.jumped();
    }

    pub(super) fn select(&mut self, selection: Selection) {
        self.stage.selection = selection;
        self.overlays.close_popovers();
        self.choose_message();
        // Nodes, links and messages have a menu on the stage.
        match selection {
            Selection::Nothing => {}
            Selection::Client(_) => self.open_tab(Tab::Clients),
            Selection::Entry { .. } => self.open_tab(Tab::Inspect),
            _ if self.current_view() == View::Console => self.open_tab(Tab::Inspect),
            _ => {}
        }
    }

    /// The fields of a selected message belong to the picture of the stage.
    fn choose_message(&mut self) {
        let message = match self.stage.selection {
            Selection::Message(id) => Some(id),
            _ => None,
        };
        self.shared.borrow_mut().driver.choose(message);
        if self.caps().replay && !self.router.ranges {
            self.feed.view = replicas::shown().view(self.shared.borrow().driver.view());
        }
    }

    /// Carries out what a reader does with lessons.
    fn teach(&mut self, ctx: &Context<Self>, course: Course) {
        match course {
            Course::Begin(_) => {
                self.leave(ctx);
                // Whoever took a lesson to the workbench stays there for the next one.
                let stays =
                    self.router.page == Page::Workbench && !self.router.ranges && self.teaches();
                self.turn(ctx, if stays { Page::Workbench } else { Page::Figure });
                self.stage.selection = Selection::Nothing;
                (self.overlays.toast, self.stage.layout) = (None, Rc::default());
            }
            Course::Leave if self.router.page == Page::Figure => {
                let index = if self.in_challenge() {
                    Page::Challenges
                } else {
                    Page::Lessons
                };
                return self.visit(ctx, index);
            }
            _ => {}
        }
        let outcome = self.shared.borrow_mut().driver.follow(&course);
        self.stage.names = Rc::new(self.shared.borrow().driver.names());
        if let Err(why) = outcome {
            self.say(ctx, why, None);
        }
        self.jumped();
    }

    fn intervene(&mut self, ctx: &Context<Self>, what: &SimAction) {
        let outcome = self.shared.borrow_mut().cluster_mut().intervene(what);
        if outcome.is_ok() {
            self.replay_automatically(ctx, what);
        }
        self.report(ctx, outcome);
    }

    /// Shows the outcome of an action: an error, or the branch that it started.
    pub(super) fn report(&mut self, ctx: &Context<Self>, outcome: Result<Option<Undo>, String>) {
        match outcome {
            // The lesson itself says so, and offers the way back.
            Ok(Some(_)) if self.is_large() && self.teaches() => {}
            Ok(Some(undo)) => {
                let from = undo.time as f64 / 1e6;
                let text = t!("app.branched", from = format!("{from:.3}"));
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
        if self.router.page != Page::Workbench {
            self.turn(ctx, Page::Workbench);
        }
        (self.stage.names, self.stage.picked) = (Rc::default(), None);
        self.shared.borrow_mut().driver.restart(setup);
        self.stage.selection = Selection::Nothing;
        self.overlays.toast = None;
        self.jumped();
    }

    /// Leaves one thing at a time.
    fn escape(&mut self) {
        if self.overlays.help {
            self.overlays.help = false;
        } else if !self.lock.pending.is_empty() {
            self.lock.pending.clear();
        } else if self.stage.picked.is_some() {
            self.stage.picked = None;
        } else if self.router.screen == Screen::Wall {
            (self.router.screen, self.overlays.dark, self.overlays.toast) =
                (Screen::Desk, false, None);
        } else if self.overlays.settings || self.overlays.sharing {
            self.overlays.close_popovers();
        } else if self.overlays.toast.is_some() {
            self.overlays.toast = None;
        } else if self.stage.move_tool {
            self.stage.move_tool = false;
        } else {
            self.select(Selection::Nothing);
        }
    }

    /// The place in time changed without playing: everything is taken anew.
    pub fn jumped(&mut self) {
        self.feed.invalidate();
        {
            let mut shared = self.shared.borrow_mut();
            shared.shows_ranges = self.router.ranges;
            shared.touch();
            let now = shared.now();
            shared.layer.0.borrow_mut().set_now(now);
        }
        self.refresh();
    }
}
