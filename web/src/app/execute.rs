//! Carrying out actions, on the playground's history or on the live cluster.

use super::views::View;
use super::{App, Tab};
use crate::app::action::{Action, FaultSupport, LessonCommand, Selection};
use crate::app::display_mode::DisplayMode;
use crate::app::page::Page;
use crate::live::SeekOutcome;
use crate::playground::driver::Undo;
use crate::ranges::replicas;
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
            Action::OpenPage(page) => self.visit(ctx, page),
            Action::Language(code) => {
                text::choose(code);
                self.shared.borrow_mut().driver.refresh();
                self.after_seek();
            }
            Action::Select(selection) => self.select(selection),
            Action::Intervene(what) => self.intervene(ctx, &what),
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
                    (setup.switches, setup.disk.volatile_syncs) =
                        (now.switches, now.disk.volatile_syncs);
                    setup.paper_log = now.paper_log;
                    setup = setup.with_autopilot(now.autopilot.map(|policy| policy.target));
                    if now.nodes != nodes {
                        self.stage.layout = Rc::default();
                    }
                }
                self.start_run(ctx, setup);
            }
            Action::SetVolatileSyncs(on) => {
                let mut setup = self.shared.borrow().driver.history().setup().clone();
                setup.disk.volatile_syncs = if on { LIES } else { 0 };
                self.start_run(ctx, setup);
            }
            Action::Lesson(course) => self.teach(ctx, course),
            Action::ReplayWithAllRules => self.replay_with_all_rules(ctx),
            Action::SetAutopilot(wanted) => {
                let setup = self.shared.borrow().driver.history().setup().clone();
                self.start_run(ctx, setup.with_autopilot(wanted));
            }
            Action::SetRules(switches) => {
                let setup = self.shared.borrow().driver.setup_with(switches);
                self.start_run(ctx, setup);
                self.shared.borrow_mut().driver.skip_first_election();
                self.after_seek();
            }
            Action::Unlock(true) => self.lock.unlocked = true,
            Action::Unlock(false) => self.lock.engage(),
            Action::Confirm => self.confirm(ctx),
            Action::StartLoad => crate::live::console::failover_test::start_load(),
            Action::Replay(action) => self.control_replay(ctx, action),
            Action::Inspect => self.open_tab(Tab::Inspect),
            Action::MoveNode { node, at } => Rc::make_mut(&mut self.stage.layout).put(node, at),
            Action::ResetLayout => self.stage.layout = Rc::default(),
            Action::MoveTool(on) => self.stage.move_tool = on,
            Action::Theme(theme) => self.prefs.set_theme(theme),
            Action::SetCharacterKeys(on) => {
                self.prefs.set_character_keys(on);
                self.after_seek();
            }
            Action::SpaceTime => self.toggle_spacetime(),
            Action::Ranges(open) => self.show_ranges(ctx, open),
            Action::LivePage(page) => self.open_live_page(ctx, page),
            Action::Browse(spot) => self.browse(ctx, spot),
            Action::ShowGroup(name) => self.show_group(ctx, name),
            Action::SetDisplayMode(screen) => self.set_display_mode(ctx, screen),
            Action::Export(what) => self.export(ctx, what),
            Action::ShowHelp(on) => {
                self.overlays.close_popovers();
                self.overlays.help = on;
            }
            Action::PickPartitionSide(nodes) => {
                self.stage.picked = nodes.filter(|_| self.faults() != FaultSupport::None)
            }
            Action::Escape => self.escape(),
            Action::Share(open) => self.share(open),
            Action::CopyLink => self.copy_link(),
            Action::Remark(text) => {
                let done = self.shared.borrow_mut().driver.remark(&text);
                if let Err(why) = done {
                    self.show_toast(ctx, why, None);
                }
            }
            Action::SaveRun => {
                if let Err(why) = self.save() {
                    self.show_toast(ctx, why, None);
                }
            }
            Action::Toast(text) => self.show_toast(ctx, text, None),
            time => self.travel(ctx, time),
        }
    }

    /// Performs a playback action.
    fn travel(&mut self, ctx: &Context<Self>, action: Action) {
        if let Action::SeekTime(time) = action
            && self.caps().replay
        {
            // Replaying is expensive, so scrubbing seeks once per frame.
            self.shared.borrow_mut().pending_seek = Some(time);
            return;
        }
        let was_past = self.is_past();
        let arrival = self.shared.borrow_mut().cluster_mut().navigate(&action);
        match arrival {
            SeekOutcome::Failed(why) => self.show_toast(ctx, why.to_string(), None),
            // A message about the past no longer applies.
            SeekOutcome::Moved if was_past && !self.is_past() => self.overlays.toast = None,
            SeekOutcome::Moved => {}
            SeekOutcome::NotHandled => return,
        }
        self.after_seek();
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
        self.shared.borrow_mut().driver.select_message(message);
        if self.caps().replay && !self.router.ranges {
            self.feed.view = replicas::current_replicas().view(self.shared.borrow().driver.view());
        }
    }

    /// Carries out what a reader does with lessons.
    fn teach(&mut self, ctx: &Context<Self>, course: LessonCommand) {
        match course {
            LessonCommand::Start(_) => {
                self.before_run_change(ctx);
                // Whoever took a lesson to the workbench stays there for the next one.
                let stays =
                    self.router.page == Page::Workbench && !self.router.ranges && self.has_lesson();
                self.show_page(ctx, if stays { Page::Workbench } else { Page::Figure });
                self.stage.selection = Selection::Nothing;
                (self.overlays.toast, self.stage.layout) = (None, Rc::default());
            }
            LessonCommand::Leave if self.router.page == Page::Figure => {
                let index = if self.in_challenge() {
                    Page::Challenges
                } else {
                    Page::Lessons
                };
                return self.visit(ctx, index);
            }
            _ => {}
        }
        let outcome = self
            .shared
            .borrow_mut()
            .driver
            .handle_lesson_command(&course);
        self.stage.names = Rc::new(self.shared.borrow().driver.names());
        if let Err(why) = outcome {
            self.show_toast(ctx, why, None);
        }
        self.after_seek();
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
            Ok(Some(_)) if self.is_large() && self.has_lesson() => {}
            Ok(Some(undo)) => {
                let from = undo.time as f64 / 1e6;
                let text = t!("app.branched", from = format!("{from:.3}"));
                self.show_toast(ctx, text, Some(undo));
            }
            Ok(None) => {}
            Err(why) => self.show_toast(ctx, why, None),
        }
        self.after_seek();
    }

    pub(super) fn start_run(&mut self, ctx: &Context<Self>, setup: Setup) {
        self.before_run_change(ctx);
        // The settings stay open, so that several can be changed.
        if self.router.page != Page::Workbench {
            self.show_page(ctx, Page::Workbench);
        }
        (self.stage.names, self.stage.picked) = (Rc::default(), None);
        self.shared.borrow_mut().driver.restart(setup);
        self.stage.selection = Selection::Nothing;
        self.overlays.toast = None;
        self.after_seek();
    }

    /// Leaves one thing at a time.
    fn escape(&mut self) {
        if self.overlays.help {
            self.overlays.help = false;
        } else if !self.lock.pending.is_empty() {
            self.lock.pending.clear();
        } else if self.stage.picked.is_some() {
            self.stage.picked = None;
        } else if self.router.display_mode == DisplayMode::Presentation {
            (
                self.router.display_mode,
                self.overlays.blank,
                self.overlays.toast,
            ) = (DisplayMode::Normal, false, None);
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
    pub fn after_seek(&mut self) {
        self.feed.invalidate();
        {
            let mut shared = self.shared.borrow_mut();
            shared.shows_ranges = self.router.ranges;
            shared.request_redraw();
            let now = shared.now();
            shared.layer.0.borrow_mut().set_now(now);
        }
        self.refresh();
    }
}
