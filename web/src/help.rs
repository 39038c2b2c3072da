//! The help dialog: keyboard shortcuts and the stage's legend.

mod signs;

use crate::action::Action;
use crate::cluster::Capabilities;
use crate::keys::{Does, KEYS, Row};
use crate::text::t;
use yew::prelude::*;

/// Props of [`Help`].
#[derive(Properties, PartialEq)]
pub struct HelpProps {
    /// Determines which shortcuts are available.
    pub caps: Capabilities,
    /// Whether the Ranges view is open. It has fewer shortcuts and its own legend.
    pub ranges: bool,
    /// Whether single-character shortcuts are enabled.
    pub letters: bool,
    /// Receives the action that closes the dialog.
    pub act: Callback<Action>,
}

/// The help dialog.
#[function_component]
pub fn Help(props: &HelpProps) -> Html {
    let close = props.act.reform(|_: MouseEvent| Action::ShowHelp(false));
    let button = use_node_ref();
    {
        let button = button.clone();
        use_effect_with((), move |()| {
            if let Some(button) = button.cast::<web_sys::HtmlElement>() {
                let _ = button.focus();
            }
        });
    }
    let caps = props.caps;
    let is_available = |row: &Row| !props.ranges || row.keys[0].1.is_for_ranges();
    let key = |row: &Row| match row.what(caps).filter(|_| is_available(row)) {
        Some(_) if props.ranges && caps.replay && row.keys[0].1 == Does::BackTime => {
            html! { <><dt>{ row.caps() }</dt><dd>{ t!("help.range_step") }</dd></> }
        }
        Some(what) => html! { <><dt>{ row.caps() }</dt><dd>{ what }</dd></> },
        None => html! {},
    };
    let section = |(name, rows): &(&'static str, &[Row])| {
        html! { <section>
            <h3>{ t!(name) }</h3>
            <dl class="keys">{ for rows.iter().map(key) }</dl>
        </section> }
    };
    html! {
        <div class="dialog wide" role="dialog" aria-modal="true" aria-label={t!("help.help")}>
            <div class="row between">
                <h2>{ t!("help.title") }</h2>
                <button ref={button} onclick={close}>{ t!("common.close") }</button>
            </div>
            if !props.letters {
                <p class="soft">{ t!("help.letters_off") }</p>
            }
            <div class="columns">
                <div class="parts">{ for KEYS.iter().filter(|(_, rows)| rows.iter().any(is_available)).map(section) }</div>
                <div>
                    <h3>{ t!("help.legend") }</h3>
                    <dl class="signs">if props.ranges { { crate::ranges::signs() } } else { { signs::all() } }</dl>
                    <p class="soft" hidden={props.ranges}>
                        { t!("help.gestures") }
                    </p>
                </div>
            </div>
        </div>
    }
}
