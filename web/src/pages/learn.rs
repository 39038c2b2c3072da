//! The teaching material: the story, the course, lessons, challenges and *Break a rule*.

pub mod challenge_strip;
pub mod course;
pub mod decision;
pub mod figure;
pub mod lesson_strip;
pub mod progress;
pub mod rules;
pub mod story;

use crate::model::action::{Action, LessonCommand};
use yew::prelude::*;

/// The click handler for a link to a lesson.
pub fn lesson_link_handler(dispatch: &Callback<Action>, id: &str) -> Callback<MouseEvent> {
    link_handler(
        dispatch,
        Action::Lesson(LessonCommand::Start(id.to_string())),
    )
}

/// The click handler for a link within the app. A modified click is left to the browser.
pub fn link_handler(dispatch: &Callback<Action>, action: Action) -> Callback<MouseEvent> {
    let dispatch = dispatch.clone();
    Callback::from(move |event: MouseEvent| {
        if !(event.ctrl_key() || event.meta_key() || event.shift_key()) {
            event.prevent_default();
            dispatch.emit(action.clone());
        }
    })
}
