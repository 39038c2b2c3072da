//! Going from page to page, and the pages that only list something.

use super::App;
use crate::action::Mode;
use crate::address;
use crate::lessons::words::{translate, words};
use crate::page::{self, Page};
use crate::screen::Screen;
use crate::{lessons, rules, story};
use yew::prelude::*;

impl App {
    /// Shows a page. The run of the playground waits behind those that do not show it.
    pub(super) fn turn(&mut self, ctx: &Context<Self>, page: Page) {
        self.close();
        self.picked = None;
        self.pending.clear();
        if page != Page::Workbench {
            self.ranges = false;
            self.set_mode(ctx, Mode::Playground);
        }
        let mut shared = self.shared.borrow_mut();
        shared.hidden = !page.has_run();
        let driver = &mut shared.driver;
        if !page.has_run() {
            self.waits |= driver.playing();
            driver.play(false);
            (self.screen, self.toast) = (Screen::Desk, None);
        } else if std::mem::take(&mut self.waits) {
            driver.play(true);
        }
        self.news &= page != Page::Story;
        self.page = page;
    }

    /// Goes to a page, so that *Back* leads to this one.
    pub(super) fn visit(&mut self, ctx: &Context<Self>, page: Page) {
        if page != self.page {
            self.leave(ctx);
            self.turn(ctx, page);
            self.jumped();
        }
    }

    /// Goes to the playground or to the live cluster.
    pub(super) fn visit_source(&mut self, ctx: &Context<Self>, mode: Mode) {
        if mode == Mode::Live && !self.host.has_live() {
            self.news = true;
            return;
        }
        let elsewhere = self.page != Page::Workbench;
        if mode == self.mode && !elsewhere && !self.is_recorded() {
            if self.ranges {
                self.show_ranges(ctx, false);
            }
            return;
        }
        self.leave(ctx);
        self.turn(ctx, Page::Workbench);
        if self.is_recorded() {
            self.set_mode(ctx, Mode::Playground);
        }
        self.ranges &= !elsewhere;
        // A figure has a button of its own that takes its run to the workbench.
        if elsewhere && self.teaches() {
            self.names = Default::default();
            let driver = &mut self.shared.borrow_mut().driver;
            driver.restart(address::first_run());
            driver.skip_first_election();
        }
        self.set_mode(ctx, mode);
        self.jumped();
    }

    /// Whether the run belongs to a lesson or to a broken rule.
    pub(super) fn teaches(&self) -> bool {
        self.lesson_view().is_some()
    }

    /// Whether stage and logs are drawn large, without panels.
    pub(super) fn is_large(&self) -> bool {
        self.screen != Screen::Desk || self.page != Page::Workbench
    }

    /// Marks the document after each draw.
    pub(super) fn mark(&mut self) {
        let words = words();
        let marks = Some((self.page, words.code));
        let before = std::mem::replace(&mut self.marks, marks);
        if before != marks {
            page::mark(self.page, words.code);
        }
        // So that the keys which scroll work at once, and Tab does not begin again in the top bar.
        if before.map(|(page, _)| page) != Some(self.page) {
            super::focus("main.sheet, .app.reader .lesson h2");
        }
    }

    /// Remembers the page for the next visit. Readers of an article have not visited.
    pub(super) fn remember(&self) {
        let lesson = self.lesson_view();
        let query = match (self.page, self.mode, lesson) {
            _ if self.screen == Screen::Article => return,
            (Page::Story, ..) => String::new(),
            (Page::Lessons, ..) => "lessons".to_string(),
            (Page::Figure, _, Some(lesson)) => format!("lesson={}", lesson.id),
            (Page::Rules | Page::Figure, ..) => "break".to_string(),
            (Page::Workbench, Mode::Playground, _) => "mode=playground".to_string(),
            (Page::Workbench, Mode::Live, _) => "mode=live".to_string(),
        };
        page::remember(&query);
    }

    /// A page without a run.
    pub(super) fn reading(&self, ctx: &Context<Self>) -> Html {
        let act = &self.wires.act;
        html! {
            <div class="app reading">
                { self.top() }
                if self.page == Page::Lessons {
                    <main key="lessons" class="sheet" tabindex="-1">{ lessons::list(act) }</main>
                } else if self.page == Page::Rules {
                    <main key="rules" class="sheet" tabindex="-1">{ rules::cards(act) }</main>
                } else {
                    { story::figures(words().code, self.calm) }
                }
                { translate(self.toast(ctx)) }
            </div>
        }
    }
}
