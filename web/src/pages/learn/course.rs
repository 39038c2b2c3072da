//! The Learn and Challenges pages: cards with a picture, grouped into tracks, with progress and search.

mod card;
mod search;
mod thumbnail;

pub use card::Entry;

use crate::base::handle::Handle;
use crate::base::text::t;
use crate::model::action::{Action, ReplayAction};
use crate::model::page::Page;
use crate::pages::learn::{self, progress};
use card::{Track, card};
use web_sys::{Element, HtmlInputElement};
use yew::prelude::*;

/// The lesson after this one in the course.
pub fn lesson_after(id: &str) -> Option<Entry> {
    let mut rest = card::lessons()
        .into_iter()
        .skip_while(|entry| entry.id != id);
    rest.nth(1)
}

/// Where the reader left the Learn page, so that Back can return there.
#[derive(Default)]
pub struct Bookmark {
    query: String,
    scroll_top: i32,
}

/// Props of [`Learn`].
#[derive(Properties, PartialEq)]
pub struct LearnProps {
    /// The current language, so that a change redraws the page.
    pub lang: &'static str,
    pub bookmark: Handle<Bookmark>,
    /// Receives the reader's actions.
    pub dispatch: Callback<Action>,
}

/// The Learn page.
#[function_component]
pub fn Learn(props: &LearnProps) -> Html {
    let query = props.bookmark.borrow().query.clone();
    let redraw = use_force_update();
    let oninput = {
        let bookmark = props.bookmark.clone();
        move |event: InputEvent| {
            bookmark.borrow_mut().query = event.target_unchecked_into::<HtmlInputElement>().value();
            redraw.force_update();
        }
    };
    let onscroll = {
        let bookmark = props.bookmark.clone();
        move |event: Event| {
            bookmark.borrow_mut().scroll_top =
                event.target_unchecked_into::<Element>().scroll_top();
        }
    };
    let sheet = use_node_ref();
    use_effect_with(
        (sheet.clone(), props.bookmark.clone()),
        |(sheet, bookmark)| {
            if let Some(sheet) = sheet.cast::<Element>() {
                sheet.set_scroll_top(bookmark.borrow().scroll_top);
            }
        },
    );
    let dispatch = &props.dispatch;
    let all = card::lessons();
    let done = progress::completed_ids();
    let is_searching = !query.trim().is_empty();
    let found = is_searching.then(|| {
        let others = card::rules().into_iter().chain(card::challenges());
        search::find(&query, all.iter().cloned().chain(others).collect())
    });
    let summary = found.as_ref().map(|found| match found.len() {
        0 => t!("course.no_results").to_string(),
        count => t!("course.results", count),
    });
    html! {
        <main class="sheet" tabindex="-1" ref={sheet} {onscroll}><div id="lessons" class="course">
            <header>
                <div>
                    <h1>{ t!("course.title") }</h1>
                    <p class="lead">{ t!("course.about") }</p>
                </div>
                if done.is_empty() { { start_button(dispatch) } } else { { next_button(dispatch, &all, &done) } }
            </header>
            <input id="course-search" type="search" maxlength="200" autocomplete="off" {oninput}
                value={query.clone()} aria-label={t!("course.search")} placeholder={t!("course.search_hint")} />
            <p id="course-found" role="status">{ summary }</p>
            if let Some(found) = found {
                <ol class="cards">{ for found.iter().map(|entry| card(dispatch, entry, &done)) }</ol>
            } else {
                { for Track::ALL.map(|id| track(dispatch, id, &all, &done)) }
                { crate::panels::figure2::credit() }
            }
        </div></main>
    }
}

/// The Challenges page.
pub fn challenges(dispatch: &Callback<Action>) -> Html {
    let all = card::challenges();
    let done = progress::completed_ids();
    html! {
        <div id="challenges" class="course">
            <header>
                <div>
                    <h1>{ t!("challenge.list") }</h1>
                    <p class="lead">{ t!("challenge.about") }</p>
                </div>
                { next_button(dispatch, &all, &done) }
            </header>
            <section>
                <div class="track"><h2>{ t!("challenge.order") }</h2>{ progress(&all, &done, &ProgressLabel::Plain) }</div>
                <ol class="cards">{ for all.iter().map(|entry| card(dispatch, entry, &done)) }</ol>
            </section>
        </div>
    }
}

/// A link to the story, which is the first card.
fn start_button(dispatch: &Callback<Action>) -> Html {
    let onclick = learn::link_handler(dispatch, Action::OpenPage(Page::Story));
    let label = t!("course.start", title = t!("course.story"));
    html! { <a id="course-next" href="?story" {onclick}>{ label }</a> }
}

/// A link to the first entry that is not done.
fn next_button(dispatch: &Callback<Action>, entries: &[Entry], done: &[String]) -> Option<Html> {
    let next = entries.iter().find(|entry| !done.contains(&entry.id))?;
    let title = &next.title;
    let label = if entries.iter().any(|entry| done.contains(&entry.id)) {
        t!("course.continue", title)
    } else {
        t!("course.start", title)
    };
    Some(html! {
        <a id="course-next" href={next.href()} onclick={learn::lesson_link_handler(dispatch, &next.id)}>{ label }</a>
    })
}

/// The wording of a progress bar's label.
enum ProgressLabel {
    /// Says "lessons", because a track also shows cards that do not count, such as the story.
    Lessons,
    /// Does not say what it counts.
    Plain,
}

/// A progress bar for the completed entries. `done` holds their IDs.
fn progress(entries: &[Entry], done: &[String], label: &ProgressLabel) -> Html {
    let count = entries.len();
    let done = entries
        .iter()
        .filter(|entry| done.contains(&entry.id))
        .count();
    let label = match label {
        ProgressLabel::Lessons => t!("course.lessons_done", done, count),
        ProgressLabel::Plain => t!("course.progress", done, count),
    };
    html! {
        <label class="progress">
            { label }
            <progress max={count.to_string()} value={done.to_string()} />
        </label>
    }
}

/// One track's heading, progress and cards. `done` holds the IDs of the completed entries.
fn track(dispatch: &Callback<Action>, track: Track, all: &[Entry], done: &[String]) -> Html {
    let entries = Vec::from_iter(
        all.iter()
            .filter(|entry| entry.track() == Some(track))
            .cloned(),
    );
    let (title, about) = match track {
        Track::Basics => (t!("course.basics"), t!("course.basics_about")),
        Track::Paper => (t!("course.paper"), t!("course.paper_about")),
        Track::Systems => (t!("course.systems"), t!("course.systems_about")),
    };
    let is_first = track == Track::Basics;
    html! {
        <section>
            <div class="track"><h2>{ title }</h2><p>{ about }</p>{ progress(&entries, done, &ProgressLabel::Lessons) }</div>
            <ol class="cards">
                if is_first { { story_card(dispatch) } }
                if track == Track::Systems { { failover_card(dispatch) } }
                { for entries.iter().map(|entry| card(dispatch, entry, done)) }
                if is_first { { rules_card(dispatch, done) } }
            </ol>
        </section>
    }
}

/// The card that links to the introductory story.
fn story_card(dispatch: &Callback<Action>) -> Html {
    let onclick = learn::link_handler(dispatch, Action::OpenPage(Page::Story));
    html! {
        <li><a id="to-story" href="?story" {onclick}>
            <div class="thumbnail">{ thumbnail::story() }</div>
            <h3>{ t!("course.story") }</h3>
            <p>{ t!("course.story_about") }</p>
            <span class="facts">{ t!("course.story_facts") }</span>
        </a></li>
    }
}

/// The card that opens the bundled recording of a real failover.
fn failover_card(dispatch: &Callback<Action>) -> Html {
    let onclick = learn::link_handler(dispatch, Action::Replay(ReplayAction::Example));
    html! {
        <li><a id="to-failover" href="?mode=live" {onclick}>
            <div class="thumbnail">{ thumbnail::failover() }</div>
            <h3>{ t!("replay.example") }</h3>
            <p>{ t!("replay.example_about") }</p>
            <span class="facts">{ t!("replay.example_facts") }</span>
        </a></li>
    }
}

/// The card that links to "Break a rule". A build without mutants (deliberate bugs) has none.
fn rules_card(dispatch: &Callback<Action>, done: &[String]) -> Option<Html> {
    let files = crate::model::broken_rules::all();
    let first = files.first()?;
    let count = files.len();
    let done = files.iter().filter(|file| done.contains(&file.id)).count();
    let onclick = learn::link_handler(dispatch, Action::OpenPage(Page::Rules));
    Some(html! {
        <li class="wide"><a id="rules-open" href="?break" {onclick}>
            <div class="thumbnail" aria-hidden="true">{ crate::pages::learn::rules::source(first) }</div>
            <h3>{ t!("course.rules") }</h3>
            <p>{ t!("rules.title") }</p>
            <span class="facts">{ t!("course.progress", done, count) }</span>
        </a></li>
    })
}
