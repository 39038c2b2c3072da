//! Popovers, dialogs and toasts, which appear above any view.

use super::{App, Msg};
use crate::action::Action;
use crate::driver::Undo;
use crate::help::Help;
use crate::text::t;
use gloo_timers::callback::Timeout;
use yew::prelude::*;

/// How long a toast stays, in milliseconds.
const TOAST: u32 = 6_000;

/// Which overlays are open.
#[derive(Default)]
pub struct Overlays {
    pub settings: bool,
    pub sharing: bool,
    pub help: bool,
    /// The notice about the real nodes' build.
    pub news: bool,
    /// The blank screen of a presentation.
    pub dark: bool,
    pub toast: Option<Toast>,
}

impl Overlays {
    pub fn close_popovers(&mut self) {
        (self.settings, self.sharing) = (false, false);
    }
}

pub struct Toast {
    text: String,
    undo: Option<Undo>,
    _timer: Option<Timeout>,
}

impl Toast {
    /// A toast that stays until the user closes it.
    pub fn sticky(text: String) -> Toast {
        Toast {
            text,
            undo: None,
            _timer: None,
        }
    }
}

impl App {
    /// Whether a dialog is open, so that all else is out of reach.
    pub(super) fn has_dialog(&self) -> bool {
        self.overlays.help || !self.lock.pending.is_empty()
    }

    /// What lies above all else, and what screen readers say.
    pub(super) fn above(&self, ctx: &Context<Self>) -> Html {
        let act = &self.wires.act;
        html! { <>
            { self.toast(ctx) }
            if self.has_dialog() {
                <div class="veil" onclick={act.reform(|_: MouseEvent| Action::Escape)} />
            }
            if self.overlays.help {
                <Help caps={self.caps()} ranges={self.router.ranges} letters={self.prefs.letters} act={act.clone()} />
            }
            { self.confirmation() }
            // A lesson says in its own words what happens.
            if !(self.is_large() && self.teaches()) {
                <p class="visually-hidden" role="status" aria-live="polite">{ &self.feed.announce }</p>
            }
        </> }
    }

    pub(super) fn toast(&self, ctx: &Context<Self>) -> Html {
        let Some(toast) = &self.overlays.toast else {
            return html! {};
        };
        let close = ctx.link().callback(|_: MouseEvent| Msg::ToastGone);
        let undo = |undo| ctx.link().callback(move |_: MouseEvent| Msg::Undo(undo));
        html! {
            <div class="toast" role="status">
                <span>{ &toast.text }</span>
                if let Some(way) = toast.undo {
                    <button id="undo" onclick={undo(way)}>{ t!("app.undo") }</button>
                }
                <button class="quiet" aria-label={t!("common.close")} onclick={close}>{ "\u{00d7}" }</button>
            </div>
        }
    }

    /// Shows a toast.
    pub(super) fn say(&mut self, ctx: &Context<Self>, text: String, undo: Option<Undo>) {
        let link = ctx.link().clone();
        let timer = Timeout::new(TOAST, move || link.send_message(Msg::ToastGone));
        self.overlays.toast = Some(Toast {
            text,
            undo,
            _timer: Some(timer),
        });
    }
}
