//! From key presses to actions, unless they belong to a field, a button or a dialog.

use super::views::View;
use super::{App, Tab, panels};
use crate::action::{Action, Course, Faults, LivePage, Selection};
use crate::keys::read::{Place, Wish, read};
use crate::keys::{self, page};
use crate::text::t;
use wasm_bindgen::{JsCast, prelude::Closure};

use crate::stage::partition;
use raftwerk_sim::scenario::LessonStatus;
use web_sys::KeyboardEvent;
use yew::prelude::*;

impl App {
    /// Carries out what a key means; true when the page changes.
    pub fn key(&mut self, ctx: &Context<Self>, event: &KeyboardEvent) -> bool {
        if event.ctrl_key() || event.meta_key() || event.alt_key() || event.default_prevented() {
            return false;
        }
        let name = page::name(&event.key(), event.shift_key());
        // The other keys act on the stage, which is hidden.
        if (self.console.data || self.console.metrics || !self.router.page.has_run())
            && name != "Escape"
        {
            return false;
        }
        if self.router.ranges && !keys::works_on_ranges(&name, self.caps()) {
            return false;
        }
        if self.remote(ctx, &name) {
            event.prevent_default();
            return true;
        }
        if !self.is_ours(&name, event) {
            return false;
        }
        if let (Some(picked), Ok(node)) = (&self.stage.picked, name.parse())
            && self.members().contains(&node)
        {
            self.perform(ctx, partition::toggle(picked, node));
            return true;
        }
        let place = Place {
            view: &self.feed.view,
            at: self.stage.selection,
            caps: self.caps(),
            unlocked: self.lock.unlocked,
            lesson: self.lesson_view().is_some(),
        };
        let Some(wish) = read(&name, place) else {
            return false;
        };
        event.prevent_default();
        self.grant(ctx, wish);
        true
    }

    /// Whether a press is meant for the page.
    fn is_ours(&self, name: &str, event: &KeyboardEvent) -> bool {
        let modal = self.has_dialog();
        if name != "Escape" && (modal || page::is_typing(event)) {
            return false;
        }
        let theirs = match name {
            "Space" | "Enter" => page::is_pressing(event),
            "ArrowUp" | "ArrowDown" | "PageUp" | "PageDown" => page::is_scrolling(event),
            _ => !self.prefs.letters && keys::is_single(name),
        };
        !theirs
    }

    fn grant(&mut self, ctx: &Context<Self>, wish: Wish) {
        match wish {
            Wish::Act(actions) => {
                for action in actions {
                    let focus = match action {
                        Action::Select(Selection::Node(id)) => Some(id),
                        _ => None,
                    };
                    self.perform(ctx, action);
                    if let Some(id) = focus {
                        panels::focus(&format!("[data-node=\"{id}\"]"));
                    }
                }
            }
            Wish::Faster(by) => {
                let notch = self.shared.borrow().playback().status().notch + by;
                self.perform(ctx, Action::Speed(notch));
            }
            Wish::Menu => self.stage.menu += 1,
            Wish::Push(right, down) => self.stage.pushed = (self.stage.pushed.0 + 1, right, down),
            Wish::Arrange => self.stage.move_tool = !self.stage.move_tool,
            // There is no form where the page is drawn for an audience.
            Wish::Ask(_) | Wish::ReadMode
                if matches!(self.current_view(), View::Figure | View::Check) =>
            {
                self.say(ctx, t!("app.requests-elsewhere").to_string(), None);
            }
            Wish::Ask(_) if self.ask_ranges() => {}
            Wish::Ask(_) | Wish::ReadMode if self.faults() == Faults::None => {
                self.turn_to(ctx, LivePage::Data)
            }
            Wish::Ask(_) | Wish::ReadMode if self.feed.view.clients.is_empty() => {
                self.say(ctx, t!("kv.no-clients").to_string(), None);
            }
            Wish::Ask(op) => {
                self.open_tab(Tab::Clients);
                self.panels.ask = Some((op, "#kv-key"));
            }
            Wish::ReadMode => {
                self.open_tab(Tab::Clients);
                self.panels.ask = Some(("get", "#kv-read"));
            }
            Wish::Panel => self.open_tab(self.next_tab()),
            Wish::Lesson(false) => {
                let course = self.next_page();
                self.perform(ctx, Action::Lesson(course));
            }
            Wish::Lesson(true) => self.execute(ctx, Action::Lesson(Course::Previous)),
        }
    }

    /// What turning the page does in a lesson: the same as its first button.
    fn next_page(&self) -> Course {
        match self.lesson_view() {
            Some(lesson) if !lesson.here => Course::Return,
            Some(lesson) if lesson.status == LessonStatus::Over => {
                let next = crate::course::after(&lesson.id).map(|next| Course::Begin(next.id));
                let of_rule = || crate::rules::next(&lesson.id).map(|(.., course)| course);
                next.or_else(of_rule).unwrap_or(Course::On)
            }
            Some(lesson) if self.router.ranges && lesson.task.is_some() => Course::On,
            _ if self.playing() => Course::Skip,
            _ => Course::On,
        }
    }

    /// The panel after the one that is shown.
    fn next_tab(&self) -> Tab {
        let tabs = match self.current_view() {
            View::Console => self.console_tabs(),
            _ => panels::TABS,
        };
        let here = tabs
            .iter()
            .position(|tab| *tab == self.panels.tab)
            .unwrap_or(0);
        tabs[(here + 1) % tabs.len()]
    }
}

/// Reports every key press in the document.
pub fn watch(pressed: Callback<KeyboardEvent>) {
    let listener = Closure::<dyn Fn(KeyboardEvent)>::new(move |event| pressed.emit(event));
    if let Some(document) = web_sys::window().and_then(|window| window.document()) {
        let _ = document
            .add_event_listener_with_callback("keydown", listener.into_js_value().unchecked_ref());
    }
}
