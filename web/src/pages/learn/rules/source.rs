//! The source diff that disables a rule.

use crate::base::text::t;
use raftwerk_sim::scenario::ScenarioFile;
use yew::prelude::*;

/// Renders the diff's first hunk, which is the most instructive one.
pub fn source(file: &ScenarioFile) -> Html {
    let hunks = file.mutant.as_ref().map(|broken| &broken.source[..]);
    let Some([hunk, others @ ..]) = hunks else {
        return html! {};
    };
    html! {
        <figure class="source">
            <pre lang="en">{ for hunk.lines.iter().map(|text| line(text)) }</pre>
            <figcaption>
                { &hunk.file }
                if !others.is_empty() { { t!("rules.more_places") } }
            </figcaption>
        </figure>
    }
}

/// Renders one line of a unified diff as deleted, inserted or unchanged.
fn line(line: &str) -> Html {
    let (sign, code) = line.split_at_checked(1).unwrap_or_default();
    // Wrapped lines keep their indentation.
    let style = format!("--indent:{}ch", code.len() - code.trim_start().len());
    let tag = match sign {
        "-" => "del",
        "+" => "ins",
        _ => "span",
    };
    html! { <@{tag} {style}>{ code.trim_start() }{ "\n" }</@> }
}
