//! The export buttons in the Share popover.

use crate::base::text::t;
use crate::model::action::{Action, Export};
use crate::model::page::DisplayMode;
use crate::source::host::Host;
use crate::widgets::shortcuts::{self, Shortcut};
use yew::prelude::*;

pub fn buttons(dispatch: &Callback<Action>) -> Html {
    let button = |id: &'static str, name: &str, title: String, action: Action| {
        let dispatch = dispatch.clone();
        let onclick = move |_| {
            dispatch.emit(Action::Share(false));
            dispatch.emit(action.clone());
        };
        html! { <button {id} {title} {onclick}>{ name }</button> }
    };
    let export =
        |id, name, title: &str, export| button(id, name, title.to_string(), Action::Export(export));
    let can_embed = Host::current() != Host::Cluster;
    html! { <>
        <h2>{ t!("export.image") }</h2>
        <div class="row">
            { export("export-svg", "SVG", t!("export.svg"), Export::Svg) }
            { export("export-png", "PNG", t!("export.png"), Export::Png) }
            { export("export-print", t!("export.print"), t!("export.print-hint"), Export::Print) }
        </div>
        <h2>{ t!("panel.events") }</h2>
        <div class="row">
            { export("export-text", "Text", t!("export.text"), Export::Text) }
            { export("export-json", "JSON", t!("export.json"), Export::Json) }
            { export("export-shiviz", "ShiViz", t!("export.shiviz"), Export::ShiViz) }
        </div>
        <h2>{ t!("export.audience") }</h2>
        <div class="row">
            { button("present", t!("bar.present"), shortcuts::tooltip(t!("bar.present"), Shortcut::Present), Action::SetDisplayMode(DisplayMode::Presentation)) }
            if can_embed { { export("export-embed", t!("export.embed"), t!("export.embed-hint"), Export::Embed) } }
        </div>
        if !can_embed { <p class="soft">{ t!("export.not-embeddable") }</p> }
    </> }
}
