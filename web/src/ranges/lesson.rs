//! The text of a lesson about ranges, in the form that all lessons have.

use super::script::Lesson;
use super::{Board, Msg};
use crate::action::{Action, Course};
use crate::lessons::{self, words::words};
use yew::prelude::*;

impl Board<'_> {
    pub(super) fn lesson(&self, lesson: &Lesson, scene: usize) -> Html {
        let (words, scenes) = (words(), lesson.scenes.len());
        let course = |course| Msg::Act(Action::Lesson(course));
        let is_over = scene + 1 == scenes;
        let (id, label, msg) = match is_over.then(|| lessons::after(lesson.id)) {
            None => ("lesson-on", words.on.to_string(), Msg::Next),
            Some(Some(next)) => (
                "lesson-next",
                (words.next)(&next.title),
                course(Course::Begin(next.id)),
            ),
            Some(None) => ("lesson-end", words.leave.to_string(), course(Course::Leave)),
        };
        html! {
            <section id="lesson" class="lesson" lang={words.code} aria-label={words.lesson}
                data-standing={if is_over { "over" } else { "going" }}>
                <div class="head">
                    <h2>{ words.pick(lesson.title) }</h2>
                    <span class="soft">{ (words.place)((scene + 1, scenes)) }</span>
                    <button id="lesson-leave" class="quiet" aria-label={words.leave} title={words.leave}
                        onclick={self.click(course(Course::Leave))}>{ "\u{00d7}" }</button>
                </div>
                <p class="said" role="status">{ words.pick(lesson.scenes[scene].text) }</p>
                <div class="row">
                    <button {id} class="primary" onclick={self.click(msg)}>{ label }</button>
                    { self.button("lesson-again", words.again, course(Course::Begin(lesson.id.to_string()))) }
                </div>
            </section>
        }
    }
}
