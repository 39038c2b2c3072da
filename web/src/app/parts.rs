//! The parts that several views share: top bar, notice, lesson text and playback controls.

use super::App;
use crate::host;
use crate::lessons::LessonStrip;
use crate::live::bar::LiveBar;
use crate::panes::{Edge, Pane};
use crate::picture::Picture;
use crate::text;
use crate::timeline::TimelineBar;
use crate::topbar::{LiveLine, TopBar};
use crate::transport::Transport;

use std::rc::Rc;
use yew::prelude::*;

impl App {
    pub(super) fn top(&self) -> Html {
        let (shared, wires) = (self.shared.borrow(), &self.wires);
        let setup = shared.driver.history().setup();
        let run = (setup.nodes, setup.seed, setup.clients);
        let lies = setup.disk.lies > 0;
        let lesson = self.lesson_view();
        let lesson = lesson.is_some_and(|lesson| crate::rules::about(&lesson.id).is_none());
        let autopilot = setup.autopilot.map(|policy| policy.target);
        html! { <>
            <TopBar view={Picture(self.feed.slow.view.clone())} mode={self.mode()} figure2={self.figure2_toggle()} connection={shared.live.clone()} unlocked={self.lock.unlocked}
                host={self.host} details={self.details()}
                live={shared.live.as_ref().map(LiveLine::of).unwrap_or_default()} {run} {lies} {autopilot} switches={setup.switches} sharing={self.overlays.sharing}
                theme={self.prefs.theme} calm={self.prefs.calm} on_calm={wires.calm.clone()}
                settings={self.overlays.settings} page={self.router.page} {lesson} lang={text::language()} ranges={self.router.ranges} letters={self.prefs.letters}
                on_settings={wires.settings.clone()} on_checks={wires.checks.clone()}
                act={wires.act.clone()} />
            if self.overlays.news { { host::line(self.host, &wires.act, &wires.news_read) } }
        </> }
    }

    /// What there is to say: a remark about this moment of a run; or about the live source, instead of
    /// an empty stage or above it.
    pub(super) fn notice(&self) -> Html {
        let shared = self.shared.borrow();
        let Some(live) = &shared.live else {
            let remark = shared
                .driver
                .history()
                .remark_here()
                .filter(|_| !self.router.ranges);
            return remark.map_or_else(
                || self.range_notice().unwrap_or_default(),
                |text| {
                    html! { <p id="remark" class="notice" role="status" translate="no">{ text }</p> }
                },
            );
        };
        let message = live.status().message;
        if message.is_empty() {
            return html! {};
        }
        let class = if self.feed.view.nodes.is_empty() {
            "notice alone"
        } else {
            "notice"
        };
        html! { <p id="live-notice" {class} role="status">{ message }</p> }
    }

    /// The lesson under way.
    pub(super) fn lesson(&self) -> Html {
        match self.lesson_view() {
            Some(lesson) => html! {
                <LessonStrip lesson={Rc::new(lesson)} playing={self.playing()}
                    look={self.look()} view={Picture(self.feed.slow.view.clone())}
                    act={self.wires.act.clone()} />
            },
            _ => html! {},
        }
    }

    pub(super) fn time(&self) -> Html {
        let act = &self.wires.act;
        let shared = self.shared.borrow();
        let (status, dials) = (shared.playback().status(), &shared.dials);
        if !self.caps().replay {
            return html! { <>
                <Edge pane={Pane::Time} />
                <LiveBar reel={self.feed.reel.clone()} letters={self.prefs.letters} act={act.clone()} />
            </> };
        }
        html! { <>
            <Edge pane={Pane::Time} />
            <TimelineBar data={self.feed.timeline.clone()} branches={self.feed.branches.clone()}
                branch={status.branch} now={self.feed.slow.view.now} playhead={dials.playhead.clone()} act={act.clone()} />
            <Transport playing={self.playing()} notch={status.notch}
                position={self.feed.position} letters={self.prefs.letters}
                quiet_skip={(!self.router.ranges).then_some(status.quiet_skip)} hash={self.feed.hash.clone()}
                clock={dials.clock.clone()} skip={dials.skip.clone()} lang={text::language()} act={act.clone()} />
        </> }
    }
}
