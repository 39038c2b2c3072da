//! Taking a rule away, and back.

use super::{App, Msg};
use crate::action::{Action, Mode};
use crate::address;
use crate::files::Opened;
use crate::page::Page;
use crate::rules::{self, News, Request, Search};
use yew::prelude::*;

/// Said when the same run is shown with every rule in force.
const KEPT: &str = "The same faults and requests, with every rule in force: all checks hold.";

impl App {
    /// Carries out what a reader does with the rules.
    pub(super) fn rule(&mut self, ctx: &Context<Self>, request: Request) {
        match request {
            Request::Break(rule) => {
                if !self.page.has_run() {
                    self.visit(ctx, Page::Figure);
                }
                let shared = self.shared.borrow();
                if shared.driver.history().setup().switched_off().is_none() {
                    self.healthy = Some(Box::new(shared.driver.recording()));
                }
                self.search = Some(Search::begin(rule, ctx.link().callback(Msg::Heard)));
            }
            Request::Stop => self.search = None,
            Request::Keep => {
                let kept = rules::kept(&self.shared.borrow().driver.recording());
                self.open(ctx, Ok(Opened::Run(Box::new(kept))));
                self.say(ctx, KEPT.to_string(), None);
            }
            Request::Heal => match self.healthy.take() {
                Some(run) => self.open(ctx, Ok(Opened::Run(run))),
                None => self.begin(ctx, address::first_run()),
            },
        }
    }

    /// The search has news.
    pub(super) fn hear(&mut self, ctx: &Context<Self>, news: News) {
        let found = self.search.as_mut().and_then(|search| search.hear(news));
        if let Some(recording) = found {
            // A sheet that is pulled up all the way would hide the story.
            self.sheet = self.sheet.min(1);
            self.open(ctx, Ok(Opened::Run(recording)));
        }
    }

    /// The search under way, or what it found in the run shown.
    pub(super) fn broken(&self) -> Option<Html> {
        let act = &self.wires.act;
        match &self.search {
            Some(search) => Some(search.view(act)),
            None => rules::story(&self.shared.borrow().driver, act),
        }
    }

    /// The rule that is switched off in this world.
    pub(super) fn switched_off(&self) -> Html {
        let off = self.shared.borrow().driver.history().setup().switched_off();
        let heal = self
            .wires
            .act
            .reform(|_: MouseEvent| Action::Rules(Request::Heal));
        match off.filter(|_| self.mode == Mode::Playground) {
            Some(text) => html! {
                <div id="banner-rule" class="banner">
                    <p>{ text }</p>
                    <button id="rule-heal" onclick={heal}>{ "Back to the healthy core" }</button>
                </div>
            },
            None => html! {},
        }
    }
}
