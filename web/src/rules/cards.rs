//! The page of *Break a rule*: a card for each rule.

use super::source::source;
use super::{ALL, text};
use crate::action::Action;
use crate::text::t;
use raftwerk_sim::scenario::File;
use yew::prelude::*;

/// Every rule that can be broken.
pub fn cards(act: &Callback<Action>) -> Html {
    let cards: Html = ALL.with(|all| all.iter().map(|file| card(act, file)).collect());
    html! {
        <div id="rules">
            <h1>{ t!("rules.title") }</h1>
            <p class="lead">{ t!("rules.about") }</p>
            <ol>{ cards }</ol>
        </div>
    }
}

fn card(act: &Callback<Action>, file: &File) -> Html {
    let onclick = crate::lessons::open(act, &file.id);
    html! {
        <li>
            <h2>{ text(file, "title") }</h2>
            <p class="harm">{ text(file, "harm") }</p>
            { source(file) }
            <a href={format!("?break={}", file.id)} data-rule={file.id.clone()} {onclick}>
                { t!("rules.break") }
                <span class="visually-hidden">{ ": " }{ text(file, "title") }</span>
            </a>
        </li>
    }
}
