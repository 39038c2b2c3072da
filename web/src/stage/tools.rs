//! The button that returns moved nodes to the ring.

use crate::base::text::t;
use crate::model::action::Action;
use crate::widgets::shortcuts::{self, Shortcut};
use yew::prelude::*;

const RING_ICON: &str =
    "M12 4.5a7.5 7.5 0 1 0 7.5 7.5H17.3A5.3 5.3 0 1 1 12 6.7V9.5L16.8 5.6 12 1.7Z";

pub fn reset_layout(dispatch: &Callback<Action>) -> Html {
    let name = t!("stage.nodes_back_ring");
    html! {
        <div class="tools">
            <button id="ring" class="icon" onclick={dispatch.reform(|_| Action::ResetLayout)} title={shortcuts::tooltip(name, Shortcut::ResetLayout)}
                aria-label={name} aria-keyshortcuts={shortcuts::name(Shortcut::ResetLayout)}>
                <svg viewBox="0 0 24 24" aria-hidden="true"><path d={RING_ICON} /></svg></button>
        </div>
    }
}
