//! Executes actions on the simulator or on the live cluster.

use super::views::View;
use super::{App, Tab};
use crate::app::media;
use crate::base::text::{UserError, t};
use crate::model::action::{Action, FaultSupport, LessonCommand, Selection};
use crate::model::answers::Answer;
use crate::model::cluster::{SeekOutcome, Undo};
use crate::model::page::{DisplayMode, Page};
use crate::model::setup::{default_clients, for_new_run, with_switches};
use crate::pages::console::failover_test::start_load;
use raftwerk_sim::{Action as SimAction, Setup};
use std::rc::Rc;
use yew::prelude::*;

/// The number of acknowledged fsyncs that a faulty disk loses in a crash. Two cover a client's
/// write even if another fsync has followed it.
const VOLATILE_SYNCS: u32 = 2;

impl App {
    /// Carries out an action that has passed the lock in [`App::perform`].
    pub(super) fn execute(&mut self, ctx: &Context<Self>, action: Action) {
        self.overlays
            .toast
            .take_if(|toast| toast.ends_with_next_action);
        match action {
            // This guard has a side effect: it performs the action if it is for the sharded
            // cluster.
            _ if self.try_ranges_action(ctx, &action) => {}
            _ if self.try_decision_action(ctx, &action) => {}
            Action::Mode(mode) => self.visit_mode(ctx, mode),
            Action::OpenPage(page) => {
                // The link to Learn shows the whole course. Back and a lesson's close button return
                // to the reader's search and scroll position.
                if page == Page::Lessons {
                    self.router.bookmark = Default::default();
                }
                if matches!(page, Page::Glossary(_)) {
                    self.router.bookmark.borrow_mut().glossary_query.clear();
                }
                self.visit(ctx, page);
            }
            Action::ShowAnswer(answer) => self.show_answer(ctx, answer),
            Action::Language(code) => {
                media::choose_language(code);
                self.decisions.translate();
                self.shared.borrow_mut().driver.refresh();
                self.refresh_all_views();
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
                    // Custom node positions only fit a cluster of the same size.
                    if current.nodes != nodes {
                        self.stage.layout = Rc::default();
                    }
                }
                self.start_run(ctx, for_new_run(setup));
            }
            Action::Restart => {
                let current = self.shared.borrow().driver.history().setup().clone();
                let Setup { nodes, seed, .. } = current;
                // A lesson chooses its clients for its script, and may have none.
                let clients = if self.has_lesson() || current.clients == 0 {
                    default_clients(&current)
                } else {
                    current.clients
                };
                self.execute(
                    ctx,
                    Action::NewRun {
                        nodes,
                        seed,
                        clients,
                    },
                );
                self.stage.draft.take();
                self.shared.borrow_mut().driver.skip_first_election();
                self.refresh_all_views();
            }
            Action::SetVolatileSyncs(on) => {
                let mut setup = self.shared.borrow().driver.history().setup().clone();
                setup.disk.volatile_syncs = if on { VOLATILE_SYNCS } else { 0 };
                self.start_run(ctx, setup);
            }
            Action::Lesson(command) => self.run_lesson_command(ctx, command),
            Action::Decision(command) => self.run_decision_command(ctx, &command),
            Action::ReplayWithAllRules => self.replay_with_all_rules(ctx),
            Action::SetAutopilot(voters) => {
                let setup = self.shared.borrow().driver.history().setup().clone();
                self.start_run(ctx, setup.with_autopilot(voters));
            }
            Action::SetRules(switches) => {
                let setup = self.shared.borrow().driver.history().setup().clone();
                // The rules cannot change during a run, so restart with the same seed.
                self.start_run(ctx, with_switches(setup, switches));
                self.shared.borrow_mut().driver.skip_first_election();
                self.refresh_all_views();
            }
            Action::Unlock(true) => self.lock.unlocked = true,
            Action::Unlock(false) => self.lock.relock(),
            Action::Confirm => self.confirm(ctx),
            Action::StartLoad => start_load(&self.lock.load, &self.cached_metrics()),
            Action::Replay(action) => self.control_replay(ctx, action),
            Action::Inspect => self.open_tab(Tab::Inspect),
            Action::MoveNode { node, at } => {
                let members = Vec::from_iter(self.feed.view.nodes.iter().map(|card| card.id));
                let layout = Rc::make_mut(&mut self.stage.layout);
                layout.evict_former(&members);
                layout.put(node, at);
            }
            Action::ResetLayout => self.stage.layout = Rc::default(),
            Action::Theme(theme) => self.prefs.set_theme(theme),
            Action::SetCharacterKeys(on) => {
                self.prefs.set_character_keys(on);
                self.refresh_all_views();
            }
            Action::SpaceTime => self.toggle_spacetime(),
            Action::Ranges(open) => self.show_ranges(ctx, open),
            Action::LivePage(page) => self.open_live_page(ctx, page),
            Action::SearchKeys(text) => self.console.data_search = text,
            Action::Browse(location) => self.browse(ctx, location),
            Action::SelectGroup(name) => self.select_group(name),
            Action::ShowGroup(name) => self.show_group(ctx, name),
            Action::SetDisplayMode(mode) => self.set_display_mode(ctx, mode),
            Action::Export(export) => self.export(ctx, export),
            Action::ShowHelp(on) => {
                self.overlays.close_popovers();
                self.overlays.help = on;
            }
            Action::PickPartitionSide(nodes) => {
                self.stage.partition_side = nodes.filter(|_| self.faults() != FaultSupport::None)
            }
            Action::Escape => self.escape(),
            Action::Share(open) => self.share(open),
            Action::CopyLink => self.copy_link(),
            Action::Annotate(text) => {
                let result = self.shared.borrow_mut().driver.annotate(&text);
                if let Err(err) = result {
                    self.show_toast(ctx, err.to_string(), None);
                }
            }
            Action::SaveRun => {
                if let Err(err) = self.save() {
                    self.show_toast(ctx, err.to_string(), None);
                }
            }
            Action::Toast(text) => self.show_toast(ctx, text, None),
            playback => self.navigate_history(ctx, playback),
        }
    }

    /// Performs a playback action.
    fn navigate_history(&mut self, ctx: &Context<Self>, action: Action) {
        if let Action::SeekTime(time) = action
            && self.caps().is_simulated()
        {
            // Dragging the timeline sends many seeks, and each one simulates events again. Store
            // the target, so that the frame loop performs only the latest seek.
            self.shared.borrow_mut().pending_seek = Some(time);
            return;
        }
        let was_past = self.is_past();
        let outcome = self.shared.borrow_mut().cluster_mut().navigate(&action);
        match outcome {
            SeekOutcome::Failed(err) => {
                self.show_toast(ctx, err.to_string(), None);
                if let Some(toast) = &mut self.overlays.toast {
                    toast.ends_with_next_action = true;
                }
            }
            // Back in the present, a toast such as "the past is read-only" no longer applies.
            SeekOutcome::Moved if was_past && !self.is_past() => self.overlays.toast = None,
            SeekOutcome::Moved => {}
            SeekOutcome::NotHandled => return,
        }
        self.refresh_all_views();
    }

    /// Selects an object and opens the panel that describes it.
    pub(super) fn select(&mut self, selection: Selection) {
        self.stage.selection = selection;
        self.overlays.close_popovers();
        self.sync_selected_message();
        // Nodes, links and messages open a context menu, so they need no panel, except in the live
        // console.
        match selection {
            Selection::Nothing => {}
            Selection::Client(_) => self.open_tab(Tab::Clients),
            Selection::Entry { .. } => self.open_tab(Tab::Inspect),
            _ if self.current_view() == View::Console => self.open_tab(Tab::Inspect),
            _ => {}
        }
    }

    /// Tells the simulator which message is selected. To save work, its view includes the fields of
    /// that message only, so the cached view must be rebuilt.
    fn sync_selected_message(&mut self) {
        let message = match self.stage.selection {
            Selection::Message(id) => Some(id),
            _ => None,
        };
        self.shared.borrow_mut().driver.select_message(message);
        let shows_single_group = self.caps().is_simulated() && !self.router.shows_ranges;
        if shows_single_group {
            self.feed.view = self.feed.replicas.view(self.shared.borrow().driver.view());
        }
    }

    /// Applies a lesson command, and navigates to or from the lesson page if needed.
    fn run_lesson_command(&mut self, ctx: &Context<Self>, command: LessonCommand) {
        match command {
            LessonCommand::Start(_) => {
                self.start_browser_history_entry(ctx);
                // Lessons normally open on the simplified `Guided` page. A user who has switched a
                // lesson to the full workspace stays there for the next one.
                let stays_in_workspace = self.router.page == Page::Workspace
                    && !self.router.shows_ranges
                    && self.has_lesson();
                let page = if stays_in_workspace {
                    Page::Workspace
                } else {
                    Page::Guided
                };
                self.show_page(ctx, page);
                self.stage.selection = Selection::Nothing;
                self.overlays.toast = None;
                self.stage.layout = Rc::default();
                // Captions refer to the logs, which the Time tab hides.
                if !stays_in_workspace || self.panels.tab == Tab::Time {
                    self.panels.tab = Tab::Feed;
                }
            }
            LessonCommand::Leave if self.router.page == Page::Guided => {
                let list_page = if self.in_challenge() {
                    Page::Challenges
                } else {
                    Page::Lessons
                };
                return self.visit(ctx, list_page);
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
            self.show_toast(ctx, err.to_string(), None);
        }
        self.refresh_all_views();
    }

    fn show_answer(&mut self, ctx: &Context<Self>, answer: &'static Answer) {
        // Back then returns to this answer.
        if let Page::Glossary(target) = &mut self.router.page {
            *target = Some(answer);
        }
        self.run_lesson_command(ctx, LessonCommand::Start(answer.lesson.clone()));
        let outcome = self
            .shared
            .borrow_mut()
            .driver
            .jump_to_caption(&answer.caption);
        if let Err(err) = outcome {
            self.show_toast(ctx, err.to_string(), None);
        }
        self.refresh_all_views();
    }

    /// Injects a fault or sends a client request. A live cluster may then replay it in slow motion.
    fn intervene(&mut self, ctx: &Context<Self>, action: &SimAction) {
        if let SimAction::Request { op, .. } = action
            && self.feed.replicas.excludes(op.key())
        {
            let text = t!(
                "live.key_outside_range",
                name = self.feed.replicas.range().unwrap_or_default()
            );
            return self.show_toast(ctx, text, None);
        }
        let outcome = self.shared.borrow_mut().cluster_mut().intervene(action);
        if outcome.is_ok() {
            let caps = self.caps();
            if caps.is_live() {
                self.stage.draft.borrow_mut().on_sent(action, caps);
            }
            self.capture_replay(ctx, action);
        }
        self.show_outcome(ctx, outcome.map_err(UserError::new));
    }

    /// Shows an action's error in a toast. An action in the past starts a new branch of the
    /// simulation's history, so it gets a toast with an Undo button.
    pub(super) fn show_outcome(
        &mut self,
        ctx: &Context<Self>,
        outcome: Result<Option<Undo>, UserError>,
    ) {
        match outcome {
            // The lesson text already reports the branch and has a button to return.
            Ok(Some(_)) if self.has_large_caption() && self.has_lesson() => {}
            Ok(Some(undo)) => {
                let from = undo.time as f64 / 1e6;
                let text = t!("app.branched", from = format!("{from:.3}"));
                self.show_toast(ctx, text, Some(undo));
            }
            Ok(None) => {}
            Err(err) => self.show_toast(ctx, err.to_string(), None),
        }
        self.refresh_all_views();
    }

    /// Replaces the simulation with a new run, and clears the UI state that referred to the old one.
    pub(super) fn start_run(&mut self, ctx: &Context<Self>, setup: Setup) {
        self.start_browser_history_entry(ctx);
        // `show_page` closes the Settings popover. Skip it in the workspace, so that the user can
        // change several settings in a row.
        if self.router.page != Page::Workspace {
            self.show_page(ctx, Page::Workspace);
        }
        self.stage.names = Rc::default();
        self.stage.partition_side = None;
        self.shared.borrow_mut().driver.restart_with_settings(setup);
        self.stage.selection = Selection::Nothing;
        self.overlays.toast = None;
        self.refresh_all_views();
    }

    /// Handles Escape. Each press closes one overlay or mode, topmost first.
    fn escape(&mut self) {
        if self.overlays.help {
            self.overlays.help = false;
        } else if !self.lock.pending.is_empty() {
            self.lock.pending.clear();
        } else if self.stage.partition_side.is_some() {
            self.stage.partition_side = None;
        } else if self.router.display_mode == DisplayMode::Presentation {
            self.router.display_mode = DisplayMode::Normal;
            self.overlays.blank = false;
            self.overlays.toast = None;
        } else if self.overlays.settings || self.overlays.sharing {
            self.overlays.close_popovers();
        } else if self.overlays.toast.is_some() {
            self.overlays.toast = None;
        } else {
            self.select(Selection::Nothing);
        }
    }

    /// Rebuilds all cached views at once, without waiting for their refresh intervals. Call this
    /// after any change other than normal playback, such as a seek, an action or a new page.
    pub fn refresh_all_views(&mut self) {
        self.feed.invalidate();
        {
            let mut shared = self.shared.borrow_mut();
            shared.shows_ranges = self.router.shows_ranges;
            shared.request_redraw();
        }
        self.refresh();
    }
}
