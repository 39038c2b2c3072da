//! The way to the screen of ranges, and from there to the Raft of one group.

use super::{App, Msg};
use crate::action::{Action, Course, Mode, Selection};
use crate::files::Opened;
use crate::live::Live;
use crate::page::Page;
use crate::ranges::{Ranges, lesson_named};
use crate::screen::Screen;
use raftwerk_wire::ranges::MAIN;
use yew::prelude::*;

impl App {
    /// The page with the ranges in place of the stage and its panels.
    pub(super) fn ranges_page(&self, ctx: &Context<Self>) -> Html {
        let is_article = self.screen == Screen::Article;
        html! {
            <div class="app with-ranges">
                <div class="page">
                    if !is_article { { self.top() } }
                    { self.pages() }
                    <Ranges mode={self.mode} armed={self.armed} sandbox={self.sandbox.clone()}
                        act={self.wires.act.clone()} />
                </div>
                { self.toast(ctx) }
            </div>
        }
    }

    /// Opens or closes the screen. The run of the playground waits behind it.
    pub(super) fn show_ranges(&mut self, ctx: &Context<Self>, open: bool) {
        if self.is_recorded() {
            return self.say(ctx, "A recording has no ranges.".to_string(), None);
        }
        self.leave(ctx);
        self.turn(ctx, Page::Workbench);
        (self.ranges, self.toast) = (open, None);
        self.shared.borrow_mut().driver.play(false);
        self.observe(ctx, None);
        self.jumped();
    }

    /// Carries out what concerns a lesson about ranges; false if it concerns another.
    pub(super) fn teach_ranges(&mut self, ctx: &Context<Self>, course: &Course) -> bool {
        match course {
            Course::Begin(id) if lesson_named(id).is_some() => {
                self.show_ranges(ctx, true);
                self.sandbox.begin(lesson_named(id));
            }
            Course::Leave if self.ranges => self.sandbox.leave_lesson(),
            _ => return false,
        }
        true
    }

    /// Puts one group on the stage.
    pub(super) fn show_group(&mut self, ctx: &Context<Self>, name: String) {
        if self.mode == Mode::Live {
            self.show_ranges(ctx, false);
            return self.observe(ctx, Some(name));
        }
        let (recording, about) = self.sandbox.recording(&name);
        self.open(ctx, Ok(Opened::Run(Box::new(recording))));
        if let Some(toast) = &mut self.toast {
            toast.text = about;
        }
    }

    /// Lets the live source follow a range, or `main` again, whose connection is parked meanwhile.
    pub(super) fn observe(&mut self, ctx: &Context<Self>, range: Option<String>) {
        let range = range.filter(|name| name != MAIN);
        let live = self.shared.borrow().live.clone();
        let Some(old) = live.filter(|live| live.range() != range) else {
            return;
        };
        if old.range().is_none() && old.taken().is_none() {
            self.parked = Some(old);
        }
        let main = self.parked.take_if(|_| range.is_none());
        self.shared.borrow_mut().live = Some(main.unwrap_or_else(|| connect(ctx, range)));
        (self.selection, self.armed) = (Selection::Nothing, false);
        self.jumped();
    }
}

/// A new connection to a range of the live cluster, or to `main`.
pub(super) fn connect(ctx: &Context<App>, range: Option<String>) -> Live {
    Live::connect_with(
        range,
        ctx.link().callback(|()| Msg::LiveNews),
        ctx.link().callback(|text| Msg::Act(Action::Toast(text))),
    )
}
