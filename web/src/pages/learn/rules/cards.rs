//! The "Break a rule" page.

use super::source::source;
use crate::base::text::t;
use crate::model::action::Action;
use crate::model::broken_rules::all;
use crate::model::lessons::text;
use crate::model::page::Page;
use crate::pages::learn::{self, progress};
use raftwerk_sim::scenario::ScenarioFile;
use yew::prelude::*;

/// A card for each rule that can be disabled.
pub fn cards(dispatch: &Callback<Action>) -> Html {
    let files = all();
    let done = progress::completed_ids();
    let cards = files
        .iter()
        .map(|file| card(dispatch, file, done.contains(&file.id)));
    let learn = learn::link_handler(dispatch, Action::OpenPage(Page::Lessons));
    html! {
        <div id="rules">
            <a id="to-learn" href="?lessons" onclick={learn}>{ t!("course.title") }</a>
            <h1>{ t!("rules.title") }</h1>
            <p class="lead">{ t!("rules.about") }</p>
            <ol>{ for cards }</ol>
        </div>
    }
}

fn card(dispatch: &Callback<Action>, file: &ScenarioFile, is_done: bool) -> Html {
    let onclick = learn::lesson_link_handler(dispatch, &file.id);
    html! {
        <li>
            <h2>
                { text(file, "title") }
                if is_done { <span role="img" aria-label={t!("lesson.done")}>{ " \u{2713}" }</span> }
            </h2>
            <p class="harm">{ text(file, "harm") }</p>
            { source(file) }
            <a href={format!("?break={}", file.id)} data-rule={file.id.clone()} {onclick}>
                { t!("rules.break") }
                <span class="visually-hidden">{ ": " }{ text(file, "title") }</span>
            </a>
        </li>
    }
}
