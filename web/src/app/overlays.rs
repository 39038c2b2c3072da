//! Popovers, dialogs and toasts, which appear above any view.

use super::views::View;
use super::{App, Msg};
use crate::app::help::Help;
use crate::base::text::t;
use crate::model::action::Action;
use crate::model::cluster::Undo;
use gloo_timers::callback::Timeout;
use yew::prelude::*;

/// How long a toast is visible, in milliseconds.
const TOAST_DURATION_MS: u32 = 6_000;

/// Which overlays are open.
#[derive(Default)]
pub struct Overlays {
    pub settings: bool,
    pub sharing: bool,
    pub help: bool,
    /// The notice about the local cluster's build.
    pub host_notice: bool,
    /// The blank screen of a presentation.
    pub blank: bool,
    pub toast: Option<Toast>,
}

impl Overlays {
    pub fn close_popovers(&mut self) {
        self.settings = false;
        self.sharing = false;
    }
}

pub struct Toast {
    text: String,
    undo: Option<Undo>,
    /// The next action may make the text false, and so dismisses it.
    pub ends_with_next_action: bool,
    timer: Option<Timeout>,
}

impl Toast {
    /// A toast that stays until the user closes it.
    pub fn sticky(text: String) -> Toast {
        Toast {
            text,
            undo: None,
            ends_with_next_action: false,
            timer: None,
        }
    }
}

impl App {
    /// Whether a modal dialog is open, which makes the rest of the page inert.
    pub(super) fn has_dialog(&self) -> bool {
        self.overlays.help || !self.lock.pending.is_empty()
    }

    /// Renders the toast, the dialogs and the screen reader's live region.
    pub(super) fn render_overlays(&self, ctx: &Context<Self>) -> Html {
        let dispatch = &self.callbacks.dispatch;
        html! { <>
            { self.toast(ctx) }
            if self.has_dialog() {
                <div class="veil" onclick={dispatch.reform(|_: MouseEvent| Action::Escape)} />
            }
            if self.overlays.help {
                <Help caps={self.caps()} ranges={self.router.shows_ranges} decision={self.current_view() == View::Decision}
                    character_keys={self.prefs.character_keys} dispatch={dispatch.clone()} />
            }
            { self.confirmation() }
            if self.overlays.blank { <div id="dark" class="dark" onclick={ctx.link().callback(|_| Msg::Blank(false))} /> }
            // A lesson with a large caption announces it to screen readers itself.
            if !(self.has_large_caption() && self.has_lesson() || self.hides_cluster()) {
                <p class="visually-hidden" role="status" aria-live="polite">{ self.feed.announcer.text() }</p>
            }
        </> }
    }

    pub(super) fn toast(&self, ctx: &Context<Self>) -> Html {
        let Some(toast) = &self.overlays.toast else {
            return html! {};
        };
        let close = ctx.link().callback(|_: MouseEvent| Msg::DismissToast);
        let undo = |undo| ctx.link().callback(move |_: MouseEvent| Msg::Undo(undo));
        html! {
            <div class={classes!("toast", toast.timer.is_none().then_some("sticky"))} role="status">
                <span>{ &toast.text }</span>
                if let Some(target) = toast.undo {
                    <button id="undo" onclick={undo(target)}>{ t!("app.undo") }</button>
                }
                <button class="quiet" aria-label={t!("common.close")} onclick={close}>{ "\u{00d7}" }</button>
            </div>
        }
    }

    /// Shows a toast.
    pub(super) fn show_toast(&mut self, ctx: &Context<Self>, text: String, undo: Option<Undo>) {
        let link = ctx.link().clone();
        let timer = Timeout::new(TOAST_DURATION_MS, move || {
            link.send_message(Msg::DismissToast)
        });
        self.overlays.toast = Some(Toast {
            text,
            undo,
            ends_with_next_action: false,
            timer: Some(timer),
        });
    }
}
