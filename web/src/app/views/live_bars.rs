//! The parts that all tabs of Live mode share: the header status, the notice below it, and the
//! footer.

use super::View;
use crate::app::App;
use crate::app::lock::load_console;
use crate::base::text::{self, t};
use crate::base::units::format_duration;
use crate::model::action::{Action, LivePage, Mode};
use crate::model::live::headline::{Circumstances, Headline};
use crate::model::live::text::NodeLabel;
use crate::model::live::{Condition, State, Status};
use crate::model::page::DisplayMode;
use crate::pages::console::identity::{Identity, Summary};
use crate::pages::console::other_nodes::other_consoles;
use crate::source::live::health::headline_metrics;
use crate::source::live::stats::Access;
use crate::source::live::{Live, endpoint};
use crate::widgets::playback_controls::{self, Labels};
use crate::widgets::sentence::keep_units;
use crate::widgets::shortcuts::{self, Shortcut};
use crate::widgets::timeline::TimelineBar;
use raftwerk_wire::client::health::Severity;
use raftwerk_wire::ranges::MAIN;
use std::collections::BTreeMap;
use yew::prelude::*;

impl App {
    /// The cluster's health, the tabs and the lock.
    pub(in crate::app) fn live_status(&self, live: &Live) -> Html {
        let dispatch = &self.callbacks.dispatch;
        if live.recorded_at().is_some() {
            return html! { <>
                <strong id="recorded">{ t!("recording.name") }</strong>
                <button id="close-recording" onclick={dispatch.reform(|_| Action::Mode(Mode::Playground))}>{ t!("common.close") }</button>
            </> };
        }
        let tab = |id: &'static str, name: &'static str, page: LivePage| {
            let current = (page == self.live_page()).then_some("page");
            html! { <button {id} aria-current={current} onclick={dispatch.reform(move |_| Action::LivePage(page))}>{ name }</button> }
        };
        let status = live.status();
        let (since, state) = self.feed.journal.at(u64::MAX);
        let unlocked = self.lock.unlocked;
        // A user without the root role may only see the Data tab, and so gets no tab bar.
        let has_tabs = self.cached_metrics().access != Access::KeysOnly;
        let (long, short) = if unlocked {
            (t!("lock.lock"), t!("lock.lock_short"))
        } else {
            (t!("lock.unlock"), t!("lock.unlock_short"))
        };
        html! { <>
            <Identity summary={Summary::of(&state, since, &self.cached_metrics())} lang={text::language()} />
            if has_tabs {
                <div class="segments pages" role="navigation" aria-label={t!("console.name")}>
                    { tab("tab-cluster", t!("console.cluster_tab"), LivePage::Cluster) }
                    { tab("tab-data", t!("console.data"), LivePage::Data) }
                    { tab("tab-metrics", t!("console.metrics"), LivePage::Metrics) }
                    { tab("tab-ranges", t!("bar.ranges"), LivePage::Ranges) }
                </div>
            }
            // The lock button allows or forbids changes to the cluster. It appears once a node is
            // known. A user who only sees the Data tab always gets it, to edit keys.
            if status.total > 0 || !has_tabs {
                <button id="arm" class={unlocked.then_some("unlocked")} onclick={dispatch.reform(move |_| Action::Unlock(!unlocked))}>
                    <span class="long">{ long }</span><span class="short">{ short }</span>
                </button>
            }
        </> }
    }

    /// A notice about the user's role, the connection or the recording, if there is one.
    pub(in crate::app) fn live_notice(&self, live: &Live) -> Html {
        let metrics = self.cached_metrics();
        let status = live.status();
        let is_cluster = live.recorded_at().is_none();
        let lost_node = endpoint::lost_node().filter(|_| is_cluster);
        let reload = |_| load_console();
        let content = match (metrics.access, lost_node) {
            // The user has declined to leave the page, which has unsaved edits.
            _ if is_cluster && endpoint::replaced_at().is_some() => html! { <>
                { t!("connection.replaced") }
                <button class="primary" onclick={reload}>{ t!("connection.open_new_cluster") }</button>
            </> },
            (Access::KeysOnly, None) if metrics.is_unreachable => {
                t!("console.unnamed_server_lost").into()
            }
            (Access::KeysOnly, None) => t!("console.keys_only").into(),
            // The headline says so.
            _ if (lost_node.is_some() || self.has_lost_contact()) && self.has_live_headline() => {
                return html! {};
            }
            (_, Some(node)) => html! { <>
                { t!("connection.lost", node = metrics.health_log.names.label(node)) }
                { other_consoles(&metrics, node) }
            </> },
            _ if live.is_saved_replay() && self.replays.shows_bundled_recording => {
                t!("replay.on_site").into()
            }
            // Data shows the keys of all ranges.
            _ if live.range().is_some() && self.live_page() == LivePage::Data => return html! {},
            _ if live.range().is_some() => html! { <>
                { status.message }{ " " }
                <button id="show-main" onclick={self.callbacks.dispatch.reform(|_| Action::ShowGroup(MAIN.to_string()))}>{ t!("live.show_main") }</button>
            </> },
            _ if status.message.is_empty() => return html! {},
            _ => status.message.into(),
        };
        // Without any nodes to draw, the notice is the only content of the Cluster tab.
        let is_alone = self.feed.view.nodes.is_empty() && self.shows_cluster();
        html! { <p id="live-notice" class={classes!("notice", is_alone.then_some("alone"))} role="status">{ content }</p> }
    }

    /// Whether a stage is on screen, with a headline about the present.
    fn has_live_headline(&self) -> bool {
        matches!(self.live_page(), LivePage::Cluster | LivePage::Ranges)
            && !self.is_past()
            && self
                .live_state()
                .is_some_and(|state| !state.members.is_empty())
    }

    /// The state that the stage shows, unless it shows a simulation, a replay or a failed check.
    pub(in crate::app) fn live_state(&self) -> Option<State> {
        let is_shown = self.live().is_some()
            && self.shared.borrow().replay.is_none()
            && self.current_view() != View::Check;
        is_shown.then(|| self.feed.journal.at(self.feed.view.now).1)
    }

    /// The headline of a real cluster or of its replay.
    pub(in crate::app) fn live_caption(&self) -> Option<Html> {
        let Some((live, state)) = self.live().zip(self.live_state()) else {
            return self.replay_caption();
        };
        let unreachable = state.nodes(Condition::Unreachable);
        let lacks_contact = self.has_lost_contact()
            || state.status() == Status::NoContact && !state.members.is_empty();
        let cached = self.cached_metrics();
        let (since, _) = self.feed.journal.at(self.feed.view.now);
        let circumstances = Circumstances {
            takeover: self.feed.takeover,
            has_supervisor: live.status().supervisor,
            metrics: headline_metrics(&state, since, &cached, live.range().as_deref())
                .filter(|_| cached.current().is_some() && !self.is_past()),
        };
        let metrics = circumstances.metrics.as_ref();
        let is_critical = metrics
            .and_then(|metrics| metrics.problem.as_ref())
            .is_some_and(|problem| problem.severity == Severity::Critical);
        // Ranges has a headline for all groups. It knows only which of them are available, and cannot
        // tell an unreachable node from a dead one.
        let mut ranges = cached.stats.iter().flat_map(|stats| &stats.ranges);
        let has_other_problem = is_critical && !ranges.any(|range| range.stopped);
        if self.router.shows_ranges
            && !lacks_contact
            && !has_other_problem
            && unreachable.is_empty()
        {
            return None;
        }
        let Headline {
            title,
            detail,
            mut remedy,
        } = state.headline(&circumstances);
        let down = state.nodes(Condition::Down);
        let restarts = |id: &u64| live.restarts_in(*id, self.feed.view.now).is_some();
        if self.is_past() {
            remedy.clear();
        } else if !down.is_empty()
            && !is_critical
            && unreachable.is_empty()
            && state.cuts.is_empty()
            && down.iter().all(restarts)
        {
            remedy = t!("remedy.wait").to_string();
        } else if self.prefs.narrow && !circumstances.has_supervisor {
            // A phone has one line for each node's label, which the fault takes.
            let labels = self.live_labels();
            for node in down.iter().chain(&unreachable) {
                if let Some(address) = labels.get(node).and_then(|label| label.address.as_ref()) {
                    remedy += &format!(" {}", t!("remedy.address", node, address));
                }
            }
        }
        let lost_node = endpoint::lost_node().filter(|_| lacks_contact && !self.is_past());
        Some(html! { <>
            <h2 data-leader={state.leader().map(|id| id.to_string())} title={title.clone()}>{ keep_units(&title) }</h2>
            if self.stage.partition_side.is_some() {
                <p>{ t!("stage.hint_pick") }</p>
            } else {
                <p><span class="detail">{ detail }</span>if !remedy.is_empty() { { " " }<span class="advice">{ remedy }</span> }
                    { lost_node.and_then(|node| other_consoles(&cached, node)) }</p>
            }
            { self.own_result() }
        </> })
    }

    /// The user's latest request. The feed has it too, but may be hidden or have moved on.
    pub(in crate::app) fn own_result(&self) -> Html {
        // A presentation already shows the feed's newest sentence.
        let is_shown = self.router.display_mode == DisplayMode::Normal;
        let live = self.live().filter(|_| is_shown);
        match live.and_then(|live| live.latest_request(&self.feed.journal)) {
            Some((text, has_failed)) => html! {
                <p id="own-result" class={has_failed.then_some("failed")}>{ keep_units(&text) }</p>
            },
            None => html! {},
        }
    }

    /// The condition and address of each real node on the stage.
    pub(in crate::app) fn live_labels(&self) -> BTreeMap<u64, NodeLabel> {
        let Some(live) = self.live_state().and(self.live()) else {
            return BTreeMap::new();
        };
        let now = self.feed.view.now;
        let mut labels = self.feed.journal.labels(now);
        let metrics = self.cached_metrics();
        for (id, label) in &mut labels {
            let member = metrics.info.members.iter().find(|member| member.id == *id);
            label.address =
                member.and_then(|member| Some(member.url.split_once("://")?.1.to_string()));
            if let Some((_, description)) = &mut label.status
                && let Some(micros) = live.restarts_in(*id, now)
            {
                *description = match micros / 1_000_000 {
                    0 => t!("change.restarting").to_string(),
                    seconds => t!("change.restarts_in", seconds),
                };
            }
        }
        labels
    }

    /// The playback controls and the timeline of the current replay, or else of the recent history.
    pub(in crate::app) fn live_footer(&self) -> Html {
        let shared = self.shared.borrow();
        let dispatch = &self.callbacks.dispatch;
        let timeline = &self.feed.live_timeline;
        let is_running = shared.cluster().is_running();
        let timeline_start = shared.timeline_start;
        let is_replay = shared.replay.is_some();
        let end = self.feed.timeline.end_time;
        // The timeline widget counts from 0, whereas the cluster's history starts at
        // `timeline_start`.
        let seek = dispatch.reform(move |action| match action {
            // Seeking to the right edge returns to the present, which keeps moving.
            Action::SeekTime(time) if time >= end => Action::End,
            Action::SeekTime(time) => Action::SeekTime(timeline_start + time),
            action => action,
        });
        // The cursor is the past moment that is shown, if any.
        let is_present = !is_replay && timeline.cursor.is_none();
        // `age` is set only once the newest report is too old to count as live.
        let is_fresh = timeline.age.is_none() && !self.feed.view.nodes.is_empty();
        html! { <>
            { playback_controls::buttons(dispatch, is_running, &Labels::new(is_running)) }
            <TimelineBar data={self.feed.timeline.clone()} now={self.feed.snapshot.view.now.saturating_sub(timeline_start)} at_end={is_present}
                is_live=true replay={self.feed.phases.clone()} group={self.router.shows_ranges.then_some(MAIN)} playhead={&shared.animated.playhead}
                lang={text::language()} dispatch={seek} />
            // The fixed width keeps the timeline from resizing when the button appears.
            <div class="moment-slot">
                if let Some(player) = &shared.replay {
                    <div id="replay-clock" class="moment" title={t!("replay.pace")}>
                        <b>{ format!("+{}", format_duration(player.elapsed())) }</b><small>{ player.replay().speed() }</small>
                    </div>
                } else {
                    <div id="live-moment" class="moment" data-live={is_present.to_string()} data-fresh={is_fresh.to_string()}>
                        <b>{ timeline.time_label() }</b>
                        if let Some(caveat) = timeline.caveat() { <small>{ caveat }</small> }
                    </div>
                    if !is_present && timeline.recorded_at.is_none() {
                        <button id="to-now" class="primary" title={shortcuts::tooltip(t!("live.back_to_now"), Shortcut::End)}
                            onclick={dispatch.reform(|_| Action::End)}>{ t!("live.back_to_now") }</button>
                    }
                }
            </div>
        </> }
    }
}
