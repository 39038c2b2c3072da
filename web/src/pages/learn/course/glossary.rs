//! The Glossary page, the card that shows a definition or an answer, and links to it from captions.

use super::card::topic_name;
use super::{Bookmark, results, search, search_field, search_status};
use crate::base::browser;
use crate::base::handle::Handle;
use crate::base::text::t;
use crate::model::action::Action;
use crate::model::answers::{self, Answer, Section};
use crate::model::page::Page;
use crate::model::{broken_rules, lessons};
use crate::pages::learn::{link_handler, progress};
use crate::widgets::sentence::emphasize_names;
use yew::prelude::*;

/// Props of [`Glossary`].
#[derive(Properties, PartialEq)]
pub struct GlossaryProps {
    /// The current language, so that a change redraws the page.
    pub lang: &'static str,
    /// The entry to scroll to.
    pub target: Option<&'static Answer>,
    pub bookmark: Handle<Bookmark>,
    pub dispatch: Callback<Action>,
}

/// The terms in alphabetical order, and then the questions by topic. A search replaces them.
#[function_component]
pub fn Glossary(props: &GlossaryProps) -> Html {
    let query = props.bookmark.borrow().glossary_query.clone();
    let found = (!query.trim().is_empty()).then(|| search::find(&query));
    let redraw = use_force_update();
    let bookmark = props.bookmark.clone();
    let set_query = Callback::from(move |query| {
        bookmark.borrow_mut().glossary_query = query;
        redraw.force_update();
    });
    use_effect_with(props.target, |_| {
        if let Some(target) = browser::find(".answer[aria-current]") {
            target.scroll_into_view();
        }
    });
    let section = |section: &'static Section| {
        let mut answers = Vec::from_iter(&section.answers);
        if section.topic.is_none() {
            answers.sort_by_cached_key(|term| term.words().title.to_lowercase().replace('ü', "u"));
        }
        html! {
            <section>
                <div class="track"><h2>{ section.topic.map_or(t!("glossary.terms"), topic_name) }</h2></div>
                <ul class="answers">
                    { for answers.into_iter().map(|answer| answer_card(&props.dispatch, answer, props.target)) }
                </ul>
            </section>
        }
    };
    html! {
        <main class="sheet" tabindex="-1"><div id="glossary" class="course">
            <h1>{ t!("glossary.title") }</h1>
            <p class="lead">{ t!("glossary.about") }</p>
            <div class="lookup">{ search_field(&query, set_query) }</div>
            { search_status(found.as_ref().map(Vec::len)) }
            if let Some(found) = found {
                { results(&props.dispatch, &found, &progress::completed_ids(), props.target) }
            } else {
                { for answers::sections().iter().map(section) }
            }
        </div></main>
    }
}

/// A list item with an answer and the link to its run, highlighted if it is the `target`.
pub fn answer_card(
    dispatch: &Callback<Action>,
    answer: &'static Answer,
    target: Option<&Answer>,
) -> Html {
    let words = answer.words();
    let href = format!("?lesson={}&caption={}", answer.lesson, answer.caption);
    let label = |title: &str| {
        if broken_rules::disables_rule(&answer.lesson) {
            t!("glossary.broken_run", title)
        } else {
            t!("glossary.run", title)
        }
    };
    let is_target = target == Some(answer);
    html! {
        <li key={format!("answer-{}", answer.id)} class="answer" data-answer={answer.id.as_str()}
            aria-current={is_target.then_some("true")} tabindex={is_target.then_some("-1")}>
            <h3>{ &words.title }</h3>
            <p>{ &words.text }</p>
            // A build without mutants lacks the runs that break a rule.
            if let Ok(file) = lessons::find(&answer.lesson) {
                <a {href} onclick={link_handler(dispatch, Action::ShowAnswer(answer))}>
                    { label(lessons::text(&file, "title")) }</a>
            }
        </li>
    }
}

/// A caption whose terms link to the glossary, with their definitions as tooltips.
pub fn link_terms(dispatch: &Callback<Action>, caption: &str) -> Html {
    let mut parts = Vec::new();
    let mut copied_to = 0;
    for (range, term) in answers::terms_in(caption) {
        parts.push(emphasize_names(&caption[copied_to..range.start]));
        copied_to = range.end;
        let onclick = link_handler(dispatch, Action::OpenPage(Page::Glossary(Some(term))));
        parts.push(html! {
            <a class="glossary-term" href={format!("?glossary={}", term.id)} title={term.words().text.as_str()} {onclick}>
                { &caption[range] }</a>
        });
    }
    parts.push(emphasize_names(&caption[copied_to..]));
    parts.into_iter().collect()
}
