//! The parts that several views share: header, notice, lesson text and playback controls.

use super::App;
use super::views::View;
use crate::action::Action;
use crate::host;
use crate::lessons::LessonStrip;
use crate::page::Page;
use crate::picture::Picture;
use crate::settings::{RunSettings, Settings};
use crate::text::{self, t};
use crate::timeline::TimelineBar;
use crate::topbar::TopBar;
use crate::transport::{self, Labels, SpeedMenu};
use std::rc::Rc;
use yew::prelude::*;

impl App {
    /// The header with its popovers.
    pub(super) fn top(&self) -> Html {
        let (shared, wires) = (self.shared.borrow(), &self.wires);
        let current = match self.router.page {
            Page::Workbench => Action::Mode(self.mode()),
            Page::Figure if self.in_challenge() => Action::Visit(Page::Challenges),
            Page::Figure | Page::Rules => Action::Visit(Page::Lessons),
            page => Action::Visit(page),
        };
        let live = shared.live.as_ref().map(|live| self.live_status(live));
        html! { <>
            <TopBar {current} host={self.host} {live} sharing={self.overlays.sharing} settings={self.overlays.settings}
                lang={text::language()} on_settings={&wires.settings} act={&wires.act} />
            { self.sharing() }
            if self.overlays.settings { { self.settings() } }
            if self.overlays.news { { host::line(self.host, &wires.act, &wires.news_read) } }
        </> }
    }

    fn settings(&self) -> Html {
        let (shared, wires) = (self.shared.borrow(), &self.wires);
        let setup = shared.driver.history().setup();
        let run = (self.caps().replay && !self.router.ranges).then(|| RunSettings {
            size: (setup.nodes, setup.seed, setup.clients),
            // A lesson's rules are part of the lesson, and may hide a challenge's bug.
            switches: (self.current_view() == View::Playground).then_some(setup.switches),
            lies: setup.disk.lies > 0,
            autopilot: setup.autopilot.map(|policy| policy.target),
        });
        let controls = (self.prefs.narrow && self.current_view() == View::Playground)
            .then(|| self.playground_controls())
            .or_else(|| self.replay_setting());
        html! {
            <Settings {run} controls={controls.unwrap_or_default()} theme={self.prefs.theme} calm={self.prefs.calm}
                letters={self.prefs.letters} lang={text::language()} has_help={self.router.page.has_run()}
                on_calm={&wires.calm} close={wires.settings.reform(|()| false)} act={&wires.act} />
        }
    }

    /// What there is to say: a remark about this moment of a run; or about the live source, instead of
    /// an empty stage or above it.
    pub(super) fn notice(&self) -> Html {
        let shared = self.shared.borrow();
        let Some(live) = &shared.live else {
            if let Some(notice) = shared.driver.limit_notice().filter(|_| !self.router.ranges) {
                return html! { <p id="run-full" class="notice" role="status">{ notice }</p> };
            }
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
        self.live_notice(live)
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

    /// The contents of the footer.
    pub(super) fn time(&self) -> Html {
        let (shared, act, lang) = (self.shared.borrow(), &self.wires.act, text::language());
        if !self.caps().replay {
            return self.live_footer();
        }
        let (status, dials, position) = (
            shared.playback().status(),
            &shared.dials,
            self.feed.position,
        );
        html! { <>
            { transport::buttons(act, self.playing(), &Labels::of_run(self.playing())) }
            <TimelineBar data={self.feed.timeline.clone()} now={self.feed.slow.view.now} at_end={position.0 == position.1}
                marks_commits={self.router.ranges} playhead={&dials.playhead} {lang} {act} />
            <SpeedMenu notch={status.notch} quiet_skip={(!self.router.ranges).then_some(status.quiet_skip)} {position}
                hash={&self.feed.hash} branches={self.feed.branches.clone()} branch={status.branch}
                clock={&dials.clock} skip={&dials.skip} letters={self.prefs.letters} {lang} {act} />
            if self.current_view() == View::Lesson {
                <button id="workbench" onclick={act.reform(|_| Action::Visit(Page::Workbench))}>{ t!("bar.workbench") }</button>
            }
        </> }
    }
}
