//! The lesson under way: its text, its question, what it asks the reader to do, and what comes next.

use super::words::{Words, words};
use super::{after, finish};
use crate::action::{Action, Course};
use crate::look::Look;
use crate::picture::Picture;
use raftwerk_sim::scenario::{Deed, LessonView, Question, Standing};
use raftwerk_wire::explain::section;
use std::rc::Rc;
use yew::prelude::*;

/// Props of [`LessonStrip`].
#[derive(Properties, PartialEq)]
pub struct StripProps {
    /// The lesson.
    pub lesson: Rc<LessonView>,
    /// How the picture beside it is drawn.
    pub look: Look,
    /// That picture.
    pub view: Picture,
    /// Whether time runs.
    pub playing: bool,
    /// What to do.
    pub act: Callback<Action>,
}

/// The lesson under way, above the stage.
#[function_component]
pub fn LessonStrip(props: &StripProps) -> Html {
    let (lesson, words) = (&props.lesson, words());
    let over = lesson.standing == Standing::Over;
    use_effect_with((lesson.id.clone(), over), |(id, over)| {
        if *over {
            finish(id);
        }
    });
    let place = (words.place)(lesson.place);
    let sections = (words.sections)(section(&lesson.sections.join(", ")));
    html! {
        <section id="lesson" class="lesson" lang={words.code} aria-label={words.lesson}
            data-standing={standing(lesson)}>
            <div class="head">
                <h2>{ &lesson.title }</h2>
                <span class="soft">{ format!("{place} \u{b7} {sections}") }</span>
                <button id="lesson-leave" class="quiet" aria-label={words.leave} title={words.leave}
                    onclick={course(props, || Course::Leave)}>{ "\u{00d7}" }</button>
            </div>
            if lesson.here {
                if !lesson.text.is_empty() {
                    <p class="said" role="status">{ props.look.sentence(&lesson.text, &props.view) }</p>
                }
                if let Some(question) = &lesson.question { { ask(props, words, question) } }
                if let Standing::Stuck(why) = &lesson.standing {
                    <p class="soft">{ (words.stuck)(why) }</p>
                }
            } else {
                <p class="said" role="status">{ words.aside }</p>
            }
            if let Some(deed) = &lesson.deed {
                { request(props, words, deed) }
            } else {
                <div class="row">{ buttons(props, words) }</div>
            }
        </section>
    }
}

fn standing(lesson: &LessonView) -> &'static str {
    match &lesson.standing {
        _ if !lesson.here => "aside",
        Standing::Going => "going",
        Standing::Over => "over",
        Standing::Stuck(_) => "stuck",
    }
}

fn course(props: &StripProps, what: impl Fn() -> Course + 'static) -> Callback<MouseEvent> {
    props
        .act
        .reform(move |_: MouseEvent| Action::Lesson(what()))
}

/// A question: choices, and which one is right once the run has shown it.
fn ask(props: &StripProps, words: &Words, question: &Question) -> Html {
    let choice = |(at, text): (usize, &String)| {
        let right = question.right.map(|right| right == at);
        let chosen = question.chosen == Some(at);
        let word = match right {
            Some(true) => format!(" \u{2713} {}", words.right),
            Some(false) if chosen => format!(" \u{2717} {}", words.wrong),
            _ => String::new(),
        };
        html! {
            <button aria-pressed={chosen.to_string()} disabled={right.is_some()}
                data-right={right.map(|right| right.to_string())}
                onclick={course(props, move || Course::Choose(at))}>
                { text }{ word }</button>
        }
    };
    html! {
        <div class="ask" role="group" aria-label={question.text.clone()}>
            <b>{ props.look.sentence(&question.text, &props.view) }</b>
            { for question.choices.iter().enumerate().map(choice) }
            if let Some(why) = &question.why { <p class="why">{ props.look.sentence(why, &props.view) }</p> }
        </div>
    }
}

/// What the reader is asked to do, with a button that does it.
fn request(props: &StripProps, words: &Words, deed: &Deed) -> Html {
    let (label, how) = (words.deed)(&deed.what);
    html! {
        <div class="row">
            <p class="deed" role="status">{ props.look.sentence(&deed.text, &props.view) }</p>
            <button id="lesson-do" class="primary" onclick={course(props, || Course::On)}>
                { label }</button>
            <span class="soft">{ how }</span>
            { for props.lesson.ways.iter().map(|way| other(props, way)) }
        </div>
    }
}

/// Another branch of the story.
fn other(props: &StripProps, (name, label): &(String, String)) -> Html {
    let name = name.clone();
    html! {
        <button class="way" onclick={course(props, move || Course::Way(name.clone()))}>
            { label }</button>
    }
}

fn buttons(props: &StripProps, words: &Words) -> Html {
    let lesson = &props.lesson;
    let again = lesson.id.clone();
    let next = || after(&lesson.id).map(|next| (next.id, (words.next)(&next.title)));
    html! { <>
        if !lesson.here {
            <button id="lesson-back" class="primary" onclick={course(props, || Course::Return)}>
                { words.back }</button>
        } else if lesson.standing == Standing::Going && props.playing {
            <button id="lesson-skip" title={words.skip_title}
                onclick={course(props, || Course::Skip)}>{ words.skip }</button>
        } else if lesson.standing == Standing::Going {
            <button id="lesson-on" class="primary" onclick={course(props, || Course::On)}>
                { words.on }</button>
        } else if let Some((id, label)) = next() {
            <button id="lesson-next" class="primary"
                onclick={course(props, move || Course::Begin(id.clone()))}>{ label }</button>
        }
        if lesson.here { { for lesson.ways.iter().map(|way| other(props, way)) } }
        <button id="lesson-again" onclick={course(props, move || Course::Begin(again.clone()))}>
            { words.again }</button>
    </> }
}
