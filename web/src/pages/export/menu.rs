//! The export buttons in the Share popover.

use crate::base::text::t;
use crate::model::action::{Action, Export};
use crate::source::host::Host;
use yew::prelude::*;

pub fn buttons(dispatch: &Callback<Action>) -> Html {
    let export = |id: &'static str, name: &str, title: &'static str, export: Export| {
        let dispatch = dispatch.clone();
        let onclick = move |_| {
            dispatch.emit(Action::Share(false));
            dispatch.emit(Action::Export(export));
        };
        html! { <button {id} {title} {onclick}>{ name }</button> }
    };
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
        if can_embed {
            <div class="row">{ export("export-embed", t!("export.embed"), t!("export.embed-hint"), Export::Embed) }</div>
        } else {
            <p class="soft">{ t!("export.not-embeddable") }</p>
        }
    </> }
}
