//! The tabs of Live: Cluster, Data and Metrics. Ranges has a view of its own, which the playground shares.

use super::workspace::Cards;
use crate::app::lock::load_console;
use crate::app::{App, Tab};
use crate::base::handle::Handle;
use crate::base::text::{language, t};
use crate::model::action::{FaultSupport, LivePage};
use crate::model::page::DataLocation;
use crate::pages::console::failover_test::FailoverTest;
use crate::pages::console::sign_in::SignIn;
use crate::pages::console::{Console, health};
use crate::pages::data::{Data, Edits};
use crate::source::live::demo_key::DemoKeyCheck;
use crate::source::live::endpoint::LoginState;
use crate::source::live::replay::Player;
use crate::source::live::stats::{self, Access, CachedStats, Poller};
use crate::source::live::{Live, endpoint};
use std::rc::Rc;
use yew::prelude::*;

#[derive(Default)]
pub struct ConsoleState {
    /// The connection to the main Raft group while something else is shown. It stays open to keep
    /// its event history.
    pub background_connection: Option<Live>,
    /// Whether the Data tab is open.
    pub shows_data: bool,
    /// Whether the Metrics tab is open.
    pub shows_metrics: bool,
    /// The key prefix and key that the Data tab shows, or showed last.
    pub data_location: DataLocation,
    pub data_search: String,
    edits: Edits,
    pub demo_key: DemoKeyCheck,
    pub poller: Handle<Poller>,
}

impl App {
    /// The tabs of the side card.
    pub fn console_tabs(&self) -> &'static [Tab] {
        &[Tab::Feed, Tab::Figure2, Tab::Inspect, Tab::Events]
    }

    pub(in crate::app) fn live_page(&self) -> LivePage {
        match &self.console {
            _ if self.router.shows_ranges => LivePage::Ranges,
            // A recording has no Data or Metrics tab.
            _ if self.shows_recording() => LivePage::Cluster,
            ConsoleState {
                shows_data: true, ..
            } => LivePage::Data,
            ConsoleState {
                shows_metrics: true,
                ..
            } => LivePage::Metrics,
            _ => LivePage::Cluster,
        }
    }

    pub(in crate::app) fn shows_cluster(&self) -> bool {
        self.live_page() == LivePage::Cluster
    }

    /// Whether the sign-in form takes the place of everything that the cluster has sent.
    pub(in crate::app) fn needs_sign_in(&self) -> bool {
        self.live().is_some_and(|live| live.recorded_at().is_none())
            && endpoint::login_state() != LoginState::Valid
    }

    pub(super) fn sign_in_view(&self) -> Html {
        html! { <SignIn reload={|()| load_console()} /> }
    }

    /// The server's latest statistics. A recording has none.
    pub(in crate::app) fn cached_metrics(&self) -> Rc<CachedStats> {
        match self.live() {
            Some(live) if live.recorded_at().is_none() => {
                self.console.poller.borrow().cached.clone()
            }
            _ => Rc::default(),
        }
    }

    /// Applies the changes to the live console that need no user action.
    pub(in crate::app) fn refresh_console(&mut self) {
        if let Some(live) = self.live().filter(|live| live.recorded_at().is_none()) {
            self.leave_replaced_cluster();
            self.leave_replaced_login();
            stats::poll(&self.console.poller, &live);
            live.set_replicas(self.feed.replicas.clone());
            live.set_health(self.cached_metrics().health_log.clone());
            let cached = self.cached_metrics();
            if cached.current().is_some() {
                live.align_clock(cached.arrived, cached.unix_offset());
            }
        }
        let demo_key = self.live_demo_key();
        let live = self.live();
        self.console.demo_key.poll(demo_key, live.as_ref());
        // A user without the root role may only see keys, and so stays on the Data tab.
        self.console.shows_data |= self.cached_metrics().access == Access::KeysOnly;
        let mut shared = self.shared.borrow_mut();
        // Poll the server's range map while the Ranges view or a single range is shown. A range
        // needs the map to translate its replica IDs to nodes.
        if let Some(live) = &shared.live
            && (shared.shows_ranges || live.range().is_some())
        {
            shared.remote.poll(live);
        }
        // Close an automatic slow-motion replay once it has ended.
        if shared.replay.as_ref().is_some_and(Player::should_close) {
            shared.replay = None;
            shared.request_redraw();
            self.feed.invalidate();
        }
    }

    pub(super) fn console_view(&self, ctx: &Context<Self>) -> Html {
        let page = match self.live_page() {
            LivePage::Data => self.data_page(),
            LivePage::Metrics => self.metrics_page(),
            LivePage::Cluster | LivePage::Ranges => return self.cluster_page(ctx),
        };
        self.frame(
            ctx,
            classes!("is-live"),
            html! { <>{ self.notice() }{ page }</> },
        )
    }

    /// Opens another tab of Live.
    pub fn open_live_page(&mut self, ctx: &Context<Self>, page: LivePage) {
        self.close_replay();
        let opens_ranges = page == LivePage::Ranges;
        if self.router.shows_ranges != opens_ranges {
            // This starts a browser history entry too.
            self.show_ranges(ctx, opens_ranges);
        } else if self.live_page() != page {
            self.start_browser_history_entry(ctx);
        }
        if page != LivePage::Data {
            self.console.data_search.clear();
        }
        self.console.shows_data = page == LivePage::Data && !self.shows_recording();
        self.console.shows_metrics = page == LivePage::Metrics;
    }

    /// Opens a prefix or key on the Data tab.
    pub fn browse(&mut self, ctx: &Context<Self>, location: DataLocation) {
        if !self.console.shows_data || self.console.data_location != location {
            self.start_browser_history_entry(ctx);
        }
        self.console.shows_data = true;
        self.console.shows_metrics = false;
        self.console.data_location = location;
    }

    pub(super) fn has_lost_contact(&self) -> bool {
        self.live()
            .is_some_and(|live| live.disconnected_for().is_some())
            && !self.is_past()
    }

    /// The Cluster tab. It is marked as stale while the connection is lost.
    fn cluster_page(&self, ctx: &Context<Self>) -> Html {
        let cards = Cards {
            stage: self.stage(),
            lesson: None,
            logs: Some(self.pane(Tab::Logs)),
            side: Some(self.tabs(ctx, self.console_tabs())),
            footer: self.footer(),
        };
        let scope = classes!("is-live", self.has_lost_contact().then_some("stale"));
        self.workspace(ctx, scope, self.notice(), cards)
    }

    fn data_page(&self) -> Html {
        html! {
            <main class="data-page">
                <Data key={language()} location={self.console.data_location.clone()} unlocked={self.lock.unlocked} past={self.is_past()}
                    search={self.console.data_search.clone()} console_url={endpoint::console_url()}
                    edits={self.console.edits.clone()} bulk={self.lock.bulk.clone()} dispatch={self.callbacks.dispatch.clone()} />
            </main>
        }
    }

    /// The Metrics tab: health, charts and, if faults are enabled, the failover test.
    fn metrics_page(&self) -> Html {
        let status = self.live().as_ref().map_or_default(Live::status);
        let dispatch = &self.callbacks.dispatch;
        let past = self.is_past();
        let cached = self.cached_metrics();
        let allows_faults = self.faults() != FaultSupport::None;
        // The number of voters that can still fail without costing the cluster its quorum.
        let spare_voters = cached.current().and_then(|stats| stats.spare_voters);
        let has_spare = spare_voters.is_some_and(|count| count > 0);
        // The health summary offers to undo injected faults only if it is given the cluster view.
        // Without a supervisor, only a partition can be undone.
        let can_undo =
            self.faults() == FaultSupport::All || allows_faults && !self.feed.view.cuts.is_empty();
        let undoable = (can_undo && !past).then_some(&*self.feed.view);
        html! { <>
            <main class="console">
                <h1 class="visually-hidden">{ t!("console.metrics") }</h1>
                { health::summary(self.feed.journal.at(u64::MAX), &cached, undoable, dispatch) }
                if allows_faults && status.total > 0 {
                    <FailoverTest {past} {has_spare} run={self.lock.load.clone()} {dispatch} />
                }
                <Console view={self.feed.view.clone()} state={self.feed.journal.at(self.feed.view.now).1} live_timeline={self.feed.live_timeline.clone()} stats={cached} {dispatch} />
            </main>
            <footer class="timebar">{ self.footer() }</footer>
        </> }
    }
}
