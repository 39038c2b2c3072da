//! The Learn and Challenges pages: cards with a picture, grouped into tracks, with progress and search.

mod card;
mod glossary;
mod search;
mod thumbnail;

pub use card::Entry;
pub use glossary::{Glossary, link_terms};

use crate::base::handle::Handle;
use crate::base::text::t;
use crate::model::action::{Action, ReplayAction};
use crate::model::answers::Answer;
use crate::model::page::Page;
use crate::pages::learn::{self, progress};
use card::{Track, card};
use search::Hit;
use web_sys::{Element, HtmlInputElement};
use yew::prelude::*;

/// What follows a lesson: the next entry on the path, or for a lesson outside it, in its list.
pub fn entry_after(id: &str) -> Option<Entry> {
    let mut rest = card::all().into_iter().skip_while(|entry| entry.id != id);
    match rest.next()?.track()? {
        // A challenge offers the next one itself, once it is solved.
        Track::Challenges => None,
        _ => rest.next(),
    }
}

/// The first open entry after the one that was completed last, so that a skipped entry does not
/// hold the reader back. Skipped entries come up at the end.
fn next_open<'a>(entries: &'a [Entry], done: &[String]) -> Option<&'a Entry> {
    let position = |id: &String| entries.iter().position(|entry| entry.id == *id);
    let (before, after) = entries.split_at(done.iter().rev().find_map(position).unwrap_or(0));
    after
        .iter()
        .chain(before)
        .find(|entry| !done.contains(&entry.id))
}

/// Where the reader left the Learn page and the glossary, so that Back can return there.
#[derive(Default)]
pub struct Bookmark {
    query: String,
    scroll_top: i32,
    pub glossary_query: String,
    /// The chapter at which the story opens next, by its lesson's ID.
    pub chapter: Option<String>,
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
        Callback::from(move |query| {
            bookmark.borrow_mut().query = query;
            redraw.force_update();
        })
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
    let path = card::in_tracks(&Track::PATH);
    let done = progress::completed_ids();
    // The story is one page, so Continue must also say where to scroll.
    let open_at_chapter = dispatch.reform({
        let bookmark = props.bookmark.clone();
        let next = next_open(&path, &done).filter(|next| next.track() == Some(Track::Story));
        let chapter = next
            .map(|next| next.id.clone())
            .filter(|id| *id != path[0].id);
        move |action| {
            bookmark.borrow_mut().chapter.clone_from(&chapter);
            action
        }
    });
    let is_searching = !query.trim().is_empty();
    let found = is_searching.then(|| search::find(&query));
    html! {
        <main class="sheet" tabindex="-1" ref={sheet} {onscroll}><div id="lessons" class="course">
            <header>
                <div>
                    <h1>{ t!("course.title") }</h1>
                    <p class="lead">{ t!("course.about") }</p>
                </div>
                { next_button(&open_at_chapter, &path, &done) }
            </header>
            <div class="lookup">
                { search_field(&query, oninput) }
                <a id="glossary-open" href="?glossary" onclick={learn::link_handler(dispatch, Action::OpenPage(Page::Glossary(None)))}>
                    { t!("glossary.title") }</a>
            </div>
            { search_status(found.as_ref().map(Vec::len)) }
            if let Some(found) = found {
                { results(dispatch, &found, &done, None) }
            } else {
                { for Track::PATH.map(|id| track(dispatch, id, &done)) }
                { track(dispatch, Track::Extras, &done) }
                { crate::panels::figure2::credit() }
            }
        </div></main>
    }
}

fn search_field(query: &str, on_change: Callback<String>) -> Html {
    let oninput = on_change
        .reform(|event: InputEvent| event.target_unchecked_into::<HtmlInputElement>().value());
    html! {
        <input id="course-search" type="search" spellcheck="false" autocapitalize="off" autocorrect="off" maxlength={search::MAX_QUERY_CHARS.to_string()} autocomplete="off" {oninput}
            value={query.to_string()} aria-label={t!("course.search")} placeholder={t!("course.search_hint")} />
    }
}

/// The number of results, which is `None` without a query.
fn search_status(count: Option<usize>) -> Html {
    let summary = count.map(|count| match count {
        0 => t!("course.no_results").to_string(),
        count => t!("course.results", count),
    });
    html! { <p id="course-found" role="status">{ summary }</p> }
}

fn results(
    dispatch: &Callback<Action>,
    hits: &[Hit],
    done: &[String],
    target: Option<&Answer>,
) -> Html {
    let entries = card::all();
    let item = |hit: &Hit| match hit {
        Hit::Answer(answer) => Some(glossary::answer_card(dispatch, answer, target)),
        Hit::Lesson(id) => {
            let entry = entries.iter().find(|entry| entry.id == *id)?;
            Some(card(dispatch, entry, done))
        }
    };
    html! { <ol id="course-results" class="cards rows">{ for hits.iter().filter_map(item) }</ol> }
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
                <div class="track"><h2>{ t!("challenge.order") }</h2>{ progress(&all, &done) }</div>
                <ol class="cards">{ for all.iter().map(|entry| card(dispatch, entry, &done)) }</ol>
            </section>
        </div>
    }
}

/// A link to the entry to do next.
fn next_button(dispatch: &Callback<Action>, entries: &[Entry], done: &[String]) -> Option<Html> {
    let next = next_open(entries, done)?;
    let (title, href, action) = match next.track() {
        Some(Track::Story) => (
            t!("course.story").into(),
            "?story".into(),
            Action::OpenPage(Page::Story),
        ),
        Some(Track::Rounds) => (next.full_title(), next.href(), next.action()),
        _ => (next.title.clone(), next.href(), next.action()),
    };
    let label = if entries.iter().any(|entry| done.contains(&entry.id)) {
        t!("course.continue", title)
    } else {
        t!("course.start", title)
    };
    Some(html! {
        <a id="course-next" {href} onclick={learn::link_handler(dispatch, action)}>{ label }</a>
    })
}

/// A progress bar for the completed entries. `done` holds their IDs.
fn progress(entries: &[Entry], done: &[String]) -> Html {
    let count = entries.len();
    let done = entries
        .iter()
        .filter(|entry| done.contains(&entry.id))
        .count();
    html! {
        <label class="progress">
            { t!("course.progress", done, count) }
            <progress max={count.to_string()} value={done.to_string()} />
        </label>
    }
}

/// One track's heading, progress and cards. `done` holds the IDs of the completed entries.
fn track(dispatch: &Callback<Action>, track: Track, done: &[String]) -> Html {
    let entries = card::in_tracks(&[track]);
    let (title, about) = match track {
        Track::Story => (t!("course.basics"), t!("course.basics_about")),
        Track::Rounds => (t!("course.rounds"), t!("course.rounds_about")),
        Track::Paper => (t!("course.paper"), t!("course.paper_about")),
        Track::Challenges => (t!("challenge.list"), t!("course.challenges_about")),
        Track::Extras => (t!("course.extras"), t!("course.extras_about")),
    };
    let step = Track::PATH.iter().position(|step| *step == track);
    html! {
        <section>
            <div class="track">
                <h2>if let Some(step) = step { <span class="soft">{ step + 1 }{ " " }</span> }{ title }</h2>
                <p>{ about }</p>
                if step.is_some() { { progress(&entries, done) } }
            </div>
            if track == Track::Story {
                <ol class="cards rows">{ story_card(dispatch, &entries, done) }</ol>
            } else if track == Track::Extras {
                <ul class="cards pair">{ rules_card(dispatch) }{ failover_card(dispatch) }</ul>
                <ul class="extras">{ for entries.iter().map(|entry| card::row(dispatch, entry)) }</ul>
            } else {
                <ol class={classes!("cards", (track == Track::Rounds).then_some("five"))}>
                    { for entries.iter().map(|entry| card(dispatch, entry, done)) }
                </ol>
            }
        </section>
    }
}

/// The card that links to the introductory story. Once a chapter is completed, it lists them all.
fn story_card(dispatch: &Callback<Action>, chapters: &[Entry], done: &[String]) -> Html {
    let is_done = |entry: &Entry| done.contains(&entry.id);
    let chapter = |entry: &Entry| {
        html! {
            <li data-done={is_done(entry).to_string()}>
                { &entry.title }
                if is_done(entry) { <span class="visually-hidden">{ ": " }{ t!("lesson.done") }</span> }
            </li>
        }
    };
    let onclick = learn::link_handler(dispatch, Action::OpenPage(Page::Story));
    html! {
        <li><a id="to-story" href="?story" {onclick}>
            <div class="thumbnail">{ thumbnail::story() }</div>
            <h3>{ t!("course.story") }</h3>
            <p>{ t!("course.story_about") }</p>
            if chapters.iter().any(is_done) {
                <ol class="facts chapters">{ for chapters.iter().map(chapter) }</ol>
            } else {
                <span class="facts">{ t!("course.story_facts") }</span>
            }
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
fn rules_card(dispatch: &Callback<Action>) -> Option<Html> {
    let files = crate::model::broken_rules::all();
    let first = files.first()?;
    let count = files.len();
    let onclick = learn::link_handler(dispatch, Action::OpenPage(Page::Rules));
    Some(html! {
        <li class="wide"><a id="rules-open" href="?break" {onclick}>
            <div class="thumbnail" aria-hidden="true">{ crate::pages::learn::rules::source(first) }</div>
            <h3>{ t!("course.rules") }</h3>
            <p>{ t!("rules.title") }</p>
            <span class="facts">{ t!("course.rules_facts", count) }</span>
        </a></li>
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::source::simulated::Driver;
    use raftwerk_sim::scenario::LessonStatus;

    #[test]
    fn next_leads_from_each_track_to_the_following_one() {
        let after = |track| entry_after(&card::in_tracks(&[track]).pop()?.id).map(|next| next.id);
        assert_eq!(after(Track::Story).unwrap(), "be-voting");
        assert_eq!(after(Track::Rounds).unwrap(), "split-vote");
        assert_eq!(after(Track::Paper).unwrap(), "two-crowns");
        assert_eq!(after(Track::Challenges), None);
        assert_eq!(after(Track::Extras), None);
    }

    #[test]
    fn continue_follows_the_latest_entry_on_the_path() {
        let path = card::in_tracks(&Track::PATH);
        let next = |done: &str| {
            let done = Vec::from_iter(done.split(' ').map(String::from));
            &next_open(&path, &done).unwrap().id
        };
        assert_eq!(next("pre-vote"), "agreement");
        assert_eq!(next("figure-8 be-voting pre-vote"), "be-entries");
        assert_eq!(next(&path.last().unwrap().id), "agreement");
    }

    #[test]
    fn opening_an_answer_completes_nothing_on_the_path() {
        let path = card::in_tracks(&Track::PATH);
        for answer in crate::model::answers::all() {
            if path.iter().any(|entry| entry.id == answer.lesson) {
                let mut driver = Driver::of_lesson(&answer.lesson).unwrap();
                if driver.earns_credit() {
                    driver.jump_to_caption(&answer.caption).unwrap();
                    assert_eq!(
                        driver.lesson().unwrap().status,
                        LessonStatus::Running,
                        "{}",
                        answer.id
                    );
                }
            }
        }
    }
}
