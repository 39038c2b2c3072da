//! The pages of Live, and the row of tabs between them: Cluster, Data and Ranges.

use crate::action::{Action, Faults, LivePage};
use crate::app::{App, Tab};
use crate::console::drill::Drill;
use crate::console::health::{self, Members};
use crate::console::{Console, figures};
use crate::data::{Data, Spot};
use crate::host::Host;
use crate::live::Live;
use std::rc::Rc;
use yew::prelude::*;

#[derive(Default)]
pub struct ConsoleState {
    /// The connection to `main` while something else is shown, so that its history is kept.
    pub parked: Option<Live>,
    /// Whether the Data tab is open.
    pub data: bool,
    /// The folder and key that the Data tab shows, or showed last.
    pub spot: Spot,
}

impl App {
    /// The tabs below the stage. A production cluster has no demo clients.
    pub fn console_tabs(&self) -> &'static [Tab] {
        match self.faults() {
            Faults::None => &[Tab::Events, Tab::Inspect, Tab::Logs],
            _ => &[Tab::Events, Tab::Inspect, Tab::Logs, Tab::Clients],
        }
    }

    /// Cluster or Data. Ranges has a frame of its own, which the playground shares.
    pub(super) fn console_view(&self, ctx: &Context<Self>) -> Html {
        let content = html! { <>
            { self.pages() }
            { self.notice() }
            if self.console.data { { self.data_page() } } else { { self.cluster_page(ctx) } }
        </> };
        self.frame(ctx, classes!("is-live"), content)
    }

    /// The row of tabs. The playground has none.
    pub(super) fn pages(&self) -> Html {
        if !self.caps().reported {
            return html! {};
        }
        let shown = match (self.router.ranges, self.console.data) {
            (true, _) => LivePage::Ranges,
            (_, true) => LivePage::Data,
            _ => LivePage::Cluster,
        };
        let tab = |id: &'static str, name: &'static str, page: LivePage| {
            let onclick = self.wires.act.reform(move |_| Action::LivePage(page));
            html! { <button {id} aria-current={(page == shown).then_some("page")} {onclick}>{ name }</button> }
        };
        html! {
            <nav class="tabs pages" aria-label="Console">
                { tab("tab-cluster", "Cluster", LivePage::Cluster) }
                { tab("tab-data", "Data", LivePage::Data) }
                { tab("tab-ranges", "Ranges", LivePage::Ranges) }
                if self.faults() != Faults::None {
                    <a id="to-poll" href="poll" target="_blank" rel="noopener"
                        title="An example app: vote from phones while the leader is killed">{ "Poll" }</a>
                }
                if Host::is_node() && figures::known(false).user().is_some() {
                    <a id="sign-out" href="./?sign-out">{ "Sign out" }</a>
                }
            </nav>
        }
    }

    /// Goes to another page of Live.
    pub fn turn_to(&mut self, ctx: &Context<Self>, page: LivePage) {
        if self.router.ranges != (page == LivePage::Ranges) {
            self.show_ranges(ctx, !self.router.ranges);
        } else if self.console.data != (page == LivePage::Data) {
            self.leave(ctx);
        }
        self.console.data = page == LivePage::Data;
    }

    /// Goes to a folder or a key.
    pub fn browse(&mut self, ctx: &Context<Self>, spot: Spot) {
        if !self.console.data || self.console.spot != spot {
            self.leave(ctx);
        }
        (self.console.data, self.console.spot) = (true, spot);
    }

    fn data_page(&self) -> Html {
        html! {
            <main class="data-page">
                if self.is_recorded() {
                    <section class="panel">
                        <p class="empty">{ "A recording contains only each node's first keys. Select a node under Cluster to see them." }</p>
                    </section>
                } else {
                    <Data spot={self.console.spot.clone()} unlocked={self.lock.unlocked} past={self.is_past()}
                        act={self.wires.act.clone()} />
                }
            </main>
        }
    }

    fn cluster_page(&self, ctx: &Context<Self>) -> Html {
        let live = self.shared.borrow().live.clone();
        let status = live.as_ref().map(Live::status).unwrap_or_default();
        let (act, past) = (&self.wires.act, self.is_past());
        let faults = self.faults();
        let (is_demo, can_kill) = (faults != Faults::None, faults == Faults::All);
        let known = match self.is_recorded() {
            true => Rc::default(),
            false => figures::known(status.connected_nodes > 0),
        };
        let is_current = !past && known.too_old().is_none();
        let figures = known.figures.as_ref().filter(|_| is_current);
        let signed_out = known.figures.as_ref().is_some_and(|figures| figures.hidden);
        let members = Members::of(&self.feed.view);
        let has_spare = members.as_ref().and_then(Members::spare) > Some(0);
        let is_opening = !past && members.is_some_and(|all| all.is_opening());
        let health = health::line(
            &self.feed.view,
            figures,
            self.feed.reel.silence,
            is_demo && !past,
            act,
        );
        html! { <>
            <main class={classes!("console", self.is_recorded().then_some("recorded"))}>
                if !is_opening { { health } }
                <div class="numbers">
                    if is_demo && status.total > 0 {
                        <Drill {can_kill} own={status.own} {past} {has_spare} {signed_out} {act} />
                    }
                    <Console view={self.feed.view.clone()} reel={self.feed.reel.clone()} {known} {act} />
                </div>
                <div class="seen">
                    { self.stage() }
                    <aside aria-label="Panels">{ self.tabs(ctx, self.console_tabs()) }</aside>
                </div>
            </main>
            <footer>{ self.time() }</footer>
        </> }
    }
}
