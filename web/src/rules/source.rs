//! The lines of the source that change when a rule is broken, among their neighbours.

use crate::text::t;
use raftwerk_sim::scenario::File;
use yew::prelude::*;

/// The most telling place of the change.
pub fn source(file: &File) -> Html {
    let places = file.broken.as_ref().map(|broken| &broken.source[..]);
    let Some([place, others @ ..]) = places else {
        return html! {};
    };
    html! {
        <figure class="source">
            <pre lang="en">{ for place.lines.iter().map(|text| line(text)) }</pre>
            <figcaption>
                { &place.file }
                if !others.is_empty() { { t!("rules.more_places") } }
            </figcaption>
        </figure>
    }
}

fn line(line: &str) -> Html {
    let (sign, code) = line.split_at_checked(1).unwrap_or_default();
    // A line that wraps goes on below its own beginning.
    let style = format!("--indent:{}ch", code.len() - code.trim_start().len());
    let tag = match sign {
        "-" => "del",
        "+" => "ins",
        _ => "span",
    };
    html! { <@{tag} {style}>{ code.trim_start() }{ "\n" }</@> }
}
