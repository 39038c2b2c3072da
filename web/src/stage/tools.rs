//! The stage's toolbar: a tool that moves nodes, and a button that returns them to the ring.

use crate::base::text::t;
use crate::model::action::Action;
use crate::widgets::shortcuts::{self, Shortcut};
use yew::prelude::*;

/// Props of [`Tools`].
#[derive(Properties, PartialEq)]
pub struct ToolsProps {
    /// Whether the pointer drags nodes.
    pub move_tool: bool,
    /// Whether any node has been moved off the ring.
    pub moved: bool,
    /// The current language, so that changing it redraws the text.
    pub lang: &'static str,
    /// Receives the toolbar's actions.
    pub dispatch: Callback<Action>,
}

const MOVE_ICON: &str = "M12 3 15 6.5H13V11H17.5V9L21 12 17.5 15V13H13V17.5H15L12 21 9 17.5H11V13H6.5V15L3 \
                    12 6.5 9V11H11V6.5H9Z";
const RING_ICON: &str =
    "M12 4.5a7.5 7.5 0 1 0 7.5 7.5H17.3A5.3 5.3 0 1 1 12 6.7V9.5L16.8 5.6 12 1.7Z";

/// The toolbar.
#[function_component]
pub fn Tools(props: &ToolsProps) -> Html {
    let on = props.move_tool;
    let toggle = props
        .dispatch
        .reform(move |_: MouseEvent| Action::MoveTool(!on));
    let ring = props.dispatch.reform(|_: MouseEvent| Action::ResetLayout);
    let icon =
        |d: &'static str| html! { <svg viewBox="0 0 24 24" aria-hidden="true"><path {d} /></svg> };

    html! {
        <div class="tools" role="group" aria-label={t!("stage.tools")}>
            <button id="move-tool" class="icon" aria-pressed={on.to_string()} onclick={toggle}
                title={shortcuts::tooltip(t!("stage.move_nodes_or_drag"), Shortcut::Arrange)}
                aria-label={t!("stage.move_nodes")} aria-keyshortcuts={shortcuts::name(Shortcut::Arrange)}>{ icon(MOVE_ICON) }</button>
            if props.moved {
                <button id="ring" class="icon" onclick={ring} title={shortcuts::tooltip(t!("stage.nodes_back_ring"), Shortcut::ResetLayout)}
                    aria-label={t!("stage.nodes_back_ring")} aria-keyshortcuts={shortcuts::name(Shortcut::ResetLayout)}>
                    { icon(RING_ICON) }</button>
            }
        </div>
    }
}
