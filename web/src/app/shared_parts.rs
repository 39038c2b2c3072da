//! The parts that several views share: header, notice, lesson text and playback controls.

use super::App;
use super::views::View;
use crate::app::settings::{RunParameters, RunSettings, Settings};
use crate::app::topbar::{self, TopBar};
use crate::base::text::{self, t};
use crate::model::action::Action;
use crate::model::page::{DisplayMode, Page};
use crate::pages::learn::lesson_strip::LessonStrip;
use crate::widgets::playback_controls::{self, Labels, SpeedMenu};
use crate::widgets::timeline::TimelineBar;
use crate::widgets::view_prop::ViewProp;
use std::rc::Rc;
use yew::prelude::*;

impl App {
    /// The header with its popovers.
    pub(super) fn header(&self) -> Html {
        let shared = self.shared.borrow();
        let callbacks = &self.callbacks;
        // The top bar highlights the link with this action.
        let current = match self.router.page {
            Page::Workspace => Action::Mode(self.mode()),
            Page::Guided if self.in_challenge() => Action::OpenPage(Page::Challenges),
            Page::Guided | Page::Rules | Page::Glossary(_) | Page::Decision => {
                Action::OpenPage(Page::Lessons)
            }
            page => Action::OpenPage(page),
        };
        let live = shared.live.as_ref().map(|live| self.live_status(live));
        html! { <>
            <TopBar {current} host={self.host} {live} sharing={self.overlays.sharing} settings={self.overlays.settings}
                can_present={self.can_present() && !self.prefs.narrow} lang={text::language()} on_settings={&callbacks.settings} dispatch={&callbacks.dispatch} />
            { self.share_popover() }
            if self.overlays.settings { { self.settings() } }
            if self.overlays.host_notice { { topbar::notice(self.host, &callbacks.dispatch, &callbacks.dismiss_host_notice) } }
        </> }
    }

    fn can_present(&self) -> bool {
        !matches!(self.current_view(), View::Reading | View::Check)
    }

    /// The Settings popover. The run's settings appear only for a simulated Raft group.
    fn settings(&self) -> Html {
        let shared = self.shared.borrow();
        let callbacks = &self.callbacks;
        let setup = shared.driver.history().setup();
        let is_configurable = self.caps().is_simulated()
            && !self.router.shows_ranges
            && self.router.page != Page::Decision;
        let run = is_configurable.then(|| RunSettings {
            parameters: RunParameters {
                nodes: setup.nodes,
                seed: setup.seed,
                clients: setup.clients,
            },
            // Offer the optional Raft rules only in the playground. A lesson depends on its rules,
            // and a challenge's rules could give away the bug that the reader must find.
            switches: (self.current_view() == View::Playground).then_some(setup.switches),
            volatile_syncs: setup.disk.volatile_syncs > 0,
            autopilot: setup.autopilot.map(|policy| policy.target),
        });
        // On a phone, the controls that are normally above the node diagram move here. A live
        // cluster uses the same slot for its checkbox that turns on automatic replays.
        let controls = (self.prefs.narrow && self.current_view() == View::Playground)
            .then(|| self.playground_controls())
            .or_else(|| self.replay_setting());
        // A phone's header has no room for Present either.
        let present =
            (self.prefs.narrow && self.can_present()).then(|| topbar::present(&callbacks.dispatch));
        html! {
            <Settings {run} controls={html! { <>{ controls }{ present }</> }} theme={self.prefs.theme} reduced_motion={self.prefs.reduced_motion}
                character_keys={self.prefs.character_keys} lang={text::language()} has_help={self.router.page.has_run()}
                on_reduced_motion={&callbacks.reduced_motion} close={callbacks.settings.reform(|()| false)} dispatch={&callbacks.dispatch} />
        }
    }

    /// The notice above the stage: the run limit, a note on the current event, or the live connection's status.
    pub(super) fn notice(&self) -> Html {
        let shared = self.shared.borrow();
        if let Some(live) = &shared.live {
            return self.live_notice(live);
        }
        // The Ranges view hides the playground's run, and with it that run's notices.
        let shows_playground_run = !self.router.shows_ranges;
        if shows_playground_run && let Some(notice) = shared.driver.limit_notice() {
            return html! { <p id="run-full" class="notice" role="status">{ notice }</p> };
        }
        if shows_playground_run && let Some(text) = shared.driver.history().annotation_here() {
            return html! { <p id="remark" class="notice" role="status" translate="no">{ text }</p> };
        }
        self.range_notice().unwrap_or_default()
    }

    /// Renders the active lesson's text and controls.
    pub(super) fn lesson(&self) -> Html {
        match self.lesson_view() {
            Some(lesson) => html! {
                <LessonStrip lesson={Rc::new(lesson)} playing={self.playing()}
                    earns_credit={self.router.shows_ranges || self.shared.borrow().driver.earns_credit()}
                    is_borrowed={!self.router.shows_ranges && self.shared.borrow().driver.is_borrowed()}
                    links_terms={self.router.display_mode == DisplayMode::Normal}
                    display={self.display_options()} view={ViewProp(self.feed.snapshot.view.clone())}
                    dispatch={self.callbacks.dispatch.clone()} />
            },
            _ => html! {},
        }
    }

    /// The playback controls and the timeline.
    pub(super) fn footer(&self) -> Html {
        let shared = self.shared.borrow();
        let dispatch = &self.callbacks.dispatch;
        let lang = text::language();
        if !self.caps().is_simulated() {
            return self.live_footer();
        }
        let animated = &shared.animated;
        let position = self.feed.position;
        html! { <>
            { playback_controls::buttons(dispatch, self.playing(), &Labels::new(self.playing())) }
            <TimelineBar data={self.feed.timeline.clone()} now={self.feed.snapshot.view.now} at_end={position.current == position.last}
                group={self.router.shows_ranges.then(|| shared.sharded().focused_name().to_string())} has_decision={shared.driver.has_decision()} playhead={&animated.playhead} {lang} {dispatch} />
            { self.speed_menu() }
            // Otherwise the button is beside the headline.
            if self.current_view() == View::Playground && (self.prefs.narrow || self.has_lesson()) { { self.new_run_button() } }
            if self.current_view() == View::Lesson {
                <button id="workbench" onclick={dispatch.reform(|_| Action::OpenPage(Page::Workspace))}>{ t!("bar.workbench") }</button>
            }
        </> }
    }

    /// The clock and the speed of a simulation.
    pub(super) fn speed_menu(&self) -> Html {
        let shared = self.shared.borrow();
        let status = shared.playback().status();
        let animated = &shared.animated;
        html! {
            <SpeedMenu speed={status.speed} skips_idle={(!self.router.shows_ranges).then_some(status.skips_idle)}
                is_waiting_for_reader={status.is_waiting_for_reader} position={self.feed.position}
                hash={&self.feed.hash} branches={self.feed.branches.clone()} branch={status.branch}
                clock={&animated.clock} skip={&animated.skip} character_keys={self.prefs.character_keys}
                lang={text::language()} dispatch={&self.callbacks.dispatch} />
        }
    }
}
