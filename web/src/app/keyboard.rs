//! Maps key presses to actions, unless a text field, button or dialog should receive them.

mod resolve;

use super::panels::{self, FormFocus};
use super::views::View;
use super::{App, Tab};
use crate::app::keyboard::resolve::{KeyCommand, KeyContext, resolve_key};
use crate::base::browser::{self, document};
use crate::base::text::t;
use crate::model::action::{Action, LessonCommand, Selection};
use crate::model::partition;
use crate::widgets::shortcuts::{self, dom};
use gloo_events::{EventListener, EventListenerOptions};
use raftwerk_sim::scenario::LessonStatus;
use wasm_bindgen::JsCast;
use web_sys::{HtmlElement, KeyboardEvent};
use yew::prelude::*;

impl App {
    /// Handles a key press. Returns true if the app must render again.
    pub fn on_key(&mut self, ctx: &Context<Self>, event: &KeyboardEvent) -> bool {
        if event.ctrl_key() || event.meta_key() || event.alt_key() || event.default_prevented() {
            return false;
        }
        let name = dom::name(&event.key(), event.shift_key());
        // A presentation remote sends Page Up and Page Down wherever the focus is.
        if dom::targets_text_field(event) && !matches!(&*name, "Escape" | "PageUp" | "PageDown") {
            return false;
        }
        // On pages that show no cluster diagram, only Escape is a shortcut.
        if (self.console.shows_data || self.console.shows_metrics || !self.router.page.has_run())
            && name != "Escape"
        {
            return false;
        }
        if self.router.shows_ranges && !shortcuts::works_on_ranges(&name, self.caps()) {
            return false;
        }
        if self.on_presenter_key(ctx, &name) {
            event.prevent_default();
            return true;
        }
        if !self.is_shortcut(&name, event) {
            return false;
        }
        if let Some(action) = self.decision_key(&name) {
            event.prevent_default();
            self.overlays.blank = false;
            self.perform(ctx, action);
            return true;
        }
        if self.blocks_key(&name) {
            return false;
        }
        // While the user is choosing a partition, a digit toggles that node's side.
        if let (Some(picked), Ok(node)) = (&self.stage.partition_side, name.parse())
            && self.members().contains(&node)
        {
            self.perform(ctx, partition::toggle(picked, node));
            return true;
        }
        // On a slow device, Enter can arrive before the Cut off button has the focus.
        if let (Some(picked), "Enter") = (&self.stage.partition_side, name.as_str()) {
            event.prevent_default();
            let view = self.feed.present.as_ref().unwrap_or(&self.feed.view);
            if let Some(cut) = partition::cut_off(view, picked) {
                self.perform(ctx, Action::Intervene(cut));
                self.perform(ctx, Action::PickPartitionSide(None));
            }
            return true;
        }
        let context = KeyContext {
            view: &self.feed.view,
            selection: self.stage.selection,
            caps: self.caps(),
            unlocked: self.lock.unlocked,
            lesson: self.lesson_view().is_some(),
        };
        let Some(command) = resolve_key(&name, context) else {
            return false;
        };
        event.prevent_default();
        self.run_key_command(ctx, command);
        true
    }

    /// Whether the key press is a shortcut rather than input for the focused element.
    fn is_shortcut(&self, name: &str, event: &KeyboardEvent) -> bool {
        let has_dialog = self.has_dialog();
        if name != "Escape" && (has_dialog || dom::is_typing(event)) {
            return false;
        }
        // Some keys keep their usual meaning on a button or in a scrollable pane.
        let is_left_to_browser = match name {
            "Space" | "Enter" => dom::targets_button(event),
            "ArrowUp" | "ArrowDown" | "PageUp" | "PageDown" => dom::targets_scrollable_pane(event),
            // The user can turn off the shortcuts that are a single character.
            _ => !self.prefs.character_keys && shortcuts::is_character_key(name),
        };
        !is_left_to_browser
    }

    /// Executes the command that a shortcut resolved to.
    fn run_key_command(&mut self, ctx: &Context<Self>, command: KeyCommand) {
        match command {
            KeyCommand::Actions(actions) => {
                for action in actions {
                    let focus = match action {
                        Action::Select(Selection::Node(id)) => Some(id),
                        _ => None,
                    };
                    self.perform(ctx, action);
                    if let Some(id) = focus {
                        browser::focus(&format!("[data-node=\"{id}\"]"));
                    }
                }
            }
            KeyCommand::ChangeSpeed(delta) => {
                let speed = self.shared.borrow().playback().status().speed + delta;
                self.perform(ctx, Action::Speed(speed));
            }
            // The stage opens the context menu whenever this counter changes.
            KeyCommand::OpenContextMenu => self.stage.menu_requests += 1,
            KeyCommand::Nudge(right, down) => {
                // The counter lets the node diagram notice a repeated move in the same direction.
                let (count, ..) = self.stage.nudge;
                self.stage.nudge = (count + 1, right, down);
            }
            // W and R press the stage's buttons. The request form hides the feed, so they open it only
            // where the stage has none.
            KeyCommand::FocusRequestForm(_) if self.stage.partition_side.is_some() => {}
            KeyCommand::FocusRequestForm(op) if let Some(button) = request_button(op) => {
                // The click updates the stage, which Yew defers until this update has ended.
                button.click();
            }
            KeyCommand::FocusRequestForm(_) | KeyCommand::FocusReadMode
                if matches!(self.current_view(), View::Presentation | View::Check) =>
            {
                self.show_toast(ctx, t!("app.requests-elsewhere").to_string(), None);
            }
            // The Ranges view has no request form.
            KeyCommand::FocusRequestForm(_) if self.router.shows_ranges => {}
            KeyCommand::FocusRequestForm(_) | KeyCommand::FocusReadMode
                if self.shows_recording() =>
            {
                self.show_toast(ctx, t!("live.read_only").to_string(), None);
            }
            KeyCommand::FocusRequestForm(_) | KeyCommand::FocusReadMode
                if self.feed.view.clients.is_empty() =>
            {
                self.show_toast(ctx, t!("kv.no-clients").to_string(), None);
            }
            KeyCommand::FocusRequestForm(op) => {
                self.open_tab(Tab::Clients);
                self.panels.form_focus = Some(FormFocus {
                    op,
                    field_selector: "#kv-key",
                });
            }
            KeyCommand::FocusReadMode if self.current_view() == View::Console => {
                browser::focus("#kv-read");
            }
            KeyCommand::FocusReadMode => {
                self.open_tab(Tab::Clients);
                self.panels.form_focus = Some(FormFocus {
                    op: "get",
                    field_selector: "#kv-read",
                });
            }
            KeyCommand::NextPanel => self.open_tab(self.next_tab()),
            KeyCommand::ContinueLesson => {
                self.perform(ctx, self.lesson_forward_action());
            }
            KeyCommand::PreviousCaption => {
                self.execute(ctx, Action::Lesson(LessonCommand::Previous))
            }
        }
    }

    /// The action for the "next" key in a lesson. It matches the lesson's primary button.
    fn lesson_forward_action(&self) -> Action {
        let command = match self.lesson_view() {
            // The reader's own actions have left the lesson's script.
            Some(lesson) if !lesson.is_on_branch => LessonCommand::Return,
            Some(lesson) if lesson.status == LessonStatus::Finished => {
                if let Some(next) = crate::pages::learn::course::entry_after(&lesson.id) {
                    return next.action();
                }
                crate::pages::learn::rules::next_button(&lesson.id)
                    .map_or(LessonCommand::Continue, |button| button.command)
            }
            // The Ranges view may keep playing while the lesson waits for the reader's task. `Skip`
            // would do nothing then, so perform the task.
            Some(lesson) if self.router.shows_ranges && lesson.task.is_some() => {
                LessonCommand::Continue
            }
            _ if self.playing() => LessonCommand::Skip,
            _ => LessonCommand::Continue,
        };
        Action::Lesson(command)
    }

    /// The panel after the one that is shown.
    fn next_tab(&self) -> Tab {
        let tabs = match self.current_view() {
            View::Console => self.console_tabs(),
            View::Decision => panels::BASIC_TABS,
            _ => panels::TABS,
        };
        let index = tabs
            .iter()
            .position(|tab| *tab == self.panels.tab)
            .unwrap_or(0);
        tabs[(index + 1) % tabs.len()]
    }
}

/// The action bar's button for the operation `put` or `get`, if the bar is shown.
fn request_button(op: &str) -> Option<HtmlElement> {
    let action = if op == "put" { "write" } else { "read" };
    let button = browser::find(&format!("[data-action={action}]"))?;
    button.dyn_into().ok()
}

/// Reports every key press in the document.
pub fn watch(on_key_down: Callback<KeyboardEvent>) {
    let listener = move |event: &Event| on_key_down.emit(event.clone().unchecked_into());
    if let Some(document) = document() {
        let options = EventListenerOptions::enable_prevent_default();
        EventListener::new_with_options(&document, "keydown", options, listener).forget();
    }
}
