//! Emphasizes the nodes, clients, values and terms that a sentence mentions.

use crate::base::palette::term_class;
use crate::model::display::Mention;
use crate::model::display::mentions::find;
use yew::prelude::*;

/// A caption with its nodes, clients and values in bold, and its terms in their color.
pub fn emphasize_names(text: &str) -> Html {
    mark_up(text, |name| match name {
        Mention::Node(_) => Some(("node", None)),
        Mention::Client(_) => Some(("client", None)),
        Mention::Value(_) => Some(("value", None)),
        Mention::Term(term) => Some(("term", Some(term_class(*term)))),
        Mention::Leader
        | Mention::Index(_)
        | Mention::Cell { .. }
        | Mention::Majority
        | Mention::Timer => None,
    })
}

/// A sentence with its nodes in bold.
pub fn emphasize_nodes(text: &str) -> Html {
    mark_up(text, |name| {
        matches!(name, Mention::Node(_)).then_some(("node", None))
    })
}

/// `style` returns the kind and the color class of each name to emphasize.
fn mark_up(
    text: &str,
    style: impl Fn(&Mention) -> Option<(&'static str, Option<&'static str>)>,
) -> Html {
    let mut parts = Vec::new();
    let mut copied_to = 0;
    for (range, name) in find(text) {
        if let Some((kind, color)) = style(&name) {
            parts.push(keep_units(&text[copied_to..range.start]));
            copied_to = range.end;
            parts.push(
                html! { <b class={classes!("name", color)} data-names={kind}>{ &text[range] }</b> },
            );
        }
    }
    parts.push(keep_units(&text[copied_to..]));
    parts.into_iter().collect()
}

/// A text that does not wrap between a number and its unit of time.
pub fn keep_units(text: &str) -> Html {
    let mut parts = Vec::new();
    let mut copied_to = 0;
    for (space, _) in text.match_indices(' ') {
        let number = text[..space].trim_end_matches(|c: char| c.is_ascii_digit());
        let mut words = text[space + 1..].split(|c: char| !c.is_alphanumeric());
        if let Some(unit @ ("ms" | "s" | "min")) = words.next()
            && number.len() < space
        {
            parts.push(Html::from(&text[copied_to..number.len()]));
            copied_to = space + 1 + unit.len();
            parts.push(html! { <data style="white-space:nowrap">{ &text[number.len()..copied_to] }</data> });
        }
    }
    parts.push(Html::from(&text[copied_to..]));
    parts.into_iter().collect()
}
