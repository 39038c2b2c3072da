//! Executes actions on the simulator or on the live cluster.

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

/// The number of acknowledged fsyncs that a faulty disk loses in a crash: one client write and one more.
const VOLATILE_SYNCS: u32 = 2;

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
            Action::Intervene(action) => self.intervene(ctx, &action),
            Action::NewRun {
                nodes,
                seed,
                clients,
            } => {
                let mut setup = Setup::playground(nodes, seed);
                setup.clients = clients;
                {
                    // Carry the current run's rules, disks and autopilot over to the new one.
                    let shared = self.shared.borrow();
                    let current = shared.driver.history().setup();
                    setup.switches = current.switches;
                    setup.disk.volatile_syncs = current.disk.volatile_syncs;
                    setup.paper_log = current.paper_log;
                    setup = setup.with_autopilot(current.autopilot.map(|policy| policy.target));
                    if current.nodes != nodes {
                        self.stage.layout = Rc::default();
                    }
                }
                self.start_run(ctx, setup);
            }
            Action::SetVolatileSyncs(on) => {
                let mut setup = self.shared.borrow().driver.history().setup().clone();
                setup.disk.volatile_syncs = if on { VOLATILE_SYNCS } else { 0 };
                self.start_run(ctx, setup);
            }
            Action::Lesson(command) => self.run_lesson_command(ctx, command),
            Action::ReplayWithAllRules => self.replay_with_all_rules(ctx),
            Action::SetAutopilot(voters) => {
                let setup = self.shared.borrow().driver.history().setup().clone();
                self.start_run(ctx, setup.with_autopilot(voters));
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
            Action::Browse(location) => self.browse(ctx, location),
            Action::ShowGroup(name) => self.show_group(ctx, name),
            Action::SetDisplayMode(mode) => self.set_display_mode(ctx, mode),
            Action::Export(export) => self.export(ctx, export),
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
                let result = self.shared.borrow_mut().driver.remark(&text);
                if let Err(err) = result {
                    self.show_toast(ctx, err, None);
                }
            }
            Action::SaveRun => {
                if let Err(err) = self.save() {
                    self.show_toast(ctx, err, None);
                }
            }
            Action::Toast(text) => self.show_toast(ctx, text, None),
            playback => self.navigate_history(ctx, playback),
        }
    }

    /// Performs a playback action.
    fn navigate_history(&mut self, ctx: &Context<Self>, action: Action) {
        if let Action::SeekTime(time) = action
            && self.caps().replay
        {
            // Replaying is expensive, so scrubbing seeks once per frame.
            self.shared.borrow_mut().pending_seek = Some(time);
            return;
        }
        let was_past = self.is_past();
        let outcome = self.shared.borrow_mut().cluster_mut().navigate(&action);
        match outcome {
            SeekOutcome::Failed(err) => self.show_toast(ctx, err.to_string(), None),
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
        self.sync_selected_message();
        // Nodes, links and messages have a menu on the stage.
        match selection {
            Selection::Nothing => {}
            Selection::Client(_) => self.open_tab(Tab::Clients),
            Selection::Entry { .. } => self.open_tab(Tab::Inspect),
            _ if self.current_view() == View::Console => self.open_tab(Tab::Inspect),
            _ => {}
        }
    }

    /// Refreshes the stage's view, which includes the fields of the selected message only.
    fn sync_selected_message(&mut self) {
        let message = match self.stage.selection {
            Selection::Message(id) => Some(id),
            _ => None,
        };
        self.shared.borrow_mut().driver.select_message(message);
        if self.caps().replay && !self.router.ranges {
            self.feed.view = replicas::current_replicas().view(self.shared.borrow().driver.view());
        }
    }

    /// Applies a lesson command, and navigates to or from the lesson page if needed.
    fn run_lesson_command(&mut self, ctx: &Context<Self>, command: LessonCommand) {
        match command {
            LessonCommand::Start(_) => {
                self.before_run_change(ctx);
                // A user who moved a lesson to the workbench stays there for the next lesson.
                let keeps_workbench =
                    self.router.page == Page::Workspace && !self.router.ranges && self.has_lesson();
                self.show_page(
                    ctx,
                    if keeps_workbench {
                        Page::Workspace
                    } else {
                        Page::Guided
                    },
                );
                self.stage.selection = Selection::Nothing;
                self.overlays.toast = None;
                self.stage.layout = Rc::default();
            }
            LessonCommand::Leave if self.router.page == Page::Guided => {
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
            .handle_lesson_command(&command);
        self.stage.names = Rc::new(self.shared.borrow().driver.names());
        if let Err(err) = outcome {
            self.show_toast(ctx, err, None);
        }
        self.after_seek();
    }

    fn intervene(&mut self, ctx: &Context<Self>, action: &SimAction) {
        let outcome = self.shared.borrow_mut().cluster_mut().intervene(action);
        if outcome.is_ok() {
            self.replay_automatically(ctx, action);
        }
        self.report(ctx, outcome);
    }

    /// Shows the outcome of an action: an error, or the branch that it started.
    pub(super) fn report(&mut self, ctx: &Context<Self>, outcome: Result<Option<Undo>, String>) {
        match outcome {
            // The lesson text already reports the branch and has a button to return.
            Ok(Some(_)) if self.is_large() && self.has_lesson() => {}
            Ok(Some(undo)) => {
                let from = undo.time as f64 / 1e6;
                let text = t!("app.branched", from = format!("{from:.3}"));
                self.show_toast(ctx, text, Some(undo));
            }
            Ok(None) => {}
            Err(err) => self.show_toast(ctx, err, None),
        }
        self.after_seek();
    }

    pub(super) fn start_run(&mut self, ctx: &Context<Self>, setup: Setup) {
        self.before_run_change(ctx);
        // The settings stay open, so that several can be changed.
        if self.router.page != Page::Workspace {
            self.show_page(ctx, Page::Workspace);
        }
        self.stage.names = Rc::default();
        self.stage.picked = None;
        self.shared.borrow_mut().driver.restart(setup);
        self.stage.selection = Selection::Nothing;
        self.overlays.toast = None;
        self.after_seek();
    }

    /// Handles Escape. Each press closes one overlay or mode, topmost first.
    fn escape(&mut self) {
        if self.overlays.help {
            self.overlays.help = false;
        } else if !self.lock.pending.is_empty() {
            self.lock.pending.clear();
        } else if self.stage.picked.is_some() {
            self.stage.picked = None;
        } else if self.router.display_mode == DisplayMode::Presentation {
            self.router.display_mode = DisplayMode::Normal;
            self.overlays.blank = false;
            self.overlays.toast = None;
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

    /// Rebuilds all cached views after the position changed other than by playback.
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
