//! Opens, closes and saves slow-motion replays, and renders their controls.

use super::{App, Msg, Tab};
use crate::app::files;
use crate::base::browser::{store, stored};
use crate::base::text::{UserError, t};
use crate::model::action::{Action, Contents, FaultSupport, LivePage, ReplayAction, Selection};
use crate::pages::export::save;
use crate::source::live::replay::capture::is_replayed;
use crate::source::live::replay::{AtEnd, Player, Replay, ReplayError};
use crate::source::live::{Live, browser_now};
use raftwerk_sim::Action as SimAction;
use std::rc::Rc;
use wasm_bindgen_futures::spawn_local;
use yew::prelude::*;

const STORED_SETTING: &str = "raftwerk-auto-replay";
/// A recording of a real failover that is bundled with the UI. `cargo xtask failover` creates it.
const EXAMPLE: &str = "failover.json";

pub struct Replays {
    /// Whether actions are replayed automatically, if the user has chosen.
    automatic: Option<bool>,
    /// The number of the latest replay request. A response to an earlier request is ignored.
    latest_request: u64,
    /// The last replay shown, which the user can repeat or save.
    last: Option<Rc<Replay>>,
    /// Whether the last opened file is the bundled recording that a static site shows in Live mode.
    pub shows_bundled_recording: bool,
}

impl Replays {
    pub fn load() -> Replays {
        let stored = stored(STORED_SETTING);
        Replays {
            automatic: stored.and_then(|value| value.parse().ok()),
            latest_request: 0,
            last: None,
            shows_bundled_recording: false,
        }
    }
}

impl App {
    /// A handle to the live cluster or recording that is shown.
    pub(super) fn live(&self) -> Option<Live> {
        self.shared.borrow().live.clone()
    }

    pub(super) fn control_replay(&mut self, ctx: &Context<Self>, action: ReplayAction) {
        match action {
            ReplayAction::Election(position) => self.load_replay(ctx, move |live| async move {
                live.replay_election(position).await
            }),
            ReplayAction::Write(index) => {
                self.load_replay(
                    ctx,
                    move |live| async move { live.replay_write(index).await },
                )
            }
            ReplayAction::Request(position) => {
                let mut kept = self
                    .live()
                    .into_iter()
                    .flat_map(|live| live.request_replays());
                if let Some((_, replay)) = kept.find(|(ended, _)| *ended == position) {
                    self.show_replay(replay, AtEnd::Pause);
                }
            }
            ReplayAction::Repeat => {
                if let Some(replay) = self.replays.last.clone() {
                    self.show_replay(replay, AtEnd::Pause);
                }
            }
            ReplayAction::Example => {
                self.start_browser_history_entry(ctx);
                self.open_example();
            }
            ReplayAction::Close => self.close_replay(),
            ReplayAction::Save(contents) => {
                if let Err(err) = self.save_replay(contents) {
                    self.show_toast(ctx, err.to_string(), None);
                }
            }
            ReplayAction::Automatic(is_on) => {
                self.replays.automatic = Some(is_on);
                store(STORED_SETTING, Some(&is_on.to_string()));
            }
        }
    }

    /// Fetches the recorded failover that is bundled with the UI.
    pub(super) fn open_example(&mut self) {
        self.router.is_loading_recording = true;
        files::fetch(EXAMPLE, self.callbacks.file.clone());
    }

    /// Loads a replay that the user has requested, and plays it.
    fn load_replay<F>(&mut self, ctx: &Context<Self>, load: impl FnOnce(Live) -> F)
    where
        F: Future<Output = Result<Rc<Replay>, ReplayError>> + 'static,
    {
        let Some(live) = self.live().filter(|live| live.range().is_none()) else {
            return self.show_toast(ctx, t!("replay.only_main").to_string(), None);
        };
        self.open_live_page(ctx, LivePage::Cluster);
        self.replays.latest_request += 1;
        let request = self.replays.latest_request;
        let link = ctx.link().clone();
        let loading = load(live);
        spawn_local(async move {
            let replay = loading.await;
            link.send_message(Msg::Replay(request, AtEnd::Pause, replay));
        });
    }

    /// Whether each of the user's actions is replayed in slow motion. Unless the user has chosen,
    /// this is on only for the demo cluster of `raftwerk play`, the only live cluster that supports
    /// all faults. On any other cluster, a replay would hide the current state from an operator.
    fn replays_automatically(&self) -> bool {
        self.replays
            .automatic
            .unwrap_or(self.faults() == FaultSupport::All)
    }

    /// Loads the replay of an action that was just sent to the live cluster, and plays it if automatic
    /// replays are on. A request is loaded in any case, so that the feed can offer it later.
    pub(super) fn capture_replay(&mut self, ctx: &Context<Self>, action: &SimAction) {
        let plays = self.replays_automatically() && self.shows_cluster();
        let is_wanted =
            is_replayed(action) && (plays || matches!(action, SimAction::Request { .. }));
        let Some(live) = self
            .live()
            .filter(|live| is_wanted && live.range().is_none())
        else {
            return;
        };
        // Otherwise "Replay again" would pass off the previous replay as this action's.
        self.replays.last = None;
        let started = browser_now();
        self.replays.latest_request += 1;
        let request = self.replays.latest_request;
        let link = ctx.link().clone();
        let action = action.clone();
        spawn_local(async move {
            if let Some(replay) = live.replay_action(&action, started).await
                && plays
            {
                link.send_message(Msg::Replay(request, AtEnd::Close, replay));
            }
        });
    }

    /// Shows a replay that has finished loading, or reports why it failed to load.
    pub(super) fn on_replay(
        &mut self,
        ctx: &Context<Self>,
        request: u64,
        at_end: AtEnd,
        replay: Result<Rc<Replay>, ReplayError>,
    ) {
        // Only an automatic replay closes itself at its end.
        let is_automatic = at_end == AtEnd::Close;
        let is_superseded = request != self.replays.latest_request;
        // An automatic replay must not interrupt a user who has gone to the past.
        if is_superseded || is_automatic && self.is_past() {
            return;
        }
        match replay {
            Ok(replay) => self.show_replay(replay, at_end),
            // This is normal: requests to a range or to a busy node are not recorded.
            Err(ReplayError::NotRecorded) if is_automatic => {}
            Err(err) => self.show_toast(ctx, err.to_string(), None),
        }
    }

    /// Plays a slow-motion replay in place of the live cluster.
    pub(super) fn show_replay(&mut self, replay: Rc<Replay>, at_end: AtEnd) {
        let mut clients = Vec::new();
        if let Some(live) = self.live().filter(|live| live.recorded_at().is_none()) {
            // Move the live view to the present now, so that the user is there once the replay
            // closes.
            let _ = live.seek(&Action::End);
            clients = live.clients();
            // A client shows only the result of the request that is replayed.
            let mut kept = live.request_replays().into_iter();
            let ended = kept
                .find(|(_, other)| Rc::ptr_eq(other, &replay))
                .map(|(ended, _)| ended);
            for client in &mut clients {
                client.current = None;
                client.done.retain(|op| op.ended == ended);
            }
        }
        self.replays.last = Some(Rc::clone(&replay));
        self.stage.selection = Selection::Nothing;
        self.panels.tab = Tab::Feed;
        self.shared.borrow_mut().replay = Some(Player::new(replay, at_end, clients));
        self.refresh_all_views();
    }

    /// Closes the replay and cancels any that is loading. A replay opened from a file stays open.
    pub(super) fn close_replay(&mut self) {
        // A new request number makes `on_replay` ignore a replay that is still loading.
        self.replays.latest_request += 1;
        let is_saved = self.live().is_some_and(|live| live.is_saved_replay());
        let closed = self.shared.borrow_mut().replay.take_if(|_| !is_saved);
        if closed.is_some() {
            self.refresh_all_views();
        }
    }

    /// Drops the current, last and pending replays. Call this when switching to another cluster.
    pub(super) fn forget_replays(&mut self) {
        self.replays.latest_request += 1;
        self.replays.last = None;
        self.shared.borrow_mut().replay = None;
    }

    fn save_replay(&self, contents: Contents) -> Result<(), UserError> {
        let Some(replay) = &self.replays.last else {
            return Ok(());
        };
        let text = serde_json::to_string(&replay.to_recording(contents));
        let text = text.map_err(|err| UserError::new(err.to_string()))?;
        save::text("raftwerk-replay.json", "application/json", &text)
    }

    fn on_click(&self, action: ReplayAction) -> Callback<MouseEvent> {
        self.callbacks
            .dispatch
            .reform(move |_| Action::Replay(action))
    }

    /// The headline of the replay that is shown.
    pub(super) fn replay_caption(&self) -> Option<Html> {
        let replay = Rc::clone(self.shared.borrow().replay.as_ref()?.replay());
        let phase = |(name, micros): (&str, u64)| {
            html! { <span data-micros={micros.to_string()}>{ name }{ " " }<b>{ crate::base::units::format_millis(micros) }</b></span> }
        };
        let gaps = replay.gap_notes().join(" ");
        Some(html! { <>
            <h2 id="replay-title"><span class="replay-badge">{ t!("replay.badge") }</span>{ replay.title() }</h2>
            <p id="replay-details">
                if replay.phases().count() > 1 {
                    <span class="phases">{ for replay.phases().map(phase) }</span>
                } else {
                    <span>{ t!("replay.about") }</span>
                }
                if !gaps.is_empty() { <span id="replay-gaps" title={gaps.clone()}>{ gaps }</span> }
            </p>
        </> })
    }

    /// The buttons beside the headline.
    pub(super) fn replay_controls(&self) -> Html {
        if let Some(takeover) = &self.feed.takeover {
            return html! {
                <div class="replay-controls">
                    <button id="replay-failover" onclick={self.on_click(ReplayAction::Election(takeover.position))}>
                        <span class="long">{ t!("takeover.replay") }</span><span class="short">{ t!("replay.play") }</span>
                    </button>
                </div>
            };
        }
        let (Some(live), Some(last)) = (self.live(), &self.replays.last) else {
            return html! {};
        };
        if self.shared.borrow().replay.is_none() {
            return html! {
                <div class="replay-controls">
                    <button id="replay-again" title={last.title()} onclick={self.on_click(ReplayAction::Repeat)}>{ t!("replay.again") }</button>
                </div>
            };
        }
        let back = match live.recorded_at() {
            Some(_) => t!("replay.back_to_recording"),
            None => t!("live.back_to_now"),
        };
        let save = |contents| self.on_click(ReplayAction::Save(contents));
        html! {
            <div class="replay-controls">
                <details id="save-replay">
                    // Pausing keeps an automatic replay from closing under the menu.
                    <summary onclick={self.callbacks.dispatch.reform(|_| Action::Play(false))}>
                        <span class="long">{ t!("replay.save") }</span><span class="short">{ t!("replay.save_short") }</span>
                    </summary>
                    <section class="popover" aria-label={t!("replay.save")}>
                        <p>{ t!("replay.save_about") }</p>
                        <button id="save-redacted" class="primary" onclick={save(Contents::Redacted)}>{ t!("replay.save_redacted") }</button>
                        <button id="save-with-data" onclick={save(Contents::WithData)}>{ t!("replay.save_with_data") }</button>
                    </section>
                </details>
                if !live.is_saved_replay() {
                    <button id="replay-close" class="primary" onclick={self.on_click(ReplayAction::Close)}>{ back }</button>
                }
            </div>
        }
    }

    /// The checkbox in Settings, for a running cluster that has replays.
    pub(super) fn replay_setting(&self) -> Option<Html> {
        self.live()
            .filter(|live| live.range().is_none() && !self.shows_recording())?;
        let is_on = self.replays_automatically();
        let onchange = self
            .callbacks
            .dispatch
            .reform(move |_| Action::Replay(ReplayAction::Automatic(!is_on)));
        Some(html! { <>
            <h2>{ t!("live.name") }</h2>
            <label class="check">
                <input type="checkbox" id="auto-replay" checked={is_on} {onchange} />
                <span>{ t!("replay.automatic") }</span>
            </label>
        </> })
    }
}
