//! The stage and the parts around it: top bar, notice of the live source, time, what lies above all.

use super::{App, Msg, TOAST, Toast, refresh};
use crate::action::{Action, Mode};
use crate::driver::Undo;
use crate::help::Help;
use crate::host;
use crate::lessons::LessonStrip;
use crate::lessons::words::words;
use crate::live::bar::LiveBar;
use crate::panes::{Edge, Pane};
use crate::picture::Picture;
use crate::stage::Stage;
use crate::timeline::TimelineBar;
use crate::topbar::TopBar;
use crate::transport::Transport;
use gloo_timers::callback::Timeout;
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
            <TopBar view={Picture(self.slow.view.clone())} mode={self.mode} unlocked={self.unlocked}
                host={self.host} details={self.details()}
                live={refresh::live_line(&shared)} {run} {lies} {autopilot} switches={setup.switches} sharing={self.sharing}
                theme={self.theme} calm={self.calm} on_calm={wires.calm.clone()}
                settings={self.settings} page={self.page} {lesson} lang={words().code} ranges={self.ranges} letters={self.letters}
                on_settings={wires.settings.clone()} on_checks={wires.checks.clone()}
                act={wires.act.clone()} />
            if self.news { { host::line(self.host, &wires.act, &wires.news_read) } }
        </> }
    }

    /// What there is to say: a remark about this moment of a run; or about the live source, instead of
    /// an empty stage or above it.
    pub(super) fn notice(&self) -> Html {
        if self.mode == Mode::Playground {
            let shared = self.shared.borrow();
            let remark = shared
                .driver
                .history()
                .remark_here()
                .filter(|_| !self.ranges);
            return remark.map_or_else(
                || self.range_notice().unwrap_or_default(),
                |text| {
                    html! { <p id="remark" class="notice" role="status" translate="no">{ text }</p> }
                },
            );
        }
        let message = refresh::live_line(&self.shared.borrow()).message;
        if message.is_empty() {
            return html! {};
        }
        let class = if self.view.nodes.is_empty() {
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
                    look={self.look()} view={Picture(self.slow.view.clone())}
                    act={self.wires.act.clone()} />
            },
            _ => html! {},
        }
    }

    pub(super) fn time(&self) -> Html {
        let act = &self.wires.act;
        let shared = self.shared.borrow();
        let (driver, dials) = (&shared.driver, &shared.dials);
        let history = driver.history();
        if self.mode == Mode::Live {
            return html! { <>
                <Edge pane={Pane::Time} />
                <LiveBar reel={self.reel.clone()} letters={self.letters} act={act.clone()} />
            </> };
        }
        html! { <>
            <Edge pane={Pane::Time} />
            <TimelineBar data={self.timeline.clone()} branches={self.branches.clone()}
                branch={history.branch()} now={self.slow.view.now} playhead={dials.playhead.clone()} act={act.clone()} />
            <Transport playing={self.playing()} notch={self.notch()}
                position={self.position} letters={self.letters}
                quiet_skip={driver.quiet_skip()} hash={self.hash.clone()}
                clock={dials.clock.clone()} skip={dials.skip.clone()} lang={words().code} act={act.clone()} />
        </> }
    }

    pub(super) fn stage(&self) -> Html {
        html! {
            <Stage view={Picture(self.view.clone())} look={self.look()} selection={self.selection}
                mode={self.mode} past={self.is_past()} calm={self.calm} menu={self.menu}
                layout={self.layout.clone()} move_tool={self.move_tool} pushed={self.pushed}
                layer={self.shared.borrow().layer.clone()} large={self.is_large()}
                actions={!self.is_large()} faults={self.faults()} picked={self.picked.clone()}
                act={self.wires.act.clone()} />
        }
    }

    /// Whether a moment of the past of a live cluster is shown.
    pub(super) fn is_past(&self) -> bool {
        let shared = self.shared.borrow();
        shared.live.as_ref().is_some_and(|live| !live.following())
    }

    /// Whether a dialog is open, so that all else is out of reach.
    pub(super) fn has_dialog(&self) -> bool {
        self.help || !self.pending.is_empty()
    }

    /// What lies above all else, and what screen readers say.
    pub(super) fn above(&self, ctx: &Context<Self>) -> Html {
        let act = &self.wires.act;
        html! { <>
            { self.toast(ctx) }
            if self.has_dialog() {
                <div class="veil" onclick={act.reform(|_: MouseEvent| Action::Escape)} />
            }
            if self.help {
                <Help mode={self.mode} ranges={self.ranges} letters={self.letters} act={act.clone()} />
            }
            { self.confirmation() }
            // A lesson says in its own words what happens.
            if !(self.is_large() && self.teaches()) {
                <p class="visually-hidden" role="status" aria-live="polite">{ &self.announce }</p>
            }
        </> }
    }

    pub(super) fn toast(&self, ctx: &Context<Self>) -> Html {
        let Some(toast) = &self.toast else {
            return html! {};
        };
        let close = ctx.link().callback(|_: MouseEvent| Msg::ToastGone);
        let undo = |undo| ctx.link().callback(move |_: MouseEvent| Msg::Undo(undo));
        html! {
            <div class="toast" role="status">
                <span>{ &toast.text }</span>
                if let Some(way) = toast.undo {
                    <button id="undo" onclick={undo(way)}>{ "Undo" }</button>
                }
                <button class="quiet" aria-label={words().close} onclick={close}>{ "\u{00d7}" }</button>
            </div>
        }
    }

    pub(super) fn say(&mut self, ctx: &Context<Self>, text: String, undo: Option<Undo>) {
        let link = ctx.link().clone();
        let timer = Timeout::new(TOAST, move || link.send_message(Msg::ToastGone));
        self.toast = Some(Toast {
            text,
            undo,
            _timer: Some(timer),
        });
    }
}
